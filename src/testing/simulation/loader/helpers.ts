/** The functions that rewritten code calls in place of `import()` and `import.meta`. */
import Module from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { outside, untilDone, within } from '../functions/index.ts';
import { importLater, importShared, type Namespace } from './native.ts';
import { resolveImport } from './resolve.ts';
import { sourceOf } from './sources.ts';
import type { Start } from './start.ts';
import { applyEdits, IMPORT, parseCode } from './syntax.ts';

/** Whether an import gets an instance that belongs to the start. */
export const isOwn = (start: Start, specifier: string, from: string, url: string): boolean =>
  url.startsWith('file:') && !start.shares(specifier, from, fileURLToPath(url));

/** Imports a shared module that `importShared` cannot load. Virtual time waits for it. */
const importInRealTime = (start: Start, url: string, options?: unknown): Promise<Namespace> =>
  untilDone(
    start.guest,
    `the import of ${url}`,
    outside(() => importLater(url, options)),
  );

/**
 * Each `import()` gets a callback of its own, at the same virtual time. So the order of two imports never
 * depends on what Node.js has in its caches.
 */
async function importInTurn(
  start: Start,
  specifier: string,
  from: string,
  options: unknown,
): Promise<Namespace> {
  const { guest, esModules } = start;
  await new Promise<void>((resolve) => guest.env.clock.setImmediate(resolve));
  const url = resolveImport(specifier, from);
  if (isOwn(start, specifier, from, url)) return esModules.import(start, url);
  return (options === undefined && importShared(url)) || importInRealTime(start, url, options);
}

function valuesOf(file: string): unknown[] {
  const { names, format } = sourceOf(file);
  const exports = (Module as unknown as { _load(file: string, parent: undefined): Namespace })._load(
    file,
    undefined,
  );
  return names.map((name) => {
    if (name === 'default' && (format !== 'converted' || !(name in exports))) return exports;
    try {
      return Object.hasOwn(exports, name) ? exports[name] : undefined;
    } catch {
      // Node.js also ignores a getter that throws.
      return undefined;
    }
  });
}

/** @returns the functions in the order of `HELPERS` */
export function helpersOf(start: Start, file: string, url: () => string): unknown[] {
  const load = (specifier: unknown, options?: unknown): Promise<Namespace> =>
    within(start.guest, async () => importInTurn(start, `${specifier}`, file, options));
  let meta: object | undefined;
  const metaOf = (): object =>
    (meta ??= Object.assign(Object.create(null), {
      dirname: dirname(file),
      filename: file,
      main: file === start.main,
      resolve: (specifier: unknown) => resolveImport(`${specifier}`, file, false),
      url: url(),
    }));
  // Not an arrow function, because of `new`.
  function makeFunction(...parts: unknown[]): unknown {
    const code = `return ${Function(...(parts as string[]))}`;
    return Function(IMPORT, applyEdits(code, parseCode(code, 'commonjs')?.edits ?? []))(load);
  }
  return [load, metaOf, makeFunction, () => within(start.guest, () => valuesOf(file))];
}
