/** A failover to a synchronous standby, where commits do not wait for it unless they ask to. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { entity } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { Nodes } from '../../../../support/nodes.ts';
import { PostgresServer } from '../../../../support/postgres.ts';
import { Standby } from '../../../../support/standby.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => ++self.state.count,
}));
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000, interval: 20 });

describe('a promotion after commits with synchronous_commit = local', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create({
      hba: ['local replication all trust'],
      settings: { synchronous_commit: 'local' },
    });
  });
  afterAll(() => server?.close());

  const waitsForStandby = async (pattern: string) => {
    const sql = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ $1";
    return (await server.query(sql, [pattern])).length > 0;
  };

  it('loses no acknowledged write and no answered renewal of the lease', async () => {
    const nodes = await Nodes.open();
    const standby = new Standby(server);
    onTestFinished(async () => {
      standby.close();
      await nodes.close();
    });
    const storage = postgres(server.url, { timeout: 60_000, connectTimeout: 60_000 });
    const node = await nodes.start({ entities: [Counter], storage });
    const counter = node.client(Counter('a'), { timeout: 60_000 });
    const patient = node.client(Counter('a'), { timeout: 60_000, retry: true });
    await standby.start();
    let acknowledged = await patient.add();
    const renewals = async () => Number((await server.query('SELECT number FROM beamish.hosts'))[0]!.number);
    let renewalWaits = false;

    await standby.takeOver(async () => {
      let hasEnded = false;
      void counter
        .add()
        .then((count) => (acknowledged = count))
        .catch(() => {})
        .finally(() => (hasEnded = true));
      await eventually(async () =>
        expect(hasEnded || (await waitsForStandby('states SET|[.]write[(]'))).toBe(true),
      );
      // A commit that waits is invisible. One may have reached the standby just before it stopped.
      const before = await renewals();
      await eventually(async () => {
        renewalWaits = await waitsForStandby('[.]renew[(]');
        expect(renewalWaits || (await renewals()) > before + 1).toBe(true);
      });
    });

    const [row] = await server.query(
      "SELECT state->'count' AS count FROM beamish.states WHERE entity NOT LIKE 'beamish.%'",
    );
    expect({ ...row, renewalWaits }).toEqual({ count: acknowledged, renewalWaits: true });
    expect(await patient.add()).toBeGreaterThan(acknowledged);
  });
});
