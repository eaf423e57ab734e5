/**
 * How long this node keeps a lock on some nodes while a watched node has not answered. Then it gives the lock
 * back, waits for that answer, and tries again. So a cut between two nodes holds up no third one, although
 * the two only doubt each other seconds later. On a slow network, the time grows until the answers arrive.
 */

const SHORTEST_MS = 250;
const DECAY = 0.95;

export class Patience {
  #ms = SHORTEST_MS;

  get ms(): number {
    return Math.round(this.#ms);
  }

  ranOut(afterMs: number): void {
    this.#ms = Math.max(this.#ms, 2 * afterMs);
  }

  sufficed(): void {
    this.#ms = Math.max(SHORTEST_MS, DECAY * this.#ms);
  }
}
