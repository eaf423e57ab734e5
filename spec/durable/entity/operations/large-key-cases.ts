/** Tools take heads, counts and pages of a key that has many replies, events and steps. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { AppendingStorage } from '../../../../src/durable/storage/contract/appending.ts';
import type { Appended } from '../../../../src/durable/storage/formats/appended.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { entity, memory, type Node, type Storage, states } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { onNode } from './states/boards.ts';
import { done } from './states/cases.ts';
import { watched } from './states/row-cases.ts';

const [KEY, REPLIES, EVENTS, STEPS] = ['stock/tea', 2_500, 1_200, 150];
const DETAILS = { shard: 0, alarm: undefined };
const SHOWN = { idempotencyKeys: REPLIES, feeds: [{ name: 'log', events: EVENTS }] };

const Stock = entity('stock', { state: { sold: 0, steps: 0 } }, (self) => {
  const log = self.feed<number>('log', { keep: EVENTS });
  const count = self.task('count', async ({ step, until, update }, steps: number) => {
    const waiting = steps > 0 && until('never', () => false);
    for (let at = 0; at < steps; at += 1) await step('one', () => `${at}`.padEnd(4_000));
    await update('note', () => (self.state.steps = steps));
    await waiting;
  });
  return {
    take: () => ++self.state.sold,
    fill() {
      for (let at = 1; at <= EVENTS + 5; at += 1) log.push(at);
      count.start(STEPS);
    },
    runEmpty: () => count.run(0),
    steps: () => self.state.steps,
  };
});

const hosting = <T>(storage: Storage, work: (node: Node) => Promise<T>) =>
  onNode(storage, work, Stock as never);
const takeOnce = (node: Node) => node.client(Stock('tea'), { idempotencyKey: 'once' }).take();

let filled: Promise<Appended> | undefined;

async function largeValue(): Promise<Appended> {
  const storage = memory();
  await hosting(storage, async (node) => {
    for (let run = 0; run < 3; run += 1) await node.call(Stock('tea'), 'runEmpty');
    await takeOnce(node);
    await node.call(Stock('tea'), 'fill');
    await expect.poll(() => node.call(Stock('tea'), 'steps')).toBe(STEPS);
  });
  const value = (await storage.open(KEY)).state as Appended;
  const real = value.receipts.find(({ id }) => id.includes('once'))!;
  const others = Array.from({ length: REPLIES - 1 }, (_, at) => ({
    ...real,
    id: `other ${at}`,
    value: 'x'.repeat(300),
  }));
  return { ...value, receipts: [real, ...others] };
}

export async function withLargeKey(storage: Storage, edit = (value: Appended) => value): Promise<Storage> {
  filled ??= largeValue();
  await storage.save(KEY, edit(await filled), (await storage.open(KEY)).token, DETAILS);
  return storage;
}

/** Returns a function that tells how many replies and events of `log` were decoded since its last call. */
function countDecoded(): () => { replies: number; events: number } {
  const spy = vi.spyOn(StateCodec.prototype, 'decode');
  onTestFinished(() => spy.mockRestore());
  return () => {
    const values = spy.mock.results.map(({ value }) => value);
    spy.mockClear();
    return {
      replies: values.filter((value) => value?.outcome !== undefined).length,
      events: values.filter((value) => typeof value?.[2] === 'number').length,
    };
  };
}

/** @param make - returns a new, empty storage */
export function largeKeyCases(make: () => Storage): void {
  it('a node shows a large key without its replies, and with one page of its events', async () => {
    await hosting(await withLargeKey(make()), async (node) => {
      const { keys, tasks } = runtimeOf(node).entities;
      const decoded = countDecoded();
      expect(await keys.stored('stock', 'tea')).toMatchObject({ lists: [{ kind: 'feed', name: 'log' }] });
      expect(JSON.parse((await keys.document('stock', 'tea'))!)).toMatchObject(SHOWN);
      expect(await tasks.list('stock', ['waiting'], undefined, 10)).toMatchObject([[{ key: 'tea' }]]);
      expect(await tasks.timelines('stock', 'tea', 2)).toMatchObject([
        {
          stepCount: STEPS + 2,
          steps: [{ step: 'never', status: 'waiting' }, { step: `one#${STEPS}` }, { step: 'note' }],
          endedRuns: [{ status: 'done' }, { status: 'done' }],
          endedRunCount: 3,
        },
      ]);
      expect(decoded()).toEqual({ replies: 0, events: 0 });
      const page = (after: string) =>
        keys.entries('stock', 'tea', { kind: 'feed', name: 'log', from: '', after });
      const { entries } = await page((await page('')).next!);
      expect(entries.map(({ value }) => Number(value))).toEqual(
        Array.from({ length: 20 }, (_, at) => EVENTS - 15 - at),
      );
      expect(decoded()).toEqual({ replies: 0, events: 2 * 21 });
    });
  });

  it('show, put and remove read no replies, and put keeps them', async () => {
    const storage = await withLargeKey(make());
    const decoded = countDecoded();
    await states(storage).put(KEY, { sold: 7 });
    expect(await states(storage).show(KEY)).toMatchObject({ ...SHOWN, state: { sold: 7 } });
    expect(decoded().replies).toBe(0);
    expect(await hosting(storage, takeOnce)).toBe(1);
    decoded();
    expect(await states(storage).remove(KEY)).toBe(1);
    expect(decoded().replies).toBe(0);
  });

  it('a reply that was replaced counts once, and one that has expired does not count', async () => {
    const [storage, value, target] = [
      (await withLargeKey(make())) as AppendingStorage,
      await filled!,
      memory(),
    ];
    const replaced = { ...value.receipts[1]!, value: 'later' };
    const receipts = [replaced, { ...replaced, id: 'expired', untilMs: value.savedMs }];
    const { token } = await storage.open(KEY, true);
    await storage.save(KEY, { ...value, events: [], receipts }, token, { ...DETAILS, appends: true });
    expect(await states(storage).show(KEY)).toMatchObject(SHOWN);
    await states(storage).copy(target);
    const copied = ((await target.open(KEY)).state as Appended).receipts;
    expect(copied.filter(({ id }) => id === replaced.id || id === 'expired')).toEqual([replaced]);
  });

  it('a copy writes replies in pages, and an interrupted one leaves no state', async () => {
    const [source, stop, sizes] = [states(await withLargeKey(make())), new AbortController(), [] as number[]];
    const target = watched(make(), (_, { receipts }) => {
      sizes.push(receipts.length);
      if (receipts.length > 0) stop.abort(new Error('enough'));
    });
    await expect(source.copy(target, { signal: stop.signal })).rejects.toThrow('enough');
    expect(await states(target).list()).toEqual([]);
    await expect(hosting(target, takeOnce)).rejects.toThrow('interrupted');
    expect(await source.copy(target)).toEqual(done(1));
    expect(Math.max(...sizes)).toBeLessThan(REPLIES * 0.6);
    const sorted = (value: Appended) => ({
      ...value,
      events: value.events.toSorted((one, other) => one[0] - other[0]),
      receipts: value.receipts.map(({ id }) => id).sort(),
    });
    expect(sorted((await target.open(KEY)).state as Appended)).toEqual(sorted(await filled!));
    await hosting(target, async (node) => {
      expect(await node.entityKeys(Stock, { limit: 5 })).toEqual(['tea']);
      expect(await takeOnce(node)).toBe(1);
    });
  });

  it('a key of a few megabytes keeps its old value if its replacement fails', async () => {
    const source = states(await withLargeKey(memory()));
    const target = watched(make(), (_, { receipts }) => {
      if (receipts?.length) throw new Error('disk full');
    });
    await states(target).put(KEY, { sold: 7 });
    expect((await source.copy(target, { overwrite: true })).failed).toHaveLength(1);
    expect(await states(target).show(KEY)).toMatchObject({ state: { sold: 7 } });
  });

  it('a copy notices one reply or event that differs, and overwrite leaves no others', {
    tags: 'slow',
  }, async () => {
    const source = states(await withLargeKey(memory()));
    const edits: ((value: Appended) => Appended)[] = [
      (value) => ({ ...value, receipts: value.receipts.with(9, { ...value.receipts[9]!, value: 0 }) }),
      (value) => ({ ...value, receipts: [...value.receipts, { ...value.receipts[9]!, id: 'more' }] }),
      (value) => ({ ...value, events: value.events.slice(0, -1) }),
    ];
    for (const edit of edits) {
      const target = await withLargeKey(make(), edit);
      expect(await source.copy(target)).toEqual({ ...done(0), conflicts: [KEY] });
      expect(await source.copy(target, { overwrite: true })).toEqual(done(1));
      expect(await source.copy(target)).toEqual(done(0, 1));
    }
  });
}

/** @param damage - makes one reply unreadable */
export async function expectReplyRepair(storage: Storage, damage: () => unknown): Promise<void> {
  const saved = states(await withLargeKey(storage));
  await saved.put(KEY, {}, { repair: true });
  expect(await saved.show(KEY)).toMatchObject(SHOWN);
  await damage();
  expect((await saved.copy(memory())).failed).toEqual([
    { key: KEY, error: expect.stringContaining('cannot be read') },
  ]);
  await saved.put(KEY, {}, { repair: true });
  expect(await saved.show(KEY)).toMatchObject({ idempotencyKeys: 0, feeds: [] });
}
