import { isUnsendable, unsendableReason } from '../process/index.ts';
import { SNAPSHOT, SNAPSHOT_ERROR } from '../process/watch.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import { tuple } from '../term/tuple.ts';
import type { ActorSelf } from './actor-self.ts';

interface Subscriber {
  readonly monitor: Ref;
  /** Whether the process has asked for the next snapshot and not received it yet. */
  ready: boolean;
  /** Whether the state has changed since the last snapshot that the process received. */
  behind: boolean;
}

/**
 * The processes that watch one statechart (`node.watch`). The statechart monitors them, so a subscription
 * ends when its process ends or the connection to it is lost.
 *
 * A subscriber asks for the next snapshot when it has used the previous one. It then gets the latest snapshot
 * and misses all earlier snapshots, so a slow subscriber needs no queue. When the machine is done, all
 * subscribers get its last snapshot, even if they have not asked for it.
 */
export class Subscribers {
  readonly #self: ActorSelf;
  readonly #latest: () => unknown;
  readonly #subscribers = new Map<Pid, Subscriber>();

  constructor(self: ActorSelf, latest: () => unknown) {
    this.#self = self;
    this.#latest = latest;
  }

  get size(): number {
    return this.#subscribers.size;
  }

  /** Subscribes a process to later changes. The caller sends it the current snapshot. */
  add(pid: Pid): void {
    const monitor = this.#subscribers.get(pid)?.monitor ?? this.#self.monitor(pid);
    this.#subscribers.set(pid, { monitor, ready: false, behind: false });
  }

  remove(pid: Pid): void {
    const subscriber = this.#subscribers.get(pid);
    if (subscriber === undefined) return;
    this.#subscribers.delete(pid);
    this.#self.demonitor(subscriber.monitor, { flush: true });
  }

  down(monitor: Ref): void {
    for (const [pid, subscriber] of this.#subscribers)
      if (subscriber.monitor.key === monitor.key) this.#subscribers.delete(pid);
  }

  ask(pid: Pid): void {
    const subscriber = this.#subscribers.get(pid);
    if (subscriber === undefined) return;
    subscriber.ready = true;
    if (subscriber.behind) this.#send([[pid, subscriber]]);
  }

  changed(last: boolean): void {
    if (this.#subscribers.size === 0) return;
    const due: [Pid, Subscriber][] = [];
    for (const entry of this.#subscribers) {
      entry[1].behind = true;
      if (last || entry[1].ready) due.push(entry);
    }
    if (due.length > 0) this.#send(due);
  }

  #send(due: readonly (readonly [Pid, Subscriber])[]): void {
    const self = this.#self;
    const message = tuple(SNAPSHOT, self.pid, this.#latest());
    for (const [pid, subscriber] of due) {
      subscriber.ready = false;
      subscriber.behind = false;
      try {
        self.send(pid, message);
      } catch (error) {
        // The snapshot cannot be encoded for this subscriber's node. The machine and other subscribers go on.
        if (!isUnsendable(error)) throw error;
        this.remove(pid);
        self.send(pid, tuple(SNAPSHOT_ERROR, self.pid, unsendableReason(error)));
      }
    }
  }
}
