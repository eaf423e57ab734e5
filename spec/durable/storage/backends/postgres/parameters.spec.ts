/** The parameters of a database URL. `parameters.system.spec.ts` compares them with `psql`. */
import tls from 'node:tls';
import { inspect } from 'node:util';
import pg from 'pg';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import {
  type PostgresOptions,
  postgres,
} from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { OptionsError } from '../../../../../src/index.ts';
import { Authority } from '../../../../support/certificates.ts';

const URL = 'postgres://shop:s3cret@db.invalid:6432/orders';
const PLACE = 'schema beamish of db.invalid:6432/orders';

afterEach(() => void vi.unstubAllEnvs());

/** Returns the place or the refusal, which must be the same for the URL and for a Pool. */
function outcomeOf(query: string, options?: PostgresOptions, url = URL): string {
  const connectionString = `${url}?${query}`;
  const [direct, pooled] = [connectionString, new pg.Pool({ connectionString })].map((source) => {
    try {
      return postgres(source, options).place!;
    } catch (error) {
      expect(error).toBeInstanceOf(OptionsError);
      expect(inspect(error)).not.toContain('s3cret');
      return (error as Error).message;
    }
  });
  expect(pooled).toBe(direct);
  return direct!;
}

it.each([
  ['Heroku', ''],
  ['Heroku', 'sslmode=no-verify'],
  ['Prisma', 'schema=public&connection_limit=5&pool_timeout=2&connect_timeout=10&socket_timeout=5'],
  ['Prisma', 'sslmode=verify-full&sslaccept=strict&pgbouncer=true&statement_cache_size=0'],
  ['Neon', 'sslmode=require&channel_binding=require&uselibpqcompat=true'],
  ['Neon', 'sslmode=verify-full&options=endpoint%3Dep-cool-darkness-123456'],
  ['Supabase', 'sslmode=verify-full&supa=base-pooler.x&workaround=supabase-pooler.vercel'],
  ['Supabase', 'options=reference%3Dabcdefgh&pgbouncer=true'],
  ['RDS', 'sslmode=verify-full&target_session_attrs=read-write'],
  ['JDBC', 'ssl=true&currentSchema=public&ApplicationName=shop&targetServerType=primary'],
  ['Supabase', 'options=-csearch_path%3D$user,public,extensions&search_path=public,extensions'],
  ['Ecto, Rails or GORM', 'pool_size=10&prepared_statements=false&TimeZone=UTC'],
  ['Doctrine', 'serverVersion=16&charset=utf8'],
  ['libpq', 'dbname=orders&hostaddr=db.invalid&gssencmode=disable&channel_binding=prefer&keepalives=1'],
  ['libpq', 'options=-c search_path="$user",PUBLIC -c work_mem=8MB'],
  ['libpq', 'dbname=other&dbname=orders&'],
])('a URL of %s is accepted: %s', (_, query) => {
  expect(outcomeOf(query)).toBe(PLACE);
});

it.each([
  'schema=staging',
  'schema=Public',
  'schema=public&schema=staging',
  'currentSchema=staging,public',
  'search_path=staging',
  'options=-c%20search_path%3Dstaging',
  'options=-c+search_path=$user,%5C+staging',
  'options=-cwork_mem=8MB -cSEARCH_PATH=staging',
  'options=--search-path%3D"Public"',
])('a URL with %s needs the option schema, and the advised one keeps the place', (query) => {
  expect(outcomeOf(query)).toMatch(
    new RegExp(`parameter ${query.split('=')[0]} names a schema.*schema: 'beamish' to keep today's data`),
  );
  expect(outcomeOf(query, { schema: 'beamish' })).toBe(PLACE);
  expect(outcomeOf(query, { schema: 'own' })).toBe(PLACE.replace('beamish', 'own'));
});

it('a dbname that differs from the path is refused, and the error names the database that has the data', () => {
  expect(outcomeOf('dbname=other', { schema: 'beamish' })).toMatch(/parameter dbname .* with \/orders\./);
  expect(outcomeOf('dbname=orders', {}, URL.replace('orders', ''))).toMatch(
    /parameter dbname .* with \/shop\./,
  );
});

it.each(['channel_binding=require', 'requiressl=1', 'sslaccept=strict', 'ssl_min_protocol_version=TLSv1.2'])(
  '%s is refused only without TLS',
  (query) => {
    for (const more of ['', '&sslmode=disable', '&sslmode=verify-full&sslmode=disable'])
      expect(outcomeOf(query + more)).toContain(`parameter ${query.split('=')[0]} demands protection`);
    expect(outcomeOf(`${query}&sslmode=verify-full`)).toBe(PLACE);
    vi.stubEnv('PGSSLMODE', 'verify-full');
    expect(outcomeOf(query)).toBe(PLACE);
  },
);

it.each([
  'database=other',
  'hostaddr=192.0.2.1',
  'port=5432,5433',
  'service=staging',
  'target_session_attrs=standby',
  'targetServerType=secondary',
  'replication=database',
  'passfile=/run/s3cret',
  'sslcrl=revoked.pem',
  'sslidentity=client.p12',
  'sslpassword=s3cret',
  'oauth_client_secret=s3cret',
  'sslrootcert=system',
  'sslmode=Require',
  'ssl=false',
  'sslmod=require',
  'constructor=1',
])('%s is refused by its name', (query) => {
  expect(outcomeOf(query)).toMatch(new RegExp(`^postgres: .* ${query.split('=')[0]}\\b`));
});

it.each([
  'gssencmode=require',
  'require_auth=scram-sha-256',
  'require_auth=!password',
  'require_auth=none',
  'sslcertmode=require',
  'channel_binding=Require',
  'requirepeer=postgres&host=/run/postgresql',
])('%s, which pg cannot enforce, is refused by its name with and without TLS', (query) => {
  for (const more of ['', '&sslmode=verify-full'])
    expect(outcomeOf(query + more)).toContain(`parameter ${query.split('=')[0]} `);
});

it('sslcertmode=disable is refused only if pg would send a certificate', () => {
  const connectionString = `${URL}?sslcertmode=disable`;
  const ssl = new Authority('test').issue({ hosts: ['localhost'] });
  expect(() => postgres(new pg.Pool({ connectionString, ssl }))).toThrow('parameter sslcertmode ');
  expect(outcomeOf('sslcertmode=disable&sslmode=verify-full')).toBe(PLACE);
});

it('an unknown parameter is not named if it may be a part of a password', () => {
  expect(outcomeOf('password=a&s3cret=b')).toContain('a parameter of the URL is unknown');
});

it.each([
  ['PGOPTIONS', '-c search_path=staging', 'options=-cwork_mem=8MB'],
  ['PGCHANNELBINDING', 'require', 'channel_binding=disable'],
  ['PGSSLMODE', 'require\r', 'sslmode=disable'],
  ['PGSSLROOTCERT', 'system', 'sslmode=verify-full'],
  ['PGSSLMINPROTOCOLVERSION', 'TLSv1.3', 'sslmode=verify-full&ssl_min_protocol_version=TLSv1.2'],
  ['PGGSSENCMODE', 'require', 'gssencmode=disable'],
  ['PGHOSTADDR', '192.0.2.1', 'hostaddr=db.invalid'],
  ['PGTARGETSESSIONATTRS', 'read-only', 'target_session_attrs=any'],
])('the variable %s is checked, unless it is blank or the URL overrides it', (variable, value, override) => {
  vi.stubEnv(variable, value);
  expect(outcomeOf('')).toContain(`the variable ${variable} `);
  expect(outcomeOf(override)).toBe(PLACE);
  vi.stubEnv(variable, ' ');
  expect(outcomeOf('')).toBe(PLACE);
});

it('PGSSLROOTCERT is refused only if TLS would trust other CAs in its place', () => {
  vi.stubEnv('PGSSLROOTCERT', '/etc/ca.pem');
  expect(outcomeOf('sslmode=verify-full')).toContain('the variable PGSSLROOTCERT is not read');
  expect(outcomeOf('sslmode=require&uselibpqcompat=true')).toContain('PGSSLROOTCERT is not read');
  expect(outcomeOf('')).toBe(PLACE);
  expect(outcomeOf('sslmode=no-verify')).toBe(PLACE);
});

it('sslaccept=strict is refused if no certificate is checked', () => {
  expect(outcomeOf('sslmode=no-verify&sslaccept=strict')).toContain('sslaccept demands a check');
  expect(outcomeOf('sslmode=no-verify&sslaccept=accept_invalid_certs')).toBe(PLACE);
});

it('a minimum version of TLS is refused unless Node.js or the Pool keeps it', () => {
  const query = 'sslmode=verify-full&ssl_min_protocol_version=TLSv1.3';
  expect(outcomeOf(query)).toMatch(/ssl_min_protocol_version .* --tls-min-v1.3/);
  const connectionString = `${URL}?ssl_min_protocol_version=TLSv1.3`;
  expect(postgres(new pg.Pool({ connectionString, ssl: { minVersion: 'TLSv1.3' } })).place).toBe(PLACE);
  const before = tls.DEFAULT_MIN_VERSION;
  onTestFinished(() => void Object.assign(tls, { DEFAULT_MIN_VERSION: before }));
  tls.DEFAULT_MIN_VERSION = 'TLSv1.3';
  expect(outcomeOf(query)).toBe(PLACE);
});

it('a path that pg and psql read differently is refused, and the advised one keeps the place', () => {
  expect(outcomeOf('', {}, `${URL}%23b`)).toMatch(/URL's path .* with \/orders%2523b\./);
  expect(outcomeOf('', {}, `${URL}%2523b`)).toBe(`${PLACE}%23b`);
  expect(outcomeOf('', {}, `${URL}%20b`)).toBe(`${PLACE} b`);
});

it("a Pool's own settings are checked, and override the variables", () => {
  const options = '-c search_path=staging';
  expect(() => postgres(new pg.Pool({ options }))).toThrow("the Pool's setting options names a schema");
  vi.stubEnv('PGOPTIONS', options).stubEnv('PGSSLMODE', 'require');
  expect(postgres(new pg.Pool({ connectionString: URL, options: '-cjit=off', ssl: false })).place).toBe(
    PLACE,
  );
});
