/** Tables in each backend, on real nodes. `spec/properties/tables.ts` adds crashes of nodes and splits. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { AppendingStorage } from '../../../../src/durable/storage/contract/appending.ts';
import { copies, entity, files, memory, type Storage, sqlite, type TableKey } from '../../../../src/index.ts';
import { SeededRandom } from '../../../../src/testing/index.ts';
import { TableWorkload, withDelays } from '../../../properties/workloads/tables.ts';
import { needs } from '../../../support/needs.ts';
import { useNodes } from '../../../support/nodes.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../../support/seeds.ts';
import { newSchema, storageAt, useServer } from '../../storage/backends/postgres/server.ts';
import { compareKeys, normalized, randomKeys } from '../../storage/keys.ts';
import { jsonStorage } from '../../storage/storage-backends.ts';
import type { Any, Self } from './lab.ts';

const root = mkdtempSync(join(tmpdir(), 'beamish-tables-'));
afterAll(() => rmSync(root, { recursive: true }));
let paths = 0;

const nodes = useNodes();

/** Makes an empty place. Its result returns a storage for that place. */
type Backend = () => () => Storage;
const inMemory = (make: () => Storage) => () => {
  const storage = make();
  return () => storage;
};
const onDisk = (make: (path: string) => Storage) => () => {
  const path = join(root, `${++paths}`);
  return () => make(path);
};

async function labOn(backend: Backend) {
  const codes: ((self: Self) => unknown)[] = [];
  const Lab = entity('lab', { state: {} }, (self: Self) => ({ run: (at: number) => codes[at]!(self) }));
  const storage = backend()();
  const node = await nodes.start({ entities: [Lab], storage, log: 'silent' });
  const client = node.client(Lab('k'), { timeout: 60_000 });
  const run = (code: (self: Self) => unknown): Promise<Any> => client.run(codes.push(code) - 1);
  const restart = () => run((self) => self.exit('crash')).catch(() => {});
  return { storage: storage as AppendingStorage, run, restart };
}

function orderCases(backend: Backend): void {
  const seeds = seedsFor(10);
  it('sorts random keys as the manual says, and gives them back', { timeout: timeoutFor(seeds) }, () =>
    overSeeds(seeds, async (seed) => {
      const longest = ['\0'.repeat(1_024), 'é'.repeat(512), Array(1_024).fill(null), -(2n ** 8_000n)];
      const keys = [...randomKeys(new SeededRandom(seed), 4_000), ...longest];
      const sorted = keys
        .map((key, value) => ({ key: normalized(key), value }))
        .sort((a, b) => compareKeys(a.key, b.key))
        .filter(({ key }, at, all) => at === all.length - 1 || compareKeys(key, all[at + 1]!.key) !== 0);
      expect(sorted.length).toBeGreaterThan(1_000);
      const { run, restart } = await labOn(backend);
      const table = (self: Self) => self.table<number, TableKey>('t');
      await run((self) => {
        for (const [at, key] of keys.entries()) table(self).set(key, at);
      });
      await restart();
      await run(async (self) => {
        expect(await table(self).list()).toEqual(sorted);
        expect(await table(self).list({ reverse: true })).toEqual(sorted.toReversed());
      });
    }),
  );
}

function modelCases(backend: Backend): void {
  const seeds = seedsFor(10);
  it('reads as a sorted map does, across throws, crashes and moves', { timeout: timeoutFor(seeds) }, () =>
    overSeeds(seeds, async (seed) => {
      const random = new SeededRandom(seed);
      const workload = new TableWorkload(random.fork('workload'), 2);
      const storage = backend();
      const host = () =>
        nodes.start({
          entities: [workload.Tables],
          storage: withDelays(storage(), random, 2),
          log: 'silent',
        });
      let node = await host();
      for (let round = 1; round <= 30; round += 1) {
        const calls = workload.burst(node);
        if (round % 10 === 0) {
          await node.stop();
          node = await host();
        }
        await calls;
      }
      await workload.check(node, true);
      await node.stop();
    }),
  );
}

function apartCases(backend: Backend): void {
  it('ends a process that was replaced at its next read', async () => {
    const { storage, run } = await labOn(backend);
    const pid = await run((self) => {
      self.table('t').set('a', 1);
      return String(self.pid);
    });
    await storage.open('lab/k', true);
    await expect(run((self) => self.table('t').get('a'))).rejects.toThrow(/lab\/k/);
    expect(await run((self) => String(self.pid))).not.toBe(pid);
    expect(await run((self) => self.table('t').get('a'))).toBe(1);
  });

  it('lists rows that are larger than a page, and stores each kind of value', async () => {
    const { run, restart } = await labOn(backend);
    const values = [undefined, null, '', new Map([[1n, new Date(5)]]), Buffer.from([0, 255])];
    for (const letter of 'abc') values.push(letter.repeat(700_000));
    await run((self) => {
      for (const [at, value] of values.entries()) self.table<unknown, number>('t').set(at, value);
    });
    await restart();
    const rows = values.map((value, key) => ({ key, value }));
    expect(await run((self) => self.table('t').list())).toEqual(rows);
    expect(await run((self) => self.table('t').list({ reverse: true }))).toEqual(rows.toReversed());
  });

  it('shows no row of a cleared table or of a removed key in their successors', async () => {
    const { run, restart } = await labOn(backend);
    for (const drop of [(self: Self) => self.table('t').clear(), (self: Self) => self.remove()]) {
      await run((self) => self.table('t').set('old', 1));
      await run(drop);
      await run((self) => self.table('t').set('new', 2));
      await restart();
      expect(await run((self) => self.table('t').list())).toEqual([{ key: 'new', value: 2 }]);
    }
  });
}

describe('a table in memory()', () => {
  orderCases(inMemory(memory));
  apartCases(inMemory(memory));
});
describe("a table in a user's storage of JSON", () => orderCases(inMemory(jsonStorage)));
describe('a table in copies()', () => orderCases(() => () => copies(1)));
describe('a table in files()', () => {
  for (const cases of [orderCases, modelCases]) cases(onDisk(files));
});

describe('a table in sqlite()', () => {
  for (const cases of [orderCases, modelCases, apartCases]) cases(onDisk(sqlite));

  it.each([[['old']], [['new']], [['old', 'new']]])(
    'fails loudly if it is gone at a write to %j',
    async (names) => {
      const { storage, run } = await labOn(onDisk(sqlite));
      await run((self) => self.table('old').set(1, 'row'));
      const file = new (process.getBuiltinModule('node:sqlite').DatabaseSync)(storage.place!);
      file.exec('DELETE FROM entity_tables; DELETE FROM entity_rows');
      file.close();
      const write = run((self) => void names.map((name) => self.table(name).set(2, 'row')));
      await expect(write).rejects.toThrow('a table of lab/k is missing');
      await expect(run((self) => self.table('old').list())).rejects.toThrow('a table of lab/k is missing');
      await run((self) => self.table('old').clear());
      expect(await run((self) => self.table('old').list())).toEqual([]);
    },
  );
});

describe('a table in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const backend: Backend = () => {
    const schema = newSchema();
    return () => storageAt(running.server.url, { schema });
  };
  for (const cases of [orderCases, modelCases, apartCases]) cases(backend);
});
