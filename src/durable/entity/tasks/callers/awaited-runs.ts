/**
 * Tells the host whether a client waits for a run of this key. Before a move, the host pauses the steps of
 * keys for which nobody waits (`mayBeginSteps` in `../tasks.ts`).
 *
 * A client may wait *here*, by reading a stream, or *above*: for an ancestor of a child that runs here. Each
 * `call()` tells its child until when a client above counts as waiting. That time is stored with the child's
 * run, perhaps on another node, so all times here are on the wall clock.
 */
import type { StoredCaller } from '../../../storage/formats/stored-sends.ts';
import type { KeyParts } from '../../state/index.ts';
import { recipientOf } from '../run/outcome.ts';
import type { ResultStreams } from './result-streams.ts';

/** After a move, a client who waits has found the key's new process within this time. */
const FOLLOW_MS = 2_000;
/**
 * A child does not learn when the client above it leaves. So the child counts as awaited only for this time.
 * Otherwise a child that runs for hours would begin steps during each drain, and repeat the last one.
 */
const AWAITED_MS = 60_000;

export class AwaitedRuns {
  readonly #parts: KeyParts;
  readonly #streams: ResultStreams;
  /** By call id, for the children that are open or queued: until when a client above counts as waiting. */
  readonly #awaitedAbove = new Map<string, number>();
  readonly #createdMs: number;
  /** Whether a client has started a run that this process knows. */
  #hadClient = false;

  constructor(parts: KeyParts, streams: ResultStreams) {
    this.#parts = parts;
    this.#streams = streams;
    this.#createdMs = parts.nowMs;
  }

  add(caller: StoredCaller): void {
    const untilMs = caller.parent?.awaitedUntilMs;
    if (untilMs !== undefined) this.#awaitedAbove.set(caller.ticket, untilMs);
    this.#hadClient ||= recipientOf(caller) === 'client';
  }

  delete(callId: string): void {
    this.#awaitedAbove.delete(callId);
  }

  /** Whether a client waits here or above. */
  get isAnyWaiting(): boolean {
    return this.#streams.hasClient || this.#awaitedAboveMs > this.#parts.nowMs;
  }

  /** How long the latest client has waited for this process. 0 if a client above may have come just now. */
  get waitedMs(): number {
    const { nowMs } = this.#parts;
    return this.#awaitedAboveMs > nowMs ? 0 : nowMs - this.#streams.followedMs;
  }

  /** Until when any client above counts as waiting, or 0. */
  get #awaitedAboveMs(): number {
    let lastMs = 0;
    for (const [callId, untilMs] of this.#awaitedAbove)
      if (untilMs <= this.#parts.nowMs) this.#awaitedAbove.delete(callId);
      else lastMs = Math.max(lastMs, untilMs);
    return lastMs;
  }

  /** For a `call()` that a run of this key makes now: until when its child counts as awaited, if at all. */
  awaitedUntilMs(): number | undefined {
    const { nowMs, life } = this.#parts;
    // In the first moments of a process, a client may still have to follow the key's move.
    const mayFollow = this.#hadClient && nowMs - this.#createdMs < FOLLOW_MS;
    // `holdsShard`: a caller waits for a deferred reply or reads a stream, which this run may feed.
    const isAwaitedHere = life.holdsShard || this.#streams.hasClient || mayFollow;
    // A client of this key starts a new period. Otherwise the child inherits what is left of the one above.
    const untilMs = isAwaitedHere ? nowMs + AWAITED_MS : this.#awaitedAboveMs;
    return untilMs > nowMs ? untilMs : undefined;
  }
}
