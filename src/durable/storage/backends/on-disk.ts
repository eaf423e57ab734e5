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
   * key runs only once. Until it stops, each host lists itself in the folder `.keys-hosts` inside the
   * storage's folder, or in `.app.db-hosts` for `sqlite('app.db')`. `startNode()` waits up to 2 seconds for
   * its connections to the listed processes.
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
