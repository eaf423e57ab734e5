/** A set that is also a queue. It keeps one iterator: a new one would pass all deleted entries again. */

export class Line<T> {
  /** Undefined until the first `add`, because most lines of a run stay empty. */
  #entries: Set<T> | undefined;
  /** Never advance this while the set is empty: an iterator that has ended stays so. */
  #next: Iterator<T> | undefined;

  get size(): number {
    return this.#entries?.size ?? 0;
  }

  has(entry: T): boolean {
    return this.#entries?.has(entry) === true;
  }

  /** An entry that is in the line keeps its place. */
  add(entry: T): void {
    this.#entries ??= new Set();
    this.#entries.add(entry);
  }

  delete(entry: T): boolean {
    return this.#entries?.delete(entry) === true;
  }

  shift(): T | undefined {
    if (!this.#entries?.size) return undefined;
    this.#next ??= this.#entries.values();
    const entry: T = this.#next.next().value;
    this.#entries.delete(entry);
    return entry;
  }
}
