/**
 * How long this node keeps a lock on some nodes while another one has not answered. Then it gives the lock
 * back, waits for that answer, and tries again. So a cut between two nodes holds up no third one, although
 * the two only doubt each other seconds later. For a while after slow answers, this node waits longer.
 */
import type { Watch } from '../../cluster/index.ts';

const SHORTEST_MS = 250;
/** A lock takes two rounds of questions, of which only the first may have been measured. */
const MARGIN = 4;
const MEMORY_MS = 60_000;

export interface Wait {
  readonly limitMs: number;
  /** Call it when all answers have arrived, or were given up. */
  end(): void;
}

export class Patience {
  readonly #self: string;
  readonly #watch: Watch;
  #slowMs = 0;
  #slowUntilMs = 0;

  constructor(self: string, watch: Watch) {
    this.#self = self;
    this.#watch = watch;
  }

  /** Returns undefined if there is no third node, or a node keeps OTP's rules. */
  begin(nodes: readonly string[]): Wait | undefined {
    const watch = this.#watch;
    if (nodes.length < 3 || !nodes.every((one) => one === this.#self || watch.isWatched(one)))
      return undefined;
    const beganMs = watch.nowMs();
    const limitMs = beganMs < this.#slowUntilMs ? this.#slowMs : SHORTEST_MS;
    const end = (): void => {
      const nowMs = watch.nowMs();
      const neededMs = Math.ceil(MARGIN * (nowMs - beganMs));
      if (neededMs <= SHORTEST_MS || nodes.some((one) => watch.isDoubtful(one))) return;
      this.#slowMs = neededMs;
      this.#slowUntilMs = nowMs + MEMORY_MS;
    };
    return { limitMs, end };
  }
}
