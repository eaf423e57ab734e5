/** The bank of `../../../../properties/bank.ts` on a real server, with sends from SQL. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { ACCOUNTS, bankOf, OPENING, Service } from '../../../../properties/bank.ts';
import { needs } from '../../../../support/needs.ts';
import { useNodes } from '../../../../support/nodes.ts';
import { newSchema, useServer } from './server.ts';

const DAY = 86_400_000;

describe('with a server', needs('PostgreSQL'), () => {
  const running = useServer();
  const nodes = useNodes();
  const query = (sql: string, ...values: unknown[]) => running.server.query(sql, values);
  const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 45_000, interval: 25 });

  it('the bank balances after an outage of days and a restore, and each refund ends', async () => {
    const [schema, service] = [newSchema(), new Service()];
    const { Account, Letter, entities } = bankOf(service);
    await query(schemaScript(schema));
    const host = () =>
      ({ entities, storage: postgres(running.server.url, { schema }), log: 'silent' }) as const;
    let node = await nodes.start(host());
    const account = (key: string) => node.client(Account(key), { retry: true });
    const balances = () => Promise.all(ACCOUNTS.map((key) => account(key).balance()));

    // The sends from SQL commit, but their rows stay. The child waits for a retry of its step.
    await query(`CREATE FUNCTION ${schema}.fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'down'; END $$;
      CREATE TRIGGER fail BEFORE DELETE ON ${schema}.entity_sends FOR EACH ROW EXECUTE FUNCTION ${schema}.fail()`);
    service.loses = () => true;
    await query(`SELECT ${schema}.send('account', 'ada', 'deposit', '["sql", 7]')`);
    await account('ben').byOutbox('cy', 'outbox', 10);
    await account('cy').byCall('ada', 'call', 20);
    await account('ben').byChild('ada', 'child', 30);
    await eventually(async () =>
      expect(await balances()).toEqual([OPENING + 27, OPENING - 40, OPENING - 10]),
    );
    await eventually(() => expect([...service.keys.keys()]).toContain('check child'));
    await node.stop();
    await query(`DROP FUNCTION ${schema}.fail() CASCADE`);

    const tables = (await query('SELECT tablename FROM pg_tables WHERE schemaname = $1', schema)).map(
      ({ tablename }) => tablename,
    );
    const copy = (from: string, to: string) =>
      tables.map((name) => `CREATE TABLE ${to}.${name} AS TABLE ${from}.${name};`);
    await query(`CREATE SCHEMA ${schema}_backup; ${copy(schema, `${schema}_backup`).join('')}`);
    const now = Date.now;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 3 * DAY);
    onTestFinished(() => clock.mockRestore());

    for (const isRestored of [false, true]) {
      if (isRestored)
        await query(`BEGIN; SET LOCAL session_replication_role = replica;
          ${tables.map((name) => `DELETE FROM ${schema}.${name}; INSERT INTO ${schema}.${name} OVERRIDING SYSTEM VALUE TABLE ${schema}_backup.${name};`).join('')} COMMIT`);
      node = await nodes.start(host());
      await account('ben').cancel();
      await eventually(async () => expect(await node.tasks(Account)).toEqual([]));
      await eventually(async () => expect(await query(`SELECT FROM ${schema}.entity_sends`)).toEqual([]));
      expect(await balances()).toEqual([OPENING + 27, OPENING - 10, OPENING - 10]);
      await eventually(async () => expect(await node.tasks(Letter)).toEqual([]));
      await eventually(async () =>
        expect(await query(`SELECT FROM ${schema}.states WHERE alarm IS NOT NULL`)).toEqual([]),
      );
      await node.stop();
    }
    expect(service.repeated).toEqual([]);
  });
});
