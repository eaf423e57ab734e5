/** Runs the manual's strategy for libcluster_postgres. The test sends what version 0.2.0 of that library sends. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { libclusterPostgres } from '../../examples/elixir-cluster/libcluster-postgres.ts';
import type { Node } from '../../src/index.ts';
import { needs } from '../support/needs.ts';
import { useNodes } from '../support/nodes.ts';
import { PostgresServer } from '../support/postgres.ts';

/** Without quotes, PostgreSQL would read it in lowercase. */
const CHANNEL = 'My_cluster';

describe('the strategy for libcluster_postgres', needs('PostgreSQL'), () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.create();
  });
  afterAll(() => server?.close());
  const nodes = useNodes();

  const member = () => ({ discovery: libclusterPostgres(server.url, CHANNEL) });

  async function notifyUntilConnected(node: Node, other: Node): Promise<void> {
    const notify = async (): Promise<readonly string[]> => {
      await server.query(`NOTIFY "${CHANNEL}", '${other.name}'`);
      return node.nodes();
    };
    await expect.poll(notify).toContain(other.name);
  }

  it('announces the name of its node, and closes its connection when the node stops', async () => {
    const listener = await server.session();
    const heard = new Promise((resolve) => listener.once('notification', resolve));
    await listener.query(`LISTEN "${CHANNEL}"`);
    const node = await nodes.start(member());
    expect(await heard).toMatchObject({ channel: CHANNEL, payload: node.name });
    await Promise.all([listener.end(), node.stop()]);
    const others =
      "SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    await expect.poll(() => server.query(others)).toEqual([]);
  });

  it('connects to announced nodes, also after a restart of the database', async () => {
    const [first, second] = await nodes.pair();
    const node = await nodes.start(member());
    await server.query(`NOTIFY "${CHANNEL}"`);
    await notifyUntilConnected(node, first);
    await server.restart();
    await notifyUntilConnected(node, second);
  });
});
