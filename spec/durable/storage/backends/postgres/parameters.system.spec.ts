/** A URL leads Beamish and `psql` to the same database with the same protection, or Beamish refuses it. */
import { execFile } from 'node:child_process';
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import pg from 'pg';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { OptionsError } from '../../../../../src/index.ts';
import { runProgram } from '../../../../../src/tools/cli/program.ts';
import { Authority } from '../../../../support/certificates.ts';
import { needs } from '../../../../support/needs.ts';
import { fill, storageAt, useServer } from './server.ts';

const SESSION = `SELECT concat_ws(' ', current_database(), current_user, ssl) AS session
  FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;

const WEAK_LOGINS = ['password', 'md5', 'trust'];

describe('a URL beside psql', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({
    hba: [
      'host all ada all scram-sha-256',
      ...WEAK_LOGINS.map((method) => `host all by_${method} all ${method}`),
    ],
  });
  const urlWith = (rest: string) =>
    running.server.urlOf(rest.replace('CA', join(running.server.folder, 'ca.pem')), 'ada:s3cret');

  beforeAll(async () => {
    const { server } = running;
    const authority = new Authority('test');
    const { cert, key } = authority.issue({ hosts: ['localhost'] });
    const files = { 'ca.pem': authority.cert, 'data/server.crt': cert, 'data/server.key': key };
    for (const [name, text] of Object.entries(files))
      await server.query(
        `COPY (SELECT unnest(string_to_array('${text}', E'\\n'))) TO '${server.folder}/${name}'`,
      );
    chmodSync(join(server.folder, 'data/server.key'), 0o600);
    for (const sql of [
      "CREATE ROLE ada LOGIN PASSWORD 's3cret'",
      'CREATE DATABASE shop OWNER ada',
      ...WEAK_LOGINS.map(
        (method) => `SET password_encryption = md5; CREATE ROLE by_${method} LOGIN PASSWORD 's3cret'`,
      ),
      'ALTER SYSTEM SET ssl = on',
    ])
      await server.query(sql);
    await server.restart();
  });

  /** Like `pg`, this uses TLS only if the URL asks for it. */
  const byPsql = (url: string) =>
    promisify(execFile)(join(running.server.bin, 'psql'), ['-XAtwc', SESSION, url], {
      env: { PGSSLMODE: 'disable' },
    }).then(
      ({ stdout }) => stdout.trim(),
      () => 'refused',
    );

  async function byBeamish(url: string): Promise<unknown> {
    let database: Database | undefined;
    try {
      database = new Database(url, { timeout: 60_000, connectTimeout: 60_000 });
      return (await database.look(SESSION))[0]!.session;
    } catch (error) {
      if (error instanceof OptionsError) return 'refused';
      throw error;
    } finally {
      await database?.close();
    }
  }

  it.each([
    ['shop?dbname=shop&hostaddr=127.0.0.1&connect_timeout=60&target_session_attrs=read-write', 'shop ada f'],
    [
      'shop?user=nobody&user=postgres&client_encoding=LATIN1&options=-c%20search_path%3Dpublic',
      'shop postgres f',
    ],
    ['shop?host=localhost&sslmode=verify-full&sslrootcert=CA&channel_binding=require', 'shop ada t'],
    ['shop?host=localhost&sslmode=prefer&sslrootcert=CA', 'shop ada t'],
    ['shop?channel_binding=require', 'refused'],
    ['shop?gssencmode=require', 'refused'],
    ['shop?host=localhost&sslmode=verify-full&sslrootcert=CA&gssencmode=require', 'refused'],
    ['shop?host=localhost&sslmode=verify-full&sslrootcert=CA&require_auth=md5', 'refused'],
    ['shop?host=localhost&sslmode=verify-full&sslrootcert=CA&channel_binding=yes', 'refused'],
    ['shop?requirepeer=nobody', 'shop ada f'],
    ['shop?target_session_attrs=standby', 'refused'],
    ['shop?service=missing', 'refused'],
    ['shop?sslmod=require', 'refused'],
  ])('both make the same of /%s', async (rest, session) => {
    expect([await byPsql(urlWith(rest)), await byBeamish(urlWith(rest))]).toEqual([session, session]);
  });

  it.each([
    ['postgres?dbname=shop', 'shop ada f'],
    ['?dbname=shop', 'shop ada f'],
    ['shop?requiressl=1', 'shop ada t'],
  ])('Beamish refuses /%s, which pg would not follow', async (rest, session) => {
    expect([await byPsql(urlWith(rest)), await byBeamish(urlWith(rest))]).toEqual([session, 'refused']);
  });

  it('channel_binding=require binds the login to the channel', async () => {
    const prototype = (pg as unknown as { Connection: typeof pg.Connection }).Connection.prototype;
    const login = vi.spyOn(prototype as never, 'sendSASLInitialResponseMessage' as never);
    onTestFinished(() => login.mockRestore());
    expect(await byBeamish(urlWith('shop?sslmode=no-verify&channel_binding=require'))).toBe('shop ada t');
    expect(login).toHaveBeenCalledWith('SCRAM-SHA-256-PLUS', expect.anything());
  });

  it.each(WEAK_LOGINS)(
    'channel_binding=require refuses a login by %s, and sends no password',
    async (method) => {
      const url = urlWith(`shop?host=localhost&sslmode=verify-full&sslrootcert=CA&user=by_${method}`);
      expect(await byBeamish(url)).toBe(`shop by_${method} t`);
      const write = vi.spyOn(TLSSocket.prototype, 'write');
      onTestFinished(() => write.mockRestore());
      expect(await byPsql(`${url}&channel_binding=require`)).toBe('refused');
      await expect(byBeamish(`${url}&channel_binding=require`)).rejects.toThrow('SCRAM-SHA-256-PLUS');
      // Each message with a password begins with "p".
      expect(write.mock.calls.filter(([bytes]) => String(bytes).startsWith('p'))).toEqual([]);
    },
  );

  it('a command refuses a URL with a schema, and finds the stored keys with the flag that it advises', async () => {
    await fill(storageAt(urlWith('shop'), {}), ['room/kept']);
    const list = async (...flags: string[]) => {
      const lines: string[] = [];
      const print = (line: string) => void lines.push(line);
      const io = { out: print, err: print, colour: false, terminal: undefined };
      const args = ['states', 'list', urlWith('shop?schema=staging'), ...flags];
      await runProgram(args, '0.0.0', { ...io, variable: () => undefined, onStop: () => () => {} });
      return lines.join();
    };
    expect(await list()).toContain('--schema beamish');
    expect(await list('--schema', 'beamish')).toContain('room');
  });

  it('prefer never falls back to plain text, and the error says how to ask for that', async () => {
    await running.server.query('ALTER SYSTEM SET ssl = off');
    await running.server.restart();
    await expect(byBeamish(urlWith('shop?sslmode=prefer'))).rejects.toThrow('write sslmode=disable');
  });
});
