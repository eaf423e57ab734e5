/**
 * How a published value reaches the members of its topic's group, and the limit for the memory of a node's
 * subscriptions. `topics.ts` has the subscription itself.
 *
 * A node with the capability `TOPICS` gets a value once, and passes it to its own members. On any other node,
 * each member gets a message. A subscriber takes a value at once, as `intake`, so no mailbox grows. Whoever
 * drops a value on the way gives the subscriber a notice in its place.
 */
import { queueMicrotask } from '../platform/microtasks.ts';
import { atom } from '../term/atom.ts';
import { copyAgain, copyToSend } from '../term/copy.ts';
import type { Pid } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { At } from './destination.ts';
import type { Caller } from './pending-calls.ts';
import type { Process } from './process.ts';
import type { ProcessSystem } from './system.ts';
import { sizeOf } from './value-size.ts';

/**
 * Other nodes send values to this name. The topic is in the place of the trace, where it can be read even if
 * the value cannot.
 */
export const PUBLISHED = atom('beamish_published');
/**
 * A subscriber gets the notice `{MISSED, Count, Why}`, without `Why` if no drop is known. A `Count` of 0 says
 * that a lost peer is back. Other nodes send a count to this name, with the topic as for a value.
 */
export const MISSED = atom('beamish_missed');

export function isNotice(message: unknown): message is Tuple {
  if (!(message instanceof Tuple) || message.elements[0] !== MISSED) return false;
  const [, count, why = ''] = message.elements;
  return typeof count === 'number' && typeof why === 'string';
}

/** For one subscription. Enough for 100,000 values of 300 bytes. */
export const BUFFER_BYTES = 32 * 2 ** 20;
/** What a value takes in a queue, which is up to twice as long as needed. */
export const SLOT_BYTES = 16;
const MOST_BYTES = 512 * 2 ** 20;

/** A value that waits for subscriptions of this node. They share it, and copy it when they read it. */
export class Waiting {
  readonly value: unknown;
  readonly bytes: number;
  /** How many backlogs have it. */
  holders = 0;

  constructor(value: unknown) {
    this.value = value;
    this.bytes = 48 + sizeOf(value);
  }

  /** An Erlang node sends a bare value to each member. */
  static of(message: unknown): Waiting {
    return message instanceof Waiting ? message : new Waiting(message);
  }
}

/** The values that wait for one loop. */
export interface Backlog {
  /** How many bytes `trim` may drop. */
  readonly spareBytes: number;
  /** Drops the oldest values, until at most so many bytes are left. */
  trim(bytes: number): void;
}

export class TopicDelivery {
  readonly backlogs = new Set<Backlog>();
  /** Of all backlogs. A value that they share counts once. */
  bytes = 0;
  readonly #system: ProcessSystem;
  readonly #mostBytes: number;
  readonly #subscribers = new Set<Process>();
  /** By node and topic, how many values were not sent. These nodes have no notice yet. */
  readonly #unsent = new Map<string, Map<string, number>>();

  constructor(system: ProcessSystem) {
    this.#system = system;
    this.#mostBytes = Math.min(system.heapBytes / 4, MOST_BYTES);
  }

  /** Set `intake` of the process first. */
  join(process: Process, topic: string): Promise<void> {
    const { groups } = this.#system.registry;
    process.extra.staysInGroups = true;
    this.#subscribers.add(process);
    this.#system.whenEnded(process, () => this.#subscribers.delete(process));
    return groups.join(topic, process.pid);
  }

  publish(from: Caller, topic: string, value: unknown): void {
    const { node, sink, registry, messages } = this.#system;
    const local: Pid[] = [];
    const remote: Pid[] = [];
    for (const member of registry.groups.members(topic)) (member.node === node ? local : remote).push(member);
    // A value that one member cannot get reaches none.
    const copy = local.length > 0 ? messages.copy(value) : undefined;
    if (remote.length > 1) this.#checkFor(remote, value, remote[0]!.node);
    const shared = remote.some((member) => member.node !== remote[0]!.node) ? sink.share?.(value) : undefined;
    const reached: string[] = [];
    for (const member of remote) {
      if (reached.includes(member.node)) continue;
      if (sink.isNearlyFull?.(member.node) === true) {
        reached.push(member.node);
        this.#shed(member.node, topic);
      } else if (sink.hasTopics?.(member.node) === true) {
        reached.push(member.node);
        sink.sendTraced!(from.pid, new At(member.node, PUBLISHED), shared ?? value, topic);
      } else sink.send(from.pid, member, value);
    }
    shared?.release();
    if (local.length > 0) this.#deliver(from.pid, local, copy);
  }

  /** Copies a value that is published later. @throws EncodeError if a member could not get it */
  copyFor(topic: string, value: unknown): unknown {
    const { node, sink, registry, encodeLocal } = this.#system;
    const members = registry.groups.members(topic);
    const copy = copyToSend(value, (odd) => {
      encodeLocal?.(odd);
      const remote = members.find((member) => member.node !== node);
      if (remote !== undefined) sink.check?.(remote.node, odd);
    });
    this.#checkFor(members, copy, node);
    return copy;
  }

  /**
   * Checks a value for the nodes that cannot take all plain data.
   * @param covered - a node that needs no check: this one, or the one that gets the value first
   */
  #checkFor(members: readonly Pid[], value: unknown, covered: string): void {
    const { sink } = this.#system;
    let last = covered;
    for (const { node } of members) {
      if (node !== last && sink.takesLess?.(node) === true) sink.check?.(node, value);
      last = node;
    }
  }

  /** Another node has published a value. */
  arrived(from: Pid, topic: string, value: unknown): void {
    this.#deliver(from, this.#localMembers(topic), value);
  }

  #localMembers(topic: string): Pid[] {
    const { registry } = this.#system;
    return registry.hasGroups ? registry.groups.localMembers(topic) : [];
  }

  /** @param value - shares no object with the publisher */
  #deliver(from: Pid, members: readonly Pid[], value: unknown): void {
    const system = this.#system;
    let waiting: Waiting | undefined;
    for (const member of members) {
      const intake = system.lookup(member)?.extras?.intake;
      if (intake === undefined) {
        const own = members.length === 1 ? value : copyAgain(value);
        system.messages.deliver(member, own, from);
      } else {
        waiting ??= new Waiting(value);
        intake(waiting);
      }
    }
  }

  /** Cuts the largest backlogs down to one size, so that a short one loses nothing. */
  limitMemory(): void {
    if (this.bytes <= this.#mostBytes) return;
    let size = 0;
    for (const { spareBytes } of this.backlogs) size = Math.max(size, spareBytes);
    // Freeing a tenth more makes the next trim rare.
    while (this.bytes > this.#mostBytes * 0.9 && size >= 1) {
      size *= 0.9;
      for (const backlog of this.backlogs) backlog.trim(size);
    }
  }

  /** Drops a value, because it could cost all other senders their connection. */
  #shed(node: string, topic: string): void {
    if (this.#unsent.size === 0) queueMicrotask(() => this.#sendNotices());
    const counts = this.#unsent.get(node) ?? new Map<string, number>();
    this.#unsent.set(node, counts.set(topic, (counts.get(topic) ?? 0) + 1));
    this.#system.logger.report(
      'TOPIC_VALUES_DROPPED',
      `a value of the topic ${topic} is not sent to ${node}, because the connection is nearly full (limits.unsentBytes). Await drained() between values`,
      { per: node },
    );
  }

  #sendNotices(): void {
    const { sink, outside } = this.#system;
    for (const [node, counts] of this.#unsent)
      for (const [topic, count] of counts) sink.sendTraced!(outside.pid, new At(node, MISSED), count, topic);
    this.#unsent.clear();
  }

  noticeFrom(node: string, topic: string, count: unknown): void {
    if (typeof count === 'number' && count > 0)
      this.missAll(topic, count, `${node} publishes faster than its connection sends. Await drained() there`);
  }

  missAll(topic: string, count: number, why: string): void {
    for (const member of this.#localMembers(topic)) this.miss(member, count, why);
  }

  /** Does nothing if the process is no subscriber. */
  miss(pid: Pid, count: number, why: string): void {
    this.#system.lookup(pid)?.extras?.intake?.(tuple(MISSED, count, why));
  }

  /** Nobody knows what the peer has published since, so that counts as one value. */
  connectionLost(): void {
    for (const process of this.#subscribers) process.extra.intake!(tuple(MISSED, 1));
  }

  /** The loss that `connectionLost` has announced has lasted until now. */
  peerIsBack(): void {
    for (const process of this.#subscribers) process.extra.intake!(tuple(MISSED, 0));
  }
}
