/**
 * Checks the first argument of `postgres()`, a URL or a `Pool`. No error shows the URL: it has the password.
 */
import type { ConnectionOptions } from 'node:tls';
import { isUint8Array } from 'node:util/types';
import pg from 'pg';
import { show, wrongOption } from '../../checks.ts';
import { messageOf, OptionsError } from '../../errors.ts';
import { checkCertificates, checkPrivateKey, pemText } from '../../platform/pem.ts';
import { tidy } from '../../settings.ts';

const SEVERAL_HOSTS =
  'postgres: the URL has several hosts, and the package pg supports only one. Use a host name or a proxy that always leads to the primary';

export function isPool(source: unknown): source is pg.Pool {
  const { connect, idleCount, options } = (source ?? {}) as Partial<pg.Pool>;
  return typeof connect === 'function' && typeof idleCount === 'number' && typeof options === 'object';
}

export function configOf(given: unknown): pg.PoolConfig {
  const source = tidy(given);
  // The pool hides the password in a property that is not enumerable.
  if (isPool(source)) return { ...source.options, password: source.options.password };
  const expected = 'a URL such as postgres://user:password@host/database, or a Pool of the package pg';
  if (source === undefined || source === '')
    throw wrongOption('postgres', expected, `${show(source)}. Is DATABASE_URL set?`);
  if (typeof source !== 'string') throw wrongOption('postgres', expected, show(source));
  const scheme = /^[a-z][a-z\d+.:-]*:\/\//i.exec(source)?.[0];
  if (scheme !== 'postgres://' && scheme !== 'postgresql://')
    throw wrongOption('postgres', expected, scheme ? `a URL that begins with ${scheme}` : 'another string');
  if (/^\w+:\/\/[^@/?#]*:[^@]*[/?#][^=]*@/.test(source))
    throw wrongOption('postgres', expected, 'a URL with /, ? or # in its password. Use encodeURIComponent()');
  // The name of the database appears in errors.
  if (/^\w+:\/\/[^/?#]*\/[^?#]*(?:@|password=)/i.test(source))
    throw wrongOption(
      'postgres',
      expected,
      'a URL with @ or a password in the name of its database. Use encodeURIComponent() for the password, and ? before parameters',
    );
  return { connectionString: source, fallback_application_name: 'beamish' };
}

/** Lets `pg` combine the URL, the options and the environment. This does not connect. */
export function serverOf(config: pg.PoolConfig): Pick<pg.Client, 'user' | 'host' | 'port' | 'database'> {
  const [, hostsInUrl = ''] = /^\w+:\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(config.connectionString ?? '') ?? [];
  if (hostsInUrl.includes(',')) throw new OptionsError('postgres', SEVERAL_HOSTS);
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
