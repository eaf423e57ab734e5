import {
  type AnyActor,
  type Caller,
  Global,
  type GlobalName,
  type MailboxOptions,
  mfa,
  type NodeType,
  type Process,
  type ProcessSystem,
} from '../process/index.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import { termToAddress } from './messages.ts';
import type { StandIn } from './stand-in.ts';

/** The process that asks the node for an operation, and what the operation needs. */
interface Operation {
  readonly system: ProcessSystem;
  /** The stand-in of the process that asks, or the code outside of all processes. */
  readonly caller: Caller;
  /** Aborted when the process does not wait for the result any more. */
  readonly signal: AbortSignal | undefined;
  /** The monitors that the process has asked for, by the `key` of their references. */
  readonly monitors: Map<string, { readonly ref: Ref; readonly number: number }>;
}

type Methods = Readonly<Record<string, (...args: unknown[]) => unknown>>;

const process = ({ caller }: Operation): Process => caller as Process;

const waiting = ({ signal }: Operation, timeout: number | undefined) => ({
  relays: true,
  ...(timeout !== undefined && { timeout }),
  ...(signal !== undefined && { signal }),
});

/** What the node does for its workers' processes. Names and arguments are those in `worker-system.ts`. */
const OPERATIONS = {
  send: ({ system, caller }: Operation, to: unknown, message: unknown) =>
    system.send(termToAddress(to), message, caller),
  call: (
    o: Operation,
    to: unknown,
    method: string,
    args: readonly unknown[],
    timeout?: number,
    idempotencyKey?: string,
    retry?: boolean,
  ) =>
    o.system.ask(o.caller, termToAddress(to), method, args, {
      ...waiting(o, timeout),
      idempotencyKey,
      retry,
    }),
  request: (o: Operation, to: unknown, request: unknown, timeout?: number) =>
    o.system.askTerm(termToAddress(to), request, waiting(o, timeout), o.caller),
  cast: ({ system, caller }: Operation, to: unknown, method: string, args: readonly unknown[]) =>
    system.tell(caller, termToAddress(to), method, args),
  publish: ({ system, caller }: Operation, topic: string, value: unknown) =>
    system.publish(caller, topic, value),
  subscribe: (o: Operation, topic: string) => {
    const standIn = process(o);
    standIn.extra.intake = (message) => (standIn.behaviour as StandIn).takeValue(message);
    return o.system.subscribe(standIn, topic);
  },
  link: (o: Operation, to: Pid) => o.system.signals.link(process(o), to),
  unlink: (o: Operation, to: Pid) => o.system.signals.unlink(process(o), to),
  exit: ({ system, caller }: Operation, to: Pid, reason: unknown) => system.signals.exit(caller, to, reason),
  monitor: (o: Operation, to: unknown, number: number) => {
    const ref = o.system.signals.monitor(process(o), termToAddress(to) as Pid);
    o.monitors.set(ref.key, { ref, number });
  },
  demonitor: (o: Operation, number: number) => {
    for (const [key, monitor] of o.monitors) {
      if (monitor.number !== number) continue;
      o.monitors.delete(key);
      o.system.signals.demonitor(process(o), monitor.ref);
    }
  },
  register: ({ system }: Operation, name: string, pid: Pid) => system.register(name, pid),
  unregister: ({ system }: Operation, name: string) => system.unregister(name),
  monitorNodes: (o: Operation, type: NodeType | undefined) => {
    const { nodeMonitors } = o.system;
    if (type === undefined) nodeMonitors.remove(process(o));
    else nodeMonitors.add(process(o), type);
  },
  setGroupLeader: ({ system }: Operation, leader: Pid, pid: Pid) => system.setGroupLeader(leader, pid),
  write: ({ system }: Operation, leader: Pid, text: string) => system.output?.write(leader, text),
  spawnOn: (
    o: Operation,
    node: string,
    program: string | readonly [Atom, Atom, readonly unknown[]],
    args: readonly unknown[],
    given: string | readonly [GlobalName] | undefined,
    link: boolean,
    timeout: number | undefined,
    mailbox: MailboxOptions | undefined,
    endsOnlyWait: boolean,
  ) => {
    // The other node finds the actor by its name.
    const what =
      typeof program === 'string'
        ? ({ name: program } as AnyActor)
        : mfa(program[0].name, program[1].name, program[2]);
    const ties = 'system' in o.caller ? { parent: process(o), link, monitor: false } : undefined;
    const name = typeof given === 'object' ? new Global(given[0]) : given;
    const options = { name, mailbox, timeout, ties, signal: o.signal, endsOnlyWait };
    return o.system.remoteSpawner?.spawnOn(node, what, args, options);
  },
  global: ({ system }: Operation, method: string, args: readonly unknown[]) =>
    (system.registry.global as unknown as Methods)[method]!(...args),
  groups: ({ system }: Operation, scope: string | undefined, method: string, args: readonly unknown[]) => {
    const { groups } = system.registry;
    return ((scope === undefined ? groups : groups.scope(scope)) as unknown as Methods)[method]!(...args);
  },
} as const;

/** Does what a process of a worker asks for, as if the process ran on this node. */
export function operate(operation: Operation, what: string, args: readonly unknown[]): unknown {
  const run = OPERATIONS[what as keyof typeof OPERATIONS] as (
    o: Operation,
    ...args: readonly unknown[]
  ) => unknown;
  return run(operation, ...args);
}
