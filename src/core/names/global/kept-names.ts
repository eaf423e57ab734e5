/**
 * The names of the nodes that this node has lost, and that may still run. OTP's protocol deletes these names
 * from the table at once. The program goes on seeing them, so a broken connection starts no standby.
 *
 * All changes of the table pass through this class on their way to the program.
 */
import type { Pid } from '../../term/identifiers.ts';
import { TermMap } from '../../term/term-map.ts';
import type { NameTable } from './names.ts';

interface NameListener {
  registered(name: unknown, pid: Pid): void;
  unregistered(name: unknown, pid: Pid): void;
}

export interface Named {
  readonly name: unknown;
  readonly pid: Pid;
}

export class KeptNames {
  readonly #table: NameTable;
  readonly #listener: NameListener;
  /** None of them is in the table. */
  readonly #kept = new TermMap<Named>();
  /** The nodes that may have kept names. */
  readonly nodes = new Set<string>();

  constructor(table: NameTable, listener: NameListener) {
    this.#table = table;
    this.#listener = listener;
  }

  whereis(name: unknown): Pid | undefined {
    return (this.#table.get(name) ?? (this.#kept.size > 0 ? this.#kept.get(name) : undefined))?.pid;
  }

  names(): unknown[] {
    return [...this.#table.all(), ...this.#kept.values()].map(({ name }) => name);
  }

  /** The table has got the name. */
  registered(name: unknown, pid: Pid): void {
    const kept = this.#kept.size > 0 ? this.#kept.get(name) : undefined;
    if (kept?.pid === pid) this.#kept.delete(name);
    else {
      if (kept !== undefined) this.#delete(kept);
      this.#listener.registered(name, pid);
    }
  }

  /** The table has lost the name. @param isKept - whether only the node of the process is lost */
  unregistered(name: unknown, pid: Pid, isKept: boolean): void {
    if (isKept) this.#keep({ name, pid });
    else this.#listener.unregistered(name, pid);
  }

  /** @param names - all names of the node's processes, as another node has told them */
  replace(node: string, names: readonly Named[]): void {
    const told = new TermMap<Pid>();
    for (const { name, pid } of names) told.set(name, pid);
    for (const one of [...this.#kept.values()])
      if (one.pid.node === node && told.get(one.name) !== one.pid) this.#delete(one);
    for (const one of names) {
      if (this.whereis(one.name) !== undefined) continue;
      this.#keep(one);
      this.#listener.registered(one.name, one.pid);
    }
  }

  drop(node: string): void {
    this.nodes.delete(node);
    this.replace(node, []);
  }

  #keep(named: Named): void {
    this.#kept.set(named.name, named);
    this.nodes.add(named.pid.node);
  }

  #delete({ name, pid }: Named): void {
    this.#kept.delete(name);
    this.#listener.unregistered(name, pid);
  }
}
