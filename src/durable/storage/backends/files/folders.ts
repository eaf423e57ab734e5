/**
 * Makes the folders of one `files()`. The folder `keys` is made only once: if it is gone later, so are the
 * states, and no key may start empty. An empty file `keys/.id-RANDOM` tells the folder from a new one that
 * another program has made under its name. Inodes cannot: they are reused, and some volumes change them.
 */
import { randomBytes } from 'node:crypto';
import { access, mkdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isCode, isDone, LastingFolders, list } from './disk.ts';

const ID = '.id-';

export class StorageFolders extends LastingFolders {
  readonly #keysAt: string;
  #hadKeys = false;
  /** The path of the id, from the first use until the storage closes. */
  #id: Promise<string | undefined> | undefined;

  constructor(root: string) {
    super();
    this.#keysAt = join(root, 'keys');
  }

  /** Resolves with whether `keys` exists. Rejects if it is lost, but not with `ENOENT`, a lost fence. */
  async checkKeys(): Promise<boolean> {
    const hadKeys = this.#hadKeys;
    const id = await this.#id;
    if (id !== undefined && (await isDone(access(id), 'ENOENT', 'ENOTDIR'))) return true;
    const hasKeys = await stat(this.#keysAt).then(
      (found) => found.isDirectory(),
      (error: unknown) => (isCode(error, 'ENOENT', 'ENOTDIR') ? false : Promise.reject(error)),
    );
    if (hadKeys && !hasKeys)
      throw new Error(
        `the folder ${this.#keysAt} has been deleted or moved. Put it back, or stop the program and restore a backup. To begin without states, start the program again`,
      );
    if (id !== undefined)
      throw new Error(
        `the folder ${this.#keysAt} has been deleted or moved, and another one has its name now. Put it back. To use the other one, start the program again`,
      );
    if (hasKeys) await this.#remember();
    return hasKeys;
  }

  /** Accepts another folder from now on, such as a restored one. */
  close(): void {
    this.#id = undefined;
  }

  async #remember(): Promise<void> {
    this.#hadKeys = true;
    // A folder that cannot be written now gets its id at a later use.
    this.#id ??= this.#findId().catch(() => (this.#id = undefined));
    await this.#id;
  }

  /** Two programs may each make an id. Either one will do. */
  async #findId(): Promise<string> {
    const found = (await list(this.#keysAt)).find((name) => name.startsWith(ID));
    const id = join(this.#keysAt, found ?? ID + randomBytes(8).toString('hex'));
    if (found === undefined) await writeFile(id, '');
    return id;
  }

  protected override async create(folder: string): Promise<string | undefined> {
    const hasKeys = await this.checkKeys();
    if (hasKeys && folder === this.#keysAt) return undefined;
    // Not recursive, because `keys` may have gone since the check.
    if (hasKeys && dirname(folder) === this.#keysAt)
      return (await isDone(mkdir(folder), 'EEXIST')) ? folder : undefined;
    const first = await super.create(folder);
    if (folder === this.#keysAt) await this.#remember();
    return first;
  }
}
