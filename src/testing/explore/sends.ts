/**
 * Lists the sends of outboxes in one run, and delays the one of the run's point. Calls and other sends
 * overtake that send, except the later sends of its key to the same receiver.
 */
import { methodText, type OutboxSend } from '../simulation/story.ts';
import type { VirtualClock } from '../simulation/virtual-clock.ts';
import { LATE_MS } from './answers.ts';

export interface SendPoint {
  readonly fault: 'lateSend';
  /** The position of the send among all sends since the client has begun. */
  readonly send: number;
}

export type Send = Pick<OutboxSend, 'to' | 'method'>;

export class Sends {
  readonly all: Send[] = [];
  /** Describes the point, when the run has come to it. */
  reached: string | undefined;
  /** When the fault has ended. */
  endedMs = Number.NEGATIVE_INFINITY;
  readonly #point: SendPoint | undefined;
  readonly #clock: VirtualClock;
  readonly #tell: (text: string) => void;
  readonly #ids = new Set<string>();
  /** A sender that restarts makes another attempt, which must wait too. */
  #hold: { readonly id: string; readonly ended: Promise<void> } | undefined;

  /** @param tell - hears of the fault when it begins */
  constructor(point: SendPoint | undefined, clock: VirtualClock, tell: (text: string) => void) {
    this.#point = point;
    this.#clock = clock;
    this.#tell = tell;
  }

  get isHolding(): boolean {
    return this.#hold !== undefined;
  }

  /** Returns a promise if this attempt of a send must wait for it. */
  delays({ id, to, method, args }: OutboxSend): Promise<void> | undefined {
    if (this.#ids.has(id)) return id === this.#hold?.id ? this.#hold.ended : undefined;
    this.#ids.add(id);
    if (this.all.push({ to, method }) - 1 !== this.#point?.send) return undefined;
    this.reached = `the send of ${methodText(method, args)} to ${to} arrives ${LATE_MS / 1_000} s late`;
    this.#tell(this.reached);
    const ended = new Promise<void>((resolve) => {
      this.#clock.setTimeout(() => {
        this.#hold = undefined;
        this.endedMs = this.#clock.nowMs();
        resolve();
      }, LATE_MS);
    });
    this.#hold = { id, ended };
    return ended;
  }
}
