/** Runs the custom storage backend and the program of `examples/postgres/` with a new PostgreSQL server. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgres } from '../../../../examples/postgres/storage.ts';
import { storageCases } from '../../../../src/testing/index.ts';
import { needs } from '../../../support/needs.ts';
import { freePort } from '../../../support/ports.ts';
import { PostgresServer } from '../../../support/postgres.ts';

const DETAILS = { shard: 0, alarm: undefined };

/** Connects clients with the database, and can hold what they send. */
class Network {
  readonly #server: Server;
  readonly #open = new Map<Socket, Socket>();
  #held: [Socket, Socket][] = [];

  private constructor(path: string) {
    this.#server = createServer({ allowHalfOpen: true }, (client) => {
      const database = connect(path);
      this.#open.set(client, database);
      for (const socket of [client, database]) socket.on('error', () => {});
      client.pipe(database);
      database.pipe(client);
    });
  }

  static async open(path: string): Promise<Network> {
    const network = new Network(path);
    await once(network.#server.listen(0, '127.0.0.1'), 'listening');
    return network;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** New connections work. */
  hold(): void {
    this.#held = [...this.#open];
    for (const [client] of this.#held) client.unpipe().pause();
  }

  /** Resolves when the database has done what the held connections ask for. */
  async deliver(): Promise<void> {
    for (const [client, database] of this.#held) {
      const done = once(database, 'close');
      client.pipe(database);
      await done;
    }
  }

  close(): void {
    this.#server.close();
    for (const sockets of this.#open) for (const socket of sockets) socket.destroy();
  }
}

describe('examples/postgres, with a server', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  let pool: Pool;

  beforeAll(async () => {
    server = await PostgresServer.create();
    pool = new Pool({ connectionString: server.url });
  });
  afterAll(async () => {
    await pool?.end();
    await server?.close();
  });

  for (const { name, run } of storageCases(() => postgres(pool))) it(name, run);

  it('works again after a restart of the database', async () => {
    const storage = postgres(pool);
    const { token } = await storage.open('restart/1');
    // Ends all connections. Without a listener for this event of the pool, the program would end.
    await server.stop();
    await expect(storage.save('restart/1', 1, token, DETAILS)).rejects.toThrow();
    await server.start();
    await storage.save('restart/1', 2, token, DETAILS);
    expect((await storage.open('restart/1')).state).toBe(2);
  });

  it('acknowledges no save inside a transaction that the app has left on a client', async () => {
    const storage = postgres(pool);
    const { token } = await storage.open('shared/1');
    const stored = () => server.query("SELECT FROM entities WHERE key = 'shared/1' AND state IS NOT NULL");
    const busy = await pool.connect();
    void busy.query('BEGIN; SELECT pg_sleep(0.1)');
    busy.release();
    await expect(storage.save('shared/1', 1, token, DETAILS)).rejects.toThrow('inside a transaction');
    const idle = await pool.connect();
    await idle.query('BEGIN');
    idle.release();
    await storage.save('shared/1', 2, token, DETAILS);
    expect(await stored()).toHaveLength(1);
  });

  it('gives up a connection that has gone silent, and refuses what arrives late', async () => {
    const network = await Network.open(join(server.folder, `.s.PGSQL.${server.port}`));
    const far = new Pool({ host: '127.0.0.1', port: network.port, user: 'postgres', max: 1 });
    const storage = postgres(far);
    const { token } = await storage.open('late/1');
    network.hold();
    await expect(storage.save('late/1', 'old', token, DETAILS)).rejects.toThrow(
      'has not answered within 3 s',
    );
    await storage.save('late/1', 'new', token, DETAILS);
    await network.deliver();
    expect((await storage.open('late/1')).state).toBe('new');
    await far.end();
    network.close();
  });

  it('continues with the saved state when the program starts again', { tags: 'slow' }, async () => {
    const program = fileURLToPath(new URL('../../../../examples/postgres/main.ts', import.meta.url));
    const env = {
      ...process.env,
      BEAMISH_COOKIE: 'test',
      BEAMISH_HOST: '127.0.0.1',
      DATABASE_URL: server.url,
      ERL_EPMD_PORT: String(await freePort()),
    };
    for (const number of [1, 2]) {
      const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', program], { env });
      expect(stdout).toBe(`start number ${number}\n`);
    }
  });
});
