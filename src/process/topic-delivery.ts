/**
 * What the subscriptions of one node have in common: a limit for their memory, and the losses on the way to
 * them. `topics.ts` has the subscription itself.
 *
 * A value is an ordinary message to each member of the topic's group. A subscriber takes it at once, as
 * `intake`, so no mailbox grows. Whoever drops a value on the way gives the subscriber a notice in its place.
 */
import { queueMicrotask } from '../platform/microtasks.ts';
import { Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import type { Process } from './process.ts';
import type { ProcessSystem } from './system.ts';

/**
 * A subscriber gets the notice `{MISSED, Count, Why}`, without `Why` if no drop is known. Between nodes,
 * it is `{Subscriber, Count}` to this name, because a member of a group can be any process.
 */
export const MISSED = atom('beamish_missed');

const MOST_BYTES = 512 * 2 ** 20;
const USUAL_HEAP_BYTES = 2 ** 30;
/** Deeper values are not measured. An instance of a class soon leads to objects that many values share. */
const DEPTH = 64;
const INSTANCE_DEPTH = 4;

/** The values that wait for one loop. */
export interface Backlog {
  readonly bytes: number;
  /** Drops the oldest values, until at most so many bytes are left. */
  trim(bytes: number): void;
}

export class TopicDelivery {
  readonly backlogs = new Set<Backlog>();
  /** Of all backlogs. */
  bytes = 0;
  readonly #system: ProcessSystem;
  readonly #mostBytes: number;
  readonly #subscribers = new Set<Process>();
  /** How many values were not sent to members on other nodes, which have no notice yet. */
  readonly #unsent = new Map<Pid, number>();

  constructor(system: ProcessSystem, heapBytes = USUAL_HEAP_BYTES) {
    this.#system = system;
    this.#mostBytes = Math.min(heapBytes / 4, MOST_BYTES);
  }

  /** Set `intake` of the process first. */
  join(process: Process, topic: string): Promise<void> {
    const { groups } = this.#system.registry;
    process.extra.staysInGroups = true;
    this.#subscribers.add(process);
    this.#system.whenEnded(process, () => this.#subscribers.delete(process));
    return groups.join(topic, process.pid);
  }

  /** Cuts the largest backlogs down to one size, so that a short one loses nothing. */
  limitMemory(): void {
    if (this.bytes <= this.#mostBytes) return;
    const backlogs = [...this.backlogs].sort((a, b) => a.bytes - b.bytes);
    // It frees more than it must, so that it seldom sorts.
    let left = this.#mostBytes * 0.9;
    backlogs.forEach((backlog, index) => {
      backlog.trim(left / (backlogs.length - index));
      left -= backlog.bytes;
    });
  }

  /** Whether a value for this member is dropped, because it could cost all other senders their connection. */
  sheds(member: Pid, topic: string): boolean {
    const { node, sink, logger } = this.#system;
    if (member.node === node || sink.isNearlyFull?.(member.node) !== true) return false;
    if (this.#unsent.size === 0) queueMicrotask(() => this.#sendNotices());
    this.#unsent.set(member, (this.#unsent.get(member) ?? 0) + 1);
    logger.report(
      'TOPIC_VALUES_DROPPED',
      `a value of the topic ${topic} is not sent to ${member.node}, because the connection is nearly full (limits.unsentBytes). Await drained() between values`,
      { per: member.node },
    );
    return true;
  }

  #sendNotices(): void {
    const { sink, outside } = this.#system;
    for (const [pid, count] of this.#unsent) sink.sendName(outside.pid, pid.node, MISSED, tuple(pid, count));
    this.#unsent.clear();
  }

  noticeFrom(node: string, notice: unknown): void {
    const [pid, count] = notice instanceof Tuple ? notice.elements : [];
    if (!(pid instanceof Pid && typeof count === 'number' && count > 0)) return;
    this.miss(pid, count, `${node} publishes faster than its connection sends. Await drained() there`);
  }

  /** Does nothing if the process is no subscriber. */
  miss(pid: Pid, count: number, why: string): void {
    this.#system.lookup(pid)?.extras?.intake?.(tuple(MISSED, count, why));
  }

  /** Nobody knows what the peer has published since, so that counts as one value. */
  connectionLost(): void {
    for (const process of this.#subscribers) process.extra.intake!(tuple(MISSED, 1));
  }
}

/** Estimates the memory of a value. It looks at every part, because any of them can be the large one. */
export function sizeOf(value: unknown, depth = DEPTH, seen?: Set<object>): number {
  if (typeof value === 'string') return 16 + value.length;
  if (typeof value !== 'object' || value === null || depth === 0) return 8;
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return 128 + value.byteLength;
  if (value instanceof Pid || value instanceof Atom || seen?.has(value)) return 8;
  seen?.add(value);
  let parts: Iterable<unknown>;
  if (Array.isArray(value) || value instanceof Set) parts = value;
  else if (value instanceof Tuple) parts = value.elements;
  else if (value instanceof Map) parts = [...value.keys(), ...value.values()];
  else {
    parts = value instanceof Error ? [value.stack, ...Object.values(value)] : Object.values(value);
    if (Object.getPrototypeOf(value) !== Object.prototype) depth = Math.min(depth, INSTANCE_DEPTH);
  }
  let bytes = 32;
  for (const part of parts) {
    if (typeof part === 'object') seen ??= new Set([value]);
    bytes += 8 + sizeOf(part, depth - 1, seen);
  }
  return bytes;
}
