/** Sends long messages no faster than other nodes read them, or `limits.unsentBytes` would refuse some. */
export class SendQueue {
  readonly #drained: (node: string) => Promise<void>;
  readonly #waiting = new Map<string, (() => boolean)[]>();

  /** @param drained - resolves when a node has read what was sent, or cannot be reached */
  constructor(drained: (node: string) => Promise<void>) {
    this.#drained = drained;
  }

  /** A drain waits for this (`departure.ts`). */
  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** `send` runs once, perhaps at once, and returns false if the next must wait. A throw blocks the queue. */
  add(node: string, send: () => boolean): void {
    const waiting = this.#waiting.get(node);
    if (waiting !== undefined) waiting.push(send);
    else if (!send()) void this.#sendLater(node);
  }

  async #sendLater(node: string): Promise<void> {
    const waiting: (() => boolean)[] = [];
    this.#waiting.set(node, waiting);
    let hasRoom: boolean;
    do {
      await this.#drained(node);
      hasRoom = true;
      while (hasRoom && waiting.length > 0) hasRoom = waiting.shift()!();
    } while (!hasRoom);
    this.#waiting.delete(node);
  }
}
