/** A copy of a database lists the nodes of the original, but leads no node to them. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript, VERSION } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import type { Renewed } from '../../../../../src/durable/storage/contract/arbiter.ts';
import { entity } from '../../../../../src/index.ts';
import { schema as schemaCommand } from '../../../../../src/tools/cli/schema.ts';
import { needs } from '../../../../support/needs.ts';
import { history, useNodes } from '../../../../support/nodes.ts';
import { PostgresServer } from '../../../../support/postgres.ts';
import { releasedSchema } from './released-schema.ts';
import { foundThrough } from './server.ts';

const PATIENT = { timeout: 60_000 };
const KEYS = Array.from({ length: 20 }, (_, at) => `${at}`);
const SCHEMA_7 = releasedSchema(7, 'beamish');

describe('copies of a database', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  let databases = 0;
  beforeAll(async () => {
    server = await PostgresServer.create({ settings: { wal_level: 'logical' } });
  });
  afterAll(() => server?.close());

  const query = (url: string, sql: string) => server.query(sql, [], url);

  async function newDatabase(template = server.urlOf('template0')): Promise<string> {
    const name = `db${++databases}`;
    await server.query(`CREATE DATABASE ${name} TEMPLATE ${new URL(template).pathname.slice(1)}`);
    return server.urlOf(name);
  }

  async function restoredDump(url: string, ...flags: string[]): Promise<string> {
    const [file, copy] = [join(server.folder, 'dump'), await newDatabase()];
    await promisify(execFile)(join(server.bin, 'pg_dump'), ['-Fc', '--no-sync', '-f', file, ...flags, url]);
    await promisify(execFile)(join(server.bin, 'pg_restore'), ['-d', copy, file]);
    return copy;
  }

  /** Renews the row of the node `live`, which has the port 1. */
  function renewLive(url: string, number = 1) {
    const host = { node: 'live', creation: 1, port: 1, entities: ['counter'] };
    const renewal = JSON.stringify({ run: 'live', number, after: 0, host });
    return server.query('SELECT beamish.renew($1)', [renewal], url);
  }

  async function original(script = schemaScript('beamish')): Promise<string> {
    const url = await newDatabase();
    await query(url, script);
    await renewLive(url);
    return url;
  }

  /** Returns what a new node learns about `live`. A node that does not join reads the rows in another way. */
  async function portsAt(url: string, { joins = true, schema = 'beamish' } = {}) {
    const session = abilitiesOf(postgres(url, { schema, lease: 10_000, ...PATIENT })).arbiter!(
      { node: 'new', creation: 1, port: 2, entities: [] },
      { all: () => ['cookie'], isConfigured: false },
    );
    const { hosts } = (await session.renew({ run: 'new', number: 1, after: 0, joins })) as Renewed;
    await session.close('new');
    const { port, formerPort } = hosts.find(({ node }) => node === 'live')!;
    return { port, formerPort };
  }

  it.each([
    ['a restored dump', restoredDump],
    ['a database made from a template', newDatabase],
  ])('%s hides the port of a node, until that node moves there', async (_, copyOf) => {
    const url = await original();
    const copy = await copyOf(url);
    for (const joins of [true, false]) {
      expect(await portsAt(copy, { joins })).toEqual({ formerPort: 1 });
      expect(await portsAt(url, { joins })).toEqual({ port: 1 });
    }
    await renewLive(copy, 2);
    expect(await portsAt(copy)).toEqual({ port: 1 });
  });

  it('a dump of version 7 hides the ports', async () => {
    expect(await portsAt(await restoredDump(await original(SCHEMA_7)))).toEqual({ formerPort: 1 });
  });

  it('a copy in another schema of the same database hides the ports', async () => {
    const url = await original();
    await query(
      url,
      `${schemaScript('drill')} INSERT INTO drill.hosts OVERRIDING USER VALUE TABLE beamish.hosts`,
    );
    expect(await portsAt(url, { schema: 'drill' })).toEqual({ formerPort: 1 });
  });

  it('a server that starts on the same files, as a branch does, hides a port until the next renewal', async () => {
    const url = await original();
    await server.restart();
    expect(await portsAt(url)).toEqual({ formerPort: 1 });
    await renewLive(url, 2);
    expect(await portsAt(url)).toEqual({ port: 1 });
  });

  it('a restricted role with another time zone sees the same stamp', async () => {
    await server.query("CREATE ROLE shop LOGIN; ALTER ROLE shop SET timezone = 'Asia/Tokyo'");
    const url = await original(schemaScript('beamish', 'shop'));
    expect(await portsAt(url.replace('postgres@', 'shop@'))).toEqual({ port: 1 });
  });

  it.each(['first', 'late'])(
    'a logical subscriber that is migrated %s gets all renewals, and hides their ports',
    { tags: 'slow' },
    async (when) => {
      const url = await original(SCHEMA_7);
      const copy = await restoredDump(url, '--schema-only');
      await query(url, 'CREATE PUBLICATION everything FOR ALL TABLES');
      // A subscription cannot create its slot on its own server.
      await query(url, `SELECT pg_create_logical_replication_slot('${when}', 'pgoutput')`);
      await query(
        copy,
        `CREATE SUBSCRIPTION ${when} CONNECTION '${url}' PUBLICATION everything WITH (create_slot = false)`,
      );
      const copying = () => query(copy, "SELECT FROM pg_subscription_rel WHERE srsubstate NOT IN ('s', 'r')");
      await expect.poll(copying, PATIENT).toEqual([]);

      if (when === 'first') await query(copy, schemaScript('beamish'));
      await query(url, schemaScript('beamish'));
      await renewLive(url, 2);
      if (when === 'late') {
        await expect
          .poll(() => server.log, PATIENT)
          .toContain('missing replicated columns: "stamp", "delivers"');
        // The publisher's version number has arrived without its migration.
        const reset = schemaCommand.notes!.find((line) => line.startsWith('  UPDATE'));
        await query(copy, `${reset}; ${schemaScript('beamish')}`);
      }

      const replicated = () =>
        query(copy, 'SELECT number::int, v.version FROM beamish.hosts, beamish.beamish_version v');
      await expect.poll(replicated, PATIENT).toEqual([{ number: 2, version: VERSION }]);
      expect(await portsAt(copy, { joins: false })).toEqual({ formerPort: 1 });
      await query(copy, `DROP SUBSCRIPTION ${when}`);
    },
  );

  describe('with nodes', () => {
    const nodes = useNodes();

    async function countersAt(url: string, isHost = true) {
      const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
        add: () => ++self.state.count,
      }));
      const node = await nodes.start({
        ...(await foundThrough(postgres(url, PATIENT))),
        name: nodes.name('shop'),
        // With one port mapper, a node's name is enough to connect to it.
        epmd: { port: nodes.epmdPort },
        entities: isHost ? [Counter] : [],
      });
      const add = (key: string) => node.client(Counter(key), { ...PATIENT, retry: true }).add();
      return { node, addToAll: async () => [...new Set(await Promise.all(KEYS.map(add)))] };
    }

    it('the original and its copy each have a cluster and writes of their own', {
      tags: 'slow',
    }, async () => {
      const url = await newDatabase();
      const first = await countersAt(url);
      expect(await first.addToAll()).toEqual([1]);
      const second = await countersAt(url);
      expect(await second.addToAll()).toEqual([2]);
      const events = [history(first.node), history(second.node)];

      const copy = await restoredDump(url);
      // The rows stay fresh, however long the restore has taken.
      await query(copy, "UPDATE beamish.hosts SET renewed_at = now() + interval '1 hour'");
      const drill = await Promise.all([countersAt(copy), countersAt(copy), countersAt(copy, false)]);
      for (const [at, one] of drill.entries()) expect(await one.addToAll()).toEqual([3 + at]);
      expect(await first.addToAll()).toEqual([3]);
      expect(events).toEqual([[], []]);
    });
  });
});
