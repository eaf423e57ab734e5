/** A real PostgreSQL server and a real PgBouncer, each in a temporary folder and at a free port. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { postgresFolder } from './needs.ts';
import { freePort } from './ports.ts';

/** Both programs refuse to run as root. */
const USER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;

export type Row = Record<string, unknown>;

export interface ServerOptions {
  /** Of `postgresql.conf`. `fsync` is off unless it is given here. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** Lines of `pg_hba.conf`, before those that trust everybody. */
  readonly hba?: readonly string[];
  /** The folder of the programs. */
  readonly bin?: string;
}

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-pg-'));
  if (USER !== undefined) chownSync(folder, USER.uid, USER.gid);
  return folder;
}

const optionsIn = (folder: string) => ({
  ...USER,
  cwd: folder,
  env: { ...process.env, HOME: folder, PATH: `${process.env.PATH}:/usr/sbin` },
});

const run = promisify(execFile);

/** Gives `folder` the `data/` of a new server. Under Vitest, it copies what the first `initdb` has written. */
async function initialize(folder: string, bin: string): Promise<void> {
  const shared = process.env.BEAMISH_COMPILED;
  const template = shared && join(shared, `postgres-${encodeURIComponent(bin).slice(-200)}`);
  const data = join(folder, 'data');
  if (template && existsSync(template)) return void (await run('cp', ['-Rp', template, data]));
  const setup = ['-D', 'data', '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'];
  await run(join(bin, 'initdb'), setup, optionsIn(folder));
  if (!template) return;
  const copy = `${template}-${basename(folder)}`;
  await run('cp', ['-Rp', data, copy]);
  // The rename fails if another test was faster.
  await rename(copy, template).catch(() => {});
}

/** Resolves when the program has logged `text`. */
function logged(child: ChildProcess, text: string): Promise<void> {
  let log = '';
  return new Promise((resolve, reject) => {
    child.stderr!.on('data', (more) => {
      if (log.includes(text)) return;
      log += more;
      if (log.includes(text)) resolve();
    });
    child.once('error', reject).once('exit', () => reject(new Error(log)));
  });
}

async function end(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child?.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, 'exit');
}

export class PostgresServer {
  /** Has the data in `data/`, and the Unix socket. */
  readonly folder = newFolder();
  readonly port: number;
  /** Of the superuser `postgres`, in the database `postgres`. */
  readonly url: string;
  readonly bin: string;
  /** What the server has logged. */
  log = '';
  readonly #settings: readonly string[];
  #child: ChildProcess | undefined;

  private constructor(port: number, { settings, bin = postgresFolder()! }: ServerOptions) {
    this.port = port;
    // The folder may have links to only some of the programs.
    this.bin = dirname(realpathSync(join(bin, 'postgres')));
    this.url = this.urlOf('postgres');
    const all = { listen_addresses: '127.0.0.1', port, fsync: 'off', ...settings };
    this.#settings = Object.entries(all).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
  }

  /** Makes a new server and starts it. Call `close()` at the end. */
  static async create(options: ServerOptions = {}): Promise<PostgresServer> {
    const server = new PostgresServer(await freePort(), options);
    await initialize(server.folder, server.bin);
    const hba = [...(options.hba ?? []), 'local all all trust', 'host all all all trust', ''];
    writeFileSync(join(server.folder, 'data/pg_hba.conf'), hba.join('\n'));
    await server.start();
    return server;
  }

  /** @param user - may be `name:password` */
  urlOf(database: string, user = 'postgres'): string {
    return `postgres://${user}@127.0.0.1:${this.port}/${database}`;
  }

  async start(): Promise<void> {
    const args = ['-D', 'data', '-k', this.folder, ...this.#settings];
    this.#child = spawn(join(this.bin, 'postgres'), args, optionsIn(this.folder));
    this.#child.stderr!.on('data', (text) => {
      this.log = (this.log + text).slice(-1_000_000);
    });
    await logged(this.#child, 'ready to accept');
  }

  /** Ends all connections. After `immediate`, the next start recovers as after a crash. */
  stop(mode: 'fast' | 'immediate' = 'fast'): Promise<void> {
    return end(this.#child, mode === 'fast' ? 'SIGINT' : 'SIGQUIT');
  }

  async restart(mode?: 'fast' | 'immediate'): Promise<void> {
    await this.stop(mode);
    await this.start();
  }

  /** Returns a connection, for example for an open transaction. The caller ends it. */
  async session(url = this.url): Promise<pg.Client> {
    const client = new pg.Client(url).on('error', () => {});
    await client.connect();
    return client;
  }

  /** Runs SQL on a new connection, and returns the rows of its last statement. */
  async query(sql: string, values: readonly unknown[] = [], url = this.url): Promise<Row[]> {
    const client = await this.session(url);
    try {
      return [await client.query(sql, [...values])].flat().at(-1)!.rows;
    } finally {
      await client.end();
    }
  }

  /** Stops the server and deletes its data. */
  async close(): Promise<void> {
    await this.stop('immediate');
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

export interface PgBouncer {
  readonly port: number;
  /** Like the `url` of the server. */
  readonly url: string;
  close(): Promise<void>;
}

/** In transaction mode. Clients get the server's connections in turn, so that session state shows. */
export async function startPgBouncer(server: PostgresServer, poolSize = 4): Promise<PgBouncer> {
  const [folder, port] = [newFolder(), await freePort()];
  const lines = [
    '[databases]',
    `* = host=127.0.0.1 port=${server.port} user=postgres`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
    'pool_mode = transaction',
    `default_pool_size = ${poolSize}`,
    'max_client_conn = 500',
    'server_round_robin = 1',
    'server_login_retry = 1',
  ];
  writeFileSync(join(folder, 'pgbouncer.ini'), `${lines.join('\n')}\n`);
  const child = spawn('pgbouncer', ['pgbouncer.ini'], optionsIn(folder));
  await logged(child, 'process up');
  return {
    port,
    url: `postgres://postgres@127.0.0.1:${port}/postgres`,
    close: async () => {
      await end(child, 'SIGKILL');
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
