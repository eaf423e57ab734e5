import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript } from '../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { entity, type Node, type NodeOptions } from '../../../src/index.ts';
import type { Finding } from '../../../src/tools/doctor/index.ts';
import { foundThrough } from '../../durable/storage/backends/postgres/server.ts';
import { apiUrl, buildDashboard, eventsOf } from '../../support/dashboard.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';
import { freePort } from '../../support/ports.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { doctor, failuresOf, type Result } from './run-doctor.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));

describe('beamish doctor with a database', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  let nodes: Nodes;

  beforeAll(async () => {
    server = await PostgresServer.create({ hba: ['host all guarded all scram-sha-256'] });
    await server.query("CREATE ROLE app LOGIN; CREATE ROLE guarded LOGIN PASSWORD 'right'");
  });
  afterAll(() => server?.close());
  beforeEach(async () => {
    nodes = await Nodes.open();
    vi.stubEnv('DATABASE_URL', server.url);
  });
  afterEach(async () => {
    vi.unstubAllEnvs();
    await nodes.close();
    await server.query('DROP SCHEMA IF EXISTS beamish CASCADE');
  });

  const ask = (...args: string[]): Promise<Result> =>
    doctor('--name', 'me@127.0.0.1', '--cookie', nodes.cookie, '--epmd-port', `${nodes.epmdPort}`, ...args);
  const textsOf = ({ findings }: Result, check: string): string[] =>
    findings.filter((one) => one.check === check).map(({ ok, text }) => `${ok ? 'ok' : 'FAIL'} ${text}`);
  const listed = async (): Promise<string[]> =>
    (await server.query('SELECT node FROM beamish.hosts ORDER BY id').catch(() => [])).map(
      ({ node }) => node,
    );

  /** The node has no port mapper. */
  async function listedNode(name: string, options: NodeOptions = {}): Promise<Node> {
    const node = await nodes.start({
      ...(await foundThrough(postgres(server.url))),
      name,
      epmd: { mode: 'off' },
      ...options,
    });
    await expect.poll(listed).toContain(name);
    return node;
  }

  /** A row that stays fresh has its time in the future. */
  async function addRow(name: string, port: number, ageS = -3_600): Promise<void> {
    await server.query(schemaScript('beamish'));
    await server.query(
      `INSERT INTO beamish.hosts (run, node, creation, port, entities, number, renewed_at)
       VALUES (gen_random_uuid(), $1, random() * 1e9, $2, '["counter"]', 1, now() - $3 * interval '1 s')`,
      [name, port, ageS],
    );
  }

  it('lists the nodes and connects to them, and says nothing of gossip or the port mapper', async () => {
    const shop = await listedNode('shop@127.0.0.1', { entities: [Counter] });
    const office = await listedNode('office@127.0.0.1');
    const result = await ask();
    expect(result).toMatchObject({ code: 0, failures: {} });
    expect(textsOf(result, 'nodes')).toEqual(
      [shop, office].map((node) =>
        expect.stringContaining(`ok ${node.name} runs, and its port ${node.port}`),
      ),
    );
    expect(textsOf(result, 'connection')).toHaveLength(2);
    expect(JSON.stringify(result)).not.toMatch(/gossip|multicast|port mapper/);
    expect(await listed()).toEqual([shop.name, office.name]);
  });

  it('finds the port of NODE in the database, and reports another cookie', async () => {
    await listedNode('shop@127.0.0.1', { cookie: 'another' });
    expect((await ask('shop@127.0.0.1')).failures).toEqual({
      connection: expect.stringContaining('has another cookie'),
    });
  });

  it('says that the database does not list NODE, unless a port mapper knows it', async () => {
    await listedNode('shop@127.0.0.1');
    expect((await ask('erl@127.0.0.1')).failures).toEqual({
      registration: expect.stringContaining('the database does not list erl@127.0.0.1'),
    });
    await nodes.start({ name: 'erl@127.0.0.1' });
    expect((await ask('erl@127.0.0.1')).failures).toEqual({});
  });

  it('the dashboard says so too', async () => {
    await buildDashboard();
    const shop = await listedNode('shop@127.0.0.1', {
      admin: {},
      epmd: { mode: 'off', port: nodes.epmdPort },
    });
    const findings: Finding[] = [];
    for await (const event of eventsOf(apiUrl(shop, 'check', { node: 'ghost@127.0.0.1' }))) {
      if (event.startsWith('event: end')) break;
      findings.push(JSON.parse(event.slice(event.indexOf('data: ') + 'data: '.length)));
    }
    expect(failuresOf(findings)).toEqual({ registration: expect.stringContaining('does not list ghost@') });
  });

  it('reports nodes that have stopped renewing, share a name, or have a loopback name on another machine', async () => {
    const closed = await freePort();
    await addRow('frozen@127.0.0.1', closed, 600);
    await addRow('twin@127.0.0.1', closed);
    await addRow('twin@127.0.0.1', closed);
    await addRow('far@127.0.0.1', closed);
    await addRow('no name', closed);
    const result = await ask('frozen@127.0.0.1');
    expect(textsOf(result, 'nodes')).toEqual([
      expect.stringMatching(/^FAIL frozen@127.0.0.1 has not renewed its row for \d+ s/),
      expect.stringMatching(/^FAIL two nodes are called twin@/),
      expect.stringMatching(/^FAIL far@127.0.0.1 has a loopback address/),
      expect.stringMatching(/^FAIL "no name" is no name of a node/),
    ]);
    expect(Object.keys(result.failures)).toEqual(['nodes']);
  });

  it('does not connect to a node whose row was copied from another database', async () => {
    const shop = await nodes.start({ name: 'shop@127.0.0.1' });
    await addRow(shop.name, shop.port!);
    await server.query("UPDATE beamish.hosts SET stamp = 'of the original'");
    const result = await ask();
    expect(result.failures).toEqual({ nodes: expect.stringContaining('belongs to the original') });
    expect(textsOf(result, 'connection')).toEqual([]);
  });

  it('reports a node that cannot load or save, and row-level security', async () => {
    await addRow('stale@127.0.0.1', 0);
    await server.query("UPDATE beamish.hosts SET problem = 'no login'");
    expect((await ask()).failures).toEqual({ nodes: 'stale@127.0.0.1 cannot load or save: no login.' });
    await server.query(
      `${schemaScript('beamish', 'app')} ALTER TABLE beamish.states ENABLE ROW LEVEL SECURITY`,
    );
    vi.stubEnv('DATABASE_URL', server.urlOf('postgres', 'app'));
    expect((await ask()).failures).toEqual({ rights: expect.stringContaining('BYPASSRLS') });
  });

  it('ignores the row that a restarted node has left behind', async () => {
    await addRow('shop@127.0.0.1', await freePort(), 600);
    await listedNode('shop@127.0.0.1');
    await expect.poll(listed).toHaveLength(2);
    expect((await ask()).failures).toEqual({});
  });

  it('leaves a database without the schema alone, and checks as without it', async () => {
    const result = await ask('--no-gossip');
    expect(textsOf(result, 'database')).toEqual([expect.stringMatching(/^ok .*no node has created/)]);
    expect(textsOf(result, 'port mapper')).toHaveLength(1);
    expect(textsOf(await ask('--schema', 'beamish'), 'schema')).toEqual([
      'ok does not exist yet; the first node will create it',
    ]);
    expect(await server.query("SELECT FROM pg_namespace WHERE nspname = 'beamish'")).toEqual([]);
  });

  it('says why no node could create the schema, and fails only if it was asked to check', async () => {
    await server.query("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
    await server.query('CREATE SCHEMA beamish; CREATE TABLE beamish.events (id int)');
    await server.query('CREATE DATABASE closed');
    for (const [url, reason] of [
      [server.urlOf('closed', 'app'), 'the role app may not create it'],
      [server.urlOf('latin'), 'the encoding LATIN1'],
      [server.url, 'already has the table events'],
    ] as const) {
      vi.stubEnv('DATABASE_URL', url);
      const result = await ask('--no-gossip');
      expect(result.code).toBe(0);
      expect(textsOf(result, 'database')).toEqual([expect.stringMatching(`^ok .*none could.*${reason}`)]);
      expect(textsOf(result, 'port mapper')).toHaveLength(1);
      expect(Object.values((await ask('--database', url)).failures)).toEqual([
        expect.stringContaining(reason),
      ]);
    }
  });

  it('does not blame the network for a node that has just been killed', async () => {
    await addRow('killed@127.0.0.1', await freePort(), 0);
    expect((await ask()).failures).toEqual({
      nodes: expect.stringMatching(/^killed@127.0.0.1 has stopped renewing its row/),
    });
  });

  it('names each right that a role lacks', async () => {
    const asApp = async () => (await ask('--database', server.urlOf('postgres', 'app'))).failures;
    expect(await asApp()).toEqual({ schema: expect.stringContaining('npx beamish schema --role app') });
    const script = schemaScript('beamish', 'app');
    await server.query(script);
    await server.query('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA beamish FROM PUBLIC');
    await server.query('REVOKE ALL ON ALL SEQUENCES IN SCHEMA beamish FROM PUBLIC');
    expect(await asApp()).toEqual({});
    const grants = [...script.matchAll(/^GRANT (.*) TO "app";$/gm)].map(([, grant]) => grant!);
    expect(grants.length).toBeGreaterThan(0);
    for (const grant of grants) {
      await server.query(`REVOKE ${grant} FROM app`);
      const { rights } = await asApp();
      expect(rights).toContain(`lacks ${grant.split(' ON ')[0]} on `);
      for (const [, name] of grant.matchAll(/"\.(\w+)/g)) expect(rights).toContain(` on ${name}`);
      await server.query(script);
    }
  });

  it('reports a schema of a newer release, and a read-only connection', async () => {
    await server.query(schemaScript('beamish'));
    await server.query('UPDATE beamish.beamish_version SET version = 99, compatible_with = 99');
    expect((await ask()).failures).toEqual({ schema: expect.stringMatching(/version 99.*Update Beamish/) });
    const readOnly = `${server.url}?options=-cdefault_transaction_read_only%3Don`;
    expect((await ask('--database', readOnly)).failures).toEqual({
      database: expect.stringContaining('is read-only'),
    });
  });

  it('reports a locked table, and does not wait for it', async () => {
    await server.query(schemaScript('beamish'));
    const session = await server.session();
    await session.query('BEGIN; LOCK beamish.hosts');
    const { failures } = await ask('--timeout', '500').finally(() => session.end());
    expect(Object.keys(failures)).toEqual(['database']);
  });

  it('says why it cannot connect, and never shows the password', async () => {
    const closed = `postgres://app:hunter2@127.0.0.1:${await freePort()}/shop`;
    for (const [url, reason] of [
      [server.urlOf('postgres', 'guarded:hunter2'), 'Check the user and the password'],
      [server.urlOf('missing', 'app:hunter2'), 'Create the database'],
      [closed, 'Check that the server runs'],
      ['postgres://app:hunter2#@127.0.0.1/shop', 'encodeURIComponent'],
    ] as const) {
      vi.stubEnv('DATABASE_URL', url);
      const result = await ask('shop@127.0.0.1', '--schema', 'beamish');
      expect(result.failures).toEqual({ database: expect.stringContaining(reason) });
      // The program may use the variable for something else.
      const unasked = await ask('--no-gossip');
      expect([unasked.code, textsOf(unasked, 'database')]).toEqual([0, [expect.stringContaining(reason)]]);
      expect(JSON.stringify([result, unasked])).not.toContain('hunter2');
    }
  });

  it('ignores DATABASE_URL with --no-database, and says so if it names another kind of database', async () => {
    expect(textsOf(await ask('--no-gossip', '--no-database'), 'database')).toEqual([]);
    vi.stubEnv('DATABASE_URL', 'mysql://app:hunter2@127.0.0.1/shop');
    const result = await ask('--no-gossip');
    expect([result.code, textsOf(result, 'port mapper').length]).toEqual([0, 1]);
    expect(textsOf(result, 'database')).toEqual([
      'ok DATABASE_URL is set, but not checked, because it does not begin with postgres:// or postgresql://',
    ]);
    const { code, err } = await ask('--schema', 'shop');
    expect([code, err]).toEqual([
      2,
      expect.stringMatching(naming('a URL', 'postgres://user:password@host/database')),
    ]);
  });
});
