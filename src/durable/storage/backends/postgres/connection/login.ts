/**
 * If `pg` itself gives up a login, for example because the password function throws, it leaves the socket
 * open, and the server keeps it for a minute. Our retries would take all its connections. So after such a
 * failure, logins are tried on a client whose socket we can close. This file can go when `pg` closes it.
 */
import pg from 'pg';
import { messageOf } from '../../../../../core/errors.ts';
import { Diagnosed } from './failure.ts';

const NETWORK_CALLS = ['connect', 'getaddrinfo'];

/** Whether neither the server nor the network has refused. */
export function mayLeaveSocket(error: unknown): boolean {
  const { severity, syscall = '' } = (error ?? {}) as { severity?: string; syscall?: string };
  return severity === undefined && !NETWORK_CALLS.includes(syscall) && !(error instanceof AggregateError);
}

export async function tryLogin(config: pg.PoolConfig, timeoutMs: number): Promise<void> {
  const { password: given } = config;
  const password = async (...args: []): Promise<string> => {
    try {
      return await (given as () => string)(...args);
    } catch (cause) {
      const reason = `the password function has failed: ${messageOf(cause)}`;
      throw new Diagnosed(reason, 'Check where that function gets the password', { cause });
    }
  };
  const Client = (config.Client ?? pg.Client) as typeof pg.Client;
  const client = new Client({
    ...config,
    password: typeof given === 'function' ? password : given,
    connectionTimeoutMillis: timeoutMs,
  });
  try {
    await client.on('error', () => {}).connect();
    void client.end().catch(() => {});
  } finally {
    client.connection.stream.destroy();
  }
}
