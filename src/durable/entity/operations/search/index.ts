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
 * the page is full. `ordered.ts` proposes the keys for `entityStates()`, with sort keys instead of terms.
 */

import { show, wrongOption } from '../../../../core/checks.ts';
import { OptionsError } from '../../../../core/errors.ts';
import { indexOf, inspectionOf, isCopies } from '../../../storage/contract/abilities.ts';
import { FIELD_RECORDS } from '../../../storage/contract/reserved-keys/field-records.ts';
import { startingWith } from '../../../storage/formats/key-order.ts';
import { inBatches } from '../../../storage/formats/sorted-keys.ts';
import type { RunStatus, StoredTask } from '../../../storage/formats/stored-tasks.ts';
import { OTHER_WORK, taskTerm } from '../../../storage/formats/task-terms.ts';
import { type AnyEntity, type Definition, definitionOf, type StateRow } from '../../key/definition.ts';
import { checkQuery, type OrderedQuery, type Page, type Query } from '../../key/index-checks.ts';
import { failureTermsOf, hasFailed, sortKeyOfFailure, startOfFailures } from '../../key/indexed-failures.ts';
import { fieldsOf, matches } from '../../key/indexed-fields.ts';
import { fieldSetOf, recordIn, refusalOf, suspectsOf } from '../../state/declared-fields.ts';
import type { EntityView } from '../entity-view.ts';
import type { Host } from '../host.ts';
import type { Needs, Value } from '../stored-value.ts';
import { Indexer } from './indexer.ts';
import { Lister, PARALLEL, proposed, type Terms } from './lister.ts';
import { OrderedSearch } from './ordered.ts';
import { fillPage } from './pager.ts';
import { Scan } from './scan.ts';
import { type Counted, TaskCounter } from './task-counter.ts';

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

/** In a user's query, `after: null` asks for the first page. */
type Given<Q extends Page> = Omit<Q, 'after'> & { readonly after?: string | null | undefined };

const withoutNull = <Q extends Page>(query: Given<Q>): Q =>
  (query?.after === null ? { ...query, after: undefined } : query) as Q;

export class Search {
  readonly scan: Scan;
  readonly indexer: Indexer;
  readonly #host: Host;
  readonly #lister: Lister;
  readonly #checked = new WeakSet<AnyEntity>();
  readonly #counter: TaskCounter;

  constructor(host: Host, view: EntityView) {
    this.#host = host;
    this.scan = new Scan(host, view);
    this.indexer = new Indexer(host);
    this.#lister = new Lister(host, this.scan);
    this.#counter = new TaskCounter(host, this.#lister);
  }

  /** `node.entityKeys()`. */
  async entityKeys(entity: AnyEntity, given: Given<Query> = {}): Promise<readonly string[]> {
    const query = withoutNull<Query>(given);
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
      isQuery: true,
      known: (one) => (one.matches || names.length === 0 ? { key: one.key } : undefined),
      pick: (key, stored) => (matches(fieldsOf(definition).loaded(key, stored), where) ? { key } : undefined),
    });
    return rows.map(({ key }) => key);
  }

  /** `node.entityStates()`. */
  async entityStates(entity: AnyEntity, query: Given<OrderedQuery> = {}): Promise<readonly StateRow[]> {
    const definition = this.#withStorage('entityStates', entity);
    if (this.#isUnchecked(entity)) await this.#checkFields(entity, definition);
    return await this.states(definition, withoutNull<OrderedQuery>(query), true);
  }

  /** @param isQuery - false for the dashboard, which leaves out the keys that cannot start */
  states(definition: Definition, query: OrderedQuery, isQuery = false): Promise<readonly StateRow[]> {
    const search = new OrderedSearch(definition, query, this.#host.system.logger);
    return search.run(this.indexer, this.#lister, isQuery);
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
    const storage = options.storage!;
    if (options.state !== undefined && inspectionOf(storage) !== undefined && !isCopies(storage)) {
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
    const definition = this.definitionOf(entity);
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

  /** Returns at least `limit` failures, if there are so many. Undefined unless the index has them all. */
  async latestFailures(
    entity: string,
    limit: number,
  ): Promise<LatestFailures<{ readonly key: string; readonly task: StoredTask }> | undefined> {
    const index = indexOf(this.definitionOf(entity).options.storage);
    if (index === undefined) return undefined;
    const terms = [taskTerm(entity, 'failed'), ...failureTermsOf(entity)];
    const counts = await index.count(terms, entity, true);
    const [total, rerunnable, others] = terms.map((term) =>
      counts.reduce((sum, one) => sum + (one.term === term ? one.count : 0), 0),
    ) as [number, number, number];
    if (total !== rerunnable + others) return undefined;
    if (total === 0) return { tasks: [], total, rerunnable };
    const bounds = startingWith(startOfFailures(entity));
    const query = { entity, ...bounds, reverse: true, limit, trusted: [], maxUntrusted: 0 };
    const { sorted } = await index.range(query);
    async function* source() {
      for (const some of inBatches(sorted, PARALLEL)) yield { keys: some.map(proposed) };
    }
    const read = await fillPage(this.#host.system.logger, entity, source(), {
      pick: (key, { lists }) => ({ key, failed: lists?.tasks?.filter(hasFailed) ?? [] }),
    });
    const byKey = new Map(read.map(({ key, failed }) => [key, failed]));
    const tasks = sorted.flatMap(({ key, sortKey }) =>
      (byKey.get(key) ?? []).flatMap((task) =>
        sortKeyOfFailure(entity, key, task) === sortKey ? { key, task } : [],
      ),
    );
    return { tasks, total, rerunnable };
  }

  async taskCounts(entity: string): Promise<Counted> {
    return await this.#counter.count(this.definitionOf(entity));
  }

  /** Returns the last run of each task of a key, with only the steps that are in its head. */
  async tasksOf(entity: string, key: string): Promise<readonly StoredTask[]> {
    const definition = this.definitionOf(entity);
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
    return this.scan.look(this.definitionOf(entity), key, needs, work);
  }

  definitionOf(entity: string): Definition {
    const hosted = this.#host.hosted.get(entity);
    if (hosted === undefined) throw wrongOption('entity', 'an entity that this node hosts', show(entity));
    return hosted.definition;
  }
}
