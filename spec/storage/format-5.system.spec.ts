/** Keys with rows in each built-in storage, and what 0.1.0 makes of them. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import * as current from '../../src/index.ts';
import { MARK } from '../../src/storage/appended.ts';
import { postgres } from '../../src/storage/postgres/index.ts';
import { schemaScript } from '../../src/storage/postgres/schema.ts';
import { sweepAll } from '../entity/operations/states/row-cases.ts';
import { needs, needsSqlite } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { EarlierRelease, needsCommit } from '../support/releases/earlier.ts';
import { checkShelf, expectGoldenShelf, fillShelf, shelfOf } from './golden-shelf.ts';

type Release = typeof current & { postgres: typeof postgres };
const latest: Release = { ...current, postgres };
const SOON = { timeout: 30_000 };
const golden = (name: string): string => join(import.meta.dirname, '../golden', name);

let nodes: Nodes;
let folder: string;
beforeEach(async () => {
  nodes = await Nodes.open();
  folder = mkdtempSync(join(tmpdir(), 'beamish-format-5-'));
});
afterEach(async () => {
  await nodes.close();
  rmSync(folder, { recursive: true });
});

it('sqlite() opens a database of format 5 whole', needsSqlite, async () => {
  copyFileSync(golden('sqlite-format-5.db'), join(folder, 'states.db'));
  await expectGoldenShelf(current.sqlite(join(folder, 'states.db')));
});

describe('keys with rows and 0.1.0', needsCommit('bcbbec1e'), () => {
  let built: EarlierRelease;
  let earlier: Release;
  beforeAll(async () => {
    built = await EarlierRelease.build('bcbbec1e', ['postgres']);
    earlier = await built.load();
  });
  afterAll(() => built.remove());

  async function start(release: Release, storage: current.Storage, more = {}) {
    const Shelf = shelfOf(release);
    const node = await release.startNode(nodes.options({ entities: [Shelf], storage, ...more }));
    nodes.atEnd(() => node.stop());
    return { node, shelf: (key: string, options = {}) => node.client(Shelf(key), { ...SOON, ...options }) };
  }
  type Host = Awaited<ReturnType<typeof start>>;
  const ONCE = { idempotencyKey: 'once' };

  async function fillOthers({ shelf }: Host) {
    await shelf('plain').add();
    await shelf('cleared').add();
    for (const key of ['keyed', 'cleared keyed']) await shelf(key, ONCE).add();
    for (const key of ['cleared', 'cleared keyed']) {
      await shelf(key).set(1, 1);
      await shelf(key).clear();
    }
  }

  async function expectRefusal({ shelf }: Host) {
    await expect(shelf('ada').add()).rejects.toThrow(/shelf\/ada .*update this node/);
    expect(await shelf('cleared keyed', ONCE).add()).toBe(1);
    for (const key of ['plain', 'keyed', 'cleared', 'cleared keyed']) expect(await shelf(key).add()).toBe(2);
  }

  async function rollsBack(storageOf: (release: Release) => current.Storage) {
    const first = await start(latest, storageOf(latest));
    await fillShelf(first.node);
    await fillOthers(first);
    await first.node.stop();
    const storage = storageOf(latest);
    const marks: unknown[] = [];
    for (const key of ['ada', 'plain', 'keyed', 'cleared', 'cleared keyed'])
      marks.push(Reflect.get((await storage.open(`shelf/${key}`)).state as object, MARK));
    expect(marks).toEqual([5, undefined, 3, undefined, 3]);

    const old = await start(earlier, storageOf(earlier));
    await expectRefusal(old);
    await old.node.stop();
    const stored = earlier.states(storageOf(earlier));
    expect(await stored.list('shelf')).toHaveLength(5);
    await expect(stored.put('shelf/ada', {})).rejects.toThrow('format 5');
    expect(await stored.copy(earlier.memory())).toMatchObject({ copied: 4, failed: [{ key: 'shelf/ada' }] });

    await expectGoldenShelf(storage);
    expect(await stored.remove('shelf/ada')).toBe(1);
    await sweepAll(storage);
    await storage.close?.();
  }

  it('0.1.0 refuses only such a key in files(), and leaves it whole', () =>
    rollsBack(({ files }) => files(folder)));

  it('0.1.0 refuses only such a key in sqlite(), and its removal drops the rows', needsSqlite, async () => {
    const file = join(folder, 'states.db');
    await rollsBack(({ sqlite }) => sqlite(file));
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
    const database = new DatabaseSync(file);
    expect(database.prepare('SELECT * FROM entity_rows').all()).toEqual([]);
    database.close();
  });

  describe('in postgres()', needs('PostgreSQL'), () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.create();
    });
    afterAll(() => server.close());

    it('0.1.0 refuses only such a key, and its removal drops the rows', async () => {
      await rollsBack((release) => release.postgres(server.url));
      expect(await server.query('SELECT FROM beamish.entity_rows')).toEqual([]);
    });

    it.each([2, 4])(
      'a role that may only change rows works on, during the migration from %i',
      async (from) => {
        const schema = `golden${from}`;
        const dump = golden(`postgres-${from}.sql`);
        execFileSync(join(server.bin, 'psql'), ['-X', '-v', 'ON_ERROR_STOP=1', '-f', dump, server.url]);
        await server.query(`DELETE FROM ${schema}.hosts; CREATE ROLE ${schema} LOGIN;
        GRANT USAGE ON SCHEMA ${schema} TO ${schema};
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO ${schema}`);
        const options = { schema, timeout: 60_000 };
        const old = await start(earlier, earlier.postgres(server.urlOf('postgres', schema), options));
        const work = async (round: number) => {
          expect(await old.shelf('busy').add()).toBe(round);
          await old.shelf(`gone ${round}`, round % 2 === 0 ? ONCE : {}).add();
          await old.shelf(`gone ${round}`).remove();
        };
        await work(1);
        let [round, isMigrated] = [1, false];
        const working = (async () => {
          while (!isMigrated) await work(++round);
        })();
        // The script gives up if it gets no lock at once. It is not told of the role.
        await expect.poll(() => server.query(schemaScript(schema)), SOON).toBeDefined();
        isMigrated = true;
        await working;
        for (const more of [1, 2]) await work(round + more);
        await old.node.stop();
        const next = await start(latest, postgres(server.urlOf('postgres', schema), options));
        await fillShelf(next.node);
        await checkShelf(next.node);
      },
    );
  });

  const shardsOf = ({ node }: Host) => node.inspect().entities.hosted.shelf!.shards;

  it.each(['a', 'z'])('with copies(), a host with 0.1.0 named %s keeps such a key whole', async (name) => {
    const port = await freePort();
    const add = (release: Release) =>
      start(release, release.copies(2), {
        discovery: release.gossip({ port, multicastIf: '127.0.0.1' }),
        name: nodes.name(release === earlier ? name : 'm'),
      });
    const first = await add(latest);
    await fillShelf(first.node);
    const old = await add(earlier);
    await old.node.joined(SOON);
    await fillOthers(first);
    await first.shelf('ada').set('more', 1);
    await first.shelf('ada').delete('more');
    expect(shardsOf(old)).toBe(0);
    await first.node.stop({ drain: 30_000 });
    await expectRefusal(old);

    const next = await add(latest);
    await next.node.joined(SOON);
    await old.node.stop({ drain: 30_000 });
    await checkShelf(next.node);
    expect(await next.shelf('cleared keyed').add()).toBe(3);
  });
});
