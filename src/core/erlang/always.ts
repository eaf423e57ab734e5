/**
 * The functions that every node exports, even without the option `exports`. Tools and libraries on Erlang and
 * Elixir nodes call them first, to find out what a node can do. If a function is missing, some tools continue
 * as if it had returned true. `set_cookie` lets one `multicall` rotate the cookie of a mixed cluster.
 */
import type { ProcessSystem } from '../process/index.ts';
import { atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { tuple } from '../term/tuple.ts';
import { atomName, badarg } from './erlang-error.ts';
import type { ExportOptions, Exports } from './exports.ts';
import { otpModule } from './otp-module.ts';
import { noShell, remoteShell } from './remote-shell.ts';

interface AlwaysView {
  readonly processes: ProcessSystem;
  readonly netTickTimeMs: number;
  /** Names of the connected nodes that are not hidden. */
  readonly nodes: () => Iterable<string>;
  readonly setCookie: (cookie: string) => Promise<void>;
}

export function alwaysExported(
  { processes, netTickTimeMs, nodes, setCookie }: AlwaysView,
  exports: Exports,
): ExportOptions {
  const isAlive = (pid: unknown): boolean =>
    pid instanceof Pid && processes.isLocal(pid) ? processes.isAlive(pid) : badarg();
  const here = atom(processes.node);
  const isLoaded = (module: unknown): boolean => exports.hasModule(atomName(module));
  const changeCookie = (cookie: unknown): Promise<boolean> =>
    setCookie(atomName(cookie)).then(() => true, badarg);
  return {
    ...remoteShell,
    code: otpModule({
      ensure_loaded: [
        [1],
        (module) => {
          const missing = noShell(atomName(module)) ?? (isLoaded(module) ? undefined : atom('nofile'));
          return missing === undefined ? tuple(atom('module'), module) : tuple(atom('error'), missing);
        },
      ],
      // Erlang calls a module without a file `preloaded`.
      is_loaded: [[1], (module) => isLoaded(module) && tuple(atom('file'), atom('preloaded'))],
    }),
    erlang: otpModule({
      function_exported: [
        [3],
        (module, fn, arity) => {
          atomName(module);
          atomName(fn);
          return Number.isInteger(arity) && arity >= 0 ? exports.has(module, fn, arity) : badarg();
        },
      ],
      module_loaded: [[1], isLoaded],
      is_process_alive: [[1], isAlive],
      node: [[0], () => here],
      set_cookie: [[1], changeCookie],
    }),
    net_kernel: otpModule({ get_net_ticktime: [[0], () => Math.max(1, Math.round(netTickTimeMs / 1_000))] }),
    'Elixir.Process': otpModule({ 'alive?': [[1], isAlive] }),
    'Elixir.Node': otpModule({
      self: [[0], () => here],
      set_cookie: [[1], changeCookie],
      list: [[0], () => Array.from(nodes(), atom)],
    }),
  };
}
