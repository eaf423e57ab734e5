import { ByPid } from '../../term/by-pid.ts';
import type { Pid } from '../../term/identifiers.ts';
import { TermMap } from '../../term/term-map.ts';
import type { Actions } from './actions.ts';
import type { Authority, LockTable } from './locks.ts';
import type { ExternalName, NameEntry, NameOp } from './messages.ts';

/**
 * This node's copy of all global names. Lookups read it directly, and only the name server changes it,
 * through `NameWriter`. The table stays when the name server ends, so the next name server finds the names of
 * this node's processes.
 */
export class NameTable {
  readonly #names = new TermMap<NameEntry>();
  readonly #byPid = new ByPid<NameEntry>();
  readonly external = new TermMap<ExternalName>();

  get size(): number {
    return this.#names.size;
  }

  get(name: unknown): NameEntry | undefined {
    return this.#names.get(name);
  }

  all(): IterableIterator<NameEntry> {
    return this.#names.values();
  }

  of(pid: Pid): readonly NameEntry[] {
    return this.#byPid.of(pid);
  }

  /** The name must be free. */
  add(entry: NameEntry): void {
    this.#names.set(entry.name, entry);
    this.#byPid.add(entry.pid, entry);
  }

  delete(name: unknown): NameEntry | undefined {
    const entry = this.#names.get(name);
    if (entry === undefined) return undefined;
    this.#names.delete(name);
    this.external.delete(name);
    this.#byPid.remove(entry.pid, entry);
    return entry;
  }
}

/**
 * Changes the table, and reports the changes. A process gets a name only while the lock for this change is
 * set. Processes with names are monitored.
 */
export class NameWriter {
  readonly #table: NameTable;
  readonly #locks: LockTable;
  readonly #actions: Actions;
  readonly #isCutOff: (node: string) => boolean;

  /** @param isCutOff - the processes of such a node get no names, because nothing would report their end */
  constructor(table: NameTable, locks: LockTable, actions: Actions, isCutOff = (_node: string) => false) {
    this.#isCutOff = isCutOff;
    this.#table = table;
    this.#locks = locks;
    this.#actions = actions;
  }

  /**
   * Gives the name to `pid` and takes it from any other process. If the lock for this change is no longer
   * set, no process gets the name, as in OTP. But if `pid` has the name already, it keeps the name.
   */
  insert(name: unknown, pid: Pid, resolver: unknown, by: Authority): void {
    const isNew = this.#table.get(name)?.pid !== pid;
    if (isNew) {
      this.delete(name);
      if (!this.#locks.covers(by) || this.#isCutOff(pid.node)) return;
      this.#actions.monitor(pid);
      this.#actions.add({ type: 'registered', name, pid });
    }
    // The entry is replaced even if only its resolver has changed.
    const sinceMs = this.#table.delete(name)?.sinceMs;
    this.#table.add({ name, pid, resolver, sinceMs });
  }

  /** @param isLost - whether the process may still have the name */
  delete(name: unknown, isLost = false): void {
    const entry = this.#table.delete(name);
    if (entry === undefined) return;
    this.#actions.demonitor(entry.pid);
    this.#actions.add({ type: 'unregistered', name: entry.name, pid: entry.pid, ...(isLost && { isLost }) });
  }

  deleteOf(pid: Pid, isLost = false): void {
    for (const { name } of [...this.#table.of(pid)]) this.delete(name, isLost);
  }

  /**
   * Deletes the names of all processes of a node that is no longer a member. The monitors on its processes
   * are not enough, because they may report late. If the node has joined again before that, a late report
   * would delete names that are valid again.
   */
  deleteOfNode(node: string): void {
    for (const { name, pid } of [...this.#table.all()]) if (pid.node === node) this.delete(name, true);
  }

  apply(ops: readonly NameOp[], external: readonly ExternalName[], by: Authority): void {
    for (const { name, insert } of ops)
      if (insert !== undefined) this.insert(name, insert.pid, insert.resolver, by);
    for (const { name, insert } of ops) if (insert === undefined) this.delete(name);
    for (const entry of external)
      if (this.#table.get(entry.elements[0])?.pid === entry.elements[1])
        this.#table.external.set(entry.elements[0], entry);
  }
}
