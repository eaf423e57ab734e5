/**
 * Lists the removed keys, so that `keys` need not look at each file. `removed/2026-12-24_PROCESS_HOST`
 * contains those that a program has removed on that day. Keys in the list may have a state again.
 *
 * The short files of removed keys are deleted after 30 days, so that they do not fill the disk. Until then, a
 * copy of the folder over an older copy removes these keys there too.
 */
import { appendFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { collect, isDone, list, readIfThere, sync } from './disk.ts';
import { dropFence, PROGRAM, takeFence } from './fence.ts';
import type { StorageFolders } from './folders.ts';
import { pathOf, quotedKey } from './names.ts';
import { isAbsentLine, REMOVED, readLine } from './state-file.ts';

const DAY_MS = 86_400_000;
const KEEP_MS = 30 * DAY_MS;

/** The name of a list. It begins with the day. */
const LIST = /^\d{4}-\d\d-\d\d/;

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

export class RemovedKeys {
  readonly #folders: StorageFolders;
  readonly #root: string;
  readonly #at: string;
  /** The last day on which this program has looked for old files. */
  #sweptOn = '';

  constructor(root: string, folders: StorageFolders) {
    this.#folders = folders;
    this.#root = root;
    this.#at = join(root, 'removed');
  }

  /** Resolves when the keys are on the disk. */
  async add(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    const today = dayOf(Date.now());
    await this.#folders.make(this.#at);
    // A crash may have left half a line, and the next program may have the same name, as in a container.
    const lines = `\n${keys.map((key) => JSON.stringify(key)).join('\n')}\n`;
    await appendFile(join(this.#at, `${today}_${PROGRAM}`), lines, { flush: true });
    await sync(this.#at);
    this.sweepDaily();
  }

  sweepDaily(): void {
    const today = dayOf(Date.now());
    if (this.#sweptOn === today) return;
    this.#sweptOn = today;
    // The caller does not wait, and a file that cannot be deleted now is found again on another day.
    void this.#sweep().catch(() => {});
  }

  async all(): Promise<ReadonlySet<string>> {
    const lists = (await list(this.#at)).filter((name) => LIST.test(name));
    return new Set((await collect(lists, (name) => this.#read(name))).flat());
  }

  async #read(name: string): Promise<string[]> {
    const lines = (await readIfThere(join(this.#at, name)))?.toString().split('\n') ?? [];
    return lines.flatMap((line) => quotedKey(line) ?? []);
  }

  async #sweep(): Promise<void> {
    const last = dayOf(Date.now() - KEEP_MS);
    for (const name of await list(this.#at)) {
      if (!LIST.test(name) || name >= last) continue;
      for (const key of await this.#read(name)) await this.#delete(key);
      await rm(join(this.#at, name), { force: true });
    }
  }

  async #delete(key: string): Promise<void> {
    const file = pathOf(join(this.#root, 'keys'), key);
    const line = await readLine(file);
    if (isAbsentLine(line)) return await this.add([key]);
    if (line !== REMOVED) return;
    const open = pathOf(join(this.#root, 'open'), key);
    const { mtimeMs } = await stat(file);
    // A process may be using the key again, or it was removed a second time, or restored from a copy.
    if ((await list(open)).length > 0 || mtimeMs > Date.now() - KEEP_MS) return await this.add([key]);
    const own = await takeFence(open);
    // This step fails if another process has opened the key meanwhile. So it never deletes a new state.
    if ((await readLine(file)) === REMOVED) await isDone(rename(file, join(own, 'next')), 'ENOENT');
    await dropFence(own);
  }
}
