import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { bundleInto } from '../../support/bundle.ts';
import type { Mutant } from './list.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Inside `node_modules`, so that the built files can import packages. */
const OUT = join(ROOT, 'node_modules', '.cache', 'beamish-mutants');

type Change = Pick<Mutant, 'bug' | 'file' | 'find' | 'replace'>;

/** Returns the text of a source file with a bug in it. */
export function sourceWith({ bug, file, find, replace }: Change): string {
  const parts = readFileSync(join(ROOT, 'src', file), 'utf8').split(find);
  if (parts.length === 2) return parts.join(replace);
  throw new Error(
    `the mutant "${bug}" needs an update in spec/properties/mutants/ or spec/durable/entity/search/bugs.ts: src/${file} must contain this text once, but has it ${parts.length - 1} times: ${find}`,
  );
}

/** Builds a module together with the source code, and returns the path of the built file. */
async function build(entry: string, mutant: Change | undefined): Promise<string> {
  mkdirSync(OUT, { recursive: true });
  const outfile = join(OUT, `${randomUUID()}.mjs`);
  let isReplaced = false;
  await bundleInto(outfile, join(ROOT, entry), [
    {
      name: 'mutant',
      setup({ onLoad }) {
        if (mutant === undefined) return;
        onLoad({ filter: new RegExp(`${basename(mutant.file)}$`) }, ({ path }) => {
          if (path !== join(ROOT, 'src', mutant.file)) return undefined;
          isReplaced = true;
          return { contents: sourceWith(mutant), loader: 'ts' };
        });
      },
    },
  ]);
  onTestFinished(() => rmSync(outfile));
  if (mutant !== undefined && !isReplaced) throw new Error(`${entry} does not use src/${mutant.file}`);
  return outfile;
}

/** Builds a module together with the source code, and imports it. */
export async function moduleWith(entry: string, mutant: Change): Promise<Readonly<Record<string, unknown>>> {
  return await import(pathToFileURL(await build(entry, mutant)).href);
}

/**
 * Runs a property with each seed, and returns the first failure. Each mutant gets an OS process of its own. In a shared one, the async
 * contexts of all earlier mutants would stay enabled, and slow down each promise.
 */
export async function firstFailure(
  mutant: Change | undefined,
  property: string,
  seeds: readonly number[],
  signal: AbortSignal,
): Promise<{ readonly seed: number; readonly message: string } | null> {
  const program = await build('spec/properties/mutants/first-failure.ts', mutant);
  const args = [program, property, ...seeds.map(String)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { signal, maxBuffer: 2 ** 28 });
  return JSON.parse(stdout.slice(stdout.lastIndexOf('\n')));
}
