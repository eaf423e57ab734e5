/** Notices that another OS process writes the database, if this SQLite loses commits then (`sharing.ts`). */
import { losesCommits } from './sharing.ts';

/** The connection of this thread that has written each file last. Connections of one thread do no harm. */
const lastWriters = new Map<string, symbol>();

export class OtherWriters {
  readonly #file: string;
  /** Undefined if this SQLite is safe. */
  #version: string | undefined;
  #connection = Symbol();
  #dataVersion: unknown;
  #hasWarned = false;

  constructor(file: string) {
    this.#file = file;
  }

  connected(version: string): void {
    this.#version = losesCommits(version) ? version : undefined;
    this.#connection = Symbol();
  }

  /**
   * Called in each transaction. Returns a warning, at most once. SQLite's `data_version` changes when another
   * connection has written.
   */
  writes(fileId: string, readDataVersion: () => unknown): string | undefined {
    if (this.#version === undefined) return undefined;
    const before = this.#dataVersion;
    this.#dataVersion = readDataVersion();
    const isShared = lastWriters.get(fileId) === this.#connection && this.#dataVersion !== before;
    lastWriters.set(fileId, this.#connection);
    if (!isShared || this.#hasWarned) return undefined;
    this.#hasWarned = true;
    return `another OS process writes ${this.#file} too, and SQLite ${this.#version} can lose commits then. Use a runtime with SQLite 3.51.3 or later, or let only one process use the file`;
  }
}
