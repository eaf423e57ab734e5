import { onTestFinished } from 'vitest';
import { actor } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { project } from './loader/project.ts';

/** Makes a project the working directory until the test ends. */
export function enterProject(files: Record<string, string>) {
  const before = process.cwd();
  const path = project(files);
  process.chdir(path('.'));
  onTestFinished(() => process.chdir(before));
  return path;
}

/** Runs code in an actor of a node that is no program. */
export async function onNode(fn: () => unknown) {
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a@a.sim');
  const Runner = actor('runner', () => ({ run: async () => void (await fn()) }));
  await cluster.run(node.call(node.spawn(Runner, []), 'run'));
}
