/**
 * One process: its state, its mailbox, and what it has to do with other processes.
 *
 * The scheduler calls `run` when the process has something to do. First the process starts its `Behaviour`.
 * Then it takes messages out of its mailbox and gives them to `Behaviour.handle`, one after the other. If a
 * handler returns a promise, the next message waits until that settles. `exits.ts` ends the process, after
 * `Behaviour.terminate` if there is one. The constants `STARTING` to `DEAD` are its states.
 */

import type { TimerHandle } from '../platform/clock.ts';
import type { RejectionOwner } from '../platform/index.ts';
import { isPromise } from '../platform/listeners.ts';
import type { Scope } from '../platform/scope.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import type { Tuple } from '../term/tuple.ts';
import type { StorageTime } from './call-timing.ts';
import type { At } from './destination.ts';
import type { Backlog } from './long-mailboxes.ts';
import { Mailbox } from './mailbox.ts';
import type { Handover } from './name-handovers.ts';
import type { NamedChild } from './named-in-drain.ts';
import type { MailboxOptions, ReceiveOptions } from './options.ts';
import type { Deadline } from './overload.ts';
import type { Caller, PendingCall, Snapshot } from './pending-calls.ts';
import { describePid } from './reasons.ts';
import { Receives } from './receive.ts';
import type { Runnable } from './scheduler.ts';
import type { ProcessSystem } from './system.ts';
import type { AnyActor } from './types.ts';

/** The code that runs in a process, such as an actor or a function (`BodyBehaviour`). */
export interface Behaviour {
  init(): unknown;
  /**
   * Handles one message: any term, a system message, a `PendingCall`, or a `Cast`. If it returns a promise,
   * the next message waits until that settles. If it throws or rejects, the process ends with that reason.
   */
  handle(message: unknown): unknown;
  /** Whether a message is not for the user's code, so that `receive` must leave it to `handle`. */
  hides?(message: unknown): boolean;
  /**
   * Whether the next message completes the work of the last one, and so must not wait for other processes.
   * This must be true only a few times in the life of a process, or the others would starve.
   */
  readonly isUrgent?: boolean;
  /** Called before each message. If it returns true, the behaviour calls `run` of its process later. */
  yields?(): boolean;
  readonly hasTerminate: boolean;
  /** Runs before the end of the process is announced, unless the process is killed. */
  terminate(reason: unknown): unknown;
  /** Called when the process has ended, before the calls in its mailbox fail. */
  ended?(): void;
  /** Returns the state, for debugging tools and the dashboard. Absent if there is none. */
  readState?(): unknown;
  /** The key, if this is the process of an entity. */
  readonly key?: string;
  /** The name of that entity. */
  readonly entity?: string;
  /** Of an entity, while its calls are measured. */
  storageTime?: StorageTime | undefined;
  /** The names of the methods that other processes can call. Absent if there are none. */
  readonly methods?: readonly string[] | undefined;
  /**
   * What the process of a pool's worker does, if this process represents it here. `waiting` counts the
   * requests that it has not begun.
   */
  workInWorker?():
    | { readonly method: string; readonly sinceMs: number; readonly waiting: number }
    | undefined;
  /**
   * Calls `listener` with each event that the debug functions of Erlang's `sys` see: `{in, Message}` and
   * `{out, Reply, To, State}`.
   * @returns a function that removes the listener
   */
  observe?(listener: (event: Tuple) => void): () => void;
  /** Says what the process waits for, if that is not its own code: a lease, a state or the storage. */
  whyPaused?(): string | undefined;
  /** When such a wait has last ended, on the clock of the node. */
  readonly resumedMs?: number | undefined;
  /** Of an entity: whether a caller waits for a deferred reply, which another call may bring. */
  readonly owesReply?: boolean;
  /** True for an entity with `state`, which copies each answer and item before its commit. */
  readonly copiesAnswers?: boolean;
  /** Of an entity: whether a drain must wait for work beside its handlers, such as a step. */
  readonly delaysDrain?: boolean;
  /** Whether a handler of the user runs, or is about to. A plain `stop()` waits for it. */
  readonly delaysStop?: boolean;
  /** Says what the running handler waits for, if that is known and no call. */
  waitsFor?(): string | undefined;
  /** Called when `init`, `handle` or `terminate` has returned a promise. */
  awaits?(): void;
}

/** A stream that a method of a process has returned, and that has not ended. */
export interface OpenStream {
  /** Whether its reader goes on with the next process of the key. */
  readonly resumes: boolean;
  /** Ends it because its process ends. Resolves when the `finally` of its generator has run. */
  stop(reason: unknown): Promise<void>;
}

export const STARTING = 0;
export const READY = 1;
/**
 * A handler runs, or its promise is pending. A process that runs a function is in this state until the
 * function ends.
 */
export const BUSY = 2;
/** `terminate` runs, or will run. */
export const ENDING = 3;
export const DEAD = 4;

/** How many messages a process handles before other processes run. */
const BATCH = 64;
/** A process keeps its `Scope` after it has run this often. Processes that do little stay small. */
const RUNS_WITHOUT_SCOPE = 4;

/**
 * One monitor. The process that watches and the watched process both hold this object. All monitors on one
 * process form a ring, because with a `Set` the benchmark "spawn and exit" takes a fifth longer.
 */
export class Monitor {
  readonly ref: Ref;
  /** Number of the reference; 0 if another node made it. */
  readonly number: number;
  /** The process that gets the `Down`. It is a pid if the process is on another node. */
  readonly watcher: Process | Pid;
  /** The watched process, or undefined if it is on another node. */
  readonly target: Process | undefined;
  /** The watched process in the form that was passed to `monitor`. The `Down` contains the same form. */
  readonly address: Pid | At;
  next: Monitor = this;
  previous: Monitor = this;
  /** For the monitor of a call from another node: called if the caller cancels the call. */
  onCancel: (() => void) | undefined = undefined;
  /** For the same monitor: called after that, or if the caller ends or loses its connection. */
  onGone: (() => void) | undefined = undefined;
  deadline: Deadline | undefined = undefined;

  constructor(
    ref: Ref,
    number: number,
    watcher: Process | Pid,
    target: Process | undefined,
    address: Pid | At,
  ) {
    this.ref = ref;
    this.number = number;
    this.watcher = watcher;
    this.target = target;
    this.address = address;
  }
}

interface ExitCause {
  readonly reason: unknown;
  readonly error: unknown;
  terminating: boolean;
}

export interface ProcessInfo {
  readonly pid: Pid;
  readonly label: string;
  readonly names: readonly string[];
  readonly status: 'starting' | 'waiting' | 'running' | 'ending';
  /** The process that ends this one when the node stops: its supervisor, or a process of Beamish itself. */
  readonly parent: Pid | undefined;
  readonly messageQueueLength: number;
  readonly links: readonly Pid[];
  readonly monitors: readonly (Pid | At)[];
  readonly monitoredBy: readonly Pid[];
  readonly trapExit: boolean;
}

/** Properties that few processes need. The others lack this object, which keeps idle processes small. */
class Extras {
  /**
   * Links to processes on other nodes. The value is 0. After `unlink`, the value is the id of our UNLINK_ID,
   * until the other node has acknowledged it.
   */
  remoteLinks: Map<Pid, bigint> | undefined = undefined;
  receives: Receives | undefined = undefined;
  timers: Set<TimerHandle> | undefined = undefined;
  names: string[] | undefined = undefined;
  /** The process that started this one with a link. Its exit signal ends an actor despite `trapExit`. */
  parent: Pid | undefined = undefined;
  /** The guard of a remote spawn (`erlang/spawn-request.ts`). Its exit signal cannot be trapped. */
  guard: Pid | undefined = undefined;
  /** Calls that were taken out of the mailbox and still need an answer, except `current`. */
  unanswered: Set<PendingCall> | undefined = undefined;
  /** Number of calls from other nodes that a handler has received and will answer later. */
  deferredReplies = 0;
  /** Of a subscriber. A drain neither takes it out of its groups, nor keeps it from joining one. */
  staysInGroups = false;
  /** Of a topic's subscriber. Takes each message in place of the mailbox. */
  intake: ((message: unknown) => void) | undefined = undefined;
  /** Of the stand-in of a pool's worker. Copies the answers to its calls. */
  snapshot: Snapshot | undefined = undefined;
  /** Of a stand-in. Returns a message of this node with a copy of its data, which the sender may change. */
  keep: ((message: unknown) => unknown) | undefined = undefined;
  streams: Set<OpenStream> | undefined = undefined;
  /** Whether this is a supervisor, so that `stop` waits for it without a time limit. */
  supervises = false;
  /** Aborts `Self.signal`. */
  controller: AbortController | undefined = undefined;
  keepsFloats = false;
  /**
   * Whether this built-in process shares state with the processes of its name on other nodes. Nobody would
   * repeat a refused message between them, so the heap guard lets their messages pass.
   */
  replicates = false;
  /** Whether a caller on this other node gets its answer. An answer opens a connection if there is none. */
  mayAnswer: ((node: string) => boolean) | undefined = undefined;
  /**
   * The process that writes the output of this process. If it is not set, the process `user` of this node
   * does.
   */
  groupLeader: Pid | undefined = undefined;
  limit: MailboxOptions | undefined = undefined;
  restarts = 0;
  backlog: Backlog | undefined = undefined;
  estimatedMs = Number.NEGATIVE_INFINITY;
  /** Returns the states and the context of the XState machine that this process runs, for the dashboard. */
  readMachine: (() => { readonly states: unknown; readonly context: unknown } | undefined) | undefined =
    undefined;
  /** Called once, after the end. */
  onEnd: ((reason: unknown) => void)[] | undefined = undefined;
  /** Called once, when `init` has succeeded. */
  onReady: (() => void) | undefined = undefined;
  /** Whether the setup must wait for a global name. See `named-start.ts`. */
  awaitsName = false;
  /** Called at the end of a supervised process with a global name. See `name-handovers.ts`. */
  handOver: (() => Handover | undefined) | undefined = undefined;
  namedChild: NamedChild | undefined = undefined;
  /** Called for each exit signal that becomes an `Exit` message, before the process handles that message. */
  onTrapped: ((from: Pid) => void) | undefined = undefined;
}

const BLANK = new Extras();

/** The process whose code runs now. Unknown after an `await`, where code goes on without the scheduler. */
export let runningProcess: Process | undefined;

export class Process implements Runnable, Caller, RejectionOwner {
  readonly system: ProcessSystem;
  readonly number: number;
  readonly pid: Pid;
  /** Of an entity only the name, which is all that is left of its program. */
  #program: { readonly name: string } | string;
  /** Copied from `#program`: each message from another node needs it, and it is faster to read here. */
  readonly fromBeam: AnyActor['fromBeam'];
  state: typeof STARTING | typeof READY | typeof BUSY | typeof ENDING | typeof DEAD = STARTING;
  queued = false;
  trapExit = false;
  /**
   * Whether a supervisor ends this process when the node stops. If this is set and the process has no parent,
   * it is the node's own, and no drain waits for it.
   */
  supervised = false;
  behaviour: Behaviour | undefined = undefined;
  mailbox: Mailbox | undefined = undefined;
  pendingCalls: PendingCall | undefined = undefined;
  /** The call from this node that is being handled. */
  current: PendingCall | undefined = undefined;
  links: Set<Process> | undefined = undefined;
  /** The monitors with which this process watches other processes, by number. */
  monitors: Map<number, Monitor> | undefined = undefined;
  /** The oldest monitor on this process. Its `next` leads to the newer ones, and back to it. */
  watchers: Monitor | undefined = undefined;
  extras: Extras | undefined = undefined;
  /** When the running handler returned a promise, in whole milliseconds. Up to a few ms too early. */
  busySinceMs = 0;
  /** Set as soon as the process begins to end. */
  exit: ExitCause | undefined = undefined;
  /** Only with `asyncContext`. Until the process keeps a scope, this counts how often it has run. */
  scope: Scope | number = 0;

  constructor(system: ProcessSystem, number: number, program: Pick<AnyActor, 'name' | 'fromBeam'>) {
    this.system = system;
    this.number = number;
    this.pid = new Pid(system.node, number & 0x7fff, Math.floor(number / 0x8000), system.creation);
    this.#program = program;
    this.fromBeam = program.fromBeam;
  }

  get label(): string {
    if (typeof this.#program === 'string') return this.#program;
    return this.#program.name === '' ? 'function' : this.#program.name;
  }

  /** The key with its entity, such as `order/42`. Undefined if the process belongs to no entity. */
  get fullKey(): string | undefined {
    return this.behaviour?.key === undefined ? undefined : this.label;
  }

  /** For a program that was made for this process alone. */
  forgetProgram(): void {
    this.#program = this.label;
  }

  describe(): string {
    const names = this.extras?.names;
    const name = names === undefined ? this.label : `${this.label}, registered as ${names.join(', ')}`;
    return `${describePid(this.pid)} (${name})`;
  }

  get snapshot(): Snapshot | undefined {
    return this.extras?.snapshot;
  }

  get extra(): Extras {
    this.extras ??= new Extras();
    return this.extras;
  }

  /** Frees what an idle process has needed for its last messages. */
  shrink(): void {
    const { extras } = this;
    if (this.state !== READY || this.queued) return;
    if (this.mailbox?.length === 0) this.mailbox = undefined;
    if (extras === undefined) return;
    if (extras.unanswered?.size === 0) extras.unanswered = undefined;
    for (const name in extras) if (extras[name as keyof Extras] !== BLANK[name as keyof Extras]) return;
    this.extras = undefined;
  }

  get alive(): boolean {
    return this.state !== DEAD;
  }

  /**
   * Whether the float 1.0 from an Erlang node arrives as `float(1)`, and not as the number 1. The processes
   * that keep names and groups need this, because 1.0 and 1 are two different names.
   */
  get keepsFloats(): boolean {
    return this.extras?.keepsFloats ?? false;
  }

  /** For code of this process that runs outside of the scheduler, such as the listeners of its signals. */
  get ownScope(): Scope {
    const { rejections, startScope } = this.system;
    if (rejections === undefined) return startScope;
    return typeof this.scope === 'number' ? startScope.run(rejections.scope, this) : this.scope;
  }

  /** A function that waits for its next message is idle, although it has not returned. A handler is not. */
  get idlesInReceive(): boolean {
    return this.isReceiving && this.mailbox?.handling === undefined;
  }

  /** A setup may last for ever, so it counts only if messages wait for it. */
  get hasHandlers(): boolean {
    const { state, mailbox, extras } = this;
    if (state > BUSY || extras?.awaitsName || extras?.supervises) return false;
    return runningProcess === this || Boolean(mailbox?.length) || mailbox?.handling !== undefined;
  }

  get isReceiving(): boolean {
    return this.extras?.receives?.isWaiting === true;
  }

  addWatcher(monitor: Monitor): void {
    const oldest = this.watchers;
    if (oldest === undefined) {
      this.watchers = monitor;
      return;
    }
    const newest = oldest.previous;
    newest.next = monitor;
    monitor.previous = newest;
    monitor.next = oldest;
    oldest.previous = monitor;
  }

  removeWatcher(monitor: Monitor): void {
    const { next, previous } = monitor;
    if (this.watchers === monitor) this.watchers = next === monitor ? undefined : next;
    previous.next = next;
    next.previous = previous;
    monitor.next = monitor;
    monitor.previous = monitor;
  }

  info(rootKeeper: Pid | undefined): ProcessInfo {
    const { pid, label, state, links, monitors, extras } = this;
    const isWaiting = state === READY || this.isReceiving;
    const monitoredBy: Pid[] = [];
    for (let monitor = this.watchers; monitor !== undefined;) {
      const { watcher, next } = monitor;
      monitoredBy.push(watcher instanceof Pid ? watcher : watcher.pid);
      monitor = next === this.watchers ? undefined : next;
    }
    return {
      pid,
      label,
      names: [...(extras?.names ?? [])],
      status:
        state === STARTING ? 'starting' : state === ENDING ? 'ending' : isWaiting ? 'waiting' : 'running',
      parent: this.supervised ? extras?.parent : rootKeeper,
      messageQueueLength: this.mailbox?.length ?? 0,
      links: [...[...(links ?? [])].map((other) => other.pid), ...(extras?.remoteLinks?.keys() ?? [])],
      monitors: [...(monitors?.values() ?? [])].map((monitor) => monitor.address),
      monitoredBy,
      trapExit: this.trapExit,
    };
  }

  receive(guard?: (message: unknown) => boolean, options?: ReceiveOptions): Promise<unknown> {
    return this.receives.receive(guard, options);
  }

  get receives(): Receives {
    const { extra } = this;
    extra.receives ??= new Receives(this);
    return extra.receives;
  }

  /** Works even if the mailbox is full. */
  post(message: unknown): void {
    this.mailbox ??= new Mailbox();
    this.mailbox.push(message);
    if (!this.queued && (this.state === READY || this.isReceiving)) this.system.scheduler.enqueue(this);
  }

  /** Takes a message out of the mailbox, without disturbing a `receive` that waits. */
  takeAt(index: number): unknown {
    this.extras?.receives?.taken(index);
    return this.mailbox!.takeAt(index);
  }

  run(): void {
    const { watch } = this.system;
    runningProcess = this;
    if (watch === undefined) runOwned(this);
    else watch.run(this, runOwned);
    runningProcess = undefined;
  }

  unhandledRejection(error: unknown): void {
    this.system.failUnhandled(this, error);
  }

  /** @internal */
  step(): void {
    switch (this.state) {
      case STARTING:
        if (this.extras?.awaitsName !== true) this.#start();
        return;
      case READY:
        this.#handleBatch();
        return;
      case BUSY:
        this.extras?.receives?.serve();
        return;
      case ENDING:
        if (this.exit?.terminating === false) this.#terminate();
        else this.extras?.receives?.serve();
        return;
      case DEAD:
    }
  }

  #start(): void {
    this.state = BUSY;
    this.system.scheduler.spend();
    try {
      const result = this.behaviour!.init();
      if (isPromise(result)) {
        result.then(
          () => this.#started(),
          (error) => this.system.fail(this, error),
        );
        this.#awaits();
      } else this.#started();
    } catch (error) {
      this.system.fail(this, error);
    }
  }

  #awaits(): void {
    this.busySinceMs = Math.trunc(this.system.scheduler.roughMs);
    this.behaviour?.awaits?.();
  }

  #started(): void {
    if (this.state !== BUSY) return;
    const onReady = this.extras?.onReady;
    if (onReady !== undefined) {
      this.extras!.onReady = undefined;
      onReady();
    }
    this.#ready();
  }

  #ready(): void {
    if (this.state !== BUSY) return;
    this.current = undefined;
    this.state = READY;
    if (this.mailbox === undefined) return;
    this.mailbox.handling = undefined;
    if (this.mailbox.length > 0) this.system.scheduler.enqueue(this);
  }

  #handled(): void {
    this.#ready();
    if (this.state === READY && this.behaviour!.isUrgent) this.run();
  }

  #handleBatch(): void {
    const mailbox = this.mailbox;
    if (mailbox === undefined) return;
    const behaviour = this.behaviour!;
    const scheduler = this.system.scheduler;
    for (let left = BATCH; mailbox.length > 0;) {
      if (behaviour.yields?.()) return;
      this.state = BUSY;
      try {
        const message = this.isReceiving ? this.takeAt(0) : mailbox.shift();
        const result = behaviour.handle(message);
        if (isPromise(result)) {
          mailbox.handling = message;
          result.then(
            () => this.#handled(),
            (error) => this.system.fail(this, error),
          );
          this.#awaits();
          scheduler.spend();
          return;
        }
      } catch (error) {
        this.system.fail(this, error);
        return;
      }
      if (this.state !== BUSY) return;
      this.current = undefined;
      this.state = READY;
      left -= 1;
      if ((scheduler.spend() || left <= 0) && !behaviour.isUrgent) {
        if (mailbox.length > 0) scheduler.enqueue(this);
        return;
      }
    }
  }

  #terminate(): void {
    const cause = this.exit!;
    cause.terminating = true;
    const finish = (): void => this.system.end(this, cause.reason, cause.error);
    const fail = (error: unknown): void => {
      this.system.reportCrash(this, error);
      finish();
    };
    try {
      const result = this.behaviour!.terminate(cause.reason);
      if (isPromise(result)) {
        result.then(finish, fail);
        this.#awaits();
      } else finish();
    } catch (error) {
      fail(error);
    }
  }
}

/**
 * Otherwise a process would see the stores of the code that has woken the scheduler. With the option
 * `asyncContext`, unhandled rejections of the code that runs here are reported to the process.
 */
function runOwned(process: Process): void {
  const { rejections, startScope } = process.system;
  if (rejections === undefined) startScope.run(step, process);
  else if (typeof process.scope !== 'number') process.scope.run(step, process);
  else startScope.run(runWithoutScope, process);
}

function runWithoutScope(process: Process): void {
  const rejections = process.system.rejections!;
  const runs = (process.scope as number) + 1;
  process.scope = runs < RUNS_WITHOUT_SCOPE ? runs : rejections.scope(process);
  rejections.run(process, step, process);
}

function step(process: Process): void {
  process.step();
}
