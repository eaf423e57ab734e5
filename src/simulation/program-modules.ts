/**
 * Runs the modules of an ordinary program. Each run gets new instances of the program's own modules, so
 * nothing in them survives a crash or a test. Packages are loaded once, by Node.js, and shared.
 */
import { readFileSync, statSync } from 'node:fs';
import { createRequire, SourceMap, type SourceMapPayload } from 'node:module';
import { dirname, extname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { compileFunction, constants } from 'node:vm';
import { OptionsError } from '../errors.ts';
import { OWN_FOLDER } from '../platform/own-files.ts';
import { currentGuest, inOwnFolder, outside, untilDone } from './functions/index.ts';

type Exports = Record<string, unknown>;
type Load = (specifier: string) => Promise<unknown>;
type Body = (
  load: Load,
  loadLater: Load,
  exports: Exports,
  exportName: (name: string, read: () => unknown) => void,
  exportAll: (from: Exports) => void,
  meta: object,
  console: Console,
) => Promise<void>;

interface Compiled {
  readonly changedMs: number;
  /** Undefined for a CommonJS module and for a JSON file. */
  readonly body: Body | undefined;
  /** The text of a CommonJS module in JavaScript. */
  readonly script: string;
  /** The own modules that it imports at its start, by the text of the import. */
  readonly own: ReadonlyMap<string, string>;
  readonly map: SourceMap | undefined;
}

/** The parts of Vite that translate modules into functions. */
interface Vite {
  transformWithOxc?(code: string, file: string): Promise<{ code: string; map: SourceMapPayload }>;
  transformWithEsbuild?(code: string, file: string): Promise<{ code: string; map: SourceMapPayload }>;
  moduleRunnerTransform(
    code: string,
    map: SourceMapPayload,
    url: string,
    original: string,
  ): Promise<{ code: string; map: SourceMapPayload; deps: string[]; dynamicDeps: string[] }>;
}

const PARAMETERS = [
  '__vite_ssr_import__',
  '__vite_ssr_dynamic_import__',
  '__vite_ssr_exports__',
  '__vite_ssr_exportName__',
  '__vite_ssr_exportAll__',
  '__vite_ssr_import_meta__',
  'console',
];
const ENDINGS = ['', '.ts', '.mts', '.tsx', '.js', '.mjs', '.cjs', '.json', '/index.ts', '/index.js'];
const TYPES = /\.[cm]?tsx?$|\.jsx$/;
const HAS_IMPORT = /^\s*(?:import\b(?!\s*\()|export\b)/m;
const REQUIRED = /\brequire\(\s*(['"])(\.[^'"\n]*)\1\s*\)/g;

/** As Node.js decides: by the ending, then by the text, then by `type` in the nearest `package.json`. */
function isModule(file: string, text: string): boolean {
  const [, kind] = /\.([cm]?)[jt]sx?$/.exec(file) ?? [undefined, 'c'];
  return kind === 'm' || (kind === '' && (HAS_IMPORT.test(text) || isInModulePackage(dirname(file))));
}

function isInModulePackage(folder: string): boolean {
  const file = join(folder, 'package.json');
  if (statSync(file, { throwIfNoEntry: false })?.isFile())
    return (JSON.parse(readFileSync(file, 'utf8')) as { type?: string }).type === 'module';
  return dirname(folder) !== folder && isInModulePackage(dirname(folder));
}

const compiled = new Map<string, Compiled>();
const packages = new Map<string, Promise<unknown>>();

const isOwn = (specifier: string): boolean =>
  specifier.startsWith('.') ||
  specifier.startsWith('file:') ||
  specifier.startsWith('#') ||
  isAbsolute(specifier);

/** A program may import the built package by a path. Its nodes are simulated only if it gets our instance. */
const isOfBeamish = (file: string): boolean => file === fileURLToPath(new URL('index.js', OWN_FOLDER));

function findFile(specifier: string, from: string): string {
  if (specifier.startsWith('#')) return createRequire(from).resolve(specifier);
  const wanted = specifier.startsWith('file:') ? fileURLToPath(specifier) : resolve(dirname(from), specifier);
  // TypeScript programs may import `./a.js` and mean `./a.ts`.
  const bases = [wanted, wanted.replace(/\.([cm]?)js$/, '.$1ts')];
  for (const base of bases)
    for (const ending of ENDINGS)
      if (statSync(base + ending, { throwIfNoEntry: false })?.isFile()) return base + ending;
  throw new OptionsError('program', `cannot find ${specifier}, which ${from} imports`);
}

/** Lets Node.js import a package as if the file had imported it. */
function importPackage(specifier: string, from: string): Promise<unknown> {
  const key = `${specifier} ${dirname(from)}`;
  const known = packages.get(key);
  if (known !== undefined) return known;
  const loaded = withoutWarning(() => {
    const load = compileFunction('return import(specifier)', ['specifier'], {
      filename: from,
      importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
    });
    return (load(specifier) as Promise<unknown>).then((loaded) => adapt(specifier, loaded));
  });
  packages.set(key, loaded);
  loaded.catch(() => packages.delete(key));
  return loaded;
}

/** Replaces what a program gets from Node.js if the package cannot replace it for all. */
const adapt = (specifier: string, loaded: unknown): unknown =>
  specifier === 'node:sqlite' ? inOwnFolder(loaded as Parameters<typeof inOwnFolder>[0]) : loaded;

/**
 * Node.js calls `USE_MAIN_CONTEXT_DEFAULT_LOADER` experimental. There is no other way to import a package for
 * a file.
 */
function withoutWarning<T>(fn: () => T): T {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return fn();
  } finally {
    process.emitWarning = emitWarning;
  }
}

async function loadVite(): Promise<Vite> {
  const name = 'vite';
  try {
    return (await import(name)) as Vite;
  } catch (cause) {
    throw new OptionsError(
      'program',
      'to run a file as a simulated program, install the package vite: npm install --save-dev vite',
      { cause },
    );
  }
}

/**
 * Reads and translates a program and all its own modules, and loads its packages. This takes no virtual time.
 * @param seen - the modules that this call has reached already. Modules may import each other in a circle
 */
export async function prepareModules(file: string, seen = new Set<string>()): Promise<void> {
  if (seen.has(file)) return;
  seen.add(file);
  if (isOfBeamish(file)) return void (await importPackage(pathToFileURL(file).href, file));
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats?.isFile() !== true)
    throw new OptionsError('program', `there is no file ${file}. Give the path of the program's main module`);
  if (compiled.get(file)?.changedMs !== stats.mtimeMs) await translate(file, stats.mtimeMs);
  await Promise.all(Array.from(compiled.get(file)!.own.values(), (own) => prepareModules(own, seen)));
}

async function translate(file: string, mtimeMs: number): Promise<void> {
  const original = readFileSync(file, 'utf8');
  const isScript = !isModule(file, original);
  let code = original.replace(/^#!.*/, '');
  let map: SourceMapPayload | undefined;
  let own: string[] = [];
  let others: string[] = [];
  if (!isScript || TYPES.test(file) || (extname(file) !== '.json' && /\bimport\s*\(/.test(original))) {
    const vite = await loadVite();
    const plain = await (vite.transformWithOxc ?? vite.transformWithEsbuild!)(code, file);
    const translated = await vite.moduleRunnerTransform(plain.code, plain.map, file, original);
    ({ code, map } = translated);
    own = translated.deps.filter(isOwn);
    others = translated.deps.filter((name) => !isOwn(name));
  }
  if (isScript) own = Array.from(code.matchAll(REQUIRED), ([, , name]) => name!);
  const found = new Map(own.map((name) => [name, findFile(name, file)]));
  await Promise.all(others.map((name) => importPackage(name, file)));
  compiled.set(file, {
    changedMs: mtimeMs,
    body: isScript
      ? undefined
      : (compileFunction(`'use strict';return (async () => {${code}\n})()`, PARAMETERS, {
          filename: file,
        }) as Body),
    script: code,
    own: found,
    map: map && new SourceMap(map),
  });
}

/** One run of a program. */
export class ModuleInstances {
  readonly #console: Console;
  readonly #modules = new Map<string, { readonly exports: Exports; done: Promise<unknown> | undefined }>();
  readonly #scripts = new Map<string, { exports: unknown }>();

  constructor(console: Console) {
    this.#console = console;
  }

  /** Runs a prepared module, unless it runs already, and returns what it exports. */
  async run(file: string): Promise<unknown> {
    const known = this.#modules.get(file);
    if (known !== undefined) {
      await known.done;
      return known.exports;
    }
    if (isOfBeamish(file)) return await importPackage(pathToFileURL(file).href, file);
    const { body } = compiled.get(file)!;
    if (body === undefined) return this.#fromScript(file);
    const exports: Exports = Object.create(null);
    const instance = { exports, done: undefined as Promise<unknown> | undefined };
    this.#modules.set(file, instance);
    const define = (name: string, get: () => unknown): void =>
      void (name in exports || Object.defineProperty(exports, name, { enumerable: true, get }));
    const all = (from: Exports): void => {
      for (const name of Object.keys(from)) if (name !== 'default') define(name, () => from[name]);
    };
    const meta = { url: pathToFileURL(file).href, filename: file, dirname: dirname(file) };
    const load: Load = (specifier) => this.#import(specifier, file);
    const loadLater: Load = (specifier) => this.#importLater(specifier, file);
    instance.done = body(load, loadLater, exports, define, all, meta, this.#console);
    await instance.done;
    return exports;
  }

  #import(specifier: string, from: string): Promise<unknown> {
    if (!isOwn(specifier)) return importPackage(specifier, from);
    const target = compiled.get(from)?.own.get(specifier) ?? findFile(specifier, from);
    // In a circle of imports, a module gets the unfinished exports.
    const running = this.#modules.get(target);
    return running === undefined ? this.run(target) : Promise.resolve(running.exports);
  }

  /** `import()`: virtual time waits until the module is read, and moves while it runs. */
  async #importLater(specifier: string, from: string): Promise<unknown> {
    const name = String(specifier);
    const guest = currentGuest();
    const prepared = outside(async () => {
      if (isOwn(name)) await prepareModules(findFile(name, from));
      else await importPackage(name, from);
    });
    await (guest === undefined ? prepared : untilDone(guest, `the import of ${name}`, prepared));
    return isOwn(name) ? this.run(findFile(name, from)) : importPackage(name, from);
  }

  #fromScript(file: string): Exports {
    const exports = this.require(file);
    return { ...(exports as object), default: exports };
  }

  /** Runs a CommonJS module, or reads a JSON file. */
  require(file: string): unknown {
    const known = this.#scripts.get(file);
    if (known !== undefined) return known.exports;
    const module = { exports: {} as unknown };
    this.#scripts.set(file, module);
    const text = compiled.get(file)?.script ?? readFileSync(file, 'utf8').replace(/^#!.*/, '');
    if (extname(file) === '.json') {
      module.exports = JSON.parse(text);
      return module.exports;
    }
    const real = createRequire(file);
    const load = Object.assign(
      (specifier: string) =>
        isOwn(specifier) && !specifier.endsWith('.node')
          ? this.require(findFile(specifier, file))
          : adapt(specifier, real(specifier)),
      { resolve: real.resolve, cache: {}, main: module },
    );
    const run = compileFunction(
      text,
      ['exports', 'require', 'module', '__filename', '__dirname', 'console', '__vite_ssr_dynamic_import__'],
      { filename: file },
    );
    const loadLater: Load = (specifier) => this.#importLater(specifier, file);
    const { exports } = module;
    Reflect.apply(run, exports, [exports, load, module, file, dirname(file), this.#console, loadLater]);
    return module.exports;
  }
}

/** Replaces the places of translated code in a stack trace by those of the original files. */
export function toOriginalPlaces(text: string): string {
  return text.replaceAll(
    /((?:\/|[A-Za-z]:\\)[^()\s]+):(\d+):(\d+)/g,
    (place, file: string, line: string, column: string) => {
      const entry = compiled.get(file)?.map?.findEntry(Number(line) - 1, Number(column) - 1);
      return entry !== undefined && 'originalLine' in entry
        ? `${file}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
        : place;
    },
  );
}
