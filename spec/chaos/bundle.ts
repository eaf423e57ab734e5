import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleInto } from '../support/bundle.ts';

/** Bundles a program with the source of the package into one file, which starts faster. Returns its path. @param name - without `.ts` */
export async function bundle(name: string): Promise<string> {
  const outfile = join(OUT, `${name}.mjs`);
  await bundleInto(outfile, fileURLToPath(new URL(`${name}.ts`, import.meta.url)));
  return outfile;
}

/** Inside `node_modules`, so that the programs can import packages. */
export const OUT = fileURLToPath(
  new URL(`../../node_modules/.cache/beamish-chaos/${process.pid}`, import.meta.url),
);

export const removeBundles = (): void => rmSync(OUT, { recursive: true, force: true });
