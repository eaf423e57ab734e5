/**
 * Lets a backup notice a key that changes and changes back within one tick of the volume's clock. The new
 * file then has the bytes and the time of the copied one, and may also get its inode. No file system reuses
 * the inode of an open file, so a backup keeps recently saved files open.
 */
import { closeSync, statSync } from 'node:fs';
import { isJournalLine } from '../backends/files/state-file.ts';
import { hasStats, TICK_MS, type Version } from './key-file.ts';

/** Leaves enough file descriptors for the rest of the program. */
const MAX_FILES = 128;
/** The longest tick of a volume whose times have fractions of a second. */
const FINE_TICK_MS = 20;

export class HeldFiles {
  readonly #held: { readonly path: string; readonly descriptor: number; readonly version: Version }[] = [];
  readonly #limit: number;
  readonly #isLocal: boolean;
  /** How far a file server's clock is at least ahead of ours: no file has a time of the server's future. */
  #leadMs = Number.NEGATIVE_INFINITY;

  constructor(isLocal: boolean) {
    this.#isLocal = isLocal;
    // On Windows and on network volumes, an open file can hinder the save that replaces it.
    this.#limit = isLocal && globalThis.process.platform !== 'win32' ? MAX_FILES : 0;
  }

  /** Closes the file now or later. A version whose file must be closed too early counts as changed. */
  take(path: string, descriptor: number, version: Version): void {
    this.#leadMs = Math.max(this.#leadMs, version.ctimeMs - Date.now());
    if (this.#mayRecur(version, version.openedAtMs)) this.#held.push({ path, descriptor, version });
    else closeSync(descriptor);
    if (this.#held.length > this.#limit) this.#releaseOldest();
  }

  /** Whether a save at this time could look the same as this version. Each journal has a random id. */
  #mayRecur({ start, ctimeMs }: Version, atMs: number): boolean {
    const tickMs = ctimeMs % 1_000 === 0 ? TICK_MS : FINE_TICK_MS;
    const ageMs = this.#isLocal ? Math.abs(atMs - ctimeMs) : atMs + this.#leadMs - ctimeMs;
    return !isJournalLine(start) && ageMs < tickMs;
  }

  #releaseOldest(): void {
    const { path, descriptor, version } = this.#held.shift()!;
    try {
      version.isDoubtful =
        this.#mayRecur(version, Date.now()) || !hasStats(version, statSync(path, { throwIfNoEntry: false }));
    } finally {
      closeSync(descriptor);
    }
  }

  close(): void {
    for (const { descriptor } of this.#held.splice(0)) closeSync(descriptor);
  }
}
