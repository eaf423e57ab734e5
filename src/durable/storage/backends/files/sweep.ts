/**
 * The sweep of `files()` (`../../contract/sweeper.ts`). Nothing lists the files that have receipts, so a pass
 * reads through `keys/` and `open/`. The more names it has found, the longer it rests.
 *
 * The blank row of a key is its fence (`fence.ts`). Receipts go when the file is written anew, which needs
 * the fence too: that of the key's process, or a new one if the key has no process.
 *
 * Overwritten values go in the same way, when the key's process has ended. A pass finds those that a crash
 * has left, and those of a running key that has not written for a day.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { FencedError } from '../../../../core/errors.ts';
import { DamagedError } from '../../contract/reader.ts';
import { BLANK_MS, type Blank, type Sweeper, type SweepingHost } from '../../contract/sweeper.ts';
import { expiryIn, isJournal, JournalIndex } from '../../formats/journal.ts';
import { collect, isCode, list, listInBatches, readIfThere } from './disk.ts';
import { dropFence, dropUnusedFences, ownOrUnusedFences, takeEndedFence } from './fence.ts';
import type { KeyFiles } from './key-files.ts';
import { isName, pathOf } from './names.ts';
import type { RemovedKeys } from './removed-keys.ts';
import { keyAt } from './saved-keys.ts';
import { isJournalLine, parseFile, REMOVED, readLine } from './state-file.ts';

/** How many names it works on at the same time. Saves need the same four threads. */
const BATCH = 16;
const REST_PER_NAME_MS = 50;

const ignoreMissing = (error: unknown): undefined => {
  if (!isCode(error, 'ENOENT')) throw error;
};

/** The process that has opened the key since then compacts its file. */
const ignoreFenced = (error: unknown): undefined => {
  if (!(error instanceof FencedError)) throw error;
};

export class FilesSweep implements Sweeper {
  readonly usesTokens = true;
  readonly #keysAt: string;
  readonly #openAt: string;
  readonly #keyFiles: KeyFiles;
  readonly #removed: RemovedKeys;
  /** Nodes of one OS process may share the storage, and each sweeps its own keys. */
  readonly #rests = new WeakMap<SweepingHost, { readonly fromMs: number; readonly forMs: number }>();

  constructor(root: string, keyFiles: KeyFiles, removed: RemovedKeys) {
    this.#keysAt = join(root, 'keys');
    this.#openAt = join(root, 'open');
    this.#keyFiles = keyFiles;
    this.#removed = removed;
  }

  async *sweep(host: SweepingHost): AsyncGenerator<void> {
    const rest = this.#rests.get(host);
    if (rest !== undefined && Math.abs(host.nowMs() - rest.fromMs) < rest.forMs) return;
    let untilMs: Promise<number> | undefined;
    const slowestMs = (): Promise<number> => (untilMs ??= host.slowestClock().then(({ ms }) => ms));
    const steps = [
      [this.#keysAt, (entity: string, name: string) => this.#compact(host, slowestMs, entity, name)],
      [this.#openAt, (entity: string, name: string) => this.#dropBlank(host, entity, name)],
    ] as const;
    const failures: unknown[] = [];
    // One bad file must not keep the others from their turn. A key reports its own damage.
    const failed = (error: unknown): void => {
      if (!(error instanceof FencedError || error instanceof DamagedError)) failures[0] ??= error;
    };
    let count = 0;
    for (const [folder, step] of steps)
      for (const entity of (await list(folder)).filter(isName))
        for await (const names of listInBatches(join(folder, entity), BATCH)) {
          count += names.length;
          await Promise.all(names.filter(isName).map((name) => step(entity, name).catch(failed)));
          yield;
        }
    this.#rests.set(host, { fromMs: host.nowMs(), forMs: Math.min(count * REST_PER_NAME_MS, BLANK_MS) });
    this.#removed.sweepDaily();
    if (failures.length > 0) throw failures[0];
  }

  async release(blanks: readonly Blank[]): Promise<void> {
    await collect(blanks, ([key, token]) => this.#keyFiles.release(key, token).catch(ignoreFenced));
  }

  restore([, token]: Blank): Promise<void> {
    return this.#keyFiles.restore(token);
  }

  async #compact(
    host: SweepingHost,
    slowestMs: () => Promise<number>,
    entity: string,
    name: string,
  ): Promise<void> {
    const file = join(this.#keysAt, entity, name);
    if (!isJournalLine(await readLine(file))) return;
    const key = await keyAt(this.#keysAt, entity, name);
    if (key === undefined || host.holderOf(key) === undefined) return;
    const bytes = await readIfThere(file);
    const journal = bytes && parseFile(file, bytes).state;
    if (journal === undefined || !isJournal(journal)) return;
    const expiryMs = expiryIn(journal);
    const untilMs = expiryMs > host.nowMs() ? 0 : await slowestMs();
    if (expiryMs > untilMs) {
      if (!new JournalIndex(journal, false).hasOverwritten) return;
      const runs = host.holderOf(key)?.token !== undefined;
      if (runs && (await stat(file)).mtimeMs > host.nowMs() - BLANK_MS) return;
    }
    const fences = pathOf(this.#openAt, key);
    // A program that is not connected to this host may run the key.
    const ended = await ownOrUnusedFences(fences, host.nowMs() - BLANK_MS);
    // Asked after that look, so that none of those fences is of a process that starts here.
    const holder = host.holderOf(key);
    if (holder === undefined || ended === undefined) return;
    if (holder.token !== undefined) return await this.#keyFiles.compact(key, holder.token, untilMs);
    const own = await takeEndedFence(fences, ended);
    if (own === undefined) return;
    try {
      await this.#keyFiles.compact(key, await this.#keyFiles.tokenWith(key, own), untilMs);
    } finally {
      await dropFence(own);
    }
  }

  async #dropBlank(host: SweepingHost, entity: string, name: string): Promise<void> {
    const file = join(this.#keysAt, entity, name);
    const found = await stat(file).catch(ignoreMissing);
    if (found !== undefined && (found.size !== REMOVED.length || (await readLine(file)) !== REMOVED)) return;
    await dropUnusedFences(join(this.#openAt, entity, name), host.nowMs() - BLANK_MS);
  }
}
