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

  /** `send` runs once, perhaps at once, and returns false if the next must wait. */
  add(node: string, send: () => boolean): void {
    const waiting = this.#waiting.get(node);
    if (waiting !== undefined) waiting.push(send);
    else if (!send()) this.#sendLater(node, []);
  }

  /** If a `send` throws, that is an unhandled rejection, and the others still leave. */
  #sendLater(node: string, waiting: (() => boolean)[]): void {
    this.#waiting.set(node, waiting);
    void this.#drained(node).then(() => {
      try {
        while (waiting.length > 0) if (!waiting.shift()!()) return;
        this.#waiting.delete(node);
      } finally {
        if (this.#waiting.has(node)) this.#sendLater(node, waiting);
      }
    });
  }
}
