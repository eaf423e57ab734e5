import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import { states } from '../../../../src/index.ts';
import { needs } from '../../../support/needs.ts';
import { openNodes } from '../../../support/nodes.ts';
import { PostgresServer } from '../../../support/postgres.ts';
import { runs } from '../../../support/seeds.ts';
import { slowExcept } from '../../../support/slow.ts';
import { Cart } from './cases.ts';
import { commandsOf, newShell } from './manual.ts';

const BACKUP = commandsOf('Back up PostgreSQL');
const commandIn = ({ message }: Error): string => message.split('PGPASSWORD:')[1]!.trim();

describe('with PostgreSQL', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create();
    await server.query('CREATE DATABASE drill');
  });
  afterAll(() => server.close());

  async function shellFor(database: string) {
    await server.query(`CREATE DATABASE ${database}`);
    const url = server.urlOf(database);
    const PATH = `${server.bin}:${process.env.PATH}`;
    // A command that has lost its URL must reach no other server.
    const PGHOST = server.folder;
    const shell = await newShell({ ADMIN_URL: url, DRILL_URL: server.urlOf('drill'), PATH, PGHOST });
    const restoreCommands = async () => {
      const { stderr } = await shell.run(commandsOf('Restore PostgreSQL')).catch((error) => error);
      return commandIn({ message: stderr });
    };
    return { url, restoreCommands, ...shell };
  }

  // After each restore, the node waits for the lease in the dump.
  it("a busy bank has its exact total after each of the manual's backups and restores", async () => {
    const { url, run, startBank, audit, restoreCommands } = await shellFor('bank');
    const restore = await restoreCommands();
    const kill = await startBank(url);
    const rounds = [...Array(runs(8, 1)).keys()];
    for (const round of rounds) await run(`${BACKUP} && cp beamish.dump ${round}.dump`);
    expect(await run(commandsOf('A restore drill', 1))).toMatch(/account +20/);
    await kill();
    for (const round of rounds) {
      await run(`cp ${round}.dump beamish.dump && ${restore}`);
      await audit(url);
    }
  });

  it('a node on a copy says that it waits for the copied lease, and then gets keys', {
    tags: 'slow',
  }, async () => {
    const [original, copy] = [await shellFor('original'), await shellFor('copied')];
    const nodes = await openNodes();
    const host = (url: string) => ({ entities: [Cart], storage: postgres(url) });
    await (await nodes.start(host(original.url))).client(Cart('ada')).add();
    await original.run(`${BACKUP} && pg_restore --dbname='${copy.url}' beamish.dump`);
    const node = await nodes.start(host(copy.url));
    const add = (key: string, timeout: number) => node.client(Cart(key), { timeout }).add();
    await expect
      .poll(() => add('ben', 500).catch(String), { timeout: 20_000 })
      .toMatch('waits for that lease to end');
    expect(await add('ada', 60_000)).toBe(2);
  });

  describe('the printed restore', () => {
    /** The schema has `cart/ada` from its dump, and `cart/later`. */
    async function afterBackup(database: string) {
      const shell = await shellFor(database);
      const saved = states(postgres(shell.url));
      await saved.put('cart/ada', 1);
      await shell.run(BACKUP);
      await saved.put('cart/later', 1);
      const commands = await shell.restoreCommands();
      return { ...shell, saved, restore: () => shell.run(commands) };
    }
    const refusalFor = (node: string) => ({
      stderr: expect.stringContaining(`these nodes run: ${node}. Stop them`),
    });

    it('has short lines, works if they are joined, and prints only its success', async () => {
      const { run, saved, restoreCommands } = await afterBackup('lines');
      const lines = (await restoreCommands()).split('\n');
      expect(lines.filter((line) => line.length > 120)).toEqual([]);
      expect((await run(lines.join(' '))).trim()).toBe('restored the backup beamish.dump');
      expect(await saved.list()).toEqual(['cart/ada']);
    });

    it('refuses while a node runs, whatever the default isolation, and does not wait for a backup', async () => {
      const { url, saved, restore } = await afterBackup('running');
      await server.query('ALTER DATABASE running SET default_transaction_isolation = serializable');
      const node = await (await openNodes()).start({ entities: [Cart], storage: postgres(url) });
      await node.client(Cart('ben')).add();
      const backup = await server.session(url);
      await backup.query('BEGIN; LOCK beamish.beamish_version IN ACCESS SHARE MODE');
      await expect(restore()).rejects.toMatchObject(refusalFor(node.name));
      await backup.end();
      expect(await node.client(Cart('ben')).add()).toBe(2);
      await node.stop();
      await restore();
      expect(await saved.list()).toEqual(['cart/ada']);
    });

    // Release 0.3.0 has version 8, and version 2 has no column for the length of a lease.
    it.each([2, 8])(
      'finds a node whose first renewal is under way in a schema of version %i',
      async (version) => {
        const { url, cwd, run, restore } = await afterBackup(`starting_${version}`);
        const golden = readFileSync(
          new URL(`../../../golden/postgres-${version}.sql`, import.meta.url),
          'utf8',
        );
        writeFileSync(join(cwd, 'old.sql'), golden.replaceAll(`golden${version}`, 'beamish'));
        await run(`psql -X -c 'DROP SCHEMA beamish CASCADE' -f old.sql "$ADMIN_URL"`);
        const node = await server.session(url);
        const host = { node: 'late@host', creation: 1, entities: ['cart'] };
        await node.query('BEGIN');
        await node.query('SELECT beamish.renew($1)', [{ run: 'late', number: 1, after: 0, host }]);
        const refused = expect(restore()).rejects.toMatchObject(refusalFor('late@host'));
        await expect.poll(() => server.query('SELECT FROM pg_locks WHERE NOT granted')).toHaveLength(1);
        await node.query('COMMIT');
        await node.end();
        await refused;
      },
    );

    it.each([
      [
        'the row of a crashed node, renewed in the future',
        `INSERT INTO beamish.hosts (run, node, creation, entities, number, renewed_at)
        VALUES ('crashed', 'crashed@host', 1, '["cart"]', 1, now() + interval '1 day')`,
      ],
      [
        'a crashed node, and a statement_timeout under its lease',
        `INSERT INTO beamish.hosts (run, node, creation, entities, number, renewed_at)
        VALUES ('crashed', 'crashed@host', 1, '[]', 1, now());
        DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET statement_timeout = 1900', current_database()); END $$`,
      ],
      ['no table of hosts', 'DROP TABLE beamish.hosts CASCADE'],
      ['a table of hosts without names', 'ALTER TABLE beamish.hosts DROP node'],
      ['no version', 'DELETE FROM beamish.beamish_version'],
      ['nothing in it', 'DROP SCHEMA beamish CASCADE; CREATE SCHEMA beamish'],
    ])('replaces a schema with %s', async (what, damage) => {
      const { url, saved, restore } = await afterBackup(what.replaceAll(/\W/g, '_'));
      await server.query(damage, [], url);
      await restore();
      expect(await saved.list()).toEqual(['cart/ada']);
    });
  });

  it('a role without grants is told those that let it list the states', async () => {
    await states(postgres(server.url)).put('cart/ada', 1);
    await server.query('CREATE ROLE support LOGIN');
    const list = () => states(postgres(server.urlOf('postgres', 'support'))).list();
    const message = String(await list().catch(String));
    for (const [grant] of message.matchAll(/GRANT (?:USAGE|SELECT) ON .*? TO/g))
      await server.query(`${grant} support`);
    expect(await list()).toEqual(['cart/ada']);
  });

  it('a dump from before an upgrade is restored, and a bad dump changes nothing and leaves no file', async () => {
    const { url, cwd, run, restoreCommands } = await shellFor('upgrade');
    const restore = await restoreCommands();
    const golden = readFileSync(new URL('../../../golden/postgres-2.sql', import.meta.url), 'utf8');
    writeFileSync(join(cwd, 'old.sql'), golden.replaceAll('golden2', 'beamish'));
    await run(`psql -X -f old.sql "$ADMIN_URL" && ${BACKUP} && mv beamish.dump good.dump`);
    const saved = () => states(postgres(url));
    const before = await saved().list();
    await saved().put('cart/later', 1);
    for (const spoil of [
      'true',
      'head -c $(($(wc -c < good.dump) - 50)) good.dump > beamish.dump',
      'pg_dump -Fc --exclude-schema=beamish -f beamish.dump "$ADMIN_URL"',
      'pg_dump -Fc --schema-only -f beamish.dump "$ADMIN_URL"',
    ]) {
      await run(spoil);
      const files = readdirSync(cwd);
      await expect(run(restore)).rejects.toMatchObject({ stdout: '' });
      expect(await saved().list()).toContain('cart/later');
      expect(readdirSync(cwd)).toEqual(files);
    }
    await run('mv good.dump beamish.dump');
    // The SQL up to the failure is valid, and has all rows.
    const failsLate = 'pg_restore() { command pg_restore --section=pre-data --section=data "$@"; false; }';
    await expect(run(`${failsLate}; ${restore}`)).rejects.toMatchObject({
      stderr: expect.stringContaining('could not be read to its end'),
    });
    expect(await saved().list()).toContain('cart/later');
    await run(restore);
    expect(await server.query('SELECT version FROM beamish.beamish_version', [], url)).toEqual([
      { version: 2 },
    ]);
    expect(await saved().list()).toEqual(before);
  });

  it.each([
    ['backup', BACKUP],
    ['restore', 'psql --dbname="$ADMIN_URL"'],
  ])('%s fails, and prints its commands without the password', async (action, commands) => {
    const { run } = await newShell();
    const url = `${server.urlOf('postgres', 'postgres:secret')}?password=secret&sslmode=disable`;
    const { code, stderr } = await run(`npx beamish states ${action} '${url}' beamish.dump`).catch(
      (error) => error,
    );
    expect(code).toBe(1);
    expect(stderr).not.toContain('secret');
    expect(stderr).toContain(
      commands.replace(/[\s\\]+/g, ' ').replace('"$ADMIN_URL"', `'${server.url}?sslmode=disable'`),
    );
  });

  slowExcept(it, 1).each(['beamish', 'public'])(
    "the printed restore of %s drops none of the app's objects",
    async (schema) => {
      const { url, run } = await shellFor(`shared_${schema}`);
      const saved = states(postgres(url, { schema }));
      const restore = () => saved.restore('dump').catch((error) => run(commandIn(error)));
      await saved.put('cart/ada', 1);
      await saved.backup('dump').catch((error) => run(commandIn(error)));
      await saved.put('cart/ben', 1);
      await server.query('CREATE SCHEMA app', [], url);
      for (const [object, definition] of [
        [`FUNCTION ${schema}.mine()`, 'RETURNS int RETURN 1'],
        [`FUNCTION ${schema}.send(mine int)`, 'RETURNS int RETURN 1'],
        [`TABLE ${schema}.mine`, '(id int)'],
        [`TYPE ${schema}.mine`, "AS ENUM ('paid')"],
        [`SEQUENCE ${schema}.mine`, ''],
        ['VIEW app.mine', `AS SELECT key FROM ${schema}.states`],
        ['TABLE app.mine', `(archived ${schema}.states)`],
        ['FUNCTION app.mine()', `RETURNS void BEGIN ATOMIC SELECT ${schema}.send('cart', 'ada', 'add'); END`],
      ]) {
        await server.query(`CREATE ${object} ${definition}`, [], url);
        await expect(restore(), object).rejects.toMatchObject({
          stderr: expect.stringMatching(/would drop objects of your own.*DETAIL: .*(mine|send)/s),
        });
        // This fails if the restore has dropped the object.
        await server.query(`DROP ${object}`, [], url);
      }
      expect(await saved.list()).toEqual(['cart/ada', 'cart/ben']);
      await restore();
      expect(await saved.list()).toEqual(['cart/ada']);
      const empty = `DROP SCHEMA ${schema} CASCADE`;
      await server.query(`${empty}; CREATE SCHEMA ${schema}; CREATE TABLE ${schema}.events ()`, [], url);
      await expect(restore()).rejects.toMatchObject({ stderr: expect.stringMatching(/DETAIL: .*events/s) });
      await server.query(empty, [], url);
      await restore();
      expect(await saved.list()).toEqual(['cart/ada']);
    },
  );

  it('the printed commands work for an unusual schema and path', async () => {
    const { url, run } = await shellFor('unusual');
    const saved = states(postgres(url, { schema: `Ada's "shop".*` }));
    await saved.put('cart/ada', 1);
    await saved.backup("-ada's $dump").catch((error) => run(commandIn(error)));
    await saved.put('cart/ben', 1);
    await saved.restore("-ada's $dump").catch((error) => run(commandIn(error)));
    expect(await saved.list()).toEqual(['cart/ada']);
  });
});
