/**
 * The rows of one node's locks (`src/core/platform/lock-rows.ts`). Requests wait in a queue, and go to the
 * SQL function `keep_locks` in batches, one at a time. They have a connection of their own, so they neither
 * wait for the pool nor delay the lease of a host.
 */
import type { LockRow, LockRows } from '../../../../../core/platform/lock-rows.ts';
import type { Database, SideConnection } from '../connection/database.ts';
import { Failure } from '../connection/failure.ts';
import { idArray } from '../connection/statement.ts';
import { idOf } from '../states/columns.ts';

/** Other nodes may have to wait for a batch, so it must be short. */
const MAX_ROWS = 1_000;
/** How often a batch also deletes the rows that holders have left behind. */
const SWEEP_MS = 60_000;

type Outcome = Awaited<ReturnType<LockRows['keep']>>;

interface Request {
  /** With hashes, which fit into an index. */
  readonly row: LockRow;
  readonly id: string;
  /** Undefined for a release. */
  readonly forMs: number | undefined;
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

/** For each row, one request or several equal ones. */
type Batch = readonly (readonly [Request, ...Request[]])[];

export class Locks implements LockRows {
  readonly #database: Database;
  readonly #connection: SideConnection;
  /**
   * The token of each row in its last answer. That a row exists proves too little: a request whose answer was
   * lost may have created it again, after another requester had the resource.
   */
  readonly #tokens = new Map<string, string>();
  #queue: Request[] = [];
  #sending: Promise<void> | undefined;
  #sweptMs = -Infinity;
  #isClosed = false;

  constructor(database: Database) {
    this.#database = database;
    this.#connection = database.sideConnection();
  }

  keep(row: LockRow, forMs: number): Promise<Outcome> {
    return this.#request(row, forMs);
  }

  async release(row: LockRow): Promise<void> {
    await this.#request(row, undefined);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#sending;
    await this.#connection.close();
  }

  #request({ resource, requester, holder }: LockRow, forMs: number | undefined): Promise<Outcome> {
    if (this.#isClosed) return Promise.reject(new Failure(this.#database.place, 'the node has stopped'));
    const row = { resource: idOf(resource), requester: idOf(requester), holder: idOf(holder) };
    return new Promise((resolve, reject) => {
      this.#queue.push({ row, id: row.resource + row.requester + row.holder, forMs, resolve, reject });
      this.#sending ??= Promise.resolve().then(() => this.#sendAll());
    });
  }

  /** Only one batch runs at a time, because `LockRows` promises that calls for one row keep their order. */
  async #sendAll(): Promise<void> {
    while (this.#queue.length > 0) await this.#send(this.#nextBatch());
    this.#sending = undefined;
  }

  /** Equal requests share their answer, so renewals do not pile up while the database is slow. */
  #nextBatch(): Batch {
    const batch = new Map<string, [Request, ...Request[]]>();
    const postponed = new Set<string>();
    const waiting = this.#queue;
    this.#queue = [];
    for (const request of waiting) {
      const earlier = batch.get(request.id);
      if (earlier === undefined && batch.size < MAX_ROWS) batch.set(request.id, [request]);
      else if (earlier && earlier[0].forMs === request.forMs && !postponed.has(request.id))
        earlier.push(request);
      else {
        postponed.add(request.id);
        this.#queue.push(request);
      }
    }
    return [...batch.values()];
  }

  async #send(batch: Batch): Promise<void> {
    const firsts = batch.map(([request]) => request);
    for (const { id, forMs } of firsts) if (forMs === undefined) this.#tokens.delete(id);
    try {
      const tokens = await this.#call(firsts);
      for (const [at, requests] of batch.entries())
        for (const { id, resolve } of requests) resolve(this.#outcomeOf(id, tokens[at]!));
    } catch (error) {
      for (const { reject } of batch.flat()) reject(error);
    }
  }

  async #call(requests: readonly Request[]): Promise<readonly (string | null)[]> {
    const column = (name: keyof LockRow): Buffer => idArray(requests.map(({ row }) => row[name]));
    const sweeps = performance.now() - this.#sweptMs >= SWEEP_MS;
    if (sweeps) this.#sweptMs = performance.now();
    const [answer] = await this.#connection.query<{ tokens: (string | null)[] }>(
      `SELECT ${this.#database.schema}.keep_locks($1, $2, $3, $4, $5) AS tokens`,
      [column('resource'), column('requester'), column('holder'), requests.map(({ forMs }) => forMs), sweeps],
    );
    return answer!.tokens;
  }

  #outcomeOf(id: string, token: string | null): Outcome {
    if (token === null) {
      this.#tokens.delete(id);
      return 'refused';
    }
    if (this.#tokens.get(id) === token) return 'held';
    this.#tokens.set(id, token);
    return 'set';
  }
}
