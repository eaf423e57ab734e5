import { checkBoolean, checkOneOf, checkText } from '../../../core/checks.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { snapshotsAt } from '../../../durable/entity/operations/ask-hosts.ts';
import { ClusterTasks } from '../../../durable/entity/operations/cluster-tasks.ts';
import type { KeysPage } from '../../../durable/entity/operations/entity-view.ts';
import type { EntityPlace } from '../../../index.ts';
import { addressOf } from '../../inspect/actions.ts';
import { askStored, type EntryPage, type Question, type StoredKey } from '../../inspect/hosts.ts';
import type { Inspector } from '../../inspect/index.ts';
import { type LimiterList, listLimiters, switchLimiter } from '../../inspect/limiters.ts';
import type { Wish } from './actions.ts';
import { entityList, problemOf } from './lists.ts';
import type { EntityList, FoundKey, FoundKeys, KeyDetails, KeyList } from './messages.ts';
import { quoted } from './tasks.ts';

const KEYS = 100;
const LIMITER_KEYS = 20;
/** The search returns at most this many keys per entity, because the page shows other results below them. */
const FOUND_KEYS = 20;
/** We read more keys of each entity than we return, because those that run are left out. */
const READ_KEYS = 500;
/** To find a process of an entity, we read at most this many processes. */
const MAX_PROCESSES = 1_000;

/** Answers the questions of the page about entities. It asks one Beamish node, which asks the others. */
export class EntityQuestions {
  readonly #inspector: Inspector;
  readonly #members: () => Promise<readonly string[]>;
  readonly #methods = new Map<string, readonly string[]>();

  /** @param members - returns the names of all nodes of the cluster */
  constructor(inspector: Inspector, members: () => Promise<readonly string[]>) {
    this.#inspector = inspector;
    this.#members = members;
  }

  async list(): Promise<EntityList> {
    const answers = await snapshotsAt(this.#inspector, await this.#peer());
    return { ...entityList(answers), problem: problemOf('Entities and running keys', answers) };
  }

  keys(entity: string, after: string): Promise<KeyList> {
    return this.#keys(entity, after, KEYS, '');
  }

  async #keys(entity: string, after: string, limit: number, search: string): Promise<KeyList> {
    const { failed, ...page } = await this.#ask<KeysPage>('entityKeys', entity, after, limit, search);
    return { ...page, problem: problemOf('Keys', failed) };
  }

  /** @param text - an entity and a key: `room/42` */
  async locate(text: string): Promise<FoundKey> {
    const { entity, key } = addressOf(text);
    const { node, isRunning, unavailable } = await this.#ask<EntityPlace>('locate', entity, key);
    return { entity, key, node, isRunning, problem: unavailable };
  }

  /**
   * Returns the names of an entity's methods. Only a process knows them, so we ask any process of this
   * entity.
   * @returns an empty list if none has run since the page was opened
   */
  async methods(entity: string): Promise<readonly string[]> {
    const known = this.#methods.get(entity);
    if (known !== undefined) return known;
    const { entities } = await this.list();
    const host = entities
      .find(({ name }) => name === entity)
      ?.hosts.find(({ runningKeys }) => runningKeys > 0)?.node;
    if (host === undefined) return [];
    const { rows } = await this.#inspector.processes(host, false, '', MAX_PROCESSES);
    const one = rows.find(({ actor }) => addressOf(actor).entity === entity);
    const { methods = [] } = one === undefined ? {} : await this.#inspector.process(host, one.pid);
    if (methods.length > 0) this.#methods.set(entity, methods);
    return methods;
  }

  /**
   * Finds the entities that have exactly this key, running or stored. This lists no keys, so it is fast with
   * any number of them. A whole address is always found, because a person may want to call a new key.
   */
  async exact(text: string): Promise<FoundKeys> {
    const wanted = (await this.#wanted(text)).filter(({ part }) => part !== '');
    const found = wanted.map(async ({ entity, part }) => {
      const address = `${entity}/${part}`;
      const key = await this.locate(address);
      return key.isRunning || address === text || (await this.#isStored(address)) ? [key] : [];
    });
    return { keys: (await Promise.all(found)).flat(), hasMore: false };
  }

  /** Returns false if the storage fails. The search for parts of keys reports that. */
  async #isStored(address: string): Promise<boolean> {
    const stored = askStored<StoredKey | string>(this.#inspector, await this.#peer(), address, 'storedKey');
    return await stored.then(
      (one) => typeof one !== 'string' && one.state !== undefined,
      () => false,
    );
  }

  /**
   * Finds keys that have a saved state and no process, and contain the text. The search for processes finds
   * the others.
   */
  async search(text: string): Promise<FoundKeys> {
    const pages = await Promise.all(
      (await this.#wanted(text)).map(async ({ entity, part }) => {
        const { keys, hasMore, problem } = await this.#keys(entity, '', READ_KEYS, part);
        const asleep = keys.flatMap(({ key, node }) =>
          node === undefined ? [{ entity, key, isRunning: false }] : [],
        );
        return { keys: asleep.slice(0, FOUND_KEYS), hasMore: hasMore || asleep.length > FOUND_KEYS, problem };
      }),
    );
    return {
      keys: pages.flatMap(({ keys }) => keys),
      hasMore: pages.some(({ hasMore }) => hasMore),
      problem: pages.find(({ problem }) => problem)?.problem,
    };
  }

  /** The text is a part of a key, or an entity and a part of its key: `room/4`. */
  async #wanted(text: string): Promise<readonly { readonly entity: string; readonly part: string }[]> {
    const inspector = this.#inspector;
    if ((await this.#members()).every((name) => inspector.isErlang(name))) return [];
    const { entities } = await this.list();
    const names = entities.filter(({ isSingleton }) => !isSingleton).map(({ name }) => name);
    const { entity, key } = addressOf(text);
    return names.includes(entity) && text.includes('/')
      ? [{ entity, part: key }]
      : names.map((name) => ({ entity: name, part: text }));
  }

  /** What the page asks about stored keys. `key` is an address. */
  stored(clock: Clock): Readonly<Record<string, (query: URLSearchParams) => Promise<unknown>>> {
    const ask = async <T>(...question: Question): Promise<T> =>
      await askStored<T>(this.#inspector, await this.#peer(), ...question);
    const text = (query: URLSearchParams, name: string): string => query.get(name) ?? '';
    return {
      key: async (query): Promise<KeyDetails | string> => {
        const { entity, key } = addressOf(text(query, 'key'));
        const [stored, { failingAlarms = [] }] = await Promise.all([
          ask<StoredKey | string>(text(query, 'key'), 'storedKey'),
          this.#ask<EntityPlace>('locate', entity, key),
        ]);
        return typeof stored === 'string' ? stored : { ...stored, failingAlarms, atMs: clock.wallMs() };
      },
      entries: async (query): Promise<EntryPage> => {
        const name = text(query, 'name');
        const from = text(query, 'from');
        const after = text(query, 'after');
        const kind = checkOneOf('kind', text(query, 'kind'), ['outbox', 'queue', 'table', 'feed']);
        const isCounted = text(query, 'count') === 'true';
        return await ask(text(query, 'key'), 'keyEntries', { kind, name, from, after, isCounted });
      },
      indexes: (query) => ask({ entity: text(query, 'entity') }, 'indexes'),
      'indexed-keys': async (query) =>
        await ask({ entity: text(query, 'entity') }, 'indexedKeys', JSON.parse(text(query, 'query'))),
    };
  }

  async tasks(): Promise<ClusterTasks> {
    return await ClusterTasks.at(this.#inspector, await this.#peer());
  }

  async limiters(): Promise<LimiterList> {
    return await listLimiters(this.#inspector, await this.#peer(), '', LIMITER_KEYS);
  }

  async pauseLimiter({ key, pause }: Wish, log: (line: string) => void): Promise<object> {
    const address = checkText('key', key as string, 'a limiter and its key');
    const method = checkBoolean('pause', pause as boolean) ? 'pause' : 'resume';
    log(`${method}s the limiter ${quoted(address)}`);
    await switchLimiter(this.#inspector, await this.#peer(), address, method);
    return {};
  }

  async #ask<T>(fn: string, ...args: readonly unknown[]): Promise<T> {
    const { node, timeoutMs } = this.#inspector;
    return await node.rpc<T>(await this.#peer(), 'beamish', fn, args, { timeout: timeoutMs });
  }

  async #peer(): Promise<string> {
    const peer = (await this.#members()).find((name) => !this.#inspector.isErlang(name));
    if (peer === undefined) throw new Error('this cluster has only Erlang nodes, which have no entities');
    return peer;
  }
}
