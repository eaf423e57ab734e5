/** A large head keeps its bytes while its feeds change. Nodes and tools still see the exact value. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import type { StoredHead } from '../../../../../src/durable/storage/backends/postgres/states/inline.ts';
import { withLongNames } from '../../../../../src/durable/storage/backends/postgres/states/short-names.ts';
import type { StoredEvent } from '../../../../../src/durable/storage/formats/appended.ts';
import { StateCodec } from '../../../../../src/durable/storage/formats/state-codec.ts';
import * as current from '../../../../../src/index.ts';
import { SeededRandom } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../../../support/releases/earlier.ts';
import { SEED } from '../../../../support/seeds.ts';
import { APPEND, written } from '../../storage-appends.ts';
import { stored } from '../../sweep-cases.ts';
import { newSchema, storageAt, useServer } from './server.ts';

const LARGE = 'x'.repeat(20_000);
const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, at) => from + at);

describe('a large head in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);

  it('is read as it was saved, its column has its state, and no dropped event stays', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const random = new SeededRandom(SEED);
    let { token } = await storage.open('room/1', true);
    let [last, state, steady] = [0, LARGE, 0];
    for (let round = 1; round <= 120; round += 1) {
      const before = last;
      // The feed keeps three events, so a write of more leaves a gap.
      last += random.u32() % 8 === 0 ? 5 : random.u32() % 3;
      if (random.u32() % 10 === 0) state = random.u32() % 4 === 0 ? 'small' : `${LARGE}${round}`;
      const first = Math.max(1, last - 2);
      const from = (start: number) =>
        range(start, last).map((number): StoredEvent => [0, number, `${number}`]);
      const value = written({
        state,
        firsts: [first],
        savedMs: round,
        events: from(Math.max(first, before + 1)),
      });
      await storage.save('room/1', value, token, APPEND);
      const exact = { ...value, events: from(first) };
      expect(await stored(storage, 'room/1')).toEqual(exact);

      const [row] = await query(`SELECT encode(bytes, 'base64') AS head, state,
        ARRAY(SELECT number::int FROM ${schema}.events WHERE feed = 0 ORDER BY 1) AS numbers FROM ${schema}.states`);
      const head = withLongNames(
        new StateCodec().decode(Buffer.from(String(row!.head), 'base64')),
      ) as StoredHead;
      const numbers = head.inline![0] ? [] : range(first, last);
      expect([head.state, row!.state, row!.numbers]).toEqual([state, state, numbers]);
      steady += Number(head.feeds.length === 0);
      if (random.u32() % 20 > 0) continue;
      const opened = await storage.open('room/1', true);
      expect(opened.state).toEqual(exact);
      token = opened.token;
    }
    expect(steady).toBeGreaterThan(10);
    await storage.remove('room/1', token);
    expect(await query(`SELECT FROM ${schema}.events`)).toEqual([]);
  });

  // A bigint changes how all strings of a head are encoded.
  it.each(['größe', 'x'.repeat(100), 'receiptsUntilMs'])(
    'opens with a bigint in its state, and name %# for its feed',
    async (name) => {
      const storage = storageAt(running.server.url, { schema: newSchema() });
      const { token } = await storage.open('room/1', true);
      const value = { ...written({ state: { text: LARGE, cents: 1n } }), feeds: [{ name, first: 1 }] };
      for (const savedMs of [1, 2]) await storage.save('room/1', { ...value, savedMs }, token, APPEND);
      expect((await storage.open('room/1', true)).state).toEqual({ ...value, savedMs: 2 });
    },
  );

  type Release = typeof current & { postgres: typeof postgres };
  async function chatOn(release: Omit<Release, 'postgres'>, storage: current.Storage, keep: number) {
    const Chat = release.entity('chat', { state: { history: '' } }, (self) => {
      const tokens = self.feed<number>('tokens', { keep });
      return {
        fill(history: string) {
          self.state.history = history;
        },
        push: (token: number) => void tokens.push(token),
        read: () => tokens.state(),
      };
    });
    const node = await release.startNode({ entities: [Chat], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    return { node, chat: node.client(Chat('a'), { timeout: 60_000 }) };
  }

  it('shows none of the dropped events that 0.3.0 has left: in the tools, in a copy, and after keep was raised', {
    ...needsCommit(LAST_RELEASE),
    tags: 'slow',
  }, async () => {
    const built = await EarlierRelease.build(LAST_RELEASE, ['storage/postgres']);
    onTestFinished(() => built.remove());
    const old: Release = await built.load();
    const schema = newSchema();
    const { node, chat } = await chatOn(
      old,
      old.postgres(running.server.url, { schema, timeout: 60_000 }),
      5,
    );
    await chat.fill(LARGE);
    for (const token of range(1, 20)) await chat.push(token);
    const feed = await chat.read();
    await node.stop();
    expect(feed.events).toEqual(range(16, 20));
    expect(await query(`SELECT FROM ${schema}.events WHERE feed = 0`)).toHaveLength(20);

    const [storage, copy] = [storageAt(running.server.url, { schema }), current.memory()];
    await current.states(storage).copy(copy);
    for (const one of [storage, copy]) {
      expect((await current.states(one).show('chat/a'))!.feeds).toEqual([{ name: 'tokens', events: 5 }]);
      expect(await (await chatOn(current, one, 100)).chat.read()).toEqual(feed);
    }
  });

  it('keeps its bytes while a paged feed drops events, and a search finds its state and its run', async () => {
    const schema = newSchema();
    const Chat = current.entity(
      'chat',
      { state: { topic: 'tea', history: '' }, index: ['topic'] },
      (self) => {
        const tokens = self.feed<number>('tokens', { paged: true, keep: 2 });
        const wait = self.task('wait', ({ until }) => until('end', (state) => state.topic === ''));
        return {
          fill() {
            self.state.history = LARGE;
            wait.start();
          },
          push: (token: number) => void tokens.push(token),
        };
      },
    );
    const storage = storageAt(running.server.url, { schema });
    const node = await current.startNode({ entities: [Chat], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    const chat = node.client(Chat('a'), { timeout: 60_000 });
    await chat.fill();
    await expect.poll(() => node.tasks(Chat, { status: 'waiting' })).toHaveLength(1);
    const heads = new Set<unknown>();
    for (const token of range(1, 10)) {
      await chat.push(token);
      heads.add((await query(`SELECT md5(bytes) FROM ${schema}.states`))[0]!.md5);
    }
    expect(heads.size).toBe(1);
    expect(await node.tasks(Chat, { status: 'waiting' })).toMatchObject([{ key: 'a', task: 'wait' }]);
    expect(await node.entityStates(Chat, { where: { topic: 'tea' } })).toMatchObject([
      { state: { history: LARGE } },
    ]);
  });
});
