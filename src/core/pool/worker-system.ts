/**
 * The processes of a worker. Their pids look like those of the node's own processes. When one of them calls,
 * links or monitors a process outside of the worker, the node does this for it.
 */
import { OptionsError } from '../errors.ts';
import { activeContext } from '../platform/call-context.ts';
import type { GlobalRegistry } from '../process/global-registry.ts';
import type { Groups } from '../process/groups.ts';
import {
  type AnyActor,
  type AnyDestination,
  At,
  type Caller,
  checkMethod,
  Down,
  describeDestination,
  Mfa,
  NodeMonitors,
  type NodeType,
  type PlainCallOptions,
  type Process,
  ProcessSystem,
  type SpawnOptions,
} from '../process/index.ts';
import { DEAD } from '../process/process.ts';
import type { Body } from '../process/program.ts';
import { Signals } from '../process/signals.ts';
import { isHandle, producerOf, readerOf } from '../process/streams/index.ts';
import type { ProcessSystemOptions } from '../process/system.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { addressToTerm } from './messages.ts';

/** The node that has started the worker. It acts for the processes of the worker: see `operations.ts`. */
export interface Parent {
  nextNumber(): number;
  spawned(process: Process, name: string | undefined): void;
  ended(process: Process): void;
  /** Lets the node do something for a process, without a result. */
  tell(caller: Caller, what: string, ...args: readonly unknown[]): void;
  /** Lets the node do something for a process. Resolves with the result. */
  ask(
    caller: Caller,
    signal: AbortSignal | undefined,
    what: string,
    ...args: readonly unknown[]
  ): Promise<unknown>;
}

export class WorkerSystem extends ProcessSystem {
  override readonly signals: WorkerSignals;
  override readonly nodeMonitors: WorkerNodeMonitors;
  readonly #parent: Parent;
  /** The process that writes the output of this node. */
  readonly #user: Pid;

  constructor(options: ProcessSystemOptions, parent: Parent, user: Pid) {
    super(options);
    this.#parent = parent;
    this.#user = user;
    this.signals = new WorkerSignals(this, parent);
    this.nodeMonitors = new WorkerNodeMonitors(parent);
    this.registry = { global: globalOf(parent, this), groups: groupsOf(parent, this) };
    this.output = {
      write: async (leader, text) => void (await parent.ask(this.outside, undefined, 'write', leader, text)),
    };
    this.remoteSpawner = {
      spawnOn: async (node, what, args, { signal, name, mailbox, ties, timeout }) => {
        const program = what instanceof Mfa ? [what.module, what.function, what.args] : what.name;
        const caller = ties?.parent ?? this.outside;
        const pid = await parent.ask(
          caller,
          signal,
          'spawnOn',
          node,
          program,
          args,
          typeof name === 'object' ? [name.name] : name,
          ties?.link === true,
          Number.isFinite(timeout) ? timeout : undefined,
          mailbox,
          signal === undefined,
        );
        if (ties?.monitor === true) ties.monitored?.(this.signals.monitor(ties.parent, pid as Pid));
        return pid as Pid;
      },
      listed: () => undefined,
    };
  }

  isHere(to: AnyDestination | Ref): boolean {
    if (to instanceof Pid) return this.lookup(to) !== undefined;
    if (typeof to === 'string') return this.named(to) !== undefined;
    return to instanceof At && to.node === this.node && this.named(to.name.name) !== undefined;
  }

  /** If the result of a task is a stream, it waits for the pool, however long the node is busy. */
  keepStream(result: unknown): void {
    const producer = isHandle(result) ? this.lookup(producerOf(result)) : undefined;
    if (producer !== undefined) producer.extra.parent = this.outside.pid;
  }

  override start<Args extends readonly unknown[]>(
    what: Body<Args> | AnyActor,
    args: Args,
    options?: SpawnOptions,
    byProcess = false,
  ): Process {
    const process = super.start(what, args, options, byProcess, this.#parent.nextNumber());
    this.#parent.spawned(process, options?.name);
    return process;
  }

  override forget(process: Process): void {
    super.forget(process);
    this.#parent.ended(process);
  }

  override groupLeaderOf(process: Process): Pid {
    return process.extras?.groupLeader ?? this.#user;
  }

  override setGroupLeader(leader: Pid, pid: Pid): void {
    if (this.isHere(pid)) super.setGroupLeader(leader, pid);
    else this.#parent.tell(this.outside, 'setGroupLeader', leader, pid);
  }

  override register(name: string, pid: Pid): void {
    const process = this.lookup(pid);
    if (process !== undefined) super.register(name, pid);
    // If another process of the node already has this name, the node ends `process`.
    this.#parent.tell(process ?? this.outside, 'register', name, pid);
  }

  override unregister(name: string): boolean {
    this.#parent.tell(this.outside, 'unregister', name);
    return super.unregister(name);
  }

  override whereis(name: string): Pid | undefined {
    const pid = super.whereis(name);
    if (pid === undefined)
      throw unknownHere(
        'whereis',
        `no process of this worker is named ${name}. To call a process of the node itself, pass its name to call()`,
      );
    return pid;
  }

  override send(to: AnyDestination | Ref, message: unknown, from: Caller = this.outside): boolean {
    if (this.isHere(to)) return super.send(to, message, from);
    // The answer to a call that a process has taken with `receive`.
    if (message instanceof Tuple && this.calls.takeAnswer(message)) return true;
    this.#parent.tell(from, 'send', addressToTerm(to as AnyDestination), message);
    return true;
  }

  override ask(
    caller: Caller,
    to: AnyDestination,
    method: string,
    args: readonly unknown[],
    options: PlainCallOptions = {},
  ): Promise<unknown> {
    if (this.isHere(to)) return super.ask(caller, to, method, args, options);
    const { signal, timeout, idempotencyKey, retry } = options;
    const answer = this.#parent.ask(
      caller,
      signal,
      'call',
      addressToTerm(to),
      method,
      args,
      timeout,
      idempotencyKey,
      retry,
    );
    return this.#reading(answer, caller, to, method, args, options);
  }

  /** The node passes on the handle of a stream, and the worker reads it. */
  #reading(
    answer: Promise<unknown>,
    caller: Caller,
    to: AnyDestination,
    method: string | undefined,
    args: readonly unknown[],
    options: PlainCallOptions,
  ): Promise<unknown> {
    if (options.relays === true) return answer;
    const call = { target: describeDestination(to), method, args, context: activeContext() };
    return answer.then((value) => (isHandle(value) ? readerOf(this, value, caller, call, options) : value));
  }

  override async subscribe(subscriber: Process, topic: string): Promise<void> {
    await this.#parent.ask(subscriber, undefined, 'subscribe', topic);
  }

  override publish(from: Caller, topic: string, value: unknown): void {
    this.#parent.tell(from, 'publish', topic, value);
  }

  override askTerm(
    to: AnyDestination,
    request: unknown,
    options: PlainCallOptions = {},
    caller: Caller = this.outside,
  ): Promise<unknown> {
    if (this.isHere(to)) return super.askTerm(to, request, options, caller);
    const { signal, timeout } = options;
    const answer = this.#parent.ask(caller, signal, 'request', addressToTerm(to), request, timeout);
    return this.#reading(answer, caller, to, undefined, [], options);
  }

  override tell(from: Caller, to: AnyDestination, method: string, args: readonly unknown[]): boolean {
    if (this.isHere(to)) return super.tell(from, to, method, args);
    this.#parent.tell(from, 'cast', addressToTerm(to), checkMethod(method), args);
    return true;
  }
}

/** Asks the node to send `NodeUp` and `NodeDown` to a process of the worker. */
class WorkerNodeMonitors extends NodeMonitors {
  readonly #parent: Parent;

  constructor(parent: Parent) {
    super();
    this.#parent = parent;
  }

  override add(process: Process, type: NodeType): void {
    this.#parent.tell(process, 'monitorNodes', type);
  }

  override remove(process: Process): void {
    if (process.alive) this.#parent.tell(process, 'monitorNodes', undefined);
  }
}

/** Links, monitors and exit signals between a process of the worker and any other process. */
class WorkerSignals extends Signals {
  readonly #system: WorkerSystem;
  readonly #parent: Parent;
  /** The monitors on processes outside of the worker, by the number of their reference. */
  readonly #monitors = new Map<
    number,
    { readonly ref: Ref; readonly process: Process; readonly to: Pid | At }
  >();

  /** The links that processes have removed, but the node not yet. */
  readonly #unlinking = new Set<{ readonly process: Process; readonly to: Pid }>();

  constructor(system: WorkerSystem, parent: Parent) {
    super(system);
    this.#system = system;
    this.#parent = parent;
  }

  override link(process: Process, to: Pid): void {
    if (this.#system.isHere(to)) super.link(process, to);
    else this.#parent.tell(process, 'link', to);
  }

  override unlink(process: Process, to: Pid): void {
    if (this.#system.isHere(to)) {
      super.unlink(process, to);
      return;
    }
    const link = { process, to };
    this.#unlinking.add(link);
    const done = (): unknown => this.#unlinking.delete(link);
    this.#parent.ask(process, undefined, 'unlink', to).then(done, done);
  }

  /**
   * An exit signal from outside of the worker. It is ignored if the link was removed while the signal was on
   * its way.
   */
  exitOutside(process: Process, from: Pid, reason: unknown): void {
    for (const link of this.#unlinking) if (link.process === process && link.to === from) return;
    this.receiveExit(process, from, reason, 'link');
  }

  override exit(from: Caller, to: Pid, reason: unknown): void {
    if (this.#system.isHere(to)) super.exit(from, to, reason);
    else this.#parent.tell(from, 'exit', to, reason);
  }

  override monitor(process: Process, to: Pid | At, number = this.#system.refs.next()): Ref {
    if (this.#system.isHere(to)) return super.monitor(process, to, number);
    const ref = this.#system.refs.ref(number);
    this.#monitors.set(number, { ref, process, to });
    this.#parent.tell(process, 'monitor', addressToTerm(to), number);
    return ref;
  }

  override demonitor(process: Process, ref: Ref): boolean {
    const number = this.#system.refs.numberOf(ref);
    if (number === undefined || !this.#monitors.delete(number)) return super.demonitor(process, ref);
    this.#parent.tell(process, 'demonitor', number);
    return true;
  }

  /** A monitored process outside of the worker has ended. */
  down(number: number, reason: unknown): void {
    const monitor = this.#monitors.get(number);
    if (monitor === undefined) return;
    this.#monitors.delete(number);
    const { process, ref, to } = monitor;
    if (process.state !== DEAD) process.post(new Down(ref, to, reason));
  }

  override announceEnd(process: Process, reason: unknown): void {
    for (const [number, monitor] of this.#monitors)
      if (monitor.process === process) this.#monitors.delete(number);
    super.announceEnd(process, reason);
  }
}

function unknownHere(what: string, why: string): OptionsError {
  return new OptionsError(what, `${what}: ${why}`);
}

/**
 * The methods of names and groups that a worker can use. Most others read the node's own tables, which a
 * worker does not have.
 */
const GLOBAL_METHODS = ['register', 'reRegister', 'unregister', 'whenRegistered', 'sync'];
const GROUP_METHODS = ['join', 'leave'];

const globalOf = (parent: Parent, system: WorkerSystem): GlobalRegistry =>
  remote('global', GLOBAL_METHODS, (method, args) =>
    parent.ask(system.outside, undefined, 'global', method, args),
  );

const groupsOf = (parent: Parent, system: WorkerSystem, scope?: string): Groups =>
  remote(
    'groups',
    GROUP_METHODS,
    (method, args) => parent.ask(system.outside, undefined, 'groups', scope, method, args),
    { scope: (name: string) => groupsOf(parent, system, name) },
  );

/** Makes an object whose methods run on the node. */
function remote<T extends object>(
  name: string,
  methods: readonly string[],
  run: (method: string, args: readonly unknown[]) => Promise<unknown>,
  own: object = {},
): T {
  const made = new Map(Object.entries(own));
  for (const method of methods) made.set(method, (...args: unknown[]) => run(method, args));
  return new Proxy({} as T, {
    get(_target, key) {
      if (typeof key !== 'string' || key === 'then') return undefined;
      if (made.has(key)) return made.get(key);
      throw unknownHere(
        `self.${name}.${key}`,
        `a worker of a pool can only use ${[...made.keys()].join(', ')}. For the rest, call an actor that runs on the node itself`,
      );
    },
  });
}
