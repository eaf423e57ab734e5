import { NameTakenError } from '../errors.ts';
import { checkLocalName } from './options.ts';
import type { Process } from './process.ts';
import { describePid } from './reasons.ts';

/** The local names of a node. A process may have several. */
export class Names {
  readonly #names = new Map<string, Process>();

  get(name: string): Process | undefined {
    return this.#names.get(name);
  }

  all(): string[] {
    return [...this.#names.keys()];
  }

  check(name: string): void {
    checkLocalName(name);
    const holder = this.#names.get(name);
    if (holder === undefined) return;
    throw new NameTakenError(name, `the name ${name} is taken by ${describePid(holder.pid)}`);
  }

  add(name: string, process: Process): void {
    const { extra } = process;
    extra.names ??= [];
    extra.names.push(name);
    this.#names.set(name, process);
  }

  remove(name: string): boolean {
    const process = this.#names.get(name);
    if (process === undefined) return false;
    this.#names.delete(name);
    process.extra.names = process.extra.names?.filter((other) => other !== name);
    return true;
  }

  removeAllOf(process: Process): void {
    const names = process.extras?.names;
    if (names !== undefined) for (const name of names) this.#names.delete(name);
  }
}
