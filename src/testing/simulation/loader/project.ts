/** What the folders around a file say about it: `package.json` and `tsconfig.json`. */

import { type Stats, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { createPathsMatcher, getTsconfig, type TsConfigJson } from 'get-tsconfig';
import { readJson } from '../../../core/platform/json-file.ts';
import { isInPackage } from '../functions/callers.ts';

export type CompilerOptions = TsConfigJson.CompilerOptions;

interface Tsconfig {
  readonly options: CompilerOptions;
  /** Returns the places that `paths` and `baseUrl` give for a specifier. */
  readonly placesOf: (specifier: string) => readonly string[];
}

/** Programs can load files from the folders of their machines, which are new in each run. */
const MAX_ENTRIES = 50_000;

export function remember<T>(cache: Map<string, T>, key: string, make: () => T): T {
  if (cache.has(key)) return cache.get(key)!;
  if (cache.size >= MAX_ENTRIES) cache.clear();
  const value = make();
  cache.set(key, value);
  return value;
}

/** Returns undefined for all that is not a file. */
export function statFile(path: string): Stats | undefined {
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    return stats?.isFile() ? stats : undefined;
  } catch {
    return undefined;
  }
}

const types = new Map<string, boolean>();
const tsconfigs = new Map<string, Tsconfig>();
/** For get-tsconfig. */
const reads = new Map<string, unknown>();

export function forgetProjects(): void {
  for (const cache of [types, tsconfigs, reads]) cache.clear();
}

/** Whether the nearest `package.json` has `"type": "module"`. */
export function isModuleFolder(folder: string): boolean {
  return remember(types, folder, () => {
    const file = join(folder, 'package.json');
    if (statFile(file)) return readJson<{ type?: string }>(file).type === 'module';
    return (
      dirname(folder) !== folder && basename(folder) !== 'node_modules' && isModuleFolder(dirname(folder))
    );
  });
}

const NONE: Tsconfig = { options: {}, placesOf: () => [] };

export function tsconfigOf(file: string): Tsconfig {
  if (isInPackage(file)) return NONE;
  return remember(tsconfigs, dirname(file), () => {
    const found = getTsconfig(dirname(file), 'tsconfig.json', reads);
    if (found === null) return NONE;
    return {
      options: found.config.compilerOptions ?? {},
      placesOf: createPathsMatcher(found) ?? NONE.placesOf,
    };
  });
}
