import { termOf } from '../actor/sys-debug.ts';
import { Down, NORMAL, type Process, type ProcessSystem, type Self } from '../process/index.ts';
import { BodyBehaviour } from '../process/program.ts';
import { type Atom, atom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import { findProcess } from './process-list.ts';

/**
 * Calls `listener` with each message before an actor handles it or `receive` returns it, and with each
 * reply of an actor and its receiver, `{Pid, Tag}`.
 *
 * @returns a function that stops these calls, or undefined if the process only passes messages on
 */
export function observeMessages(
  { behaviour, receives, label, system }: Process,
  listener: (message: unknown, to: Tuple | undefined) => void,
): (() => void) | undefined {
  // The listener runs in the observed process, which must not end if a message cannot be sent to the tracer.
  const hear: typeof listener = (message, to) => {
    try {
      listener(message, to);
    } catch (error) {
      system.messages.reportDropped('a trace', `an event of ${label}`, error);
    }
  };
  const unobserve = behaviour?.observe?.(([kind, message, to]: Tuple) => {
    if (kind === atom('in')) hear(message, undefined);
    else if (kind === atom('out')) hear(message, to as Tuple);
  });
  if (unobserve === undefined && !(behaviour instanceof BodyBehaviour)) return undefined;
  const stopReceives = receives.observe((message) => hear(termOf(message), undefined));
  return () => {
    unobserve?.();
    stopReceives();
  };
}

/**
 * Sends the messages of a process to `receiver`: `{in, Message}` before the process handles a message, and
 * `{out, Reply, To}` for each answer of an actor. This goes on until one of the two processes ends. The last
 * message is `{ended}` if the traced process has ended, or `{overload}` if the connection is too slow.
 *
 * @returns `ok`, or `not_an_actor` if the process does not exist or only passes messages on
 */
export function traceProcess(system: ProcessSystem, text: string, receiver: Pid): Atom {
  const traced = findProcess(system, text);
  const finish = (last: string): void => {
    unobserve?.();
    system.send(receiver, tuple(atom(last)));
  };
  const unobserve =
    traced &&
    observeMessages(traced, (message, to) => {
      const event = to === undefined ? tuple(atom('in'), message) : tuple(atom('out'), message, to.at(0));
      if (system.send(receiver, event)) return;
      finish('overload');
      system.end(watcher, NORMAL, undefined);
    });
  if (unobserve === undefined) return atom('not_an_actor');
  const watcher = system.start(async function messageTrace(self: Self) {
    self.monitor(receiver);
    self.monitor(traced!.pid);
    const { pid } = await self.receive((message): message is Down => message instanceof Down);
    if (pid === traced!.pid) finish('ended');
    else unobserve();
  }, []);
  return atom('ok');
}
