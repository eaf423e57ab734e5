/**
 * Finds keys by the fields of their state, and by their tasks. It starts no key and disturbs no process.
 *
 * **With an index** (`src/durable/storage/contract/term-index.ts`), each write stores the terms of its key
 * with the state. Rows that lack the terms for a query have a signature that
 * `src/durable/entity/key/indexed-fields.ts` does not trust: they were written before the field was indexed,
 * by older code, or by `states()`. A query first waits until these rows have new terms (`indexer.ts`). The
 * storage then returns those that are still left among the candidates, and their states decide. So a result
 * never depends on how far the index is.
 *
 * **Without one**, it lists all keys. Either way, `lister.ts` proposes keys, and `pager.ts` reads them until
 * the page is full. `ordered.ts` proposes the keys for `entityStates()`, with places instead of terms.
 */

import { show, wrongOption } from '../../../../core/checks.ts';
import { OptionsError } from '../../../../core/errors.ts';
import { atMost } from '../../../../core/platform/wait.ts';
import { indexOf, inspectionOf, isCopies } from '../../../storage/contract/abilities.ts';
import { FIELD_RECORDS } from '../../../storage/contract/reserved-keys/field-records.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import { startingWith } from '../../../storage/formats/key-order.ts';
import { inBatches } from '../../../storage/formats/sorted-keys.ts';
import type { RunStatus, StoredTask } from '../../../storage/formats/stored-tasks.ts';
import { classOf, OTHER_WORK, type TaskClass, taskTerm } from '../../../storage/formats/task-terms.ts';
import { type AnyEntity, type Definition, definitionOf, type StateRow } from '../../key/definition.ts';
import { failureTermsOf, hasFailed, placeOfFailure, startOfFailures } from '../../key/failure-places.ts';
import { checkQuery, type OrderedQuery, type Page, type Query } from '../../key/index-checks.ts';
import { fieldsOf, matches } from '../../key/indexed-fields.ts';
import { fieldSetOf, recordIn, refusalOf, suspectsOf } from '../../state/declared-fields.ts';
import type { EntityView } from '../entity-view.ts';
import type { Host } from '../host.ts';
import { withLists } from '../states/rows.ts';
import type { Needs, Value } from '../stored-value.ts';
import type { Counts } from '../work.ts';
import { Indexer } from './indexer.ts';
import { Lister, PARALLEL, proposed, type Terms } from './lister.ts';
import { OrderedSearch } from './ordered.ts';
import { fillPage } from './pager.ts';
import { Scan } from './scan.ts';

export interface KeyWithTasks {
  readonly key: string;
  /** All tasks of the key, also those with other statuses. */
  readonly tasks: readonly StoredTask[];
}

export interface LatestFailures<Task> {
  /** The latest failure comes first. */
  readonly tasks: readonly Task[];
  /** These two count all failures. A rerun of all would try those of `rerunnable`. */
  readonly total: number;
  readonly rerunnable: number;
}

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

export class Search {
  readonly scan: Scan;
  readonly indexer: Indexer;
  readonly #host: Host;
  readonly #lister: Lister;
  readonly #checked = new WeakSet<AnyEntity>();
  readonly #countings = new Map<string, Counting>();

  constructor(host: Host, view: EntityView) {
    this.#host = host;
    this.scan = new Scan(host, view);
    this.indexer = new Indexer(host);
    this.#lister = new Lister(host, this.scan);
  }

  /** `node.entityKeys()`. */
  async entityKeys(entity: AnyEntity, query: Query = {}): Promise<readonly string[]> {
    const definition = this.#withStorage('entityKeys', entity);
    checkQuery(definition, query);
    if (Object.values(query).every((value) => value === undefined)) return await this.#lister.all(definition);
    const { after, limit } = query;
    const where = { ...query.where };
    if (query.where !== undefined && this.#isUnchecked(entity)) await this.#checkFields(entity, definition);
    const names = Object.keys(where);
    let byIndex: Terms | undefined;
    if (names.length > 0 && indexOf(definition.options.storage) !== undefined) {
      const trusted = await this.indexer.catchUp(definition, names, []);
      byIndex = { needs: 'all', terms: fieldsOf(definition).termsOf(where), trusted };
    }
    const source = this.#lister.matching(definition, { after, limit }, byIndex);
    const rows = await fillPage(this.#host.system.logger, definition.name, source, {
      limit,
      known: (one) => (one.matches || names.length === 0 ? { key: one.key } : undefined),
      pick: (key, stored) => (matches(fieldsOf(definition).loaded(key, stored), where) ? { key } : undefined),
    });
    return rows.map(({ key }) => key);
  }

  /** `node.entityStates()`. */
  async entityStates(entity: AnyEntity, query: OrderedQuery = {}): Promise<readonly StateRow[]> {
    const definition = this.#withStorage('entityStates', entity);
    if (this.#isUnchecked(entity)) await this.#checkFields(entity, definition);
    return await this.states(definition, query);
  }

  states(definition: Definition, query: OrderedQuery): Promise<readonly StateRow[]> {
    return new OrderedSearch(definition, query, this.#host.system.logger).run(this.indexer, this.#lister);
  }

  #isUnchecked(entity: AnyEntity): boolean {
    return !this.#checked.has(entity) && !this.#host.hosted.has(definitionOf(entity)!.name);
  }

  /**
   * Refuses code whose queries may read the default of a renamed field, until a host has accepted it. Only a
   * host looks at the stored keys, which may clear the suspicion.
   */
  async #checkFields(entity: AnyEntity, definition: Definition): Promise<void> {
    const { name, options } = definition;
    if (
      options.state !== undefined &&
      inspectionOf(options.storage!) !== undefined &&
      !isCopies(options.storage!)
    ) {
      const record = await this.scan.head({ ...definition, name: FIELD_RECORDS }, name);
      const set = fieldSetOf(definition);
      const renamed = suspectsOf(recordIn(record?.state), set).find(({ version }) => version === set.version);
      if (renamed !== undefined) throw refusalOf(definition, renamed);
    }
    this.#checked.add(entity);
  }

  #withStorage(method: string, entity: AnyEntity): Definition {
    const given = definitionOf(entity);
    if (given === undefined) throw wrongOption('entity', 'the result of entity()', show(entity));
    const { name, isSingleton, options } = given;
    const refuse = (why: string): OptionsError => new OptionsError('entity', `${method}: ${name} ${why}`);
    if (isSingleton) throw refuse('is a singleton, so it has no keys');
    // This node may run the entity with other options: `Room.with({ storage })`.
    const hosted = this.#host.hosted.get(name)?.definition;
    const storage = hosted?.options.storage ?? options.storage ?? this.#host.storage;
    if (storage === undefined)
      throw refuse(
        hosted === undefined
          ? 'has no storage on this node, so nothing lists its keys. Give this node the storage of the hosts. With copies() or memory(), ask on a host'
          : 'has no storage, so nothing lists its keys. Give it the option storage',
      );
    return hosted?.options.storage ? hosted : { ...given, options: { ...options, storage } };
  }

  /** This and the next methods take the name of an entity that this node hosts. */
  async tasks(
    entity: string,
    { statuses, ...page }: Page & { readonly statuses: readonly Exclude<RunStatus, 'done'>[] },
  ): Promise<KeyWithTasks[]> {
    const definition = this.#definitionOf(entity);
    if (definition.options.state === undefined || statuses.length === 0) return [];
    const others = statuses.includes('running') || statuses.includes('waiting') ? OTHER_WORK : [];
    const terms = [...statuses, ...others].map((name) => taskTerm(entity, name));
    const source = this.#lister.matching(definition, page, { needs: 'any', terms });
    const isWanted = ({ status }: StoredTask): boolean => status !== 'done' && statuses.includes(status);
    return await fillPage(this.#host.system.logger, entity, source, {
      limit: page.limit,
      pick: (key, { lists: { tasks = [] } = {} }) => (tasks.some(isWanted) ? { key, tasks } : undefined),
    });
  }

  /** Returns at least `limit` failures, if there are so many. Undefined unless the index has all places. */
  async latestFailures(
    entity: string,
    limit: number,
  ): Promise<LatestFailures<{ readonly key: string; readonly task: StoredTask }> | undefined> {
    const index = indexOf(this.#definitionOf(entity).options.storage);
    if (index === undefined) return undefined;
    const terms = [taskTerm(entity, 'failed'), ...failureTermsOf(entity)];
    const counts = await index.count(terms, entity, true);
    const [total, rerunnable, others] = terms.map((term) =>
      counts.reduce((sum, one) => sum + (one.term === term ? one.count : 0), 0),
    ) as [number, number, number];
    if (total !== rerunnable + others) return undefined;
    if (total === 0) return { tasks: [], total, rerunnable };
    const bounds = startingWith(startOfFailures(entity));
    const { sorted } = await index.range({
      entity,
      ...bounds,
      reverse: true,
      limit,
      trusted: [],
      maxUntrusted: 0,
    });
    async function* source() {
      for (const some of inBatches(sorted, PARALLEL)) yield { keys: some.map(proposed) };
    }
    const read = await fillPage(this.#host.system.logger, entity, source(), {
      pick: (key, { lists }) => ({ key, failed: lists?.tasks?.filter(hasFailed) ?? [] }),
    });
    const byKey = new Map(read.map(({ key, failed }) => [key, failed]));
    const tasks = sorted.flatMap(({ key, sortKey }) =>
      (byKey.get(key) ?? []).flatMap((task) =>
        placeOfFailure(entity, key, task) === sortKey ? { key, task } : [],
      ),
    );
    return { tasks, total, rerunnable };
  }

  /** Counts the tasks in the shards of this node. A slow count is kept for a while. */
  async taskCounts(entity: string): Promise<Counted> {
    const counts: Counts = { running: 0, waiting: 0, stuck: 0 };
    if (this.#definitionOf(entity).options.state === undefined) return { counts };
    const { clock } = this.#host.system;
    const counting = this.#countings.get(entity) ?? {};
    this.#countings.set(entity, counting);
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
      const field = FIELDS[status];
      if (field !== undefined && count > 0 && owned.has(shard)) counts[field] = (counts[field] ?? 0) + count;
    }
    return { counts, countedMs: counting.countedMs };
  }

  /** Returns the last run of each task of a key, with only the steps that are in its head. */
  async tasksOf(entity: string, key: string): Promise<readonly StoredTask[]> {
    const definition = this.#definitionOf(entity);
    if (definition.options.state === undefined) return [];
    return (await this.scan.head(definition, key))?.lists?.tasks ?? [];
  }

  /** Like `Scan.look`. The key may be absent. */
  look<T>(
    entity: string,
    key: string,
    needs: Needs,
    work: (value: Value | undefined) => Promise<T>,
  ): Promise<T> {
    return this.scan.look(this.#definitionOf(entity), key, needs, work);
  }

  /** Loads a key with all its events, for tests. Tools use `look`, because a key may not fit into memory. */
  async read(entity: string, key: string): Promise<Envelope | undefined> {
    if (this.#definitionOf(entity).options.state === undefined) return undefined;
    return await this.look(
      entity,
      key,
      'lists',
      async (value) => value && (await withLists(value, Number.POSITIVE_INFINITY)),
    );
  }

  #definitionOf(entity: string): Definition {
    const hosted = this.#host.hosted.get(entity);
    if (hosted === undefined) throw wrongOption('entity', 'an entity that this node hosts', show(entity));
    return hosted.definition;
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
