/** What running nodes do when a newer release migrates their schema. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import type { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import {
  COMPATIBLE_WITH,
  schemaScript,
  VERSION,
} from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import * as current from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { naming } from '../../../../support/messages.ts';
import { needs } from '../../../../support/needs.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../../../support/releases/earlier.ts';
import { releasedSchema } from './released-schema.ts';
import {
  failuresOf,
  fill,
  holding,
  newSchema,
  roomKeys,
  storageAt,
  useServer,
  waitingForLocks,
} from './server.ts';

const PATIENT = { timeout: 60_000, connectTimeout: 60_000 };
const UPDATE = naming(`has version ${VERSION + 1}`, `knows version ${VERSION}`, 'Update Beamish');

describe('a migration by a newer release', needs('PostgreSQL', 'PgBouncer'), () => {
  // With this default, a transaction that has waited for the migration would still see the old version.
  const running = useServer({ settings: { default_transaction_isolation: 'repeatable read' } });
  const query = (sql: string) => running.server.query(sql);
  const migration = (schema: string, compatibleWith = VERSION + 1) => `LOCK ${schema}.beamish_version;
    UPDATE ${schema}.beamish_version SET version = ${VERSION + 1}, compatible_with = ${compatibleWith}`;
  const statesIn = async (schema: string) =>
    (await query(`SELECT DISTINCT state FROM ${schema}.states WHERE entity NOT LIKE 'beamish.%'`)).map(
      ({ state }) => state,
    );

  async function counterOn(release: typeof current, storage: current.Storage) {
    const Counter = release.entity('counter', { state: { count: 0 } }, (self) => ({
      add: () => ++self.state.count,
    }));
    const node = await release.startNode({
      entities: [Counter],
      storage,
      epmd: { mode: 'off' },
      log: 'silent',
    });
    onTestFinished(() => node.stop());
    return { node, add: (key = 'a', timeout = 60_000) => node.client(Counter(key), { timeout }).add() };
  }

  it('stops nobody if this release can follow it', async () => {
    const schema = newSchema();
    const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
    await query(migration(schema, VERSION));
    await save('room/1', 'new');
    expect(await statesIn(schema)).toEqual(['new']);
  });

  it.each(['server', 'bouncer'] as const)('fails lone saves, batches and opens at the %s', async (to) => {
    const [schema, keys] = [newSchema(), roomKeys(20)];
    const storage = storageAt(running[to].url, { schema });
    const save = await fill(storage, keys);
    await query(migration(schema));
    await expect(save('room/1', 'new')).rejects.toThrow(UPDATE);
    expect(Object.keys(await failuresOf(keys, (key) => save(key, 'new')))).toHaveLength(20);
    await expect(storage.open('room/new')).rejects.toThrow(UPDATE);
    expect(await statesIn(schema)).toEqual(['old']);
    expect(await query(`SELECT FROM ${schema}.absent`)).toEqual([]);
  });

  it('fails each kind of statement that has waited for it', async () => {
    const schema = newSchema();
    const database = new Database(running.server.url, { schema, ...PATIENT });
    const own = database.ownConnection();
    onTestFinished(async () => void (await Promise.all([own.close(), database.close()])));
    await database.query(`CREATE TABLE ${schema}.marks ()`);
    const sql = `INSERT INTO ${schema}.marks DEFAULT VALUES`;
    // A connection that has its plans already waits at another point.
    await database.call('SELECT', [], 60_000, 60_000);
    const commit = await holding(running.server, migration(schema));
    const all = [
      database.call(sql, [], 60_000, 60_000),
      database.query(sql),
      database.byIndex(sql, []),
      database.look(sql),
      own.query(sql, [], 60_000),
    ].map((one) => one.catch(({ message }) => message));
    await expect.poll(() => waitingForLocks(running.server)).toBe(all.length);
    await commit();
    for (const result of await Promise.all(all)) expect(result).toMatch(UPDATE);
    await expect(database.block(sql)).rejects.toThrow(UPDATE);
    expect(await query(`TABLE ${schema}.marks`)).toEqual([]);
  });

  it('commits only after a save that has begun', async () => {
    const schema = newSchema();
    const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
    const proceed = await holding(running.server, `LOCK ${schema}.states IN SHARE MODE`);
    const saved = save('room/1', 'new');
    await expect.poll(() => waitingForLocks(running.server)).toBe(1);
    const migrated = query(`${migration(schema)}; SELECT state FROM ${schema}.states`);
    await expect.poll(() => waitingForLocks(running.server)).toBe(2);
    await Promise.all([proceed(), saved]);
    expect(await migrated).toEqual([{ state: 'new' }]);
  });

  it('waits for the transactions of nodes if it excludes a version', async () => {
    const schema = newSchema();
    await query(releasedSchema(8, schema));
    const commit = await holding(running.server, `TABLE ${schema}.beamish_version`);
    await expect(query(schemaScript(schema))).rejects.toThrow('lock timeout');
    await commit();
    await query(schemaScript(schema));
    expect(await query(`SELECT compatible_with FROM ${schema}.beamish_version`)).toEqual([
      { compatible_with: COMPATIBLE_WITH },
    ]);
  });

  it('makes a host fail its calls, lose its lease and stop being ready', async () => {
    const schema = newSchema();
    const { node, add } = await counterOn(current, storageAt(running.server.url, { schema }));
    await add();
    await query(migration(schema));
    const renewals = () => query(`SELECT number FROM ${schema}.hosts`);
    const before = await renewals();
    await expect(add('a', 1_500)).rejects.toThrow(UPDATE);
    await expect.poll(() => runtimeOf(node).notReady.join(), { timeout: 30_000 }).toMatch(UPDATE);
    await expect(add('b', 500)).rejects.toThrow(UPDATE);
    expect(await renewals()).toEqual(before);
    expect(await statesIn(schema)).toEqual([{ count: 1 }]);
  });

  it(
    "to today's version lets a host of 0.3.0 go on, and start again",
    needsCommit(LAST_RELEASE),
    async () => {
      const built = await EarlierRelease.build(LAST_RELEASE, ['storage/postgres']);
      onTestFinished(() => built.remove());
      const old: typeof current & { postgres: typeof postgres } = await built.load();
      const schema = newSchema();
      const oldStorage = () => old.postgres(running.server.url, { schema, ...PATIENT });
      const first = await counterOn(old, oldStorage());
      await first.add();
      await storageAt(running.server.url, { schema }).open('room/1');
      expect(await query(`SELECT version FROM ${schema}.beamish_version`)).toEqual([{ version: VERSION }]);
      expect([await first.add(), await first.add('b')]).toEqual([2, 1]);
      await first.node.stop();
      expect(await (await counterOn(old, oldStorage())).add()).toBe(3);
    },
  );
});
