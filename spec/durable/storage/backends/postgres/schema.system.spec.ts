/** How `postgres()` creates and checks its schema, and what it says about a database that it cannot use. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { inspect } from 'node:util';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { VERSION } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { entity, startNode } from '../../../../../src/index.ts';
import { naming } from '../../../../support/messages.ts';
import { needs } from '../../../../support/needs.ts';
import { expectGoldenRooms, once, Room, startRooms } from '../../storage-appends.ts';
import { printSchema } from './print-schema.ts';
import { fill, holding, newSchema, storageAt, useServer } from './server.ts';

describe('the schema of postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const settings = { default_transaction_isolation: 'serializable' };
  const running = useServer({
    settings,
    hba: ['host all guarded all scram-sha-256', 'hostnossl all encrypted all reject'],
  });
  const query = (sql: string) => running.server.query(sql);
  const psql = (input: string): unknown =>
    execFileSync(join(running.server.bin, 'psql'), ['-X', '-v', 'ON_ERROR_STOP=1', running.server.url], {
      input,
      stdio: 'pipe',
    });

  it.each(['server', 'bouncer'] as const)(
    'is created once if many nodes start at the %s together',
    async (to) => {
      const schema = newSchema();
      const storages = Array.from({ length: 6 }, () => storageAt(running[to].url, { schema }));
      await Promise.all(storages.map((storage, at) => fill(storage, [`room/${at}`])));
      expect(await storages[0]!.keys('room')).toHaveLength(6);
    },
  );

  it('is not locked by a node that starts, so a VACUUM or an open transaction stops nobody', async () => {
    const schema = newSchema();
    const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
    const tables = await query(`SELECT tablename FROM pg_tables WHERE schemaname = '${schema}'`);
    const all = tables.map(({ tablename }) => `${schema}.${tablename}`).join();
    // The first mode is that of VACUUM. Together they conflict with every lock of DDL.
    await holding(
      running.server,
      `LOCK ${all} IN SHARE UPDATE EXCLUSIVE MODE; LOCK ${all} IN ROW EXCLUSIVE MODE`,
    );
    await fill(storageAt(running.server.url, { schema }), ['room/2']);
    await save('room/1', 'new');
  });

  it('is migrated in short attempts while somebody holds a lock that the migration needs', async () => {
    const schema = newSchema();
    await query(`CREATE SCHEMA ${schema};
      CREATE TABLE ${schema}.beamish_version AS SELECT 0 AS version, 0 AS compatible_with`);
    const commit = await holding(running.server, `LOCK ${schema}.beamish_version IN SHARE MODE`);
    const filled = fill(storageAt(running.server.url, { schema }), ['room/1']);
    const attempts = () => running.server.log.split('due to lock timeout').length - 1;
    await expect.poll(attempts).toBeGreaterThan(1);
    await commit();
    await filled;
  });

  it('can be made by an administrator, for a role that may only change rows', async () => {
    const [schema, role] = [`Shop's "data"; --`, 'app@shop'];
    await query(`CREATE ROLE "${role}" LOGIN`);
    const storage = storageAt(running.server.urlOf('postgres', encodeURIComponent(role)), { schema });
    await expect(storage.open('room/1')).rejects.toThrow(/permission denied.*npx beamish schema --role/);
    const { out } = await printSchema('--schema', schema, '--role', role);
    psql(out);
    const node = await startRooms(storage);
    expect(await once(node, 'ada', 'first').say('a')).toBe(1);
    psql(out);
    await node.client(Room('ada')).remove();
    await node.stop();
    expect(await once(await startRooms(storage), 'ada', 'first').say('a')).toBe(1);
  });

  it('can be made by a role that owns only its schema', async () => {
    await query('CREATE ROLE owner LOGIN; CREATE SCHEMA owned AUTHORIZATION owner');
    const storage = storageAt(running.server.urlOf('postgres', 'owner'), { schema: 'owned' });
    await fill(storage, ['room/1']);
    expect(await storage.keys('room')).toEqual(['1']);
  });

  it('may have a newer version, unless that version excludes this release', async () => {
    const schema = newSchema();
    const open = () => storageAt(running.server.url, { schema }).open('room/1');
    await open();
    await query(`UPDATE ${schema}.beamish_version SET version = 99`);
    await open();
    await query(`UPDATE ${schema}.beamish_version SET compatible_with = 99`);
    await expect(open()).rejects.toThrow(naming('has version 99', `knows version ${VERSION}`, 'Update'));
  });

  it.each(['states', 'hosts', 'shards'])(
    'does not take over the table %s of another program',
    async (table) => {
      const schema = newSchema();
      await query(
        `CREATE SCHEMA ${schema}; CREATE TABLE ${schema}.${table} (id bigint PRIMARY KEY, host bigint)`,
      );
      await expect(storageAt(running.server.url, { schema }).open('room/1')).rejects.toThrow(
        'Choose an empty one',
      );
      expect(await query(`SELECT FROM pg_tables WHERE schemaname = '${schema}'`)).toHaveLength(1);
    },
  );

  it('opens the golden dump of version 1', async () => {
    psql(readFileSync(new URL('../../../../golden/postgres-1.sql', import.meta.url), 'utf8'));
    await expectGoldenRooms(storageAt(running.server.url, { schema: 'golden' }));
  });

  it('opens the golden dump of version 2, and trusts its index', async () => {
    psql(readFileSync(new URL('../../../../golden/postgres-2.sql', import.meta.url), 'utf8'));
    const storage = storageAt(running.server.url, { schema: 'golden2' });
    const Indexed = entity('room', { state: { count: 0 }, index: ['count'] }, () => ({}));
    const node = await startNode({ storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    const rows = () => query('SELECT xmin FROM golden2.states ORDER BY id');
    const before = await rows();
    expect(await node.entityKeys(Indexed, { where: { count: 1 } })).toEqual(['plain']);
    expect(await rows()).toEqual(before);
    await expectGoldenRooms(storage);
  });

  it('opens the golden dump of version 3', async () => {
    psql(readFileSync(new URL('../../../../golden/postgres-3.sql', import.meta.url), 'utf8'));
    await expectGoldenRooms(storageAt(running.server.url, { schema: 'golden3' }));
  });

  it('opens the golden dump of version 4', async () => {
    psql(readFileSync(new URL('../../../../golden/postgres-4.sql', import.meta.url), 'utf8'));
    await expectGoldenRooms(storageAt(running.server.url, { schema: 'golden4' }));
  });

  const Board = entity('board', { state: { game: '', best: 0 }, index: [['game', 'best']] }, (self) => {
    const scores = self.table<number>('scores');
    return { scores: () => scores.list() };
  });
  const SCORES = [
    { key: 'ada', value: 7 },
    { key: 'ben', value: 3 },
  ];

  it('opens the golden dump of version 5, with its rows', async () => {
    psql(readFileSync(new URL('../../../../golden/postgres-5.sql', import.meta.url), 'utf8'));
    const storage = storageAt(running.server.url, { schema: 'golden5' });
    await expectGoldenRooms(storage);
    const node = await startNode({ entities: [Board], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    expect(await node.client(Board('a')).scores()).toEqual(SCORES);
  });

  it.each([6, 7])(
    'opens the golden dump of version %i, keeps its places, and changes only signatures',
    async (version) => {
      psql(readFileSync(new URL(`../../../../golden/postgres-${version}.sql`, import.meta.url), 'utf8'));
      const schema = `golden${version}`;
      const storage = storageAt(running.server.url, { schema });
      const rows = () =>
        query(
          `SELECT jsonb_strip_nulls(to_jsonb(s)) - 'signature' AS row FROM ${schema}.states s ORDER BY 1`,
        );
      const before = await rows();
      const node = await startNode({ storage, epmd: { mode: 'off' } });
      onTestFinished(() => node.stop());
      expect(await node.entityStates(Board, { where: { game: 'go' }, orderBy: 'best' })).toMatchObject([
        { key: 'b', state: { best: 2 } },
        { key: 'a', state: { best: 7 } },
      ]);
      expect(await rows()).toEqual(before);
      await expectGoldenRooms(storage);
    },
  );

  it.each([
    ['a server that requires TLS', 'postgres', 'encrypted:s3cret', 'add sslmode=verify-full'],
    ['a wrong password', 'postgres', 'guarded:s3cret', 'Check the user and the password'],
    ['a missing password', 'postgres', 'guarded', 'Check the user and the password'],
    ['a missing database', 'missing', 'postgres:s3cret', 'Create the database'],
  ])('is out of reach with %s, and the error says so', async (_, database, user, advice) => {
    const storage = storageAt(running.server.urlOf(database, user), {});
    const error = await storage.open('room/1').catch((thrown) => thrown);
    expect(error.message).toContain(advice);
    expect(inspect(error, { depth: 9 })).not.toContain('s3cret');
  });

  it('needs a database in UTF-8', async () => {
    await query("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
    await expect(storageAt(running.server.urlOf('latin'), {}).open('room/1')).rejects.toThrow(
      naming('LATIN1', "ENCODING 'UTF8'"),
    );
  });

  it('cannot be written on a read-only server, and a new connection then looks for the primary', async () => {
    const schema = newSchema();
    await fill(storageAt(running.server.url, { schema }), ['room/1']);
    await query(
      'CREATE ROLE reader LOGIN SUPERUSER; ALTER ROLE reader SET default_transaction_read_only = on',
    );
    const storage = storageAt(running.server.urlOf('postgres', 'reader'), { schema });
    expect(await storage.keys('room')).toEqual(['1']);
    await expect(storage.open('room/1')).rejects.toThrow('Connect to the primary server');
    // This changes only new connections, like a host name that points to another server.
    await query('ALTER ROLE reader RESET default_transaction_read_only');
    expect((await storage.open('room/1')).state).toBe('old');
  });

  it("is reached beside the user's busy pool, with its password and its preparation", async () => {
    await query("CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 's3cret'");
    const config = { host: '127.0.0.1', port: running.server.port, user: 'guarded', database: 'postgres' };
    const pool = new pg.Pool({ ...config, password: async () => 's3cret', max: 1 });
    pool.on('connect', (client) => void client.query('SET ROLE postgres'));
    const busy = await pool.connect();
    const database = new Database(pool, { schema: newSchema(), timeout: 60_000, connectTimeout: 1_500 });
    const own = database.ownConnection();
    expect(await own.query('SELECT current_user', [], 60_000)).toEqual([{ current_user: 'postgres' }]);
    expect(await database.query('SELECT current_user')).toEqual([{ current_user: 'postgres' }]);
    busy.release();
    await Promise.all([own.close(), database.close(), pool.end()]);
  });

  it("opens no spare connection if only its own statements fill the user's pool", async () => {
    const pool = new pg.Pool({ connectionString: running.server.url, max: 2 });
    const database = new Database(pool, { schema: newSchema(), timeout: 60_000, connectTimeout: 60_000 });
    const pids = await Promise.all(
      Array.from({ length: 20 }, () => database.look('SELECT pg_backend_pid() AS pid')),
    );
    expect(new Set(pids.map(([row]) => row!.pid)).size).toBe(2);
    await pool.end();
  });

  it('says so if its own statements leave no connection free', async () => {
    const database = new Database(running.server.url, {
      poolSize: 1,
      timeout: 60_000,
      connectTimeout: 1_500,
    });
    const release = await holding(running.server, 'SELECT pg_advisory_xact_lock(7)');
    await database.look('SELECT');
    const blocked = database.look('SELECT pg_advisory_xact_lock(7)');
    await expect(database.look('SELECT')).rejects.toThrow(
      /no free connection within 1500 ms.*pool are taken/,
    );
    await release();
    await blocked;
    await database.close();
  });

  it('leaves no connection open for each retry while the password function throws, and names it', async () => {
    await query("DROP ROLE IF EXISTS guarded; CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 's3cret'");
    const sockets: Socket[] = [];
    let read = (): string => {
      throw new Error('the vault is sealed');
    };
    const config = { host: '127.0.0.1', port: running.server.port, user: 'guarded', database: 'postgres' };
    const stream = () => sockets[sockets.push(new Socket()) - 1];
    const pool = new pg.Pool({ ...config, password: () => read(), stream });
    onTestFinished(async () => {
      for (const socket of sockets) socket.destroy();
      await pool.end();
    });
    const database = new Database(pool, { timeout: 60_000, connectTimeout: 60_000 });
    for (let n = 0; n < 10; n += 1)
      await expect(database.look('SELECT')).rejects.toThrow(
        'password function has failed: the vault is sealed',
      );
    expect(sockets.filter(({ destroyed, pending }) => !destroyed && !pending).length).toBeLessThanOrEqual(1);
    read = () => 's3cret';
    expect(await database.look('SELECT 1 AS one')).toEqual([{ one: 1 }]);
  });

  it('cannot be used with a pool in pipeline mode, and the error says what to do', async () => {
    const pool = new pg.Pool({ connectionString: running.server.url, pipeline: true } as pg.PoolConfig);
    onTestFinished(() => pool.end());
    await expect(storageAt(pool, {}).open('room/1')).rejects.toThrow('Pass the URL instead');
  });
});
