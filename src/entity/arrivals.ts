/**
 * The states that other hosts will send for keys that have moved to this host. A call to such a key waits
 * until its state is here.
 *
 * A host that has not got our answer to a move in time keeps the key, and sends no state. So this host asks
 * for states that are late.
 */
import type { Clock } from '../platform/clock.ts';
import type { Envelope } from './key/envelope.ts';

/** `runs`: the other host runs the key, but not for us. */
export type Sending = 'sends' | 'runs' | 'none';

/** Longer than the other host waits for our answer. */
const LATE_MS = 3_000;

interface Arrival {
  readonly from: string;
  readonly sinceMs: number;
  readonly resolve: (envelope: Envelope | undefined) => void;
  readonly promise: Promise<Envelope | undefined>;
  /**
   * Whether the other host has said once that it sends no state. The state may have been under way, so it is
   * asked twice.
   */
  isDoubtful: boolean;
}

export class Arrivals {
  readonly #clock: Clock;
  readonly #ask: (from: string, keys: readonly string[]) => Promise<readonly Sending[]>;
  readonly #byKey = new Map<string, Arrival>();
  #isAsking = false;

  /** @param ask - returns for each key whether the other host will send its state */
  constructor(clock: Clock, ask: (from: string, keys: readonly string[]) => Promise<readonly Sending[]>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  /** Replaces an earlier expectation, which resolves with undefined. */
  expect(from: string, key: string): Promise<Envelope | undefined> {
    let resolve!: Arrival['resolve'];
    const promise = new Promise<Envelope | undefined>((settle) => {
      resolve = settle;
    });
    this.#byKey.get(key)?.resolve(undefined);
    const sinceMs = this.#clock.nowMs();
    this.#byKey.set(key, { from, sinceMs, resolve, promise, isDoubtful: false });
    return promise;
  }

  get(key: string): Promise<Envelope | undefined> | undefined {
    return this.#byKey.get(key)?.promise;
  }

  /**
   * @returns false if no state is expected for the key. A state of another host than the expected one comes
   * too late: the key has moved again
   */
  arrived(from: string, key: string, envelope: Envelope | undefined): boolean {
    const arrival = this.#byKey.get(key);
    if (arrival?.from !== from) return arrival !== undefined;
    this.#byKey.delete(key);
    arrival.resolve(envelope);
    return true;
  }

  /** The connection to a node is lost before it has sent all states. Returns the keys of these states. */
  lost(node: string): string[] {
    const keys = [...this.#byKey].flatMap(([key, { from }]) => (from === node ? [key] : []));
    for (const key of keys) this.arrived(node, key, undefined);
    return keys;
  }

  /**
   * Called once a second. @param isLeaving - whether our process of the key ends anyway as soon as it has the
   * other state
   */
  async checkLate(isLeaving: (key: string) => boolean): Promise<void> {
    if (this.#isAsking || this.#byKey.size === 0) return;
    const late = new Map<string, (readonly [string, Arrival])[]>();
    for (const [key, arrival] of this.#byKey) {
      if (this.#clock.nowMs() - arrival.sinceMs < LATE_MS) continue;
      late.set(arrival.from, [...(late.get(arrival.from) ?? []), [key, arrival]]);
    }
    this.#isAsking = true;
    await Promise.all(Array.from(late, ([from, arrivals]) => this.#check(from, arrivals, isLeaving)));
    this.#isAsking = false;
  }

  async #check(
    from: string,
    arrivals: readonly (readonly [string, Arrival])[],
    isLeaving: (key: string) => boolean,
  ): Promise<void> {
    // Hosts of earlier releases cannot answer.
    const answers = await this.#ask(
      from,
      arrivals.map(([key]) => key),
    ).catch(() => []);
    for (const [index, [key, arrival]] of arrivals.entries()) {
      const answer = answers[index] ?? 'sends';
      // As long as the other host runs the key, a process of ours must not begin without that state.
      const isUseless = answer === 'none' || (answer === 'runs' && isLeaving(key));
      if (isUseless && arrival.isDoubtful && this.#byKey.get(key) === arrival)
        this.arrived(from, key, undefined);
      arrival.isDoubtful = isUseless;
    }
  }
}
