/**
 * ES modules for Node.js before 22.15, whose hooks run in another thread and miss `require`. Each module is a
 * generator function (`syntax.ts`). As in Node.js, all modules of an import are linked before the first runs.
 */
import { fileURLToPath } from 'node:url';
import { helpersOf, importInRealTime, isOwn } from './helpers.ts';
import { importShared, type Namespace } from './native.ts';
import { resolveImport } from './resolve.ts';
import { type Runnable, sourceOf } from './sources.ts';
import type { EsModules, Start } from './start.ts';

type Getter = () => unknown;

class Instance {
  namespace: Namespace = Object.create(null, { [Symbol.toStringTag]: { value: 'Module' } });
  readonly getters = new Map<string, Getter>();
  readonly scope = Object.create(null);
  dependencies: readonly Instance[] = [];
  /** Undefined for a shared module. */
  code: Runnable | undefined;
  /** Runs the module. Undefined once that has begun. */
  run: (() => unknown) | undefined;
  /** While it waits for a top-level `await`. */
  pending: Promise<void> | undefined;
  failure: { readonly error: unknown } | undefined;

  adopt(namespace: Namespace): this {
    this.namespace = namespace;
    for (const name of Object.keys(namespace)) this.getters.set(name, () => namespace[name]);
    return this;
  }
}

/** A shared module that only `import()` can load. Linking begins again after that. */
class NeedsImport {
  readonly url: string;

  constructor(url: string) {
    this.url = url;
  }
}

const ofStarts = new WeakMap<Start, Map<string, Instance>>();
const sharedInstances = new Map<string, Instance>();

function instancesOf(start: Start): Map<string, Instance> {
  if (!ofStarts.has(start)) ofStarts.set(start, new Map());
  return ofStarts.get(start)!;
}

function sharedInstance(start: Start, url: string): Instance {
  const known = sharedInstances.get(url) ?? instancesOf(start).get(`shared ${url}`);
  if (known !== undefined) return known;
  const namespace = importShared(url);
  if (namespace === undefined) throw new NeedsImport(url);
  sharedInstances.set(url, new Instance().adopt(namespace));
  return sharedInstances.get(url)!;
}

/** @returns the instance, and the first steps of the generators, which may be promises */
function link(start: Start, mainUrl: string): [Instance, unknown[]] {
  const instances = instancesOf(start);
  const added = new Map<string, Instance>();
  const steps: unknown[] = [];
  const add = (url: string): Instance => {
    const known = instances.get(url) ?? added.get(url);
    if (known !== undefined) return known;
    const file = fileURLToPath(url);
    const instance = new Instance();
    const code = sourceOf(file).linkable;
    added.set(url, instance);
    start.files.add(file);
    const define = (getters: [string, Getter][]): void => {
      for (const [name, get] of getters) instance.getters.set(name, get);
    };
    const body = (
      code.run(...helpersOf(start, file, () => url), instance.scope, define) as () => Generator
    )();
    steps.push(body.next());
    instance.code = code;
    instance.run = () => body.next();
    instance.dependencies = code.requests.map((specifier) => {
      const found = resolveImport(specifier, file);
      return isOwn(start, specifier, file, found) ? add(found) : sharedInstance(start, found);
    });
    return instance;
  };
  const main = add(mainUrl);
  for (const [url, instance] of added) bind(instance, url);
  for (const [url, instance] of added) instances.set(url, instance);
  return [main, steps];
}

function findExport(
  instance: Instance,
  name: string | undefined,
  seen = new Set<Instance>(),
): Getter | undefined {
  if (name === undefined) return () => instance.namespace;
  const { getters, code, dependencies } = instance;
  if (getters.has(name) || code === undefined || seen.has(instance)) return getters.get(name);
  seen.add(instance);
  const named = code.reexports.find(({ as }) => as === name);
  if (named !== undefined)
    return findExport(dependencies[named.from]!, named.name, named.name === name ? seen : undefined);
  if (name !== 'default')
    for (const at of code.stars) {
      const get = findExport(dependencies[at]!, name, seen);
      if (get !== undefined) return get;
    }
  return undefined;
}

function namesOf(instance: Instance, seen = new Set<Instance>()): string[] {
  if (seen.has(instance)) return [];
  seen.add(instance);
  const { getters, code, dependencies } = instance;
  const ofStars = code?.stars.flatMap((at) => namesOf(dependencies[at]!, seen)) ?? [];
  const named = code?.reexports.map(({ as }) => as) ?? [];
  return [...getters.keys(), ...named, ...ofStars.filter((name) => name !== 'default')];
}

function bind(instance: Instance, url: string): void {
  const { imports, reexports, requests } = instance.code!;
  const getterOf = (from: number, name: string | undefined): Getter => {
    const get = findExport(instance.dependencies[from]!, name);
    if (get !== undefined) return get;
    throw new SyntaxError(
      `The requested module '${requests[from]}' does not provide an export named '${name}', in ${url}`,
    );
  };
  for (const { as, from, name } of imports)
    Object.defineProperty(instance.scope, as, { get: getterOf(from, name) });
  for (const { as, from, name } of reexports) instance.getters.set(as, getterOf(from, name));
  for (const name of [...new Set(namesOf(instance))].sort()) {
    const get = findExport(instance, name)!;
    instance.getters.set(name, get);
    Object.defineProperty(instance.namespace, name, { get, enumerable: true });
  }
  Object.preventExtensions(instance.namespace);
}

/**
 * Returns a promise only if a top-level `await` delays the module. In a circle, the first module is skipped.
 */
function evaluate(instance: Instance): Promise<void> | undefined {
  const { run, failure } = instance;
  if (failure !== undefined) throw failure.error;
  if (run === undefined) return instance.pending;
  instance.run = undefined;
  try {
    const waits = instance.dependencies.flatMap((one) => evaluate(one) ?? []);
    const result = waits.length > 0 ? Promise.all(waits).then(run) : run();
    if (!(result instanceof Promise)) return undefined;
    instance.pending = result.then(() => {
      instance.pending = undefined;
    });
    // The importer may have failed meanwhile for another reason.
    instance.pending.catch(() => {});
    return instance.pending;
  } catch (error) {
    instance.failure = { error };
    throw error;
  }
}

function isAsync(instance: Instance, seen = new Set<Instance>()): boolean {
  if (seen.has(instance)) return false;
  seen.add(instance);
  return instance.code?.isAsync === true || instance.dependencies.some((one) => isAsync(one, seen));
}

async function importModule(start: Start, url: string): Promise<Namespace> {
  let linked: ReturnType<typeof link>;
  try {
    linked = link(start, url);
  } catch (error) {
    if (!(error instanceof NeedsImport)) throw error;
    const namespace = await importInRealTime(start, error.url);
    instancesOf(start).set(`shared ${error.url}`, new Instance().adopt(namespace));
    return importModule(start, url);
  }
  const [instance, steps] = linked;
  await Promise.all(steps);
  await evaluate(instance);
  return instance.namespace;
}

function requireModule(start: Start, url: string): Namespace {
  let instance: Instance | undefined;
  try {
    [instance] = link(start, url);
  } catch (error) {
    if (!(error instanceof NeedsImport)) throw error;
  }
  if (instance === undefined || isAsync(instance)) {
    const message = `require() cannot be used on an ESM graph with top-level await. Use import() for ${url}`;
    throw Object.assign(new Error(message), { code: 'ERR_REQUIRE_ASYNC_MODULE' });
  }
  void evaluate(instance);
  return instance.namespace;
}

export const LINKER: EsModules = { import: importModule, require: requireModule };
