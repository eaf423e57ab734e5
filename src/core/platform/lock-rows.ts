/**
 * A storage that all nodes share can keep a row for each held lock of `node.global`. Then no network
 * partition gives a lock two holders.
 */

/** The strings may have any length. */
export interface LockRow {
  readonly resource: string;
  /** Holders with the same requester may hold a resource together, also on different nodes. */
  readonly requester: string;
  /** Unique in the cluster. Do not use it again after a `release` that has rejected, and may still arrive. */
  readonly holder: string;
}

/** The rows of one node. Calls for one row take effect in their order. */
export interface LockRows {
  /**
   * Takes or renews a row, which then expires after `forMs`. Rejects if the database fails or is late.
   *
   * - `held`: the row of the last answer was still there, even if expired. So no other requester has had the
   *   resource meanwhile.
   * - `set`: the row is new since the last answer.
   * - `refused`: another requester has a row that has not expired.
   */
  keep(row: LockRow, forMs: number): Promise<'held' | 'set' | 'refused'>;
  /** Deletes the holder's row. Call this also if `keep` has rejected. Rejects if the database fails. */
  release(row: LockRow): Promise<void>;
  /** Waits for the earlier calls, and makes later ones reject. Rows that were not released expire. */
  close(): Promise<void>;
}
