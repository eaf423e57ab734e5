/**
 * A set that is also a queue. A new iterator for each `shift` would pass all deleted entries again, so this
 * keeps one.
 */
export class Line<T> {
  readonly #entries = new Set<T>();
  /** Never advance this while the set is empty: an iterator that has ended stays so. */
  readonly #next = this.#entries.values();

  get size(): number {
    return this.#entries.size;
  }

  has(entry: T): boolean {
    return this.#entries.has(entry);
  }

  /** An entry that is in the line keeps its place. */
  add(entry: T): void {
    this.#entries.add(entry);
  }

  delete(entry: T): boolean {
    return this.#entries.delete(entry);
  }

  shift(): T | undefined {
    if (this.#entries.size === 0) return undefined;
    const entry = this.#next.next().value!;
    this.#entries.delete(entry);
    return entry;
  }
}
