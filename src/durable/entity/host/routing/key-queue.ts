/** The messages to one key that the router holds back, and what they wait for. */
import type { EntityAddress, PendingCall } from '../../../../core/process/index.ts';
import { fullKey } from '../../../storage/contract/shards.ts';

export interface Held {
  /** Its place among all messages to entities. */
  readonly order: number;
  /** Undefined for a cast or a plain message. */
  readonly call: PendingCall | undefined;
  /** Unless it is a call: since when it has waited for an owner. */
  sinceMs?: number;
  /** Routes it anew. */
  readonly send: () => void;
}

/** A burst makes many queues, so they share this empty set. Add only through `awaits` and `wasRefusedBy`. */
const NONE = new Set<never>();
const withOne = <T>(set: Set<T>, one: T): Set<T> => (set === NONE ? new Set<T>() : set).add(one);

/** If no call is in flight and no start is awaited, the messages wait because the owner is not known. */
export class KeyQueue {
  readonly to: EntityAddress;
  /** In the order in which they were sent. The start queue removes the calls that it refuses, in place. */
  waiting: Held[] = [];
  /** Earlier calls that the previous owner has not answered yet. */
  inFlight: Set<PendingCall> = NONE;
  /** These nodes have refused a call to this key, and refuse all of ours until they get `SENDS_AGAIN`. */
  refusedBy: Set<string> = NONE;
  /** Set while the key is in the start queue of this node (`../keys/start-queue.ts`). */
  awaitsStart = false;

  constructor(to: EntityAddress) {
    this.to = to;
  }

  add(held: Held): void {
    const { waiting } = this;
    let at = waiting.length;
    while (at > 0 && waiting[at - 1]!.order > held.order) at -= 1;
    // An array that grows takes room for 17 elements.
    if (waiting.length === 0) this.waiting = [held];
    else waiting.splice(at, 0, held);
  }

  awaits(call: PendingCall): void {
    this.inFlight = withOne(this.inFlight, call);
  }

  wasRefusedBy(node: string): void {
    this.refusedBy = withOne(this.refusedBy, node);
  }
}

/** Makes the queue if the key has none. */
export function queueOf(queues: Map<string, KeyQueue>, to: EntityAddress): KeyQueue {
  const name = fullKey(to.entity, to.key);
  return queues.get(name) ?? queues.getOrInsert(name, new KeyQueue(to));
}
