/**
 * An index of the next alarms, because hosts ask for them once a minute: `alarms/17/1767222000000_HASH`
 * contains a key of shard 17. The alarm itself is in the file of the key, so entries without such an alarm
 * are ignored.
 *
 * After somebody has restored a copy of the keys, entries can be missing. Then this index and the list of
 * removed keys are made again from the files of the keys. A copy is recognised by `keys/.origin`: in a copy,
 * this file has another identity than the one that `alarms/complete` and `removed/complete` contain. The file
 * is written once an hour, because some programs do not copy a file that has the same time as the copy.
 */
import { stat, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { SaveDetails } from '../../index.ts';
import { collect, isCode, isDone, list, readIfThere, sync, write } from './disk.ts';
import type { StorageFolders } from './folders.ts';
import { hash, quotedKey } from './names.ts';
import type { RemovedKeys } from './removed-keys.ts';
import { detailsOf, eachKey } from './saved-keys.ts';

/** An entry is written before its state, so a new one without a state may belong to a running save. */
const NEW_MS = 3_600_000;
const REFRESH_MS = 3_600_000;
/** How long `due` waits for a new index. With a million keys, this takes minutes. */
const WAIT_MS = 10_000;
/** Backups recognise a used storage by this file, and a restore deletes it to cause a rebuild. */
export const ORIGIN = '.origin';

interface Origin {
  readonly identity: string;
  readonly ageMs: number;
}

async function namesBefore(folder: string, until: number): Promise<string[]> {
  return (await list(folder)).filter((name) => Number.parseFloat(name) < until);
}

async function keyIn(entry: string): Promise<string | undefined> {
  return quotedKey((await readIfThere(entry))?.toString() ?? '');
}

export class AlarmFiles {
  readonly #folders: StorageFolders;
  readonly #at: string;
  readonly #keysAt: string;
  readonly #marks: readonly string[];
  readonly #removed: RemovedKeys;
  /** The identity of `keys/.origin` when the index was complete. */
  #known: string | undefined;
  /** The running `#complete`. Callers wait until it has `ended`, or is `late`. */
  #checking: { readonly ended: Promise<void>; readonly late: Promise<void> } | undefined;
  /** Why the last check has failed. The next call of `due` throws it. */
  #error: unknown;
  #closed = new AbortController();

  constructor(root: string, folders: StorageFolders, removed: RemovedKeys) {
    this.#folders = folders;
    this.#at = join(root, 'alarms');
    this.#keysAt = join(root, 'keys');
    this.#marks = [join(root, 'alarms', 'complete'), join(root, 'removed', 'complete')];
    this.#removed = removed;
  }

  #fileOf(key: string, { shard, alarm }: SaveDetails): string {
    return join(this.#at, String(shard), `${alarm}_${hash(key)}`);
  }

  /** Resolves when the entry is on the disk. */
  async add(key: string, details: SaveDetails): Promise<void> {
    if (details.alarm === undefined) return;
    const file = this.#fileOf(key, details);
    await this.#folders.make(dirname(file));
    await write(file, JSON.stringify(key));
    await sync(dirname(file));
  }

  async delete(key: string, details: SaveDetails): Promise<void> {
    if (details.alarm !== undefined) await isDone(unlink(this.#fileOf(key, details)), 'ENOENT');
  }

  /** While the index is made again, the result may lack alarms. A later call returns them. */
  async due(shard: number, until: number): Promise<string[]> {
    await this.#refresh();
    const folder = join(this.#at, String(shard));
    return await collect(await namesBefore(folder, until), (name) => this.#read(join(folder, name)));
  }

  async dueShards(until: number): Promise<number[]> {
    await this.#refresh();
    return await collect(await list(this.#at), async (shard) =>
      (await namesBefore(join(this.#at, shard), until)).length > 0 ? Number(shard) : undefined,
    );
  }

  async #refresh(): Promise<void> {
    const closed = this.#closed.signal;
    const origin = await this.#readOrigin();
    if (closed.aborted) return;
    if (origin?.identity !== this.#known || origin === undefined || origin.ageMs > REFRESH_MS)
      await this.#check();
  }

  async #read(file: string): Promise<string | undefined> {
    // An entry of one of the last saves may not be complete yet.
    const key = await keyIn(file);
    if (key === undefined) return undefined;
    try {
      const details = await detailsOf(this.#keysAt, key);
      if (details !== undefined && this.#fileOf(key, details) === file) return key;
    } catch {
      // The file of the key is damaged. Its process will say so.
      return key;
    }
    const { mtimeMs } = await stat(file).catch(() => ({ mtimeMs: Number.POSITIVE_INFINITY }));
    if (mtimeMs < Date.now() - NEW_MS) await isDone(unlink(file), 'ENOENT');
    return undefined;
  }

  /** Whether the index of alarms and the list of removed keys belong to the files of the keys. */
  async isComplete(): Promise<boolean> {
    return await this.#isComplete(await this.#readOrigin());
  }

  /** Ends a check, so that it does not keep the program running, or write into a folder that is deleted. */
  async close(): Promise<void> {
    this.#closed.abort();
    this.#closed = new AbortController();
    await this.#checking?.ended;
  }

  async #check(): Promise<void> {
    if (this.#checking === undefined) {
      const closed = this.#closed.signal;
      const ended = this.#complete(closed).then(
        () => {
          this.#checking = undefined;
        },
        (error: unknown) => {
          this.#checking = undefined;
          if (!closed.aborted) this.#error = error;
        },
      );
      this.#checking = { ended, late: setTimeout(WAIT_MS, undefined, { ref: false }) };
    }
    await Promise.race([this.#checking.ended, this.#checking.late]);
    const error = this.#error;
    this.#error = undefined;
    if (error !== undefined) throw error;
  }

  async #isComplete(origin: Origin | undefined): Promise<boolean> {
    if (origin === undefined) return false;
    const marks = await Promise.all(this.#marks.map(readIfThere));
    return marks.every((mark) => mark?.toString() === origin.identity);
  }

  /** Rebuilds the index and the list of removed keys after a copy, and renews an old `.origin`. */
  async #complete(closed: AbortSignal): Promise<void> {
    let origin = await this.#readOrigin();
    const isComplete = await this.#isComplete(origin);
    if (origin === undefined || origin.ageMs > REFRESH_MS) {
      await this.#folders.make(this.#keysAt);
      await write(join(this.#keysAt, ORIGIN), '');
      origin = (await this.#readOrigin())!;
    } else if (isComplete) {
      this.#known = origin.identity;
      return;
    }
    if (!isComplete) {
      const removed: string[] = [];
      await eachKey(this.#keysAt, async (key, details, exists) => {
        closed.throwIfAborted();
        if (!exists) removed.push(key);
        if (details?.alarm === undefined) return;
        if ((await keyIn(this.#fileOf(key, details))) !== key) await this.add(key, details);
      });
      await this.#removed.add(removed);
    }
    for (const mark of this.#marks) {
      await this.#folders.make(dirname(mark));
      await write(mark, origin.identity);
    }
    this.#known = origin.identity;
  }

  async #readOrigin(): Promise<Origin | undefined> {
    try {
      const { ino, ctimeNs, mtimeMs } = await stat(join(this.#keysAt, ORIGIN), { bigint: true });
      return { identity: `${ino} ${ctimeNs}`, ageMs: Date.now() - Number(mtimeMs) };
    } catch (error) {
      if (isCode(error, 'ENOENT')) return undefined;
      throw error;
    }
  }
}
