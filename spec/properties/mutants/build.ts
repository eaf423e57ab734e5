import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { bundleInto } from '../../support/bundle.ts';
import type { Property } from '../common.ts';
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
    `the mutant "${bug}" needs an update in spec/properties/mutants/ or spec/entity/search/bugs.ts: src/${file} must contain this text once, but has it ${parts.length - 1} times: ${find}`,
  );
}

/** Builds the properties together with the source code. */
export async function propertiesWith(
  mutant: Mutant | undefined,
  id: string,
): Promise<Readonly<Record<string, Property>>> {
  const module = await moduleWith('spec/properties/properties.ts', mutant, id);
  return { ...(module.PROPERTIES as object), ...(module.RUN_RULES as object) };
}

/** Builds a module together with the source code, and imports it. */
export async function moduleWith(
  entry: string,
  mutant: Change | undefined,
  id: string,
): Promise<Readonly<Record<string, unknown>>> {
  mkdirSync(OUT, { recursive: true });
  const outfile = join(OUT, `${process.pid}-${id}.mjs`);
  let isReplaced = false;
  await bundleInto(outfile, join(ROOT, entry), [
    {
      name: 'mutant',
      setup({ onLoad }) {
        if (mutant === undefined) return;
        onLoad({ filter: /\.ts$/ }, ({ path }) => {
          if (path !== join(ROOT, 'src', mutant.file)) return undefined;
          isReplaced = true;
          return { contents: sourceWith(mutant), loader: 'ts' };
        });
      },
    },
  ]);
  if (mutant !== undefined && !isReplaced) throw new Error(`${entry} does not use src/${mutant.file}`);
  return (await import(pathToFileURL(outfile).href)) as Record<string, unknown>;
}

export async function firstFailure(
  property: Property,
  seeds: number,
  likelySeed = 1,
): Promise<{ readonly seed: number; readonly message: string } | undefined> {
  for (const seed of new Set([likelySeed, ...Array.from({ length: seeds }, (_, at) => at + 1)]))
    try {
      await property(seed);
    } catch (error) {
      return { seed, message: error instanceof Error ? error.message : String(error) };
    }
  return undefined;
}
