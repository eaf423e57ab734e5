/**
 * How a built-in storage deletes what has lost its cause. `../../entity/host/storage/sweep.ts` drives it.
 *
 * **Receipts** go when they have expired on the clock of each host. The rest of their key stays as it is, and
 * its token stays valid.
 *
 * **A finished key** was removed, and has only receipts, like a job that has run. Usually its host starts a
 * process when the last receipt has expired, only to delete the key. A sweeper with `deletesFinished` deletes
 * the key with that receipt instead, unless the key was opened again. Its token stays valid as that of a
 * blank row. The stored alarm stays too, but is `FINISHED_GRACE_MS` late. So a process still deletes each key
 * that no such sweep has taken.
 *
 * **The rows of dropped tables** go at the next pass.
 *
 * **A blank row** goes when the key's process has ended, or after a crash when `BLANK_MS` have passed. A
 * token whose row is gone is invalid, so a sweep lets no stale writer in. If the process still runs, its host
 * restores the row. An arbiter needs no such row for most new keys, and leaves the others to a pass
 * (`new-keys.ts`).
 */

/** Hosts count on half of this (`entity/host/storage/sweep.ts`). `postgres()` has it as `UNUSED_HOURS`. */
export const BLANK_MS = 86_400_000;
export const FINISHED_GRACE_MS = 86_400_000;

/** The mark of a finished key, in the lists of its envelope and so in its stored value. Readers ignore it. */
export const AS_FINISHED = { isFinished: true } as const;
export const isFinished = (lists: object | undefined): boolean =>
  lists !== undefined && 'isFinished' in lists;

/** A key, and a token with which nothing was written. */
export type Blank = readonly [key: string, token: unknown];

/** The host that sweeps. Times are milliseconds since 1970. */
export interface SweepingHost {
  nowMs(): number;
  /**
   * Asks the connected hosts, so call it only if something has expired by `nowMs`. `ms` is the time of the
   * slowest clock among so many `hosts`, or -Infinity if one has not answered.
   */
  slowestClock(): Promise<{ readonly ms: number; readonly hosts: number }>;
  /**
   * With `usesTokens`: the token of the key's process, or none if it has no process. Undefined if the key
   * belongs to another host, or its process is starting.
   */
  holderOf(key: string): { readonly token?: unknown } | undefined;
}

export interface Sweeper {
  /** Set if only the holder of a key's token can delete its receipts. */
  readonly usesTokens?: boolean;
  /** Set if a pass deletes the keys that were saved `AS_FINISHED`. */
  readonly deletesFinished?: true;
  /** One pass. It yields after each bounded batch, and the host may end it there. */
  sweep(host: SweepingHost): AsyncIterable<void>;
  /**
   * Deletes the blank rows that still have these tokens, except in an arbiter (`new-keys.ts`). With
   * `usesTokens`, it gets the tokens of all ended processes, and also erases their overwritten values.
   */
  release?(blanks: readonly Blank[]): Promise<void>;
  /** Makes the token valid again, unless the key has a row. */
  restore?(blank: Blank): Promise<void>;
  /**
   * Only in an arbiter. Gives the key a fresh blank row, so that the token stays valid when its shard is
   * released. Does nothing if the token is invalid or has written.
   */
  readonly keep?: (blank: Blank) => Promise<void>;
  /** Erases the last traces of overwritten values, after the last write of a host or a tool. */
  finish?(): Promise<void>;
}

/** For `local()`, which chooses its backend at its first use. Add each member that its backends get. */
export const forwardingSweeper = (current: () => Sweeper): Sweeper => ({
  get usesTokens() {
    return current().usesTokens === true;
  },
  sweep: (host) => current().sweep(host),
  release: async (blanks) => await current().release?.(blanks),
  restore: async (blank) => await current().restore?.(blank),
  finish: async () => await current().finish?.(),
});

/** A pass through memory looks at so many keys between two yields. Each rewrite counts a hundredfold. */
const KEYS_PER_BATCH = 20_000;
const REWRITE = 100;

/** @param expire - deletes what has expired by then. It may follow a wait, so it must check the item again */
export async function* sweepInMemory<T>(
  host: SweepingHost,
  items: Iterable<T>,
  expiryOf: (item: T) => number,
  expire: (item: T, untilMs: number) => void,
): AsyncGenerator<void> {
  const nowMs = host.nowMs();
  let untilMs: number | undefined;
  let work = 0;
  for (const item of items) {
    if (expiryOf(item) <= (untilMs ?? nowMs)) {
      untilMs ??= (await host.slowestClock()).ms;
      expire(item, untilMs);
      work += REWRITE;
    }
    if (++work < KEYS_PER_BATCH) continue;
    work = 0;
    yield;
  }
}
