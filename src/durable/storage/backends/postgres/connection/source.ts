/** Checks the first argument of `postgres()`. No error may show the URL, which has the password. */
import type { ConnectionOptions } from 'node:tls';
import { isUint8Array } from 'node:util/types';
import pg from 'pg';
import { hasPassword, show, wrongOption } from '../../../../../core/checks.ts';
import { messageOf, OptionsError } from '../../../../../core/errors.ts';
import { checkCertificates, checkPrivateKey, pemText } from '../../../../../core/platform/pem.ts';
import { tidy } from '../../../../../core/settings.ts';

const EXPECTED = 'a URL such as postgres://user:password@host/database, or a Pool of the package pg';
const SEVERAL_HOSTS =
  'postgres: the URL has several hosts, and the package pg supports only one. Use a host name or a proxy that always leads to the primary';
const SYSTEM_ROOTS =
  'postgres: the package pg takes sslrootcert=system for a file. Remove it, and use sslmode=verify-full, which trusts the CAs of Node.js';

export type Server = Pick<pg.Client, 'user' | 'host' | 'port' | 'database'> & { readonly ssl: unknown };

export function isPool(source: unknown): source is pg.Pool {
  const { connect, idleCount, options } = (source ?? {}) as Partial<pg.Pool>;
  return typeof connect === 'function' && typeof idleCount === 'number' && typeof options === 'object';
}

/** For a URL, set no `max`: `database.ts` would prefer it to the option `poolSize`. */
export function configOf(given: unknown): pg.PoolConfig {
  const source = tidy(given);
  // The pool hides the password in a property that is not enumerable.
  if (isPool(source)) return { ...source.options, password: source.options.password };
  if (source === undefined || source === '')
    throw wrongOption('postgres', EXPECTED, `${show(source)}. Is DATABASE_URL set?`);
  if (typeof source !== 'string') throw wrongOption('postgres', EXPECTED, show(source));
  const scheme = /^(?:jdbc:)?[a-z][a-z\d+.-]*:\/\//i.exec(source)?.[0];
  if (scheme !== 'postgres://' && scheme !== 'postgresql://')
    throw wrongOption('postgres', EXPECTED, scheme ? `a URL that begins with ${scheme}` : 'another string');
  return { connectionString: source, fallback_application_name: 'beamish' };
}

/** Refuses a URL in which `pg` would take a part of the password for a name. */
function checkPassword(url: string): void {
  const refuse = (got: string): never => {
    throw wrongOption('postgres', EXPECTED, got);
  };
  if (/^\w+:\/\/[^@/?#]*:(?:[^@]*|[^/?#]*)[/?#][^=]*@/.test(url))
    refuse('a URL with /, ? or # in its password. Use encodeURIComponent()');
  if (/^\w+:\/\/[^:@/]*%3A[^:@/]*@/i.test(url))
    refuse('a URL with %3A in the name of its user. Encode the user and the password apart');
  if (/^\w+:\/\/[^/?#]*\/[^?#]*@/.test(url))
    refuse('a URL with @ in the name of its database. Use encodeURIComponent() for the password');
}

/**
 * Lets `pg` combine the URL, the options and the environment. This does not connect. Errors show the names of
 * the user, the host and the database, so none may contain a password.
 */
export function serverOf(config: pg.PoolConfig): Server {
  checkPassword(config.connectionString ?? '');
  const [, hostsInUrl = ''] = /^\w+:\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(config.connectionString ?? '') ?? [];
  if (hostsInUrl.includes(',')) throw new OptionsError('postgres', SEVERAL_HOSTS);
  if (/[?&]sslrootcert=system(?:&|$)/.test(config.connectionString ?? ''))
    throw new OptionsError('postgres', SYSTEM_ROOTS);
  let client: pg.Client;
  try {
    client = new pg.Client(config);
  } catch (error) {
    // The system's error quotes the path, which may be the key itself.
    const { code, syscall } = error as NodeJS.ErrnoException;
    const why = syscall
      ? `the file of sslcert, sslkey or sslrootcert cannot be read (${code})`
      : messageOf(error);
    throw new OptionsError('postgres', `postgres: the URL cannot be used: ${why}`);
  }
  for (const part of ['user', 'host', 'database'] as const)
    if (hasPassword(client[part]) || /:.*@/.test(client[part] ?? ''))
      throw new OptionsError(
        'postgres',
        `postgres: the name of the ${part} contains a password or a URL. Check the URL, the options of the Pool, and PG${part.toUpperCase()}. In a URL, ? comes before the first parameter and & before the others`,
      );
  if (/^[^/].*,/.test(client.host)) throw new OptionsError('postgres', SEVERAL_HOSTS);
  checkPem(client.ssl, config.connectionString);
  return client;
}

/** `pg` has read the files of the URL by now. It passes PEM to Node.js as it is, so nothing is tidied. */
function checkPem(ssl: unknown, url = ''): void {
  const name = (inUrl: string, inPool: string): string => (url.includes(`${inUrl}=`) ? inUrl : inPool);
  const { ca, cert, key, passphrase, rejectUnauthorized } = (ssl || {}) as ConnectionOptions;
  const texts = (given: unknown): string[] =>
    [given]
      .flat()
      .flatMap((one) => ((one && typeof one === 'string') || isUint8Array(one) ? [pemText(one)] : []));
  if (rejectUnauthorized !== false)
    for (const text of texts(ca)) checkCertificates(name('sslrootcert', 'ssl.ca'), text);
  for (const text of texts(cert)) checkCertificates(name('sslcert', 'ssl.cert'), text);
  for (const text of texts(key)) checkPrivateKey(name('sslkey', 'ssl.key'), text, passphrase);
}
