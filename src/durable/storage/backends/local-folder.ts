/**
 * Finds out and decides the kind of a folder of `local()`:
 *
 * ```text
 * keys                   a file: the database of SQLite, which adds keys-wal and keys-shm
 * keys-new               only until a new database has its tables. Without it, an empty database is a lost one
 * keys/                  a folder: that of files(), in any format
 * ```
 *
 * Both kinds need the same name, so the file system decides a race: the first process that creates `keys`
 * wins, and the others look at what is there.
 */
import {
  closeSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { messageOf, OptionsError } from '../../../core/errors.ts';
import { isDenied } from '../../../core/platform/permissions.ts';
import { CANNOT_SYNC, isCode } from './files/disk.ts';
import { creationMarkOf, endCreation } from './sqlite/file.ts';
import { createDatabase } from './sqlite/sharing.ts';

export type Kind = 'SQLite' | 'files';

export class LocalFolder {
  /** An absolute path. */
  readonly root: string;
  /** The call of `local()`, for errors. */
  readonly name: string;
  readonly keys: string;

  constructor(root: string, name: string) {
    this.root = root;
    this.name = name;
    this.keys = join(root, 'keys');
  }

  refusal(why: string): OptionsError {
    return new OptionsError('storage', `${this.name} ${why}`);
  }

  /** Returns undefined while the folder has no kind. */
  kind(): Kind | undefined {
    const { keys } = this;
    // First, because another process may create the database and then its log.
    const hasLog = existsSync(`${keys}-wal`);
    if (hasLog && !existsSync(keys))
      throw this.refusal(
        `has lost its database ${keys}: only ${keys}-wal is there. Restore the folder from a backup, or delete it to begin without states`,
      );
    try {
      // A link whose target is missing, as on a volume that is not mounted, is no new folder.
      if (lstatSync(keys, { throwIfNoEntry: false }) === undefined) return undefined;
      return statSync(keys).isDirectory() ? 'files' : 'SQLite';
    } catch (error) {
      throw this.refusal(
        `cannot read ${keys}: ${messageOf(error)}. Give it a folder that the program may use`,
      );
    }
  }

  /** Returns the kind that the folder has afterwards. Another process may have been faster. */
  create(wanted: Kind): Kind {
    const { root, keys } = this;
    let failure: unknown;
    try {
      if (this.kind() === undefined) {
        mkdirSync(root, { recursive: true });
        if (wanted === 'files') mkdirSync(keys);
        else {
          // The mark must be on the disk first. `sqlite/store.ts` deletes it when the tables exist.
          writeFileSync(creationMarkOf(keys), '');
          syncPathOf(keys);
          createDatabase(keys);
        }
      }
    } catch (error) {
      failure = error;
    }
    const kind = this.kind();
    if (kind === 'files') endCreation(keys);
    if (kind !== undefined) return kind;
    throw this.refusal(
      `cannot create ${keys}: ${messageOf(failure)}. Check that the program may write there, and that the disk is not read-only`,
    );
  }
}

/** SQLite syncs the names of its files, but not those of the folders above them. */
function syncPathOf(file: string): void {
  for (let at = file; at !== dirname(at); at = dirname(at)) {
    let descriptor: number | undefined;
    try {
      descriptor = openSync(dirname(at), 'r');
      fsyncSync(descriptor);
    } catch (error) {
      // A permission model may hide the folder, or forbid `fsync` outside of SQLite.
      if (!isCode(error, ...CANNOT_SYNC) && !isDenied(error)) throw error;
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }
}
