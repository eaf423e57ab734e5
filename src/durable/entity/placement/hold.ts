/**
 * Sets `Holdings.isHeldBack` while a host may have the wrong storage (`../host/sharing/storage-hold.ts`).
 * Only `host-machine.ts` calls it. `holdAll`, `suspend` and `release` may come in any phase and order.
 * `resume` comes only in the phase `resuming`: right after `release`, and at each reply until it returns
 * true.
 */
import type { Holdings } from './holdings.ts';
import type { Reply } from './reports.ts';

type Phase =
  | 'free'
  | 'held back'
  /** Stays held back only until it knows which of its shards other hosts run too. */
  | 'resuming';

export class Hold {
  phase: Phase = 'free';
  private readonly entities: ReadonlyMap<string, Holdings>;
  /** The entities that stay held back when the host is free. */
  private unreleased: readonly string[] = [];

  constructor(entities: ReadonlyMap<string, Holdings>) {
    this.entities = entities;
  }

  /**
   * Whether the host has only some of the shards of an entity that is held back. Alone, it takes all. So it
   * has given the others away in conflicts, and may lose the rest too.
   */
  get keepsRest(): boolean {
    return [...this.entities.values()].some(
      ({ isHeldBack, owned, giving, shards }) =>
        isHeldBack && owned.size > 0 && owned.size + giving.size < shards,
    );
  }

  holdAll(): void {
    this.phase = 'held back';
    for (const holdings of this.entities.values()) holdings.isHeldBack = true;
  }

  /** Holds the entity back, and gives up its shards, also those that a quorum has confirmed (`seat.held`). */
  suspend(entity: string): void {
    this.unreleased = [...this.unreleased, entity];
    const holdings = this.entities.get(entity)!;
    holdings.isHeldBack = true;
    holdings.owned.clear();
    holdings.seat?.held.clear();
  }

  /** The release takes effect with `resume`. */
  release(except: readonly string[]): void {
    this.phase = 'resuming';
    this.unreleased = except;
  }

  /**
   * Frees a resuming host and returns true, unless it has taken shards alone that may be in conflict.
   * @param reply - an answer of the coordinator that may settle the conflicts
   * @param others - how many other hosts it hears or awaits
   */
  resume(reply: Reply | undefined, others: number): boolean {
    // `giving` has the shards that are moving away, `losing` those lost in a conflict. `moves.ts` owns both.
    const all = [...this.entities.values()];
    const hasShards = all.some(({ owned, giving }) => owned.size + giving.size > 0);
    // All other hosts have reported (`partSize` counts this one too), and no lost shard is still moving.
    const isAgreed =
      reply !== undefined &&
      reply.partSize > others &&
      !reply.give.some(({ isConflict }) => isConflict) &&
      all.every(({ losing }) => losing.size === 0);
    if (hasShards && others > 0 && !isAgreed) return false;
    this.phase = 'free';
    for (const [entity, holdings] of this.entities) holdings.isHeldBack = this.unreleased.includes(entity);
    return true;
  }
}
