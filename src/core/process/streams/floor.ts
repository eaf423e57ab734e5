/**
 * Keeps an untrusted reader, a browser, from reading a feed before the position that the method chose.
 *
 * A feed obeys any `from`, and goes back to its first event if it does not know the position. So the link
 * asks for no item until the feed has said where it stands, and a `Floor` has accepted that.
 *
 * A method that returns `since(feed.position)` chooses a later position each time it is called. A reader that
 * has followed it before may resume where it was, but not before the position of its first call. A method
 * that stores `feed.position` when a user joins looks the same in that call, but not in the next one. So
 * only a second call resumes.
 */
import type { FeedPosition } from '../../inbox.ts';
import { atom } from '../../term/atom.ts';
import { tuple } from '../../term/tuple.ts';

/** A position is `number@id`, or a plain number. */
export const POSITION = /^(\d{1,15})(?:@(\w*))?$/;

/**
 * `{resume, Position, First}`: only a reader of `since(feed.position)` takes it, and only if `First` is in
 * the history of its feed. Others report a lost history.
 */
export const RESUME = atom('resume');

/** Returns NaN for a malformed position. */
export const numberOf = (position: unknown): number =>
  typeof position === 'string' ? Number(POSITION.exec(position)?.[1]) : Number.NaN;

export class Floor {
  /** The position since which the reader has followed the feed without a gap. Undefined for other streams. */
  first: string | undefined;
  /** The position that the method chose in the latest call. */
  #chosen = '';
  /** The event number that the reader has asked for. */
  #asked = 0;
  #resumes = false;
  /** Whether the link must drop the stream of the last `request`, and call the method again. */
  needsSecondCall = false;

  /** @param first - must be proven, if the first call was made elsewhere */
  constructor(first: string | undefined) {
    this.first = first;
  }

  /**
   * Returns the content of the message `from`, or undefined if the stream begins where it stands.
   * @param chosen - the position in the handle
   */
  request(chosen: unknown, from: FeedPosition | undefined): unknown {
    if (Number.isNaN(numberOf(chosen))) return undefined;
    this.#chosen = chosen as string;
    this.first ??= this.#chosen;
    this.#asked = numberOf(from);
    this.#resumes = numberOf(this.first) <= this.#asked && this.#asked < numberOf(chosen);
    this.needsSecondCall = this.#resumes && !this.needsSecondCall;
    return this.#resumes ? tuple(RESUME, from, this.first) : from;
  }

  /** Checks the answer to `request`. Returns where to begin instead, and what the reader misses. */
  correction(position: unknown, missed: unknown): { from: number; missed: number } | undefined {
    const chosen = numberOf(this.#chosen);
    const isAccepted = this.#resumes ? missed === 0 : numberOf(position) >= chosen;
    if (!isAccepted || missed !== 0) this.first = this.#chosen;
    return isAccepted ? undefined : { from: chosen, missed: this.#asked < chosen ? chosen - this.#asked : 1 };
  }
}
