/** A statechart's method `snapshots`: a stream of its present snapshot, and the latest after each change. */
import { Follower, RESUMES, type Resumable } from '../process/streams/index.ts';

export class Snapshots extends Follower<unknown> implements Resumable {
  readonly [RESUMES]: string;
  readonly #all: Set<Snapshots>;
  readonly #read: () => unknown;
  #state: 'behind' | 'current' | 'done' = 'behind';

  /** @param all - has this stream from its first item to its end */
  constructor(address: string, all: Set<Snapshots>, read: () => unknown) {
    super();
    this[RESUMES] = address;
    this.#all = all;
    this.#read = read;
  }

  changed(): void {
    if (this.#state === 'current') this.#state = 'behind';
    this.wake();
  }

  protected take(): IteratorResult<unknown> | undefined {
    if (this.#state !== 'behind')
      return this.#state === 'done' ? { done: true, value: undefined } : undefined;
    this.#all.add(this);
    const snapshot = this.#read() as { readonly status?: unknown };
    this.#state = snapshot.status === 'done' ? 'done' : 'current';
    return { value: snapshot };
  }

  protected closed(): void {
    this.#all.delete(this);
  }
}
