/** What locks, bad writes, lost connections and restores do to `postgres()`. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import pg from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { FencedError } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { APPEND, receipt, written } from '../../storage-appends.ts';
import { startNetwork } from './network.ts';
import {
  containing,
  DETAILS,
  failuresOf,
  fill,
  holding,
  impatientAt,
  newSchema,
  roomKeys,
  storageAt,
  useServer,
  waitingForLocks,
} from './server.ts';

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const statesIn = async (schema: string): Promise<unknown[]> =>
    (await running.server.query(`SELECT DISTINCT state FROM ${schema}.states ORDER BY 1`)).map(
      (row) => row.state,
    );

  describe('when one key is in trouble', () => {
    it('commits the writes of many keys in one transaction', async () => {
      const schema = newSchema();
      await fill(storageAt(running.server.url, { schema }), roomKeys(100));
      const sql = `SELECT count(*)::int AS keys FROM ${schema}.states GROUP BY xmin::text`;
      expect(await running.server.query(sql)).toEqual([{ keys: 100 }]);
    });

    it.each([
      [
        'a constraint',
        (table: string) => `ALTER TABLE ${table} ADD CONSTRAINT refused CHECK (state <> '"bad"')`,
      ],
      [
        'a deferred trigger',
        (table: string) => `
          CREATE FUNCTION ${table}_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$;
          CREATE CONSTRAINT TRIGGER t AFTER UPDATE ON ${table} INITIALLY DEFERRED FOR EACH ROW
          WHEN (NEW.state = '"bad"') EXECUTE FUNCTION ${table}_f()`,
      ],
    ])('fails only the writes that %s refuses', async (_, sql) => {
      const [schema, keys] = [newSchema(), roomKeys(40)];
      const save = await fill(storageAt(running.server.url, { schema }), keys);
      await running.server.query(sql(`${schema}.states`));
      const failures = await failuresOf(keys, (key) => save(key, /\/[12]7/.test(key) ? 'bad' : 'new'));
      expect(failures).toEqual({ 'room/17': containing('refused'), 'room/27': containing('refused') });
      await Promise.all([save('room/17', 'new'), save('room/27', 'new')]);
      expect(await statesIn(schema)).toEqual(['new']);
    });

    it('fails only the write for which a trigger hangs', async () => {
      const [schema, keys] = [newSchema(), roomKeys(4)];
      const save = await fill(storageAt(running.server.url, { schema }), keys);
      const impatient = await impatientAt(running.server.url, { schema, timeout: 2_000 });
      await running.server.query(`
        CREATE FUNCTION ${schema}.f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
        CREATE TRIGGER t AFTER UPDATE ON ${schema}.states FOR EACH ROW WHEN (NEW.key = '2') EXECUTE FUNCTION ${schema}.f()`);
      expect(await failuresOf(keys, (key) => save(key, 'new', impatient))).toEqual({
        'room/2': containing('timeout'),
      });
    });

    it('delays only the keys whose rows somebody has locked, and holds no connection for them', async () => {
      const [schema, keys] = [newSchema(), roomKeys(60)];
      const storage = storageAt(running.server.url, { schema, poolSize: 1 });
      const save = await fill(storage, [...keys, 'room/opened']);
      const commit = await holding(
        running.server,
        `SELECT FROM ${schema}.states WHERE length(key) > 1 FOR UPDATE`,
      );
      const saves = keys.map((key) => save(key, 'new'));
      const opened = storage.open('room/opened');
      await Promise.all([...saves.slice(0, 10), storage.open('room/other')]);
      expect([await statesIn(schema), await waitingForLocks(running.server)]).toEqual([['new', 'old'], 0]);
      await commit();
      await Promise.all(saves);
      expect((await opened).state).toBe('old');
    });

    it('says that a row is locked when the time is up', async () => {
      const schema = newSchema();
      const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
      const impatient = await impatientAt(running.server.url, { schema });
      await holding(running.server, `DELETE FROM ${schema}.states`);
      await expect(save('room/1', 'new', impatient)).rejects.toThrow(
        /locked the row for 400 ms|statement timeout/,
      );
    });

    it('fails only the open of a key whose bytes are damaged', async () => {
      const [schema, keys] = [newSchema(), roomKeys(3)];
      const storage = storageAt(running.server.url, { schema });
      await fill(storage, keys);
      await running.server.query(`UPDATE ${schema}.states SET bytes = 'junk' WHERE key = '1'`);
      expect(await failuresOf(keys, (key) => storage.open(key))).toEqual({
        'room/1': containing(`the state of room/1 in schema ${schema} of 127.0.0.1`),
      });
      await expect(storage.open('room/1')).rejects.toThrow('beamish states put --repair');
    });
  });

  it.each(['server', 'bouncer'] as const)(
    'with a locked table, saves at the %s fail, leave nothing waiting there, and are not written later',
    async (to) => {
      const [schema, keys] = [newSchema(), roomKeys(600)];
      const save = await fill(storageAt(running[to].url, { schema }), keys);
      const impatient = await impatientAt(running[to].url, { schema, poolSize: 2 });
      const commit = await holding(running.server, `LOCK ${schema}.states IN SHARE MODE`);
      const failures = await failuresOf(keys, (key) => save(key, 'new', impatient));
      expect(Object.values(failures)).toEqual(keys.map(() => containing('Look for locks')));
      expect(await waitingForLocks(running.server)).toBe(0);
      await commit();
      expect(await statesIn(schema)).toEqual(['old']);
      await save('room/1', 'new');
    },
  );

  it('lets requests wait for a connection that works if the server admits no more', async () => {
    const { server } = running;
    await server.query(
      'CREATE ROLE narrow LOGIN CONNECTION LIMIT 1; GRANT CREATE ON DATABASE postgres TO narrow',
    );
    const storage = storageAt(server.urlOf('postgres', 'narrow'), { schema: newSchema() });
    expect(await failuresOf(roomKeys(1_000), (key) => storage.open(key))).toEqual({});
  });

  it('never deadlocks when nodes open, write and remove the same keys in different orders', async () => {
    const [schema, keys] = [newSchema(), roomKeys(30)];
    const fenced = (error: unknown): void => expect(error).toBeInstanceOf(FencedError);
    await Promise.all(
      [keys, keys.toReversed(), keys.toSorted()].map(async (order) => {
        const storage = storageAt(running.server.url, { schema });
        for (let round = 0; round < 12; round += 1)
          await Promise.all(
            order.map(async (key, at) => {
              const { token } = await storage.open(key);
              const kind = (at + round) % 3;
              const value = written({ isAbsent: kind === 1, receipts: [receipt('id', 9)] });
              await (kind === 0 ? storage.remove(key, token) : storage.save(key, value, token, APPEND)).catch(
                fenced,
              );
            }),
          );
      }),
    );
    expect(running.server.log).not.toMatch(/deadlock|duplicate key/);
    expect(
      await running.server.query(`SELECT FROM ${schema}.states JOIN ${schema}.absent USING (id)`),
    ).toEqual([]);
  });

  describe('when the network fails', () => {
    it('gives up a silent connection, and refuses the write that arrives late', async () => {
      const [schema, network] = [newSchema(), await startNetwork(running.server.port)];
      const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
      const impatient = await impatientAt(network.url, { schema, timeout: 1_000 });
      const deliver = network.holdRequests();
      await expect(save('room/1', 'late', impatient)).rejects.toThrow('no answer within');
      await save('room/1', 'new');
      await deliver();
      expect(await statesIn(schema)).toEqual(['new']);
    });

    it('keeps the token usable after a write whose answer was lost', async () => {
      const [schema, network] = [newSchema(), await startNetwork(running.server.port)];
      const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
      const impatient = await impatientAt(network.url, { schema, timeout: 1_000 });
      network.dropAnswers();
      await expect(save('room/1', 'unknown', impatient)).rejects.toThrow('no answer within');
      expect(await statesIn(schema)).toEqual(['unknown']);
      await save('room/1', 'new');
      expect(await statesIn(schema)).toEqual(['new']);
    });

    it('fails no call because of idle connections that the server has forgotten', async () => {
      const [schema, network] = [newSchema(), await startNetwork(running.server.port)];
      const storage = storageAt(network.url, { schema });
      const save = await fill(storage, ['room/1']);
      await Promise.all([0, 1, 2].map((shard) => storage.due(shard, 0)));
      network.forget();
      await save('room/1', 'new');
      expect(await statesIn(schema)).toEqual(['new']);
    });

    it('connects its own connection again after a statement without an answer', async () => {
      const network = await startNetwork(running.server.port);
      const own = new Database(network.url, { schema: newSchema() }).ownConnection();
      onTestFinished(() => own.close());
      const pid = (timeoutMs: number) => own.query('SELECT pg_backend_pid()', [], timeoutMs);
      const first = await pid(60_000);
      expect(await pid(60_000)).toEqual(first);
      network.dropAnswers();
      await expect(pid(50)).rejects.toThrow('no answer within 50 ms');
      expect(await pid(60_000)).not.toEqual(first);
    });

    it('gives up a server that accepts a connection and says nothing', async () => {
      const silent = createServer((socket) => void socket.resume());
      await once(silent.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void silent.close());
      const url = `postgres://shop@127.0.0.1:${(silent.address() as AddressInfo).port}/shop`;
      await expect(storageAt(url, { connectTimeout: 50 }).open('room/1')).rejects.toThrow(
        'Check that the server runs',
      );
    });
  });

  it('does not count the time in which the program was too busy to send a write', async () => {
    const schema = newSchema();
    const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
    const saved = save('room/1', 'new');
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + 61_000);
    await saved.finally(() => vi.restoreAllMocks());
    expect(await statesIn(schema)).toEqual(['new']);
  });

  it('refuses the next write after the database has lost an acknowledged one', async () => {
    const schema = newSchema();
    const save = await fill(storageAt(running.server.url, { schema }), roomKeys(2));
    await running.server.query(`CREATE TABLE ${schema}.backup AS SELECT * FROM ${schema}.states`);
    await save('room/0', 'lost');
    await running.server.query(
      `TRUNCATE ${schema}.states; INSERT INTO ${schema}.states SELECT * FROM ${schema}.backup`,
    );
    await expect(save('room/0', 'new')).rejects.toThrow(FencedError);
    await save('room/1', 'new');
  });

  it('deletes the row of a key that was only read after a day, and its process can still write', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const [read, overtaken] = [await storage.open('room/read'), await storage.open('room/overtaken')];
    await running.server.query(`UPDATE ${schema}.absent SET opened_at = now() - interval '25 hours'`);
    await fill(storage, ['room/other']);
    expect(await running.server.query(`SELECT FROM ${schema}.absent`)).toEqual([]);
    vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 25 * 3_600_000);
    onTestFinished(() => void vi.restoreAllMocks());
    await storage.save('room/read', 'first', read.token, DETAILS);
    await storage.save('room/read', 'second', read.token, DETAILS);
    await storage.open('room/overtaken');
    await expect(storage.save('room/overtaken', 1, overtaken.token, DETAILS)).rejects.toThrow(FencedError);
    expect(await statesIn(schema)).toEqual(['old', 'second']);
  });

  describe('close()', () => {
    const connections = async (name: string): Promise<number> =>
      (await running.server.query('SELECT FROM pg_stat_activity WHERE application_name = $1', [name])).length;

    it('lets begun saves finish and ends the pool, and a later call connects again', async () => {
      const schema = newSchema();
      const storage = storageAt(`${running.server.url}?application_name=${schema}`, { schema });
      const save = await fill(storage, ['room/1']);
      expect(await connections(schema)).toBe(1);
      await Promise.all([save('room/1', 'new'), storage.close!(), storage.close!()]);
      await expect.poll(() => connections(schema)).toBe(0);
      await save('room/1', 'newer');
    });

    it('fails no call of another node that shares the storage', async () => {
      const storage = storageAt(running.server.url, { schema: newSchema(), poolSize: 1 });
      const calls = roomKeys(5).map(() => storage.keys('room'));
      await calls[0];
      await storage.close!();
      expect(await Promise.all(calls)).toEqual([[], [], [], [], []]);
    });

    it("leaves the user's pool open, with the settings that it had", async () => {
      const pool = new pg.Pool({ connectionString: running.server.url, max: 1, query_timeout: 60_000 });
      onTestFinished(() => pool.end());
      await pool.query("SET default_transaction_isolation = 'repeatable read'; SET synchronous_commit = off");
      const settings = async () =>
        (await pool.query("SELECT name, setting FROM pg_settings WHERE name !~ '^plpgsql'")).rows;
      const before = await settings();
      const storage = storageAt(pool, { schema: newSchema() });
      await fill(storage, ['room/1']);
      await storage.close!();
      expect(await settings()).toEqual(before);
    });
  });

  it('keeps acknowledged saves and their tokens through a crash, also with synchronous_commit off', async () => {
    const schema = newSchema();
    const url = `${running.server.url}?options=${encodeURIComponent('-c synchronous_commit=off')}`;
    const pool = new pg.Pool({ connectionString: url });
    onTestFinished(() => pool.end());
    await running.server.query("ALTER SYSTEM SET wal_writer_delay = '10s'");
    await running.server.query('SELECT pg_reload_conf()');
    const save = await fill(storageAt(pool, { schema }), ['room/1']);
    for (const state of [1, 2, 'last']) await save('room/1', state);
    await running.server.stop('immediate');
    await expect(save('room/1', 'lost')).rejects.toThrow('Check that the server runs');
    await running.server.start();
    expect(await statesIn(schema)).toEqual(['last']);
    await save('room/1', 'new');
  });
});
