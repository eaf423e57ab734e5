/**
 * Finds, retries, cancels and reruns the tasks of a cluster, for `node.tasks()` and the tools.
 *
 * Any Beamish node says who hosts an entity and who owns a key. Any host reads the tasks of all keys from
 * the storage. Only the owner of a key changes one.
 *
 * `work.ts` has the kinds of rows. Only the owner of a key knows of a stuck alarm, of a step that waits for
 * its turn in a crash loop, and of the stuck sends of a removed key. Failed sends from SQL are in the
 * database, so any of its hosts lists and changes them, even those to an entity that no node hosts.
 * `findSends` adds such entities. Await it before you use `entities`, `pages` or `#hostsOf`.
 *
 * `#ask` calls `../../remote-functions.ts` by name, also on earlier releases. Make new arguments optional.
 */

import { messageOf, OptionsError } from '../../../core/errors.ts';
import { addressOf } from '../../../core/process/index.ts';
import { INBOX_TASK, type InboxCounts } from '../../storage/contract/inbox.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from '../key/task-commands.ts';
import { type Asker, askAny, askHost, checkKey, isLate, snapshotsAt } from './ask-hosts.ts';
import type { EntitiesSnapshot, EntityPlace, NodeAnswer } from './entity-view.ts';
import type { LatestFailures } from './search/index.ts';
import type { Details, RunRow, StepRow } from './task-details.ts';
import { addressText } from './task-text.ts';
import {
  type Commanded,
  commandedOf,
  type ListedStatus,
  type Run,
  type TaskCounts,
  type TaskRow,
  type Work,
  workOf,
} from './work.ts';

export type { Commanded, LatestFailures, ListedStatus, Run, RunRow, StepRow, TaskCommand, TaskCounts, Work };

export type Timeline = Work & Details;

export const STATUSES: readonly ListedStatus[] = ['stuck', 'running', 'waiting', 'failed'];
export const UNFINISHED: readonly ListedStatus[] = ['stuck', 'running', 'waiting'];

/** The most keys in one answer of a host. */
const PAGE_KEYS = 1_000;
/** `inParallel` has this many requests on their way. */
const PARALLEL = 16;
/** How often a command looks for the owner of a key that moves. */
const SEARCHES = 3;

interface PageQuery {
  /** Undefined: all entities. */
  readonly entity: string | undefined;
  readonly statuses: readonly ListedStatus[];
  /** `next` of the previous page. */
  readonly after: string | undefined;
  /** Counts keys, so that the tasks of a key with the same status are on one page. */
  readonly limit: number;
}

export interface TaskPage {
  /** The stuck ones come first. */
  readonly tasks: readonly Work[];
  /** Undefined on the last page. */
  readonly next: string | undefined;
  /** Entities that cannot be read. */
  readonly failed: readonly UnreadEntity[];
}

export interface UnreadEntity {
  readonly entity: string;
  readonly error: string;
  /** Set if a host has not answered within the asker's timeout. */
  readonly isLate?: true;
}

export function unreadEntity(entity: string, error: unknown): UnreadEntity {
  return { entity, error: messageOf(error), ...(isLate(error) && { isLate: true }) };
}

/** The tasks of one key in one part of the list, and the cursor of the page that follows them. */
interface ListedKey {
  readonly cursor: string;
  readonly rows: readonly Work[];
}

export interface TaskId {
  readonly entity: string;
  readonly key: string;
  readonly task: string;
}

/** The list is sorted by part, entity and key. `removed` has the stuck sends of removed keys. */
const PARTS = ['alarm', 'removed', 'stuck', 'other'] as const;

/** A place in the list. */
interface Cursor {
  readonly part: (typeof PARTS)[number];
  readonly entity: string;
  readonly key: string;
}

type Wanted = readonly ListedStatus[] | 'removed';

interface Hosts {
  /** Undefined if no node hosts the entity. */
  readonly isSingleton: boolean | undefined;
  /** Those on which the entity has the option `state`. */
  readonly nodes: string[];
  readonly withStuckAlarms: string[];
  readonly withStuckSends: string[];
  /** Set if the entity has `state` nowhere. Then `nodes` are hosts whose database has failed sends to it. */
  readonly hasOnlySends?: true;
}

const statusesIn = (part: Cursor['part'], statuses: readonly ListedStatus[]): ListedStatus[] =>
  statuses.filter((status) => (status === 'stuck') === (part !== 'other'));

const nodesOf = ({ nodes, withStuckAlarms }: Hosts): string[] => [...new Set([...nodes, ...withStuckAlarms])];

/** An object serves one command or request, because it asks only once who hosts what. */
export class ClusterTasks {
  readonly #asker: Asker;
  readonly #peer: string;
  readonly #hosts = new Map<string, Hosts>();
  /** The hosts, by the names of their entities. Those in one group have the same databases. */
  readonly #groups = new Map<string, string[]>();
  #sendsFound: Promise<unknown> | undefined;
  /** Nodes that have not said what they host. */
  readonly silent: readonly { readonly node: string; readonly error: string }[];

  /** @param peer - a Beamish node of the cluster */
  static async at(asker: Asker, peer: string): Promise<ClusterTasks> {
    return new ClusterTasks(asker, peer, await snapshotsAt(asker, peer, peer));
  }

  private constructor(asker: Asker, peer: string, answers: readonly NodeAnswer<EntitiesSnapshot>[]) {
    this.#asker = asker;
    this.#peer = peer;
    this.silent = answers.flatMap(({ node, error }) => (error === undefined ? [] : { node, error }));
    for (const { node, answer } of answers) {
      const names = Object.keys(answer?.hosted ?? {}).join();
      if (names !== '') this.#groups.set(names, [...(this.#groups.get(names) ?? []), node]);
      for (const [entity, numbers] of Object.entries(answer?.hosted ?? {})) {
        const { isSingleton, hasState, keysWithStuckAlarms, removedKeysWithStuckSends } = numbers;
        const { nodes = [], withStuckAlarms = [], withStuckSends = [] } = this.#hosts.get(entity) ?? {};
        if (hasState) nodes.push(node);
        if (keysWithStuckAlarms) withStuckAlarms.push(node);
        if (removedKeysWithStuckSends) withStuckSends.push(node);
        this.#hosts.set(entity, { isSingleton, nodes, withStuckAlarms, withStuckSends });
      }
    }
  }

  /**
   * Adds the entities that have only failed sends from SQL, for example because of a typo in their name.
   * @param entity - the only one that matters. If it has hosts with `state`, no database is asked
   */
  async findSends(entity?: string): Promise<void> {
    if (entity !== undefined && this.#hosts.get(entity)?.nodes.length) return;
    const add = async (node: string): Promise<void> => {
      for (const name of await this.#ask<string[]>(node, 'sendEntities', [])) {
        const { isSingleton, nodes = [], withStuckAlarms = [] } = this.#hosts.get(name) ?? {};
        const hosts = { isSingleton, nodes: [node], withStuckAlarms, withStuckSends: [] };
        if (nodes.length === 0) this.#hosts.set(name, { ...hosts, hasOnlySends: true });
      }
    };
    // The list of a host's own entities reports a failing database.
    this.#sendsFound ??= Promise.allSettled(Array.from(this.#groups.values(), (nodes) => askAny(nodes, add)));
    await this.#sendsFound;
  }

  /** Counts the held-back sends from SQL. That is costly, so a cheap question goes first. */
  async heldBack(entity?: string): Promise<{ readonly entity: string; readonly sends: number }[]> {
    const ask = async <T>(nodes: readonly string[], fn: string): Promise<T[]> =>
      (await Promise.all(nodes.map((node) => this.#ask<T[]>(node, fn, []).catch((): T[] => [])))).flat();
    const hosts = [...this.#groups.values()].flat();
    if ((await ask<string>(hosts, 'sendEntities')).every((name) => name !== (entity ?? name))) return [];
    return (await ask<InboxCounts>(hosts, 'taskCounts')).flatMap(({ entity: name, heldBack: sends }) =>
      sends && name === (entity ?? name) ? { entity: name, sends } : [],
    );
  }

  /** The entities that can have tasks. */
  get entities(): string[] {
    return [...this.#hosts].flatMap(([entity, hosts]) => (nodesOf(hosts).length > 0 ? entity : [])).sort();
  }

  /** Whether the text names an entity that is no singleton. */
  hasKeys(entity: string): boolean {
    return this.#hosts.get(entity)?.isSingleton === false;
  }

  /** @throws Error if the entity can have no tasks */
  #hostsOf(entity: string): Hosts {
    const hosts = this.#hosts.get(entity);
    if (hosts !== undefined && nodesOf(hosts).length > 0) return hosts;
    const why =
      hosts === undefined
        ? `no connected node has ${entity} in its option entities`
        : `${entity} has no tasks, because it has the option state on none of its hosts`;
    throw new Error(`${why}; entities that can have tasks: ${this.entities.join(', ') || 'none'}`);
  }

  async list(query: PageQuery): Promise<TaskPage> {
    const { keys, failed } = await this.listKeys(query);
    const page = keys.slice(0, query.limit);
    const next = keys.length > page.length ? page.at(-1)!.cursor : undefined;
    return { tasks: page.flatMap(({ rows }) => rows), next, failed };
  }

  /** Returns more keys than `limit` if there is a further page. */
  async listKeys(query: PageQuery): Promise<{ keys: ListedKey[] } & Pick<TaskPage, 'failed'>> {
    const { entity, statuses, after, limit } = query;
    await this.findSends(entity);
    if (entity !== undefined) this.#hostsOf(entity);
    const from = after === undefined ? undefined : cursorOf(after);
    const found: ListedKey[] = [];
    const failed = new Map<string, UnreadEntity>();
    for (const part of PARTS.slice(PARTS.indexOf(from?.part ?? 'alarm'))) {
      const wanted = statusesIn(part, statuses);
      const start = from?.part === part ? from : undefined;
      for (const name of entity === undefined ? this.entities : [entity]) {
        if (wanted.length === 0 || found.length > limit || failed.has(name)) continue;
        if (start !== undefined && name < start.entity) continue;
        const last = name === start?.entity ? start.key : undefined;
        try {
          const pages =
            part === 'alarm'
              ? [await this.#stuckAlarms(name, last)]
              : this.pages(name, part === 'removed' ? part : wanted, last, limit + 1 - found.length);
          for await (const page of pages)
            for (const rows of page)
              found.push({ cursor: cursorText({ part, entity: name, key: rows[0]!.key }), rows });
        } catch (error) {
          failed.set(name, unreadEntity(name, error));
        }
      }
    }
    return { keys: found, failed: [...failed.values()] };
  }

  /** Returns the rows that the key of a cursor has now. */
  async rowsAt(cursor: string, statuses: readonly ListedStatus[]): Promise<Work[]> {
    const { part, ...id } = cursorOf(cursor);
    const wanted: readonly string[] = statusesIn(part, statuses);
    return (await this.allTimelines(addressText(id), 0))
      .filter(({ status, kind }) => wanted.includes(status) && (kind === 'alarm') === (part === 'alarm'))
      .map(({ args: _args, steps: _steps, endedRuns: _runs, ...row }) => row);
  }

  /** Returns one list for each key. They are few, because each has cost five OS processes. */
  async #stuckAlarms(entity: string, after?: string): Promise<Work[][]> {
    const ask = (node: string): Promise<TaskRow[]> => this.#ask(node, 'stuckAlarms', [entity]);
    const rows = (await Promise.all(this.#hostsOf(entity).withStuckAlarms.map(ask))).flat().map(workOf);
    const keys = [...new Set(rows.map(({ key }) => key))].filter((key) => after === undefined || key > after);
    return keys.sort().map((key) => rows.filter((row) => row.key === key));
  }

  /** @param place - the arguments `limit` and `after` */
  async #stuckSends(entity: string, place: readonly unknown[]): Promise<TaskRow[][]> {
    const ask = (node: string): Promise<TaskRow[][]> => this.#ask(node, 'stuckSends', [entity, ...place]);
    const lists = (await Promise.all(this.#hostsOf(entity).withStuckSends.map(ask))).flat();
    // Two hosts know a key that has just moved.
    const byKey = new Map(lists.map((rows) => [rows[0]!.key, rows]));
    return [...byKey.keys()].sort().map((key) => byKey.get(key)!);
  }

  /** Yields up to `most` keys after the key `first`, in pages. A page has one list of tasks for each key. */
  async *pages(entity: string, wanted: Wanted, first: string | undefined, most: number) {
    const { nodes, isSingleton } = this.#hostsOf(entity);
    if (nodes.length === 0) return;
    let after = first;
    // Nothing comes after the only key of a singleton.
    for (let left = most; left > 0 && !(isSingleton && after === ''); left -= PAGE_KEYS) {
      const limit = Math.min(left, PAGE_KEYS);
      const place = [limit, ...(after === undefined ? [] : [after])];
      const page =
        wanted === 'removed'
          ? (await this.#stuckSends(entity, place)).slice(0, limit)
          : await this.#read<TaskRow[][]>(entity, 'tasks', [wanted, ...place]);
      yield (await this.#withQueued(entity, page)).map((rows) => rows.map(workOf));
      if (page.length < limit) return;
      after = page.at(-1)![0]!.key;
    }
  }

  /** Undefined if only `pages` can tell, as without an index, or with a host of an earlier release. */
  async latestFailures(entity: string, limit: number): Promise<LatestFailures<Run> | undefined> {
    try {
      const found = await this.#read<LatestFailures<TaskRow> | undefined>(entity, 'latestFailures', [limit]);
      return found && { ...found, tasks: found.tasks.map(workOf).filter((work) => work.kind === 'run') };
    } catch (error) {
      // A slow storage is not asked twice.
      if (isLate(error)) throw error;
      return undefined;
    }
  }

  /** Adds `isQueued`, which only owners know. A host that does not answer leaves its tasks without it. */
  async #withQueued<Row extends TaskRow>(entity: string, lists: Row[][]): Promise<Row[][]> {
    const keys = lists.flatMap((rows) => rows.find(({ status }) => status === 'running')?.key ?? []);
    if (keys.length === 0) return lists;
    const ask = (node: string) => this.#ask<string[][]>(node, 'queuedTasks', [entity, keys]).catch(() => []);
    const answers = await Promise.all(this.#hostsOf(entity).nodes.map(ask));
    const queued = new Set(answers.flat().map((id) => JSON.stringify(id)));
    return lists.map((rows) =>
      rows.map((row) => (queued.has(JSON.stringify([row.key, row.task])) ? { ...row, isQueued: true } : row)),
    );
  }

  /**
   * Returns the tasks of a key with their latest `limit` steps.
   * @param address - `order/42`, or the name of a singleton
   * @param task - undefined for all
   * @throws Error if there is none
   */
  async timelines(address: string, task: string | undefined, limit: number): Promise<Timeline[]> {
    const all = await this.allTimelines(address, limit);
    const found = all.filter((one) => task === undefined || one.task === task);
    if (found.length > 0) return found;
    throw new Error(
      all.length === 0
        ? `${address} has no tasks`
        : `${address} has no task ${task}; its tasks: ${all.map((one) => one.task).join(', ')}`,
    );
  }

  async allTimelines(address: string, limit: number): Promise<Timeline[]> {
    const { entity, key } = addressOf(address);
    await this.findSends(entity);
    const { isSingleton = key === '', nodes } = this.#hostsOf(entity);
    const read =
      nodes.length === 0
        ? []
        : await this.#read<(TaskRow & Details)[]>(entity, 'taskTimelines', [key, limit]);
    const all = (await this.#withQueued(entity, [read])).flat().map(workOf) as Timeline[];
    // A send from SQL can have a key that its entity cannot have, and an operator must be able to drop it.
    if (!all.some((one) => one.kind === 'sends' && one.source === 'sql')) checkKey(entity, key, isSingleton);
    for (const row of (await this.#stuckAlarms(entity)).flat())
      if (row.key === key) all.push({ ...row, run: '', args: undefined, stepCount: 0, steps: [] });
    return all;
  }

  /** Resolves when the change is durable. With the `run` of a `Timeline`, no other run or send is changed. */
  async command(id: TaskId, command: TaskCommand, run?: string): Promise<Commanded> {
    const more = [command, ...(run === undefined ? [] : [run])];
    return commandedOf(id.task, await this.#askOwner<TaskCommanded>(id, 'commandTask', more));
  }

  /** Resolves when the new run is durable. */
  rerun(id: TaskId, { run, isForced, seen }: Rerun): Promise<RerunOutcome> {
    const more = run === undefined ? [] : seen === undefined ? [run] : [run, seen];
    return this.#askOwner(id, 'rerunTask', [isForced, ...more]);
  }

  /** Says what a rerun would do, and changes nothing. Only the owner knows the task's options. */
  describeRerun(id: TaskId, run: string): Promise<RerunOutcome> {
    return this.#askOwner(id, 'describeRerun', [run]);
  }

  /** A host answers undefined if it does not own the key. Only then is it safe to ask again. */
  async #askOwner<T>({ entity, key, task }: TaskId, fn: string, more: readonly unknown[]): Promise<T> {
    await this.findSends(entity);
    const hosts = this.#hostsOf(entity);
    const nodes = nodesOf(hosts);
    const cannot = (why: string, options?: ErrorOptions): Error =>
      new Error(`${addressText({ entity, key })} was not changed: ${why}`, options);
    for (let search = 0; search < SEARCHES; search += 1) {
      const { node, unavailable } =
        hosts.hasOnlySends && task === INBOX_TASK
          ? { node: nodes[0], unavailable: undefined }
          : await this.#ask<EntityPlace>(this.#peer, 'locate', [entity, key]);
      if (node === undefined || unavailable !== undefined) throw cannot(`${unavailable}`);
      if (!nodes.includes(node)) throw cannot(`its owner ${node} runs older code without tasks. Update it`);
      const args = [entity, key, task, ...more];
      // `locate` does not know the escapes of `TaskView`. A host that does not own the key changes nothing.
      for (const host of key.includes('\ufffd') ? nodes : [node]) {
        const result = await this.#ask<T | undefined>(host, fn, args).catch((cause) => {
          if (fn === 'describeRerun')
            throw cannot(`${host} cannot describe the rerun: ${messageOf(cause)}`, { cause });
          const text = `${addressText({ entity, key })} may or may not have changed: ${messageOf(cause)}`;
          throw new Error(text, { cause });
        });
        if (result !== undefined) return result;
      }
    }
    throw cannot('it moves to another node. Try again');
  }

  /** Yields pages of the stuck work of one task or all, each once, even if it is retried and stuck again. */
  async *stuck(entity: string, task: string | undefined): AsyncGenerator<Work[]> {
    const chosen = (rows: Work[]): Work[] => {
      if (task !== undefined) return rows.filter((row) => row.task === task);
      // A retry of `outbox:*` includes the sends that have their own rows.
      if (rows.every(({ kind }) => kind !== 'other sends')) return rows;
      return rows.filter((row) => row.kind !== 'sends' || row.source === 'sql');
    };
    await this.findSends(entity);
    yield (await this.#stuckAlarms(entity)).flatMap(chosen);
    for (const wanted of ['removed', ['stuck']] as const)
      for await (const page of this.pages(entity, wanted, undefined, Number.POSITIVE_INFINITY))
        yield page.flatMap(chosen);
  }

  #read<T>(entity: string, fn: string, args: readonly unknown[]): Promise<T> {
    return askAny(this.#hostsOf(entity).nodes, (node) => this.#ask<T>(node, fn, [entity, ...args]));
  }

  #ask<T>(peer: string, fn: string, args: readonly unknown[]): Promise<T> {
    return askHost(this.#asker, peer, fn, args);
  }
}

export async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const shared = items.values();
  const worker = async (): Promise<void> => {
    for (const item of shared) await work(item);
  };
  await Promise.all(Array.from({ length: PARALLEL }, worker));
}

/** The text needs no quotes in a shell. It must have no `#`, after which `task-rows.ts` adds a task. */
function cursorText({ part, entity, key }: Cursor): string {
  const escaped = (text: string): string =>
    encodeURIComponent(text).replace(/[!'()*~]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`);
  return `${part}:${escaped(entity)}/${escaped(key)}`;
}

/** @throws OptionsError */
export function cursorOf(text: string): Cursor {
  const [, name, entity = '', key = ''] = /^(\w+):([^/]+)\/(.*)$/s.exec(text) ?? [];
  const part = PARTS.find((one) => one === name);
  try {
    if (part !== undefined) return { part, entity: decodeURIComponent(entity), key: decodeURIComponent(key) };
  } catch {}
  const got = JSON.stringify(text);
  throw new OptionsError(
    'after',
    `after needs the value from the previous page, such as stuck:order/42, got ${got}`,
  );
}
