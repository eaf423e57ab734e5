/** Counts the tasks in the shards of this node, for `index.ts`: by the index, or else by reading all keys. */

import { atMost } from '../../../../core/platform/wait.ts';
import { indexOf } from '../../../storage/contract/abilities.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import { classOf, type TaskClass, taskTerm } from '../../../storage/formats/task-terms.ts';
import type { Definition } from '../../key/definition.ts';
import type { Host } from '../host.ts';
import type { Counts } from '../work.ts';
import type { Lister } from './lister.ts';
import { fillPage } from './pager.ts';

export interface Counted {
  readonly counts: Counts;
  /** When the count began. Undefined for an entity that has no tasks. */
  readonly countedMs?: number | undefined;
}

/** The field of `Counts` for each class that is counted. Sends that are under way are not. */
const FIELDS: { readonly [Class in TaskClass]?: keyof Counts } = {
  running: 'running',
  waiting: 'waiting',
  stuck: 'stuck',
  sends: 'failingSends',
  receipts: 'receipts',
};
const COUNTED = Object.keys(FIELDS) as TaskClass[];

interface Tally {
  readonly status: TaskClass;
  readonly shard: number;
  readonly count: number;
}

interface Counting {
  /** Set if the last count was slow. It covers at least `shards`. */
  kept?:
    | { readonly tallies: readonly Tally[]; readonly untilMs: number; readonly shards: Set<number> }
    | undefined;
  running?: Promise<readonly Tally[]> | undefined;
  /** When the last successful count began. */
  countedMs?: number;
}

/**
 * A count that takes longer is kept, for `KEPT_TIMES` its duration, or until the node gets more shards. So a
 * node spends at most a tenth of the time on the slow counts of an entity, however many people look.
 */
const SLOW_MS = 50;
const KEPT_TIMES = 10;
/** If the renewal of a kept count takes longer, the kept count is the answer. */
const RENEWAL_MS = 500;

export class TaskCounter {
  readonly #host: Host;
  readonly #lister: Lister;
  readonly #countings = new Map<string, Counting>();

  constructor(host: Host, lister: Lister) {
    this.#host = host;
    this.#lister = lister;
  }

  async count({ name: entity, options }: Definition): Promise<Counted> {
    const counts: Counts = { running: 0, waiting: 0, stuck: 0 };
    if (options.state === undefined) return { counts };
    const { clock } = this.#host.system;
    const counting = this.#countings.getOrInsert(entity, {});
    const { kept } = counting;
    const { owned } = this.#host.hosted.get(entity)!.holdings;
    const startMs = clock.nowMs();
    const isCurrent = kept !== undefined && startMs < kept.untilMs && owned.isSubsetOf(kept.shards);
    if (counting.running === undefined && !isCurrent) {
      const shards = new Set(owned);
      const ended = (tallies?: readonly Tally[]): void => {
        const tookMs = clock.nowMs() - startMs;
        const untilMs = startMs + tookMs * KEPT_TIMES;
        counting.kept = tallies && tookMs >= SLOW_MS ? { tallies, untilMs, shards } : undefined;
        counting.running = undefined;
        if (tallies) counting.countedMs = startMs;
      };
      counting.running = this.#tally(entity);
      counting.running.then(ended, () => ended());
    }
    const { running } = counting;
    if (kept && running) await atMost(clock, RENEWAL_MS, running);
    // The renewal may have replaced or dropped the kept count. If none is kept, a count has just run.
    for (const { status, shard, count } of counting.kept?.tallies ?? (await running!)) {
      // The tools add up the counts of all hosts, so each may count only the shards that it owns now.
      const field = FIELDS[status];
      if (field !== undefined && count > 0 && owned.has(shard)) counts[field] = (counts[field] ?? 0) + count;
    }
    return { counts, countedMs: counting.countedMs };
  }

  async #tally(entity: string): Promise<readonly Tally[]> {
    const hosted = this.#host.hosted.get(entity)!;
    const { definition } = hosted;
    const index = indexOf(definition.options.storage);
    if (index !== undefined) {
      const terms = COUNTED.map((status) => taskTerm(entity, status));
      return (await index.count(terms, entity)).map((row) => ({
        ...row,
        status: COUNTED[terms.indexOf(row.term)]!,
      }));
    }
    const tallies = new Map<string, Tally>();
    const pick = (key: string, { lists }: Envelope): undefined => {
      for (const status of lists?.tasks?.map(classOf) ?? []) {
        const shard = hosted.shardOf(key);
        const id = `${status} ${shard}`;
        tallies.set(id, { status, shard, count: (tallies.get(id)?.count ?? 0) + 1 });
      }
    };
    const source = this.#lister.scanned(definition, (key) => hosted.owns(key));
    await fillPage(this.#host.system.logger, entity, source, { pick });
    return [...tallies.values()];
  }
}
