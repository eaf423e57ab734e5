/**
 * The entry `beamish/elixir`, for JavaScript modules that Elixir calls with `Beamish.call`.
 *
 * A bundler may copy this file into the user's own file. So it does not import the program that runs the
 * user's module (`main.ts`). That program puts its functions into a property of `globalThis`, where this file
 * finds them.
 */

import { HOST, type Host } from './host.ts';

function host(): Host | undefined {
  return (globalThis as { [HOST]?: Host })[HOST];
}

// Without this call, a later `signal()` would not know to which call of Elixir the running code belongs.
host()?.signal();

/**
 * Returns the `AbortSignal` of the current call. It is aborted when the call times out or the caller
 * exits.
 *
 * ```js
 * import { signal } from 'beamish/elixir';
 *
 * export const load = async (url) => (await fetch(url, { signal: signal() })).text();
 * ```
 *
 * Outside of a call, the signal is never aborted.
 */
export function signal(): AbortSignal {
  return host()?.signal() ?? new AbortController().signal;
}

/**
 * Calls a function of an Elixir module. The Elixir application must list the module in the option `:allow` of
 * `Beamish`. Arguments and results are JSON values, as for `Beamish.call`.
 *
 * ```js
 * import { elixir } from 'beamish/elixir';
 *
 * export const title = async (id) => (await elixir('Shop.Products', 'get', id)).title;
 * ```
 *
 * @throws Error if the function is not allowed or raises. The `name` of the error is the name of the
 * exception, such as `Ecto.NoResultsError`, and its `stack` begins with the lines of the Elixir code. If the
 * function exits, or a linked process ends it, the `name` is `exit` and the message is the exit reason
 */
export async function elixir(module: string, fn: string, ...args: readonly unknown[]): Promise<unknown> {
  const found = host();
  if (found === undefined)
    throw new Error(
      `cannot call ${module}.${fn}: this code was not started by Beamish.call of an Elixir program`,
    );
  return await found.request(module, fn, args);
}
