/**
 * The storage for one machine. It passes each call on to `sqlite()` or to `files()`, by the kind of its
 * folder:
 *
 * ```text
 * keys                   a file: the database of SQLite, which adds keys-wal and keys-shm
 * keys/                  a folder: that of files(), in any format
 * ```
 *
 * Both kinds need the same name, so the file system decides a race: the first process that creates `keys`
 * wins, and the others look at what is there. Nothing is created before a node starts or a key is used, so a
 * build or a test may import the module that calls `local()`.
 */
import { closeSync, existsSync, fsyncSync, lstatSync, mkdirSync, openSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { checkText } from '../checks.ts';
import { messageOf, OptionsError } from '../errors.ts';
import { simulated } from '../platform/simulated.ts';
import { abilitiesOf, indexOf, inspectionOf, withAbilities } from './abilities.ts';
import type { AppendingStorage } from './appended.ts';
import { CANNOT_SYNC, isCode } from './files/disk.ts';
import { files } from './files/index.ts';
import { FORMAT } from './files/state-file.ts';
import type { Storage } from './index.ts';
import { type DiskOptions, onDiskAt } from './on-disk.ts';
import { type Inspection, listing, MissingStorageError, type Reader } from './reader.ts';
import { sqliteAt } from './sqlite/index.ts';
import { createDatabase, whyNotShared } from './sqlite/sharing.ts';
import { forwardingSweeper } from './sweeper.ts';

type Kind = 'SQLite' | 'files';

interface Choice {
  readonly kind: Kind;
  readonly why: string;
  readonly backend: AppendingStorage;
}

/**
 * Keeps states in a folder of this machine. `save` resolves when the state is on the disk: it survives a
 * crash and a power failure. OS processes that use the same folder form a cluster:
 * node_modules/beamish/docs/operations/processes.md.
 *
 * ```ts
 * import { entity, local, startNode } from 'beamish';
 *
 * const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
 *   add: () => (self.state.count += 1),
 * }));
 *
 * const node = await startNode({ entities: [Counter], storage: local('data') });
 * console.log(await node.client(Counter('visits')).add()); // 1, and 2 in the next run
 * await node.stop();
 * ```
 *
 * A new folder gets a database of `sqlite()` if the runtime has `node:sqlite` with SQLite 3.51.3 or later.
 * Otherwise it gets the files of `files()`, which are slower with many keys. It also gets them on a network
 * volume, on FUSE, on a folder that a virtual machine shares with its host, such as a bind mount of Docker
 * Desktop, and in a simulation. A node logs which and why, at the level `info`.
 *
 * A folder keeps its kind: its entry `keys` is the database, or the folder of the files. So a folder of
 * `files()` opens as it is. To change the kind, copy the states with `beamish states copy`.
 *
 * @param folder - is created if it does not exist. A relative path is resolved from the working directory
 * @throws OptionsError if `folder` is not a string. `startNode()` throws it if the folder cannot be created,
 *   or has a database that this runtime or this volume cannot share safely
 */
export function local(folder: string, options: DiskOptions = {}): Storage {
  const root = resolve(checkText('folder', folder, 'the path of a folder'));
  const keys = join(root, 'keys');
  const name = `local(${JSON.stringify(folder)})`;
  const refusal = (why: string): OptionsError => new OptionsError('storage', `${name} ${why}`);
  const isOfTest = !isSimulated() && !isAbsolute(folder);
  /** It never changes, because only the backend that has made a token can read it. */
  let choice: Choice | undefined;

  const choose = (kind: Kind, why: string): Choice => {
    // SQLite cannot create its folder, which somebody may delete at any time.
    const backend = kind === 'files' ? files(root) : sqliteAt(keys, () => create('SQLite'));
    return { kind, why, backend: backend as AppendingStorage };
  };

  /** Returns undefined while the folder has no kind. It creates nothing. */
  const existing = (): Choice | undefined => {
    if (isOfTest && isSimulated())
      throw refusal(
        'was called outside of the simulation, so it would reach the files of the test. Call local() in the simulated program',
      );
    if (choice !== undefined) return choice;
    const kind = kindAt();
    if (kind === undefined) return undefined;
    const obstacle = kind === 'SQLite' ? whyNotShared(keys) : undefined;
    if (obstacle !== undefined)
      throw refusal(
        `cannot use the SQLite database ${keys}, because ${obstacle}. Use it with a newer runtime on a local disk, or convert it there: beamish states copy local:${folder} files:NEW_FOLDER`,
      );
    choice = choose(kind, 'the folder has this kind');
    return choice;
  };

  const chosen = (): Choice => {
    const found = existing();
    if (found !== undefined) return found;
    // A seed must give the same run with each runtime, and SQLite would not lose what it has not synced.
    const obstacle = isSimulated() ? 'this is a simulation' : whyNotShared(keys);
    const kind = obstacle === undefined ? 'SQLite' : 'files';
    if (create(kind) === kind) choice = choose(kind, obstacle ?? 'OS processes can share it here');
    return existing()!;
  };

  const kindAt = (): Kind | undefined => {
    // First, because another process may create the database and then its log.
    const hasLog = existsSync(`${keys}-wal`);
    if (hasLog && !existsSync(keys))
      throw refusal(
        `has lost its database ${keys}: only ${keys}-wal is there. Restore the folder from a backup, or delete it to begin without states`,
      );
    try {
      // A link whose target is missing, as on a volume that is not mounted, is no new folder.
      if (lstatSync(keys, { throwIfNoEntry: false }) === undefined) return undefined;
      return statSync(keys).isDirectory() ? 'files' : 'SQLite';
    } catch (error) {
      throw refusal(`cannot read ${keys}: ${messageOf(error)}. Give it a folder that the program may use`);
    }
  };

  /** Returns the kind that the folder has afterwards. Another process may have been faster. */
  const create = (wanted: Kind): Kind => {
    let failure: unknown;
    try {
      if (kindAt() === undefined) {
        mkdirSync(root, { recursive: true });
        if (wanted === 'files') mkdirSync(keys);
        else {
          syncPathOf(root);
          createDatabase(keys);
        }
      }
    } catch (error) {
      failure = error;
    }
    const kind = kindAt();
    if (kind !== undefined) return kind;
    throw refusal(
      `cannot create ${keys}: ${messageOf(failure)}. Check that the program may write there, and that the disk is not read-only`,
    );
  };

  /** The folder may get its kind between two reads, as the target of a copy does. */
  const reader = (): Reader => {
    let inner: Reader | undefined;
    const current = (): Reader | undefined => {
      const found = existing();
      if (found === undefined && !existsSync(root))
        throw new MissingStorageError(`there is no folder ${root}. Give the folder of local()`);
      inner ??= found && inspectionOf(found.backend)!.reader();
      return inner;
    };
    return {
      ...listing(async function* (query) {
        yield* current()?.keyPages?.(query) ?? [];
      }),
      head: async (key) => (await current()?.head?.(key)) ?? { value: undefined, hasLists: true },
      read: async (key) => await current()?.read(key),
      rows: async (key, range) => await current()!.rows!(key, range),
      snapshot: async (key, work, takesPages) => await current()!.snapshot!(key, work, takesPages),
      close: async () => await inner?.close?.(),
    };
  };

  const storage: AppendingStorage = {
    place: root,
    open: async (key, toAppend) => await chosen().backend.open(key, toAppend),
    save: async (key, state, token, details) => await chosen().backend.save(key, state, token, details),
    remove: async (key, token) => await chosen().backend.remove(key, token),
    readRows: async (key, token, range) => await chosen().backend.readRows!(key, token, range),
    due: async (shard, until) => await chosen().backend.due(shard, until),
    dueShards: async (until) => await chosen().backend.dueShards!(until),
    keys: async (entity) => await chosen().backend.keys(entity),
    close: async () => await choice?.backend.close?.(),
  };
  const inspection: Inspection = {
    reader,
    discard: async (key) => await inspectionOf(chosen().backend)!.discard!(key),
    get index() {
      return indexOf(existing()?.backend);
    },
  };
  return withAbilities(storage, {
    realName: 'local()',
    onDisk: onDiskAt('local', keys, options),
    // Also for SQLite, so that all hosts announce the same one, whichever kind the folder gets.
    format: FORMAT,
    prepare: () => `${name} uses ${chosen().kind}, because ${chosen().why}`,
    takeCodedWarning: () => abilitiesOf(choice?.backend).takeCodedWarning?.(),
    takeWarning: () => abilitiesOf(choice?.backend).takeWarning?.(),
    health: () => abilitiesOf(chosen().backend).health!(),
    appends: true,
    inspection,
    sweeper: forwardingSweeper(() => abilitiesOf(chosen().backend).sweeper!),
  });
}

const isSimulated = (): boolean => simulated.env?.() !== undefined;

/** SQLite syncs the names of its files, but not those of the folders above them. */
function syncPathOf(folder: string): void {
  for (let at = folder; at !== dirname(at); at = dirname(at)) {
    let descriptor: number | undefined;
    try {
      descriptor = openSync(dirname(at), 'r');
      fsyncSync(descriptor);
    } catch (error) {
      if (!isCode(error, ...CANNOT_SYNC)) throw error;
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }
}
