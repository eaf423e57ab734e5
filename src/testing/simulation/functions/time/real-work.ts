import { AsyncResource } from 'node:async_hooks';

interface Job {
  readonly what: string;
  /** Set when the work is done. Passes the result on. */
  deliver: (() => void) | undefined;
}

/** If work in other threads takes longer than this in real time, the test says so instead of just waiting. */
const LIMIT_MS = 60_000;

/** Kept here, because the global functions are replaced. */
const { setTimeout: startTimer, clearTimeout: endTimer } = globalThis;

/**
 * Work that Node.js does in other threads: files, compression, cryptography. Virtual time waits for it, and
 * programs get the results in the order in which the work began. So each run is the same.
 */
export class RealWork {
  readonly #jobs: Job[] = [];
  #wake = (): void => {};

  get isPending(): boolean {
    return this.#jobs.length > 0;
  }

  /** @returns a function that must be called with the delivery of the result when the work is done */
  begin(what: string): (deliver: () => void) => void {
    const job: Job = { what, deliver: undefined };
    const caller = new AsyncResource('beamish.work');
    this.#jobs.push(job);
    return (deliver) => {
      job.deliver = () => caller.runInAsyncScope(deliver);
      this.#wake();
    };
  }

  /** Waits for the oldest work, and returns what delivers its result. */
  async next(): Promise<() => void> {
    const job = this.#jobs[0]!;
    if (job.deliver === undefined)
      await new Promise<void>((resolve, reject) => {
        const timer = startTimer(
          () =>
            reject(
              new Error(
                `virtual time waits for ${job.what}, which has not ended within ${LIMIT_MS / 1_000} s`,
              ),
            ),
          LIMIT_MS,
        );
        this.#wake = () => {
          if (job.deliver === undefined) return;
          endTimer(timer);
          resolve();
        };
      });
    this.#jobs.shift();
    return job.deliver!;
  }
}
