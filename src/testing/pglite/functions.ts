/**
 * SQL that replaces the functions of PostgreSQL which wait or concern other connections. The new ones write
 * lines to a device, which the server reads, and read a file, which the server writes.
 */

export const DEVICE = 'beamish';
/** Has the pid of the connection, then the advisory locks of the others, each as ` ExclusiveLock:7 `. */
export const FACTS_FILE = '/tmp/beamish';
/** The code of the error of a statement that must wait for an advisory lock. */
export const MUST_WAIT = 'BM001';
/** At the end of the facts, it lets `pg_sleep` fail as a cancel request does. */
export const INTERRUPT = '!';
export const NEXT_XID = 'pg_snapshot_xmax(pg_current_snapshot())';

const define = (name: string, parameters: string, returns: string, body: string, more = ''): string =>
  `create function pg_catalog.${name}(${parameters}) returns ${returns} strict language plpgsql ${more}
    as $body$ begin ${body} end $body$;`;

const replace = (name: string, parameters: string, returns: string, body: string): string =>
  `alter function pg_catalog.${name}(${parameters.replace(/ default \d+/, '')}) rename to beamish_${name};
    ${define(name, parameters, returns, body)}`;

function advisoryLock(name: string, parameters: string): string {
  const key = parameters === 'bigint' ? '$1' : '$1, $2';
  const taken = `strpos(beamish_facts(), '${name.endsWith('shared') ? 'Exclusive' : ''}Lock:' || concat_ws(',', ${key}) || ' ') > 0`;
  const real = `beamish_${name}(${key})`;
  return name.includes('try')
    ? replace(name, parameters, 'boolean', `if ${taken} then return false; end if; return ${real};`)
    : replace(
        name,
        parameters,
        'void',
        `if ${taken} then raise sqlstate '${MUST_WAIT}'; end if; perform ${real};`,
      );
}

const LOCKS = ['pg_', 'pg_try_'].flatMap((start) =>
  ['lock', 'lock_shared', 'xact_lock', 'xact_lock_shared'].map((end) => `${start}advisory_${end}`),
);

const SLEEP = `declare timeout float8 := extract(epoch from current_setting('statement_timeout')::interval);
  remaining float8 := timeout - extract(epoch from clock_timestamp() - statement_timestamp());
  late boolean := timeout > 0 and $1 > remaining;
  begin
    perform beamish_tell(format('sleep %s %s', 1000 * case when late then remaining else $1 end, ${NEXT_XID}));
    if right(beamish_facts(), 1) = '${INTERRUPT}' then raise query_canceled; end if;
    if late then raise query_canceled using message = 'canceling statement due to statement timeout'; end if;
  end;`;

export const FUNCTIONS = [
  define('beamish_facts', '', 'text', `return pg_read_file('${FACTS_FILE}');`, 'security definer'),
  define(
    'beamish_tell',
    'text',
    'void',
    `execute format('copy (select %L) to ''/dev/${DEVICE}''', $1);`,
    'security definer',
  ),
  replace('pg_sleep', 'float8', 'void', SLEEP),
  replace('pg_sleep_for', 'interval', 'void', 'perform pg_sleep(extract(epoch from $1));'),
  replace('pg_sleep_until', 'timestamptz', 'void', 'perform pg_sleep_for($1 - clock_timestamp());'),
  replace('pg_backend_pid', '', 'int', "return split_part(beamish_facts(), ' ', 1);"),
  replace('pg_cancel_backend', 'int', 'boolean', "perform beamish_tell('cancel ' || $1); return true;"),
  replace(
    'pg_terminate_backend',
    'int, bigint default 0',
    'boolean',
    "perform beamish_tell('terminate ' || $1); return true;",
  ),
  ...LOCKS.flatMap((name) => [advisoryLock(name, 'bigint'), advisoryLock(name, 'int, int')]),
].join('\n');
