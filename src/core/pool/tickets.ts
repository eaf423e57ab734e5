/**
 * A task that may have to wait inside its worker has a ticket: a byte that the pool and the thread share.
 * Either the actor begins the task or the pool withdraws it, never both, even while the thread is blocked.
 * An operating system process shares no memory, so there the pool can withdraw nothing.
 */

const WAITING = 0;
const WITHDRAWN = 1;
const BEGUN = 2;
/** The method has not returned or reached its first `await` yet. */
const HOLDS_THREAD = 3;

/** The side of the pool. */
export class Tickets {
  readonly memory: Uint8Array | undefined;
  readonly #free: number[] = [];
  #made = 0;

  /** @param count - how many tasks the worker can have at once */
  constructor(count: number, isShared: boolean) {
    this.memory = isShared ? new Uint8Array(new SharedArrayBuffer(count)) : undefined;
  }

  take(): number {
    const ticket = this.#free.pop() ?? this.#made++;
    if (this.memory !== undefined) Atomics.store(this.memory, ticket, WAITING);
    return ticket;
  }

  /** Call it only when the worker has answered the task, or has never got it. */
  giveBack(ticket: number | undefined): void {
    if (ticket !== undefined) this.#free.push(ticket);
  }

  /** Returns true if the task has not begun. Then it never will in this worker. */
  withdraw(ticket: number | undefined): boolean {
    if (this.memory === undefined || ticket === undefined) return false;
    return Atomics.compareExchange(this.memory, ticket, WAITING, WITHDRAWN) < BEGUN;
  }

  mayHaveBegun(ticket: number | undefined): boolean {
    return this.memory === undefined || ticket === undefined || Atomics.load(this.memory, ticket) >= BEGUN;
  }

  holdsThread(ticket: number | undefined): boolean {
    return (
      this.memory !== undefined && ticket !== undefined && Atomics.load(this.memory, ticket) === HOLDS_THREAD
    );
  }
}

/** The side of the worker. Returns false if the pool has withdrawn the task. */
export function claim(memory: Uint8Array | undefined, ticket: number): boolean {
  return memory === undefined || Atomics.compareExchange(memory, ticket, WAITING, BEGUN) !== WITHDRAWN;
}

/** The side of the worker, after `claim`. */
export function holdThread(memory: Uint8Array | undefined, ticket: number, holds: boolean): void {
  if (memory !== undefined) Atomics.store(memory, ticket, holds ? HOLDS_THREAD : BEGUN);
}
