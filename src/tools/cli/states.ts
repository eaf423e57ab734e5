/** `beamish states`: the methods of `states()` as commands. */

import { existsSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer as readAll } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { plainText } from '../../core/plain-text.ts';
import { readJson } from '../../core/platform/json-file.ts';
import { type CopyReport, files, type States, type Storage, sqlite } from '../../index.ts';
import { isPostgresUrl } from '../doctor/database.ts';
import {
  abilitiesOf,
  documentAt,
  documentOf,
  entityOf,
  fromJson,
  keyCountsIn,
  keysIn,
  MissingStorageError,
  RepairableError,
  statesIn,
} from '../inspect/states.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command, Flag, Input, Io } from './command.ts';
import { messageOf, ScriptError, UsageError } from './errors.ts';
import { localNode } from './identify.ts';
import { checkIntegers } from './integers.ts';
import { print, printable, printMany, table } from './output.ts';
import { checkNodes } from './states-hosts.ts';
import { isModule, withStorage } from './states-storage.ts';

const PROGRESS_MS = 1_000;
/** Without `--json`, `copy` names at most this many keys of each kind. */
const NAMED_KEYS = 20;

const OWN_FLAGS = {
  as: { type: 'string', value: 'NAME', help: 'copy: give the entity this name' },
  overwrite: { type: 'boolean', help: 'copy: replace different states in the target' },
  all: { type: 'boolean', help: 'remove: delete all keys of an entity' },
  repair: {
    type: 'boolean',
    help: 'put: replace a value that cannot be read, without its alarms, feeds, tables and tasks',
  },
  table: {
    type: 'string',
    value: 'NAME',
    help: 'list, show, copy: read this table of the example backend for PostgreSQL, such as entities',
  },
} as const satisfies Record<string, Flag>;

interface Context {
  readonly input: Input;
  readonly io: Io;
  readonly storage: Storage;
  readonly saved: States;
  /** The arguments after the storage. */
  readonly args: readonly string[];
  /** Whether a copy lacks a key that `put --repair` can replace. */
  readonly needsRepair: () => boolean;
}

interface Action {
  readonly synopsis: string;
  readonly summary: string;
  /** The fewest and the most arguments after the storage. */
  readonly count: readonly [number, number];
  readonly flags: readonly (keyof typeof OWN_FLAGS)[];
  run(context: Context): Promise<void>;
}

const ACTIONS: Readonly<Record<string, Action>> = {
  list: {
    synopsis: 'STORAGE [ENTITY]',
    summary: 'lists the entities, or the keys of one',
    count: [0, 1],
    flags: ['table'],
    run: list,
  },
  show: {
    synopsis: '[STORAGE] ENTITY/KEY',
    summary: 'prints the state as JSON, with its version, alarms, feeds, tables and tasks',
    count: [1, 1],
    flags: ['table'],
    run: show,
  },
  put: {
    synopsis: 'STORAGE ENTITY/KEY FILE',
    summary: 'saves "state" and "version" from a FILE that show has printed. - is stdin',
    count: [2, 2],
    flags: ['repair'],
    run: put,
  },
  remove: {
    synopsis: 'STORAGE ENTITY/KEY',
    summary: 'deletes the key with its alarms, feeds, tables, tasks, sends and idempotency keys',
    count: [1, 1],
    flags: ['all'],
    run: remove,
  },
  copy: {
    synopsis: 'FROM TO [ENTITY…]',
    summary: 'copies these entities, or all. After an interruption, run it again',
    count: [1, Number.POSITIVE_INFINITY],
    flags: ['as', 'overwrite', 'table'],
    run: copy,
  },
  reindex: {
    synopsis: 'STORAGE ENTITY',
    summary: 'lets the next query rebuild the index of the entity. Nodes may run',
    count: [1, 1],
    flags: [],
    run: reindex,
  },
  backup: {
    synopsis: 'STORAGE PATH',
    summary: 'writes all states of one moment to a new PATH. Nodes may run',
    count: [1, 1],
    flags: [],
    run: backup,
  },
  restore: {
    synopsis: 'STORAGE PATH',
    summary: 'replaces all states with those of the backup at PATH. Stop the nodes first',
    count: [1, 1],
    flags: [],
    run: restore,
  },
};

export const states: Command = {
  name: 'states',
  summary:
    'Lists, shows, repairs, removes, copies, reindexes, backs up and restores the saved states of entities.',
  synopsis: 'ACTION STORAGE […]',
  words: Object.keys(ACTIONS),
  minArguments: 1,
  maxArguments: Number.POSITIVE_INFINITY,
  flags: {
    ...OWN_FLAGS,
    schema: { type: 'string', value: 'NAME', help: 'schema of each postgres:// URL (default: beamish)' },
    node: { type: 'string', value: 'NODE', multiple: true, help: 'also ask the cluster of this node' },
    ignore: { type: 'string', value: 'NODE', multiple: true, help: 'this node does not use the storage' },
    ...CLIENT_FLAGS,
    timeout: {
      ...CLIENT_FLAGS.timeout,
      help: 'longest time to wait for a node, in milliseconds (default: 5000)',
    },
  },
  notes: [
    ...Object.entries(ACTIONS).map(
      ([name, { synopsis, summary }]) => `  ${`${name} ${synopsis}`.padEnd(29)}${summary}`,
    ),
    '',
    'STORAGE is local:FOLDER, files:FOLDER, sqlite:FILE, a postgres:// URL, copies:NODE (read only, any running node), or a MODULE.js that exports `storage`.',
    'Without STORAGE, show asks a node of this machine, or a NODE that you give in its place. It starts no key.',
    'PGPASSWORD keeps the password of a URL out of the process list.',
    "To copy between two schemas, give one as a module: export const storage = postgres(url, { schema: 'next' })",
    'copy takes each key from one commit. It reads a large key in a transaction, which delays vacuum in PostgreSQL.',
    'A large key is copied in pages, and has no state in the target until the last one.',
    'list and copy sort the names of keys in compressed form, so a million keys need no larger heap.',
    'With very many keys, list, copy and remove --all start slowly. To list one page, run: beamish entities NODE ENTITY',
    'A copy to files: is the slowest, because it waits for the disk for each key.',
    'copy skips and names each key that is damaged or differs in the target, and then exits with 1. It deletes no key of the target, with one exception: if nodes refuse an entity that the target did not have before, --overwrite deletes its keys that the source has removed.',
    'Nodes refuse an entity whose copy has not finished. To do without the missing states, remove the key beamish.copy/ENTITY.',
    'copy --as cannot see outbox messages that wait in another storage, or in another entity of a custom backend. They keep the old name and get stuck, so let them arrive first.',
    'Nodes that only call entities may run during a copy of all entities, if the command has their cookie. Otherwise restart them.',
    'For PostgreSQL, backup and restore only print the commands to run, and fail. A dump includes the waiting sends from SQL.',
    "The restore needs the privilege CREATE on the database. If the server lacks the dump's roles, add --no-owner --no-privileges to pg_restore.",
    'The restore changes nothing if the dump is damaged, has another schema, or has no data.',
    "It refuses if the schema has your own tables or functions, or if your views or foreign keys refer to Beamish's tables. Its error names these objects.",
    "If it fails because a function's name is not unique, move your own function of that name, such as open, to another schema.",
    'After the restore, new nodes wait for the leases in the dump to expire, and /ready answers 503 meanwhile.',
    'The key of a singleton is its name.',
    'Changes are refused while a node hosts the entity. PostgreSQL, folders and SQLite files list their nodes. Except with PostgreSQL, the command also asks the nodes of this machine, those of --node, and their clusters.',
    'A node that cannot be asked, for example because of its cookie, counts as a host until you add --ignore NODE.',
    'With a custom backend, show and copy follow the rules for changes, and you must name the entities.',
    '',
    'show and put tag the values that JSON lacks:',
    '  Date, bigint        {"$date":"2026-12-24T18:00:00Z"}  {"$bigint":"12"}',
    '  Map, Set            {"$map":[["tea",2]]}  {"$set":["tea"]}',
    '  Uint8Array, Buffer  {"$bytes":"AQI="}  {"$buffer":"AQI="}  (Base64)',
    '  undefined, NaN      {"$undefined":true}  {"$number":"NaN"}',
    '  atom, tuple, atoms  {"$atom":"ok"}  {"$tuple":[1,2]}  {"$atoms":{"id":1}}',
    '  a lone $ field      {"$object":{"$ref":1}}',
    '  others, as pids     {"$encoded":"…"}  (not editable)',
  ],
  async run(input, io) {
    const [name = '', text = '', ...args] = input.positionals;
    if (name === 'show' && asksNode(text, args)) return await showAtNode(input, io);
    const action = checked(name, input);
    const tell = (line: string): void => io.err(`beamish: ${plainText(line)}`);
    await withStorage(input, text, input.text('table'), (storage) => {
      let needsRepair = false;
      const saved = statesIn(storage, {
        checkNodes: (changed, entities) => checkNodes(input, changed, entities),
        onWait: tell,
        onWarning: tell,
        onFailedKey: (error) => (needsRepair ||= error instanceof RepairableError),
        repairFlag: '--repair',
      });
      return action
        .run({ input, io, storage, saved, args, needsRepair: () => needsRepair })
        .catch((error) => {
          throw withFlags(error, action.flags.includes('table') && isPostgresUrl(text));
        });
    });
  },
};

const REPAIR_ADVICE =
  '. To replace a damaged value, run: beamish states put STORAGE ENTITY/KEY FILE --repair';

/** The errors of `states()` do not know the flags that help. */
function withFlags(error: unknown, mayReadTable: boolean): unknown {
  if (mayReadTable && error instanceof MissingStorageError)
    return new Error(`${messageOf(error)}. To read the table of the example storage, add --table entities`);
  return error instanceof RepairableError ? new Error(messageOf(error) + REPAIR_ADVICE) : error;
}

/** No error repeats an argument, because it may be a URL with a password in the wrong place. */
function checked(name: string, input: Input): Action {
  if (!Object.hasOwn(ACTIONS, name))
    throw new UsageError(`states: the first argument must be one of ${Object.keys(ACTIONS).join(', ')}`);
  const action = ACTIONS[name]!;
  const args = input.positionals.slice(1);
  const storages = args.slice(0, name === 'copy' ? 2 : 1);
  const [fewest, most] = action.count;
  if (args.length - 1 < fewest || args.length - 1 > most || args.slice(storages.length).some(isPostgresUrl))
    throw new UsageError(`states: usage: beamish states ${name} ${action.synopsis} [flags]`);
  for (const flag of Object.keys(OWN_FLAGS) as (keyof typeof OWN_FLAGS)[])
    if ((input.on(flag) || input.text(flag) !== undefined) && !action.flags.includes(flag))
      throw new UsageError(`states: ${name} has no flag --${flag}`);
  if (input.text('as') !== undefined && args.length !== 3)
    throw new UsageError(
      'states: --as needs exactly one ENTITY: beamish states copy FROM TO cart --as basket',
    );
  const hasTable = input.text('table') !== undefined;
  if (hasTable && !isPostgresUrl(storages[0]!))
    throw new UsageError('states: --table needs a postgres:// URL as the first storage');
  if (input.text('schema') !== undefined && !storages.slice(hasTable ? 1 : 0).some(isPostgresUrl))
    throw new UsageError('states: --schema needs a postgres:// URL that is not read with --table');
  const opened = ['copy', 'put', 'remove', 'restore'].includes(name) ? storages.at(-1)! : undefined;
  const asksNodes = storages.some(isModule) || (opened !== undefined && !isPostgresUrl(opened));
  if (input.texts('node').length + input.texts('ignore').length > 0 && !asksNodes)
    throw new UsageError(
      'states: --node and --ignore are for changes of local:, files:, sqlite: and modules',
    );
  return action;
}

async function list({ input, io, storage, args: [entity] }: Context): Promise<void> {
  const isEmpty = ([first]: Iterable<unknown>): boolean => first === undefined && !input.on('json');
  if (entity !== undefined) {
    const keys = await keysIn(storage, entity);
    return isEmpty(keys) ? io.err('beamish: no states') : await printMany(input, io, keys);
  }
  const rows = await keyCountsIn(storage);
  if (isEmpty(rows)) return io.err('beamish: no states');
  const cells = rows.map((row) => [printable(row.entity), row.keys]);
  print(input, io, rows, () => table(['entity', 'keys'], cells));
}

const noState = ({ storage }: Context, key: string): Error =>
  new Error(
    `${printable(key)} has no state in ${storage.place ?? 'the storage'}. To see the keys, run: beamish states list STORAGE ${printable(entityOf(key))}`,
  );

async function show(context: Context): Promise<void> {
  const { input, io, saved, args } = context;
  const found = await saved.show(args[0]!);
  if (found === undefined) throw noState(context, args[0]!);
  print(input, io, documentOf(found), jsonLines);
}

const jsonLines = (document: unknown): string[] => JSON.stringify(document, null, 2).split('\n');

/** Whether these are a key, or a node and a key. A key alone may end as a module does: `file/a.js`. */
const asksNode = (first: string, rest: readonly string[]): boolean =>
  rest.length === 0
    ? /^[^/:=@]+(?:\/|$)/.test(first)
    : rest.length === 1 && !isModule(first) && /^[^@/:=\s]+@[^@\s]+$/.test(first);

async function showAtNode(input: Input, io: Io): Promise<void> {
  const [key, named] = input.positionals.slice(1).toReversed() as [string, string?];
  const nodes = [...(named ? [named] : []), ...input.texts('node')];
  const unused = [...Object.keys(OWN_FLAGS), 'schema', 'ignore'].find(
    (flag) => input.on(flag) || input.text(flag) !== undefined || input.texts(flag).length > 0,
  );
  if (unused !== undefined) throw new UsageError(`states: without a STORAGE, show has no flag --${unused}`);
  if (nodes.length > 1) throw new UsageError('states: show asks only one node');
  const peer = nodes[0] ?? (await localNode(input, io));
  const document = await withClient(input, peer, (client) => documentAt(client, key));
  if (document === undefined)
    throw new Error(
      `${printable(key)} has no state. To see the keys, run: beamish entities ${peer} ${printable(entityOf(key))}`,
    );
  print(input, io, document, jsonLines);
}

const KEPT_FIELDS = ['alarms', 'feeds', 'idempotencyKeys', 'tasks', 'tables'];

async function readDocument(file: string): Promise<Record<string, unknown>> {
  const name = file === '-' ? 'stdin' : file;
  try {
    const bytes = file === '-' ? await readAll(process.stdin) : await readFile(file);
    const document = readJson<Record<string, unknown> | null>(name, bytes) ?? {};
    checkIntegers(bytes.toString());
    const known = ['state', 'version', ...KEPT_FIELDS];
    if (!Object.hasOwn(document, 'state') || Object.keys(document).some((name) => !known.includes(name)))
      throw new Error(`expected { "state": … } with no other fields than ${known.join(', ')}`);
    return { ...document, state: fromJson(document.state) };
  } catch (error) {
    throw new UsageError(`states: cannot use ${name}: ${messageOf(error)}`);
  }
}

async function put({ input, io, saved, args: [key = '', file = ''] }: Context): Promise<void> {
  const given = await readDocument(file);
  await saved.put(key, given.state, { version: given.version as number, repair: input.on('repair') });
  const stored = documentOf((await saved.show(key))!);
  const doesNot = input.on('repair') ? '--repair does not restore' : 'put does not change';
  for (const field of KEPT_FIELDS)
    if (field in given && !isDeepStrictEqual(given[field], stored[field]))
      io.err(`beamish: ${doesNot} "${field}". The key has ${JSON.stringify(stored[field] ?? [])}`);
  const { version } = stored;
  print(input, io, { key, version }, () => [`saved ${printable(key)} with version ${version}`]);
}

async function remove(context: Context): Promise<void> {
  const { input, io, saved, args } = context;
  const [key = ''] = args;
  const all = input.on('all');
  const removed = await saved.remove(key, { all });
  if (removed === 0 && !all && key === entityOf(key))
    throw new Error(`there is no singleton ${printable(key)}. To remove all keys of an entity, add --all`);
  if (removed === 0) throw noState(context, key);
  print(input, io, { removed }, () => [`removed ${keysText(removed)}`]);
}

async function reindex({ input, io, saved, args: [entity = ''] }: Context): Promise<void> {
  const keys = await saved.reindex(entity);
  const line =
    keys === 0
      ? `${printable(entity)} has no index entries, so queries read its states`
      : `the next query indexes ${keysText(keys)} of ${printable(entity)} again`;
  print(input, io, { keys }, () => [line]);
}

async function backup({ input, io, storage, saved, args: [path = ''] }: Context): Promise<void> {
  await saved.backup(path);
  // `local()` would refuse a database on a network volume.
  const data = statSync(path).isFile() ? path : join(path, 'keys');
  const keys = await countKeys(statSync(data).isFile() ? sqlite(data) : files(path));
  print(input, io, { path, storage: storage.place, keys }, () => [
    `wrote the backup ${printable(path)} with ${keysText(keys)} of ${printable(storage.place!)}`,
  ]);
}

async function restore({ input, io, storage, saved, args: [path = ''] }: Context): Promise<void> {
  const { onDisk } = abilitiesOf(storage);
  // A mistyped folder must not look like a restore of the real one.
  const target = onDisk === undefined || existsSync(onDisk.path) ? '' : 'the new storage ';
  await saved.restore(path).catch((error: Error) => {
    throw abilitiesOf(storage).inspection?.backupCommands ? new ScriptError(error.message) : error;
  });
  const keys = await countKeys(storage);
  print(input, io, { path, storage: storage.place, keys }, () => [
    `restored the backup ${printable(path)} with ${keysText(keys)} into ${target}${printable(storage.place!)}`,
  ]);
}

const countKeys = async (storage: Storage): Promise<number> =>
  (await keyCountsIn(storage)).reduce((sum, { keys }) => sum + keys, 0);

const keysText = (count: number): string => `${count} ${count === 1 ? 'key' : 'keys'}`;

async function copy({ input, io, saved, needsRepair, args: [to = '', ...entities] }: Context): Promise<void> {
  const stop = new AbortController();
  let shownMs = performance.now();
  const options = {
    entities: entities.length > 0 ? entities : undefined,
    as: input.text('as'),
    overwrite: input.on('overwrite'),
    signal: stop.signal,
    onProgress: ({ done, total }: { readonly done: number; readonly total: number }): void => {
      if (performance.now() - shownMs < PROGRESS_MS) return;
      shownMs = performance.now();
      io.err(`${done} of ${keysText(total)}`);
    },
  };
  const forget = io.onStop(() => stop.abort(new Error('the copy was interrupted. To go on, run it again')));
  const report = await withStorage(input, to, undefined, (target) => saved.copy(target, options)).finally(
    forget,
  );
  print(input, io, report, reportLines);
  const { conflicts, failed } = report;
  if (conflicts.length + failed.length === 0) return;
  const advice =
    conflicts.length > 0
      ? '. To replace the states in the target, add --overwrite, which also deletes those of the named keys that the source lacks'
      : '';
  const repair = needsRepair() ? REPAIR_ADVICE : '';
  throw new Error(`the copy has left out ${keysText(conflicts.length + failed.length)}${advice}${repair}`);
}

function reportLines({ copied, unchanged, conflicts, failed }: CopyReport): string[] {
  const some = (lines: readonly string[]): string[] => [
    ...lines.slice(0, NAMED_KEYS),
    ...(lines.length > NAMED_KEYS ? [`and ${lines.length - NAMED_KEYS} more, which --json lists`] : []),
  ];
  return [
    `copied ${keysText(copied)}${unchanged > 0 ? `, and the target had ${unchanged} already` : ''}`,
    ...some(conflicts.map((key) => `${printable(key)} differs between the source and the target`)),
    ...some(failed.map(({ key, error }) => `${printable(key)} has failed: ${printable(error)}`)),
  ];
}
