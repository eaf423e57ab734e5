/**
 * ES modules through Node.js's own loader. It keeps one instance for each URL, so the URLs of a start end
 * with its number. The hooks are synchronous: loading waits for no other thread, and so ends within one
 * callback of the virtual clock.
 */
import Module, { type LoadHookSync, type ResolveFnOutput, type ResolveHookSync } from 'node:module';
import { fileURLToPath } from 'node:url';
import { helpersOf, isOwn } from './helpers.ts';
import { importLater, importNow, importShared, nextNumber } from './native.ts';
import { resolveImport } from './resolve.ts';
import { HELPERS, sourceOf } from './sources.ts';
import { currentStart, type EsModules, isFileOfProgram, type Start } from './start.ts';

/** Node.js never frees an ES module, so these stay, too. */
const instances = new Map<string, { readonly start: Start; readonly url: string; helpers?: unknown[] }>();

function instanceUrl(start: Start, url: string): string {
  const marked = url.replace(/(#.*)?$/, (hash) => `${url.includes('?') ? '&' : '?'}start=${start.id}${hash}`);
  if (!instances.has(marked)) instances.set(marked, { start, url });
  start.files.add(fileURLToPath(url));
  return marked;
}

const found = (url: string): ResolveFnOutput => ({
  url,
  format: 'module',
  importAttributes: {},
  shortCircuit: true,
});

const resolve: ResolveHookSync = (specifier, context, next) => {
  if (instances.has(specifier)) return found(specifier);
  const { parentURL = '', conditions = [] } = context;
  const parent = instances.get(parentURL);
  const start = parent?.start ?? currentStart();
  if (start === undefined || !parentURL.startsWith('file:') || [...conditions].includes('require'))
    return next(specifier, context);
  const from = fileURLToPath(parentURL);
  if (!start.files.has(from)) {
    const result = next(specifier, context);
    const isOfProgram =
      result.url.startsWith('file:') && isFileOfProgram(specifier, fileURLToPath(result.url));
    return isOfProgram ? found(instanceUrl(start, result.url)) : result;
  }
  const url = resolveImport(specifier, from);
  if (isOwn(start, specifier, from, url)) return found(instanceUrl(start, url));
  if (url.startsWith('file:')) importShared(url);
  return url.startsWith('data:') ? next(url, context) : { url, shortCircuit: true };
};

/** A module finds its helpers under this key of `Module`. */
const key = `beamish.helpers.${nextNumber()}`;
const HELPERS_AS_CODE = HELPERS.map(
  (name, at) =>
    `function ${name}(...args) { return $mportModule[Symbol.for('${key}')](import.meta.url)[${at}](...args); }`,
).join('');

const load: LoadHookSync = (url, context, next) => {
  const instance = instances.get(url);
  if (instance === undefined) return next(url, context);
  const code = sourceOf(fileURLToPath(url)).module;
  const helpers = code.includes('$mport') ? `import $mportModule from 'node:module';${HELPERS_AS_CODE}` : '';
  // Stack traces then show the URL without the number.
  return {
    format: 'module',
    source: `${code}\n;${helpers}\n//# sourceURL=${instance.url}`,
    shortCircuit: true,
  };
};

export function installHooks(): EsModules {
  Object.defineProperty(Module, Symbol.for(key), {
    value(url: string): unknown[] {
      const instance = instances.get(url)!;
      instance.helpers ??= helpersOf(instance.start, fileURLToPath(url), () => instance.url);
      return instance.helpers;
    },
  });
  Module.registerHooks({ resolve, load });
  return {
    import: (start, url) => importLater(instanceUrl(start, url)),
    require: (start, url) => importNow(instanceUrl(start, url)),
  };
}
