/**
 * `states()`: lists, shows, changes, copies and reindexes saved states, without the code of their entities.
 *
 * **Reads** use the reader of a built-in storage (`src/durable/storage/contract/reader.ts`), which no process
 * notices. A user's storage has only `open`, so a read there follows the rules for changes.
 *
 * **Changes** first make sure that no host runs the entity: `users.ts` knows the nodes of this program,
 * `claim.ts` asks an arbiter, and the command line asks the nodes that it finds. Then they use `open` and
 * `save`, as a process does. So a host that nobody has found loses no acknowledged write unnoticed: either
 * our save fails, or its next one, and then it loads the new state.
 */

import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkOptions,
  checkSignal,
  show,
  showName,
  wrongOption,
} from '../../../../core/checks.ts';
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { checkStorage, indexOf } from '../../../storage/contract/abilities.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import type { TermIndex } from '../../../storage/contract/term-index.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import { SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import { StateCodec } from '../../../storage/formats/state-codec.ts';
import type { Storage } from '../../../storage/index.ts';
import { withoutDeleted } from '../../key/upgrade.ts';
import { Access, forEachKey, type Hooks, isDamage, type OpenKey } from './access.ts';
import { backup, restore } from './backup.ts';
import { type CopyOptions, type CopyReport, copy } from './copy.ts';
import { isListed, type KeyCount, keyCounts, sortedKeys } from './list.ts';
import { readLists } from './rows.ts';
import { type StoredState, shown } from './shown.ts';
import { identityOf } from './users.ts';

export type { StoredState };

/**
 * The stored state in one storage backend. A key has the form `cart/ada`, or is the name of a singleton.
 * `put`, `remove` and `copy` reject with an `OptionsError` while a host may run the entity that they would
 * change.
 */
export interface States {
  /**
   * Returns the sorted keys of one entity, or of all. A custom backend needs the name, and lists no
   * singletons. If the keys do not fit into an array in memory, use `beamish states list`, or read them in
   * pages with the options `after` and `limit` of `node.entityKeys()`.
   */
  list(entity?: string): Promise<string[]>;
  /** Returns undefined if the key has no state. Rejects if the state cannot be read. */
  show(key: string): Promise<StoredState | undefined>;
  /**
   * Replaces or creates the state of a key. Its alarms, tasks, sends, feeds, tables and idempotency keys
   * stay.
   *
   * @param options - `version`: that of the new state. By default it stays, and is 1 for a new key. `repair`:
   *   whether a value that cannot be read is replaced, which loses all of these
   * @throws EncodeError if the state contains a value that cannot be saved
   */
  put(
    key: string,
    state: unknown,
    options?: { readonly version?: number | undefined; readonly repair?: boolean | undefined },
  ): Promise<void>;
  /**
   * Deletes a key with its alarms, tasks, sends, feeds, tables and idempotency keys, also if it cannot be
   * read. Returns how many keys it has deleted. Unlike `self.remove()`, it tells no parent or child: cancel
   * its tasks first, or a parent becomes stuck. The rows of the key's tables are deleted before the promise
   * resolves.
   *
   * @param options - `all`: `key` is the name of an entity, and all its keys are deleted
   */
  remove(key: string, options?: { readonly all?: boolean | undefined }): Promise<number>;
  /**
   * Copies keys with their versions, alarms, tasks, sends, feeds, tables and idempotency keys. The source
   * stays as it is. After an interruption, call it again: it skips the keys that the target has. Until then,
   * nodes refuse to run these entities on the target. It does not reject because of single keys, so check
   * `conflicts` and `failed`. The copy of an entity with a failed key has not finished, so repair that key,
   * and copy again.
   *
   * You can time a copy into an empty target while nodes use the source, but it counts as unfinished, unless
   * the source is `memory()`. Stop them, and copy again with `overwrite`. With `copies()`, let no key change.
   * The source's record of declared fields replaces that of the target.
   *
   * @throws OptionsError if the source has no state of one of the entities
   */
  copy(to: Storage, options?: CopyOptions): Promise<CopyReport>;
  /**
   * Rebuilds the `index` of an entity: it discards the entries, and the next query with `where` makes them
   * again, which reads each key once. Call it after a change of a function that `upgrade` calls, when all
   * nodes have the new code. Nodes may run meanwhile. Returns how many entries it has discarded, and 0 for
   * backends other than `sqlite()` and `postgres()`, which have no index.
   *
   * @throws OptionsError if the entity has no states
   */
  reindex(entity: string): Promise<number>;
  /**
   * Writes a backup of `local()`, `sqlite()` or `files()`, which has all keys as they were at one moment.
   * Nodes may run meanwhile, even in this OS process. The backup appears whole or not at all, and is on the
   * disk when the promise resolves. Then copy it to another machine with any tool, or it is lost together
   * with the storage's disk. If the disk is full or the storage is damaged, the promise rejects, and
   * `beamish states backup` exits with 1. See node_modules/beamish/docs/operations/backups.md.
   *
   * `cp`, `rsync` and `tar` read each file at another moment. So their copy can lack writes, and have one
   * account after a transfer and the other before it. Use these programs only on the whole folder, while no
   * node runs.
   *
   * A backup of `sqlite()` includes your own tables in that database. Only the user who has made a backup can
   * read it, so `chown` it before another user restores it. A storage without keys gives a backup with 0
   * keys, but an empty file or another program's database gives an error.
   *
   * A backup of files copies changed files again until a whole pass finds no change, and rejects after 30
   * seconds without such a pass. In single runs with Node.js 20 and ext4 on two busy cores, it succeeded at
   * 250 random writes a second with 1,000 keys, at 100 with 10,000 keys, and at 2 with 100,000 keys. With the
   * same keys, it failed at 370, 290 and 30 writes a second. It succeeded at 270 writes a second to ten of
   * 10,000 keys.
   *
   * On Windows and on network volumes, a backup of files needs a pause of 20 ms in the saves, or of two
   * seconds if file times have whole seconds. If it fails, choose a quiet time, take a snapshot of the
   * volume, or move to SQLite or PostgreSQL. With files, prefer the command `beamish states backup`, because
   * this method shares the event loop with your calls.
   *
   * If a backup or restore is killed, the next one on the same machine deletes its folder
   * `.beamish-partial-…`. In a new container, delete that folder yourself.
   *
   * @param path - a new name on this machine, as a plain path: `s3://bucket/monday` and
   *   `local:backups/monday` are refused. The backup is a file for `sqlite()`, and otherwise a folder
   * @throws OptionsError if `path` is taken, or the storage does not exist or has another backend. For
   *   `postgres()`, the message has the command to run instead
   */
  backup(path: string): Promise<void>;
  /**
   * Replaces all states of `local()`, `sqlite()` or `files()` with those of a backup. Stop all nodes first.
   * If you may need the changes since the backup, make another backup before the restore. If the backup is
   * damaged or incomplete, the promise rejects, and the storage stays as it is.
   *
   * A restore also replaces your own tables in an SQLite database. A restore is refused if it would delete
   * files that are not a storage, or tables of your own that the backup lacks. A database that SQLite cannot
   * open is kept beside the restored database, with `.damaged-` and the time added to its name.
   *
   * The volume needs room for both the storage and the backup. Existing data keeps its owner, and a new
   * storage belongs to the user who restores it. Nodes refuse to start on half-restored data. Outside Linux,
   * another program with a killed node's pid counts as that node: delete the folder `.keys-hosts` then.
   *
   * Steps that ran at the time of the backup hold their limiters' permits for about 30 seconds after the
   * start. A scope that was open then times out at the start if its deadline has passed, so its run can undo
   * finished work, or run its fallback. Compare such runs with the outside service's records before you start
   * the nodes.
   *
   * @param path - the file or folder that `backup` has written
   * @throws OptionsError if a host uses the storage or the backup, or if the storage is itself a backup, is
   *   another program's database, or has another backend. For `postgres()`, the message has the commands to
   *   run instead
   */
  restore(path: string): Promise<void>;
}

/**
 * Gives access to the stored state in a storage backend, as the command `beamish states` does. It needs no
 * node.
 *
 * ```ts
 * import { memory, states } from 'beamish';
 *
 * const old = memory();
 * const next = memory();
 * await states(old).put('cart/ada', { items: ['tea'] });
 * await states(old).copy(next, { entities: ['cart'], as: 'basket' });
 * console.log(await states(next).list()); // [ 'basket/ada' ]
 * ```
 *
 * Reads of the built-in backends do not disturb running nodes. Changes are refused while a node of this OS
 * process hosts the entity. For the nodes of other OS processes, the backend decides:
 *
 * - With `postgres()`, changes are refused while any node hosts the entity. A change waits 11 seconds for a
 *   host that has crashed. A host that is frozen or out of reach refuses it for 11 seconds, which outlast any
 *   lease. After that, the host has lost its keys, as in a failover. A node that starts during the change
 *   waits for it.
 * - With `local()`, `sqlite()` and `files()`, changes are refused while the storage lists a living host of
 *   the entity, in any container.
 * - `copies()` is read-only, and needs one of its nodes in this OS process.
 * - With other backends, stop the nodes of other OS processes yourself.
 *
 * `list`, `show` and the source of `copy` migrate nothing. `put`, `remove`, `reindex` and the target of
 * `copy` bring a PostgreSQL schema up to date.
 *
 * The command line and the dashboard load all bytes of a key of `files()` or `copies()`, outside the heap, so
 * keep keys of many megabytes in SQLite or PostgreSQL. `put`, `remove` and `copy` load a changed key's whole
 * feeds, unless they are paged, and its tables in `files()`. So give them as much heap as a node.
 *
 * With a custom backend:
 *
 * - A read calls `open`, which fences a running process. So `show` and `copy` follow the rules for changes.
 * - It returns whole values, and all keys of an entity at once. These must fit into the heap. That also holds
 *   for a built-in backend that you have wrapped, so give the tools that backend without your wrapper.
 * - You must name the entities. Looking for a singleton without state may leave an empty row.
 * - Each saved value is read back, and reported if it has changed, as a `Date` does in JSON.
 * - If `open` fails for a damaged key, delete the key with the tools of your database.
 *
 * @throws OptionsError if `storage` is not a storage backend
 */
export function states(storage: Storage): States {
  return statesIn(checkStorage('storage', storage), {});
}

async function withAccess<T>(
  storage: Storage,
  hooks: Hooks,
  work: (access: Access) => Promise<T>,
): Promise<T> {
  const access = new Access(storage, hooks);
  try {
    return await work(access);
  } finally {
    await access.close();
  }
}

/** Like `list`, but the keys take little memory. */
export async function keysIn(storage: Storage, entity: string | undefined): Promise<Iterable<string>> {
  if (entity !== undefined) checkEntity('entity', entity);
  return await withAccess(storage, {}, (access) => sortedKeys(access, entity));
}

export const keyCountsIn = (storage: Storage): Promise<KeyCount[]> => withAccess(storage, {}, keyCounts);

export function statesIn(storage: Storage, hooks: Hooks): States {
  const using = <T>(used: Storage, work: (access: Access) => Promise<T>): Promise<T> =>
    withAccess(used, hooks, work);
  return {
    list: async (entity) => [...(await keysIn(storage, entity))],
    show: async (key) => {
      checkKey(key);
      return await using(storage, async (access) => {
        if (!(await mayHave(access, key))) return undefined;
        if (access.readsByOpening) await access.reserve([entityOf(key)]);
        return await access.look(key, 'rows', shown);
      });
    },
    put: async (key, state, options = {}) => {
      checkKey(key);
      const { version, repair = false } = checkOptions('', options, ['version', 'repair']);
      if (version !== undefined) checkInteger('version', version, 1, Number.MAX_SAFE_INTEGER);
      checkBoolean('repair', repair);
      // Before a repair deletes anything.
      new StateCodec().encode(state);
      await using(storage, async (access) => {
        await put(access, key, state, version, repair);
        if (repair) await access.sweep();
      });
    },
    remove: async (key, options = {}) => {
      const { all = false } = checkOptions('', options, ['all']);
      if (checkBoolean('all', all)) checkEntity('key', key);
      else checkKey(key);
      return await using(storage, (access) => remove(access, key, all));
    },
    copy: async (to, options = {}) => {
      checkCopy(storage, checkStorage('to', to), options);
      return await using(storage, (source) => using(to, (target) => copy(source, target, options)));
    },
    reindex: async (entity) => {
      checkEntity('entity', entity);
      return await using(storage, (access) => reindex(access, indexOf(storage), entity));
    },
    backup: (path) => backup(storage, path),
    restore: (path) => restore(storage, path, hooks),
  };
}

/** Asks a user's storage for its keys first, because its `open` may create a row. */
async function mayHave(access: Access, key: string): Promise<boolean> {
  const entity = entityOf(key);
  if (!access.readsByOpening) return true;
  return key === entity ? !(await isListed(access, entity)) : await isListed(access, entity, key);
}

/** `open` reads no receipts, so this looks for damaged ones: among a few, and for a repair among all. */
async function openToPut(access: Access, key: string, repair: boolean): Promise<OpenKey> {
  const opened = await access.open(key, repair);
  try {
    // The look itself decodes a short list of receipts, even without further work.
    await access.lookAtOpen(key, opened, repair ? readLists : async () => {});
    return opened;
  } catch (error) {
    if (!(repair && isDamage(error))) throw error;
    return { ...opened, envelope: undefined };
  }
}

async function put(
  access: Access,
  key: string,
  state: unknown,
  version: number | undefined,
  repair: boolean,
): Promise<void> {
  await access.reserve([entityOf(key)]);
  const opened = await openToPut(access, key, repair).catch((cause: unknown) => {
    if (cause instanceof OptionsError) throw cause;
    const advice = access.readsByOpening
      ? 'If open() of this storage fails for the key, delete it with the tools of its database first'
      : `To replace a damaged value, and lose its alarms, feeds and tables, use ${access.hooks.repairFlag ?? 'the option repair'}`;
    throw new Error(`${key} was not changed: ${messageOf(cause)}. ${advice}`, { cause });
  });
  const old = opened.envelope;
  const envelope: Envelope = {
    alarms: {},
    ...(old && withoutDeleted(old)),
    state,
    version: version ?? old?.version ?? 1,
    ...(old?.lists && { lists: { ...old.lists, isAbsent: false } }),
  };
  if (state === undefined && Object.keys(envelope.alarms).length === 0)
    throw wrongOption('state', 'a value. To delete the key, use remove', 'undefined');
  if (!opened.canAppend || envelope.lists === undefined) return await access.save(key, envelope, opened);
  // An append keeps the events and receipts. Rows that a wrapper has left in the head must move apart.
  const { rows, ...lists } = envelope.lists;
  const head = { ...lists, events: [], receipts: [], ...(opened.keepsApart && rows && { rows }) };
  await access.save(key, { ...envelope, lists: head }, opened, true);
}

async function remove(access: Access, given: string, all: boolean): Promise<number> {
  const entity = entityOf(given);
  // Fails if the storage does not exist. An arbiter would create it.
  if (!access.readsByOpening) await access.has(given);
  await access.reserve([entity]);
  const keys = new SortedKeys();
  const count = all ? await keys.addAll(access.keyPages({ entity, withAbsent: true, unknown: () => {} })) : 0;
  const isSingle = count === 0 && (await mayHave(access, given)) && (await access.has(given));
  await forEachKey(isSingle ? [given] : keys, async (key) => {
    await access.reserved();
    await access.remove(key, await access.open(key, true));
  });
  await access.sweep();
  return isSingle ? 1 : count;
}

/** It changes no token and no state, so hosts may run. Each query reads the signatures anew. */
async function reindex(access: Access, index: TermIndex | undefined, entity: string): Promise<number> {
  // Fails if the storage does not exist. Its index would create it.
  if (index !== undefined) await access.has(entity);
  const count = (await index?.invalidate(entity)) ?? 0;
  if (count > 0 || (await isListed(access, entity))) return count;
  throw new OptionsError(
    'entity',
    `${access.place} has no states of ${entity}, so it has no index of them. Check the name`,
  );
}

function checkEntity(option: string, name: string): void {
  if (typeof name !== 'string' || name === '' || name.includes('/'))
    throw wrongOption(option, 'the name of an entity, without "/"', show(name));
}

function checkKey(key: string): void {
  const expected = 'an entity and a key, as in cart/ada, or the name of a singleton';
  if (typeof key !== 'string' || entityOf(key) === '' || key === `${entityOf(key)}/`)
    throw wrongOption('key', expected, showName(key));
}

function checkCopy(from: Storage, to: Storage, options: CopyOptions): void {
  const known = ['entities', 'as', 'overwrite', 'onProgress', 'signal'];
  const { entities, as, overwrite = false, onProgress, signal } = checkOptions('', options, known);
  if (entities !== undefined && !(Array.isArray(entities) && entities.length > 0))
    throw wrongOption('entities', 'an array with at least one name', show(entities));
  for (const [index, name] of entities?.entries() ?? []) checkEntity(`entities[${index}]`, name);
  if (as !== undefined) {
    checkEntity('as', as);
    if (entities?.length !== 1)
      throw wrongOption('entities', `the one entity that gets the name ${as}`, show(entities));
  }
  checkBoolean('overwrite', overwrite);
  if (onProgress !== undefined) checkFunction('onProgress', onProgress);
  checkSignal('signal', signal)?.throwIfAborted();
  if (identityOf(from) === identityOf(to) && (as ?? entities?.[0]) === entities?.[0])
    throw new OptionsError(
      'to',
      'the source and the target are the same. Give another storage, or a new name',
    );
}
