/**
 * What `exports: { tools: true }` adds: the functions that monitoring tools of Erlang and Elixir call on the
 * node that they show. Most tools have a module of their own. They expect that the node has this module too,
 * or load it there. We cannot load compiled Erlang code, so this folder has one file for each such module.
 * This file has the functions of Erlang's standard modules that several tools use.
 */
import { Down, type Self, UNDEF } from '../../process/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { ExternalFun } from '../../term/fun.ts';
import { Pid, Ref } from '../../term/identifiers.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { badarg, ErlangError } from '../erlang-error.ts';
import { translatedInitialCallOf } from '../erlang-process-info.ts';
import type { ExportOptions, Exports } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { Application } from './applications.ts';
import { appmonModule } from './appmon.ts';
import { dbg } from './dbg.ts';
import { liveDashboard } from './live-dashboard.ts';
import { type BackendView, observerBackend } from './observer-backend.ts';
import { observerCli } from './observer-cli.ts';
import { recon } from './recon.ts';

const SYSTEM = atom('system');
/** The default timeout of Erlang's module `sys`. */
const SYS_TIMEOUT_MS = 5_000;

export function exportTools(view: BackendView, exports: Exports): void {
  exports.add(toolModules(view, exports));
  // Observer asks for the behaviour (the kind) of the module that an actor seems to run.
  exports.addToEachModule(
    otpModule({
      module_info: [
        [1],
        (item) => (item === atom('attributes') ? [tuple(atom('behaviour'), [atom('gen_server')])] : []),
      ],
    }),
  );
}

function toolModules(view: BackendView, exports: Exports): ExportOptions {
  const { processes } = view;
  const application = new Application(processes);

  /** Calls a function that is exported here. Closures of another node cannot run here. */
  const apply = async (self: Self, fun: unknown, args: readonly unknown[]): Promise<unknown> => {
    if (!(fun instanceof ExternalFun) || fun.arity !== args.length) throw new ErlangError(UNDEF);
    return await call(self, fun.module, fun.function, args);
  };
  const call = async (
    self: Self,
    module: unknown,
    fn: unknown,
    args: readonly unknown[],
  ): Promise<unknown> => {
    const found = exports.find(module, fn);
    if (found === undefined) throw new ErlangError(UNDEF);
    return await found.apply(self, [...args]);
  };
  const local = (pid: unknown) => (pid instanceof Pid ? processes.lookup(pid) : undefined);

  return {
    erlang: otpModule({
      apply: [
        [2, 3],
        function (...args) {
          return args.length === 2 ? apply(this, args[0], args[1]) : call(this, args[0], args[1], args[2]);
        },
      ],
    }),
    lists: otpModule({
      map: [
        [2],
        async function (fun, list: readonly unknown[]) {
          const results: unknown[] = [];
          for (const one of list) results.push(await apply(this, fun, [one]));
          return results;
        },
      ],
      zipwith: [
        [3],
        async function (fun, first: readonly unknown[], second: readonly unknown[]) {
          if (first.length !== second.length) return badarg();
          const results: unknown[] = [];
          for (const [index, one] of first.entries())
            results.push(await apply(this, fun, [one, second[index]]));
          return results;
        },
      ],
    }),
    proc_lib: otpModule({
      translate_initial_call: [
        [1],
        (pid) => {
          const process = local(pid);
          return process === undefined
            ? tuple(atom('proc_lib'), atom('init_p'), 5)
            : translatedInitialCallOf(process);
        },
      ],
      get_label: [[1], () => undefined],
    }),
    supervisor: otpModule({ which_children: ask('which_children'), count_children: ask('count_children') }),
    sys: otpModule({ get_state: askSystem('get_state'), get_status: askSystem('get_status') }),
    observer_backend: observerBackend(view),
    observer_cli: observerCli(view),
    appmon_info: appmonModule(processes, application),
    dbg: dbg(processes),
    recon: {
      ...recon(view),
      ...otpModule({ get_state: askSystem('get_state') }),
    },
    ...application.modules(),
    ...liveDashboard(view, application),
  };
}

/** Sends a request to a supervisor, and waits for the answer without a time limit, as in Erlang. */
function ask(request: string) {
  return [
    [1],
    function (this: Self, to: unknown): unknown {
      return this.request(destination(to), atom(request), { timeout: Number.POSITIVE_INFINITY });
    },
  ] as const;
}

function destination(to: unknown): Pid | string {
  return to instanceof Pid ? to : to instanceof Atom ? to.name : badarg();
}

/** Sends a request of Erlang's module `sys`. Exits with `{timeout, _}` if no answer arrives in time. */
function askSystem(request: string) {
  return [
    [1, 2],
    async function (this: Self, process: unknown, timeout: unknown = SYS_TIMEOUT_MS): Promise<unknown> {
      const to = destination(process);
      const ref = this.monitor(to);
      this.send(to, tuple(SYSTEM, tuple(this.pid, ref), atom(request)));
      const isAnswer = (message: unknown): message is Tuple | Down =>
        message instanceof Down ||
        (message instanceof Tuple &&
          message.elements[0] instanceof Ref &&
          message.elements[0].key === ref.key);
      const call = tuple(atom('sys'), atom(request), [process, timeout]);
      const timeoutMs = typeof timeout === 'number' ? timeout : Number.POSITIVE_INFINITY;
      const answer = await this.receive(isAnswer, { timeout: timeoutMs }).catch(() =>
        this.exit(tuple(atom('timeout'), call)),
      );
      return answer instanceof Down ? this.exit(tuple(answer.reason, call)) : answer.elements[1];
    },
  ] as const;
}
