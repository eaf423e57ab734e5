import { plainText } from '../../core/plain-text.ts';
import type { Clock } from '../../core/platform/clock.ts';

/** One event of a simulation. */
export interface TimelineEvent {
  /** Virtual milliseconds since the start of the simulation. */
  readonly atMs: number;
  /** Name of the node, or `network`. */
  readonly node: string;
  /**
   * One word. For nodes and the network: `start`, `up`, `nodeup`, `nodedown`, `crash`, `partition`, `log`,
   * `connect`, `datagram`, … For programs: `call`, `call_failed`, `cast`, `save`, `task`, `request`,
   * `request_failed` and `output`.
   */
  readonly event: string;
  /** What happened, as text for people. */
  readonly detail: string;
  /** The other node, if the event is about two nodes. */
  readonly peer?: string;
}

/** When there are more events than this, half of them are dropped. */
const MAX_EVENTS = 200_000;

/** What programs do. Other events are about nodes, machines and the network. */
export const PROGRAM_EVENTS: ReadonlySet<string> = new Set([
  ...['call', 'call_failed', 'cast', 'save', 'task', 'request', 'request_failed', 'output'],
]);

/** Drops the oldest events, first those of programs, because there can be very many of them. */
export function dropOldest(events: readonly TimelineEvent[], count: number): TimelineEvent[] {
  let left = Math.max(0, count);
  const kept = events.filter(({ event }) => left === 0 || !PROGRAM_EVENTS.has(event) || left-- === 0);
  return left === 0 ? kept : kept.slice(left);
}

/**
 * All events of a simulation, in order. The same seed and the same program give the same timeline, so a test
 * can compare two timelines: `expect(run(7).timeline.toString()).toBe(run(7).timeline.toString())`.
 */
export class Timeline {
  /** Whether single datagrams and chunks of streams are recorded. */
  readonly traces: boolean;
  readonly #clock: Clock;
  readonly #listeners: ((event: TimelineEvent) => void)[] = [];
  #events: TimelineEvent[] = [];
  #dropped = 0;

  constructor(clock: Clock, options: { readonly traces?: boolean } = {}) {
    this.#clock = clock;
    this.traces = options.traces ?? false;
  }

  /**
   * The events, from the oldest to the newest. Above 200,000 events, half are dropped: the oldest ones of
   * programs, then others.
   */
  get events(): readonly TimelineEvent[] {
    return this.#events;
  }

  /** Adds an event at the current virtual time. Tests may add their own. */
  record(node: string, event: string, detail = '', peer?: string): void {
    const atMs = this.#clock.nowMs();
    const entry: TimelineEvent =
      peer === undefined ? { atMs, node, event, detail } : { atMs, node, event, detail, peer };
    this.#events.push(entry);
    if (this.#events.length > MAX_EVENTS) {
      const drop = MAX_EVENTS / 2;
      this.#events = dropOldest(this.#events, drop);
      this.#dropped += drop;
    }
    for (const listener of this.#listeners) listener(entry);
  }

  /** Like `record`, but only if `traces` is on. */
  trace(node: string, event: string, detail: () => string): void {
    if (this.traces) this.record(node, event, detail());
  }

  /** Calls `listener` with every further event. */
  onEvent(listener: (event: TimelineEvent) => void): void {
    this.#listeners.push(listener);
  }

  /** Returns one line for each event. @param last - only this many, from the end */
  toString(last = Number.POSITIVE_INFINITY): string {
    const shown = last < this.#events.length ? this.#events.slice(-last) : this.#events;
    const hidden = this.#dropped + this.#events.length - shown.length;
    return [...(hidden > 0 ? [`… ${hidden} earlier events`] : []), ...eventLines(shown)].join('\n');
  }
}

export function eventLines(events: readonly TimelineEvent[]): string[] {
  const width = events.reduce((widest, { node }) => Math.max(widest, node.length), 0);
  return events.map(
    ({ atMs, node, event, detail }) =>
      `${(atMs / 1_000).toFixed(3).padStart(11)} s  ${node.padEnd(width)}  ${event}${detail === '' ? '' : ` ${plainText(detail)}`}`,
  );
}
