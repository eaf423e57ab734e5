/** Remembers how this node has fared lately. That decides conflicts over names: `names/global/claims.ts`. */

/** Two sides compare their names within this many checks after they have met again. */
const RECENT_CHECKS = 20;
const MAX_GIVEN_UP = 1_024;

export class Sides {
  readonly #recentMs: number;
  /** Each earlier size of this node's side, and when it ended. */
  #earlier: { readonly size: number; readonly untilMs: number }[] = [];
  #size = 1;
  #thawedMs = Number.NEGATIVE_INFINITY;
  readonly #givenUpMs = new Map<string, number>();

  constructor(checkMs: number) {
    this.#recentMs = RECENT_CHECKS * checkMs;
  }

  setSize(size: number, nowMs: number): void {
    if (size === this.#size) return;
    this.#earlier = this.#earlier.filter(({ untilMs }) => nowMs - untilMs < this.#recentMs);
    this.#earlier.push({ size: this.#size, untilMs: nowMs });
    this.#size = size;
  }

  thawed(nowMs: number): void {
    this.#thawedMs = nowMs;
  }

  gaveUp(node: string, nowMs: number): void {
    this.#givenUpMs.delete(node);
    this.#givenUpMs.set(node, nowMs);
    if (this.#givenUpMs.size > MAX_GIVEN_UP) this.#givenUpMs.delete(this.#givenUpMs.keys().next().value!);
  }

  /** A frozen node was a side of its own. */
  since(sinceMs: number, nowMs: number): { readonly size: number; readonly wasFrozen: boolean } {
    const fromMs = Math.max(sinceMs, nowMs - this.#recentMs);
    const wasFrozen = this.#thawedMs > fromMs;
    const sizes = this.#earlier.filter(({ untilMs }) => untilMs > fromMs).map(({ size }) => size);
    return { size: wasFrozen ? 1 : Math.min(this.#size, ...sizes), wasFrozen };
  }

  hadGivenUp(node: string, beforeMs: number): boolean {
    return (this.#givenUpMs.get(node) ?? Number.POSITIVE_INFINITY) <= beforeMs;
  }
}
