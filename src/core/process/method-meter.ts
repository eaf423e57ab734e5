/**
 * Measures calls at the process that answers them, from their arrival to their answer. It exists only while
 * somebody wants the numbers, because it makes calls slower: `/metrics` wants the calls of entities, and the
 * dashboard wants all calls while its view is open.
 *
 * A `PendingCall` carries its `CallTiming`, which ends with it, also by a timeout. Each call of an entity is
 * one on its host. Of casts, and of calls from other nodes to actors, only the handler is measured.
 */
import { isPromise } from '../platform/listeners.ts';
import {
  addCall,
  KeyCounts,
  type KeyNumbers,
  type MethodNumbers,
  noCalls,
  sumMethods,
} from './call-numbers.ts';
import { CallTiming, StorageTime } from './call-timing.ts';
import { isOfProgram } from './drain.ts';
import { methodOf, PendingCall } from './pending-calls.ts';
import type { Process } from './process.ts';
import { OWN_METHOD } from './runs.ts';
import type { ProcessSystem } from './system.ts';

/** An answer covers the last 30 to 60 seconds, or the time since the first question. */
const PERIOD_MS = 30_000;
/** Without questions, the measurement ends after this time. A page asks that rarely if a node hangs. */
const UNREAD_MS = 60_000;
/** A setup can compute the names of its methods. Those beyond this number count as one. */
const MAX_METHODS = 200;
const OTHER_METHODS = '(other)';

export interface MeasuredMethods {
  /** How long the node has counted. */
  readonly forMs: number;
  readonly methods: readonly MethodNumbers[];
  /** The busiest and the slowest keys. */
  readonly keys: readonly KeyNumbers[];
}

class Period {
  readonly startMs: number;
  /** By actor and method. */
  readonly methods = new Map<string, Required<MethodNumbers>>();
  readonly keys = new KeyCounts();

  constructor(startMs: number) {
    this.startMs = startMs;
  }
}

export class MethodMeter {
  /** Set while the node serves metrics. It gets no casts. */
  measure: ((entity: string, method: string, durationMs: number) => void) | undefined;
  readonly #host: ProcessSystem;
  /** The latest is the first. Empty while nobody asks. */
  #periods: readonly Period[] = [];
  #readMs = 0;
  /** By entity: the methods whose handlers have run here. A caller can make up any other name. */
  readonly #methods = new Map<string, Set<string>>();

  constructor(host: ProcessSystem) {
    this.#host = host;
  }

  /** Called when a call waits until its key may load. */
  awaitsStart(call: PendingCall, entity: string, label: string): void {
    const nowMs = this.#host.clock.nowMs();
    call.timing ??= new CallTiming(this, label, entity, 'storage', nowMs);
    call.timing.enter('storage', nowMs);
  }

  /** Called for each message that enters a mailbox. */
  arrived(process: Process, message: unknown): void {
    if (!(message instanceof PendingCall)) return;
    const entity = process.behaviour?.entity;
    if (entity === undefined && (this.#periods.length === 0 || !isOfProgram(process))) return;
    const nowMs = this.#host.clock.nowMs();
    message.timing ??= new CallTiming(this, process.label, entity, 'queued', nowMs);
    message.timing.enter('queued', nowMs, storageTimeOf(process));
  }

  /** Called before a handler. If it returns a timing, the handler must be given to `run`. */
  begins(process: Process, method: string, caller: unknown): CallTiming | undefined {
    const isCall = caller instanceof PendingCall;
    if (isCall ? caller.timing === undefined : this.#periods.length === 0 || !isOfProgram(process))
      return undefined;
    const nowMs = this.#host.clock.nowMs();
    process.behaviour?.storageTime?.endAll(nowMs);
    if (isCall) {
      caller.timing!.method = method;
      caller.timing!.enter('method', nowMs);
      return undefined;
    }
    const timing = new CallTiming(this, process.label, process.behaviour?.entity, 'method', nowMs);
    timing.method = method;
    timing.enter('method', nowMs, storageTimeOf(process));
    return timing;
  }

  run(timing: CallTiming, handler: () => unknown): unknown {
    const returned = (value: unknown): unknown => {
      this.#add(timing, timing.method, false);
      return value;
    };
    const thrown = (error: unknown): never => {
      this.#add(timing, timing.method, true);
      throw error;
    };
    let result: unknown;
    try {
      result = handler();
    } catch (error) {
      return thrown(error);
    }
    return isPromise(result) ? result.then(returned, thrown) : returned(result);
  }

  /** Notes that a key waits for its storage, until the result is called. */
  awaitsStorage(process: Process): (() => void) | undefined {
    return storageTimeOf(process)?.begin(this.#host.clock);
  }

  /** Called when a call with a timing has its answer, or has failed. */
  ended(call: PendingCall, hasFailed: boolean): void {
    const timing = call.timing!;
    call.timing = undefined;
    const method = timing.method ?? call.method ?? methodOf(call.request);
    // The handler of an actor with `receive` is unknown.
    if (timing.method === undefined && (timing.entity === undefined || method?.startsWith(OWN_METHOD)))
      return;
    this.#add(timing, method, hasFailed);
  }

  #add(timing: CallTiming, asked: string | undefined, hasFailed: boolean): void {
    const nowMs = this.#host.clock.nowMs();
    timing.enter('method', nowMs);
    const { entity, label, queuedMs } = timing;
    const method = entity === undefined ? asked : this.#existing(entity, asked, timing.method !== undefined);
    if (entity !== undefined && method !== undefined && queuedMs !== undefined)
      this.measure?.(entity, method, timing.totalMs);
    const period = this.#periodAt(nowMs);
    if (period === undefined) {
      if (this.measure === undefined && this.#host.meter === this) this.#host.meter = undefined;
      return;
    }
    if (entity !== undefined) period.keys.add(timing, hasFailed);
    if (method === undefined) return;
    const actor = entity ?? label.split('/', 1)[0]!;
    const id = `${actor} ${method}`;
    let sum = period.methods.get(id);
    if (sum === undefined) {
      sum = Object.assign(noCalls(), { actor, method });
      period.methods.set(id, sum);
    }
    addCall(sum, timing, hasFailed);
  }

  /** A call that ends in the mailbox counts for its method if another call has shown that this exists. */
  #existing(entity: string, method: string | undefined, hasBegun: boolean): string | undefined {
    const known = this.#methods.get(entity) ?? new Set();
    if (method === undefined || known.has(method)) return method;
    if (!hasBegun) return undefined;
    if (known.size >= MAX_METHODS) return OTHER_METHODS;
    this.#methods.set(entity, known.add(method));
    return method;
  }

  /** Returns undefined if nobody asks any more. */
  #periodAt(nowMs: number): Period | undefined {
    const latest = this.#periods[0];
    if (latest === undefined) return undefined;
    if (nowMs - this.#readMs > UNREAD_MS) this.#periods = [];
    else if (nowMs - latest.startMs > PERIOD_MS) this.#periods = [new Period(nowMs), latest];
    return this.#periods[0];
  }

  read(): MeasuredMethods {
    const nowMs = this.#host.clock.nowMs();
    if (this.#periodAt(nowMs) === undefined) this.#periods = [new Period(nowMs)];
    this.#readMs = nowMs;
    const periods = this.#periods;
    return {
      forMs: nowMs - periods.at(-1)!.startMs,
      methods: sumMethods(periods.flatMap(({ methods }) => [...methods.values()])),
      keys: KeyCounts.top(periods.map(({ keys }) => keys)),
    };
  }
}

function storageTimeOf({ behaviour }: Process): StorageTime | undefined {
  if (behaviour?.entity === undefined) return undefined;
  behaviour.storageTime ??= new StorageTime();
  return behaviour.storageTime;
}

/** Counts the time until a promise settles as a wait of this key for its storage. */
export function asStorageWait<T>(process: Process, promise: Promise<T>): Promise<T> {
  const end = process.system.meter?.awaitsStorage(process);
  // The same promise, so that measuring does not change the order of events.
  if (end !== undefined) promise.then(end, end);
  return promise;
}
