/**
 * The storage for one machine. It passes each call on to `sqlite()` or to `files()`, by the kind of its
 * folder (`local-folder.ts`). Nothing is created before a node starts or a key is used, so a build or a test
 * may import the module that calls `local()`. Tools that only read use `existing`, and never `chosen`.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import { simulated } from '../../../core/platform/simulated.ts';
import { abilitiesOf, indexOf, inspectionOf, withAbilities } from '../contract/abilities.ts';
import type { AppendingStorage } from '../contract/appending.ts';
import { type Inspection, MissingStorageError, type Reader } from '../contract/reader.ts';
import { forwardingSweeper } from '../contract/sweeper.ts';
import type { Storage } from '../index.ts';
import { files } from './files/index.ts';
import { attempt } from './hosts/life.ts';
import { type Kind, LocalFolder } from './local-folder.ts';
import { checkPath, type DiskOptions, onDiskAt } from './on-disk.ts';
import { sqliteAt } from './sqlite/client.ts';
import { isBeingCreated, isEmpty } from './sqlite/file.ts';
import { whyNotShared } from './sqlite/sharing.ts';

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
 * A new folder gets a database of `sqlite()`. It gets the files of `files()`, which are slower with many
 * keys, on a network volume, on FUSE, on a folder that a virtual machine shares with its host, such as a bind
 * mount of Docker Desktop, and in a simulation. It also gets them if the runtime lacks SQLite 3.51.3, which
 * official builds of Node.js have. A node logs which and why, at the level `info`. With either kind, the
 * event loop goes on while the disk writes: SQLite runs on a worker thread, except under `node --permission`
 * without `--allow-worker`. Keep the app's own tables in another database, because the thread's writes would
 * lock them, and another copy of SQLite, such as better-sqlite3, would not see the node's locks, and damage
 * the file. If the app opens the folder's database anyway, use `node:sqlite` with a busy timeout.
 *
 * Under `node --permission`, create the folder first. Allow the program to read its code, to use that folder,
 * and to use the network:
 *
 * ```sh
 * node --permission --allow-fs-read=. --allow-fs-write=data --allow-net --allow-worker server.mjs
 * ```
 *
 * Without `--allow-worker`, backups fail. A node that may not read `~/.erlang.cookie` needs `BEAMISH_COOKIE`
 * to connect to others. `files()` does not work under `--permission`, because Node.js forbids `fsync`. On
 * Deno, a backup or restore of SQLite needs `--allow-all`.
 *
 * A folder keeps its kind: its entry `keys` is the database, or the folder of the files. So a folder of
 * `files()` opens as it is. To change the kind, copy the states with `beamish states copy`.
 *
 * After a power failure, the first start waits 2.5 seconds for a sign of life from the earlier processes,
 * before it runs keys, because they could also be running in a sandbox with its own kernel. If the folder has
 * files, a container waits as long for a container that was killed. With SQLite, it does not wait.
 *
 * Let a file watcher ignore the folder, or each write restarts the app. With pm2's `watch`, add
 * `ignore_watch: ['data']`.
 *
 * If the folder is deleted or moved after its first use, calls fail and the node is not ready until it is
 * back, also if another program creates a new folder under its name.
 *
 * @param folder - is created if it does not exist. A relative path is resolved from the working directory
 * @throws OptionsError if `folder` is not a string. `startNode()` throws it if the folder cannot be created,
 *   or has a database that is empty, or that this runtime or this volume cannot share safely
 */
export function local(folder: string, options: DiskOptions = {}): Storage {
  const root = resolve(checkPath('folder', folder, 'the path of a folder'));
  const name = `local(${JSON.stringify(folder)})`;
  const place = new LocalFolder(root, name);
  const { keys } = place;
  const isOfTest = !isSimulated() && !isAbsolute(folder);
  /** It never changes, because only the backend that has made a token can read it. */
  let choice: Choice | undefined;

  const choose = (kind: Kind, why: string): Choice => {
    const backend = kind === 'files' ? files(root) : sqliteAt({ file: keys, isLocal: true });
    return { kind, why, backend: backend as AppendingStorage };
  };

  /** Returns undefined while the folder has no kind. It creates nothing. */
  const existing = (): Choice | undefined => {
    if (isOfTest && isSimulated())
      throw place.refusal(
        'was called outside of the simulation, so it would reach the files of the test. Call local() in the simulated program',
      );
    if (choice !== undefined) return choice;
    const kind = place.kind();
    if (kind === undefined) return undefined;
    const obstacle = kind === 'SQLite' ? whyNotShared(keys) : undefined;
    if (obstacle !== undefined)
      throw place.refusal(
        `cannot use the SQLite database ${keys}, because ${obstacle}. Use it with a newer runtime on a local disk, or convert it there: beamish states copy local:${folder} files:NEW_FOLDER`,
      );
    // In this order, because another process may be creating the database, and then deletes the mark.
    if (kind === 'SQLite' && !isBeingCreated(keys) && isEmpty(keys))
      throw place.refusal(
        `has lost its states: the database ${keys} is empty. Restore a backup with "beamish states restore", or delete the folder to begin without states`,
      );
    choice = choose(kind, 'the folder has this kind');
    return choice;
  };

  const chosen = (): Choice => {
    const found = existing();
    if (found !== undefined) return found;
    // A permission model may hide the folder above, whose volume would otherwise decide.
    attempt(() => mkdirSync(root, { recursive: true }));
    // A seed must give the same run with each runtime, and SQLite would not lose what it has not synced.
    const obstacle = isSimulated() ? 'this is a simulation' : whyNotShared(keys);
    const kind = obstacle === undefined ? 'SQLite' : 'files';
    if (place.create(kind) === kind) choice = choose(kind, obstacle ?? 'OS processes can share it here');
    return existing()!;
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
      async *keyPages(query) {
        yield* current()?.keyPages(query) ?? [];
      },
      head: async (key) => (await current()?.head(key)) ?? { value: undefined, hasLists: true },
      rows: async (key, range) => await current()!.rows!(key, range),
      snapshot: async (key, work) => await current()!.snapshot!(key, work),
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
    prepare: () => `${name} uses ${chosen().kind}, because ${chosen().why}`,
    takeWarning: () => abilitiesOf(choice?.backend).takeWarning?.(),
    health: () => abilitiesOf(chosen().backend).health!(),
    appends: true,
    inspection,
    sweeper: forwardingSweeper(() => abilitiesOf(chosen().backend).sweeper!),
  });
}

const isSimulated = (): boolean => simulated.env?.() !== undefined;
