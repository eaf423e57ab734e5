/**
 * Lets the requests of many keys share statements, and keeps the trouble of one request from the others.
 *
 * Requests that arrive while statements run form the next batch. If the server refuses a batch, or takes too
 * long for it, its halves are sent again, until the request that causes this is alone. A request whose row is
 * locked waits here and not in the server, so it holds no connection. All of this counts towards the time
 * limit of a request.
 */

import { setImmediate } from 'node:timers';
import { MAX_LOCKS } from '../functions/open-owned.ts';
import { TOO_NEW } from '../functions/refuse-release.ts';
import type { Database } from './database.ts';
import { CANCELED, Failure, isFull, isOfNewConnections, LOCKED, READ_ONLY } from './failure.ts';
import type { Health } from './health.ts';
import type { Statement } from './statement.ts';

export interface Request {
  /** A batch has each subject at most once. Requests with the same subject may overtake each other. */
  readonly subject: string;
  /** How many bytes it sends or asks for. It gets the time limit once for each `MAX_BYTES`. */
  readonly size?: number;
  /** Whether it may take the lock of its key. A batch has at most `MAX_LOCKS` of these. */
  readonly takesLock?: boolean;
}

/** A row answers the request at position `n`, which counts from 1. */
export interface Answer {
  readonly n: number;
}

/** One statement, and how requests `Q` become its values. Its rows are the answers `A`. */
export interface Kind<Q, A> {
  readonly sql: string;
  /** Is called when the batch is sent, and again if a request is sent again. */
  values(requests: readonly Q[]): readonly unknown[];
  /**
   * Returns a cheaper statement for a request that is alone in its batch. If that returns a row, the request
   * is done and has no answer. Otherwise `sql` runs.
   */
  shortcut?(request: Q): Statement | undefined;
  /** Whether the request must be sent again after a pause. */
  isLocked?(answer: A | undefined): boolean;
  /** The method of `Database` that runs the statement. Only `look` migrates nothing. */
  readonly method: 'query' | 'call' | 'look';
  /** Learns how each statement ends. */
  readonly health?: Health;
}

interface Waiting<Q, A> {
  readonly request: Q;
  /** Counts from the first chance to send it. The program may have been busy until then. */
  endMs: number;
  resolve(answer: A | undefined): void;
  reject(error: unknown): void;
  /** How often it was put back. */
  skips: number;
  /** Set if it was last put back because the server had no connection for it. */
  refusal?: Failure | undefined;
}

/** More statements at a time would make the batches smaller, and leave other kinds no connection. */
const MAX_RUNNING = 4;
const MAX_REQUESTS = 256;
const MAX_BYTES = 2_000_000;
/** The server gets this share of the time of a batch with several requests. The rest is for its halves. */
const SHARE = 1 / 4;
/** It gets at least this share of the time limit. Otherwise no batch could finish when the queue is long. */
const LEAST_SHARE = 1 / 20;
const MAX_PAUSE_MS = 100;

/** Errors that no single request causes: a read-only server, a lack of resources, a wrong schema. */
const OF_ALL = new RegExp(`^(25|53|3F|42P01|42883|${TOO_NEW})`);

export class Batcher<Q extends Request, A extends Answer> {
  readonly #database: Database;
  readonly #kind: Kind<Q, A>;
  /** A request waits here for the end of the turn, and then in `#queue`. `#halves` go before the queue. */
  readonly #arrived: Waiting<Q, A>[] = [];
  #queue: Waiting<Q, A>[] = [];
  #halves: Waiting<Q, A>[][] = [];
  #running = 0;
  #isScheduled = false;
  #expiry: NodeJS.Timeout | undefined;
  #unsettled = 0;
  readonly #onIdle: (() => void)[] = [];

  constructor(database: Database, kind: Kind<Q, A>) {
    this.#database = database;
    this.#kind = kind;
  }

  /** Resolves with the row for this request, if the statement has returned one. */
  add(request: Q): Promise<A | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<A | undefined>();
    const waiting = { request, endMs: Number.POSITIVE_INFINITY, resolve, reject, skips: 0 };
    this.#unsettled += 1;
    promise.then(this.#settled, this.#settled);
    if (this.#database.isMigrated || this.#kind.method === 'look') this.#enqueue(waiting);
    else this.#database.prepare().then(() => this.#enqueue(waiting), reject);
    return promise;
  }

  readonly #settled = (): void => {
    this.#unsettled -= 1;
    if (this.#unsettled === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
  };

  /** Resolves when no request is left, or when those that are there now must have ended. */
  async idle(): Promise<void> {
    if (this.#unsettled === 0) return;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#onIdle.push(resolve);
      timer = setTimeout(resolve, this.#database.timeoutMs);
    });
    clearTimeout(timer);
  }

  #enqueue(waiting: Waiting<Q, A>): void {
    this.#arrived.push(waiting);
    this.#schedule();
  }

  /** Waits for the end of this turn of the event loop, in which more requests usually arrive. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      const nowMs = performance.now();
      for (const waiting of this.#arrived.splice(0)) {
        waiting.endMs = Math.min(waiting.endMs, nowMs + this.#limitOf(waiting.request));
        this.#queue.push(waiting);
      }
      this.#start();
    });
  }

  #limitOf({ size = 0 }: Q): number {
    return this.#database.timeoutMs * Math.max(1, Math.ceil(size / MAX_BYTES));
  }

  #start(): void {
    const hasMore = (): boolean => this.#halves.length + this.#queue.length > 0;
    while (hasMore() && this.#running < Math.min(MAX_RUNNING, this.#database.poolSize)) {
      const batch = this.#inTime(this.#halves.shift() ?? this.#take());
      if (batch.length > 0) void this.#run(batch);
    }
    if (!hasMore()) return;
    this.#expiry ??= setTimeout(() => {
      this.#expiry = undefined;
      this.#queue = this.#inTime(this.#queue);
      this.#halves = this.#halves.map((half) => this.#inTime(half));
      this.#start();
    }, MAX_PAUSE_MS).unref();
  }

  #take(): Waiting<Q, A>[] {
    const subjects = new Set<string>();
    let bytes = 0;
    let locks = 0;
    for (const { request } of this.#queue) {
      bytes += request.size ?? 0;
      if (request.takesLock && ++locks > MAX_LOCKS) break;
      const isEnough = subjects.size === MAX_REQUESTS || (bytes > MAX_BYTES && subjects.size > 0);
      if (isEnough || subjects.has(request.subject)) break;
      subjects.add(request.subject);
    }
    return this.#queue.splice(0, subjects.size);
  }

  /** Rejects the requests whose time is up, and returns the others. */
  #inTime(all: readonly Waiting<Q, A>[]): Waiting<Q, A>[] {
    const { place } = this.#database;
    const nowMs = performance.now();
    return all.filter(({ request, endMs, skips, refusal, reject }) => {
      if (endMs > nowMs) return true;
      const timeoutMs = this.#limitOf(request);
      if (refusal !== undefined) reject(refusal);
      else if (skips > 0)
        reject(new Failure(place, `another transaction has locked the row for ${timeoutMs} ms`, LOCKED));
      else reject(new Failure(place, `the request has waited ${timeoutMs} ms for the server`, CANCELED));
      return false;
    });
  }

  async #run(batch: readonly Waiting<Q, A>[]): Promise<void> {
    this.#running += 1;
    const { health, method, sql } = this.#kind;
    const leastMs = this.#database.timeoutMs * LEAST_SHARE;
    const leftMs = Math.max(leastMs, Math.min(...batch.map(({ endMs }) => endMs)) - performance.now());
    const serverMs = batch.length === 1 ? leftMs : Math.max(leastMs, leftMs * SHARE);
    try {
      const answers: A[] = [];
      const short = batch.length === 1 ? this.#kind.shortcut?.(batch[0]!.request) : undefined;
      const done = short && (await this.#database[method](short[0], short[1]!, serverMs, leftMs));
      if (!done?.length) {
        const values = this.#kind.values(batch.map(({ request }) => request));
        for (const row of await this.#database[method]<A>(sql, values, serverMs, leftMs))
          answers[row.n - 1] = row;
      }
      health?.succeeded();
      batch.forEach((waiting, at) => void this.#answer(waiting, answers[at]));
    } catch (error) {
      const isOfOne = error instanceof Failure && error.code !== undefined && !OF_ALL.test(error.code);
      const half = batch.length >> 1;
      const hasOthers = isOfNewConnections(error) && this.#database.isConnected;
      health?.failed();
      if (hasOthers && error.code !== READ_ONLY) health?.cannotConnect(error);
      // Another connection of the pool may be free soon.
      if (isFull(error) || hasOthers) for (const waiting of batch) this.#putBack(waiting, error as Failure);
      else if (isOfOne && half > 0) this.#halves.push(batch.slice(0, half), batch.slice(half));
      else for (const { reject } of batch) reject(error);
    }
    this.#running -= 1;
    this.#schedule();
  }

  #answer(waiting: Waiting<Q, A>, answer: A | undefined): void {
    if (this.#kind.isLocked?.(answer)) this.#putBack(waiting);
    else waiting.resolve(answer);
  }

  #putBack(waiting: Waiting<Q, A>, refusal?: Failure): void {
    waiting.skips += 1;
    waiting.refusal = refusal;
    setTimeout(() => this.#enqueue(waiting), Math.min(MAX_PAUSE_MS, waiting.skips ** 2));
  }
}
