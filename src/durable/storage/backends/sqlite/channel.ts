/**
 * Takes the requests of storages and readers to a `Service`, and settles their promises. The service runs on
 * the thread of SQLite (`thread.ts`), or in place. One batch is under way at a time, and the next one has all
 * requests that were made meanwhile. If the thread ends, its requests fail, and the next one starts another.
 * All `local()` storages of an OS process share the thread's channel.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { StorageWarning } from '../../contract/abilities.ts';
import { GroupCommit } from './group-commit.ts';
import { fromSent } from './sent-error.ts';
import { type Batch, type Reply, type Request, Service, type Setup } from './service.ts';

export interface Port {
  /** From now on, the port keeps the program alive. */
  send(batch: Batch): void;
  /** No request waits for its result, so the program may end. */
  idle(): void;
}

export interface PortListener {
  replied(reply: Reply): void;
  ended(why: unknown): void;
  /** Whether all sessions are closed. */
  isUnused(): boolean;
}

/** One storage or reader. The service makes its connections at its first request. */
export interface Session {
  readonly setup: Setup;
  warned?(warning: StorageWarning): void;
}

/** A function is called when the request leaves. */
export type Arguments<List = readonly unknown[]> = List | (() => List);

/** A session that the service knows. It ends with a `close` only if that is still its last request. */
interface Begun {
  readonly id: number;
  lastRequest: number;
}

interface Waiting {
  readonly session: Session;
  readonly name: string;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

const newBatch = (): Batch => ({ ended: [], begun: [], requests: [] });

export class Channel {
  readonly #connect: (listener: PortListener) => Port;
  readonly #sessions = new Map<Session, Begun>();
  readonly #waiting = new Map<number, Waiting>();
  readonly #group = new GroupCommit(
    () => this.#size,
    () => this.#send(),
  );
  #port: Port | undefined;
  #batch = newBatch();
  /** The requests of the batch, and what has joined them. */
  #size = 0;
  #lastId = 0;

  static inPlace(): Channel {
    return new Channel(({ replied }) => {
      const service = new Service(replied);
      return { send: (batch) => service.receive(batch), idle: () => {} };
    });
  }

  constructor(connect: (listener: PortListener) => Port) {
    this.#connect = connect;
  }

  /** Starts the service before the first request. */
  warmUp(): void {
    try {
      this.#port ??= this.#start();
      if (this.#waiting.size === 0) this.#port.idle();
    } catch {
      // The first request tries again, and reports the error.
    }
  }

  ask(session: Session, name: string, args: Arguments): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const begun = this.#sessions.get(session) ?? this.#begin(session);
      begun.lastRequest = ++this.#lastId;
      this.#waiting.set(begun.lastRequest, { session, name, resolve, reject });
      this.#batch.requests.push([begun.lastRequest, begun.id, name, args as Request[3]]);
      this.#size += 1;
      this.#group.arrived();
    });
  }

  /** Call this when a request that has not left gets more work. */
  grew(): void {
    this.#size += 1;
  }

  /** Closes the session's connections after its earlier requests. A later request opens them again. */
  async close(session: Session): Promise<void> {
    if (this.#sessions.has(session)) await this.ask(session, 'close', []);
  }

  #begin(session: Session): Begun {
    const begun = { id: ++this.#lastId, lastRequest: 0 };
    this.#sessions.set(session, begun);
    this.#batch.begun.push([begun.id, session.setup]);
    return begun;
  }

  #send(): void {
    const batch = this.#batch;
    this.#batch = newBatch();
    this.#size = 0;
    try {
      for (const request of batch.requests) {
        const args = request[3] as Arguments;
        if (typeof args === 'function') request[3] = args();
      }
      this.#port ??= this.#start();
      this.#port.send(batch);
    } catch (error) {
      if (this.#port === undefined) this.#fail(error);
      else this.#refuse(batch, error);
    }
  }

  #start(): Port {
    const port = this.#connect({
      replied: (reply) => port === this.#port && this.#settle(reply),
      ended: (why) => port === this.#port && this.#fail(why),
      isUnused: () => this.#sessions.size === 0,
    });
    return port;
  }

  #settle({ warnings, results, failures, endsBatch }: Reply): void {
    for (const [id, warning] of warnings)
      for (const [session, begun] of this.#sessions) if (begun.id === id) session.warned?.(warning);
    for (const [id, result] of results) {
      const { session, name, resolve } = this.#take(id);
      // The result says whether the connections have closed.
      if (name === 'close' && result === true) this.#end(session, id);
      resolve(result);
    }
    for (const [id, error] of failures) this.#take(id).reject(fromSent(error));
    if (this.#waiting.size === 0) this.#port!.idle();
    if (endsBatch) this.#group.ended();
  }

  #take(id: number): Waiting {
    const waiting = this.#waiting.get(id)!;
    this.#waiting.delete(id);
    return waiting;
  }

  #end(session: Session, request: number): void {
    const begun = this.#sessions.get(session);
    if (begun?.lastRequest !== request) return;
    this.#sessions.delete(session);
    this.#batch.ended.push(begun.id);
  }

  /** Fails the requests of a batch that cannot be cloned. Its sessions begin and end with the next batch. */
  #refuse({ ended, begun, requests }: Batch, error: unknown): void {
    this.#batch = { ended, begun, requests: [] };
    for (const [id] of requests) this.#take(id).reject(error);
    this.#settle({ warnings: [], results: [], failures: [], endsBatch: true });
  }

  #fail(cause: unknown): void {
    for (const { session, reject } of this.#waiting.values()) {
      const text = `sqlite() cannot use ${session.setup.file}: the thread of SQLite has ended (${messageOf(cause)}). A write that was under way may have been saved. The next call starts a new thread`;
      reject(new Error(text, { cause }));
    }
    this.#waiting.clear();
    this.#sessions.clear();
    this.#batch = newBatch();
    this.#size = 0;
    this.#port = undefined;
    this.#group.ended();
  }
}
