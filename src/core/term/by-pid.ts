import type { Pid } from './identifiers.ts';

/**
 * One list for each process, such as its global names. A list can contain the same thing several times.
 * A thing must not be an array.
 */
export class ByPid<T extends object> {
  /** Most lists have one thing. That needs no array, which would take as much memory as the thing. */
  readonly #lists = new Map<Pid, T | T[]>();

  /** Returns whether the list was empty before. */
  add(pid: Pid, thing: T): boolean {
    const list = this.#lists.get(pid);
    if (Array.isArray(list)) list.push(thing);
    else this.#lists.set(pid, list === undefined ? thing : [list, thing]);
    return list === undefined;
  }

  /** Returns whether the list has become empty. */
  remove(pid: Pid, thing: T): boolean {
    const list = this.of(pid) as T[];
    const index = list.lastIndexOf(thing);
    if (index < 0) return false;
    list.splice(index, 1);
    return list.length === 0 && this.#lists.delete(pid);
  }

  of(pid: Pid): readonly T[] {
    const list = this.#lists.get(pid) ?? [];
    return Array.isArray(list) ? list : [list];
  }

  delete(pid: Pid): void {
    this.#lists.delete(pid);
  }

  pids(): IterableIterator<Pid> {
    return this.#lists.keys();
  }
}
