/**
 * CommonJS for programs. Each start has its own values for the members of `Module` that load files, so it has
 * its own cache, and a package that patches them changes only this start. They are undocumented, but so many
 * tools use them that Node.js keeps them.
 */
import Module, { createRequire, isBuiltin } from 'node:module';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';
import { loadAddon, outside, within } from '../functions/index.ts';
import { helpersOf } from './helpers.ts';
import { importShared, loadForAll, type Namespace, OWN_PATH, type Script } from './native.ts';
import { statFile } from './project.ts';
import { resolveRequire } from './resolve.ts';
import { compileScript, type Runnable, type Source, sourceOf } from './sources.ts';
import { currentStart, isFileOfProgram, type Start } from './start.ts';

type Extension = (module: Script, file: string) => void;

const Loader = Module as unknown as {
  _cache: Record<string, Script | undefined>;
  _extensions: Record<string, Extension>;
  _resolveFilename: typeof resolveRequire;
  _load(specifier: string, parent?: NodeJS.Module, isMain?: boolean): unknown;
};

const MEMBERS: readonly (readonly [object, readonly string[]])[] = [
  [Module, ['_cache', '_extensions', '_load', '_resolveFilename']],
  [Module.prototype, ['require', '_compile']],
  [process, ['mainModule']],
];

/** Outside of programs, the members work as before. */
export function separateMembers(): void {
  for (const [object, names] of MEMBERS)
    for (const name of names) {
      const before = Object.getOwnPropertyDescriptor(object, name);
      let value = before?.value;
      Object.defineProperty(object, name, {
        configurable: true,
        enumerable: before?.enumerable ?? false,
        get() {
          const start = currentStart();
          if (start !== undefined) return start.members[name];
          return before?.get === undefined ? value : before.get.call(this);
        },
        set(given) {
          const start = currentStart();
          if (object === Module.prototype && this !== object)
            Object.defineProperty(this, name, { value: given, writable: true, configurable: true });
          else if (start !== undefined) start.members[name] = given;
          else if (before?.set === undefined) value = given;
          else before.set.call(this, given);
        },
      });
    }
}

export function giveMembers(start: Start): void {
  /** Saves a second look at the file. */
  let last: Source | undefined;
  const script: Extension = (module, file) => {
    last = sourceOf(file);
    if (last.format === 'module')
      module.exports = toExports(start.esModules.require(start, pathToFileURL(file).href));
    else if (last.format === 'converted') runConverted(start, module, last.converted);
    else module._compile(last.code, file);
  };
  const extensions: Record<string, Extension> = Object.assign(Object.create(null), {
    '.js': script,
    '.json': (module: Script, file: string) => {
      try {
        module.exports = JSON.parse(sourceOf(file).code);
      } catch (error) {
        throw Object.assign(error as Error, { message: `${file}: ${(error as Error).message}` });
      }
    },
    // A process can load most native addons only once.
    '.node': (module: Script, file: string) => {
      module.exports = loadAddon(file, () => requireShared(file));
    },
  });
  Object.assign(start.members, {
    _cache: Object.create(null),
    _extensions: extensions,
    _resolveFilename: resolveRequire,
    _load: (specifier: string, parent?: Script, isMain = false) => load(start, specifier, parent, isMain),
    require: outside(() => Module.prototype.require),
    _compile(this: Script, code: string, file: string) {
      const run = last?.file === file && last.code === code ? last.script : compileScript(code, file);
      return run.call(this.exports, ...helpersFor(start, file), ...argumentsOf(start, this, file));
    },
  });
}

export const requireMain = (file: string): void => void Loader._load(file, undefined, true);

function load(start: Start, specifier: string, parent: Script | undefined, isMain: boolean): unknown {
  const file = specifier.startsWith('node:') ? specifier : Loader._resolveFilename(specifier, parent, isMain);
  const known = Loader._cache[file];
  if (known !== undefined) return known.exports;
  if (isBuiltin(file) || file.startsWith('node:')) return outside(() => Loader._load(file));
  if (isShared(start, specifier, parent, file)) return requireShared(file);
  const module = new Module(file, parent) as Script;
  if (isMain) {
    module.id = '.';
    start.members.mainModule = module;
  }
  start.files.add(file);
  Loader._cache[file] = module;
  let isLoaded = false;
  // A `catch` would hide the line that has thrown.
  try {
    module.load(file);
    isLoaded = true;
  } finally {
    if (!isLoaded) delete Loader._cache[file];
  }
  return module.exports;
}

function isShared(start: Start, specifier: string, parent: Script | undefined, file: string): boolean {
  const from = parent?.filename;
  if (!from) return !start.files.has(file) && start.sharesFile(file);
  const isOfOthers =
    outside(() => Loader._cache[from]) === parent || (!start.files.has(from) && start.sharesFile(from));
  return isOfOthers ? !isFileOfProgram(specifier, file) : start.shares(specifier, from, file);
}

/** For `require('beamish')`, tsx would make a second instance of this package. */
function requireShared(file: string): unknown {
  const known = outside(() => Loader._cache[file]);
  if (known?.loaded && !file.startsWith(OWN_PATH)) return known.exports;
  const entry = file.startsWith(OWN_PATH) ? file.replace(/\.cjs$/, '.js') : file;
  const namespace =
    entry === file || !outside(() => statFile(entry)) ? undefined : importShared(pathToFileURL(entry).href);
  return namespace ?? loadForAll(() => Loader._load(file));
}

const helpersFor = (start: Start, file: string): unknown[] =>
  helpersOf(start, file, () => pathToFileURL(file).href);

function argumentsOf(start: Start, module: Script, file: string): unknown[] {
  // The test can call a function of the program, too.
  const inStart = <T>(fn: () => T): T => (currentStart() === start ? fn() : within(start.guest, fn));
  const resolve = (specifier: string, options?: object): string =>
    inStart(() => Loader._resolveFilename(specifier, module, false, options));
  const require = Object.assign((specifier: string) => inStart(() => module.require(specifier)), {
    resolve: Object.assign(resolve, {
      paths: (specifier: string) => createRequire(file).resolve.paths(specifier),
    }),
    main: start.members.mainModule,
    extensions: start.members._extensions,
    cache: start.members._cache,
  });
  return [module.exports, require, module, file, dirname(file)];
}

/** What `require` returns for an ES module. */
function toExports(namespace: Namespace): unknown {
  if ('module.exports' in namespace) return namespace['module.exports'];
  if (!('default' in namespace) || '__esModule' in namespace) return namespace;
  const exports = Object.create(null, { __esModule: { value: true, enumerable: true } });
  for (const name of Object.keys(namespace)) define(exports, name, () => namespace[name]);
  return exports;
}

const define = (object: object, name: string, get: () => unknown): void =>
  void Object.defineProperty(object, name, { get, enumerable: true, configurable: true });

/** Does what the output of `tsc` does for `import` and `export`. */
function runConverted(start: Start, module: Script, converted: Runnable): void {
  const { exports, filename } = module;
  const required: Namespace[] = [];
  const namespaces: Namespace[] = [];
  const read = (from: number, name: string | undefined) => (): unknown => {
    const value = required[from];
    if (name === 'default') return value?.__esModule ? value.default : value;
    if (name !== undefined || value?.__esModule) return name === undefined ? value : value?.[name];
    if (namespaces[from] === undefined) {
      const namespace = { default: value };
      for (const key of Object.getOwnPropertyNames(Object(value)))
        if (key !== 'default') define(namespace, key, () => value![key]);
      namespaces[from] = Object.setPrototypeOf(namespace, Object.getPrototypeOf(Object(value)));
    }
    return namespaces[from];
  };
  const scope = Object.create(null);
  for (const { as, from, name } of converted.imports) define(scope, as, read(from, name));
  for (const { as, from, name } of converted.reexports) define(exports, as, read(from, name));
  Object.defineProperty(exports, '__esModule', { value: true });
  const defineAll = (getters: [string, () => unknown][]): void => {
    for (const [name, get] of getters) define(exports, name, get);
  };
  const args = [...helpersFor(start, filename), scope, defineAll, ...argumentsOf(start, module, filename)];
  const body = (converted.run(...args) as () => Generator)();
  body.next();
  for (const [at, specifier] of converted.requests.entries()) {
    required[at] = module.require(specifier);
    if (converted.stars.includes(at))
      for (const name of Object.keys(required[at]!))
        if (name !== 'default' && !Object.hasOwn(exports, name)) define(exports, name, read(at, name));
  }
  body.next();
}
