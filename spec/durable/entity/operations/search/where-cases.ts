/** What `entityKeys()` and the search for tasks must find in every storage backend. */

import { expect, it, onTestFinished } from 'vitest';
import { type LogRecord, textOfLine } from '../../../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../../../src/core/platform/node/index.ts';
import type { Search } from '../../../../../src/durable/entity/operations/search/index.ts';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { stepsOf } from '../../../../../src/durable/storage/formats/stored-tasks.ts';
import {
  type AnyEntity,
  entity,
  memory,
  type Node,
  ReplyError,
  type StateOptions,
  type Storage,
  singleton,
  startNode,
  states,
} from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { readKey } from './read-key.ts';

type Value = string | number | bigint | boolean | Date | null | undefined;
export interface OrderState {
  status: string;
  customer: Value;
  note: string;
}

export const STATE: OrderState = { status: 'new', customer: null, note: '' };
export const counts = { setups: 0 };

export function orderWith(options: Partial<StateOptions<OrderState, 'status' | 'customer'>>) {
  return entity('order', { state: STATE, ...options }, (self) => {
    counts.setups += 1;
    return {
      set: (fields: Partial<OrderState>) => void Object.assign(self.state, fields),
      fail(status: string) {
        self.state.status = status;
        throw new ReplyError('undone');
      },
      remove: () => void self.remove(),
    };
  });
}

export const Order = orderWith({ index: ['status', 'customer'] });
export const WAITING = { where: { status: 'waiting' } } as const;

export const Job = entity('job', { state: { isReleased: false } }, (self) => {
  const taskNamed = (name: string) =>
    self.task(name, async ({ step, until }, how: string) => {
      for (let at = 0; at < (how === 'long' ? 40 : 1); at += 1) await step('count', () => {});
      if (how === 'stuck') throw new Error('a bug');
      if (how === 'failed') throw new ReplyError('refused');
      if (how === 'running')
        await step('hang', ({ signal }) => new Promise((end) => signal.addEventListener('abort', end)));
      await until('release', () => self.state.isReleased);
    });
  const tasks = { one: taskNamed('one'), two: taskNamed('two') };
  self.onAlarm(() => {});
  return {
    start: (name: 'one' | 'two', how: string) => tasks[name].start(how),
    status: (name: 'one' | 'two') => tasks[name].status,
    release: () => void Object.assign(self.state, { isReleased: true }),
    schedule: () => void self.alarm({ cron: '0 3 * * *', timeZone: 'Europe/Berlin' }, 'nightly'),
    remove: () => void self.remove(),
  };
});

const Chore = singleton('chore', { state: {} }, (self) => {
  const task = self.task('rest', async ({ sleep }) => await sleep('rest', 86_400_000));
  return { start: () => task.start(), status: () => task.status };
});

export const log: string[] = [];

/** Starts a node without peers. */
export async function startWith(storage: Storage, ...entities: AnyEntity[]): Promise<Node> {
  // Two lines depend on the time that has passed, and can follow any other: the moves of shards, and the end
  // of an indexing that took a second or more.
  const write = (record: LogRecord) =>
    void (/ moved from | are indexed, after /.test(record.message) || log.push(textOfLine(record)));
  const env = { ...platformEnv(), log: { write } };
  const node = await startNode({ entities, storage, epmd: { mode: 'off' }, env });
  onTestFinished(() => node.stop());
  return node;
}

export const searchOf = (node: Node): Search => runtimeOf(node).entities.search;

export async function setAll(node: Node, all: Record<string, Partial<OrderState>>): Promise<void> {
  await Promise.all(Object.entries(all).map(([key, fields]) => node.call(Order(key), 'set', fields)));
}

export async function runJob(node: Node, key: string, name: 'one' | 'two', how: string): Promise<void> {
  await node.call(Job(key), 'start', name, how);
  const status = how === 'long' ? 'waiting' : how;
  await expect.poll(() => node.call(Job(key), 'status', name), { interval: 5 }).toBe(status);
}

export interface Abilities {
  /** Whether states survive their node, and `states()` can change them. */
  readonly lasts?: boolean;
  /** Whether it keeps bigints and dates. */
  readonly isRich?: boolean;
}

export function whereCases(make: () => Storage, { lasts = true, isRich = true }: Abilities = {}): void {
  it('finds keys by one field and by several, right after each acknowledged write', async () => {
    const node = await startWith(
      make(),
      Order,
      entity('orders', { state: STATE, index: ['status'] }, () => ({})),
    );
    expect(await node.entityKeys(Order, WAITING)).toEqual([]);
    await setAll(node, {
      c: { status: 'waiting', customer: 'ada' },
      a: { status: 'waiting', customer: 'ben' },
      b: { status: 'shipped', customer: 'ada' },
      d: { customer: 'waiting' },
    });
    expect(await node.entityKeys(Order, WAITING)).toEqual(['a', 'c']);
    expect(await node.entityKeys(Order, { where: { status: 'waiting', customer: 'ada' } })).toEqual(['c']);
    await setAll(node, { a: { status: 'shipped' }, b: { status: 'waiting' }, c: { note: 'unindexed' } });
    await expect(node.call(Order('d'), 'fail', 'waiting')).rejects.toThrow('undone');
    expect(await node.entityKeys(Order, WAITING)).toEqual(['b', 'c']);
    // The idempotency keys of `c` stay.
    await node.call(Order('b'), 'remove');
    await node.client(Order('c'), { idempotencyKey: 'once' }).remove();
    await expect(node.client(Order('e'), { idempotencyKey: 'once' }).fail('waiting')).rejects.toThrow(
      'undone',
    );
    expect(await node.entityKeys(Order, WAITING)).toEqual([]);
    expect(await node.entityKeys(Order, { where: { status: 'new' } })).toEqual(['d']);
  });

  it('converts no value, and takes each string as text', async () => {
    const node = await startWith(make(), Order);
    const texts = ['1', 'true', 'null', '', 'a', 'A', 'a ', "'; --%", '\0', '\ufffd', 'x'.repeat(20_000)];
    const values = [...texts, 1, 0, 0.1, true, false, null, ...(isRich ? [1n, new Date(1)] : [])];
    await setAll(node, Object.fromEntries(values.map((customer, at) => [at, { status: 'set', customer }])));
    for (const [at, customer] of values.entries())
      expect(await node.entityKeys(Order, { where: { customer } })).toEqual([`${at}`]);
    await setAll(node, { 0: { customer: undefined }, 1: { customer: ['a'] as never } });
    expect(await node.entityKeys(Order, { where: { customer: null } })).toEqual(['0', '16']);
    expect(await node.entityKeys(Order, { where: { customer: 'a' } })).toEqual(['4']);
  });

  it('fills each page, and misses no key while those of earlier pages change', async () => {
    const node = await startWith(make(), Order);
    const keys = Array.from({ length: 45 }, (_, at) => `k${at}`).sort();
    const fieldsAt = (at: number) => ({ status: at % 2 ? 'waiting' : 'shipped', customer: at % 3 });
    await setAll(node, Object.fromEntries(keys.map((key, at) => [key, fieldsAt(at)])));
    expect(await node.entityKeys(Order, { limit: 2, after: 'k1' })).toEqual(['k10', 'k11']);
    const pages: (readonly string[])[] = [];
    do {
      const where = { status: 'waiting', customer: 0 };
      pages.push(await node.entityKeys(Order, { where, limit: 3, after: pages.at(-1)?.at(-1) }));
      for (const key of pages.at(-1)!) await node.call(Order(key), 'remove');
    } while (pages.at(-1)!.length === 3);
    expect(pages.map((page) => page.length)).toEqual([3, 3, 1]);
    expect(pages.flat()).toEqual(keys.filter((_, at) => at % 6 === 3));
  });

  it('pages through long and odd keys', async () => {
    const node = await startWith(make(), Order);
    const long = Array.from({ length: 3 }, (_, at) => `${'é'.repeat(3_000)}${at}`);
    const keys = [...long, '/', 'a/b', '"', '\0', '\uffff', '😀', ...(lasts ? ['\ud800'] : [])];
    await setAll(node, Object.fromEntries(keys.map((key) => [key, WAITING.where])));
    const found: string[] = [];
    for (const _ of [...keys, 'end'])
      found.push(...(await node.entityKeys(Order, { ...WAITING, limit: 1, after: found.at(-1) })));
    expect(found.sort()).toEqual(keys.sort());
  });

  it('finds tasks by their status, counts them, and reads their steps', async () => {
    const node = await startWith(make(), Job, Chore);
    const search = searchOf(node);
    const keysWith = async (...statuses: ('running' | 'waiting' | 'stuck' | 'failed')[]) =>
      (await search.tasks('job', { statuses })).map(({ key }) => key);
    expect(await keysWith('waiting')).toEqual([]);
    await Promise.all([
      runJob(node, 'a', 'one', 'waiting'),
      runJob(node, 'a', 'two', 'waiting'),
      runJob(node, 'b', 'one', 'stuck'),
      runJob(node, 'b', 'two', 'waiting'),
      runJob(node, 'c', 'one', 'failed'),
      runJob(node, 'd', 'one', 'running'),
      node.call(Chore(), 'start'),
    ]);
    expect((await search.taskCounts('job')).counts).toEqual({ running: 1, waiting: 3, stuck: 1 });
    expect(await keysWith('waiting', 'stuck')).toEqual(['a', 'b']);
    expect(await keysWith('failed', 'running')).toEqual(['c', 'd']);
    expect(
      await search.tasks('job', { statuses: ['waiting', 'failed'], after: 'a', limit: 1 }),
    ).toMatchObject([{ key: 'b', tasks: [{ status: 'stuck' }, { status: 'waiting' }] }]);
    expect((await readKey(search, 'job', 'a'))!.lists!.tasks![0]!.steps).toMatchObject([
      { name: 'count' },
      { name: 'release' },
    ]);
    expect(await readKey(search, 'job', 'none')).toBeUndefined();
    await expect.poll(() => node.call(Chore(), 'status')).toBe('waiting');
    expect(await search.tasks('chore', { statuses: ['waiting'] })).toMatchObject([{ key: '' }]);
    expect(await search.tasks('chore', { statuses: ['waiting'], after: '' })).toEqual([]);
    await Promise.all([
      node.call(Job('a'), 'release'),
      node.call(Job('b'), 'remove'),
      node.call(Job('d'), 'remove'),
    ]);
    await expect.poll(() => keysWith('waiting', 'stuck', 'running'), { interval: 5 }).toEqual([]);
  });

  if (!lasts) return;

  it('finds states from before the index, of older code and of put, and starts no key', async () => {
    const storage = make();
    const withOldCode = async (all: Record<string, Partial<OrderState>>): Promise<void> => {
      const old = await startWith(storage, orderWith({}));
      await setAll(old, all);
      await old.stop();
    };
    // It hosts nothing, like a script.
    const asker = await startWith(storage);
    const find = async (): Promise<readonly string[]> => {
      const host = await startWith(storage, Order);
      const { setups } = counts;
      const keys = await host.entityKeys(Order, WAITING);
      if (isRich) expect(await asker.entityKeys(Order, WAITING)).toEqual(keys);
      expect(counts.setups).toBe(setups);
      await host.stop();
      return keys;
    };
    await withOldCode({ a: { status: 'waiting' }, b: { status: 'shipped' } });
    expect(await find()).toEqual(['a']);
    await withOldCode({ a: { status: 'shipped' }, b: { status: 'waiting' }, c: { status: 'waiting' } });
    await states(storage).put('order/d', { status: 'waiting' });
    expect(await find()).toEqual(['b', 'c', 'd']);
    await states(storage).put('order/c', { status: 'shipped' });
    await states(storage).remove('order/d');
    expect(await find()).toEqual(['b']);
  });

  it('sees a state as its process would: with the defaults of today, and upgraded', async () => {
    const storage = make();
    const saved = states(storage);
    await saved.put('order/bare', { note: 'no status' });
    await saved.put('order/paid', { isPaid: true, status: 'old', customer: null });
    const find = async (options: Parameters<typeof orderWith>[0], status: string) => {
      const Code = orderWith({ index: ['status'], ...options });
      const node = await startWith(storage, Code);
      return await node.entityKeys(Code, { where: { status } }).finally(() => node.stop());
    };
    expect(await find({}, 'new')).toEqual(['bare']);
    expect(await find({ state: { ...STATE, status: 'draft' } }, 'new')).toEqual([]);
    const upgrade = (old: Partial<OrderState> & { isPaid?: boolean }) =>
      old.isPaid ? { ...old, status: 'paid' } : old;
    expect(await find({ version: 2, upgrade }, 'paid')).toEqual(['paid']);
    expect(await find({ version: 2, upgrade: (old) => ({ ...old, status: 'fixed' }) }, 'fixed')).toEqual([
      'bare',
      'paid',
    ]);
    // After a rollback.
    expect(await find({}, 'old')).toEqual(['paid']);
    const failing = (old: { isPaid?: boolean }) =>
      old.isPaid ? expect.unreachable('a bug') : { ...old, status: 'paid' };
    await expect(find({ version: 2, upgrade: failing }, 'paid')).rejects.toThrow(/order\/paid\b.*a bug/);
  });

  it('refuses to answer with older code than that of a state, which it would misread', async () => {
    const storage = make();
    const Renamed = entity(
      'order',
      { state: { phase: 'new' }, index: ['phase'], version: 2, upgrade: (old) => old },
      (self) => ({ set: (phase: string) => (self.state.phase = phase) }),
    );
    const newer = await startWith(storage, Renamed);
    await newer.client(Renamed('a')).set('waiting');
    await newer.stop();
    const node = await startWith(storage, Order);
    const error = /order\/a\b.*version 2.*version 1: update this node/;
    for (const query of [WAITING, { where: { status: 'new' } }]) {
      await expect(node.entityKeys(Order, query)).rejects.toThrow(error);
      await expect(node.entityStates(Order, query)).rejects.toThrow(error);
    }
    await expect(node.entityStates(Order)).rejects.toThrow(error);
    expect(await node.entityKeys(Order, { limit: 5 })).toEqual(['a']);
  });

  it('follows a function that upgrade calls after a reindex, which disturbs no running key', async () => {
    const storage = make();
    const saved = states(storage);
    // More than one page.
    const keys = Array.from({ length: indexOf(storage) ? 300 : 3 }, (_, at) => `k${at}`);
    const source = states(memory());
    for (const key of keys) await source.put(`order/${key}`, {});
    await source.copy(storage);
    let migrate = () => ({ status: 'wrong' });
    const Code = orderWith({ index: ['status'], version: 2, upgrade: () => migrate() });
    const node = await startWith(storage, Code, Job);
    await runJob(node, 'a', 'one', 'waiting');
    await setAll(node, { live: { status: 'own' } });
    const count = async (status: string) => (await node.entityKeys(Code, { where: { status } })).length;
    expect(await count('wrong')).toBe(keys.length);
    migrate = () => ({ status: 'right' });
    expect(await saved.reindex('order')).toBe(indexOf(storage) ? keys.length + 1 : 0);
    expect(await saved.reindex('job')).toBe(0);
    expect(await searchOf(node).tasks('job', { statuses: ['waiting'] })).toHaveLength(1);
    expect([await count('right'), await count('wrong'), await count('own')]).toEqual([keys.length, 0, 1]);
    expect((await indexOf(storage)?.signatures('order')) ?? []).not.toContain('');
    const { setups } = counts;
    await setAll(node, { live: { status: 'right' } });
    expect([counts.setups, await count('right')]).toEqual([setups, keys.length + 1]);
    await expect(saved.reindex('ordre')).rejects.toThrow('has no states of ordre');
  });

  it('keeps tasks and schedules through copy and put, and shows them', async () => {
    const [source, target] = [memory(), make()];
    const first = await startWith(source, Job);
    await runJob(first, 'a', 'one', 'long');
    await runJob(first, 'a', 'two', 'failed');
    await first.call(Job('a'), 'schedule');
    await first.stop();
    expect(await states(source).copy(target)).toMatchObject({ copied: 1, failed: [] });
    expect(await states(source).copy(target)).toMatchObject({ unchanged: 1 });
    await states(target).put('job/a', { isReleased: false, isPut: true });
    expect(await states(target).show('job/a')).toMatchObject({
      alarms: [{ name: 'nightly', cron: '0 3 * * *', timeZone: 'Europe/Berlin' }],
      tasks: [
        { name: 'one', status: 'waiting' },
        { name: 'two', status: 'failed', error: expect.stringContaining('refused') },
      ],
      feeds: [],
    });
    const next = await startWith(target, Job);
    expect(await searchOf(next).tasks('job', { statuses: ['waiting'] })).toMatchObject([{ key: 'a' }]);
    const { lists } = (await readKey(searchOf(next), 'job', 'a'))!;
    expect(stepsOf(lists!.tasks![0]!, lists!)).toHaveLength(41);
    await next.call(Job('a'), 'release');
    await expect.poll(() => next.call(Job('a'), 'status', 'one'), { interval: 5 }).toBe('done');
  });
}
