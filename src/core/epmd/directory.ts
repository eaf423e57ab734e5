import { type DumpEntry, LOWEST_CREATION, type Registration } from './messages.ts';

export const MAX_REGISTRATIONS = 4096;
/** OTP's port mapper has the same limit. */
export const MAX_UNUSED_NAMES = 1000;
/** Nodes that know only version 5 of the distribution protocol get the creations 1, 2, 3, 1, ... */
const SHORT_CREATIONS = 3;

interface Entry {
  readonly registration: Registration;
  readonly connection: number;
  readonly creation: number;
}

/**
 * The names that the embedded port mapper holds.
 *
 * Each registration gets a creation. A name that is registered again gets the next number. A new name gets a
 * random number. OTP begins with the time in seconds instead. Here that could give the same number twice,
 * because another node may start the next port mapper within the same second.
 */
export class Directory {
  readonly #byName = new Map<string, Entry>();
  readonly #byConnection = new Map<number, string>();
  /** Names that no node uses now, with their last creation. The oldest comes first. */
  readonly #unused = new Map<string, Entry>();
  readonly #randomU32: () => number;

  constructor(randomU32: () => number) {
    this.#randomU32 = randomU32;
  }

  get size(): number {
    return this.#byName.size;
  }

  find(name: string): Registration | undefined {
    return this.#byName.get(name)?.registration;
  }

  /**
   * @param given - the creation of a node that has one already
   * @returns the creation, or undefined if the name is taken or too many names are registered
   */
  register(connection: number, registration: Registration, given?: number): number | undefined {
    const { name } = registration;
    if (this.#byName.has(name) || this.#byName.size >= MAX_REGISTRATIONS) return undefined;
    const last = this.#unused.get(name)?.creation;
    const next = given ?? (last === undefined ? this.#randomU32() : last + 1);
    const creation = Math.max(next >>> 0, LOWEST_CREATION);
    this.#unused.delete(name);
    this.#byName.set(name, { registration, connection, creation });
    this.#byConnection.set(connection, name);
    return registration.highestVersion > 5 ? creation : (creation % SHORT_CREATIONS) + 1;
  }

  unregister(connection: number): string | undefined {
    const name = this.#byConnection.get(connection);
    if (name === undefined) return undefined;
    const entry = this.#byName.get(name);
    this.#byConnection.delete(connection);
    this.#byName.delete(name);
    if (entry !== undefined) this.#unused.set(name, entry);
    const [oldest] = this.#unused.keys();
    if (this.#unused.size > MAX_UNUSED_NAMES && oldest !== undefined) this.#unused.delete(oldest);
    return name;
  }

  /** In the same order as OTP's port mapper. */
  registrations(): Registration[] {
    return [...this.#byName.values()].reverse().map((entry) => entry.registration);
  }

  dump(): DumpEntry[] {
    const line = ({ registration, connection }: Entry, isActive: boolean): DumpEntry => ({
      name: registration.name,
      port: registration.port,
      connection,
      isActive,
    });
    return [
      ...[...this.#byName.values()].reverse().map((entry) => line(entry, true)),
      ...[...this.#unused.values()].map((entry) => line(entry, false)),
    ];
  }
}
