/** The sweep of `postgres()`, and the one sync of a new key. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { FencedError } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { PostgresServer } from '../../../../support/postgres.ts';
import { Standby } from '../../../../support/standby.ts';
import { once, Room, startRooms } from '../../storage-appends.ts';
import { DAY_MS, hostAt, put, receiptsOf, SOON, sweep, sweepCases, withReceipts } from '../../sweep-cases.ts';
import { DETAILS, holding, newSchema, storageAt, useServer } from './server.ts';

describe('the sweep of postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const count = async (from: string) => (await query(`SELECT FROM ${from}`)).length;
  const age = (schema: string) =>
    query(`UPDATE ${schema}.absent SET opened_at = opened_at - interval '2 days'`);

  sweepCases(() => {
    const schema = newSchema();
    return {
      storage: () => storageAt(running.bouncer.url, { schema }),
      blanks: () => count(`${schema}.absent`),
      onlyReads: true,
      age: () => age(schema),
    };
  });

  it('keeps the row of a removal for a day, whatever the clock of a host says', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    await storage.remove('room/1', await put(storage, 'room/1', withReceipts(DAY_MS)));
    await sweep(storage, hostAt(Date.now() + 9 * DAY_MS));
    const rows = () =>
      Promise.all(['absent', 'events', 'receipts'].map((table) => count(`${schema}.${table}`)));
    expect(await rows()).toEqual([1, 0, 0]);
    await age(schema);
    await sweep(storage, hostAt(0));
    expect(await rows()).toEqual([0, 0, 0]);
  });

  it('lets several hosts delete a backlog in batches, past a locked row', async () => {
    const schema = newSchema();
    const storages = Array.from({ length: 3 }, () => storageAt(running.server.url, { schema }));
    await put(storages[0]!, 'room/1', withReceipts(...Array(9_000).fill(10)));
    await holding(running.server, `SELECT FROM ${schema}.receipts LIMIT 1 FOR UPDATE`);
    const batches = await Promise.all(storages.map((storage) => sweep(storage, hostAt(20))));
    expect(batches.reduce((sum, one) => sum + one)).toBeGreaterThan(9);
    expect(await count(`${schema}.receipts`)).toBe(1);
  });

  it('follows the clock of the server if a host is not connected', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    await once(await startRooms(storage), 'ada', 'first').add();
    await query(`INSERT INTO ${schema}.hosts (run, node, creation, port, entities, number, renewed_at)
      SELECT 'other', 'other@host', 1, port, entities, 0, now() FROM ${schema}.hosts`);
    await sweep(storage, hostAt(Date.now() + 2 * DAY_MS));
    expect(await receiptsOf(storage, 'room/ada')).toHaveLength(1);
  });

  it('a role that may only change rows sweeps without the index, and says how to build it', {
    tags: 'slow',
  }, async () => {
    const schema = newSchema();
    await put(storageAt(running.server.url, { schema }), 'room/old', withReceipts(10));
    await query(
      `DROP INDEX ${schema}.receipts_expiry; CREATE ROLE ${schema} LOGIN; ${schemaScript(schema, schema)}`,
    );
    const storage = storageAt(running.server.urlOf('postgres', schema), { schema });
    await sweep(storage, hostAt(20));
    expect(await receiptsOf(storage, 'room/old')).toEqual([]);
    await expect
      .poll(() => abilitiesOf(storage).takeWarning!(), SOON)
      .toEqual({
        code: 'POSTGRES_INDEX_MISSING',
        text: expect.stringMatching(/CONCURRENTLY receipts_expiry/),
      });
  });
});

describe('a failover after an open without a sync', needs('PostgreSQL'), () => {
  it('loses nothing that an open has shown, and lets no earlier opener write', async () => {
    const server = await PostgresServer.create({ hba: ['local replication all trust'] });
    const standby = new Standby(server);
    onTestFinished(async () => {
      standby.close();
      await server.close();
    });
    const storage = storageAt(server.url, {});
    for (const key of ['room/changed', 'room/removed']) await put(storage, key, 'old');
    await standby.start();
    const [first, last] = [await storage.open('room/twice'), await storage.open('room/twice')];
    const waiting = async () =>
      (await server.query("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).length;
    let lost: unknown;
    const opens: Promise<unknown>[] = [];

    await standby.takeOver(async () => {
      // Without the standby, only an open that skips its sync returns.
      lost = (await storage.open('room/new')).token;
      // Like commits whose wait for the standby was cut off, these are visible, and the failover loses them.
      await server.query(`SET synchronous_commit = local;
        SELECT FROM beamish.states, beamish.write(ARRAY[id], ARRAY[token], '{1}', '{2}', '{room}', ARRAY[key],
          ARRAY[key = 'changed'], ARRAY[CASE key WHEN 'changed' THEN bytes END], '{2}', '{0}', '{NULL}', '{NULL}')`);
      expect(await server.query('SELECT state FROM beamish.states')).toEqual([{ state: 2 }]);
      const answered: string[] = [];
      for (const [at, key] of ['room/changed', 'room/removed', 'room/new'].entries()) {
        const opened = storageAt(server.url, {}).open(key);
        opens.push(opened.then(() => answered.push(key)).catch(() => {}));
        await expect.poll(async () => answered.length + (await waiting()), SOON).toBe(at + 1);
      }
      expect(answered).toEqual([]);
    });

    await expect
      .poll(() => storage.keys('room').then((keys) => keys.toSorted()), SOON)
      .toEqual(['changed', 'removed']);
    await expect(storage.save('room/twice', 1, first.token, DETAILS)).rejects.toThrow(FencedError);
    await storage.save('room/twice', 2, last.token, DETAILS);
    await Promise.all(opens);
    await expect(storage.save('room/new', 1, lost, DETAILS)).rejects.toThrow(FencedError);
    const next = await storage.open('room/new');
    await storage.save('room/new', 2, next.token, DETAILS);
  });

  it('fails no first write of a process whose row is lost', async () => {
    const server = await PostgresServer.create();
    onTestFinished(() => server.close());
    const node = await startRooms(storageAt(server.url, {}));
    const room = node.client(Room('ada'), { timeout: 60_000 });
    await room.position();
    await server.query('DELETE FROM beamish.absent');
    expect(await room.add()).toBe(1);
    await node.stop();
  });
});
