/**
 * Keeps a removed key removed. From `self.remove()` on, each write of the process waits here for the outcome
 * of the removal. If the key is gone, only the handler that removed it can create it again. The writes of
 * `onStop`, timers and streams resolve without effect: a rejection would end the program or skip a cleanup.
 *
 * Only `AsyncLocalStorage` could tell who calls, and it slows down each `await` of the program up to Node.js
 * 22. So a write that directly follows `remove()` counts as the handler's. Any other write during that
 * handler is held back: if the handler returns meanwhile, it was not waiting for this write.
 */
import type { Clock } from '../platform/clock.ts';
import { atMost } from '../platform/wait.ts';

type Write = () => Promise<void>;

/** How long a write is held back before it counts as the handler's. */
const HELD_MS = 1_000;

/** One call of `self.remove()`. */
interface Request {
  readonly handler: number | undefined;
  /** True right after the call, and right after its result. Then the code that runs is the caller's. */
  isCallersTurn: boolean;
}

/** Enough microtasks for a result to pass a chain of async functions. No timer or I/O runs between them. */
const TURN_MICROTASKS = 50;

async function endTurn(request: Request): Promise<void> {
  for (let i = 0; i < TURN_MICROTASKS; i += 1) await undefined;
  request.isCallersTurn = false;
}

export class Removal {
  /** Whether the key was removed, and not created again. */
  isRemoved = false;
  readonly #clock: Clock;
  readonly #runningHandler: () => number | undefined;
  #last: Request | undefined;
  readonly #held: (() => void)[] = [];
  /** Resolves after the last write. Undefined if no write is pending. */
  #queue: Promise<void> | undefined;

  /** @param runningHandler - returns a number that is different for each run of a handler */
  constructor(clock: Clock, runningHandler: () => number | undefined) {
    this.#clock = clock;
    this.#runningHandler = runningHandler;
  }

  /** False if the key exists and no write is pending. */
  get isActive(): boolean {
    return this.isRemoved || this.#queue !== undefined;
  }

  async settled(): Promise<void> {
    while (this.#queue !== undefined) await this.#queue;
  }

  remove(write: Write): Promise<void> {
    const request = { handler: this.#runningHandler(), isCallersTurn: true };
    this.#last = request;
    queueMicrotask(() => {
      request.isCallersTurn = false;
    });
    return this.#enqueue(async () => {
      await write();
      this.isRemoved = true;
      request.isCallersTurn = true;
      void endTurn(request);
    });
  }

  /** Writes if the key exists, or if the handler that removed it asks. */
  async create(write: Write): Promise<void> {
    const request = this.#last!;
    const mayCreate = (): boolean =>
      request === this.#last && request.handler !== undefined && request.handler === this.#runningHandler();
    if (!request.isCallersTurn) {
      await this.settled();
      if (this.isRemoved && mayCreate())
        await atMost(this.#clock, HELD_MS, new Promise<void>((resolve) => this.#held.push(resolve)));
    }
    if (!mayCreate()) return this.update(write);
    return this.#enqueue(async () => {
      await write();
      this.isRemoved = false;
    });
  }

  /** Writes if the key exists. */
  update(write: Write): Promise<void> {
    return this.#enqueue(async () => (this.isRemoved ? undefined : write()));
  }

  handlerEnded(): void {
    for (const release of this.#held.splice(0)) release();
  }

  #enqueue(write: Write): Promise<void> {
    const result = (this.#queue ?? Promise.resolve()).then(write);
    const forget = (): void => {
      if (this.#queue === queue) this.#queue = undefined;
    };
    const queue = result.then(forget, forget);
    this.#queue = queue;
    return result;
  }
}
