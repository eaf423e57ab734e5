/** Batches of `open` and `write` that meet each other, and their prepared statements. */
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { idOf } from '../../../../../src/durable/storage/backends/postgres/states/columns.ts';
import type { AppendingStorage } from '../../../../../src/durable/storage/contract/appending.ts';
import { AS_FINISHED } from '../../../../../src/durable/storage/contract/sweeper.ts';
import { FencedError } from '../../../../../src/index.ts';
import { SeededRandom } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { SEED } from '../../../../support/seeds.ts';
import { APPEND, receipt, written } from '../../storage-appends.ts';
import { hostAt, sweep } from '../../sweep-cases.ts';
import {
  DETAILS,
  fill,
  holding,
  newSchema,
  roomKeys,
  storageAt,
  useServer,
  waitingForLocks,
} from './server.ts';

const hexOf = (key: string): string => Buffer.from(idOf(key), 'base64').toString('hex');

describe('the batches of postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { deadlock_timeout: '100ms' } });
  const query = (sql: string) => running.server.query(sql);

  it.each(['open', 'remove'] as const)(
    '%s inserts in the order of the ids, whatever its batch has',
    async (method) => {
      const schema = newSchema();
      const storage = storageAt(running.server.url, { schema });
      const [low, high] = roomKeys(2).sort((one, other) => (hexOf(one) < hexOf(other) ? -1 : 1)) as [
        string,
        string,
      ];
      await (method === 'remove' ? fill(storage, [low, high]) : storage.keys('room'));
      const tokens = method === 'remove' ? [await storage.open(high), await storage.open(low)] : [];
      // The session acts as an open whose keys get their first writes meanwhile.
      const session = await running.server.session();
      onTestFinished(() => session.end());
      const insert = (key: string) =>
        `INSERT INTO ${schema}.absent (id, token, number) VALUES ('\\x${hexOf(key)}', gen_random_uuid(), 0)`;
      await session.query(`BEGIN; ${insert(low)}`);
      const batch = Promise.all(
        [high, low].map((key, at) => storage[method](key, tokens[at]?.token as never)),
      );
      await expect.poll(() => waitingForLocks(running.server)).toBe(1);
      await session.query(`${insert(high)}; DELETE FROM ${schema}.absent; COMMIT`);
      await batch;
      expect(running.server.log).not.toContain('deadlock');
    },
  );

  it('an open waits in the node for a locked key without a state, and delays no other key', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    await storage.open('room/locked');
    const commit = await holding(running.server, `UPDATE ${schema}.absent SET number = 1`);
    const locked = storage.open('room/locked');
    await storage.open('room/other');
    expect(await waitingForLocks(running.server)).toBe(0);
    await commit();
    await storage.save('room/locked', 1, (await locked).token, DETAILS);
  });

  it("the index follows a key that the application's trigger deletes during a write", async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const { token } = await storage.open('room/other');
    await storage.save('room/other', 1, token, {
      ...DETAILS,
      entry: { signature: 's', terms: ['a'.repeat(32)] },
    });
    await query(`CREATE FUNCTION ${schema}.f() RETURNS trigger LANGUAGE plpgsql
      AS $$ BEGIN DELETE FROM ${schema}.states WHERE key = 'other'; RETURN NULL; END $$;
      CREATE TRIGGER t AFTER INSERT ON ${schema}.states FOR EACH ROW EXECUTE FUNCTION ${schema}.f()`);
    await fill(storage, ['room/1']);
    expect(await query(`SELECT FROM ${schema}.index_terms`)).toEqual([]);
  });

  it('four nodes and their sweeps change the same keys without a deadlock or a stale index', {
    tags: 'slow',
  }, async () => {
    const [schema, keys] = [newSchema(), roomKeys(24)];
    const storages = [running.server, running.server, running.bouncer, running.bouncer].map(({ url }) =>
      storageAt(url, { schema }),
    );
    await storages[0]!.keys('room');
    let applied = 0;
    const change = async (storage: AppendingStorage, key: string, random: SeededRandom): Promise<void> => {
      const { token } = await storage.open(key, true);
      for (let kind = 4; kind > 1; applied += 1) {
        kind = random.u32() % 4;
        const some = (all: string[]) => all.filter(() => random.u32() % 2 === 0);
        const terms = some(['a', 'a', 'b', 'c']).map((digit) => digit.repeat(32));
        const entry = { signature: 's', terms, sortKeys: some(['01', '02']) };
        const value = written({ isAbsent: kind === 1, receipts: [receipt('id', 9)], events: [] });
        if (kind === 0) await storage.remove(key, token);
        else if (kind === 1)
          await storage.save(key, { ...value, ...AS_FINISHED }, token, { ...APPEND, alarm: 9 });
        else await storage.save(key, value, token, { ...APPEND, entry });
      }
    };
    const fenced = (error: unknown): void => expect(error).toBeInstanceOf(FencedError);
    await Promise.all(
      storages.map(async (storage, at) => {
        const random = new SeededRandom(SEED + at);
        for (let round = 0; round < 40; round += 1) {
          const order = [...keys, `room/new${round}`].filter(() => random.u32() % 3 === 0);
          if (at % 2 === 1) order.reverse();
          const changes = order.map((key) => change(storage, key, random).catch(fenced));
          await Promise.all([...changes, sweep(storage, hostAt(10))]);
        }
      }),
    );
    expect(applied).toBeGreaterThan(200);
    expect(running.server.log).not.toMatch(/deadlock|duplicate key|second time/);
    expect(await query(`SELECT FROM ${schema}.states JOIN ${schema}.absent USING (id)`)).toEqual([]);
    const same = async (one: string, other: string) =>
      expect(await query(`${one} ORDER BY 1, 2`)).toEqual(await query(`${other} ORDER BY 1, 2`));
    await same(
      `SELECT id, term, times FROM ${schema}.index_terms`,
      `SELECT id, term, count(*)::int AS times FROM ${schema}.states, unnest(terms) term GROUP BY 1, 2`,
    );
    await same(
      `SELECT id, stem FROM ${schema}.index_places`,
      `SELECT id, stem FROM ${schema}.states, unnest(places) stem`,
    );
  });

  describe('prepared statements', () => {
    const poolAt = (url: string): pg.Pool => {
      const pool = new pg.Pool({ connectionString: url, max: 1 });
      onTestFinished(() => pool.end());
      return pool;
    };
    const stateIn = async (schema: string) => (await query(`SELECT state FROM ${schema}.states`))[0]!.state;

    it("are planned once for each connection of the user's pool, also for two storages", async () => {
      const pool = poolAt(running.server.url);
      const saves = [];
      for (const schema of [newSchema(), newSchema()])
        saves.push(await fill(storageAt(pool, { schema }), ['room/1']));
      for (let at = 0; at < 10; at += 1) for (const save of saves) await save('room/1', at);
      const { rows } =
        await pool.query(`SELECT (generic_plans + custom_plans)::int AS runs, generic_plans > 0 AS is_kept
        FROM pg_prepared_statements WHERE statement LIKE 'UPDATE%'`);
      expect(rows).toEqual(Array(2).fill({ runs: 10, is_kept: true }));
    });

    it.each(['DISCARD ALL', 'DEALLOCATE ALL'])("fail no write after a %s in the user's pool", async (sql) => {
      const [schema, pool] = [newSchema(), poolAt(running.server.url)];
      const save = await fill(storageAt(pool, { schema }), ['room/1']);
      for (const state of [1, 2]) {
        await pool.query(sql);
        await save('room/1', state);
        expect(await stateIn(schema)).toBe(state);
      }
    });

    it('fail no write after a refused one, or after the schema was made anew', async () => {
      const [schema, pool] = [newSchema(), poolAt(running.server.url)];
      const storage = storageAt(pool, { schema });
      const save = await fill(storage, ['room/1']);
      await query(`ALTER TABLE ${schema}.states ADD CHECK (state <> '"bad"')`);
      await expect(save('room/1', 'bad')).rejects.toThrow('check constraint');
      await save('room/1', 'good');
      await query(`DROP SCHEMA ${schema} CASCADE`);
      await storageAt(running.server.url, { schema }).keys('room');
      await fill(storage, ['room/1'], 'again');
      expect(await stateIn(schema)).toBe('again');
    });

    it('run no statement of another client behind PgBouncer, and cost the server at most one error each', async () => {
      const errors = () => running.server.log.split('ERROR:  prepared statement').length;
      const [before, schemas] = [errors(), [newSchema(), newSchema(), newSchema()]];
      await Promise.all(
        schemas.map(async (schema) => {
          const save = await fill(storageAt(running.bouncer.url, { schema }), ['room/1']);
          for (let at = 0; at < 20; at += 1) await save('room/1', `${schema} ${at}`);
          expect(await stateIn(schema)).toBe(`${schema} 19`);
        }),
      );
      expect(errors() - before).toBeLessThanOrEqual(schemas.length);
    });
  });
});
