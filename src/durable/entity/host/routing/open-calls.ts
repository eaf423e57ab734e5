/**
 * Finds the open calls to other nodes by the shard of their key. A host that drains during a burst refuses
 * thousands of calls, and each refusal must look at the calls to its shard. So the first one makes an index,
 * which lasts for a second. Other calls pay nothing.
 */
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import type { At, EntityAddress, PendingCall, ProcessSystem } from '../../../../core/process/index.ts';
import { shardOf, shardsOf } from '../../../storage/contract/shards.ts';

const KEPT_MS = 1_000;

/** A singleton has only one key, so the number of shards does not matter for it. */
const nameOfShard = ({ entity, key }: EntityAddress): string => `${entity}/${shardOf(key, shardsOf(false))}`;

export class OpenCalls {
  readonly #system: ProcessSystem;
  #byShard: Map<string, Set<PendingCall>> | undefined;
  #timer: TimerHandle | undefined;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /** The router must call this for each call that it transmits, or a later call could overtake that one. */
  sent(call: PendingCall): void {
    if (this.#byShard === undefined || call.routed === undefined) return;
    const name = nameOfShard(call.routed);
    this.#byShard.set(name, (this.#byShard.get(name) ?? new Set<PendingCall>()).add(call));
  }

  /** @param isDone - returns true for a call that later visits may leave out, until `forget` */
  visit(to: EntityAddress, isDone: (call: PendingCall) => boolean): void {
    const { signals, clock } = this.#system;
    if (this.#byShard === undefined) {
      this.#byShard = new Map();
      this.#timer = clock.setTimeout(() => this.forget(), KEPT_MS);
      for (const call of signals.callsToOthers()) this.sent(call);
    }
    const calls = this.#byShard.get(nameOfShard(to));
    for (const call of calls ?? []) {
      const isOpen = signals.findPeer((call.target as At).node)?.calls.has(call.number) === true;
      if (!isOpen || isDone(call)) calls!.delete(call);
    }
  }

  forget(): void {
    this.#system.clock.clearTimeout(this.#timer);
    this.#byShard = undefined;
  }
}
