/** Finds the user's functions. A function's name is its file, a zero byte, and its path in the module. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { placeOf } from './errors.ts';
import type { Pipe } from './pipe.ts';
import { To } from './protocol.ts';

type Exports = Readonly<Record<string, unknown>>;
export type UserFunction = (...args: unknown[]) => unknown;

const EXTENSIONS = ['', '.js', '.mjs', '.cjs', '/index.js', '.ts', '.jsx', '.tsx'];

/** How long after loading a module we tell Elixir, so that other processes load it, too. */
const REPORT_MS = 100;

/** Node.js reads a source map at the first error. A large one would block the program for seconds. */
const MAX_SOURCE_MAP_BYTES = 16_000_000;

/**
 * Each ES module with functions for Elixir contains this statement. In other files, a text of several lines
 * may contain it.
 */
const EXPORT =
  /(?:^|[;})]|\*\/)[^\S\n]*export(?:\s*[{*]|\s+(?:default|async|function|class|const|let|var)\b)/m;

export class Modules {
  readonly #dir: string;
  readonly #functions = new Map<string, UserFunction>();
  /** The calls that wait for a module share one promise, so that they begin in their order. */
  readonly #loads = new Map<string, Promise<Exports>>();
  #loading = 0;
  readonly #pipe: Pipe;

  constructor(dir: string, pipe: Pipe) {
    this.#dir = resolve(dir);
    this.#pipe = pipe;
  }

  known(name: string): UserFunction | undefined {
    return this.#functions.get(name);
  }

  async find(name: string): Promise<UserFunction> {
    const [file = '', path = ''] = name.split('\0');
    const exports = await this.load(file);
    const found = functionAt(exports, path === '' ? [] : path.split('.'));
    if (found === undefined) throw new Error(missing(file, path, exports));
    this.#functions.set(name, found);
    return found;
  }

  require(name: string): unknown {
    return createRequire(join(this.#dir, 'index.js'))(name);
  }

  load(file: string): Promise<Exports> {
    return this.#loads.getOrInsertComputed(file, () =>
      this.#import(file).catch((error: unknown) => {
        this.#loads.delete(file);
        throw error;
      }),
    );
  }

  async #import(file: string): Promise<Exports> {
    const url = await this.#resolve(file);
    if (this.#loading++ === 0) this.#pipe.send(To.LOADING, undefined, true);
    try {
      const exports = await importModule(url);
      // A caller may have given up meanwhile. The pipe, which tells of that, is read between two turns.
      await nextTurn();
      await nextTurn();
      // If the module causes an uncaught error soon, Elixir ignores this.
      setTimeout(() => this.#pipe.send(To.LOADED, undefined, file), REPORT_MS).unref();
      return exports;
    } finally {
      if (--this.#loading === 0) this.#pipe.send(To.LOADING, undefined, false);
    }
  }

  /** Returns what to import: a file of the folder, or else an installed package, or a module of Node.js. */
  async #resolve(file: string): Promise<string> {
    const full = resolve(this.#dir, file);
    const inside = relative(this.#dir, full);
    if (inside.startsWith('..') || isAbsolute(inside)) throw new Error(`${file} is not inside ${this.#dir}`);
    const found: string[] = [];
    for (const extension of EXTENSIONS) {
      const info = await stat(full + extension).catch(() => undefined);
      if (info?.isFile()) found.push(full + extension);
    }
    const [first, second] = found;
    if (first !== undefined) {
      // A `.ts` file beside a `.js` file gets no warning, because it is usually the source of that file.
      if (first !== full && second?.endsWith('js'))
        console.warn(
          `'${file}' means ${first}, not ${second}. Remove one of them, or name the file with its extension [MODULE_AMBIGUOUS]`,
        );
      return pathToFileURL(first).href;
    }
    try {
      const found = createRequire(join(this.#dir, 'index.js')).resolve(file);
      return isAbsolute(found) ? pathToFileURL(found).href : found;
    } catch {
      throw new Error(`Cannot find module '${file}': there is no file ${full}, and no package of this name`);
    }
  }
}

async function importModule(url: string): Promise<Exports> {
  const ignoresMap = process.sourceMapsEnabled && (await hasLargeMap(url));
  if (ignoresMap) process.setSourceMapsEnabled(false);
  try {
    // Before Node.js imports a CommonJS module, it searches the text for the names of its exports. That takes
    // as long as to load the module.
    if (isCommonJs(url)) return { default: createRequire(url)(fileURLToPath(url)) };
    return await import(url);
  } catch (error) {
    return await explain(error, url);
  } finally {
    if (ignoresMap) process.setSourceMapsEnabled(true);
  }
}

async function hasLargeMap(url: string): Promise<boolean> {
  if (!url.startsWith('file:')) return false;
  const file = fileURLToPath(url);
  const { size } = (await stat(`${file}.map`).catch(() => undefined)) ?? { size: 0 };
  if (size <= MAX_SOURCE_MAP_BYTES) return false;
  console.warn(
    `The source map of ${file} has ${Math.round(size / 1e6)} MB, and Node.js would need ten times as much memory for it. ` +
      'So errors show lines of this file. For lines of its sources, build several smaller files [SOURCE_MAP_TOO_LARGE]',
  );
  return true;
}

/** Whether a file is surely CommonJS. In Elixir projects, no package.json says this about `.js` files. */
function isCommonJs(url: string): boolean {
  return (
    url.endsWith('.cjs') || (url.endsWith('.js') && !EXPORT.test(readFileSync(fileURLToPath(url), 'utf8')))
  );
}

/**
 * Throws the error of an import again. For a syntax error, it adds the file and the line. For a file that
 * Node.js cannot run, such as `.tsx`, it says how to build it.
 */
async function explain(error: unknown, url: string): Promise<never> {
  if (error instanceof SyntaxError && placeOf(error.stack) === undefined) {
    const place = await findSyntaxError(url, error.message);
    if (place !== undefined) error.stack = `${place}\n${error.stack}`;
  } else if ((error as NodeJS.ErrnoException | undefined)?.code === 'ERR_UNKNOWN_FILE_EXTENSION')
    throw new Error(
      `${(error as Error).message}: Node.js cannot run it. Build it with esbuild, as node_modules/beamish/docs/erlang-elixir/javascript.md shows`,
    );
  throw error;
}

/**
 * Finds the file and the line of a syntax error. For ES modules, Node.js tells this only if the error ends a
 * program. So this function starts a program that imports the module. The program also imports a name that
 * does not exist, so it always ends before any module runs.
 */
function findSyntaxError(url: string, message: string): Promise<string | undefined> {
  const code = `import ${JSON.stringify(url)}; import { none } from 'node:path';`;
  const args = [...process.execArgv, '--input-type=module', '--eval', code];
  return new Promise((resolve) => {
    execFile(process.execPath, args, (_error, _stdout, stderr) =>
      resolve(stderr.includes(message) ? placeOf(stderr) : undefined),
    );
  });
}

/**
 * Looks for a function in the named exports, and then in the properties of the default export. In CommonJS,
 * the default export is `module.exports`. Without names, the function is the default export itself.
 */
function functionAt(exports: Exports, names: readonly string[]): UserFunction | undefined {
  // An ES module that was compiled to CommonJS has its default export in `module.exports.default`.
  if (names.length === 0)
    return [exports.default, (exports.default as Exports | undefined | null)?.default].find(isFunction);
  for (const start of [exports, exports.default]) {
    let owner: unknown;
    let value: unknown = start;
    for (const name of names) {
      owner = value;
      value = (value as Exports | undefined | null)?.[name];
    }
    // A method of an object or class needs its `this`.
    if (isFunction(value)) return owner === exports ? value : value.bind(owner);
  }
  return undefined;
}

const isFunction = (value: unknown): value is UserFunction => typeof value === 'function';

function missing(file: string, path: string, exports: Exports): string {
  // Node.js does not list all names of a CommonJS module, but its default export has them all.
  const names =
    Object.keys({ ...exports, ...(exports.default as object | undefined) }).join(', ') || 'nothing';
  return path === ''
    ? `Module '${file}' has no function as its default export; it exports ${names}`
    : `Could not find function '${path}' in module '${file}'; it exports ${names}`;
}
