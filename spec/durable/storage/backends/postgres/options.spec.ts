/** What `postgres()` and `beamish schema` refuse before they connect. */
import { inspect } from 'node:util';
import pg from 'pg';
import { expect, it } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { OptionsError } from '../../../../../src/index.ts';
import { naming } from '../../../../support/messages.ts';
import { printSchema } from './print-schema.ts';

const URL = 'postgres://shop:s3cret@db.invalid:6432/orders';

function errorOf(...args: unknown[]): Error {
  try {
    postgres(...(args as [string]));
  } catch (error) {
    expect(error).toBeInstanceOf(OptionsError);
    expect(inspect(error)).not.toContain('s3cret');
    return error as Error;
  }
  throw new Error('postgres() has accepted its arguments');
}

it.each([
  [undefined, 'got undefined. Is DATABASE_URL set?'],
  ['', 'Is DATABASE_URL set?'],
  ['mysql://shop:s3cret@db.invalid/orders', 'got a URL that begins with mysql://'],
  ['jdbc:postgresql://db.invalid/orders?password=s3cret', 'begins with jdbc:postgresql://'],
  ['host=db.invalid password=s3cret', 'got another string'],
  ['postgres://shop:12/s3cret@db.invalid/orders', 'encodeURIComponent'],
  ['postgres://shop:a#s3cret@db.invalid/orders', 'encodeURIComponent'],
  ['postgres://shop:s3cret@db.invalid:port/orders', 'the URL cannot be used'],
  ['postgres://shop:s3cret@one.invalid:5432,two.invalid:5432/orders', 'several hosts'],
  ['postgres://shop:s3cret@one.invalid,two.invalid/orders', 'several hosts'],
  ['postgres://shop:s3cret@/orders?host=one.invalid,two.invalid', 'several hosts'],
  [{ connectionString: URL }, 'or a Pool of the package pg, got an object'],
  [new pg.Client(URL), 'got a Client'],
])('postgres() refuses wrong database number %#, and shows no password', (database, text) => {
  expect(errorOf(database).message).toContain(text);
});

it.each([
  [{ schemas: 'a' }, 'unknown option schemas'],
  [{ schema: '' }, 'schema: expected a name'],
  [{ schema: 'ä'.repeat(32) }, '1 to 63 bytes'],
  [{ schema: 'a$migration$' }, 'without $'],
  [{ poolSize: 0 }, 'poolSize: expected'],
  [{ lease: 1_999 }, 'lease: expected'],
  [{ lease: 10_001 }, 'lease: expected'],
  [{ timeout: 0 }, 'timeout: expected'],
  [{ connectTimeout: '3s' }, 'connectTimeout: expected'],
])('postgres() refuses the options %j', (options, text) => {
  expect(errorOf(URL, options).message).toContain(text);
});

it('postgres() refuses poolSize with a pool, where it would have no effect', () => {
  expect(errorOf(new pg.Pool({ connectionString: URL }), { poolSize: 2 }).message).toContain(
    'its option max',
  );
});

it.each([URL, URL.replace('s3cret', 'a,s3cret'), new pg.Pool({ connectionString: URL })])(
  'the storage names its place, and hides the password',
  (from) => {
    const storage = postgres(from, { schema: 'shop' });
    expect(storage.place).toBe('schema shop of db.invalid:6432/orders');
    expect(inspect(storage, { depth: 9, showHidden: true })).not.toContain('s3cret');
  },
);

it('beamish schema refuses a name that PostgreSQL would cut', async () => {
  expect(await printSchema('--role', 'x'.repeat(64))).toEqual({
    code: 2,
    out: '',
    err: expect.stringMatching(naming('--role:', '1 to 63 bytes')),
  });
});
