/** The warnings of the durable layer that no spec of their own topic provokes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { actor, entity, files, memory, ReplyError, startNode } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { warnings } from '../entity/tasks/world.ts';

const fail = (error) => {
  throw error;
};
const naming = (code, fact) => expect.stringMatching(new RegExp(`${fact.source}.*\\[${code}\\]`));

/** Each situation is the setup of an entity whose method `go` gets one call, and the options of that entity. */
it.each([
  [
    'KEY_STOP_FAILED',
    /room\/tea.*the lamp is broken/,
    (self) => {
      self.onStop(() => fail(new Error('the lamp is broken')));
      return { go() {} };
    },
  ],
  [
    'REPLY_ERROR_WITHOUT_CALLER',
    /room\/tea.*closed today/,
    (self) => ({
      go: () => void self.cast(self.pid, 'enter'),
      enter: () => fail(new ReplyError('closed today')),
    }),
  ],
  [
    'ENTITY_STREAM_FAILED',
    /room\/tea.*the tap is dry/,
    () => ({
      async *go() {
        yield 1;
        throw new Error('the tap is dry');
      },
    }),
  ],
  [
    'FEED_NOT_SAVED',
    /room .*feed\.state\(\)/,
    (self) => {
      const feed = self.feed();
      self.onSave(() => 'only this');
      return { go: () => [feed.push('hello'), self.save()][1] };
    },
    {},
  ],
  [
    'TASK_FAILED_WITH_CALLER',
    /"book" of room\/tea.*sold out/,
    (self) => {
      const book = self.task('book', () => fail(new ReplyError('sold out')));
      return { go: () => book.run() };
    },
  ],
  [
    'CONDITION_STALE',
    /"second" of room\/tea.*"funds"/,
    (self) => {
      const spend = async ({ until, update }) => {
        await until('funds', () => self.state.coins > 0);
        update('spend', (state) => void state.coins--);
      };
      const tasks = ['first', 'second'].map((name) => self.task(name, spend));
      self.onAlarm(() => void self.state.coins++);
      return { go: () => [tasks.map((task) => task.start()), self.alarm({ in: 1_000 })][1] };
    },
  ],
])('%s names %s', async (code, fact, setup, options = { state: { coins: 0 } }) => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { log, lines } = warnings();
  const Room = entity('room', options, setup);
  const node = await cluster.start('a@a.sim', { entities: [Room], storage: memory(), log });
  const go = async () => {
    const answer = await node.client(Room('tea')).go();
    if (answer?.[Symbol.asyncIterator]) await Array.fromAsync(answer);
  };
  // In some situations, the caller gets the error too.
  await cluster.run(go().catch(() => {}));
  await cluster.advance(5_000);
  await cluster.stop(node.name);
  expect(lines).toEqual([naming(code, fact)]);
});

it('COMMITTED_MESSAGE_LOST names a key whose message to an alias on another node cannot be encoded', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { log, lines } = warnings();
  const Porter = actor('porter', (self) => ({ alias: () => self.monitor(self.pid) }));
  const Room = entity('room', { state: { seats: 0 } }, (self) => ({
    // Half of a surrogate pair has no UTF-8.
    add: (to) => self.send(to, '\ud83d') && ++self.state.seats,
  }));
  const node = await cluster.start('a@a.sim', { entities: [Room], storage: memory(), payload: 'etf', log });
  const other = await cluster.start('b@b.sim');
  await cluster.run(other.connect(node.name));
  const alias = await cluster.run(other.client(Porter, other.spawn(Porter)).alias());
  expect(await cluster.run(other.client(Room('tea'), { retry: true }).add(alias))).toBe(1);
  expect(lines).toEqual([naming('COMMITTED_MESSAGE_LOST', /room\/tea/)]);
});

it('STORAGE_FILE_CONFLICT names a file that was deleted under its running key', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { log, lines } = warnings();
  const Room = entity('room', { state: { seats: 0 } }, (self) => ({ add: () => ++self.state.seats }));
  await using node = await startNode({
    entities: [Room],
    storage: files(folder),
    epmd: { mode: 'off' },
    log,
  });
  await node.client(Room('tea')).add();
  rmSync(join(folder, 'keys/room/tea'));
  await expect(node.client(Room('tea')).add()).rejects.toThrow();
  expect(lines).toContainEqual(naming('STORAGE_FILE_CONFLICT', /keys.room.tea/));
});
