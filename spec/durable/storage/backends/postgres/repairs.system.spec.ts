/** What administrators do to a schema that is in use: migrations, partial restores and TRUNCATE. */
import { describe, expect, it } from 'vitest';
import { Scan } from '../../../../../src/durable/entity/operations/search/scan.ts';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { DamagedError } from '../../../../../src/durable/storage/contract/reader.ts';
import { MARK } from '../../../../../src/durable/storage/formats/appended.ts';
import { ALL } from '../../../../../src/durable/storage/formats/key-order.ts';
import { needs } from '../../../../support/needs.ts';
import { DAY_MS, put, withReceipts } from '../../sweep-cases.ts';
import { releasedTables } from './released-schema.ts';
import { containing, DETAILS, failuresOf, newSchema, storageAt, useServer } from './server.ts';

const APPENDS = { ...DETAILS, appends: true };
const withTables = (ids: string[], rows: unknown[] = []) => ({
  ...withReceipts(),
  [MARK]: 5,
  tables: ids.map((id) => ({ name: id, id })),
  rows,
});

describe('a schema of postgres() that is in use', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const at = (schema: string, role?: string) =>
    storageAt(role ? running.server.urlOf('postgres', role) : running.server.url, { schema });

  /** Version 2 with one key, as the role of a node has created it. The role has the name of the schema. */
  async function ownedSchema(): Promise<string> {
    const schema = newSchema();
    await query(`CREATE ROLE ${schema} LOGIN; CREATE SCHEMA ${schema} AUTHORIZATION ${schema};
      SET LOCAL ROLE ${schema}; ${releasedTables(2, schema)}
      INSERT INTO ${schema}.states (entity, key, saved_at, shard, id, token, number, bytes)
      VALUES ('room', 'old', now(), 0, 'id', gen_random_uuid(), 0, '')`);
    return schema;
  }
  const ownersIn = (schema: string) =>
    query(`SELECT relowner::regrole::text AS owner FROM pg_class WHERE relnamespace = '${schema}'::regnamespace
      UNION SELECT proowner::regrole::text FROM pg_proc WHERE pronamespace = '${schema}'::regnamespace`);

  async function expectToWork(schema: string): Promise<void> {
    await query(`SET LOCAL ROLE ${schema}; DELETE FROM ${schema}.states`);
    const storage = at(schema, schema);
    const { token } = await storage.open('room/1', true);
    await storage.save('room/1', withTables(['a'], [['a', '01', 7]]), token, APPENDS);
    const page = await storage.readRows!('room/1', token, { ...ALL, table: 'a', reverse: false, limit: 9 });
    expect(page.rows).toEqual([{ key: '01', value: 7 }]);
    await storage.remove('room/1', token);
  }

  it.each([
    ['an administrator', (schema: string) => query(schemaScript(schema))],
    [
      'a node with a second role',
      async (schema: string) => {
        await query(`CREATE ROLE ${schema}_next LOGIN IN ROLE ${schema}`);
        await at(schema, `${schema}_next`).open('room/2');
      },
    ],
  ])('keeps its owner if %s migrates it', async (_, migrate) => {
    const schema = await ownedSchema();
    await migrate(schema);
    await expectToWork(schema);
    expect(await ownersIn(schema)).toEqual([{ owner: schema }]);
  });

  it('stays usable for an owner that may no longer create, and so cannot be given the new tables', async () => {
    const schema = await ownedSchema();
    await query(`CREATE ROLE ${schema}_admin IN ROLE ${schema}; ALTER SCHEMA ${schema} OWNER TO ${schema}_admin;
      GRANT USAGE ON SCHEMA ${schema} TO ${schema};
      ALTER DEFAULT PRIVILEGES FOR ROLE ${schema}_admin REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
      SET LOCAL ROLE ${schema}_admin; ${schemaScript(schema)}`);
    await expectToWork(schema);
  });

  it('names the cure if a part that a migration replaces has another owner, and the cure works', async () => {
    const schema = await ownedSchema();
    await query(
      `ALTER FUNCTION ${schema}.write OWNER TO postgres; ALTER TABLE ${schema}.index_terms OWNER TO postgres`,
    );
    await expect(at(schema, schema).open('room/1')).rejects.toThrow(/must be owner.*beamish schema --role/);
    await query(schemaScript(schema, schema));
    await expectToWork(schema);
  });

  it('leaves the owners of all that a migration has not created', async () => {
    const schema = await ownedSchema();
    await query(`CREATE ROLE ${schema}_app; CREATE FUNCTION ${schema}.renew(int) RETURNS int RETURN 1;
      ALTER FUNCTION ${schema}.renew(int) OWNER TO ${schema}_app; ALTER TABLE ${schema}.hosts OWNER TO ${schema}_app`);
    await query(schemaScript(schema));
    const kept = await query(`SELECT proname AS name FROM pg_proc WHERE proowner = '${schema}_app'::regrole
      UNION SELECT relname FROM pg_class WHERE relowner = '${schema}_app'::regrole AND relkind = 'r' ORDER BY 1`);
    expect(kept).toEqual([{ name: 'hosts' }, { name: 'renew' }]);
  });

  it('refuses the writes that need a lost table, and no others', async () => {
    const schema = newSchema();
    const storage = at(schema);
    const writes: Record<string, unknown> = {
      'room/adds': withTables(['a', 'b', 'c']),
      'room/drops': withTables(['a']),
      'room/sets': withTables(['a', 'b'], [['a', '01', 8]]),
      'room/deletes': withTables(['a', 'b'], [['a', '01']]),
      'room/fenced': withTables(['a', 'b', 'c']),
      'room/clears': withTables(['c', 'b']),
      'room/keeps': withTables(['a', 'b']),
      'room/whole': withTables(['a', 'b', 'c'], [['a', '01', 8]]),
    };
    const [keys, tokens] = [Object.keys(writes), new Map<string, unknown>()];
    for (const key of keys) {
      tokens.set(key, (await storage.open(key, true)).token);
      await storage.save(key, withTables(['a', 'b'], [['a', '01', 7]]), tokens.get(key), APPENDS);
    }
    await query(`DELETE FROM ${schema}.entity_tables t USING ${schema}.states s
      WHERE t.id = s.id AND table_id = 'a' AND key <> 'whole'`);
    await storage.open('room/fenced', true);
    const save = (key: string) => storage.save(key, writes[key], tokens.get(key), APPENDS);
    const missing = containing('is missing in schema');
    expect(await failuresOf(keys, save)).toEqual({
      'room/adds': missing,
      'room/drops': missing,
      'room/sets': missing,
      'room/deletes': missing,
      'room/fenced': containing('a newer process'),
    });
    await expect(save('room/adds')).rejects.toThrow(DamagedError);
    await expect(storage.open('room/adds')).rejects.toThrow(DamagedError);
    await storage.save('room/sets', withTables(['c', 'b']), tokens.get('room/sets'), APPENDS);
  });

  it('keeps only the events and receipts of the keys that a TRUNCATE has left', async () => {
    const schema = newSchema();
    const storage = at(schema);
    // Beside a large state, both lists are rows.
    const value = {
      ...withReceipts(DAY_MS),
      state: 'x'.repeat(3_000),
      feeds: [{ name: 'said', first: 0 }],
      events: [[0, 0, 'hi']],
    };
    const lists = async () =>
      await query(`SELECT FROM ${schema}.events UNION ALL SELECT FROM ${schema}.receipts`);
    await put(storage, 'room/present', value);
    await put(storage, 'room/absent', { ...value, [MARK]: 'absent' });
    await query(`TRUNCATE ${schema}.states`);
    expect(await lists()).toHaveLength(2);
    await put(storage, 'room/present', value);
    await query(`TRUNCATE ${schema}.absent`);
    expect(await lists()).toHaveLength(2);
    expect((await storage.open('room/present')).state).toMatchObject({ events: value.events });
  });

  it('gets back the connection of a snapshot that has outlasted its time limit', async () => {
    const schema = newSchema();
    const storage = storageAt(`${running.server.url}?application_name=${schema}`, { schema });

    await storage.save('room/1', withTables(['a']), (await storage.open('room/1', true)).token, APPENDS);
    let [expire, proceed] = [() => {}, () => {}];
    const clock = { setTimeout: (late: () => void) => (expire = late), clearTimeout: () => {} };
    const scan = new Scan({ system: { clock } } as never, undefined as never);
    const read = scan.look({ name: 'room', options: { storage } } as never, '1', 'rows', () => {
      expire();
      return new Promise<void>((resolve) => (proceed = resolve));
    });
    await expect(read).rejects.toThrow('has not answered within 30 s');
    proceed();
    await storage.close!();
    await expect
      .poll(() => query(`SELECT FROM pg_stat_activity WHERE application_name = '${schema}'`))
      .toEqual([]);
  });
});
