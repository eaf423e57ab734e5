/** What `postgres()` costs with many keys and long feeds, as the server counts it. And a failover. */
import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { FencedError } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { expectCostIgnoresKeep } from '../../storage-appends.ts';
import { fill, newSchema, roomKeys, storageAt, useServer } from './server.ts';

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { autovacuum: 'off' } });

  it('reads few rows among 100,000 with alarms, also with plans from when the table was empty', async () => {
    const [schema, keys] = [newSchema(), roomKeys(100_000)];
    // With one connection that reports its counters on demand, they are exact.
    const pool = new pg.Pool({ connectionString: running.server.url, max: 1, idleTimeoutMillis: 0 });
    onTestFinished(() => pool.end());
    const storage = storageAt(pool, { schema, timeout: 300_000, connectTimeout: 300_000 });
    await fill(storage, ['first/1']);
    await pool.query('VACUUM ANALYZE');
    await fill(storage, ['first/1', 'first/2']);
    const tokens = await Promise.all(keys.map(async (key) => (await storage.open(key)).token));
    const save = (at: number) =>
      storage.save(keys[at]!, { at }, tokens[at], { shard: at % 1_024, alarm: at });
    await Promise.all(keys.map((_, at) => save(at)));
    expect(await storage.keys('room')).toHaveLength(keys.length);

    const counters = async () => {
      await pool.query('SELECT pg_stat_force_next_flush()');
      const sql = `SELECT sum(seq_tup_read + idx_tup_fetch)::int AS read, sum(n_tup_hot_upd)::int AS hot
        FROM pg_stat_user_tables WHERE schemaname = '${schema}'`;
      return (await pool.query(sql)).rows[0];
    };
    const counted = async (work: () => Promise<unknown>) => {
      const before = await counters();
      await work();
      const after = await counters();
      return { read: after.read - before.read, hot: after.hot - before.hot };
    };
    const some = Array.from({ length: 100 }, (_, at) => 1_000 * at);
    for (const statistics of ['SELECT', 'ANALYZE']) {
      await pool.query(statistics);
      const saves = await counted(() => Promise.all(some.map(save)));
      expect([saves.read <= 300, saves.hot]).toEqual([true, 100]);
      const opens = await counted(() => Promise.all(some.map((at) => storage.open(keys[at + 1]!))));
      expect([opens.read <= 300, opens.hot]).toEqual([true, 100]);
      const few = await counted(async () => expect(await storage.keys('first')).toHaveLength(2));
      expect(few.read).toBeLessThanOrEqual(10);
      const shards = await counted(async () => expect(await storage.dueShards!(3)).toEqual([0, 1, 2]));
      expect(shards.read).toBeLessThanOrEqual(1_100);
      const due = await counted(async () => expect(await storage.due(7, 2_000)).toHaveLength(2));
      expect(due.read).toBeLessThanOrEqual(10);
    }
  });

  it('writes at most twice as much log for an event at keep 10,000 as at keep 10', async () => {
    const storage = storageAt(running.server.url, { schema: newSchema() });
    const session = await running.server.session();
    onTestFinished(() => session.end());
    let bytes = 0;
    const { save } = storage;
    storage.save = async (...args) => {
      await save(...args);
      bytes = Number((await session.query("SELECT pg_current_wal_insert_lsn() - '0/0' AS at")).rows[0].at);
    };
    await expectCostIgnoresKeep(storage, 300, () => bytes);
  });

  it('names a replica as read-only, and after its promotion fences the keys whose writes it lacks', async () => {
    const { server } = running;
    const save = await fill(storageAt(server.url, { schema: newSchema() }), roomKeys(2));
    const whileStopped = async (script: string): Promise<void> => {
      await server.stop();
      execFileSync('sh', ['-ec', script], { cwd: server.folder });
      await server.start();
    };
    await whileStopped('cp -a data replica');
    await save('room/0', 'lost');
    await whileStopped('rm -r data; mv replica data; cp -p data/PG_VERSION data/standby.signal');
    await expect(save('room/1', 'new')).rejects.toThrow('Connect to the primary server');
    await server.query('SELECT pg_promote()');
    await save('room/1', 'new');
    await expect(save('room/0', 'new')).rejects.toThrow(FencedError);
  });

  it('keeps no program alive with idle connections', async () => {
    const program = `import { Database } from '${new URL('../../../../../src/durable/storage/backends/postgres/connection/database.ts', import.meta.url)}';
      const database = new Database(process.argv[1]);
      await database.query('SELECT');
      await database.ownConnection().query('SELECT', [], 60000);
      await new Promise(setImmediate);
      console.log(process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name)));`;
    const args = ['--import', 'tsx', '--input-type=module', '-e', program, running.server.url];
    expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('[]\n');
  });
});
