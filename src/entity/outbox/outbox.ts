/**
 * The outbox of one key: messages that are stored with a commit point, and repeated until their receivers
 * have committed them.
 *
 * **Sends** come from `self.outbox()`. Those to one receiver form a *lane*, of which only the first is ever
 * under way. Before its first attempt, the storage gets the time. From that, the receiver knows whether it
 * may have forgotten the idempotency key. A send that is refused, or has no retries left, is stuck.
 *
 * **Signals** are Beamish's own messages, such as the outcome of a child. They may arrive twice, and are
 * never stuck. A signal waits for the earlier sends to its receiver, unless those fail.
 *
 * Each commit point takes the outcomes of attempts, and passes the next attempts to the gate. The head of the
 * key shows the outbox as tasks, so that it wakes the key, and the tools list and repair it.
 */
import { ExitError, LimitError, ReplyError } from '../../errors.ts';
import { activeContext, contextFrom, contextText, inContext } from '../../platform/call-context.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { atMost, backoffMs } from '../../platform/wait.ts';
import {
  addressOf,
  type Caller,
  isHookError,
  isMissingMethod,
  type ProcessSystem,
} from '../../process/index.ts';
import { COMPOSED_FORMAT } from '../../storage/appended.ts';
import { OTHER_SENDS, type Parent, type StoredSend, taskOfSends } from '../../storage/stored-sends.ts';
import { earliest, type StoredTask } from '../../storage/stored-tasks.ts';
import { valueText } from '../../term/value-text.ts';
import type { TaskCommand } from '../key/key-state.ts';
import { Due } from '../key/own-messages.ts';
import type { BaseParts } from '../state/parts.ts';
import type { KeptList } from '../state/kept-lists.ts';
import type { Part } from '../state/transaction.ts';
import { DEFAULT_RETRY, GRACE_MS, textOf, traceOf } from '../tasks/attempt.ts';
import {
  ASK_CHILD,
  CHILD_ENDED,
  CHILD_LOST,
  callerOn,
  DELIVERY_MS,
  deliver,
  hasNotRun,
  isFinal,
  type Loss,
  type Message,
  methodsAt,
} from './delivery.ts';
import { ASK, GRANTED, type Holder, RELEASE, ticketOf } from '../limiters/permit.ts';

const MAX_SENDS = 10_000;
/** So many first attempts run at a time, and as many retries, which so hold back no other receiver. */
const MAX_ATTEMPTS = 1_000;
/** The head names so many receivers whose messages fail. */
const MAX_SHOWN = 20;
/** A signal fails in each move of its receiver, so its first retries come sooner. */
const SIGNAL_BACKOFF_MS = 50;
const OPTIONAL_RETRIES = 2;
const ARGS_CHARACTERS = 300;

/** The numbers of the messages to one receiver that wait for a send. */
interface Lane {
  readonly sends: Set<number>;
  readonly signals: number[];
}

/** The messages whose attempts may begin, and how many of its trials have begun. */
interface Queue {
  readonly numbers: Set<number>;
  running: number;
}

/** An attempt. `isFirst`: no earlier one may have run. */
interface Trial {
  readonly isFirst: boolean;
  readonly queue: Queue;
  outcome?: { readonly error?: unknown; readonly hasFailed: boolean };
}

const firstOf = (numbers: Set<number>): number | undefined => numbers.values().next().value;

export class Outbox implements Part {
  readonly rank = 1;
  /** Whether the setup has succeeded. */
  hasCommitted = false;
  readonly #state: BaseParts;
  readonly #system: ProcessSystem;
  readonly #list: KeptList<StoredSend>;
  readonly #caller: Caller;
  readonly #lanes = new Map<string, Lane>();
  /** The sends since the last commit point, and how many each receiver has. */
  readonly #added: (readonly [number, StoredSend])[] = [];
  readonly #addedTo = new Map<string, number>();
  /** Each message that waits for no send is in one of these five. */
  readonly #ready: Queue = { numbers: new Set(), running: 0 };
  readonly #retries: Queue = { numbers: new Set(), running: 0 };
  readonly #trials = new Map<number, Trial>();
  readonly #failing = new Set<number>();
  readonly #stuck = new Set<number>();
  /** The trials that have an outcome, and those that this commit point has made. */
  readonly #ended: number[] = [];
  readonly #launches: number[] = [];
  /** The time of the next retry, or an earlier one. */
  #dueMs: number | undefined;
  #timer: TimerHandle;
  /** A message with a lower number may have arrived before. */
  #firstUntried: number;
  /** The tickets of `makeOptional` since the last commit point. */
  readonly #optional = new Set<string>();
  #hasChanged = false;
  #isAwake = false;
  #phase: 'running' | 'leaving' | 'closed' = 'running';
  #onOutcome: (() => void) | undefined;

  constructor(state: BaseParts, list: KeptList<StoredSend>) {
    this.#state = state;
    this.#system = state.life.process.system;
    this.#list = list;
    this.#firstUntried = list.next;
    this.#caller = callerOn(this.#system);
    for (const [number, send] of list.entries) this.#enqueue(number, send);
  }

  // ---- New messages ----

  /** Returns the result of `self.outbox()`. */
  to(address: unknown): object {
    return methodsAt(address, (message) => {
      const [context, trace] = [contextText(activeContext()), traceOf(this.#system)];
      this.#state.access.change(`has sent ${message.method} through its outbox`, () =>
        this.#add({ ...message, ...(context && { context }), ...(trace && { trace }) }),
      );
    });
  }

  #add(message: Message): void {
    const { to } = message;
    const added = this.#addedTo.get(to) ?? 0;
    if (this.#state.transaction.isRemoved)
      throw new Error(
        `${this.#state.fullKey} was removed, so its outbox cannot store ${message.method} to ${to}. Send it in the handler that calls self.remove(), not in onStop`,
      );
    if ((this.#lanes.get(to)?.sends.size ?? 0) + added >= MAX_SENDS)
      throw new LimitError(
        'outbox',
        `${this.#state.fullKey} has ${MAX_SENDS} sends to ${to} in its outbox, so it takes no more. Send more in each message, or see with \`beamish tasks\` why they wait`,
      );
    this.#addedTo.set(to, added + 1);
    this.#added.push([this.#list.next++, { ...message, id: this.#newId(), sentMs: this.#state.nowMs }]);
  }

  #newId(): string {
    return Buffer.from(this.#system.random.bytes(16)).toString('base64url');
  }

  /** For a commit point, or a handler that cannot fail. The arguments must never change. */
  signal(to: string, method: string, args: readonly unknown[], isOptional = false): void {
    const number = this.#list.next;
    const signal = { to, method, args, sentMs: this.#state.nowMs, ...(isOptional && { isOptional }) };
    this.#set(number, signal);
    // It must not overtake a send of this commit point.
    if (this.#addedTo.has(to)) this.#laneOf(to).signals.push(number);
    else this.#enqueue(number, signal);
  }

  /** As `signal`, for a handler that may be undone. */
  signalWithCommit(to: string, method: string, args: readonly unknown[]): void {
    this.#added.push([this.#list.next++, { to, method, args, sentMs: this.#state.nowMs }]);
    this.#addedTo.set(to, (this.#addedTo.get(to) ?? 0) + 1);
  }

  /** For a commit point. The signals about this ticket are given up after a few attempts. */
  makeOptional(ticket: string): void {
    this.#optional.add(ticket);
  }

  /** One pass for all tickets, because a run may have thousands. */
  #markOptional(): void {
    for (const [number, signal] of this.#list.entries) {
      const { method, args } = signal;
      const ticket = method === ASK ? ticketOf(args[0] as Holder) : method === RELEASE && args[0];
      if (this.#optional.has(ticket as string)) this.#set(number, { ...signal, isOptional: true });
    }
    this.#optional.clear();
  }

  signalLoss({ address, task, index }: Parent, ticket: string, loss: Loss): void {
    this.signal(address, CHILD_LOST, [task, index, ticket, loss]);
  }

  /**
   * For a handler that cannot fail. Returns whether the outcome for this parent is here. Its failures so far
   * may have been an outage. But the parent has just asked, so it learns if the next attempts all fail too.
   */
  hurryOutcome(parent: Parent, ticket: string): boolean {
    for (const [number, signal] of this.#list.entries) {
      const { method, args, failures, asker } = signal;
      if (method !== CHILD_ENDED || args[1] !== parent.run || args[2] !== parent.index) continue;
      // An outcome that its storage refuses restarts the parent, which then repeats its question.
      if (failures === undefined || asker !== undefined) return true;
      this.#set(number, { ...signal, failures: 0, asker: { parent, ticket } });
      if (this.#failing.delete(number)) this.#ready.numbers.add(number);
      return true;
    }
    return false;
  }

  // ---- Lanes ----

  #get(number: number): StoredSend {
    return this.#list.entries.get(number)!;
  }

  #set(number: number, send: StoredSend): void {
    this.#list.set(number, send);
    this.#hasChanged = true;
  }

  #laneOf(to: string): Lane {
    if (!this.#lanes.has(to)) this.#lanes.set(to, { sends: new Set(), signals: [] });
    return this.#lanes.get(to)!;
  }

  #enqueue(number: number, { id, to }: StoredSend): void {
    if (id !== undefined) {
      if (this.#laneOf(to).sends.add(number).size === 1) this.#schedule(number);
    } else if (this.#lanes.has(to)) {
      this.#laneOf(to).signals.push(number);
      this.#releaseSignals(to);
    } else this.#schedule(number);
  }

  #releaseSignals(to: string): void {
    const lane = this.#lanes.get(to);
    if (lane === undefined) return;
    const first = firstOf(lane.sends);
    const end = first === undefined || this.#get(first).failures !== undefined ? Infinity : first;
    const count = lane.signals.findIndex((number) => number > end);
    for (const number of lane.signals.splice(0, count < 0 ? Infinity : count)) this.#schedule(number);
    if (first === undefined) this.#lanes.delete(to);
  }

  /** For a message that waits for no other one. A new node may have new code, and so tries once more. */
  #schedule(number: number): void {
    const { stuck, dueMs } = this.#get(number);
    if (stuck !== undefined && (stuck.host ?? this.#host) === this.#host) this.#stuck.add(number);
    else if (dueMs === undefined) this.#ready.numbers.add(number);
    else {
      this.#failing.add(number);
      this.#dueMs = earliest(this.#dueMs, dueMs);
    }
  }

  get #host(): string {
    return this.#state.owner.deathWatch.mark;
  }

  #remove(number: number): void {
    const { id, to } = this.#get(number);
    this.#list.delete(number);
    this.#hasChanged = true;
    if (id === undefined) return;
    const { sends } = this.#laneOf(to);
    sends.delete(number);
    if (sends.size > 0) this.#schedule(firstOf(sends)!);
    this.#releaseSignals(to);
  }

  // ---- Commit points ----

  get hasChanges(): boolean {
    return this.#added.length > 0;
  }

  savepoint(): () => void {
    const { length } = this.#added;
    return () => this.#undoAfter(length);
  }

  undo(): void {
    this.#undoAfter(0);
  }

  #undoAfter(length: number): void {
    for (const [, { to }] of this.#added.splice(length)) {
      const left = this.#addedTo.get(to)! - 1;
      if (left === 0) this.#addedTo.delete(to);
      else this.#addedTo.set(to, left);
    }
  }

  /** Only a new send makes the key exist. `committed` asks for the write of all other changes. */
  commit(): boolean {
    const { hasChanges } = this;
    for (const [number, send] of this.#added.splice(0)) {
      this.#set(number, send);
      this.#enqueue(number, send);
    }
    for (const to of this.#addedTo.keys()) this.#releaseSignals(to);
    this.#addedTo.clear();
    if (this.#optional.size > 0) this.#markOptional();
    for (const number of this.#ended.splice(0)) this.#takeOutcome(number);
    if ((this.#dueMs ?? Infinity) <= this.#state.nowMs) this.#findDue();
    this.#plan(this.#ready);
    this.#plan(this.#retries);
    return hasChanges;
  }

  #takeOutcome(number: number): void {
    const { isFirst, outcome, queue } = this.#trials.get(number)!;
    queue.running -= 1;
    this.#trials.delete(number);
    const { isOptional, failures = 0, method, to } = this.#get(number);
    const isGivenUp = outcome!.hasFailed && isOptional && failures >= OPTIONAL_RETRIES;
    if (outcome!.hasFailed && !isGivenUp) this.#failed(number, outcome!.error, isFirst);
    else this.#remove(number);
    if (!isGivenUp || method !== ASK_CHILD) return;
    const { fullKey, life } = this.#state;
    const line = `a task of ${fullKey} waits for a child in ${to}, which it cannot reach: ${textOf(outcome!.error)}`;
    this.#system.logger.oncePerMinute('process', `children of ${life.definition.name}`, line);
  }

  #failed(number: number, error: unknown, isFirst: boolean): void {
    const { sinceMs, asker, ...send } = this.#get(number);
    const { nowMs, fullKey, life } = this.#state;
    const { retries, backoff, maxBackoff } = DEFAULT_RETRY;
    const [failures, isSignal] = [(send.failures ?? 0) + 1, send.id === undefined];
    this.#firstUntried = Math.max(this.#firstUntried, number + 1);
    const isRefused = !isSignal && (isFinal(error) || (error instanceof ReplyError && !isHookError(error)));
    const isStuck = isRefused || (!isSignal && failures > retries);
    this.#set(number, {
      ...send,
      ...(sinceMs !== undefined && !(isFirst && hasNotRun(error)) && { sinceMs }),
      ...(asker && failures < retries && { asker }),
      failures,
      error: textOf(error),
      ...(isStuck
        ? { stuck: { atMs: nowMs, ...(!isRefused && { host: this.#host }) } }
        : { dueMs: nowMs + backoffMs(failures, isSignal ? SIGNAL_BACKOFF_MS : backoff, maxBackoff) }),
    });
    this.#schedule(number);
    this.#releaseSignals(send.to);
    if (asker && failures >= retries) this.signalLoss(asker.parent, asker.ticket, { error: textOf(error) });
    if (send.method === ASK && !send.isOptional) this.#logIfNoLimiter(send.to, error);
    if (!isStuck && failures <= 2 * retries) return;
    const what = isStuck
      ? `the send of ${send.method} from ${fullKey} to ${send.to} is stuck, and holds back the later ones. \`beamish tasks\` can retry or drop it`
      : `a message from a task of ${fullKey} has not reached ${send.to} in ${failures} attempts, and is repeated. Only if that key is gone for good, drop it with \`beamish tasks cancel --force\``;
    const line = `${what}: ${textOf(error)}`;
    this.#system.logger.oncePerMinute('process', `sends ${life.definition.name} ${send.method}`, line);
    if (!isStuck) return;
    this.#system.telemetry.count(`entity.task_stuck.${life.definition.name}`);
    const event = { key: fullKey, task: taskOfSends(send.to), step: send.method, error: textOf(error) };
    this.#system.calls.pending.listener?.task?.({ ...event, type: 'stuck' });
  }

  #logIfNoLimiter(to: string, error: unknown): void {
    const { router, logger } = this.#system;
    const address = addressOf(to);
    const { entity } = address;
    const why = router!.lacksHost(address)
      ? `no connected node hosts it. Add ${entity} to the option entities of a node`
      : error instanceof ExitError &&
        isMissingMethod(error.reason) &&
        `${entity} is no limiter there. Define it with limiter()`;
    if (why)
      logger.oncePerMinute(
        'process',
        `limiter ${entity}`,
        `a step of ${this.#state.fullKey} waits for the limiter ${to}, but ${why}`,
      );
  }

  #findDue(): void {
    const { nowMs } = this.#state;
    this.#dueMs = undefined;
    for (const number of this.#failing) {
      const { dueMs } = this.#get(number);
      if (dueMs! > nowMs) this.#dueMs = earliest(this.#dueMs, dueMs);
      else if (this.#failing.delete(number)) this.#retries.numbers.add(number);
    }
  }

  #plan(queue: Queue): void {
    for (const number of queue.numbers) {
      if (queue.running >= MAX_ATTEMPTS || this.#phase !== 'running') return;
      const { dueMs, stuck, ...send } = this.#get(number);
      const isFirst = send.id !== undefined && send.sinceMs === undefined;
      if (isFirst) this.#set(number, { ...send, sinceMs: this.#state.nowMs });
      else if (dueMs ?? stuck) this.#set(number, send);
      queue.numbers.delete(number);
      queue.running += 1;
      this.#trials.set(number, { isFirst, queue });
      this.#launches.push(number);
    }
  }

  committed(): void {
    const { gate, life } = this.#state;
    this.hasCommitted = true;
    if (this.#hasChanged) this.#state.write();
    this.#hasChanged = false;
    const { clock } = this.#system;
    clock.clearTimeout(this.#timer);
    if (this.#failing.size === 0) this.#dueMs = undefined;
    const afterMs = this.#dueMs && Math.max(1, this.#dueMs - this.#state.nowMs);
    this.#timer = afterMs && this.#phase === 'running' ? clock.setTimeout(this.wake, afterMs) : undefined;
    const numbers = this.#launches.splice(0);
    const begin = (): void => {
      for (const number of numbers) this.#begin(number);
    };
    if (numbers.length > 0) gate.pass({ send: () => life.process.ownScope.run(() => queueMicrotask(begin)) });
  }

  // ---- Attempts ----

  #begin(number: number): void {
    if (this.#phase === 'closed') return;
    const [system, trial, send] = [this.#system, this.#trials.get(number)!, this.#get(number)];
    const { id, sinceMs, to, method, args, context, trace } = send;
    // A limiter and its steps must know whether this may be a second copy.
    const all = method === ASK || method === GRANTED ? [...args, number < this.#firstUntried] : args;
    const call = (): Promise<unknown> =>
      id === undefined
        ? system.ask(this.#caller, addressOf(to), method, all, { timeout: DELIVERY_MS })
        : inContext(contextFrom(context), () =>
            deliver(system, this.#caller, send, { id, sinceMs: sinceMs! }),
          );
    const end = (hasFailed: boolean, error?: unknown): void => {
      if (this.#phase === 'closed') return;
      trial.outcome = { hasFailed, error };
      this.#ended.push(number);
      this.#onOutcome?.();
      this.wake();
    };
    const span = trace && system.tracing?.fromText(trace);
    (span ? system.tracing!.within(span, call) : call()).then(
      () => end(false),
      (error) => end(true, error),
    );
  }

  /** Asks for a commit point. */
  readonly wake = (): void => {
    if (this.#isAwake || this.#phase !== 'running') return;
    this.#isAwake = true;
    const commit = (): unknown => {
      this.#isAwake = false;
      return this.#state.handlers.run(() => {});
    };
    this.#state.life.process.post(new Due(commit));
  };

  // ---- For the storage and the tools ----

  /** The messages that have failed, the stuck ones first. */
  *#troubled(): Generator<number> {
    yield* this.#stuck;
    yield* this.#failing;
  }

  /** Returns the outbox as tasks. */
  stored(): StoredTask[] {
    const shown = new Map<string, StoredTask>();
    const task = { format: COMPOSED_FORMAT, isOutbox: true, run: '', args: [] } as const;
    let looked = 0;
    for (const number of this.#troubled()) {
      if (looked++ === MAX_SHOWN) break;
      const { id, to, method, args, sentMs, failures = 0, error = '', dueMs, stuck } = this.#get(number);
      const step = { index: 0, kind: 'step', name: method, count: 1, beganMs: sentMs, given: 0 } as const;
      if (!shown.has(to))
        shown.set(to, {
          ...task,
          name: taskOfSends(to),
          run: id ?? '',
          startedMs: sentMs,
          ...(id !== undefined && { argsText: valueText(args, ARGS_CHARACTERS) }),
          queued: Math.max(0, (this.#lanes.get(to)?.sends.size ?? 0) - 1),
          steps: [{ ...step, failures, error, ...(dueMs !== undefined && { dueMs }) }],
          ...(stuck === undefined
            ? { status: 'waiting', wakeMs: this.#dueMs! }
            : { status: 'stuck', stoppedMs: stuck.atMs, error, step: method }),
        });
    }
    const { wakeMs, isWorking } = this;
    if (!isWorking && looked <= MAX_SHOWN) return [...shown.values()];
    const { sentMs: startedMs } = this.#list.entries.values().next().value!;
    const others = { name: OTHER_SENDS, startedMs, queued: this.#list.entries.size, steps: [] };
    const more = this.#stuck.size - MAX_SHOWN;
    const error = `the sends to ${more} more ${more === 1 ? 'receiver' : 'receivers'} are stuck`;
    const status = more > 0 ? 'stuck' : isWorking ? 'running' : 'waiting';
    const rest = { ...(wakeMs !== undefined && { wakeMs }), ...(more > 0 && { error }) };
    return [...shown.values(), { ...task, ...others, status, ...rest }];
  }

  /**
   * For a handler that cannot fail. `cancel` drops the first send to a receiver. Only `end` drops a signal,
   * for which a task would wait for ever. A retry of `OTHER_SENDS` includes the stuck sends if they are too
   * many to show.
   * @returns whether it has changed something
   */
  command(task: string, command: TaskCommand, run?: string): boolean {
    const numbers = [...this.#troubled()].filter((one) => command !== 'cancel' || this.#get(one).id);
    const others = this.#stuck.size > MAX_SHOWN ? numbers : [...this.#failing];
    const isMeant = (number: number): boolean => {
      const { to, id = '' } = this.#get(number);
      return taskOfSends(to) === task && (run === undefined || run === id);
    };
    const chosen = task === OTHER_SENDS ? others : numbers.filter(isMeant);
    if (command !== 'retry') chosen.splice(task === OTHER_SENDS ? 0 : 1);
    for (const number of chosen) {
      const { failures: _, error: __, dueMs: ___, stuck, sinceMs, ...send } = this.#get(number);
      this.#stuck.delete(number);
      this.#failing.delete(number);
      const isRefused = stuck !== undefined && stuck.host === undefined;
      if (command !== 'retry') this.#remove(number);
      else {
        // The receiver remembers its refusal.
        this.#set(number, { ...send, ...(isRefused ? { id: this.#newId() } : sinceMs && { sinceMs }) });
        this.#schedule(number);
      }
    }
    return chosen.length > 0;
  }

  // ---- The end of the process ----

  get isWorking(): boolean {
    return this.#trials.size + this.#ready.numbers.size + this.#retries.numbers.size > 0;
  }

  get isStuck(): boolean {
    return this.#stuck.size > 0;
  }

  /** A constant time spares the storage the update of its index. */
  get wakeMs(): number | undefined {
    return this.isWorking ? 1 : this.#dueMs;
  }

  /** Lets the running attempts end, if they are quick, and records their outcomes. */
  async leave(): Promise<void> {
    const { handlers, life, transaction } = this.#state;
    this.#phase = 'leaving';
    if (this.#trials.size === 0 || transaction.isRemoved) return;
    const ended = new Promise<void>((resolve) => {
      this.#onOutcome = () => this.#ended.length === this.#trials.size && resolve();
    });
    this.#onOutcome!();
    await atMost(this.#system.clock, GRACE_MS, ended);
    if (life.process.exit === undefined) await handlers.run(() => {});
  }

  close(): void {
    this.#phase = 'closed';
    this.#system.clock.clearTimeout(this.#timer);
    if (this.#caller.pendingCalls !== undefined)
      this.#system.calls.pending.rejectAllOf(this.#caller, this.#state.lostError());
  }
}
