import type { Pid } from './identifiers.ts';

/** One list for each process, such as its global names. A list can contain the same thing several times. */
export class ByPid<T> {
  readonly #lists = new Map<Pid, T[]>();

  /** Returns whether the list was empty before. */
  add(pid: Pid, thing: T): boolean {
    const list = this.#lists.get(pid);
    if (list === undefined) this.#lists.set(pid, [thing]);
    else list.push(thing);
    return list === undefined;
  }

  /** Returns whether the list has become empty. */
  remove(pid: Pid, thing: T): boolean {
    const list = this.#lists.get(pid);
    const index = list?.lastIndexOf(thing) ?? -1;
    if (list === undefined || index < 0) return false;
    list.splice(index, 1);
    return list.length === 0 && this.#lists.delete(pid);
  }

  of(pid: Pid): readonly T[] {
    return this.#lists.get(pid) ?? [];
  }

  delete(pid: Pid): void {
    this.#lists.delete(pid);
  }

  pids(): IterableIterator<Pid> {
    return this.#lists.keys();
  }
}
