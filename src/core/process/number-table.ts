/**
 * Requests that wait for their replies, by a number that rises. A `Map` would keep answered requests alive
 * until V8 collects the whole heap, because each table that it discards still points to its entries and to
 * the next table. So a request has a slot in an array, and moves to a `Map` only if a later one needs that.
 */
const SLOTS = 256;

const slotOf = (number: number): number => number & (SLOTS - 1);

export class NumberTable<T extends object> {
  readonly #numbers = new Float64Array(SLOTS);
  readonly #values = new Array<T | undefined>(SLOTS).fill(undefined);
  readonly #overdue = new Map<number, T>();

  get(number: number): T | undefined {
    const slot = slotOf(number);
    return this.#numbers[slot] === number ? this.#values[slot] : this.#overdue.get(number);
  }

  set(number: number, value: T): void {
    const slot = slotOf(number);
    this.delete(number);
    const earlier = this.#values[slot];
    if (earlier !== undefined) this.#overdue.set(this.#numbers[slot]!, earlier);
    this.#numbers[slot] = number;
    this.#values[slot] = value;
  }

  delete(number: number): void {
    const slot = slotOf(number);
    if (this.#numbers[slot] === number) this.#values[slot] = undefined;
    else if (this.#overdue.size > 0) this.#overdue.delete(number);
  }

  /** Returns a copy, the lowest number first. */
  entries(): [number, T][] {
    const all = [...this.#overdue];
    for (const [slot, value] of this.#values.entries()) if (value) all.push([this.#numbers[slot]!, value]);
    return all.sort(([one], [other]) => one - other);
  }
}
