/**
 * SQLite opens its files without `node:fs`. So `node:sqlite` and the addon of better-sqlite3 get each
 * relative path with the folder of the program before it: in the constructor, in `backup`, and in SQL. A
 * database closes when its program ends.
 *
 * Two uses would reach the files of the test, and are refused: a relative path on a node that is no program,
 * and a change of a database that was opened there outside of the simulation.
 */
import { isAbsolute, sep } from 'node:path';
import { simulation } from '../../../../durable/storage/backends/sqlite/home.ts';
import { lineOfUser, traceHere } from '../callers.ts';
import { currentGuest, type Guest, guestOfCode, outside } from '../guest.ts';
import { type Call, put, replace, type Simulated } from '../replace.ts';
import { waitFor } from '../time/threads.ts';
import { kernelOf } from './kernel.ts';
import { textOf } from './paths.ts';
import { attempt } from './real.ts';
import { findSyncOfImports } from './sqlite-imports.ts';
import { inFolder, onlySelects, throughFunction } from './sqlite-names.ts';

// biome-ignore lint/suspicious/noExplicitAny: native objects, for which this package has no types
type Native = any;

/** What differs between `node:sqlite` and better-sqlite3. */
interface Driver {
  readsUris(): boolean;
  define(database: Native, name: string, fn: (value: unknown) => unknown): void;
  /** Returns the file of a database if it is in the folder of the test. */
  fileOfTest(database: Native): string | undefined;
}

const PATH_FUNCTION = 'beamish_path';
const NO_FOLDER =
  'only a program has a folder of its own, so the path would reach the files of the test. Use cluster.program(), ":memory:" or an absolute path';
const OF_TEST =
  'it was opened outside of the simulation, or with a class that the test has kept in a variable, so it is a real file of the test. Let a service that starts from its file open it, or use ":memory:"';
const NO_INSPECTOR =
  'an import of node:sqlite may reach the files of the test, because this Node.js does not let node:inspector redirect it. Use an official build of Node.js';

/** Who has opened each database. Undefined: the test, and simulated code may use it. */
const owners = new WeakMap<object, Guest | undefined>();
const withFunction = new WeakSet<object>();

const refuse = (guest: Guest, file: string, why: string): never =>
  guest.refuse(`SQLite for the file ${file}`, why, lineOfUser(traceHere()));

/** Returns other values than names unchanged, so that the driver refuses them. */
function redirect(guest: Guest, driver: Driver, given: unknown): unknown {
  if (kernelOf(guest).hasEnded) return ':memory:';
  const name = given instanceof Uint8Array ? textOf(guest, given) : ((given as URL)?.href ?? given);
  if (typeof name !== 'string') return given;
  const folder = (isFile: boolean): string => {
    if (guest.process !== undefined) return guest.process.folder + sep;
    return isFile ? refuse(guest, name, NO_FOLDER) : '';
  };
  const path = inFolder(name, folder, driver.readsUris);
  return path === name ? given : path;
}

function closeAtEnd(guest: Guest, database: Native): void {
  if (guest.process !== undefined && owners.get(database) === guest)
    guest.onEnd(() => attempt(() => database.close()));
}

/** @param sql - undefined if the call changes the database without SQL */
function checkOwner(guest: Guest, driver: Driver, database: Native, sql?: unknown): void {
  if (owners.has(database)) return;
  if (typeof sql === 'string' && onlySelects(sql)) return;
  const file = outside(() => driver.fileOfTest(database));
  if (file !== undefined) refuse(guest, file, OF_TEST);
  owners.set(database, undefined);
}

function redirectSql(guest: Guest, driver: Driver, database: Native, sql: unknown): unknown {
  checkOwner(guest, driver, database, sql);
  const redirected = typeof sql === 'string' ? throughFunction(sql, PATH_FUNCTION) : sql;
  if (redirected === sql || withFunction.has(database)) return redirected;
  driver.define(database, PATH_FUNCTION, (value) => {
    const caller = guestOfCode();
    if (caller === undefined || value === null) return value;
    closeAtEnd(caller, database);
    return redirect(caller, driver, value instanceof Uint8Array ? value : String(value));
  });
  withFunction.add(database);
  return redirected;
}

const takesSql =
  (driver: Driver): Simulated =>
  ({ guest, self, args: [sql, ...rest], real }) =>
    real([redirectSql(guest, driver, self, sql), ...rest]);

/** @param staysOpen - tells from the arguments that the database need not close when its program ends */
function openingInFolder(type: Native, driver: Driver, staysOpen?: (args: unknown[]) => unknown): Native {
  return new Proxy(type, {
    construct(target, args, newTarget) {
      const guest = guestOfCode();
      if (guest === undefined) return Reflect.construct(target, args, newTarget);
      const path = redirect(guest, driver, args[0]);
      const database = Reflect.construct(target, [path, ...args.slice(1)], newTarget);
      owners.set(database, guest);
      if (!staysOpen?.(args)) closeAtEnd(guest, database);
      return database;
    },
  });
}

const replaceMethods = (object: object, methods: Record<string, Simulated>): (() => void)[] =>
  Object.entries(methods).map(([name, simulated]) =>
    replace({ object, name, simulated, findGuest: guestOfCode }),
  );

// ---- node:sqlite

const NODE: Driver = {
  readsUris: () => true,
  define: (database, name, fn) => database.function(name, fn),
  fileOfTest(database) {
    const { file } = sqlite.DatabaseSync.prototype.prepare.call(database, 'PRAGMA database_list').get();
    return file?.startsWith(process.cwd() + sep) ? file : undefined;
  },
};

/** Stands for each value of a template. */
const VALUE = '\0';

/** A tag store prepares its statements itself. */
const takesTemplate: Simulated = ({ guest, self, args: [parts, ...values], real }) => {
  if (!Array.isArray(parts)) return real();
  const sql = redirectSql(guest, NODE, (self as Native).db, parts.join(`?${VALUE}`)) as string;
  return real([sql.split(`?${VALUE}`), ...values]);
};

const sqlite: Native = process.getBuiltinModule('node:sqlite');
let syncImports: (() => void) | undefined;

const takesNodeSql: Simulated = (call) =>
  syncImports === undefined ? call.guest.refuse('node:sqlite', NO_INSPECTOR) : takesSql(NODE)(call);

// A test may keep this function in a variable before it simulates, and nothing else would show its call. So
// this lasts. It changes nothing for the code of the test.
if (sqlite)
  replaceMethods(sqlite, {
    backup(call) {
      const args = call.args.map((arg, at) => (at === 1 ? redirect(call.guest, NODE, arg) : arg));
      return waitFor({ ...call, real: () => call.real(args) }, 'a backup of SQLite');
    },
  });

export function replaceNodeSqlite(): (() => void)[] {
  if (!sqlite) return [];
  simulation.runsCode = () => currentGuest() !== undefined;
  syncImports ??= findSyncOfImports();
  const { DatabaseSync } = sqlite;
  const restores = [
    put(sqlite, 'DatabaseSync', openingInFolder(DatabaseSync, NODE)),
    ...replaceMethods(DatabaseSync.prototype, {
      exec: takesNodeSql,
      prepare: takesNodeSql,
      createTagStore({ real }) {
        // Each store has a prototype of its own.
        const object = real() as object;
        for (const name of ['run', 'get', 'all', 'iterate'])
          replace({ object, name, simulated: takesTemplate });
        return object;
      },
      applyChangeset({ guest, self, real }) {
        checkOwner(guest, NODE, self);
        return real();
      },
    }),
  ];
  syncImports?.();
  // The first one runs last.
  return [() => syncImports?.(), ...restores];
}

// ---- better-sqlite3

/** Its exports tell, because bundlers and forks give the file other names. */
export const isBetterSqlite = (addon: Native): boolean =>
  ['Database', 'Statement', 'StatementIterator', 'Backup'].every(
    (name) => typeof addon?.[name] === 'function',
  );

/** This lasts, as the addon does, and changes nothing for the code of a test. */
export function redirectBetterSqlite(addon: Native): void {
  const { Database, Statement, StatementIterator, Backup } = addon;
  const driver: Driver = {
    // It depends on the build, and on a variable. Without URIs, this is a missing file that must exist.
    readsUris: () =>
      attempt(
        () => new Database('file::memory:', '', true, false, true, 0, null, null, null, null).close() ?? 1,
      ) !== undefined,
    define: (database, name, fn) => database.function(fn, name, 1, 2, false, false),
    fileOfTest: ({ name, memory, readonly }) => (memory || readonly || isAbsolute(name) ? undefined : name),
  };
  const databaseOf = ({ database }: Native): Native =>
    Object.getOwnPropertySymbols(database)
      .map((key) => database[key])
      .find((value) => value instanceof Database);
  const run: Simulated = ({ guest, self, real }: Call & { self: Native }) => {
    if (!self.readonly) checkOwner(guest, driver, databaseOf(self));
    return real();
  };
  // A module of the test may keep a database in memory for all programs, and that holds no lock.
  addon.Database = openingInFolder(Database, driver, ([, , isInMemory]) => isInMemory);
  replaceMethods(Database.prototype, {
    exec: takesSql(driver),
    prepare: takesSql(driver),
    backup: ({ guest, args, real }) =>
      real(args.map((arg, at) => (at === 2 ? redirect(guest, driver, arg) : arg))),
  });
  replaceMethods(Statement.prototype, {
    run,
    get: run,
    all: run,
    iterate(call) {
      const iterator: Native = run(call);
      // A database does not close while it has an iterator.
      if (call.guest.process !== undefined) call.guest.onEnd(() => attempt(() => iterator.return()));
      closeAtEnd(call.guest, databaseOf(call.self));
      return iterator;
    },
  });
  keepErrorClasses(addon, [Database, Statement, StatementIterator, Backup]);
}

/** The addon keeps one class `SqliteError`, and each start of a program has its own. */
function keepErrorClasses(addon: Native, types: readonly Native[]): void {
  const classes = new WeakMap<Guest, Native>();
  let isInitialized = addon.isInitialized === true;
  Object.defineProperty(addon, 'isInitialized', { get: () => false, set: () => {} });
  const remember: Simulated = ({ guest, args: [type], real }) => {
    classes.set(guest, type);
    if (!isInitialized) real();
    isInitialized = true;
  };
  // Version 13 has renamed it.
  replaceMethods(addon, { setErrorConstructor: remember, initialize: remember });
  const convert: Simulated = ({ guest, real }) => {
    try {
      return real();
    } catch (error) {
      if ((error as Error)?.name === 'SqliteError' && classes.has(guest))
        Object.setPrototypeOf(error, classes.get(guest).prototype);
      throw error;
    }
  };
  for (const { prototype } of types)
    for (const name of ['exec', 'prepare', 'run', 'get', 'all', 'next', 'transfer'])
      replace({ object: prototype, name, simulated: convert });
}
