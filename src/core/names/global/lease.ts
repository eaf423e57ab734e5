/**
 * Decides whether a lock still counts as held. It does no I/O and reads no clock: `held-lock.ts` asks the
 * voters again and again, and passes their answers.
 *
 * The voters keep the lock of a silent holder for `netTickTime`. The lease is shorter, so the holder learns
 * of the loss before another one can get the lock.
 */
import { isMajority } from '../../cluster/index.ts';

export class Lease {
  readonly #lastsMs: number;
  /** For each voter, when the last question was sent that it has confirmed. */
  readonly #confirmedMs = new Map<string, number>();
  /** The nodes whose last answer was a refusal, with the holder that they have named, and since when. */
  readonly #refusals = new Map<string, { readonly holder: unknown; readonly sinceMs: number }>();
  /** When the questions were sent that a majority has confirmed last. */
  #renewedMs: number;

  constructor(askedMs: number, lastsMs: number) {
    this.#renewedMs = askedMs;
    this.#lastsMs = lastsMs;
  }

  /** The lease has expired if this is not positive. */
  leftMs(nowMs: number): number {
    return this.#renewedMs + this.#lastsMs - nowMs;
  }

  confirmed(node: string, askedMs: number, voters: readonly string[]): void {
    this.#refusals.delete(node);
    this.#confirmedMs.set(node, askedMs);
    const since = (ms: number): string[] => voters.filter((one) => (this.#confirmedMs.get(one) ?? -1) >= ms);
    for (const ms of this.#confirmedMs.values())
      if (ms > this.#renewedMs && isMajority(since(ms), voters)) this.#renewedMs = ms;
  }

  /** Without other nodes, nobody can take the lock. */
  alone(nowMs: number): void {
    this.#renewedMs = nowMs;
  }

  /**
   * Returns for how many ms the node has refused in favour of this holder. A short refusal proves no rival:
   * each attempt of a waiting requester has the lock on some nodes for a moment, with a new holder.
   */
  refused(node: string, askedMs: number, holder?: unknown): number {
    const last = this.#refusals.get(node);
    const sinceMs = last !== undefined && last.holder === holder ? last.sinceMs : askedMs;
    this.#refusals.set(node, { holder, sinceMs });
    return askedMs - sinceMs;
  }

  forget(node: string): void {
    this.#confirmedMs.delete(node);
    this.#refusals.delete(node);
  }
}
