/**
 * The far end of a `Channel` (`channel.ts`): it runs batches of requests, and posts their results. It runs on
 * the thread of SQLite, or in place. Requests and results are plain data, and states are encoded bytes.
 *
 * Reads run at once, in order, and their results leave before the batch's commit begins. The result of a
 * request that needs a transaction leaves after the commit, its sync, and the check of log and locks.
 */
import { setImmediate } from 'node:timers';
import type { StorageWarning } from '../../contract/abilities.ts';
import { readerRequests } from './reader.ts';
import { type SentError, toSent } from './sent-error.ts';
import { type StoreSetup, storeRequests } from './store.ts';

/** A session has the connections of one storage, or of one reader. */
export interface Setup extends StoreSetup {
  readonly kind: 'store' | 'reader';
}

export type Request = [id: number, session: number, name: string, args: readonly unknown[]];

export interface Batch {
  /** Sessions that have closed their connections. */
  readonly ended: number[];
  readonly begun: [session: number, setup: Setup][];
  readonly requests: Request[];
}

export interface Reply {
  readonly warnings: [session: number, warning: StorageWarning][];
  readonly results: [id: number, result: unknown][];
  readonly failures: [id: number, error: SentError][];
  /** Whether the next batch may come. Requests that wait for another program's lock get a later reply. */
  endsBatch: boolean;
}

type Requests = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

const newReply = (): Reply => ({ warnings: [], results: [], failures: [], endsBatch: false });

export class Service {
  readonly #post: (reply: Reply) => void;
  readonly #sessions = new Map<number, Requests>();
  #reply = newReply();
  #isScheduled = false;

  constructor(post: (reply: Reply) => void) {
    this.#post = post;
  }

  receive({ ended, begun, requests }: Batch): void {
    for (const session of ended) this.#sessions.delete(session);
    for (const [session, setup] of begun) this.#begin(session, setup);
    let waits = false;
    for (const [id, session, name, args] of requests) {
      try {
        const result = this.#sessions.get(session)![name]!(...args);
        if (result instanceof Promise) {
          waits = true;
          result.then(
            (value) => this.#later().results.push([id, value]),
            (error) => this.#later().failures.push([id, toSent(error)]),
          );
        } else this.#reply.results.push([id, result]);
      } catch (error) {
        this.#reply.failures.push([id, toSent(error)]);
      }
    }
    if (waits && this.#reply.results.length > 0) this.#flush();
    // The requests have scheduled their transaction before this reply.
    (waits ? this.#later() : this.#reply).endsBatch = true;
    if (!waits) this.#flush();
  }

  #begin(session: number, setup: Setup): void {
    const warn = (warning: StorageWarning): void => void this.#later().warnings.push([session, warning]);
    const requests = setup.kind === 'store' ? storeRequests(setup, warn) : readerRequests(setup.file);
    this.#sessions.set(session, requests as unknown as Requests);
  }

  /** Returns the reply that leaves in the next turn. */
  #later(): Reply {
    if (!this.#isScheduled)
      setImmediate(() => {
        this.#isScheduled = false;
        this.#flush();
      });
    this.#isScheduled = true;
    return this.#reply;
  }

  #flush(): void {
    const reply = this.#reply;
    this.#reply = newReply();
    this.#post(reply);
  }
}
