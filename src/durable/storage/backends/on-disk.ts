/** What `local()`, `sqlite()` and `files()` have in common: their option, and a place in the file system. */

import { existsSync } from 'node:fs';
import { checkBoolean, checkOptions, checkPathText } from '../../../core/checks.ts';
import { isVisible } from '../../../core/platform/permissions.ts';
import { tidy } from '../../../core/settings.ts';
import type { OnDisk } from '../contract/abilities.ts';

/** The options of `local()`, `sqlite()` and `files()`. */
export interface DiskOptions {
  /**
   * Whether a node connects to the other OS processes that host its entities on this storage, so that each
   * key runs only once. Until it stops, each host lists its OS process id and port in a file in the folder
   * `.keys-hosts` inside the storage's folder, or in `.app.db-hosts` for `sqlite('app.db')`. The next start
   * deletes the file of a killed process. `startNode()` waits up to 2 seconds for its connections to the
   * listed processes. Without `discovery`, a node on a copy of the storage never joins the original.
   *
   * Joined processes form one cluster. So if each calls `node.global.register()` with one name at its start,
   * the second gets a `NameTakenError`: use standbys or a singleton instead. They must also share the storage
   * of each entity. If two of them keep an entity in different storages, the later one gets no keys, so give
   * each its own folder.
   *
   * By default, the first process takes all keys, so it may run all entities while the others only handle
   * HTTP. A later process gets keys only when an earlier one stops, as in a `pm2 reload`. `beamish entities`
   * shows which node has the keys.
   *
   * A key runs the code of the process that has it, so restart the server before a script calls a new method.
   * During a deploy, leave no script running or suspended, because it gets the keys when the server restarts.
   *
   * Use `false` to keep a process apart on purpose, for example in a test of fencing. The node then joins and
   * awaits nobody, and nobody awaits the node. Unless you connect such nodes yourself, reads can be stale and
   * steps can run twice.
   *
   * @default true
   */
  readonly join?: boolean | undefined;
}

/** A path that exists keeps its whitespace, because states may be stored there. */
export function checkPath(option: string, given: string, expected: string): string {
  const isUntidy = typeof given === 'string' && (given.includes('\n') || given !== tidy(given));
  return isUntidy && isVisible(() => existsSync(given))
    ? given
    : tidy(checkPathText(option, given, expected));
}

/** @throws OptionsError if the options are wrong */
export function onDiskAt(backend: OnDisk['backend'], path: string, options: DiskOptions): OnDisk {
  const { join = true } = checkOptions('', options, ['join']);
  return { backend, path, join: checkBoolean('join', join) };
}
