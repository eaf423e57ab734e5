/** What every storage backend must do with feeds and idempotency keys, which it keeps in format 3. */
import { expect, it, onTestFinished } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import { shardOf, shardsOf } from '../../../src/durable/storage/contract/shards.ts';
import type { Appended, Receipt, StoredEvent } from '../../../src/durable/storage/formats/appended.ts';
import { pack } from '../../../src/durable/storage/formats/envelope.ts';
import {
  entity,
  type FeedPosition,
  type Node,
  ReplyError,
  type Storage,
  startNode,
} from '../../../src/index.ts';
import { SeededRandom } from '../../../src/testing/index.ts';
import { SEED } from '../../support/seeds.ts';

export const LATE = 4_102_444_800_000;
const DAY_MS = 86_400_000;

/** The golden files of format 3 have keys of this entity. */
export const Room = entity('room', { state: { count: 0 } }, (self, key) => {
  const said = self.feed<string>('said', { keep: Number(/^keep(\d+)$/.exec(key)?.[1] ?? 3) });
  const moods = self.feed<{ mood: string }>('moods');
  self.onAlarm(() => {});
  return {
    say(...texts: string[]) {
      for (const text of texts) said.push(text);
      self.state.count += texts.length;
      return self.state.count;
    },
    feel: (mood: string) => moods.push({ mood }),
    add: () => ++self.state.count,
    refuse() {
      throw new ReplyError(`refused at ${self.state.count}`);
    },
    remind: (atMs: number) => self.alarm(atMs, 'reminder'),
    remove() {
      void self.remove();
      return self.state.count;
    },
    since: (after?: FeedPosition) => said.since(after),
    position: () => said.position,
    read: () => ({ count: self.state.count, said: said.state(), moods: moods.state() }),
  };
});

/** Starts a node without peers. @param wallMs - the time that its clock shows now */
export async function startRooms(storage: Storage, wallMs = Date.now()): Promise<Node> {
  const { clock } = platformEnv();
  const aheadMs = wallMs - Date.now();
  const node = await startNode({
    entities: [Room],
    epmd: { mode: 'off' },
    storage,
    env: {
      clock: {
        wallMs: () => clock.wallMs() + aheadMs,
        nowMs: () => clock.nowMs(),
        setTimeout: (...args) => clock.setTimeout(...args),
        clearTimeout: (handle) => clock.clearTimeout(handle),
        setImmediate: (...args) => clock.setImmediate(...args),
      },
    },
  });
  onTestFinished(() => node.stop());
  return node;
}

export const once = (node: Node, key: string, idempotencyKey: string) =>
  node.client(Room(key), { idempotencyKey });

const storedIn = async (storage: Storage, key: string): Promise<Appended> =>
  (await storage.open(`room/${key}`)).state as Appended;

/** @param newPlace - makes an empty place. Each call of its result returns a storage for that place */
export function entityCases(newPlace: () => () => Storage): void {
  it('keeps the events of each feed and their positions through restarts', async () => {
    const storage = newPlace();
    const positions: FeedPosition[] = [];
    let before: unknown;
    for (const texts of [['a', 'b'], ['c'], ['d', 'e']]) {
      const node = await startRooms(storage());
      const room = node.client(Room('ada'));
      if (before !== undefined) expect(await room.read()).toEqual(before);
      for (const text of texts) {
        await room.say(text);
        positions.push(await room.position());
      }
      await room.feel(texts[0]!);
      before = await room.read();
      await node.stop();
    }
    const room = (await startRooms(storage())).client(Room('ada'));
    expect(await room.read()).toEqual(before);
    expect(before).toMatchObject({
      said: { first: 3, events: ['c', 'd', 'e'] },
      moods: { events: [{ mood: 'a' }, { mood: 'c' }, { mood: 'd' }] },
    });
    const reader = await room.since(positions[1]);
    for (const [at, text] of ['c', 'd', 'e'].entries()) {
      expect((await reader.next()).value).toBe(text);
      expect([reader.position, reader.missed]).toEqual([positions[at + 2], 0]);
    }
    await reader.return!();
  });

  it('gives a repeated call its first answer after a restart', async () => {
    const storage = newPlace();
    for (const count of [3, 4]) {
      const node = await startRooms(storage());
      expect(await once(node, 'ada', 'first').say('a')).toBe(1);
      await expect(once(node, 'ada', 'refused').refuse()).rejects.toThrow('refused at 1');
      expect(await once(node, 'ada', 'second\0"ä').add()).toBe(2);
      await expect(once(node, 'ada', 'first').say('b')).rejects.toThrow('other arguments');
      expect(await node.client(Room('ada')).add()).toBe(count);
      expect(await once(node, 'ada', 'first').say('a')).toBe(1);
      await node.stop();
    }
  });

  it('deletes expired idempotency keys, and then stores the bare state again', async () => {
    const storage = newPlace();
    const after = async (days: number, call: (node: Node) => Promise<number>, count: number) => {
      const node = await startRooms(storage(), Date.now() + days * DAY_MS);
      expect(await call(node)).toBe(count);
      await node.stop();
      return await storedIn(storage(), 'ada');
    };
    await after(0, (node) => once(node, 'ada', 'old').add(), 1);
    expect((await after(0.6, (node) => once(node, 'ada', 'middle').add(), 2)).receipts).toHaveLength(2);
    const { receipts } = await after(1.2, (node) => once(node, 'ada', 'new').add(), 3);
    expect(receipts.map(({ id }) => id).sort()).toEqual(['key:middle', 'key:new']);
    expect(await after(3, (node) => node.client(Room('ada')).add(), 4)).toEqual({ count: 4 });
    expect((await after(3, (node) => once(node, 'ada', 'old').add(), 5)).receipts).toHaveLength(1);
  });

  it('keeps the idempotency keys of a removed key, and nothing else of it', async () => {
    const storage = newPlace();
    const first = await startRooms(storage());
    await once(first, 'ada', 'say').say('a');
    expect(await once(first, 'ada', 'remove').remove()).toBe(1);
    await first.stop();

    const node = await startRooms(storage());
    expect(await once(node, 'ada', 'say').say('a')).toBe(1);
    expect(await once(node, 'ada', 'remove').remove()).toBe(1);
    expect(await node.client(Room('ada')).say('b', 'c')).toBe(2);
    await node.stop();
    const { events, receipts } = await storedIn(storage(), 'ada');
    expect([events.map((event) => event[2]), receipts.length]).toEqual([['b', 'c'], 2]);
  });

  it('deletes a removed key when its idempotency keys have expired', async () => {
    const place = newPlace();
    const first = await startRooms(place());
    await once(first, 'ada', 'say').say('a');
    await first.client(Room('ada')).remove();
    await first.stop();
    const storage = place();
    const shard = shardOf('ada', shardsOf(false));
    expect(await storage.due(shard, LATE)).toEqual(['room/ada']);
    await startRooms(storage, Date.now() + 2 * DAY_MS);
    await expect.poll(() => storage.due(shard, LATE)).toEqual([]);
    expect(await storedIn(storage, 'ada')).toBeUndefined();
  });

  it('stores the bare state of a key that has neither events nor idempotency keys', async () => {
    const storage = newPlace();
    const node = await startRooms(storage());
    await node.client(Room('ada')).add();
    await node.stop();
    expect(await storedIn(storage(), 'ada')).toEqual({ count: 1 });
  });
}

/** What only the built-in backends do, because they know the format. @param steps - of the random test */
export function appendingCases(newPlace: () => () => Storage, steps: number): void {
  it('does not list a removed key that still has idempotency keys', async () => {
    const storage = newPlace();
    const first = await startRooms(storage());
    for (const key of ['ada', 'ben']) await once(first, key, 'say').say('a');
    await first.client(Room('ada')).remove();
    await once(first, 'cy', 'read').read();
    expect(await first.entityKeys(Room)).toEqual(['ben']);
    await first.stop();

    const node = await startRooms(storage());
    expect(await node.entityKeys(Room)).toEqual(['ben']);
    await node.client(Room('ada')).add();
    expect([...(await node.entityKeys(Room))].sort()).toEqual(['ada', 'ben']);
  });

  it('returns what was appended, also after compactions', () => expectAppendsLikeModel(newPlace(), steps));
}

interface Write {
  readonly state?: unknown;
  /** The first kept event of each feed. */
  readonly firsts?: readonly number[];
  readonly events?: readonly StoredEvent[];
  readonly receipts?: readonly Receipt[];
  readonly savedMs?: number;
  readonly isAbsent?: boolean;
}

/** Returns what a process gives to `save`. */
export function written({
  state,
  firsts = [1],
  events = [],
  receipts = [],
  savedMs = 0,
  isAbsent = false,
}: Write): Appended {
  const feeds = isAbsent ? [] : firsts.map((first, at) => ({ name: `feed${at}`, first }));
  const lists = { feeds, events, receipts, savedMs, receiptsUntilMs: LATE, isAbsent };
  return pack({ state, version: 1, alarms: {}, lists }) as Appended;
}

export const receipt = (id: string, untilMs: number, value?: unknown): Receipt => ({
  id,
  untilMs,
  call: '',
  outcome: 'answer',
  value,
});

export const APPEND = { shard: 7, alarm: undefined, appends: true };

/** Compares random appends with a model. The events are large, so that journals are compacted often. */
async function expectAppendsLikeModel(make: () => Storage, steps: number): Promise<void> {
  const random = new SeededRandom(SEED);
  const KEY = 'room/model';
  const IDS = Array.from({ length: 30 }, (_, at) => `id${at}`);
  let storage = make() as AppendingStorage;
  let opened = await storage.open(KEY, true);
  let lasts = [0, 0];
  let events: StoredEvent[] = [];
  const receipts = new Map<string, Receipt>();
  for (let savedMs = 1; savedMs <= steps; savedMs += 1) {
    const isAbsent = random.chance(0.03);
    if (isAbsent) [lasts, events] = [[0, 0], []];
    const added = Array.from({ length: isAbsent ? 0 : random.between(0, 3) }, (): StoredEvent => {
      const feed = random.between(0, 1);
      return [feed, ++lasts[feed]!, `${savedMs}`.padEnd(random.between(1, 8_000))];
    });
    const firsts = lasts.map((last) => Math.max(1, last - 3));
    events = [...events, ...added].filter(([feed, number]) => number >= firsts[feed]!);
    const id = IDS[random.between(0, IDS.length - 1)]!;
    const untilMs = Math.max(savedMs + random.between(1, 40), receipts.get(id)?.untilMs ?? 0);
    receipts.set(id, receipt(id, untilMs, savedMs));
    const write = { state: savedMs, firsts, savedMs, isAbsent };
    const alarm = random.chance(0.1) ? savedMs : undefined;
    const value = written({ ...write, events: added, receipts: [receipts.get(id)!] });
    await storage.save(KEY, value, opened.token, { ...APPEND, alarm });

    const isLive = (one: Receipt | undefined) => one !== undefined && one.untilMs > savedMs;
    const asked = IDS[random.between(0, IDS.length - 1)]!;
    expect([await opened.findReceipt!(asked)].filter(isLive)).toEqual([receipts.get(asked)].filter(isLive));
    if (!isAbsent && !random.chance(0.05) && savedMs < steps) continue;

    storage = make() as AppendingStorage;
    expect(await storage.keys('room')).toEqual(isAbsent ? [] : ['model']);
    expect(await storage.due(APPEND.shard, LATE)).toEqual(alarm === undefined ? [] : [KEY]);
    const whole = (await storage.open(KEY)).state as Appended;
    const byFeed = (all: readonly StoredEvent[]) => all.toSorted(([one], [other]) => one - other);
    expect({ ...whole, events: byFeed(whole.events), receipts: [] }).toEqual(
      written({ ...write, events: byFeed(events) }),
    );
    expect(new Map(whole.receipts.map((one) => [one.id, one]))).toEqual(
      new Map([...receipts].filter(([, one]) => isLive(one))),
    );
    opened = await storage.open(KEY, true);
    expect((opened.state as Appended).receipts).toEqual([]);
  }
}

/**
 * Fills a feed, and returns how many bytes each further event costs.
 * @param bytes - returns how many bytes were written so far
 */
async function bytesPerEvent(node: Node, keep: number, count: number, bytes: () => number): Promise<number> {
  const room = node.client(Room(`keep${keep}`));
  const token = 'a token of a model';
  await room.say(...Array.from({ length: keep }, () => token));
  const before = bytes();
  for (let sent = 0; sent < count; sent += 1) await room.say(token);
  return (bytes() - before) / count;
}

/** @param count - must be so high that a journal with 10,000 events is compacted */
export async function expectCostIgnoresKeep(
  storage: Storage,
  count: number,
  bytes: () => number,
): Promise<void> {
  const node = await startRooms(storage);
  const few = await bytesPerEvent(node, 10, Math.min(count, 500), bytes);
  const many = await bytesPerEvent(node, 10_000, count, bytes);
  expect(few).toBeGreaterThan(0);
  expect(many).toBeLessThanOrEqual(2 * few);
}

/** When the golden files of format 3 were written. */
const GOLDEN_MS = Date.UTC(2026, 11, 27);

/** Checks a storage that has the golden keys of format 3. `about` in `files-3.json` says how they were made. */
export async function expectGoldenRooms(storage: Storage): Promise<void> {
  expect([...(await storage.keys('room'))].sort()).toEqual(['ada', 'plain']);
  const dueBefore = async (untilMs: number) => {
    const shards = await storage.dueShards!(untilMs);
    return (await Promise.all(shards.map((shard) => storage.due(shard, untilMs)))).flat().sort();
  };
  expect(await dueBefore(GOLDEN_MS + DAY_MS / 2)).toEqual([]);
  expect(await dueBefore(LATE)).toEqual(['room/gone']);
  expect(await dueBefore(LATE + 1)).toEqual(['room/ada', 'room/gone']);

  // The second round reads what this release has added to the golden keys.
  for (const said of [
    ['c', 'd', 'e'],
    ['d', 'e', 'f'],
  ]) {
    const node = await startRooms(storage, GOLDEN_MS + DAY_MS / 2);
    expect(await once(node, 'ada', 'first').say('a', 'b')).toBe(2);
    expect(await once(node, 'ada', 'second').say('d')).toBe(4);
    await expect(once(node, 'ada', 'refused').refuse()).rejects.toThrow('refused at 4');
    expect(await once(node, 'gone', 'first').say('a')).toBe(1);
    expect(await once(node, 'gone', 'remove').remove()).toBe(1);
    expect(await node.client(Room('gone')).read()).toMatchObject({ count: 0, said: { events: [] } });
    expect(await node.client(Room('plain')).read()).toMatchObject({ count: 1 });
    const ada = node.client(Room('ada'));
    const found = await ada.read();
    expect(found).toMatchObject({ said: { events: said }, moods: { first: 1, events: [{ mood: 'calm' }] } });
    expect(found.said.writers.slice(0, 2)).toEqual([
      ['11', 1],
      ['22', 4],
    ]);
    expect(await ada.say('f')).toBe(found.said.first + 3);
    await node.stop();
  }
  expect(await storedIn(storage, 'ada')).toMatchObject({ alarms: { reminder: LATE } });
}
