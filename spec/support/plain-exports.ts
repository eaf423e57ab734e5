/**
 * Vitest turns each use of an imported name into the call of a getter, which V8 cannot inline. This plugin
 * replaces the getters of `src` with their values when a module has run, so that simulations take less time.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'vitest/config';
import { ROOT } from './suites.ts';

/** Vite names files with forward slashes, even on Windows. */
const SOURCE = join(ROOT, 'src/').replaceAll('\\', '/');

/** These change their values, so they keep their getters, also where another module exports them again. */
const VARIABLES = (readdirSync(SOURCE, { recursive: true }) as string[])
  .filter((path) => path.endsWith('.ts'))
  .flatMap((path) => readFileSync(SOURCE + path, 'utf8').match(/(?<=^export let )\w+/gm) ?? []);

// In a cycle of imports, a name may have no value yet. The last loop makes V8 give up the object's hash table.
const REPLACE = `
;for (const [name, value] of Object.entries(__vite_ssr_exports__))
  if (value !== undefined && !${JSON.stringify(VARIABLES)}.includes(name))
    Object.defineProperty(__vite_ssr_exports__, name, { value, writable: true });
for (const _ in Object.create(__vite_ssr_exports__));`;

export const plainExports: Plugin = {
  name: 'plain-exports',
  enforce: 'post',
  // Vitest keeps transformed modules between runs, and `REPLACE` has names from other files.
  configureVitest: ({ defineCacheKeyGenerator }) => defineCacheKeyGenerator(() => REPLACE),
  transform: (code, file) =>
    file.startsWith(SOURCE) && file.endsWith('.ts') ? { code: code + REPLACE, map: null } : undefined,
};
