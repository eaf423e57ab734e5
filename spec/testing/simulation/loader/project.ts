/** Writes the files of a program into a folder that goes when the test ends. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { SimCluster } from '../../../../src/testing/index.ts';

export function project(files: Record<string, string>) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'beamish-loader-')));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return (name: string) => join(folder, name);
}

export const outputOf = (cluster: SimCluster) =>
  cluster.timeline.events.filter(({ event }) => event === 'output').map(({ detail }) => detail);

/** Returns what the program prints in each of its starts. */
export async function run(file: string, options = {}, starts = 1) {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', file, options);
  await cluster.advance(1_000);
  for (let start = 1; start < starts; start++) {
    if (cluster.isAlive('app')) cluster.crash('app');
    await cluster.restart('app');
    await cluster.advance(1_000);
  }
  return outputOf(cluster);
}
