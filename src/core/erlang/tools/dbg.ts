import { isOfProgram, type Process, type ProcessSystem } from '../../process/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { badarg } from '../erlang-error.ts';
import { translatedInitialCallOf } from '../erlang-process-info.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { observeMessages } from '../process-trace.ts';

const TRACER = atom('tracer');
const SEND = atom('send');
const RECEIVE = atom('receive');
/** The words of `dbg:p/2` for all processes that exist. */
const EXISTING = ['all', 'existing', 'processes', 'existing_processes'];

const WRONG_FLAGS = 'Beamish can trace only the messages of a process. Use the flags m, s or r';
const PASSES_ON = 'This process only passes messages on, so Beamish does not report them';
const OVERLOAD = 'The trace has ended, because there are more messages than the connection can carry';

/** What one `dbg` traces here. */
interface Relay {
  /** The process of `dbg` that prints the messages. */
  readonly printer: Pid;
  readonly traced: Map<Process, { readonly flags: readonly unknown[]; end(): void }>;
}

/**
 * The functions that `dbg`, Erlang's tracer, calls on a node that was added with `dbg:n/1`. `dbg:p(Pid, m)`
 * prints the messages that an actor receives, and its replies.
 */
export function dbg(processes: ProcessSystem): ExportedModules[string] {
  const relays = new Map<Process, Relay>();

  const trace = (process: Process, flags: readonly unknown[], { printer, traced }: Relay): boolean => {
    const { pid } = process;
    const report = (...event: unknown[]): boolean =>
      processes.send(printer, tuple(atom('trace'), pid, ...event));
    const unobserve = observeMessages(process, (message, to) => {
      if (!flags.includes(to === undefined ? RECEIVE : SEND)) return;
      const isSent =
        to === undefined ? report(RECEIVE, message) : report(SEND, tuple(to.at(1), message), to.at(0));
      if (isSent) return;
      end();
      report(RECEIVE, OVERLOAD);
    });
    if (unobserve === undefined) return false;
    const end = (): void => {
      traced.delete(process);
      unobserve();
    };
    traced.get(process)?.end();
    traced.set(process, { flags, end });
    processes.whenEnded(process, end);
    return true;
  };

  const find = (who: unknown): readonly Process[] => {
    if (who instanceof Atom && EXISTING.includes(who.name))
      return processes.all().filter((process) => isOfProgram(process));
    const found =
      who instanceof Pid
        ? processes.lookup(who)
        : who instanceof Atom
          ? processes.named(who.name)
          : undefined;
    return found === undefined ? [] : [found];
  };

  return otpModule({
    // The process exists until `dbg` ends. Since OTP 27 the arguments begin with the name of the session.
    do_relay: [
      [2, 3],
      async function (...args) {
        const [parent, printer] = args.slice(-2) as [Pid, Pid];
        const process = processes.lookup(this.pid)!;
        const relay: Relay = { printer, traced: new Map() };
        relays.set(process, relay);
        this.signal.addEventListener('abort', () => {
          relays.delete(process);
          for (const { end } of [...relay.traced.values()]) end();
        });
        const started = [atom('started'), this.pid];
        this.send(parent, args.length === 3 ? tuple(...started, this.pid) : tuple(...started));
        await this.receive(() => false);
      },
    ],
    // Since OTP 27 the first argument is the session. Before, one of the flags is `{tracer, Pid}`.
    erlang_trace: [
      [3, 4],
      (...args) => {
        const [who, on, given] = args.slice(-3) as [unknown, boolean, readonly unknown[]];
        const isTracer = (flag: unknown): flag is Tuple => flag instanceof Tuple && flag.at(0) === TRACER;
        const pid = args.length === 4 ? args[0] : given.find(isTracer)?.at(1);
        const relay = (pid instanceof Pid && relays.get(processes.lookup(pid)!)) || badarg();
        const found = find(who);
        if (!on) {
          for (const process of found) relay.traced.get(process)?.end();
          return found.length;
        }
        const flags = given.filter((flag) => !isTracer(flag));
        if (flags.some((flag) => flag !== SEND && flag !== RECEIVE)) return WRONG_FLAGS;
        const count = found.filter((process) => trace(process, flags, relay)).length;
        return count === 0 && found.length === 1 ? PASSES_ON : count;
      },
    ],
    get_info: [
      [0],
      () =>
        [...relays.values()].flatMap(({ traced }) =>
          [...traced].map(([process, { flags }]) =>
            tuple(process.pid, translatedInitialCallOf(process), flags),
          ),
        ),
    ],
    deliver_and_flush: [[1, 2], () => [0]],
  });
}
