import { show, wrongOption } from '../checks.ts';
import { isNodeName } from '../node-name.ts';
import type { Clock } from '../platform/clock.ts';
import { type Signals, waitFor } from '../platform/wait.ts';

export class Backpressure {
  readonly #isAboveHighWater: (nodeName: string) => boolean;
  readonly #clock: Clock;
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(isAboveHighWater: (nodeName: string) => boolean, clock: Clock) {
    this.#isAboveHighWater = isAboveHighWater;
    this.#clock = clock;
  }

  /**
   * Resolves when less than `limits.highWaterBytes` is queued for a node, or when the node cannot be reached.
   * It never resolves before the next turn of the event loop, so a sender that waits in a loop does not block
   * the program.
   * @throws OptionsError if `nodeName` is not a node name; or the reason of the first aborted signal
   */
  async drained(nodeName: string, ...signals: Signals): Promise<void> {
    if (typeof nodeName !== 'string' || !isNodeName(nodeName))
      throw wrongOption('node', 'a node name "name@host"', show(nodeName));
    await waitFor<void>(signals, (resolve) => {
      if (!this.#isAboveHighWater(nodeName)) {
        this.#clock.setImmediate(resolve);
        return () => {};
      }
      const waiting = this.#waiting.get(nodeName) ?? new Set();
      this.#waiting.set(nodeName, waiting.add(resolve));
      return () => {
        waiting.delete(resolve);
        if (waiting.size === 0) this.#waiting.delete(nodeName);
      };
    });
  }

  wake(nodeName: string): void {
    for (const resolve of this.#waiting.get(nodeName) ?? []) resolve();
  }
}
