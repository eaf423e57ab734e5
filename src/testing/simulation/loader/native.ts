/** Ways into Node.js's own loader that also work where a test runner rewrites `import`. */
import Module from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileFunction, constants } from 'node:vm';
import { shared } from '../../../core/copies.ts';
import { OWN_FOLDER } from '../../../core/own-files.ts';
import { forEveryone, outside } from '../functions/index.ts';

export type Namespace = Record<string, unknown>;

/** A CommonJS module, with its undocumented members. */
export interface Script extends NodeJS.Module {
  load(file: string): void;
  _compile(code: string, file: string, format?: string): unknown;
}

export const OWN_PATH = fileURLToPath(OWN_FOLDER);

/** Each copy of this package in a process needs other numbers, because they share the cache of Node.js. */
const numbers = shared('loader', () => ({ last: 0 }));
export const nextNumber = (): number => ++numbers.last;

const { _compile } = Module.prototype as Script;

/** Runs an ES module at once, as if it were a file in the folder. */
export function evaluate(code: string, folder = OWN_PATH): Namespace {
  const file = join(folder, `beamish-${nextNumber()}.mjs`);
  const module = new Module(file) as Script;
  module.filename = file;
  _compile.call(module, code, file, 'module');
  return module.exports;
}

/** Unlike `require`, this gives the instance that `import` gives, also with a URL query or under tsx. */
export const importNow = (url: string): Namespace =>
  evaluate(`export * as namespace from ${JSON.stringify(url)};`).namespace as Namespace;

export function compile(code: string, parameters: readonly string[], filename: string, lineOffset = 0) {
  return compileFunction(code, [...parameters], {
    filename,
    lineOffset,
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  }) as (this: unknown, ...args: unknown[]) => unknown;
}

type Import = (url: string, options?: unknown) => Promise<Namespace>;
let realImport: Import | undefined;

export const importLater: Import = (url, options) => {
  realImport ??= evaluate('export const load = (url, options) => import(url, options);').load as Import;
  return realImport(url, options);
};

/** Node.js warns once that `USE_MAIN_CONTEXT_DEFAULT_LOADER` is experimental. No program should get that. */
export function useUpWarnings(): void {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    evaluate('');
    void compile("return import('node:module')", [], join(OWN_PATH, 'loader.js'))();
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** Runs a module that all programs share. It sees none of them, and its polyfills are for all. */
export const loadForAll = <T>(load: () => T): T => outside(() => forEveryone(load));

const loaded = new Map<string, Namespace | undefined>();

/**
 * Loads an ES module that all programs share.
 * @returns undefined if only `importLater` can load it
 */
export function importShared(url: string): Namespace | undefined {
  if (loaded.has(url)) return loaded.get(url);
  try {
    // Only the hooks of a tool such as tsx can load TypeScript.
    loaded.set(url, /\.[cm]?tsx?$/.test(url) ? undefined : loadForAll(() => importNow(url)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_REQUIRE_ASYNC_MODULE') throw error;
    loaded.set(url, undefined);
  }
  return loaded.get(url);
}
