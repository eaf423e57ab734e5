/** Remembers how the visible peers of a node have left, so that a dashboard can tell it later. */
import type { Clock } from '../platform/clock.ts';
import type { Connection } from './connection.ts';
import type { Ending } from './goodbye.ts';

const KEPT_MS = 86_400_000;
const KEPT_NODES = 100;

/**
 * - `silent`: it had stopped answering before its connection ended.
 * - `lost`: its connection has closed without a goodbye.
 * - `disconnected`: one of the two nodes has closed the connection on purpose.
 * - `gone`: nobody can tell, as for an Erlang node, which says no goodbye.
 */
export type Cause = Ending | 'silent' | 'lost' | 'disconnected' | 'gone';

export interface Departure {
  readonly name: string;
  readonly cause: Cause;
  /** In milliseconds since 1970. */
  readonly atMs: number;
  /** Whether there have since been as many nodes of its kind, Beamish or Erlang, as before it left. */
  readonly isReplaced: boolean;
}

interface Entry extends Omit<Departure, 'isReplaced'> {
  readonly isBeamish: boolean;
  /** How many nodes of its kind there were, including it. */
  size: number;
  isReplaced: boolean;
}

export class Departures {
  readonly #clock: Clock;
  /** Whether each node runs Beamish. */
  readonly #present = new Map<string, boolean>();
  readonly #entries = new Map<string, Entry>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Ignores a node that has joined already. */
  joined(name: string, isBeamish: boolean): void {
    if (this.#present.has(name)) return;
    this.#present.set(name, isBeamish);
    const size = this.#size(isBeamish);
    // A node that is back takes its own place, and not that of one that left while it was away.
    let isBack = false;
    for (const entry of this.#entries.values()) {
      if (entry.isBeamish === isBeamish && isBack) entry.size += 1;
      isBack ||= entry.name === name && !entry.isReplaced;
      entry.isReplaced ||= entry.name === name || (entry.isBeamish === isBeamish && entry.size <= size);
    }
  }

  /**
   * Ignores a node that has not joined.
   * @param cause - undefined if this departure need not be remembered
   */
  left(name: string, cause: Cause | undefined): void {
    const isBeamish = this.#present.get(name);
    if (isBeamish === undefined) return;
    const size = this.#size(isBeamish);
    this.#present.delete(name);
    this.#entries.delete(name);
    if (cause === undefined) return;
    this.#entries.set(name, { name, cause, atMs: this.#clock.wallMs(), isBeamish, size, isReplaced: false });
    if (this.#entries.size > KEPT_NODES) this.#entries.delete(this.#entries.keys().next().value!);
  }

  /** Returns the latest departure of each node in the last day, even if the node is back. */
  read(): readonly Departure[] {
    const sinceMs = this.#clock.wallMs() - KEPT_MS;
    return [...this.#entries.values()]
      .filter(({ atMs }) => atMs >= sinceMs)
      .map(({ name, cause, atMs, isReplaced }) => ({ name, cause, atMs, isReplaced }));
  }

  #size(isBeamish: boolean): number {
    return [...this.#present.values()].filter((one) => one === isBeamish).length;
  }
}

/** @param isSilent - whether the peer has missed its last heartbeats */
export function causeOf(connection: Connection, reason: string, isSilent: boolean): Cause {
  const { goodbye, ending, comesBack, isBeamish } = connection;
  if (goodbye === 'stopped') return ending;
  if (isSilent || reason === 'net_tick_timeout') return 'silent';
  if ((goodbye === 'disconnected' || reason === 'disconnect') && !comesBack) return 'disconnected';
  return isBeamish ? 'lost' : 'gone';
}
