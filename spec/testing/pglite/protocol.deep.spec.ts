/** The same conversations with a real PostgreSQL server and with `pglite()` must get the same answers. */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pglite, SimCluster } from '../../../src/testing/index.ts';
import { fieldOf, int32, message, stringsOf, valuesOf } from '../../../src/testing/pglite/messages.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';

const SQL = 'create table t (a int primary key); create role guest';
const none = (count: number) => Buffer.alloc(count);
const Q = (sql) => message('Q', sql);
const P = (sql, name = '') => message('P', name, sql, none(2));
const B = (name = '', portal = '', ...values: string[]) =>
  message(
    'B',
    portal,
    name,
    int32(values.length),
    ...values.flatMap((value) => [int32(value.length), Buffer.from(value)]),
    none(2),
  );
const E = (portal = '', rows = 0) => message('E', portal, int32(rows));
const [S, H, DONE] = [message('S'), message('H'), message('c')];
const data = (text) => message('d', Buffer.from(text));
const run = (sql, ...values) => [P(sql), B('', '', ...values), E()];

/** A connection, then SQL or messages, then the type of the answer that ends the step if it is not Z. */
type Step = [who: string, sent: string | Buffer[], until?: string];
const both = (sql): Step[] => [
  ['a', sql],
  ['b', sql],
];

// biome-ignore format: one line is a few related steps
const CONVERSATIONS: Record<string, Step[]> = {
  'simple queries, empty ones and notices': [['a', 'select 1; select null, 2'], ['a', ''], ['a', '-- ;'], ['a', 'selec'], ['a', 'commit']],
  'an error in a query of several statements': [['a', 'insert into t values (1); select 1/0'], ['b', 'table t']],
  'an error in a transaction': [['a', 'begin'], ['a', 'insert into t values (1)'], ['a', 'select 1/0'], ['a', 'select 1'], ['a', 'commit'], ['b', 'table t']],
  savepoints: [['a', 'begin; insert into t values (1); savepoint s'], ['a', 'select 1/0'], ['a', 'rollback to s'], ['a', 'commit'], ['b', 'table t']],
  'an error in a pipeline': [['a', [...run('insert into t values (1)'), ...run('selec'), ...run('select 1'), S]], ['a', 'table t']],
  'an error before Flush': [['a', [P('selec'), H], 'E'], ['a', [B(), E(), S]], ['a', 'select 1']],
  'one name for two statements': [['a', [P('select 1', 's'), S]], ['b', [B('s'), E(), S]], ['b', [P('select 2', 's'), S]],
    ['a', [B('s'), E(), S]], ['b', [message('D', 'Ss'), B('s'), E(), S]], ['a', [P('select 3', 's'), S]],
    ['b', [message('C', 'Ss'), S]], ['a', [B('s'), E(), S]], ['b', [B('s'), E(), S]]],
  'the unnamed statement after Sync': [['a', [P('select 1'), S]], ['b', [B(), E(), S]], ['b', [P('select 2'), S]], ['a', [B(), E(), S]], ['a', 'select 3'], ['a', [B(), E(), S]]],
  'PREPARE and DEALLOCATE': [['a', 'prepare p (int) as select $1; select 7'], ['b', 'prepare p as select 2'], ['a', 'execute p (1)'], ['b', 'execute p'],
    ['b', 'deallocate all'], ['a', 'execute p (1)'], ['a', 'deallocate p'], ...both('execute p')],
  'a portal that is read in parts': [['a', [P('select generate_series(1, 3)'), B('', 'p'), E('p', 2), H], 's'], ['a', [E('p', 2), S]], ['a', [E('p'), S]]],
  settings: [['a', "set search_path = x; set time zone interval '+02:00' hour to minute; set app.who = 'a'"], ['b', [...run('select set_config($1, $2, false)', 'work_mem', '7MB'), S]],
    ...both("show search_path; select '2020-01-01Z'::timestamptz; show work_mem; select coalesce(current_setting('app.who', true), '')"),
    ['a', 'begin; set work_mem = 999; rollback'], ['b', 'set application_name = x'], ['b', 'reset all'], ...both('show search_path; show work_mem; show application_name')],
  'a setting that a function changes': [['a', "create function f() returns void language plpgsql as $$ begin set work_mem = '9MB'; end $$"], ['b', 'select f()'], ...both('show work_mem')],
  'roles and read-only sessions': [['a', 'set role guest'], ...both('select current_user; table t'), ['b', 'set session characteristics as transaction read only'], ['a', 'reset role'], ...both('insert into t values (1)'),
    ['a', 'set session authorization guest'], ...both('select session_user'), ['a', 'reset session authorization'], ['a', 'select session_user']],
  'LISTEN and NOTIFY': [['a', 'listen "X;y"; LISTEN Low'], ['c', 'begin; listen low; rollback'], ['b', "select pg_notify('X;y', '1'); notify low, '2'"], ['a', 'notify low'], ['c', 'select 1'],
    ['b', 'listen low'], ['a', 'unlisten *'], ['c', 'begin; notify low; rollback'], ['c', "notify low, '3'"], ...both('select 1')],
  'advisory locks': [['a', 'select pg_advisory_lock(-5), pg_advisory_lock(-5), pg_advisory_lock_shared(1, -2)'],
    ['b', 'select pg_try_advisory_lock(-5), pg_try_advisory_xact_lock(-5), pg_try_advisory_lock(5), pg_try_advisory_lock(1, -2), pg_try_advisory_lock_shared(1, -2), pg_advisory_unlock(-5)'],
    ['a', 'select pg_advisory_unlock(-5)'], ['b', 'select pg_try_advisory_lock(-5)'], ['a', 'select pg_advisory_unlock(-5)'], ['b', 'select pg_try_advisory_lock(-5)']],
  'temporary tables': [['a', 'create temp table x (a serial primary key); insert into x default values'], ['b', 'table x'], ['b', 'create temp table x (b text primary key)'], ['a', 'insert into x default values'], ...both('table x')],
  'DISCARD ALL': [...both('listen n; set work_mem = 999; create temp table x (); prepare p as select 1'), ['a', 'discard all'], ['c', 'notify n'], ...both('show work_mem'), ...both('execute p'), ['a', 'table x']],
  COPY: [['a', 'copy t from stdin', 'G'], ['b', 'table t'], ['a', [data('1\n2'), data('\n'), DONE]], ['b', 'copy t to stdout'], ['a', 'copy missing from stdin']],
  'COPY that fails': [['a', 'copy t from stdin', 'G'], ['a', [data('x\n'), DONE]], ['a', 'begin'], ['a', 'copy t from stdin', 'G'], ['a', [data('1\n'), message('f', 'no')]], ['a', 'rollback'], ['a', [data('1\n'), DONE, Q('table t')]]],
  'COPY in the extended protocol': [['a', [...run('copy t from stdin'), S], 'G'], ['a', [data('1\n'), DONE, S]], ['b', 'table t']],
  'a statement timeout': [['a', 'set statement_timeout = 200'], ['a', 'insert into t select 1 from pg_sleep(9)'], ['b', 'select pg_sleep(0.3); table t']],
  'a connection that terminates itself': [['a', 'begin; insert into t values (1)'], ['a', 'select pg_terminate_backend(pg_backend_pid()), pg_sleep(1)', 'E'], ['b', 'table t']],
  'a message of an unknown type': [['a', [message('?')], 'E'], ['b', 'select 1']],
  'a malformed Bind': [['a', [P('select 1'), message('B', none(1)), S]], ['a', 'select 1']],
};

function show(answer: Buffer) {
  const type = String.fromCharCode(answer[0]!);
  if (type === 'D') return `D ${JSON.stringify(valuesOf(answer))}`;
  if (type === 'E' || type === 'N') return `${type} ${fieldOf(answer, 'V')} ${fieldOf(answer, 'C')}`;
  if (type === 'A') return `A ${stringsOf(answer, 2, 9)}`;
  return 'CZd'.includes(type) ? `${type} ${answer.subarray(5)}` : type;
}

async function open(host: string, port: number, write) {
  const socket = net.connect(port, host).on('error', () => {});
  await write(socket, Buffer.concat([int32(8), int32(80_877_103)]));
  expect(String((await once(socket, 'data'))[0])).toBe('N');
  let bytes = none(0);
  socket.on('data', (chunk: Buffer) => (bytes = Buffer.concat([bytes, chunk])));
  const exchange = async (sent: Buffer, until = 'Z') => {
    await write(socket, sent);
    const answers: string[] = [];
    while (answers.at(-1)?.[0] !== until) {
      while (bytes.length < 5 || bytes.length <= bytes.readInt32BE(1)) await once(socket, 'data');
      answers.push(show(bytes.subarray(0, 1 + bytes.readInt32BE(1))));
      bytes = bytes.subarray(1 + bytes.readInt32BE(1));
    }
    // pglite() sends ParameterStatus only at the start. Notifications may come before or after a query.
    const others = answers.filter((answer) => !'SA'.includes(answer[0]!));
    return [...others, ...answers.filter((answer) => answer[0] === 'A')];
  };
  const startup = message('-', int32(3 << 16), 'user', 'postgres', 'application_name', 'talk', '').subarray(
    1,
  );
  expect(await exchange(startup)).toEqual(['R', 'K', 'Z I']);
  return { socket, exchange };
}

async function talk(steps: Step[], host: string, port: number, write) {
  const connections = {};
  const log: string[] = [];
  for (const [who, sent, until] of steps) {
    connections[who] ??= await open(host, port, write);
    const answers = await connections[who].exchange(
      typeof sent === 'string' ? Q(sent) : Buffer.concat(sent),
      until,
    );
    log.push(`${who}: ${(until === 'E' ? answers.slice(-1) : answers).join(', ')}`);
  }
  for (const who in connections) connections[who].socket.destroy();
  return log;
}

const atOnce = (socket, bytes) => socket.write(bytes);
async function byteByByte(socket, bytes) {
  for (const [at, byte] of bytes.entries()) {
    if (at > 0) await new Promise((resolve) => setTimeout(resolve, 3));
    socket.write(Buffer.of(byte));
  }
}

describe('pglite() answers as PostgreSQL does', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.create({ settings: { timezone: 'UTC' } });
    await server.query(SQL);
  });
  afterAll(() => server.close());

  it.each(Object.entries(CONVERSATIONS))('in a conversation about %s', async (_, steps) => {
    await server.query('truncate t');
    const real = await talk(steps, '127.0.0.1', server.port, atOnce);
    for (const write of [atOnce, byteByByte]) {
      await using cluster = new SimCluster({ seed: 1 });
      await cluster.program('db', pglite({ sql: SQL }));
      expect(await cluster.as('app', () => talk(steps, 'db.sim', 5432, write))).toEqual(real);
    }
  });
});
