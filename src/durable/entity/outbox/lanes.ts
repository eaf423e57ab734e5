/**
 * Keeps the order of an outbox's messages to each receiver. Messages are named by their numbers, which rise.
 *
 * The sends to one receiver form a *lane*, and only the first send of a lane may be attempted. A system
 * message waits for the sends with lower numbers. But once the first send has failed, system messages pass
 * it, because a task would otherwise wait as long as that send is stuck.
 * No undo restores the lanes, so change them only during a commit, or in a handler that cannot throw.
 */
import type { StoredSend } from '../../storage/formats/stored-sends.ts';

interface Lane {
  readonly sends: Set<number>;
  /** The system messages that wait for a send. */
  readonly held: number[];
}

/** Only a send has an idempotency key. */
export const isSend = (message: StoredSend): boolean => message.id !== undefined;

const firstOf = (numbers: Set<number>): number | undefined => numbers.values().next().value;

export class Lanes {
  /** By receiver. A receiver without sends has no lane. */
  readonly #lanes = new Map<string, Lane>();
  readonly #messages: ReadonlyMap<number, StoredSend>;
  readonly #release: (number: number) => void;

  /** @param release - called once for each message, when that message waits for no other one */
  constructor(messages: ReadonlyMap<number, StoredSend>, release: (number: number) => void) {
    this.#messages = messages;
    this.#release = release;
  }

  countSends(to: string): number {
    return this.#lanes.get(to)?.sends.size ?? 0;
  }

  firstSend(to: string): number | undefined {
    const lane = this.#lanes.get(to);
    return lane && firstOf(lane.sends);
  }

  firstSends(to: string, count: number): number[] {
    return this.#lanes.get(to)?.sends.values().take(count).toArray() ?? [];
  }

  /** Put the message into `messages` first. Add the sends to one receiver in the order of their numbers. */
  add(number: number, message: StoredSend): void {
    const { to } = message;
    if (isSend(message)) {
      if (this.#laneOf(to).sends.add(number).size === 1) this.#release(number);
    } else if (this.#lanes.has(to)) {
      this.hold(number, to);
      this.releaseHeld(to);
    } else this.#release(number);
  }

  /** Adds a system message behind sends that are not added yet. Add those, and then call `releaseHeld`. */
  hold(number: number, to: string): void {
    this.#laneOf(to).held.push(number);
  }

  /** Removes the first send of a lane, and releases what has waited for that send. */
  removeSend(number: number, to: string): void {
    const { sends } = this.#laneOf(to);
    sends.delete(number);
    if (sends.size > 0) this.#release(firstOf(sends)!);
    this.releaseHeld(to);
  }

  /** Releases the system messages that need not wait any longer. Also call this when a send has failed. */
  releaseHeld(to: string): void {
    const lane = this.#lanes.get(to);
    if (lane === undefined) return;
    const first = firstOf(lane.sends);
    const blocks = first !== undefined && this.#messages.get(first)!.failures === undefined;
    const firstBlocked = blocks ? lane.held.findIndex((number) => number > first) : -1;
    for (const number of lane.held.splice(0, firstBlocked < 0 ? Infinity : firstBlocked))
      this.#release(number);
    if (first === undefined) this.#lanes.delete(to);
  }

  #laneOf(to: string): Lane {
    if (!this.#lanes.has(to)) this.#lanes.set(to, { sends: new Set(), held: [] });
    return this.#lanes.get(to)!;
  }
}
