/**
 * Notices the hosts that use the source of a copy. It writes no state and takes no lease, so they run on.
 * Nodes of this program report their starts. Those of other programs are found in the storage's list of
 * hosts, which is read at the start, at the end, and every `LOOK_MS` between them.
 */
import type { Clock } from '../../../../core/platform/clock.ts';
import { delay } from '../../../../core/platform/wait.ts';
import { livingHosts, nameOfHost } from '../../../storage/backends/hosts/index.ts';
import { abilitiesOf } from '../../../storage/contract/abilities.ts';
import { type HostRow, MIN_GRANT_MS } from '../../../storage/contract/arbiter.ts';
import type { Storage } from '../../../storage/index.ts';
import { watchUsers } from './users.ts';

const LOOK_MS = 50;

export class HostWatch {
  /** For each entity that has had a host since the start, the name of one. */
  readonly seen = new Map<string, string>();
  readonly #storage: Storage;
  readonly #clock: Clock;
  readonly #stop = new AbortController();
  /** The rows of an arbiter at the start. Such a host counts only once it renews its lease. */
  #first: readonly HostRow[] = [];

  constructor(storage: Storage, clock: Clock) {
    this.#storage = storage;
    this.#clock = clock;
  }

  /** Runs `work` under watch. If a host has just died, the work waits for the end of its lease. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const clock = this.#clock;
    const { onDisk, hostRows, isVolatile } = abilitiesOf(this.#storage);
    // Tests copy a `memory()` beside its nodes on purpose.
    if (isVolatile) return await work();
    const unwatch = watchUsers(this.#storage, (node, entity) => this.seen.set(entity, node));
    let looking: Promise<void> | undefined;
    try {
      this.#first = (await hostRows?.()) ?? [];
      const startMs = clock.nowMs();
      const mayWrite = ({ entities, ageMs = 0, leaseMs = MIN_GRANT_MS }: HostRow): boolean =>
        entities.some((entity) => !this.seen.has(entity)) &&
        Math.max(0, ageMs) + clock.nowMs() - startMs < leaseMs;
      for (await this.look(); this.#first.some(mayWrite); await this.look()) await delay(clock, LOOK_MS);
      if (onDisk ?? hostRows) looking = this.#keepLooking();
      return await work();
    } finally {
      unwatch();
      this.#stop.abort();
      await looking;
    }
  }

  /** A look that fails is repeated. The copy makes the last look itself, and fails with it. */
  async #keepLooking(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted)
      await delay(this.#clock, LOOK_MS, signal)
        .then(() => this.look())
        .catch(() => {});
  }

  async look(): Promise<void> {
    const { onDisk, hostRows } = abilitiesOf(this.#storage);
    // A read-only volume, as of a snapshot, refuses the knock that would prove a listed host dead.
    for (const host of onDisk ? await livingHosts(onDisk.path).catch(() => []) : [])
      for (const entity of host.entities) this.seen.set(entity, nameOfHost(host));
    for (const { run, number, node, entities } of (await hostRows?.()) ?? [])
      if (!this.#first.some((row) => row.run === run && row.number === number))
        for (const entity of entities) this.seen.set(entity, node);
  }
}
