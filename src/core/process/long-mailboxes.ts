import { types } from 'node:util';
import type { Limits } from '../platform/limits.ts';
import type { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import type { Mailbox } from './mailbox.ts';
import { Cast, PendingCall } from './pending-calls.ts';
import type { Process } from './process.ts';
import { describePid } from './reasons.ts';
import type { ProcessSystem } from './system.ts';

/** A mailbox is checked at this length, and each time its length has doubled. Must be a power of two. */
export const FIRST_CHECK = 64;
/** The next warning comes when the mailbox is this many times as long as at the last warning. */
const GROWTH = 4;
const LOG_PAUSE_MS = 60_000;
/**
 * Shortest time between two estimates of the size of a short mailbox. In less time, a mailbox cannot fill the
 * memory.
 */
const ESTIMATE_PAUSE_MS = 10;
/** To estimate the size of a message, we read this many levels, and this many values on each level. */
const DEPTH = 4;
const SAMPLES = 8;

/** The state of a mailbox that has at least half the length at which a warning is due. */
export class Backlog {
  /** Messages from each sender since the last warning. */
  readonly senders = new Map<Pid | undefined, number>();
  messageBytes = 0;
  warnAt = 0;
  warnedAt = 0;
}

/**
 * Warns about processes that handle messages more slowly than they arrive, before their mailboxes fill the
 * memory. For a short mailbox this costs one comparison per message.
 */
export class LongMailboxes {
  readonly #system: ProcessSystem;
  readonly #limits: Pick<Limits, 'mailboxMessages' | 'mailboxBytes'>;
  readonly #loggedMs = new WeakMap<Process, number>();

  constructor(system: ProcessSystem, limits: Pick<Limits, 'mailboxMessages' | 'mailboxBytes'>) {
    this.#system = system;
    this.#limits = limits;
  }

  /**
   * Call this after a message was added to a mailbox that had `length` messages: from `FIRST_CHECK` on when
   * `length` is a power of two, and for every message while the process has a `Backlog`.
   */
  grew(process: Process, length: number, message: unknown, from: Pid | undefined): void {
    if ((length & (length - 1)) === 0) this.#check(process, length, message);
    const { backlog } = process.extra;
    if (backlog === undefined) return;
    backlog.senders.set(from, (backlog.senders.get(from) ?? 0) + 1);
    if (length + 1 >= backlog.warnAt) this.#warn(process, length + 1, backlog);
  }

  #check(process: Process, length: number, message: unknown): void {
    const { extra } = process;
    if (extra.backlog === undefined && length * 2 < this.#limits.mailboxMessages) {
      const nowMs = this.#system.clock.nowMs();
      if (nowMs - extra.estimatedMs < ESTIMATE_PAUSE_MS) return;
      extra.estimatedMs = nowMs;
    }
    const older = process.mailbox?.at(length >> 1);
    const messageBytes = (bytesOf(message, DEPTH) + bytesOf(older, DEPTH)) / 2;
    // A bounded mailbox is as long as the user allows, but its messages may be larger than the user expects.
    const most = extra.limit === undefined ? this.#limits.mailboxMessages : Number.POSITIVE_INFINITY;
    const limit = Math.min(most, this.#limits.mailboxBytes / messageBytes);
    if (length * 2 < limit) {
      extra.backlog = undefined;
      return;
    }
    extra.backlog ??= new Backlog();
    extra.backlog.messageBytes = messageBytes;
    extra.backlog.warnAt = Math.max(limit, extra.backlog.warnedAt * GROWTH);
  }

  #warn(process: Process, length: number, backlog: Backlog): void {
    const { clock, telemetry, logger } = this.#system;
    const { senders, messageBytes } = backlog;
    const [sender, count] = [...senders].reduce((most, next) => (next[1] > most[1] ? next : most));
    const share = Math.round((count / [...senders.values()].reduce((sum, one) => sum + one)) * 100);
    senders.clear();
    backlog.warnedAt = length;
    backlog.warnAt = length * GROWTH;
    const bytes = Math.round(messageBytes * length);
    telemetry.emit('process.long_mailbox', () => ({ pid: process.pid, length, bytes, sender }));
    const nowMs = clock.nowMs();
    if (nowMs - (this.#loggedMs.get(process) ?? Number.NEGATIVE_INFINITY) < LOG_PAUSE_MS) return;
    this.#loggedMs.set(process, nowMs);
    logger.report(
      'MAILBOX_GROWING',
      `${process.describe()} handles messages more slowly than they arrive: ${length} are waiting ` +
        `(about ${Math.ceil(bytes / 2 ** 20)} MiB), ${share}% of the latest came from ${this.#describeSender(sender)}. ` +
        'Let the sender await calls, or set the option mailbox of the process or entity. For the workers of a pool, use pool.map()',
      { key: process.fullKey },
    );
  }

  #describeSender(sender: Pid | undefined): string {
    if (sender === undefined) return 'an unknown process';
    if (sender === this.#system.outside.pid) return 'code outside of all processes';
    return this.#system.lookup(sender)?.describe() ?? describePid(sender);
  }
}

/** A process without messages, in bytes. */
const IDLE_BYTES = 1_024;

/** Estimates the memory of a process in bytes, without values that only the code of the actor can reach. */
export function processBytes({ mailbox }: Process): number {
  return IDLE_BYTES + mailboxBytes(mailbox);
}

function mailboxBytes(mailbox: Mailbox | undefined): number {
  const length = mailbox?.length ?? 0;
  if (length === 0) return 0;
  const some = [0, length >> 1, length - 1].map((index) => bytesOf(mailbox!.at(index), DEPTH));
  return Math.round((some.reduce((total, bytes) => total + bytes) / some.length) * length);
}

/** Runs no code of the user, such as getters and proxies. */
function bytesOf(value: unknown, depth: number): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null || depth === 0 || types.isProxy(value)) return 8;
  if (ArrayBuffer.isView(value)) return value.byteLength;
  if (value instanceof PendingCall) return bytesOf(value.args, depth) + bytesOf(value.request, depth);
  if (value instanceof Cast) return bytesOf(value.args, depth);
  if (value instanceof Tuple) return bytesOf(value.elements, depth);
  if (value instanceof Map || value instanceof Set) {
    const some = [...firstOf(value.values())];
    return 8 + sum(some, depth) * (value.size / Math.max(1, some.length));
  }
  const keys = Array.isArray(value) ? undefined : Object.keys(value);
  const count = keys?.length ?? (value as unknown[]).length;
  const step = Math.max(1, count / SAMPLES);
  const some: unknown[] = [];
  for (let i = 0; i < count; i += step) {
    const at = Math.floor(i);
    some.push(Object.getOwnPropertyDescriptor(value, keys?.[at] ?? at)?.value);
  }
  return 8 + sum(some, depth) * step;
}

function sum(values: readonly unknown[], depth: number): number {
  return values.reduce<number>((bytes, value) => bytes + bytesOf(value, depth - 1), 0);
}

function* firstOf(values: Iterator<unknown>): Generator<unknown> {
  for (let i = 0; i < SAMPLES; i += 1) {
    const next = values.next();
    if (next.done) return;
    yield next.value;
  }
}
