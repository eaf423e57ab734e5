/** Runs the example `postgres/` with a new PostgreSQL server. */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgres } from '../../examples/postgres/storage.ts';
import { DEFAULT_CALL_TIMEOUT_MS } from '../../src/process/options.ts';
import { storageCases } from '../../src/testing/index.ts';
import { needs, postgresFolder } from '../support/needs.ts';
import { freePort } from '../support/ports.ts';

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

it.each(['main.ts', 'README.md'])(
  'in examples/postgres/%s, connecting fails before the call that needs it, so the caller gets the reason',
  (file) => {
    const text = readFileSync(new URL(`../../examples/postgres/${file}`, import.meta.url), 'utf8');
    const [, limitMs = ''] = /connectionTimeoutMillis: ([\d_]+)/.exec(text)!;
    expect(Number(limitMs.replaceAll('_', ''))).toBeLessThan(DEFAULT_CALL_TIMEOUT_MS);
  },
);

describe('examples/postgres, with a server', needs('PostgreSQL'), () => {
  const bin = postgresFolder()!;
  // The server listens only on a socket in this folder.
  const folder = mkdtempSync(join(tmpdir(), 'beamish-pg-'));
  const url = `postgres://postgres@/postgres?host=${encodeURIComponent(folder)}`;
  // PostgreSQL refuses to run as root.
  const user = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};
  const options = { ...user, cwd: folder, env: { ...process.env, HOME: folder } };
  let server: ChildProcess;
  let pool: Pool;

  beforeAll(async () => {
    if (user.uid !== undefined) chownSync(folder, user.uid, user.gid);
    const data = join(folder, 'data');
    const setup = [
      '-D',
      data,
      '-U',
      'postgres',
      '--auth=trust',
      '--encoding=UTF8',
      '--no-locale',
      '--no-sync',
    ];
    execFileSync(join(bin, 'initdb'), setup, { ...options, stdio: 'pipe' });
    await startServer();
    pool = new Pool({ connectionString: url });
  });
  async function startServer(): Promise<void> {
    const settings = ['-D', join(folder, 'data'), '-k', folder, '-c', 'listen_addresses='];
    server = spawn(join(bin, 'postgres'), settings, options);
    let log = '';
    await new Promise<void>((resolve, reject) => {
      server.stderr!.on('data', (text) => {
        log += text;
        if (log.includes('ready to accept connections')) resolve();
      });
      server.once('exit', () => reject(new Error(log)));
    });
  }
  afterAll(async () => {
    await pool?.end();
    // With SIGTERM, the server waits until the last connection is closed.
    if (server?.exitCode === null && server.kill('SIGTERM')) await once(server, 'exit');
    rmSync(folder, { recursive: true });
  });

  for (const { name, run } of storageCases(() => postgres(pool))) it(name, run);

  it('works again after a restart of the database', async () => {
    const storage = postgres(pool);
    const { token } = await storage.open('restart/1');
    const exited = once(server, 'exit');
    // Ends all connections. Without a listener for this event of the pool, the program would end.
    server.kill('SIGINT');
    await exited;
    await expect(storage.save('restart/1', 1, token, DETAILS)).rejects.toThrow();
    await startServer();
    await storage.save('restart/1', 2, token, DETAILS);
    expect((await storage.open('restart/1')).state).toBe(2);
  });

  it('gives up a connection that has gone silent, and refuses what arrives late', async () => {
    const network = await Network.open(join(folder, '.s.PGSQL.5432'));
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

  it('continues with the saved state when the program starts again', async () => {
    const program = fileURLToPath(new URL('../../examples/postgres/main.ts', import.meta.url));
    const env = { ...process.env, HOME: folder, DATABASE_URL: url, ERL_EPMD_PORT: String(await freePort()) };
    for (const number of [1, 2]) {
      const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', program], { env });
      expect(stdout).toBe(`start number ${number}\n`);
    }
  });
});
