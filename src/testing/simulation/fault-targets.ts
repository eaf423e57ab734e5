/**
 * The names that faults were given. A fault may come before its node starts, so a misspelled name shows only
 * at the end of the simulation.
 */
import process from 'node:process';
import { OptionsError } from '../../core/errors.ts';
import { hostOf } from '../../core/node-name.ts';
import { fullName } from './machine.ts';
import type { SimNetwork } from './network.ts';

export class FaultTargets {
  readonly #started: ReadonlyMap<string, unknown>;
  readonly #network: SimNetwork;
  readonly #allowed = new Set<string>();

  /** @param started - the nodes and programs that were ever started, by name */
  constructor(started: ReadonlyMap<string, unknown>, network: SimNetwork) {
    this.#network = network;
    this.#started = started;
  }

  /** Returns the full name. @throws OptionsError for a part of a started node's name */
  resolve(given: string): string {
    const name = fullName(given);
    if (name === given || this.#started.has(name)) return name;
    const isHost = (one: string): boolean => given.includes('.') && hostOf(one) === given;
    const meant = [...this.#started.keys()].find((one) => one.startsWith(`${given}@`) || isHost(one));
    if (meant === undefined) return name;
    throw new OptionsError('name', `${given} means ${name}, which was never started. Write ${meant}`);
  }

  /** As `resolve`, for a name that gets a fault. */
  add(given: string): string {
    const name = this.resolve(given);
    this.#network.faulted.add(name);
    return name;
  }

  /** For something that has links and never starts, such as the database of `explore`. */
  allow(name: string): void {
    this.#allowed.add(name);
  }

  /** It does not throw, because that would hide the error of a test that has failed before a start. */
  warnOfUnknown(): void {
    const { seed, faulted, machines } = this.#network;
    // `simEnv` starts processes that the cluster does not know.
    const processes = machines.flatMap((machine) => machine.processes.map(({ name }) => name));
    const known = new Set([...this.#started.keys(), ...this.#allowed, ...processes]);
    const unknown = [...faulted].filter((name) => !known.has(name));
    faulted.clear();
    if (unknown.length === 0) return;
    process.stderr.write(
      `In the simulation with seed ${seed}, the faults of ${unknown.join(', ')} had no effect, because no such node has started. Check the spelling, and give cluster.network one full name for each side. Started: ${[...this.#started.keys()].join(', ') || 'none'} [SIM_FAULT_TARGET_UNKNOWN]\n`,
    );
  }
}
