/**
 * What a connection has left in the session: settings, advisory locks and temporary tables. They are taken
 * out between two transactions, and put back when the connection has the session again. To read all of it
 * takes milliseconds, so we look only for what some statement has mentioned.
 */
import type { Database } from './engine.ts';
import { identifier, literal, settingsOf } from './sql.ts';

/** In the order in which they must be set. */
const ROLES = ['session_authorization', 'role'];

/** RESET SESSION AUTHORIZATION does nothing in PGlite, but empty the setting. */
const AS_SUPERUSER =
  "select set_config('session_authorization', 'postgres', false), set_config('role', 'none', false)";

const LOCKS = `select mode, case objsubid when 1 then (classid::bigint << 32 | objid::bigint)::text
  else classid::int || ',' || objid::int end from pg_locks where locktype = 'advisory' order by 1, 2`;
/** Those of other connections have names that begin with `beamish_`. */
const TABLES = `select oid, relname, relkind from pg_class where relnamespace = pg_my_temp_schema()
  and relkind in ('r', 'p', 'v', 'i', 'S') and relname <> 'beamish_' || oid order by oid`;
const KINDS: Readonly<Record<string, string>> = { r: 'table', p: 'table', v: 'view', S: 'sequence' };

export interface SessionState {
  readonly pid: number;
  /** From the startup message. RESET returns to them. */
  readonly defaults: ReadonlyMap<string, string>;
  settings: ReadonlyMap<string, string | null>;
  /** A lock that was taken twice is here twice. */
  locks: readonly { readonly mode: string; readonly key: string }[];
  tables: readonly { readonly hidden: string; readonly name: string; readonly kind: string }[];
}

const suffixOf = (mode: string): string => (mode === 'ShareLock' ? '_shared' : '');
const rename = (from: string, to: string): string =>
  `alter table pg_temp.${identifier(from)} rename to ${identifier(to)}`;
const set = (name: string, value: string | null): string =>
  `select set_config(${literal(name)}, ${value === null ? 'null' : literal(value)}, false)`;
/** The default of the connection may be read-only. */
const writing = (statements: readonly string[]): string =>
  ['set transaction read write', ...statements].join(';');

export class SessionStates {
  readonly #database: Database;
  readonly #names = new Set<string>();
  #hasLocks = false;
  #hasTables = false;
  /** The settings in the session. The others have their defaults. */
  #settings: ReadonlyMap<string, string | null> = new Map();

  constructor(database: Database) {
    this.#database = database;
    database.query(AS_SUPERUSER);
    for (const sql of database.definitions) this.notice(sql, []);
  }

  /** Must see each statement that runs. */
  notice(statement: string, parameters: readonly (string | null)[]): void {
    for (const name of settingsOf(statement, parameters)) this.#names.add(name);
    this.#hasLocks ||= /advisory_lock/i.test(statement);
    this.#hasTables ||= /\b(temp|temporary|pg_temp)\b/i.test(statement);
    if (/^create\s+(or\s+replace\s+)?(function|procedure)|^(create|alter)\b.*pg_sleep/is.test(statement))
      this.#database.definitions.add(statement);
  }

  takeOut(state: SessionState): void {
    const database = this.#database;
    const settings = new Map(state.settings);
    const read = (names: readonly string[], then = ''): void => {
      if (names.length === 0) return;
      const list = names.map((name) => `current_setting(${literal(name)}, true)`);
      const [values] = database.query(`select ${list.join()}; ${then}`);
      for (const [at, name] of names.entries()) if (values![at] !== null) settings.set(name, values![at]!);
    };
    if (ROLES.some((name) => this.#names.has(name) || settings.has(name))) read(ROLES, AS_SUPERUSER);
    read([...this.#names].filter((name) => !ROLES.includes(name)));
    state.settings = settings;
    this.#settings = new Map([...settings].filter(([name]) => !ROLES.includes(name)));

    state.locks = (this.#hasLocks ? database.query(LOCKS) : []).flatMap(([mode, key]) => {
      const held = [];
      while (database.query(`select pg_advisory_unlock${suffixOf(mode!)}(${key})`)[0]![0] === 't')
        held.push({ mode: mode!, key: key! });
      return held;
    });
    state.tables = (this.#hasTables ? database.query(TABLES) : []).map(([oid, name, kind]) => ({
      hidden: `beamish_${oid}`,
      name: name!,
      kind: kind!,
    }));
    if (state.tables.length > 0)
      database.query(writing(state.tables.map(({ name, hidden }) => rename(name, hidden))));
  }

  /** @throws Error if a setting of the startup message is wrong */
  putBack(state: SessionState, all: Iterable<SessionState>): void {
    const foreign = [...all].flatMap((other) => (other === state ? [] : other.locks));
    this.#database.setFacts(`${state.pid} ${foreign.map(({ mode, key }) => `${mode}:${key} `).join('')}`);
    const { settings, locks, tables } = state;
    const changed = [...new Set([...this.#settings.keys(), ...settings.keys()])].filter(
      (name) => !ROLES.includes(name) && this.#settings.get(name) !== settings.get(name),
    );
    const statements = [
      ...locks.map(({ mode, key }) => `select pg_advisory_lock${suffixOf(mode)}(${key})`),
      // DISCARD of another connection may have dropped it.
      ...tables.map(({ hidden, name }) => rename(hidden, name).replace('table', 'table if exists')),
      ...[...changed, ...ROLES.filter((name) => settings.has(name))].map((name) =>
        set(name, settings.get(name) ?? null),
      ),
    ];
    if (statements.length > 0) this.#database.query(writing(statements));
  }

  /** After RESET, which knows only the defaults of the server. */
  restoreDefaults({ defaults }: SessionState): void {
    const statements = [...defaults].map(
      ([name, value]) => `${set(name, value)} where coalesce(
        (select source <> 'session' from pg_settings where lower(name) = ${literal(name)}),
        current_setting(${literal(name)}, true) = '')`,
    );
    this.#database.query(
      [`${AS_SUPERUSER} where current_setting('session_authorization') = ''`, ...statements].join(';'),
    );
  }

  /** Drops the tables of a connection that has ended. They must have been taken out. */
  drop({ tables }: SessionState): void {
    const statements = tables
      .filter(({ kind }) => kind in KINDS)
      .map(({ hidden, kind }) => `drop ${KINDS[kind]} if exists pg_temp.${hidden} cascade`);
    if (statements.length > 0) this.#database.query(writing(statements));
  }
}
