/** What the sweep of each built-in backend must do, and what it must leave alone. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { abilitiesOf } from '../../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import type { SweepingHost } from '../../../src/durable/storage/contract/sweeper.ts';
import type { Appended } from '../../../src/durable/storage/formats/appended.ts';
import { pack } from '../../../src/durable/storage/formats/envelope.ts';
import { FencedError, type Storage } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { once, Room, startRooms } from './storage-appends.ts';
import { wholeValue } from './whole-value.ts';

export const DAY_MS = 86_400_000;
export const DETAILS = { shard: 0, alarm: undefined };
export const SOON = { timeout: 60_000, interval: 50 };

export interface Place {
  /** Each call stands for another program. */
  storage(): Storage;
  /** How many keys have a row, a fence or an entry without a value. Undefined if only a token can tell. */
  blanks?(): number | Promise<number>;
  /** Set if a host stores nothing for a new key that it only reads. */
  readonly onlyReads?: true;
  /** Lets two days pass for the rows, if the clock of the host has no say. */
  age?(): Promise<unknown>;
}

/** A value with receipts that expire at these times. */
export function withReceipts(...times: readonly number[]): unknown {
  const receipts = times.map((untilMs, at) => ({
    id: `${at}`,
    untilMs,
    call: '',
    outcome: 'begun' as const,
  }));
  const lists = { feeds: [{ name: 'said', first: 1 }], events: [[0, 1, 'hello'] as const], receipts };
  const more = { receiptsUntilMs: Math.max(...times), savedMs: 1 };
  return pack({ state: { count: 1 }, version: 1, alarms: {}, lists: { ...lists, ...more } });
}

export const hostAt = (nowMs: number, more: Partial<SweepingHost> = {}): SweepingHost => ({
  nowMs: () => nowMs,
  slowestClock: async () => ({ ms: nowMs, hosts: 1 }),
  holderOf: () => ({}),
  ...more,
});

/** Returns the number of batches. */
export async function sweep(storage: Storage, host: SweepingHost): Promise<number> {
  let batches = 0;
  for await (const _ of abilitiesOf(storage).sweeper!.sweep(host)) batches += 1;
  return batches;
}

export async function stored(storage: Storage, key: string): Promise<Appended> {
  const reader = abilitiesOf(storage).inspection!.reader();
  return (await wholeValue(reader, key).finally(() => reader.close?.())) as Appended;
}

export const receiptsOf = async (storage: Storage, key: string): Promise<number[]> =>
  (await stored(storage, key)).receipts.map(({ untilMs }) => untilMs);

export async function put(storage: Storage, key: string, value: unknown): Promise<unknown> {
  const { token } = await storage.open(key);
  await storage.save(key, value, token, DETAILS);
  return token;
}

/** Moves the wall clock of this test on. */
export function skipDays(days: number): void {
  const now = vi.isMockFunction(Date.now) ? vi.mocked(Date.now).getMockImplementation()! : Date.now;
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + days * DAY_MS);
  onTestFinished(() => spy.mockRestore());
}

export function sweepCases(newPlace: () => Place): void {
  async function sweepLater(place: Place): Promise<void> {
    await sweep(place.storage(), hostAt(Date.now()));
    await place.age?.();
    await sweep(place.storage(), hostAt(Date.now() + 2 * DAY_MS));
  }

  it('deletes expired receipts, and nothing else', async () => {
    const storage = newPlace().storage();
    const key = `room/${'ü'.repeat(300)}`;
    await put(storage, key, withReceipts(10, 20, 21));
    await put(storage, 'room/plain', 'plain');
    const before = await stored(storage, key);
    await sweep(storage, hostAt(20));
    expect(await stored(storage, key)).toEqual({ ...before, receipts: before.receipts.slice(2) });
    expect(await stored(storage, 'room/plain')).toBe('plain');
  });

  it('keeps a receipt that has not expired on the clock of another host', async () => {
    const storage = newPlace().storage();
    await put(storage, 'room/1', withReceipts(10, 20));
    const sweepAt = (ms: number) =>
      sweep(storage, hostAt(DAY_MS, { slowestClock: async () => ({ ms, hosts: 2 }) }));
    await sweepAt(Number.NEGATIVE_INFINITY);
    expect(await receiptsOf(storage, 'room/1')).toEqual([10, 20]);
    await sweepAt(15);
    expect(await receiptsOf(storage, 'room/1')).toEqual([20]);
  });

  it('asks no other host while nothing has expired', async () => {
    const storage = newPlace().storage();
    await put(storage, 'room/1', withReceipts(10));
    const slowestClock = vi.fn();
    await sweep(storage, hostAt(9, { slowestClock }));
    expect(slowestClock).not.toHaveBeenCalled();
  });

  it('lets a process append and find receipts while its key is swept', async () => {
    const storage = newPlace().storage() as AppendingStorage;
    await put(storage, 'room/1', withReceipts(10, 500));
    const { token, findReceipt } = await storage.open('room/1', true);
    const append = (id: string, untilMs: number) => {
      const value = withReceipts(untilMs) as Appended;
      const added = { ...value, events: [], receipts: [{ ...value.receipts[0], id }] };
      return storage.save('room/1', added, token, { ...DETAILS, appends: true });
    };
    const host = () => hostAt(100, { holderOf: () => ({ token }) });
    for (let at = 1; at <= 5; at += 1) {
      await append(`expired${at}`, 10 + at);
      await Promise.all([sweep(storage, host()), append(`kept${at}`, 500 + at)]);
      expect(await findReceipt!(`kept${at}`)).toMatchObject({ untilMs: 500 + at });
    }
    expect(await receiptsOf(storage, 'room/1')).toEqual([500, 501, 502, 503, 504, 505]);
    expect((await stored(storage, 'room/1')).events).toEqual([[0, 1, 'hello']]);
  });

  it('deletes the row of a key that was only read after a day, and refuses its tokens', async () => {
    const place = newPlace();
    const storage = place.storage();
    const tokens = [await storage.open('room/1'), await storage.open('room/1')].map(({ token }) => token);
    const young = await storage.open('room/young');
    await sweep(storage, hostAt(Date.now() + DAY_MS / 2));
    await storage.save('room/young', 'saved', young.token, DETAILS);
    await sweepLater(place);
    expect((await place.blanks?.()) ?? 0).toBe(0);
    for (const token of tokens)
      await expect(storage.save('room/1', 1, token, DETAILS)).rejects.toThrow(FencedError);
    await storage.save('room/young', 'again', young.token, DETAILS);
  });

  it('restores a swept row only if nobody has opened its key since', async () => {
    const place = newPlace();
    const storage = place.storage();
    const restore = (key: string, token: unknown) => abilitiesOf(storage).sweeper!.restore!([key, token]);
    const [alone, stale] = [await storage.open('room/alone'), await storage.open('room/stale')];
    await sweepLater(place);
    const last = await place.storage().open('room/stale');
    await restore('room/alone', alone.token);
    await restore('room/stale', stale.token);
    await storage.save('room/alone', 1, alone.token, DETAILS);
    await expect(storage.save('room/stale', 1, stale.token, DETAILS)).rejects.toThrow(FencedError);
    await storage.save('room/stale', 2, last.token, DETAILS);
  });

  it('releases no row of a later opener, and no value', async () => {
    const storage = newPlace().storage();
    const [first, last] = [await storage.open('room/1'), await storage.open('room/1')];
    const saved = await put(storage, 'room/saved', 'saved');
    await abilitiesOf(storage).sweeper!.release!([
      ['room/1', first.token],
      ['room/saved', saved],
    ]);
    await storage.save('room/1', 1, last.token, DETAILS);
    expect(await stored(storage, 'room/saved')).toBe('saved');
  });

  it('is run by a node soon after its start, for keys with and without a process', async () => {
    const place = newPlace();
    const first = await startRooms(place.storage());
    for (const key of ['read', 'dormant']) await once(first, key, 'old').add();
    await first.stop();
    const node = await startRooms(place.storage(), Date.now() + 2 * DAY_MS);
    await node.client(Room('read')).position();
    await once(node, 'new', 'new').add();
    for (const key of ['read', 'dormant'])
      await expect.poll(() => receiptsOf(place.storage(), `room/${key}`), SOON).toEqual([]);
    expect(runtimeOf(node).entities.running('room').toSorted()).toEqual(['new', 'read']);
    expect([await node.client(Room('read')).add(), await once(node, 'new', 'new').add()]).toEqual([2, 1]);
  });

  it('finds nothing left of the keys that a stopped node has only read', async () => {
    const place = newPlace();
    const storage = place.storage();
    const opens = vi.spyOn(storage, 'open');
    const node = await startRooms(storage);
    await Promise.all(['a', 'b', 'c'].map((key) => node.client(Room(key)).position()));
    expect((await place.blanks?.()) ?? 3).toBe(place.onlyReads ? 0 : 3);
    await node.stop();
    expect((await place.blanks?.()) ?? 0).toBe(0);
    const [[key], { token }] = [opens.mock.calls[0]!, await opens.mock.results[0]!.value];
    await expect(storage.save(key, 1, token, DETAILS)).rejects.toThrow(FencedError);
  });

  it('lets a process that has only read for days make the first write of its key', async () => {
    const place = newPlace();
    const node = await startRooms(place.storage());
    const room = node.client(Room('ada'));
    await room.position();
    await sweepLater(place);
    expect((await place.blanks?.()) ?? 0).toBe(0);
    // A jump of the clock would end the lease.
    if (place.age === undefined) skipDays(2);
    expect([await room.add(), await room.add()]).toEqual([1, 2]);
  });
}
