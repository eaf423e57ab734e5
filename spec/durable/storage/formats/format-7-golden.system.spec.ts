/** What 0.3.0 has stored, in each backend. Every later release must read it, and continue its work. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { MARK } from '../../../../src/durable/storage/formats/appended.ts';
import { stepsOf, tasksIn } from '../../../../src/durable/storage/formats/stored-tasks.ts';
import { files, local, memory, type Storage, singleton, sqlite, states } from '../../../../src/index.ts';
import { needs } from '../../../support/needs.ts';
import { Nodes, openNodes } from '../../../support/nodes.ts';
import type { Any } from '../../entity/state/lab.ts';
import { storageAt, useServer } from '../backends/postgres/server.ts';
import {
  type Contents,
  copiesAfter,
  databaseIn,
  folderIn,
  loadDump,
  readGolden,
  SOON,
} from './golden-files.ts';
import { expectGoldenNamed, expectGoldenTrips, fillTrips } from './golden-trip.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-golden-7-'));
afterAll(() => rmSync(top, { recursive: true }));

const folderOf = (contents?: Contents): string => folderIn(top, contents);
const goldenFolder = (): Storage => files(folderOf(readGolden('files-7.json').files));

/** The strings of these fields are the same in each recording. */
const FIXED = [
  'address',
  'code',
  'context',
  'kind',
  'label',
  'limiter',
  'name',
  'outcome',
  'status',
  'step',
  'to',
];

/** Replaces times, ids and messages with their types. */
function shapeOf(value: unknown, field = ''): unknown {
  if (Array.isArray(value)) return value.map((one) => shapeOf(one));
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, shapeOf(one, name)]));
  if (typeof value === 'string') return FIXED.includes(field) ? value : 'string';
  return typeof value === 'number' && value > 1e12 ? 'time' : value;
}

/** Leaves out what depends on timing: outboxes, the marks of crash loops, and the writers of feeds. */
async function shapesIn(storage: Storage): Promise<Record<string, Any>> {
  const shapes: Record<string, unknown> = {};
  for (const entity of ['trip', 'order', 'quota', 'log'])
    for (const key of await storage.keys!(entity)) {
      const stored: Any = (await storage.open(`${entity}/${key}`)).state;
      const { deaths, kept, feeds, events, ...head } = stored;
      shapes[`${entity}/${key}`] = shapeOf({
        ...head,
        tasks: tasksIn(stored).map((task) => ({ ...task, steps: stepsOf(task, stored) })),
        feeds: feeds.map(({ writer, ...feed }: Any, at: number) => ({
          ...feed,
          events: events
            .filter(([position, number]: Any) => position === at && number >= feed.first)
            .map(([, number, event]: Any) => [number, event]),
        })),
      });
    }
  await storage.close?.();
  return shapes;
}

it('only the golden keys with scopes, named idempotency keys or a pause have format 7', async () => {
  const marks = Object.entries(await shapesIn(goldenFolder())).map(([key, shape]) => [key, shape[MARK]]);
  const older = ['failed', 'free', 'queued', 'reopened', 'slot', 'unstored', 'used'].map(
    (key) => `trip/${key}`,
  );
  expect(marks).toHaveLength(21);
  expect(marks.filter(([, mark]) => mark !== 7).sort()).toEqual(
    ['log/large', ...older].map((key) => [key, 3]),
  );
});

it('this release writes format 8 for all that work, and names the idempotency keys of each run', async () => {
  const [nodes, storage] = [await Nodes.open(), memory()];
  onTestFinished(() => nodes.close());
  await fillTrips(nodes, () => storage);
  const shapes = Object.values(await shapesIn(storage));
  expect(shapes.map((shape) => shape[MARK])).toEqual(Array(21).fill(8));
  const runs = shapes
    .flatMap(({ tasks }) => tasks)
    .filter(({ status }) => !['done', 'failed'].includes(status));
  expect(runs.map(({ rules }) => rules)).toEqual(Array(17).fill(2));
});

it('files() opens a folder of format 7, and its work goes on', () => expectGoldenTrips(goldenFolder()));

it('copies() takes the messages of format 7, and their work goes on', () =>
  expectGoldenTrips(copiesAfter('copies-format-7.json')));

describe('sqlite()', () => {
  it('opens a database of format 7, and its work goes on', () =>
    expectGoldenTrips(sqlite(databaseIn(top, 'sqlite-format-7.db'))));

  it('restores a backup of 0.3.0, and its run goes on', async () => {
    const [backup, file] = [join(folderOf(), 'backup.db'), join(folderOf(), 'states.db')];
    writeFileSync(backup, gunzipSync(Buffer.from(readGolden('backups-7.json').sqlite, 'base64')));
    await states(sqlite(file)).restore(backup);
    await expectGoldenNamed(sqlite(file));
  });
});

describe('a backup of files by 0.3.0', () => {
  const { files: contents } = readGolden('backups-7.json');

  it.each(Object.entries({ files, local }))(
    'is restored by %s(), and its run goes on',
    async (_, storageAt) => {
      const folder = folderOf();
      await states(storageAt(folder)).restore(folderOf(contents));
      await expectGoldenNamed(storageAt(folder));
    },
  );

  it('is refused if its manifest counts more keys than it has', async () => {
    const { 'keys/order/named': _lost, ...others } = contents;
    await expect(states(files(folderOf())).restore(folderOf(others))).rejects.toThrow(
      'the backup is incomplete',
    );
  });
});

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();

  it('opens the golden dump of version 8, and its runs and sends go on', async () => {
    const { server } = running;
    loadDump(server, 'postgres-8.sql');
    const open = () => storageAt(server.url, { schema: 'golden8' });

    // The head of `log/large` has its exact end in a row of `events`.
    expect(await server.query('SELECT FROM golden8.events WHERE feed = -1')).not.toEqual([]);
    expect(await shapesIn(open())).toEqual(await shapesIn(goldenFolder()));

    // The dump has the row of a host that was running. Its stamp keeps nodes from joining it.
    const host = { node: 'new@127.0.0.1', creation: 1, port: 1, entities: [] };
    const renewal = JSON.stringify({ run: 'new', number: 1, after: 0, host });
    const [row] = await server.query('SELECT golden8.renew($1) AS answer', [renewal]);
    const [copied, own] = JSON.parse(row!.answer as string).hosts;
    expect([copied.port, copied.formerPort, own.port]).toEqual([undefined, expect.any(Number), 1]);
    await server.query("DELETE FROM golden8.hosts WHERE run = 'new'");

    await expectGoldenTrips(open(), async (node, { Bank }) => {
      const expectGot = (key: string, values: unknown[]) =>
        expect.poll(() => node.call(Bank(key), 'got'), { ...SOON, message: key }).toEqual(values);
      const left = async () =>
        (await server.query('SELECT key FROM golden8.entity_sends')).map(({ key }) => key);
      await expectGot('ready', [{ user: 'ada' }, { list: [1.5, null] }]);
      await expectGot('waiting', ['failing', 'held']);
      await expectGot('exhausted', ['failing']);
      await expect.poll(left, SOON).toEqual(['refused', 'refused']);
      // The receiver had committed this send, but its row was still there.
      await expectGot('committed', ['once']);

      const stuck = await node.tasks(Bank, { status: 'stuck' });
      expect(stuck).toMatchObject([
        { key: 'refused', task: 'inbox:sql', error: expect.stringContaining('closed') },
      ]);
      await expectGot('refused', []);
      expect(await stuck[0]!.retry()).toBe(true);
      await expectGot('refused', ['refused', 'held']);
    });

    // The host in the dump loses its shard.
    const nodes = await openNodes();
    const Desk = singleton('desk', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
    const node = await nodes.start({ entities: [Desk], storage: open() });
    expect(await node.client(Desk(), SOON).add()).toBe(2);
  });
});
