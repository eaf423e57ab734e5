/**
 * Admission control for the keys that messages start, on one storage. If thousands began at once, each would
 * wait for all others at the storage, and most calls would time out, some of them after their method has run.
 * Their processes and states could also fill the heap.
 *
 * So only as many start as `start-limit.ts` and the memory budget allow. The others get no process yet. The
 * router holds their messages, and the earliest deadline goes first. A key gets no turn if its calls have too
 * little time left. These are refused shortly before their timeouts, so that a caller on another node also
 * learns that they have not run. A key whose calls are all gone never reaches the storage.
 *
 * A *part* of a start (`start-limit.ts`) counts only while it waits for the storage or the CPU. The user's
 * code may wait for anything, also for a key in this queue. `../../key/pacer.ts` paces alarms and moves.
 *
 * The router calls `start`, and after `waits` also `add`. `#sweep` sorts the waiting keys, and refuses late
 * calls. `#admit` gives the turns: it lets the router send a key's messages, which calls `start` again at
 * once. Each part must reach `ended`, or it keeps its share of the memory for good.
 */
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import {
  type EntityAddress,
  Mailbox,
  OVERLOADED,
  type PendingCall,
  type Process,
  type ProcessSystem,
} from '../../../../core/process/index.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import type { KeyBudget } from './key-budget.ts';
import { LEAST, type Part, type Running, StartLimit } from './start-limit.ts';

/** What a key needs before a message can go on: its turn here, first the lease of its shard, or nothing. */
export type Need = 'turn' | 'lease' | 'nothing';

interface StartingEntity {
  readonly name: string;
  needs(key: string): Need;
  /** Returns undefined while the node stops. */
  start(key: string): Process | undefined;
}

/** The messages that the router holds for one key. */
interface HeldMessages {
  readonly to: EntityAddress;
  /** A cast has no `call`. The queue takes out the calls that it refuses. */
  readonly waiting: { readonly call: PendingCall | undefined }[];
}

interface Waiting {
  readonly entity: StartingEntity;
  readonly held: HeldMessages;
  readonly sinceMs: number;
  /** Lets the router send the messages. */
  readonly release: () => void;
  /** Decides the order. */
  dueMs: number;
}

interface RunningPart extends Running {
  /** The heap that it may need. */
  readonly bytes: number;
}

/** How often the waiting keys are sorted and their late calls refused. A long queue gets fewer sweeps. */
const SWEEP_MS = 50;
const KEYS_PER_SWEEP_MS = 200;
/** A call keeps this share of its timeout for its answer, or for its refusal. */
const RESERVE = 1 / 10;
/** A call from another node has also waited in the connection, and its deadline does not show that. */
const RELAYED_RESERVE = 1 / 5;
/** A message without a deadline has the place of a call with this timeout. */
const PATIENT_MS = 60_000;
/** So many keys start, and so many calls are refused, in one turn of the event loop. */
const PER_TURN = 128;
/** With fewer starts, the storage is idle. How long they took earlier, as in a failover, says nothing. */
const IDLE = 8;
/**
 * A part hangs if it takes this long, and four times as long as a start. The other keys must go on. In a
 * storage that works off a queue, it only waits: other parts end, and none of them began after it.
 */
const HANGS_MS = 1_000;
/** The weight that is expected of a key until one of its entity has opened. */
const UNKNOWN_BYTES = 500_000;
/** The expected weight rises at once, and falls by this factor with each lighter key. */
const DECAY = 0.9;

/** A part also needs its promises, and the state once more in its stored form. */
const heapOf = (weight: number): number => 4_000 + 2 * weight;

/** Returns the time that a message has beyond its reserve. Infinity unless it can be refused as not run. */
function spareMsOf(call: PendingCall | undefined, nowMs: number): number {
  if (call?.deadline === undefined || call.hasMaybeRun) return Number.POSITIVE_INFINITY;
  const { deadlineMs, timeoutMs } = call.deadline;
  return deadlineMs - nowMs - timeoutMs * (call.relayed === undefined ? RESERVE : RELAYED_RESERVE);
}

function dueMsOf({ held, sinceMs }: Waiting): number {
  let dueMs = sinceMs + PATIENT_MS;
  for (const { call } of held.waiting) {
    if (call?.deadline === undefined) continue;
    const { deadlineMs, timeoutMs } = call.deadline;
    // A handler waits for this call. Work that has begun comes first.
    const isNested = (call.origin ?? call.owner) !== undefined;
    dueMs = Math.min(dueMs, deadlineMs - (isNested ? timeoutMs * (1 - RESERVE) : 0));
  }
  return dueMs;
}

export class StartQueue {
  /** When a key last read its state while others waited here, on the clock of this node. */
  advancedMs: number | undefined;
  readonly #system: ProcessSystem;
  readonly #budget: KeyBudget;
  readonly #limit = new StartLimit();
  /** The oldest part comes first. An open is found by its process, a write by its promise. */
  readonly #running = new Map<object, RunningPart>();
  #runningBytes = 0;
  /** The part of that which the first writes of heavy keys take, and the deliveries that wait for those. */
  #heavyBytes = 0;
  readonly #delayed: (() => void)[] = [];
  /** The weight of the next key, by entity. */
  readonly #expectedBytes = new Map<string, number>();
  /** All waiting keys. `#order` and `#late` may lack those without a lease, and have some that have left. */
  readonly #waiting = new Map<HeldMessages, Waiting>();
  /** The key that has its turn, while the router sends its messages and none of them has started it. */
  #turn: Waiting | undefined;
  /** The keys that wait for their turn, in order. Those before `#next` have left, or were passed over. */
  #order: Waiting[] = [];
  #next = 0;
  /** The keys that were passed over since the last sweep. The last has the most time. */
  #late: Waiting[] = [];
  /** To reject thousands at once would delay the calls that have run. */
  readonly #refused = new Mailbox<PendingCall>();
  #timer: TimerHandle | undefined;
  #isScheduled = false;
  /** When a part last ended, and the latest beginning of any part that has ended. */
  #endedMs = Number.NEGATIVE_INFINITY;
  #overtakenMs = Number.NEGATIVE_INFINITY;

  constructor(system: ProcessSystem, budget: KeyBudget) {
    this.#system = system;
    this.#budget = budget;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  start(entity: StartingEntity, key: string): Process | 'waits' | undefined {
    const need = entity.needs(key);
    if (need === 'nothing') return entity.start(key);
    const nowMs = this.#system.clock.nowMs();
    if (this.#turn?.entity === entity && this.#turn.held.to.key === key) {
      this.#turn = undefined;
      return this.#open(entity, key, nowMs);
    }
    const isNext = need === 'turn' && this.#order.length === 0;
    const hasRoom = this.#running.size < this.#limit.at(nowMs) && this.#hasMemory;
    return isNext && hasRoom ? this.#open(entity, key, nowMs) : 'waits';
  }

  add(entity: StartingEntity, held: HeldMessages, release: () => void): void {
    const { clock } = this.#system;
    const waiting = { entity, held, sinceMs: clock.nowMs(), release, dueMs: 0 };
    this.#waiting.set(held, waiting);
    this.#order.push(waiting);
    this.#timer ??= clock.setTimeout(this.#sweep, SWEEP_MS);
    this.#schedule();
  }

  /** Starts a waiting key before its turn. */
  hurry(held: HeldMessages): void {
    const waiting = this.#waiting.get(held)!;
    if (waiting.entity.needs(held.to.key) !== 'nothing') waiting.entity.start(held.to.key);
    this.#release(waiting);
  }

  /** Called when an entity has given up all its keys. Their messages go on while the node still answers. */
  sweepNow(): void {
    this.#system.clock.clearTimeout(this.#timer);
    this.#sweep();
  }

  /** Called when a process has read its state. The open counts until its first message gets the CPU. */
  opened(entity: string, key: { readonly process: Process; readonly weight: number }): void {
    const run = (): void => {
      this.#expect(entity, key.weight);
      this.ended(key.process);
    };
    if (!this.isEmpty) this.advancedMs = this.#system.clock.nowMs();
    if (this.#running.has(key.process)) this.#system.scheduler.enqueue({ queued: false, run });
  }

  /** Counts the first write of a process. A new key may have become large only now. */
  writes(entity: string, write: Promise<void>, weight: number): void {
    const end = (): void => this.ended(write);
    this.#expect(entity, weight);
    this.#begin(write, 'write', weight, this.#system.clock.nowMs());
    write.then(end, end);
    if (weight > UNKNOWN_BYTES) this.#watchHeavy(write, heapOf(weight));
  }

  #watchHeavy(write: Promise<void>, bytes: number): void {
    const end = (): void => {
      this.#heavyBytes -= bytes;
      if (this.#heavyBytes < this.#budget.startBytes / 2) for (const go of this.#delayed.splice(0)) go();
    };
    this.#heavyBytes += bytes;
    write.then(end, end);
  }

  /**
   * Whether deliveries must wait. Keys that were light when they opened, such as the children of one run, can
   * otherwise fill the heap faster than the storage takes their data.
   */
  get isFlooded(): boolean {
    return this.#heavyBytes > this.#budget.startBytes;
  }

  /** Call this only while `isFlooded`. */
  afterFlood(go: () => void): void {
    this.#delayed.push(go);
  }

  #expect(entity: string, weight: number): void {
    this.#expectedBytes.set(entity, Math.max(weight, DECAY * (this.#expectedBytes.get(entity) ?? 0)));
  }

  /** Called for each process that ends, because it may not have opened. */
  ended(id: Process | Promise<void>): void {
    const part = this.#running.get(id);
    if (part === undefined) return;
    this.#endedMs = this.#system.clock.nowMs();
    this.#overtakenMs = Math.max(this.#overtakenMs, part.sinceMs);
    this.#limit.end(part, this.#endedMs, this.#order.length > 0);
    this.#running.delete(id);
    this.#runningBytes -= part.bytes;
    this.#schedule();
  }

  get #hasMemory(): boolean {
    return this.#runningBytes < this.#budget.startBytes;
  }

  #open(entity: StartingEntity, key: string, nowMs: number): Process | undefined {
    const process = entity.start(key);
    const weight = this.#expectedBytes.get(entity.name) ?? UNKNOWN_BYTES;
    if (process !== undefined) this.#begin(process, 'open', weight, nowMs);
    return process;
  }

  #begin(id: object, part: Part, weight: number, nowMs: number): void {
    const bytes = Math.ceil(heapOf(weight));
    this.#running.set(id, { ...this.#limit.begin(part, nowMs), bytes });
    this.#runningBytes += bytes;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#order.length + this.#refused.length === 0) return;
    this.#isScheduled = true;
    this.#system.clock.setImmediate(this.#admit);
  }

  readonly #admit = (): void => {
    this.#isScheduled = false;
    const nowMs = this.#system.clock.nowMs();
    const running = this.#running.size - this.#hanging(nowMs);
    // Connections pause while processes wait for the CPU. Calls should wait here, where their time counts.
    const limit = this.#system.scheduler.isBehind ? LEAST : this.#limit.at(nowMs);
    const room = Math.min(PER_TURN, limit - running);
    let admitted = 0;
    while (admitted < room && this.#hasMemory && this.#next < this.#order.length) {
      const waiting = this.#order[this.#next++]!;
      if (!this.#hasTime(waiting, nowMs)) this.#late.push(waiting);
      else if (this.#giveTurn(waiting)) admitted += 1;
    }
    // An idle storage also tries the keys that seem to be too late.
    while (running + admitted < IDLE && this.#hasMemory && this.#late.length > 0)
      if (this.#giveTurn(this.#late.pop()!)) admitted += 1;
    if (this.#waiting.size === 0) this.#setOrder([]);
    for (let left = Math.min(PER_TURN, this.#refused.length); left > 0; left -= 1)
      this.#system.calls.fail(this.#refused.shift(), 'refused', OVERLOADED);
    if (admitted === PER_TURN || this.#refused.length > 0) this.#schedule();
  };

  /** Counts the parts that hang (`HANGS_MS`). */
  #hanging(nowMs: number): number {
    const hangsMs = nowMs - Math.max(HANGS_MS, 4 * this.#limit.startMs);
    let count = 0;
    for (const { sinceMs } of this.#running.values()) {
      if (sinceMs > hangsMs || (sinceMs >= this.#overtakenMs && this.#endedMs > hangsMs)) break;
      count += 1;
    }
    return count;
  }

  /** Whether a message of the key can get its answer in time. */
  #hasTime({ held }: Waiting, nowMs: number): boolean {
    const { startMs } = this.#limit;
    return held.waiting.some(({ call }) => !call?.isCancelled && spareMsOf(call, nowMs) >= startMs);
  }

  /** Returns whether the key has started. Its calls may be cancelled, or refused because the heap is full. */
  #giveTurn(waiting: Waiting): boolean {
    const { entity, held } = waiting;
    if (!this.#waiting.has(held) || entity.needs(held.to.key) !== 'turn') return false;
    this.#turn = waiting;
    this.#release(waiting);
    const hasStarted = this.#turn === undefined;
    this.#turn = undefined;
    return hasStarted;
  }

  #release(waiting: Waiting): void {
    this.#waiting.delete(waiting.held);
    waiting.release();
  }

  readonly #sweep = (): void => {
    const nowMs = this.#system.clock.nowMs();
    const { isOnlySlow } = this.#limit;
    const order: Waiting[] = [];
    // A released message may come back to the end of the map, and is then looked at too.
    for (const waiting of this.#waiting.values()) {
      const { entity, held } = waiting;
      const need = entity.needs(held.to.key);
      if (need !== 'nothing') this.#dropLate(held, need, nowMs);
      if (need === 'nothing' || held.waiting.length === 0) this.#release(waiting);
      else if (need === 'lease') continue;
      // If load is not the cause, waiting cannot help a key that is short of time.
      else if (isOnlySlow && this.#hasMemory && !this.#hasTime(waiting, nowMs)) this.#giveTurn(waiting);
      else {
        waiting.dueMs = dueMsOf(waiting);
        order.push(waiting);
      }
    }
    this.#setOrder(order.sort((one, other) => one.dueMs - other.dueMs));
    const { size } = this.#waiting;
    const afterMs = Math.max(SWEEP_MS, size / KEYS_PER_SWEEP_MS);
    this.#timer = size === 0 ? undefined : this.#system.clock.setTimeout(this.#sweep, afterMs);
    this.#schedule();
  };

  #setOrder(order: Waiting[]): void {
    this.#order = order;
    this.#next = 0;
    this.#late = [];
  }

  /** Without a lease, load is not the cause, and a call waits until its own timeout, whose error says why. */
  #dropLate({ to, waiting }: HeldMessages, need: Need, nowMs: number): void {
    let kept = 0;
    for (const message of waiting) {
      const { call } = message;
      if (call?.isCancelled) continue;
      // The next sweep would be too late.
      const earlyMs = Math.min(SWEEP_MS, (call?.deadline?.timeoutMs ?? 0) * RESERVE);
      if (need === 'lease' || spareMsOf(call, nowMs) >= earlyMs) waiting[kept++] = message;
      else this.#refuse(call!, to);
    }
    waiting.length = kept;
  }

  #refuse(call: PendingCall, { entity, key }: EntityAddress): void {
    const { logger, telemetry } = this.#system;
    telemetry.count('call.overloaded');
    const line = `more keys must start than this node and its storage can start in time, such as ${fullKey(entity, key)}, so their calls are refused. Spread such calls, or give them a longer timeout`;
    logger.report('KEY_STARTS_OVERLOADED', line, { key: fullKey(entity, key) });
    this.#refused.push(call);
  }
}
