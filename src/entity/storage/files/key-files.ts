/**
 * Opens and replaces the files of keys in `keys/`.
 *
 * A change writes the new file into the folder of its fence (`fence.ts`). It renames the file only if the
 * file of the key still begins with the line that this process knows, so it replaces no state of another
 * program.
 */
import { access, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { FencedError } from '../../../errors.ts';
import type { Opened, SaveDetails } from '../index.ts';
import type { StateCodec } from '../state-codec.ts';
import type { AlarmFiles } from './alarm-files.ts';
import { isCode, isDone, makeFolder, readIfThere, refresh, replaceFile, sync, write } from './disk.ts';
import { dropFence, otherProgram, takeFence } from './fence.ts';
import { migrate } from './format-1.ts';
import { pathOf } from './names.ts';
import { damaged, headOf, parseFile, REMOVED, readLine } from './state-file.ts';

interface Token {
  /** The folder of this `open` in `open/`. */
  readonly own: string;
  /** The first line of the key's file, as this process knows it. */
  line: string;
  /** Whether the name of the key's file is surely on the disk. Its content always is. */
  isSynced: boolean;
  details: SaveDetails;
  /** The last change with this token. The next change waits for it. */
  last: Promise<void>;
}

interface Change {
  readonly line: string;
  readonly state: Uint8Array;
  readonly details: SaveDetails;
}

const NOTHING: SaveDetails = { shard: 0, alarm: undefined };

export class KeyFiles {
  readonly #root: string;
  readonly #alarms: AlarmFiles;
  readonly #codec: StateCodec;

  constructor(root: string, alarms: AlarmFiles, codec: StateCodec) {
    this.#root = root;
    this.#alarms = alarms;
    this.#codec = codec;
  }

  async open(key: string): Promise<Opened> {
    const file = this.#fileOf(key);
    await makeFolder(join(this.#root, 'keys'));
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
        return this.#read(own, file, bytes);
      } catch (error) {
        const isTaken = isCode(error, 'ENOENT') && !(await isDone(access(own), 'ENOENT'));
        if (!isTaken) throw error;
      }
    }
  }

  /** Saves an encoded state. */
  async save(key: string, token: unknown, state: Uint8Array, details: SaveDetails): Promise<void> {
    await this.#inOrder(token as Token, key, { line: headOf(key, details, state), state, details });
  }

  async remove(key: string, token: unknown): Promise<void> {
    await this.#inOrder(token as Token, key, { line: REMOVED, state: new Uint8Array(), details: NOTHING });
    await dropFence((token as Token).own);
  }

  #fileOf(key: string): string {
    return pathOf(join(this.#root, 'keys'), key);
  }

  #read(own: string, file: string, bytes: Buffer | undefined): Opened {
    const token: Token = { own, line: REMOVED, isSynced: false, details: NOTHING, last: Promise.resolve() };
    if (bytes === undefined) return { state: undefined, token };
    const { line, head, state } = parseFile(file, bytes);
    token.line = line;
    token.details = head?.details ?? NOTHING;
    try {
      return { state: state && this.#codec.decode(state), token };
    } catch (error) {
      throw damaged(file, 'its state cannot be decoded', error);
    }
  }

  /** Makes a change after the earlier changes with the same token. */
  #inOrder(token: Token, key: string, change: Change): Promise<void> {
    const changed = token.last.then(() => this.#change(token, key, change));
    token.last = changed.catch(() => {});
    return changed;
  }

  async #change(token: Token, key: string, { line, state, details }: Change): Promise<void> {
    const file = this.#fileOf(key);
    // For example, the check after a split saves states that are on the disk already.
    const isSaved = line === token.line && line !== REMOVED;
    const before = token.details;
    const hasMoved = before.alarm !== details.alarm || before.shard !== details.shard;
    const next = join(token.own, 'next');
    try {
      if (!isSaved) await write(next, line, state);
      // The entry is written before the state, so that no alarm can be lost.
      if (hasMoved) await this.#alarms.add(key, details);
      await this.#checkUnchanged(token, key);
      await (isSaved ? access(token.own) : replaceFile(next, file));
    } catch (error) {
      await rm(next, { force: true }).catch(() => {});
      throw isCode(error, 'ENOENT') ? await this.#fencedError(key, token.own) : error;
    }
    token.line = line;
    token.details = details;
    token.isSynced &&= isSaved;
    if (!token.isSynced) await sync(dirname(file));
    token.isSynced = true;
    if (hasMoved) await this.#alarms.delete(key, before);
  }

  /** Throws if another program has replaced or deleted the file since this process read or wrote it. */
  async #checkUnchanged(token: Token, key: string): Promise<void> {
    const file = this.#fileOf(key);
    if (token.line === REMOVED) await makeFolder(dirname(file));
    if (((await readLine(file)) ?? REMOVED) === token.line) return;
    // If another process has opened and saved the key, the folder is gone.
    await access(token.own);
    const why = `${file} was replaced or deleted while ${key} was running, so this change was not saved. The next call loads what the file contains now`;
    throw new FencedError(key, why, file);
  }

  async #fencedError(key: string, own: string): Promise<FencedError> {
    const other = await otherProgram(dirname(own));
    if (other === undefined) return new FencedError(key);
    const why = `another program (${other}) has opened ${key} in ${this.#root}, so this change was not saved. If both programs should share the keys, connect them with the option discovery. Otherwise give each its own folder`;
    return new FencedError(key, why, this.#fileOf(key));
  }
}
