/** `feed.read()`, and feeds with the option `paged`. `spec/bridges/web/paged-feeds.system.spec.ts` has the browsers. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import { entity, type Feed, type FeedOptions, type FeedState, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { type Any, refuse, type Self } from './lab.ts';
import { range, tablesLab } from './tables-lab.ts';

const ALL = { paged: true, keep: Infinity };

function pushAll(feed: Feed<number>, from: number, to: number): void {
  for (const event of range(from, to)) feed.push(event);
}

/** Each event is its own number, unless a test says otherwise. */
async function feedLab(first: FeedOptions = ALL) {
  let [options, feed] = [first, undefined as unknown as Feed<number>];
  const lab = await tablesLab((self) => {
    feed = self.feed('f', options);
  });
  const entries = (wanted?: Any): Promise<Any> => lab.run(() => feed.read(wanted));
  return Object.assign(lab, {
    entries,
    feed: () => feed,
    read: async (wanted?: Any) => (await entries(wanted)).map(({ event }: Any) => event),
    push: (from: number, to = from) => lab.run(() => pushAll(feed, from, to)),
    since: (after?: Any, change = (reader: Any) => reader): Any => lab.call(() => change(feed.since(after))),
    async deploy(next: FeedOptions) {
      await lab.restart();
      options = next;
    },
    rowCount: async () => ((await lab.disk.replace()) as Any).rows?.length ?? 0,
  });
}

describe.each([false, true])('feed.read() with paged: %s', (paged) => {
  it('gives no newer events before a position from before a removal', async () => {
    const lab = await feedLab({ paged, keep: 300 });
    await lab.push(1, 5);
    const { position } = (await lab.entries()).at(-1);
    await lab.run((self) => self.remove());
    await lab.push(11, 20);
    expect(await lab.read({ before: position })).toEqual([]);
    expect((await lab.entries({ after: position }))[0]).toMatchObject({ event: 11, missed: 1 });
  });

  it('counts the dropped events after a position in its first entry', async () => {
    const lab = await feedLab({ paged, keep: 3 });
    await lab.push(1, 2);
    const [first, second] = await lab.entries();
    await lab.push(3, 5);
    for (const after of [undefined, 0, second.position]) expect(await lab.read({ after })).toEqual([3, 4, 5]);
    const missed = async (after: unknown) => (await lab.entries({ after })).map((entry: Any) => entry.missed);
    for (const after of [undefined, second.position]) expect((await missed(after)).join()).toBe(',,');
    expect(await missed(first.position)).toEqual([1, undefined, undefined]);
    await lab.push(6, 9);
    expect(await missed(first.position)).toEqual([5, undefined, undefined]);
    expect(lab.log).toEqual([]);
  });

  it('gives the kept events between two positions, also in a new process', async () => {
    const lab = await feedLab({ paged, keep: 300 });
    expect(await lab.read()).toEqual([]);
    await lab.push(1, 400);
    const positions = (await lab.entries()).map(({ position }: Any) => position);
    const at = (number: number) => positions[number - 101];
    const cases: [options: object | undefined, events: number[], missed?: number][] = [
      [undefined, range(101, 400)],
      [{ limit: 2 }, [399, 400]],
      [{ limit: 0 }, []],
      [{ before: undefined, limit: 2 }, [399, 400]],
      [{ before: null, after: null, limit: 2 }, [399, 400]],
      [{ after: undefined, limit: 2 }, [101, 102]],
      [{ after: null, limit: 2 }, [101, 102]],
      [{ before: at(280), limit: 20 }, range(260, 279)],
      [{ after: at(260), limit: 20 }, range(261, 280)],
      [{ after: at(200), before: at(204) }, [201, 202, 203]],
      [{ after: 200, before: 204, limit: 2 }, [201, 202]],
      [{ after: 204, before: 200 }, []],
      [{ after: 5, limit: 1 }, [101], 95],
      [{ before: at(103), limit: 50 }, [101, 102]],
      [{ before: at(101) }, []],
      [{ before: 9_999, limit: 1 }, [400]],
      [{ after: at(400) }, []],
      [{ after: '400@lost', limit: 1 }, [101], 1],
    ];
    for (const _ of ['warm', 'cold']) {
      for (const [options, events, missed] of cases)
        expect([options, await lab.entries(options)]).toEqual([
          options,
          events.map((event) => ({ event, position: at(event), missed })),
        ]);
      await lab.restart();
    }
    expect(await lab.take(lab.since(at(150)), 1)).toEqual([151]);
  });

  it('pages back without a gap or a repeat while events arrive', async () => {
    const lab = await feedLab({ paged, keep: Infinity });
    await lab.push(1, 200);
    let [all, last] = [[] as Any[], 200];
    for (let page = await lab.entries({ limit: 50 }); page.length > 0;) {
      all = [...page, ...all];
      await lab.push(last + 1, last + 30);
      last += 30;
      page = await lab.entries({ before: page[0].position, limit: 50 });
    }
    expect(all.map(({ event }) => event)).toEqual(range(1, 200));
  });

  it('sees the events of its handler as copies, and refuses wrong options', async () => {
    const lab = await tablesLab();
    const feed = (self: Self) => self.feed<number[]>('f', { paged });
    await lab.run((self) => [feed(self).push([0]), refuse()]);
    const entries = await lab.run(async (self) => {
      feed(self).push([1]);
      (await feed(self).read())[0]!.event.push(2);
      return await feed(self).read();
    });
    expect(entries).toEqual([{ event: [1], position: expect.stringMatching(/^1@\w+$/) }]);
    for (const name of ['before', 'after', 'limit', 'reverse'])
      expect(await lab.run((self) => feed(self).read({ [name]: 'x' }))).toContain(name);
  });
});

it('feed.read() of an entity with onSave gives the saved events', async () => {
  const Room = entity('room', (self, _key, saved?: FeedState<string>) => {
    const feed = self.feed(saved);
    self.onSave(() => feed.state());
    return {
      async say() {
        feed.push('saved');
        await self.save();
        feed.push('not saved');
        return await feed.read({ limit: 5 });
      },
    };
  });
  await using cluster = new SimCluster({ record: false });
  const node = await cluster.start('a@a.sim', { entities: [Room], storage: memory() });
  const entries = await cluster.run(node.client(Room('k')).say());
  expect(entries).toMatchObject([{ event: 'saved' }]);
  expectTypeOf(entries[0]!).toExtend<{ event: string; position: string }>();
});

describe('a paged feed', () => {
  it('loads only the events that a reader needs, and has no state()', async () => {
    const lab = await feedLab();
    await lab.push(1, 1_000);
    await lab.restart();
    await lab.push(1_001);
    expect(lab.disk.writes.at(-1)).toMatchObject({ events: [], rows: { length: 1 } });
    expect(lab.disk.reads).toEqual([]);
    expect(await lab.read({ limit: 50 })).toEqual(range(952, 1_001));
    expect(lab.disk.reads.map(({ limit }) => limit)).toEqual([49]);
    expect(await lab.run(() => lab.feed().state())).toMatch(/is paged.*Use await feed.read/);
  });

  it('takes over the events of a plain feed, and stays paged without the option', async () => {
    const lab = await feedLab({ keep: Infinity });
    await lab.push(1, 200);
    await lab.restart();
    await lab.push(201, 300);
    const entries = await lab.entries();
    for (const options of [ALL, ALL, { keep: Infinity }]) {
      await lab.deploy(options);
      expect(await lab.entries()).toEqual(entries);
    }
    await lab.push(301);
    expect(await lab.take(lab.since(entries[9].position), 291)).toEqual(range(11, 301));
    expect(await lab.disk.replace()).toMatchObject({ events: [], rows: { length: 301 } });
  });

  it('takes over a long feed in small writes, also across restarts', async () => {
    const lab = await feedLab({ keep: Infinity });
    await lab.push(1, 5_000);
    await lab.deploy(ALL);
    lab.disk.writes.length = 0;
    const { save } = lab.disk.storage;
    let saves = 0;
    lab.disk.storage.save = (...args) => (++saves === 3 ? Promise.reject(new Error('full')) : save(...args));
    await lab.push(5_001);
    await lab.cluster.advance(1_000);
    expect(lab.disk.writes.at(-1).feeds[0].first).toBeLessThan(5_000);
    await lab.push(5_002);
    expect(await lab.read()).toEqual(range(1, 5_002));
    await lab.cluster.advance(1_000);
    expect(Math.max(...lab.disk.writes.map(({ rows }) => rows.length))).toBeLessThan(2_000);
    expect([await lab.read(), await lab.rowCount()]).toEqual([range(1, 5_002), 5_002]);
  });

  it('fails its readers if the storage lacks an event', async () => {
    const lab = await feedLab();
    await lab.push(1, 300);
    await lab.restart();
    const value = (await lab.disk.replace()) as Any;
    await lab.disk.restore({ ...value, rows: value.rows.toSpliced(5, 1) });
    expect(await lab.entries()).toMatch(/lacks some of its events/);
    await expect(lab.take(lab.since(), 300)).rejects.toThrow(/lacks some of its events/);
  });

  it('takes over the events that an entity with onSave has stored', async () => {
    for (const writers of [[['old', 1]], []]) {
      const lab = await feedLab();
      await lab.disk.restore({ f: { first: 1, events: range(1, 200), writers } });
      expect(await lab.read()).toEqual(range(1, 200));
      await lab.restart();
      expect(await lab.take(lab.since(`5@${writers[0]?.[0] ?? ''}`), 2)).toEqual([6, 7]);
    }
  });

  it('hides old events at once after a lower keep, and deletes them bit by bit', async () => {
    const lab = await feedLab();
    await lab.push(1, 1_000);
    await lab.deploy({ paged: true, keep: 10 });
    expect(await lab.read()).toEqual(range(991, 1_000));
    expect(await lab.take(lab.since(), 1)).toEqual([991]);
    for (const event of range(1_001, 1_004)) {
      await lab.push(event);
      expect(lab.disk.writes.at(-1).rows.length).toBeLessThan(300);
    }
    expect(await lab.rowCount()).toBe(10);
  });

  it('does not grow its head with the number of processes', async () => {
    const lab = await feedLab();
    for (const event of range(1, 50)) await lab.push(event).then(lab.restart);
    expect(lab.disk.writes.at(-1).feeds[0].paged.writers.length).toBeLessThan(35);
    const entries = await lab.entries();
    expect(new Set(entries.map(({ position }: Any) => position.split('@')[1])).size).toBe(50);
    const reader = lab.since(entries[2].position);
    expect([await lab.take(reader, 1), reader.position, reader.missed]).toEqual([
      [4],
      entries[3].position,
      0,
    ]);
  });

  it('is empty after the removal of its key', async () => {
    const lab = await feedLab();
    await lab.push(1, 200);
    await lab.run((self) => self.remove());
    await lab.push(7);
    expect([await lab.read(), await lab.rowCount()]).toEqual([[7], 1]);
  });
});

describe('a reader of a paged feed', () => {
  it('gets each event once, although it is slow, processes end and reads fail', async () => {
    const lab = await feedLab();
    await lab.push(1, 600);
    const reader = lab.since();
    const got = await lab.take(reader, 50);
    expect(lab.disk.reads.length).toBeLessThanOrEqual(2);
    await lab.push(601, 900);
    lab.disk.readFailures.push(new Error('the disk is gone'));
    got.push(...(await lab.take(reader, 300)));
    await lab.restart();
    await lab.push(901, 1_000);
    await lab.disk.replace();
    got.push(...(await lab.take(reader, 650)));
    expect([got.join(), reader.missed, lab.disk.readFailures]).toEqual([range(1, 1_000).join(), 0, []]);
  });

  it('can filter and map old events, and resumes', async () => {
    const lab = await feedLab();
    await lab.push(1, 1_000);
    const reader = lab.since(0, (all) => all.filter((n: number) => n % 250 === 0).map((n: number) => -n));
    expect(await lab.take(reader, 2)).toEqual([-250, -500]);
    await lab.restart();
    await lab.push(1_001, 1_250);
    expect([await lab.take(reader, 3), reader.missed]).toEqual([[-750, -1_000, -1_250], 0]);
  });

  it('counts the events that were dropped before it got them', async () => {
    const lab = await feedLab({ paged: true, keep: 500 });
    await lab.push(1, 500);
    const reader = lab.since();
    const got = await lab.take(reader, 1);
    await lab.push(501, 900);
    while (got.at(-1) < 900) got.push(...(await lab.take(reader, 1)));
    expect(got.slice(-500)).toEqual(range(401, 900));
    expect([got.length + reader.missed, reader.missed > 0]).toEqual([900, true]);
  });

  it('misses no event that only a failed write has dropped', async () => {
    const lab = await feedLab({ paged: true, keep: 600 });
    await lab.push(1, 600);
    const reader = lab.since();
    const got = await lab.take(reader, 1);
    lab.disk.hold('save');
    void lab.call(() => pushAll(lab.feed(), 601, 1_000)).catch(() => {});
    await lab.cluster.advance(100);
    void (async () => {
      while (got.at(-1) < 600) got.push((await lab.iterators.get(reader)!.next()).value);
    })();
    await lab.cluster.advance(1_000);
    await lab.disk.replace();
    lab.disk.release('save');
    await lab.cluster.advance(5_000);
    expect([got.join(), reader.missed]).toEqual([range(1, 600).join(), 0]);
  });

  it('can loop in a handler of its own key', async () => {
    const lab = await feedLab();
    await lab.push(1, 300);
    await lab.restart();
    const sum = await lab.run(async () => {
      let total = 0;
      for await (const event of lab.feed().since()) {
        total += event;
        if (event === 300) break;
      }
      return total;
    });
    expect(sum).toBe(45_150);
  });

  // A reader can go back only while the head still has the writer of its position's number.
  it.each([
    [1, 1],
    [40, 8],
  ])('notices a history that a restore has lost, %i processes ago', async (processes, next) => {
    const lab = await feedLab();
    await lab.push(1, 5);
    await lab.restart();
    const backup = await lab.disk.replace();
    await lab.push(-2, -1);
    const { position } = (await lab.entries()).at(-1);
    await lab.restart();
    await lab.disk.restore(backup);
    await lab.push(6, 10);
    for (const event of range(11, 10 + processes)) await lab.restart().then(() => lab.push(event));
    const reader = lab.since(position);
    expect([await lab.take(reader, 1), reader.missed]).toEqual([[next], 1]);
    expect(lab.log).toEqual([]);
    expect([await lab.read({ after: position, limit: 1 }), await lab.read({ before: position })]).toEqual([
      [1],
      [],
    ]);
    expect(await lab.entries({ after: position, limit: 1 })).toMatchObject([{ missed: 1 }]);
  });
});
