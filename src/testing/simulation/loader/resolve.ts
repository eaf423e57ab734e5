/**
 * Finds the file for a specifier. Node.js does that. Where it finds nothing, the rules of TypeScript apply:
 * imports without an ending, and `.js` for `.ts`. Only `paths` of `tsconfig.json` come first.
 */
import { realpathSync } from 'node:fs';
import Module, { createRequire, isBuiltin } from 'node:module';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { isInPackage } from '../functions/callers.ts';
import { outside } from '../functions/index.ts';
import { evaluate } from './native.ts';
import { remember, statFile, tsconfigOf } from './project.ts';

const ENDINGS = ['.ts', '.tsx', '.mts', '.js', '.mjs', '.cjs', '.jsx', '.json', '.cts'];

export const isPath = (specifier: string): boolean =>
  /^(?:\.\.?(?:[/\\]|$)|file:)/.test(specifier) || isAbsolute(specifier);

function probe(path: string): string | undefined {
  const typed = path.replace(/\.([cm]?)js(x?)$/, '.$1ts$2');
  const endings = [path, join(path, 'index')].flatMap((base) => ENDINGS.map((ending) => base + ending));
  const found = [path, typed, `${typed}x`, ...endings].find(statFile);
  return found && realpathSync.native(found);
}

/** The file that `paths` or `baseUrl` give. This package stays the one that runs the simulation. */
export function findAlias(specifier: string, from: string): string | undefined {
  if (isInPackage(from) || isPath(specifier) || isBuiltin(specifier) || /^beamish(?:\/|$)/.test(specifier))
    return undefined;
  return outside(() => tsconfigOf(from).placesOf(specifier).map(probe).find(Boolean));
}

/** Packages do not change during a test. The files of a program may. */
const inPackages = new Map<string, string>();

function cached(key: string, from: string, find: () => string): string {
  const known = inPackages.get(key);
  if (known !== undefined) return known;
  const found = outside(find);
  if (isInPackage(from) || found.includes('node_modules')) remember(inPackages, key, () => found);
  return found;
}

const resolvers = new Map<string, (specifier: string) => string>();

function resolveNatively(specifier: string, from: string): string {
  const folder = dirname(from);
  const make = () => evaluate('export const { resolve } = import.meta;', folder).resolve as () => string;
  try {
    return remember(resolvers, folder, make)(specifier);
  } catch (error) {
    const { message, stack } = error as Error;
    const named = (text = ''): string => text.replace(/(?<=imported from ).*beamish-\d+\.mjs/, () => from);
    throw Object.assign(error as Error, { message: named(message), stack: named(stack) });
  }
}

/**
 * Returns the URL for an `import`.
 * @param mustExist - false for `import.meta.resolve`
 */
export function resolveImport(specifier: string, from: string, mustExist = true): string {
  if (isBuiltin(specifier)) return specifier.startsWith('node:') ? specifier : `node:${specifier}`;
  const alias = findAlias(specifier, from);
  if (alias !== undefined) return pathToFileURL(alias).href;
  return cached(`import ${mustExist} ${specifier} ${dirname(from)}`, from, () => {
    const url = new URL(
      isPath(specifier) ? specifier : resolveNatively(specifier, from),
      pathToFileURL(from),
    );
    if (url.protocol !== 'file:') return url.href;
    const path = fileURLToPath(url);
    const file = !mustExist && !statFile(path) ? path : probe(path);
    if (file !== undefined) return pathToFileURL(file).href + url.search + url.hash;
    const error = new Error(`Cannot find module '${path}' imported from ${from}`);
    throw Object.assign(error, { code: 'ERR_MODULE_NOT_FOUND', url: url.href });
  });
}

/** Returns the file for a `require`, or the name of a built-in module. */
export function resolveRequire(
  specifier: string,
  parent?: NodeJS.Module,
  _?: boolean,
  options?: object,
): string {
  if (isBuiltin(specifier)) return specifier;
  const natively = (): string =>
    (Module as unknown as { _resolveFilename: typeof resolveRequire })._resolveFilename(
      specifier,
      parent,
      false,
      options,
    );
  const from = parent?.filename;
  if (!from || options !== undefined) return outside(natively);
  const find = (): string => {
    try {
      return natively();
    } catch (error) {
      const file = isPath(specifier)
        ? probe(resolve(dirname(from), specifier))
        : findForTypeScript(specifier, from);
      if (file === undefined) throw error;
      return file;
    }
  };
  return findAlias(specifier, from) ?? cached(`require ${specifier} ${dirname(from)}`, from, find);
}

/** In TypeScript, the `require` was an `import`, and some packages allow only that. */
function findForTypeScript(specifier: string, from: string): string | undefined {
  try {
    return /\.c?tsx?$/.test(from) ? fileURLToPath(resolveImport(specifier, from)) : undefined;
  } catch {
    return undefined;
  }
}

/** Like `resolveRequire`, but undefined if there is no such file. */
export function findFile(specifier: string, from: string): string | undefined {
  const parent = Object.assign(new Module(from), {
    filename: from,
    paths: createRequire(from).resolve.paths('-'),
  });
  try {
    return isBuiltin(specifier) ? undefined : resolveRequire(specifier, parent);
  } catch {
    return undefined;
  }
}
