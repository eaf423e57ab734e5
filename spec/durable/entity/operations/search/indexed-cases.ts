/** What `sqlite()` and `postgres()` must do beyond `ordered-cases.ts`: read little, and keep their index. */
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { byCodePoint, byUnit } from '../../../../../src/durable/storage/formats/sorted-keys.ts';
import { entity, ReplyError, type Storage, states } from '../../../../../src/index.ts';
import { ClusterTasks, findFailures } from '../../../../../src/tools/inspect/tasks.ts';
import { runs } from '../../../../support/seeds.ts';
import { Item, itemWith, keysOf, OPEN, openAt, setItems, textOf } from './ordered-cases.ts';
import { log, searchOf, startWith } from './where-cases.ts';

/** Writes as code without an index does. */
export async function putAll(storage: Storage, all: Record<string, unknown>, name = 'item'): Promise<void> {
  const put = async (key: string, state: unknown) =>
    storage.save(key, state, (await storage.open(key)).token, { shard: 0, alarm: undefined });
  await Promise.all(Object.entries(all).map(([key, state]) => put(`${name}/${key}`, state)));
}

export const manyItems = (count: number) =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => [`k${at}`, { status: 'open', at, owner: at % 100 }]),
  );

const paymentWith = (options = {}) =>
  entity('payment', { state: { cents: 0 }, ...options }, (self) => {
    const body = async ({ step }, fails) => {
      await step('charge', () => {
        if (fails) throw new ReplyError('declined');
      });
    };
    const tasks = { pay: self.task('pay', body, { keepInput: true }), tip: self.task('tip', body) };
    return { run: (name, fails) => tasks[name].run(fails), remove: () => void self.remove() };
  });

export function indexedCases(make: () => Storage): void {
  it('lists the latest failures without a read of the others, also after a change of the index', async () => {
    const storage = make();
    let Payment = paymentWith();
    let node = await startWith(storage, Payment);
    const run = (key: string, name: string, fails = true) =>
      node.call(Payment(key), 'run', name, fails).catch(() => {});
    const scans = vi.spyOn(ClusterTasks.prototype, 'pages');
    onTestFinished(() => scans.mockRestore());
    const check = async (scanCount = 0) => {
      const cluster = await ClusterTasks.at({ node, timeoutMs: 30_000 }, node.name);
      const scanned = await findFailures(cluster, 'payment', { match: 'declined' }, 3);
      scans.mockClear();
      expect(await findFailures(cluster, 'payment', {}, 3)).toEqual(scanned);
      expect(scans).toHaveBeenCalledTimes(scanCount);
      return [scanned.tasks.map(({ key, task }) => `${key} ${task}`), scanned.total, scanned.rerunnable];
    };
    expect(await check()).toEqual([[], 0, 0]);
    for (const one of ['b tip', 'c pay', 'e pay', 'a pay', 'd pay', 'b pay', 'a tip']) {
      await run(...(one.split(' ') as [string, string]));
      const failedMs = Date.now();
      await expect.poll(() => Date.now(), { interval: 1 }).toBeGreaterThan(failedMs + 1);
    }
    await run('d', 'pay', false);
    await node.call(Payment('e'), 'remove');
    const latest = [['a tip', 'b pay', 'a pay'], 5, 3];
    expect(await check()).toEqual(latest);

    await node.stop();
    Payment = paymentWith({ index: ['cents'] });
    node = await startWith(storage, Payment);
    expect(await node.entityKeys(Payment, { where: { cents: 0 } })).toHaveLength(4);
    expect(await check()).toEqual(latest);
    await states(storage).reindex('payment');
    expect(await check()).toEqual(latest);
    // This write, like those of older code, gives the failures no places.
    await node.stop();
    await states(storage).put('payment/a', { cents: 1 });
    node = await startWith(storage, Payment);
    expect(await check(1)).toEqual(latest);
  });

  it('pages through many odd keys in the order of JavaScript, and through their states by code point', async () => {
    const key = fc.tuple(fc.constantFrom('', '', '["a","', '😀', 'k'.repeat(798)), textOf(['\ud83d'], 3));
    const keys = fc.uniqueArray(
      key.map((parts) => parts.join('')),
      { minLength: 500, maxLength: 500 },
    );
    const property = fc.property(keys, fc.boolean(), async (given, hasHalves) => {
      const all = given.filter((one) => hasHalves || one.isWellFormed());
      const storage = make();
      await putAll(storage, Object.fromEntries(all.map((one) => [one, {}])));
      for (const name of ['ite', 'item0', 'item!']) await putAll(storage, { other: {} }, name);
      await storage.open('item/only read');
      const node = await startWith(storage);
      const listsAll = vi.spyOn(storage, 'keys');
      const found: string[] = [];
      while (found.length % 37 === 0 && found.length <= all.length) {
        const page = await node.entityKeys(Item, { limit: 37, after: found.at(-1) });
        if (page.length === 0) break;
        found.push(...page);
      }
      expect(found).toEqual(all.toSorted());
      const rows = [];
      for (let at = 0; at < all.length; at += 90)
        rows.push(
          ...(await node.entityStates(Item, { reverse: true, limit: 90, after: rows.at(-1)?.cursor })),
        );
      expect(rows.map((row) => row.key)).toEqual(all.toSorted(byCodePoint).reverse());
      expect(listsAll).not.toHaveBeenCalled();
      await node.stop();
    });
    // In UTF-16, these two lie before and after all keys that begin with the whole pair.
    const halves = ['\ud83da', '\ud83d\ue000', ...Array.from({ length: 70 }, (_, at) => `😀${at}`)];
    await fc.assert(property, { numRuns: runs(20, 3), examples: [[halves, true]], endOnFailure: true });
  });

  it('fetches only about a page of keys, whatever they begin with and whatever it comes after', async () => {
    const starts = ['🎲room-', '\uff21', 'a❤\ufe0f', 'a❤🎲', '\ufffd', 'a\0', 'a\x01', '🎲'.repeat(190)];
    const all = starts.flatMap((start) => Array.from({ length: 40 }, (_, at) => start + at));
    const storage = make();
    await putAll(storage, Object.fromEntries(all.map((key) => [key, {}])));
    const index = indexOf(storage)!;
    const halves = ['\ud83c', '\ud83c\ue000', '\udbff\ue000', 'a❤\udc00'];
    const orders = [
      { reverse: false, compare: byUnit },
      { reverse: false, compare: byCodePoint },
      { reverse: true, compare: (one: string, other: string) => byCodePoint(other, one) },
    ];
    for (const after of [undefined, ...halves, ...starts.flatMap((start) => [`${start}2`, `${start}8`])])
      for (const { reverse, compare } of orders) {
        const pageOf = (keys: string[]) =>
          keys
            .filter((key) => after === undefined || compare(key, after) > 0)
            .sort(compare)
            .slice(0, 5);
        const listed = (await index.keys('item', { after, limit: 5, reverse, compare }))!;
        expect(pageOf(listed.map(({ key }) => key))).toEqual(pageOf(all));
        expect(listed.length).toBeLessThanOrEqual(6);
      }
  });

  it('indexes older keys without a query, and then a page reads only its own states', async () => {
    const storage = make();
    const index = indexOf(storage)!;
    await putAll(storage, manyItems(700));
    const node = await startWith(storage, Item);
    await expect.poll(() => index.signatures('item'), { timeout: 30_000 }).not.toContain('');
    expect(log).toContain('older keys of item are being indexed in the background');
    const range = vi.spyOn(index, 'range');
    const proposed = async () => {
      const ranges = await Promise.all(range.mock.results.splice(0).map(({ value }) => value));
      return ranges.map(({ sorted, untrusted }) => sorted.length + untrusted.length);
    };
    expect(await keysOf(node.entityStates(Item, { ...OPEN, reverse: true, limit: 2 }))).toEqual([
      'k699',
      'k698',
    ]);
    // The two ends of the order show whether its types are mixed.
    expect(await proposed()).toEqual([2, 1, 1]);
    const Apart = itemWith(['status', 'owner']);
    const asker = await startWith(storage);
    const rare = await asker.entityStates(Apart, { where: { status: 'open', owner: 99 }, limit: 6 });
    expect(rare.map(({ state }) => state.at)).toEqual([199, 299, 399, 499, 599, 699]);
    expect(await proposed()).toEqual([6, 6]);
    expect(await node.entityStates(Item, OPEN)).toHaveLength(700);
  });

  it('finds keys by the index without reading a state, and asks for no more than their page', async () => {
    const storage = make();
    await putAll(storage, manyItems(40));
    const node = await startWith(storage);
    const index = indexOf(storage)!;
    const { find } = index;
    const read = vi.fn(() => Promise.resolve(undefined));
    const finds = vi
      .spyOn(index, 'find')
      .mockImplementation(async (query) => (await find(query)).map((one) => ({ ...one, read })));
    const keys = await node.entityKeys(itemWith(['status']), { where: { status: 'open' }, limit: 3 });
    expect([keys, finds.mock.calls.length, read.mock.calls.length]).toEqual([['k0', 'k1', 'k10'], 1, 0]);
  });

  it('makes a query wait for older keys, and says so', async () => {
    const storage = make();
    await putAll(storage, manyItems(300));
    log.length = 0;
    const node = await startWith(storage);
    expect(await keysOf(node.entityStates(Item, { ...OPEN, from: 298 }))).toEqual(['k298', 'k299']);
    expect(log).toEqual(['a query of item waits until its older keys are indexed']);
  });

  it('finds a long value that an earlier release has stored at the place of null', async () => {
    const storage = make();
    const Page = itemWith(['at']);
    // The entry that release 0.3.0 gives this row.
    const entry = {
      signature: '1 4e0dabbf4553 :0028f41ee23d',
      terms: ['1e8176014fe5276d003f3d55802f7267'],
      sortKeys: ['910bbd83bd265d265fed026d016c6f6e67'],
    };
    const { token } = await storage.open('item/long');
    await storage.save('item/long', { at: 'x'.repeat(2_000) }, token, { shard: 0, alarm: undefined, entry });
    const node = await startWith(storage);
    expect(await keysOf(node.entityStates(Page, { orderBy: 'at', from: 'x', to: 'y' }))).toEqual(['long']);
  });

  it('lets code with different indexes share the rows, so that neither indexes them again', async () => {
    const storage = make();
    await putAll(storage, manyItems(3));
    const node = await startWith(storage);
    const both = async () => [
      await keysOf(node.entityStates(itemWith([['status', 'at']]), OPEN)),
      await keysOf(node.entityStates(itemWith(['owner']), { orderBy: 'owner', reverse: true })),
      await node.entityKeys(itemWith([['status', 'at']]), { where: { status: 'open', at: 1 } }),
    ];
    const right = [['k0', 'k1', 'k2'], ['k2', 'k1', 'k0'], ['k1']];
    expect(await both()).toEqual(right);
    const rebuild = vi.spyOn(indexOf(storage)!, 'rebuild');
    expect(await both()).toEqual(right);
    expect(rebuild).not.toHaveBeenCalled();
  });

  it('follows a new default of a field, and keeps no term of the old one', async () => {
    const storage = make();
    await putAll(storage, { a: { at: 1 } });
    const node = await startWith(storage);
    const find = (status: string, wanted: string) =>
      node.entityKeys(itemWith(['status'], { state: { status } }), { where: { status: wanted } });
    expect([await find('new', 'new'), await find('draft', 'new'), await find('new', 'draft')]).toEqual([
      ['a'],
      [],
      [],
    ]);
  });

  it('puts a key where its returned state belongs, if it changes after the index was read', async () => {
    const storage = make();
    const node = await startWith(storage, Item);
    await setItems(node, openAt({ a: 1, b: 2, c: 3, d: 4, e: 5, f: 6 }));
    const index = indexOf(storage)!;
    const { range } = index;
    const pageDuring = (changes: Parameters<typeof setItems>[1]) => {
      vi.spyOn(index, 'range').mockImplementationOnce(async (query) => {
        const found = await range(query);
        await setItems(node, changes);
        return found;
      });
      return keysOf(node.entityStates(Item, { ...OPEN, limit: 3 }));
    };
    expect(await pageDuring({ a: { at: 9 } })).toEqual(['b', 'c', 'd']);
    expect(await pageDuring({ b: { status: 'done' }, d: { at: 0 } })).toEqual(['d', 'c', 'e']);
  });

  it.each([3, 1_100])('gives the same rows if %i of them cannot be indexed', async (count) => {
    const storage = make();
    const node = await startWith(storage, Item);
    await setItems(node, openAt({ indexed: 0.5, rewritten: -1 }));
    vi.spyOn(indexOf(storage)!, 'rebuild').mockResolvedValue();
    log.length = 0;
    await putAll(storage, { ...manyItems(count), rewritten: { status: 'open', at: 1.5 } });
    const page = await node.entityStates(Item, { ...OPEN, limit: 3 });
    expect(page.map(({ key }) => key)).toEqual(['k0', 'indexed', 'k1']);
    const next = node.entityStates(Item, { ...OPEN, limit: 2, after: page.at(-1)!.cursor });
    expect(await keysOf(next)).toEqual(['rewritten', 'k2']);
    const last = node.entityStates(Item, { ...OPEN, limit: 1, reverse: true });
    expect(await keysOf(last)).toEqual([`k${count - 1}`]);
    expect(await node.entityStates(Item, OPEN)).toHaveLength(count + 2);
    expect(log.at(-1)?.includes('[QUERY_FULL_SCAN]') ?? false).toBe(count > 1_000);
  });

  it('logs a failure of the indexing, and tries again later', async () => {
    const storage = make();
    const index = indexOf(storage)!;
    await putAll(storage, manyItems(3));
    vi.spyOn(index, 'rebuild').mockRejectedValueOnce(new Error('the disk is full'));
    log.length = 0;
    const node = await startWith(storage, Item);
    await expect
      .poll(() => log.join(), { timeout: 30_000 })
      .toMatch(/index of item.*the disk is full.*\[INDEX_BACKFILL_FAILED\]/);
    searchOf(node).indexer.tick(Number.MAX_SAFE_INTEGER);
    await expect.poll(() => index.signatures('item'), { timeout: 30_000 }).not.toContain('');
  });

  it('ends the indexing when its host stops, and uses the storage no more', async () => {
    const storage = make();
    await putAll(storage, manyItems(1_000));
    const index = indexOf(storage)!;
    const { rebuild } = index;
    const events: string[] = [];
    const stopped = new Promise((resolve) => {
      vi.spyOn(index, 'rebuild').mockImplementation((...args) => {
        resolve(node.stop());
        return rebuild(...args).finally(() => events.push('ended'));
      });
    });
    const { close } = storage;
    storage.close = () => {
      events.push('closed');
      return close!();
    };
    const node = await startWith(storage, Item);
    await stopped;
    expect(events).toEqual(['ended', 'closed']);
    expect(await index.signatures('item')).toContain('');
  });
}
