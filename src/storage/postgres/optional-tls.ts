/**
 * With `sslmode=prefer` or `allow`, libpq checks no certificate, and does without TLS if the server has none.
 * `pg` takes both for `verify-full`. This file can go when `pg` follows libpq.
 */
import type pg from 'pg';

export interface PoolConfig extends pg.PoolConfig {
  /** The two values that `connectionString` can have. */
  readonly urls?: { readonly tls: string; readonly plain: string };
}

/** `pg` gives this error no code. */
const NO_TLS = 'The server does not support SSL connections';
/** The server's code if `pg_hba.conf` admits no such connection. */
const NOT_ADMITTED = '28000';

/** @param hasCa - whether the URL names a CA, which libpq checks in each mode */
export function withOptionalTls(url: string, hasCa: boolean): PoolConfig {
  const start = url.replace(/#.*/s, '') + (/^[^#]*\?/.test(url) ? '&' : '?');
  const tls = `${start}uselibpqcompat=false&sslmode=${hasCa ? 'verify-full' : 'no-verify'}`;
  return { connectionString: tls, urls: { tls, plain: `${start}sslmode=disable` } };
}

/** Turns TLS off or on for the pool's next logins if the error asks for it. Returns whether to try again. */
export function switchTls(pool: pg.Pool, error: unknown): boolean {
  const config: PoolConfig = pool.options;
  const { code, message } = (error ?? {}) as NodeJS.ErrnoException;
  if (config.urls === undefined || (message !== NO_TLS && code !== NOT_ADMITTED)) return false;
  config.connectionString = message === NO_TLS ? config.urls.plain : config.urls.tls;
  return true;
}
