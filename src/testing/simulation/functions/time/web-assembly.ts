/**
 * WebAssembly compiles at once, and not in another thread. Waiting for that thread would not do: a shared
 * module compiles its code once for all programs, so the first run would differ from the others.
 */
import { put } from '../replace.ts';

interface Api {
  readonly Module: new (...args: unknown[]) => object;
  readonly Instance: new (module: object, imports: unknown) => object;
  compileStreaming(source: unknown, ...options: unknown[]): Promise<object>;
}

export function replaceWebAssembly(): (() => void)[] {
  const api = (globalThis as { WebAssembly?: Api }).WebAssembly;
  if (api === undefined) return [];
  const { Module, Instance, compileStreaming: realStreaming } = api;
  const compile = async (...args: unknown[]): Promise<object> => new Module(...args);
  async function instantiate(source: unknown, imports: unknown, ...options: unknown[]): Promise<object> {
    if (source instanceof Module) return new Instance(source, imports);
    const module = new Module(source, ...options);
    // The real function reads the imports after it has returned.
    await undefined;
    return { module, instance: new Instance(module, imports) };
  }
  async function compileStreaming(source: unknown, ...options: unknown[]): Promise<object> {
    const response = await source;
    const isValid =
      response instanceof Response &&
      response.ok &&
      response.headers.get('content-type') === 'application/wasm';
    return isValid ? new Module(await response.arrayBuffer(), ...options) : realStreaming(response);
  }
  async function instantiateStreaming(
    source: unknown,
    imports: unknown,
    ...options: unknown[]
  ): Promise<object> {
    const module = await compileStreaming(source, ...options);
    return { module, instance: new Instance(module, imports) };
  }
  return Object.entries({ compile, instantiate, compileStreaming, instantiateStreaming }).map(([name, fn]) =>
    put(api, name, fn),
  );
}
