/**
 * What becomes of each parameter of a database URL, and of the variables with which libpq fills the gaps.
 *
 * An app gives one URL to Beamish, to `psql` and to its ORM, but `pg` silently ignores what it does not know.
 * So each parameter is followed by `pg`, is harmless, or is refused here. None changes where states are
 * stored, because the keys that are stored already would then be empty. No error shows a value.
 */
import querystring from 'node:querystring';
import tls, { type ConnectionOptions } from 'node:tls';
import type pg from 'pg';
import { OptionsError } from '../../../../../core/errors.ts';
import { ifSet } from '../../../../../core/settings.ts';
import { withChannelBinding } from './channel-binding.ts';
import type { Server } from './source.ts';

interface Context {
  readonly hasSchemaOption: boolean;
  /** The parameters of the URL. */
  readonly given: ReadonlyMap<string, string>;
}

/** Returns why the value is refused, as the rest of a sentence that begins with the parameter. */
type Rule = (value: string, server: Server, context: Context) => string | false;

const accept: Rule = () => false;

const refuse =
  (advice: string, ...harmless: readonly string[]): Rule =>
  (value) =>
    !harmless.includes(value) && `is not supported by the package pg. ${advice}`;

/** A demand for protection, unless it has one of the `optional` values. */
const needsTls =
  (...optional: readonly string[]): Rule =>
  (value, { ssl }) =>
    !ssl &&
    !optional.includes(value) &&
    'demands protection, but the connection has no TLS. Set sslmode=verify-full in the URL';

const tlsOf = ({ ssl }: Server): ConnectionOptions => (ssl || {}) as ConnectionOptions;

const sslAccept: Rule = (value, server, context) =>
  value !== 'accept_invalid_certs' && tlsOf(server).rejectUnauthorized === false
    ? 'demands a check of the certificate, which is turned off. Set sslmode=verify-full in the URL'
    : needsTls('accept_invalid_certs')(value, server, context);

/** `pg` has no such parameter, so the minimum must hold already. The names of versions sort by age. */
const minVersion: Rule = (value, server, context) =>
  needsTls('')(value, server, context) ||
  (value.toLowerCase() > (tlsOf(server).minVersion ?? tls.DEFAULT_MIN_VERSION).toLowerCase() &&
    'is not supported by the package pg. Start Node.js with --tls-min-v1.3, or pass a Pool with the option ssl.minVersion');

/** The entries of a search path that name no place for tables. */
const NO_SCHEMA = ['', '$user', 'pg_catalog', 'pg_temp'];
const schema: Rule = (name, _, { hasSchemaOption }) =>
  !hasSchemaOption &&
  !['public', ...NO_SCHEMA].includes(name) &&
  "names a schema, but only the option schema says where Beamish stores its data. Pass schema: 'beamish' to keep today's data (in a command, --schema beamish). Clusters that share a database need one schema each";

/** Tables are created in the first schema. Later ones, such as Supabase's `extensions`, are only searched. */
const searchPath: Rule = (path, ...rest) => {
  const names = path.split(',').map((name) => /^\s*"(.*)"\s*$/.exec(name)?.[1] ?? name.trim().toLowerCase());
  return schema(names.find((name) => !NO_SCHEMA.includes(name)) ?? '', ...rest);
};

/** The server's flags are separated by spaces, and a backslash escapes a character. */
const serverFlags: Rule = (flags, ...rest) =>
  Array.from(flags.matchAll(/search[_-]path=((?:\\.|\S)*)/gi))
    .map(([, path]) => searchPath(path!.replace(/\\(.)/g, '$1'), ...rest))
    .find(Boolean) ?? false;

const database: Rule = (name, server) =>
  name !== server.database &&
  `differs from the database that the package pg uses. To keep today's data, remove the parameter, and end the URL's path with /${server.database}. For the other database, put its name there`;

/** `pg` leaves some escapes in the path as they are, such as `%23`. */
const urlPath: Rule = (path, { database = '' }) =>
  path.includes('%') &&
  querystring.unescape(path.trim()) !== database &&
  `has an escape that the package pg does not decode, so psql would use another database. To keep today's data, end the path with /${encodeURIComponent(database)}. For the other database, omit the path, and set PGDATABASE`;

const SSL_MODES = ['', 'disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'];
const sslMode: Rule = (mode, ...rest) =>
  SSL_MODES.includes(mode)
    ? needsTls('', 'disable', 'allow', 'prefer')(mode, ...rest)
    : 'has an unknown value. Use verify-full, or disable';

/** `pg` reads such a file from the URL, but not from a variable. */
const tlsFile =
  (part: keyof ConnectionOptions): Rule =>
  (path, { ssl }) =>
    Boolean(ssl) &&
    !(ssl as ConnectionOptions)[part] &&
    path !== '' &&
    'is not read by the package pg. Name the file in the URL, with sslrootcert, sslcert or sslkey';

const rootCert: Rule = (path, server, context) => {
  // With `uselibpqcompat`, a CA would turn the check of the certificate on.
  if (tlsOf(server).rejectUnauthorized === false && context.given.get('uselibpqcompat') !== 'true')
    return false;
  return (path === 'system' ? needsTls() : tlsFile('ca'))(path, server, context);
};

const channelBinding: Rule = (value, ...rest) =>
  ['', 'disable', 'prefer', 'require'].includes(value)
    ? needsTls('', 'disable', 'prefer')(value, ...rest)
    : 'has an unknown value. Use require, or disable';

/** libpq checks the server's user only on a Unix socket. */
const requirePeer: Rule = (user, server, context) =>
  server.host.startsWith('/') &&
  refuse("Remove it, and let only the server's user write the socket's folder", '')(user, server, context);

/** `pg` offers its certificate if it has one, and does not notice whether the server asks for it. */
const certMode: Rule = (mode, server, context) =>
  (mode !== 'disable' || Boolean(tlsOf(server).cert)) &&
  refuse('Remove it, and give sslcert only if you want to send one', '', 'allow')(mode, server, context);

const USE_TLS = 'Remove it, and set sslmode=verify-full, which encrypts and proves who the server is';
const PRIMARY = 'Nodes need the primary server, so remove it';
const IN_POOL = 'Remove it, and pass a Pool with the option ssl';

const TABLE: readonly (readonly [names: string, rule: Rule])[] = [
  // Followed by `pg`.
  ['host user password application_name fallback_application_name sslnegotiation uselibpqcompat', accept],
  ['statement_timeout lock_timeout idle_in_transaction_session_timeout query_timeout', accept],
  ['port', (port) => !/^\d*$/.test(port) && 'must be one number'],
  ['options', serverFlags],
  ['sslmode', sslMode],
  [
    'ssl',
    (_, { ssl }) => typeof ssl === 'string' && ssl !== '' && 'has an unknown value. Use sslmode instead',
  ],
  ['sslrootcert', rootCert],
  ['sslcert', tlsFile('cert')],
  ['sslkey', tlsFile('key')],

  // Harmless, of libpq. Beamish has its own time limits, always speaks UTF-8, and uses one host.
  [
    'connect_timeout tcp_user_timeout keepalives keepalives_idle keepalives_interval keepalives_count',
    accept,
  ],
  ['client_encoding load_balance_hosts min_protocol_version max_protocol_version', accept],
  ['sslcompression sslsni sslkeylogfile ssl_max_protocol_version krbsrvname gsslib gssdelegation', accept],
  // Harmless, of Prisma. These tune its own pool.
  ['connection_limit pool_timeout socket_timeout pgbouncer statement_cache_size', accept],
  ['max_connection_lifetime max_idle_connection_lifetime single_use_connections', accept],
  // Harmless, of drivers for Node.js and Java.
  [
    'binary encoding keepAlive max min idleTimeoutMillis connectionTimeoutMillis idle_timeout prepare',
    accept,
  ],
  ['ApplicationName connectTimeout loginTimeout socketTimeout tcpKeepAlive prepareThreshold', accept],
  ['reWriteBatchedInserts stringtype sslfactory', accept],
  // Harmless, of Ecto, Rails and Go's drivers. Beamish does not depend on the session's time zone.
  ['pool_size prepared_statements TimeZone timezone', accept],
  // Harmless labels of Supabase, Vercel, Prisma Postgres, Doctrine and Rails.
  ['supa workaround pool serverVersion charset', accept],

  // Where the data is.
  ['schema', schema],
  ['currentSchema search_path searchPath', searchPath],
  ['dbname database db', database],
  ['hostaddr', (value, ...rest) => refuse('Use the address as the host', '', rest[0].host)(value, ...rest)],
  ['service', refuse("Put the service's settings into the URL, and remove it", '')],
  ['target_session_attrs', refuse(PRIMARY, 'any', 'read-write', 'primary', 'prefer-standby')],
  ['targetServerType', refuse(PRIMARY, 'any', 'primary', 'master', 'preferPrimary', 'preferSecondary')],
  ['replication', (value) => !/^(?:0|false|off|no)?$/.test(value) && 'allows no ordinary SQL. Remove it'],

  // Demands for protection.
  ['channel_binding', channelBinding],
  ['requiressl', needsTls('', '0')],
  ['gssencmode', refuse(USE_TLS, '', 'disable', 'prefer')],
  ['require_auth', refuse(USE_TLS, '')],
  ['requirepeer', requirePeer],
  ['sslcertmode', certMode],
  ['sslaccept', sslAccept],
  ['ssl_min_protocol_version', minVersion],

  // Files and credentials that `pg` would not use.
  ['sslcrl sslcrldir sslpassword sslidentity', refuse(IN_POOL, '')],
  ['passfile', refuse('Remove it, and set PGPASSFILE', '')],
  ['scram_client_key scram_server_key', refuse('Use a password')],
  ['oauth_issuer oauth_client_id oauth_client_secret oauth_scope', refuse('Use a password')],
];

const RULES = new Map(TABLE.flatMap(([names, rule]) => names.split(' ').map((name) => [name, rule])));

/** The parameters whose variables need a check. `channel_binding` has `PGCHANNELBINDING`, for example. */
const WITH_VARIABLE = `options hostaddr service target_session_attrs channel_binding gssencmode require_auth
  requirepeer requiressl sslmode sslcertmode sslrootcert sslcert sslkey sslcrl sslcrldir
  ssl_min_protocol_version`.split(/\s+/);

const variableOf = (name: string): string => `PG${name.replaceAll('_', '').toUpperCase()}`;

/** Returns the first refusal, as a sentence. */
function refusalOf(config: pg.PoolConfig, server: Server, context: Context): string | undefined {
  const { given } = context;
  let refusal: string | undefined;
  const check = (subject: string, rule: Rule, value: string): void => {
    const why = rule(value, server, context);
    if (why) refusal ??= `${subject} ${why}`;
  };
  check(
    "the URL's path",
    urlPath,
    /^\w+:\/\/[^/?#]*\/([^?#]*)/.exec(config.connectionString ?? '')?.[1] ?? '',
  );
  let followsPassword = false;
  for (const [name, value] of given) {
    // An unknown name can be a part of a password that was not encoded.
    const isSafe = /^[\w.-]{1,40}$/.test(name) && !followsPassword && !value.includes('@');
    const unknown: Rule = () => 'is unknown, and would be ignored. Correct or remove it';
    const subject = RULES.has(name) || isSafe ? `the URL's parameter ${name}` : 'a parameter of the URL';
    check(subject, RULES.get(name) ?? unknown, value);
    followsPassword ||= name.endsWith('password');
  }
  if (config.options && !given.get('options'))
    check("the Pool's setting options", serverFlags, config.options);
  for (const name of WITH_VARIABLE) {
    const variable = variableOf(name);
    const value = ifSet(process.env[variable]);
    const inPool = name === 'sslmode' ? config.ssl : name === 'options' ? config.options : undefined;
    if (value !== undefined && !given.get(name) && inPool === undefined)
      check(`the variable ${variable}`, RULES.get(name)!, value);
  }
  return refusal;
}

/**
 * Checks the parameters, and returns the configuration of our own connections.
 * @param server - what `pg` has made of the configuration
 */
export function followParameters(
  config: pg.PoolConfig,
  server: Server,
  hasSchemaOption: boolean,
): pg.PoolConfig {
  const { connectionString: url = '' } = config;
  // The last of repeated parameters counts, for `pg` and for libpq.
  const given = new Map(new URLSearchParams(/\?([^#]*)/.exec(url)?.[1]));
  const context = { hasSchemaOption, given };
  const refusal = refusalOf(config, server, context);
  if (refusal !== undefined) throw new OptionsError('postgres', `postgres: ${refusal}`);
  const binding = given.get('channel_binding') || ifSet(process.env.PGCHANNELBINDING);
  return binding === 'require' ? withChannelBinding(config) : config;
}
