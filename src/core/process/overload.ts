/**
 * Load shedding. With more calls than a process can handle, each call reaches the head of the mailbox just
 * before its timeout. It runs, and its caller has given up before it ends: full load, and no answer.
 *
 * Nothing is refused until that has happened once, to a call that needed less than half of its timeout. From
 * then on, a waiting call is refused at its turn if too little of its time is left, so that the next one can
 * succeed. This ends after one timeout without a refusal. No estimate is made when a call arrives, because a
 * burst of quick calls would be refused after one slow call.
 */
import { atom } from '../term/atom.ts';

/** The reason of a refusal. The caller gets a `CallTimeoutError`. */
export const OVERLOADED = atom('overloaded');

/** When the caller gives up, on the clock of this node. */
export interface Deadline {
  readonly deadlineMs: number;
  /** The whole time of the call. */
  readonly timeoutMs: number;
}

/** What a call carries to another node. */
export type Remaining = readonly [leftMs: number, timeoutMs: number];

/** Longer times, above 24 days, count as no deadline. */
const MAX_MS = 2 ** 31 - 1;
/** The same for `deadlineAfter`. It bounds how long one call can shape the refusals of others. */
const MAX_FOREIGN_MS = 300_000;
/** A call that has its turn sooner has not waited. */
const WAITED_MS = 1;
/** The line in the header of a call that has a trace or a context. */
const LINE = /^beamish-time:(\d{1,10})\/(\d{1,10})$/m;

export function remaining({ deadlineMs, timeoutMs }: Deadline, nowMs: number): Remaining | undefined {
  return timeoutMs > MAX_MS ? undefined : [Math.max(0, Math.round(deadlineMs - nowMs)), Math.ceil(timeoutMs)];
}

/**
 * The deadline of a browser or an Elixir caller. Its whole time counts from its arrival, so it cannot pretend
 * to have waited. Only a real queue starts the refusals, and they last no longer than that call has waited.
 */
export function deadlineAfter(leftMs: unknown, nowMs: number): Deadline | undefined {
  if (typeof leftMs !== 'number' || !(leftMs >= 1 && leftMs <= MAX_FOREIGN_MS)) return undefined;
  return { deadlineMs: nowMs + leftMs, timeoutMs: leftMs };
}

export const toLine = ([leftMs, timeoutMs]: Remaining): string => `beamish-time:${leftMs}/${timeoutMs}`;

export function remainingIn(header: string): Remaining | undefined {
  const found = LINE.exec(header);
  return found === null ? undefined : [Number(found[1]), Number(found[2])];
}

/** Only such a call can start the refusals, so the others need no exact time. */
export const isLate = ({ deadlineMs, timeoutMs }: Deadline, nowMs: number): boolean =>
  deadlineMs - nowMs < timeoutMs / 2;

/** The state of one process. */
export class Overload {
  /** Until then, calls can be refused. */
  untilMs = Number.NEGATIVE_INFINITY;
  /** The duration of the last call that ran and timed out. */
  #missedMs = 0;
  /**
   * At first that duration. After one timeout it follows the longest recent call, if that is shorter.
   * Otherwise one slow call would make an idle process refuse quick ones for ever, because each refusal
   * renews `untilMs`.
   */
  #neededMs = 0;
  #neededUntilMs = 0;

  refuses({ deadlineMs, timeoutMs }: Deadline, nowMs: number): boolean {
    const leftMs = deadlineMs - nowMs;
    const hasWaited = timeoutMs - leftMs > WAITED_MS;
    if (nowMs >= this.untilMs || !hasWaited || leftMs >= Math.max(timeoutMs / 10, 2 * this.#neededMs))
      return false;
    // A call with a short timeout must not end the refusals that protect the others.
    this.untilMs = Math.max(this.untilMs, nowMs + timeoutMs);
    return true;
  }

  ran({ deadlineMs, timeoutMs }: Deadline, startMs: number, endMs: number): void {
    const tookMs = endMs - startMs;
    const isMiss = endMs >= deadlineMs && tookMs < timeoutMs / 2;
    if (isMiss) {
      this.untilMs = Math.max(this.untilMs, endMs + timeoutMs);
      this.#missedMs = tookMs;
    } else if (tookMs < this.#neededMs && endMs < this.#neededUntilMs) return;
    this.#neededMs = Math.min(tookMs, this.#missedMs);
    this.#neededUntilMs = endMs + timeoutMs;
  }
}
