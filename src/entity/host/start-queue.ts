/**
 * Admission control for the keys that messages start, on one storage. If thousands began at once, each would
 * wait for all others at the storage, and most calls would time out, some of them after their method has run.
 *
 * So only as many start as `start-limit.ts` allows. The others wait before they open the storage, with their
 * messages in their mailboxes, and the earliest deadline goes first. A key gets no turn if its calls have too
 * little time left. These are refused shortly before their timeouts, so that a caller on another node also
 * learns that they have not run. A process whose calls are all gone ends, and never reaches the storage.
 *
 * A start counts only while it waits for the storage or the CPU. The user's code may wait for anything, also
 * for another key in this queue.
 */
import type { TimerHandle } from '../../platform/clock.ts';
import { Mailbox, OVERLOADED, PendingCall, type Process, type ProcessSystem } from '../../process/index.ts';
import type { Leave } from '../key/key-machine.ts';
import { LEAST, type Part, type Running, StartLimit } from './start-limit.ts';

export interface StartingKey {
  readonly process: Process;
  readonly order: Leave | undefined;
  leave(why: Leave): void;
}

interface Waiting {
  readonly key: StartingKey;
  readonly sinceMs: number;
  readonly resume: () => void;
  /** Decides the order. */
  dueMs: number;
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
/** So many keys leave the queue in one turn of the event loop. */
const PER_TURN = 128;
const LEAST_PER_TURN = 4;
/** With fewer starts, the storage is idle. How long they took earlier, as in a failover, says nothing. */
const IDLE = 8;
/**
 * A part hangs if it takes this long, and four times as long as a start. The other keys must go on. In a
 * storage that works off a queue, it only waits: other parts end, and none of them began after it.
 */
const HANGS_MS = 1_000;

/** Returns the time that a message has beyond its reserve. Infinity unless it can be refused as not run. */
function spareMsOf(message: unknown, nowMs: number): number {
  if (!(message instanceof PendingCall) || message.hasMaybeRun || message.deadline === undefined)
    return Number.POSITIVE_INFINITY;
  const { deadlineMs, timeoutMs } = message.deadline;
  return deadlineMs - nowMs - timeoutMs * (message.relayed === undefined ? RESERVE : RELAYED_RESERVE);
}

function dueMsOf({ key: { process }, sinceMs }: Waiting): number {
  let dueMs = sinceMs + PATIENT_MS;
  for (let at = 0; at < process.mailbox!.length; at += 1) {
    const call = process.mailbox!.at(at);
    if (!(call instanceof PendingCall) || call.deadline === undefined) continue;
    const { deadlineMs, timeoutMs } = call.deadline;
    // A handler waits for this call. Work that has begun comes first.
    const isNested = (call.origin ?? call.owner) !== undefined;
    dueMs = Math.min(dueMs, deadlineMs - (isNested ? timeoutMs * (1 - RESERVE) : 0));
  }
  return dueMs;
}

export class StartQueue {
  readonly #system: ProcessSystem;
  readonly #limit = new StartLimit();
  /** An open is found by its key, a write by its promise. */
  readonly #running = new Map<object, Running>();
  readonly #waiting = new Map<Process, Waiting>();
  /** The waiting keys in order. Those before `#next` have left, or are passed over until the next sweep. */
  #order: Waiting[] = [];
  #next = 0;
  /** The keys that were passed over. The last has the most time. */
  #late: Waiting[] = [];
  /** The keys that have no reason to open any more. */
  readonly #leaving = new Mailbox<Waiting>();
  /** Taken out of their mailboxes. To reject thousands at once would delay the calls that have run. */
  readonly #refused = new Mailbox<PendingCall>();
  readonly #urgent = new WeakSet<Process>();
  #timer: TimerHandle | undefined;
  #isScheduled = false;
  /** When a part last ended, and the latest beginning of any part that has ended. */
  #endedMs = Number.NEGATIVE_INFINITY;
  #overtakenMs = Number.NEGATIVE_INFINITY;
  /** Whether a call from another node has started the key that came last. */
  #isFromOtherNode = false;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /** Returns a promise if the key must wait. `opens` or `skipped` must follow. */
  turn(key: StartingKey): Promise<void> | undefined {
    if (!key.process.mailbox?.length || key.order !== undefined || this.#urgent.has(key.process))
      return undefined;
    const nowMs = this.#system.clock.nowMs();
    if (this.#waiting.size === 0 && this.#running.size < this.#limit.at(nowMs))
      return void this.#begin(key, 'open', nowMs);
    const first = key.process.mailbox.at(0);
    this.#isFromOtherNode = first instanceof PendingCall && first.relayed !== undefined;
    return new Promise((resume) => {
      const waiting = { key, sinceMs: nowMs, resume, dueMs: 0 };
      this.#waiting.set(key.process, waiting);
      this.#order.push(waiting);
      this.#timer ??= this.#system.clock.setTimeout(this.#sweep, SWEEP_MS);
      this.#schedule();
    });
  }

  has(key: StartingKey): boolean {
    return this.#waiting.has(key.process);
  }

  /** For a key with an alarm, which must neither be late nor end with the key's calls. */
  hurry(process: Process): void {
    this.#urgent.add(process);
    this.#waiting.get(process)?.resume();
    this.#waiting.delete(process);
  }

  /** An open counts until the process gets the CPU for its first message. */
  opens(key: StartingKey, loading: Promise<unknown>): void {
    if (!this.#running.has(key)) return;
    const end = (): void => this.#system.scheduler.enqueue({ queued: false, run: () => this.#end(key) });
    loading.then(end, end);
  }

  /** The key has got its turn, and does not open. */
  skipped(key: StartingKey): void {
    if (this.#running.delete(key)) this.#schedule();
  }

  /** Counts the first write of a process. */
  writes(write: Promise<void>): void {
    const end = (): void => this.#end(write);
    this.#begin(write, 'write', this.#system.clock.nowMs());
    write.then(end, end);
  }

  #begin(id: object, part: Part, nowMs: number): void {
    this.#running.set(id, this.#limit.begin(part, nowMs));
  }

  #end(id: object): void {
    const part = this.#running.get(id)!;
    this.#endedMs = this.#system.clock.nowMs();
    this.#overtakenMs = Math.max(this.#overtakenMs, part.sinceMs);
    this.#limit.end(part, this.#endedMs, this.#waiting.size > 0);
    this.#running.delete(id);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size + this.#leaving.length + this.#refused.length === 0) return;
    this.#isScheduled = true;
    this.#system.clock.setImmediate(this.#admit);
  }

  readonly #admit = (): void => {
    this.#isScheduled = false;
    const nowMs = this.#system.clock.nowMs();
    const hangsMs = nowMs - Math.max(HANGS_MS, 4 * this.#limit.startMs);
    let running = this.#running.size;
    for (const { sinceMs } of this.#running.values()) {
      if (sinceMs > hangsMs || (sinceMs >= this.#overtakenMs && this.#endedMs > hangsMs)) break;
      running -= 1;
    }
    // Connections pause while processes wait for the CPU. Calls should wait here, where their time counts.
    const least = this.#isFromOtherNode ? IDLE : LEAST;
    const { isBehind } = this.#system.scheduler;
    const limit = isBehind ? least : this.#limit.at(nowMs);
    const room = Math.min(PER_TURN, limit - running);
    let admitted = 0;
    while (admitted < room && this.#next < this.#order.length) {
      const waiting = this.#order[this.#next++]!;
      if (!this.#hasTime(waiting, nowMs)) this.#late.push(waiting);
      else if (this.#start(waiting, nowMs)) admitted += 1;
    }
    while (running + admitted < IDLE && this.#late.length > 0)
      if (this.#start(this.#late.pop()!, nowMs)) admitted += 1;
    // Answers and refusals come first. But a node may be busy for ever, and these keys take no calls.
    this.#dismiss(isBehind || this.#refused.length > 0 ? LEAST_PER_TURN : PER_TURN);
    this.#reject();
    if (admitted === PER_TURN || this.#leaving.length + this.#refused.length > 0) this.#schedule();
  };

  /** Whether a message of the key can get its answer in time. */
  #hasTime({ key }: Waiting, nowMs: number): boolean {
    const { mailbox } = key.process;
    const { startMs } = this.#limit;
    if (mailbox === undefined) return false;
    for (let at = 0; at < mailbox.length; at += 1)
      if (spareMsOf(mailbox.at(at), nowMs) >= startMs) return true;
    return false;
  }

  #start({ key, resume }: Waiting, nowMs: number): boolean {
    if (!this.#waiting.delete(key.process)) return false;
    this.#begin(key, 'open', nowMs);
    resume();
    return true;
  }

  #reject(): void {
    for (let left = Math.min(PER_TURN, this.#refused.length); left > 0; left -= 1)
      this.#system.calls.fail(this.#refused.shift(), 'refused', OVERLOADED);
  }

  #dismiss(most: number): void {
    for (let left = Math.min(most, this.#leaving.length); left > 0; left -= 1) {
      const { key, resume } = this.#leaving.shift();
      // A message that has come meanwhile goes to the next process.
      if (key.process.alive && key.order === undefined && !this.#urgent.has(key.process))
        key.leave('removed');
      resume();
    }
  }

  readonly #sweep = (): void => {
    const nowMs = this.#system.clock.nowMs();
    const { isOnlySlow } = this.#limit;
    for (const waiting of this.#waiting.values()) {
      const { key } = waiting;
      const stays = key.process.alive && key.order === undefined;
      if (stays) this.#refuseLate(key.process, nowMs);
      if (!stays || key.process.mailbox!.length === 0) {
        this.#waiting.delete(key.process);
        this.#leaving.push(waiting);
      } else if (isOnlySlow && !this.#hasTime(waiting, nowMs)) this.#start(waiting, nowMs);
      else waiting.dueMs = dueMsOf(waiting);
    }
    this.#order = [...this.#waiting.values()].sort((one, other) => one.dueMs - other.dueMs);
    this.#next = 0;
    this.#late = [];
    const { length } = this.#order;
    const afterMs = Math.max(SWEEP_MS, length / KEYS_PER_SWEEP_MS);
    this.#timer = length === 0 ? undefined : this.#system.clock.setTimeout(this.#sweep, afterMs);
    this.#schedule();
  };

  #refuseLate(process: Process, nowMs: number): void {
    const mailbox = process.mailbox!;
    for (let at = 0; at < mailbox.length; at += 1) {
      const call = mailbox.at(at);
      if (!(call instanceof PendingCall)) continue;
      // The next sweep would be too late.
      const earlyMs = Math.min(SWEEP_MS, (call.deadline?.timeoutMs ?? 0) * RESERVE);
      if (!call.isCancelled && spareMsOf(call, nowMs) >= earlyMs) continue;
      mailbox.takeAt(at--);
      if (!call.isCancelled) this.#refuse(call, process);
    }
  }

  #refuse(call: PendingCall, { label }: Process): void {
    const { logger, telemetry } = this.#system;
    telemetry.count('call.overloaded');
    const line = `more keys must start than this node and its storage can start in time, such as ${label}, so their calls are refused. Spread such calls, or give them a longer timeout`;
    logger.oncePerMinute('process', 'overloaded starts', line);
    this.#refused.push(call);
  }
}
