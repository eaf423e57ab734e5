const FIRST_CAPACITY = 4;
/**
 * An empty mailbox with more slots than this releases them, so that an idle process does not keep the memory
 * of a burst.
 */
const KEPT_CAPACITY = 256;

/**
 * A queue in a ring buffer, whose size doubles when it is full. `receive` can take messages out of the
 * middle. The scheduler also uses this class, as its queue of processes.
 */
export class Mailbox<T = unknown> {
  #slots: (T | undefined)[] = new Array(FIRST_CAPACITY);
  #head = 0;
  length = 0;
  /** The latest message, while its process still handles it. Set only if a handler has returned a promise. */
  handling: T | undefined = undefined;

  push(item: T): void {
    if (this.length === this.#slots.length) this.#resize(2 * this.length);
    this.#slots[(this.#head + this.length) & (this.#slots.length - 1)] = item;
    this.length += 1;
  }

  unshift(item: T): void {
    if (this.length === this.#slots.length) this.#resize(2 * this.length);
    this.#head = (this.#head - 1) & (this.#slots.length - 1);
    this.#slots[this.#head] = item;
    this.length += 1;
  }

  /** Call it only if `length` is above 0. */
  shift(): T {
    const slots = this.#slots;
    const item = slots[this.#head] as T;
    slots[this.#head] = undefined;
    this.#head = (this.#head + 1) & (slots.length - 1);
    this.length -= 1;
    if (this.length === 0 && slots.length > KEPT_CAPACITY) {
      this.#slots = new Array(FIRST_CAPACITY);
      this.#head = 0;
    }
    return item;
  }

  at(index: number): T {
    return this.#slots[(this.#head + index) & (this.#slots.length - 1)] as T;
  }

  replace(index: number, item: T): void {
    this.#slots[(this.#head + index) & (this.#slots.length - 1)] = item;
  }

  /** Closes the gap with the items before or after it, whichever are fewer. */
  takeAt(index: number): T {
    if (index === 0) return this.shift();
    const item = this.at(index);
    if (index > this.length / 2) {
      for (let i = index; i < this.length - 1; i += 1) this.replace(i, this.at(i + 1));
      this.replace(this.length - 1, undefined as T);
      this.length -= 1;
    } else {
      for (let i = index; i > 0; i -= 1) this.replace(i, this.at(i - 1));
      this.shift();
    }
    return item;
  }

  /** Releases slots if more than half of them are free. */
  shrink(): void {
    const fitting = 2 ** Math.ceil(Math.log2(this.length + FIRST_CAPACITY));
    if (fitting < this.#slots.length) this.#resize(fitting);
  }

  #resize(capacity: number): void {
    const old = this.#slots;
    const slots: (T | undefined)[] = new Array(capacity);
    for (let i = 0; i < this.length; i += 1) slots[i] = old[(this.#head + i) & (old.length - 1)];
    this.#slots = slots;
    this.#head = 0;
  }
}
