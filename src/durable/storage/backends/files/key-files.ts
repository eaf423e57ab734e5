/**
 * Opens and replaces the files of keys in `keys/`, for `index.ts` and the sweep. The work of one token runs
 * in order. Add the entry of an alarm before the state, and delete the old entry after it, so no crash loses
 * one.
 *
 * A change writes the new file into the folder of its fence (`fence.ts`). It renames the file only if the
 * file of the key still begins with the line that this process knows, so it replaces no state of another
 * program.
 *
 * A change that appends checks the fence after its write. If the fence is still there, the next process will
 * read the write. If not, the change fails, and that process ignores it: its own first change replaces the
 * file.
 */
import { access, constants, type FileHandle, open, rm, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { FencedError } from '../../../../core/errors.ts';
import type { FindReceipt, OpenedToAppend } from '../../contract/appending.ts';
import { migrate } from '../../earlier/files-format-1.ts';
import type { Receipt } from '../../formats/appended.ts';
import {
  compacted,
  contentAt,
  ENTRY_BYTES,
  endOf,
  isJournal,
  JournalIndex,
  valueIn,
} from '../../formats/journal.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import type { SaveDetails } from '../../index.ts';
import type { AlarmFiles } from './alarm-files.ts';
import {
  isCode,
  isDone,
  readAt,
  readIfThere,
  refresh,
  replaceFile,
  SharedSyncs,
  sync,
  write,
} from './disk.ts';
import { dropFence, otherProgram, restoreFence, takeFence } from './fence.ts';
import type { StorageFolders } from './folders.ts';
import { framed } from './frames.ts';
import { pathOf } from './names.ts';
import {
  damaged,
  firstLineOf,
  idIn,
  isAbsentLine,
  journalLineOf,
  parseFile,
  REMOVED,
  readLine,
} from './state-file.ts';

interface Token {
  /** The folder of this `open` in `open/`. */
  readonly own: string;
  /** The first line of the key's file, as this process knows it. */
  line: string;
  /** Whether the name of the key's file is surely on the disk. Its content always is. */
  isSynced: boolean;
  details: SaveDetails;
  /** Undefined unless the file has format 3. */
  index?: JournalIndex | undefined;
  /** The last use of this token. The next one waits for it. */
  last: Promise<unknown>;
}

interface Change {
  readonly line: string;
  readonly state: Buffer;
  readonly details: SaveDetails;
}

const NOTHING: SaveDetails = { shard: 0, alarm: undefined };

/** A user may have replaced `open` with a method that returns other tokens. */
const isToken = (token: unknown): token is Token => (token as Partial<Token>).last instanceof Promise;

const hasMoved = (before: SaveDetails, after: SaveDetails): boolean =>
  before.alarm !== after.alarm || before.shard !== after.shard;

/** Runs `work` after the earlier work with the same token. */
function inOrder<T>(token: Token, work: () => Promise<T>): Promise<T> {
  const result = token.last.then(work);
  token.last = result.catch(() => {});
  return result;
}

export class KeyFiles {
  readonly #folders: StorageFolders;
  readonly #syncs = new SharedSyncs();
  readonly #root: string;
  readonly #alarms: AlarmFiles;
  readonly #codec: StateCodec;

  constructor(root: string, folders: StorageFolders, alarms: AlarmFiles, codec: StateCodec) {
    this.#folders = folders;
    this.#root = root;
    this.#alarms = alarms;
    this.#codec = codec;
  }

  async open(key: string, toAppend = false): Promise<OpenedToAppend> {
    const file = this.#fileOf(key);
    await this.#folders.make(join(this.#root, 'keys'));
    for (;;) {
      const own = await takeFence(pathOf(join(this.#root, 'open'), key));
      try {
        let bytes = await readIfThere(file);
        if (bytes === undefined) {
          // Another machine may have made the file, or the folder of the entity.
          await refresh(join(this.#root, 'keys'));
          await refresh(dirname(file));
          bytes = await readIfThere(file);
        }
        while (
          bytes === undefined &&
          (await migrate(this.#root, key, own, (state) => this.#codec.decode(state)))
        )
          bytes = await readIfThere(file);
        if (bytes === undefined) await this.#folders.checkKeys();
        const { state, token } = this.#read(own, file, bytes, !toAppend);
        if (!toAppend) return { state, token };
        // Calls that only read will show this state. Its writer may have crashed before it was on the disk.
        if (bytes !== undefined) await Promise.all([sync(file), this.#syncs.sync(dirname(file))]);
        return { state, token, findReceipt: this.#finder(token, key) };
      } catch (error) {
        const isTaken = isCode(error, 'ENOENT') && !(await isDone(access(own), 'ENOENT'));
        if (!isTaken) throw error;
      }
    }
  }

  /** @param bytes - an encoded state, or the entries of a journal */
  save(key: string, given: unknown, bytes: Buffer, details: SaveDetails, appends: boolean): Promise<void> {
    const token = given as Token;
    return inOrder(token, async () => {
      if (!isJournal(bytes))
        return this.#change(token, key, { line: firstLineOf(key, details, bytes), state: bytes, details });
      const index = appends ? token.index : undefined;
      if (token.isSynced && index?.takes(bytes))
        return this.#append(token, key, framed(idIn(token.line), bytes), details);
      const journal =
        index === undefined
          ? bytes
          : compacted(
              this.#codec,
              Buffer.concat([await this.#readJournal(token, key, 0, index.size), bytes]),
            );
      const line = journalLineOf(key, journal);
      return this.#change(token, key, { line, state: framed(idIn(line), journal), details });
    });
  }

  async remove(key: string, given: unknown): Promise<void> {
    const token = given as Token;
    await inOrder(token, () =>
      this.#change(token, key, { line: REMOVED, state: Buffer.alloc(0), details: NOTHING }),
    );
    await dropFence(token.own);
  }

  /** Writes a journal anew, without overwritten values and the receipts that have expired by then. */
  async compact(key: string, token: unknown, untilMs: number): Promise<void> {
    if (!isToken(token)) return;
    await inOrder(token, async () => {
      if (token.index === undefined) return;
      const before = await this.#readJournal(token, key, 0, token.index.size);
      const journal = compacted(this.#codec, before, untilMs);
      const line = journalLineOf(key, journal);
      await this.#change(token, key, { line, state: framed(idIn(line), journal), details: token.details });
    });
  }

  /** Returns a token for a fence that the caller has taken. */
  async tokenWith(key: string, own: string): Promise<unknown> {
    const file = this.#fileOf(key);
    return this.#read(own, file, await readIfThere(file), false).token;
  }

  /** Ends the use of a token: the file loses its overwritten values, and a key without a file its fence. */
  async release(key: string, token: unknown): Promise<void> {
    if (!isToken(token)) return;
    if (token.index?.hasOverwritten) await this.compact(key, token, 0);
    else if (token.line === REMOVED) await dropFence(token.own);
  }

  async restore(token: unknown): Promise<void> {
    await this.#folders.checkKeys();
    if (isToken(token)) await inOrder(token, () => restoreFence(token.own));
  }

  isAbsent(token: unknown): boolean {
    return isAbsentLine((token as Token).line);
  }

  #fileOf(key: string): string {
    return pathOf(join(this.#root, 'keys'), key);
  }

  #read(own: string, file: string, bytes: Buffer | undefined, withReceipts: boolean) {
    const { line = REMOVED, details = NOTHING, state } = bytes === undefined ? {} : parseFile(file, bytes);
    const token: Token = { own, line, isSynced: false, details, last: Promise.resolve() };
    try {
      if (state === undefined || !isJournal(state))
        return { state: state && this.#codec.decode(state), token };
      token.index = new JournalIndex(state, false);
      return { state: valueIn(this.#codec, state, withReceipts), token };
    } catch (error) {
      throw damaged(file, 'its state cannot be decoded', error);
    }
  }

  /** Reads the disk only if the index has the hash of the id. */
  #finder(token: Token, key: string): FindReceipt {
    const read = async (id: string): Promise<Receipt | undefined> => {
      for (const at of token.index?.positionsOf(id) ?? []) {
        const length = endOf(await this.#readJournal(token, key, at, ENTRY_BYTES), 0);
        const receipt = contentAt<Receipt>(this.#codec, await this.#readJournal(token, key, at, length), 0);
        if (receipt.id === id) return receipt;
      }
      return undefined;
    };
    return (id) => (token.index?.positionsOf(id).length ? inOrder(token, () => read(id)) : undefined);
  }

  /** Opens the file, and checks that it is the one that this process knows. */
  async #withFile<T>(
    token: Token,
    key: string,
    flags: number,
    use: (handle: FileHandle, start: number) => Promise<T | undefined>,
  ): Promise<T> {
    try {
      const handle = await open(this.#fileOf(key), flags);
      try {
        const line = Buffer.from(token.line);
        const result = line.equals(await readAt(handle, 0, line.length))
          ? await use(handle, line.length)
          : undefined;
        if (result !== undefined) return result;
      } finally {
        await handle.close();
      }
    } catch (error) {
      if (!isCode(error, 'ENOENT')) throw error;
    }
    throw (await isDone(access(token.own), 'ENOENT'))
      ? this.#replacedError(key)
      : await this.#fencedError(key, token.own);
  }

  #readJournal(token: Token, key: string, at: number, length: number): Promise<Buffer> {
    return this.#withFile(token, key, constants.O_RDONLY, async (handle, start) => {
      const bytes = await readAt(handle, start + at, length);
      return bytes.length === length ? bytes : undefined;
    });
  }

  async #append(token: Token, key: string, frame: Buffer, details: SaveDetails): Promise<void> {
    const index = token.index!;
    const before = token.details;
    if (hasMoved(before, details)) await this.#alarms.add(key, details);
    await this.#withFile(token, key, constants.O_RDWR | constants.O_APPEND, async (handle, start) => {
      // A restored copy of the same file is shorter.
      const [{ size }] = await Promise.all([handle.stat(), access(token.own)]);
      if (size !== start + index.size) return undefined;
      await handle.writeFile(frame);
      await handle.datasync();
      // Only now can other machines read the write. An NFS client would answer `access` from its cache.
      // The new time also tells the sweeps of other programs that the fence is in use.
      const now = new Date();
      await utimes(token.own, now, now);
      return true;
    });
    index.add(frame);
    token.details = details;
    if (hasMoved(before, details)) await this.#alarms.delete(key, before);
  }

  async #change(token: Token, key: string, { line, state, details }: Change): Promise<void> {
    const file = this.#fileOf(key);
    // For example, the check after a split saves states that are on the disk already.
    const isSaved = line === token.line && line !== REMOVED;
    const before = token.details;
    const next = join(token.own, 'next');
    try {
      if (!isSaved) await write(next, line, state);
      // The entry is written before the state, so that no alarm can be lost.
      if (hasMoved(before, details)) await this.#alarms.add(key, details);
      await this.#checkUnchanged(token, key);
      await (isSaved ? access(token.own) : replaceFile(next, file));
    } catch (error) {
      await rm(next, { force: true }).catch(() => {});
      throw isCode(error, 'ENOENT') ? await this.#fencedError(key, token.own) : error;
    }
    token.line = line;
    token.details = details;
    token.index = isJournal(state) ? new JournalIndex(state, true) : undefined;
    token.isSynced &&= isSaved;
    if (!token.isSynced) await this.#syncs.sync(dirname(file));
    token.isSynced = true;
    if (hasMoved(before, details)) await this.#alarms.delete(key, before);
  }

  /** Throws if another program has replaced or deleted the file since this process read or wrote it. */
  async #checkUnchanged(token: Token, key: string): Promise<void> {
    const file = this.#fileOf(key);
    if (token.line === REMOVED) await this.#folders.make(dirname(file));
    if (((await readLine(file)) ?? REMOVED) === token.line) return;
    // If another process has opened and saved the key, the folder is gone.
    await access(token.own);
    throw this.#replacedError(key);
  }

  #replacedError(key: string): FencedError {
    const file = this.#fileOf(key);
    const why = `${file} was replaced or deleted while ${key} was running, so this change was not saved. The next call loads what the file contains now`;
    return new FencedError(key, why, file);
  }

  async #fencedError(key: string, own: string): Promise<FencedError> {
    const other = await otherProgram(dirname(own));
    if (other === undefined) return new FencedError(key);
    const why = `another program (${other}) has opened ${key} in ${this.#root}, so this change was not saved. After a failover, that is expected. Otherwise, the two programs have not joined: give them one cookie and leave out join: false, or on several machines use the option discovery. If they should not share keys, give each its own folder`;
    return new FencedError(key, why, this.#fileOf(key));
  }
}
