import type { Pid } from '../../term/identifiers.ts';

/** The members of one group on one node. A process can be a member several times. */
export class Members {
  size = 0;
  readonly #counts = new Map<Pid, number>();

  add(pid: Pid): void {
    this.size += 1;
    this.#counts.set(pid, (this.#counts.get(pid) ?? 0) + 1);
  }

  /** Returns false if the process is not a member. */
  remove(pid: Pid): boolean {
    const count = this.#counts.get(pid);
    if (count === undefined) return false;
    this.size -= 1;
    if (count === 1) this.#counts.delete(pid);
    else this.#counts.set(pid, count - 1);
    return true;
  }

  toArray(): Pid[] {
    const list: Pid[] = [];
    for (const [pid, count] of this.#counts) for (let i = 0; i < count; i++) list.push(pid);
    return list;
  }
}
