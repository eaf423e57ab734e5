/**
 * Makes the folders of one `files()`. The folder `keys` is made only once: if it is gone later, so are the
 * states, and no key may start empty.
 */
import { mkdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isCode, isDone, LastingFolders } from './disk.ts';

export class StorageFolders extends LastingFolders {
  readonly #keysAt: string;
  #hadKeys = false;

  constructor(root: string) {
    super();
    this.#keysAt = join(root, 'keys');
  }

  /** Resolves with whether the folder `keys` exists, and rejects if it has been lost. */
  async checkKeys(): Promise<boolean> {
    const hadKeys = this.#hadKeys;
    const hasKeys = await stat(this.#keysAt).then(
      (found) => found.isDirectory(),
      (error: unknown) => (isCode(error, 'ENOENT', 'ENOTDIR') ? false : Promise.reject(error)),
    );
    if (hadKeys && !hasKeys)
      throw new Error(
        `the folder ${this.#keysAt} has been deleted or moved. Put it back, or stop the program and restore a backup. To begin without states, start the program again`,
      );
    this.#hadKeys ||= hasKeys;
    return hasKeys;
  }

  protected override async create(folder: string): Promise<string | undefined> {
    const hasKeys = await this.checkKeys();
    if (hasKeys && folder === this.#keysAt) return undefined;
    // Not recursive, because `keys` may have gone since the check.
    if (hasKeys && dirname(folder) === this.#keysAt)
      return (await isDone(mkdir(folder), 'EEXIST')) ? folder : undefined;
    const first = await super.create(folder);
    this.#hadKeys ||= folder === this.#keysAt;
    return first;
  }
}
