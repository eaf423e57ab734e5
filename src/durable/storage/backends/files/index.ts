/**
 * The storage that keeps each state in a file. The folder contains:
 *
 * ```text
 * keys/room/42                                the state of room/42, its shard and its next alarm: state-file.ts
 * keys/.id-RANDOM                             tells this folder from a new one of the same name: folders.ts
 * open/room/42/8_ID_PROCESS_HOST/next         the right of one process to change the key, and its next file: fence.ts
 * alarms/17/1767222000000_HASH                an index of the alarms: alarm-files.ts
 * removed/2026-12-24_PROCESS_HOST             the keys that were removed on that day: removed-keys.ts
 * ```
 *
 * A save writes a new file and then renames it, so the file of a key is always complete, also in a copy that
 * is made meanwhile. Only keys with feeds or idempotency keys append to their file: frames.ts. `open/`,
 * `alarms/` and `removed/` can be deleted while no program runs. A key can also be a folder:
 * ../../earlier/files-format-1.ts.
 *
 * A *program* is an OS process that uses the folder. A *fence* is the folder of one `open`, and a token is
 * valid as long as its fence exists. The *line* of a file is its first line. `key-files.ts` opens and saves.
 * Add a new folder beside `keys` to `companionsOf` in `../../backup/paths.ts`, so that a restore clears it.
 */

import { join, resolve } from 'node:path';
import { withAbilities } from '../../contract/abilities.ts';
import type { AppendingStorage } from '../../contract/appending.ts';
import { isAbsent, isAppended } from '../../formats/appended.ts';
import { entriesOf } from '../../formats/journal.ts';
import { StateCodec } from '../../formats/state-codec.ts';
import type { Storage } from '../../index.ts';
import { checkPath, type DiskOptions, onDiskAt } from '../on-disk.ts';
import { AlarmFiles } from './alarm-files.ts';
import { checkKind, checkUsable } from './checks.ts';
import { StorageFolders } from './folders.ts';
import { inspectionOfFiles } from './inspection.ts';
import { KeyFiles } from './key-files.ts';
import { RemovedKeys } from './removed-keys.ts';
import { keysOf } from './saved-keys.ts';
import { FilesSweep } from './sweep.ts';
import { turns } from './turns.ts';

/**
 * How many changes run at the same time. More of them share a sync of their folder, but the user's own files
 * and lookups wait behind them, because Node.js has four threads for all.
 */
const CHANGES = 16;

/**
 * Keeps each state in a file. `save` resolves when the state is on the disk: it survives a crash and a power
 * failure, and a file is never half written. Several OS processes may use the same folder, on one machine or
 * on a shared volume. They join each other, and a process that cannot join takes no keys. If two containers
 * cannot see each other's file locks, as on some network volumes, both can run the same keys when one is
 * paused for over 2.5 seconds while the other starts. `local()` uses this backend where it cannot use SQLite.
 *
 * A key takes one file, and two folders after it was opened, so for many small states `sqlite()` needs less
 * space. Files have no index, so a list of tasks reads the file of each key.
 *
 * A checksum finds a changed bit, and fails that key's calls. It notices neither a deleted file nor a write
 * that the disk has lost, so keep backups.
 *
 * Overwritten values stay in a key's file until the key's process stops, or until the key has not written for
 * a day. `node.stop()` erases them for at most 5 seconds. After the next start, the node erases the rest,
 * once those keys have been unused for a day.
 *
 * A plain copy of a live folder can lose outbox messages, so back it up with `beamish states backup`:
 * node_modules/beamish/docs/operations/backups.md. If you replace single files by hand, delete the subfolder
 * `alarms` so that it is rebuilt. If a node runs meanwhile, its next save of a replaced state fails, and the
 * next call loads the new file.
 *
 * If the folder is deleted or moved after its first use, calls fail and the node is not ready until it is
 * back, also if another program creates a new folder under its name.
 *
 * @param folder - is created if it does not exist. A relative path is resolved from the working directory
 * @throws OptionsError if `folder` is not a string. An error of the file system, such as `ENOSPC`, rejects
 *   the call that caused it
 */
export function files(folder: string, options: DiskOptions = {}): Storage {
  const root = resolve(checkPath('folder', folder, 'the path of a folder'));
  const folders = new StorageFolders(root);
  const removed = new RemovedKeys(root, folders);
  const alarms = new AlarmFiles(root, folders, removed);
  const codec = new StateCodec();
  const keyFiles = new KeyFiles(root, folders, alarms, codec);
  const inTurn = turns(CHANGES);
  const explain = async (error: unknown): Promise<never> => {
    await checkKind(root);
    throw error;
  };
  const removedKeys = async (): Promise<ReadonlySet<string> | undefined> =>
    (await alarms.isComplete()) ? await removed.all() : undefined;

  const storage: AppendingStorage = {
    place: root,
    open: (key, toAppend) => inTurn('open', () => keyFiles.open(key, toAppend)).catch(explain),
    save: async (key, state, token, { shard, alarm, appends = false }) => {
      // The state is encoded now, because the program may change it while the save waits.
      const bytes = isAppended(state) ? entriesOf(codec, state, { shard, alarm }) : codec.encode(state);
      const becomesAbsent = isAbsent(state) && !keyFiles.isAbsent(token);
      await inTurn('change', async () => {
        if (becomesAbsent) await removed.add([key]);
        await keyFiles.save(key, token, bytes, { shard, alarm }, appends);
      });
    },
    remove: (key, token) =>
      inTurn('change', async () => {
        // Before the step itself, because `keys` returns all keys that are not in this list.
        await removed.add([key]);
        await keyFiles.remove(key, token);
      }),
    due: (shard, until) => alarms.due(shard, until).catch(explain),
    dueShards: (until) => alarms.dueShards(until).catch(explain),
    keys: async (name) => {
      await checkKind(root);
      await folders.checkKeys();
      return await keysOf(join(root, 'keys'), name, await removedKeys());
    },
    close: () => alarms.close().then(() => folders.close()),
  };
  const inspection = inspectionOfFiles(root, codec, removedKeys);
  const sweeper = new FilesSweep(root, keyFiles, removed);
  return withAbilities(storage, {
    realName: 'files()',
    onDisk: onDiskAt('files', join(root, 'keys'), options),
    health: () => ({
      check: async () => {
        await checkUsable(root);
        await folders.checkKeys();
      },
    }),
    appends: true,
    inspection,
    sweeper,
  });
}
