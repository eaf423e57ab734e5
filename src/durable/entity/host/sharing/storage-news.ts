/** What hosts tell each other in their heartbeats for `storage-check.ts`. */

export const VERDICTS = ['open', 'counted', 'refused'] as const;
export type Verdict = (typeof VERDICTS)[number];

/** One storage, with the host that has it and the entities that this host keeps there. */
export interface Kept {
  readonly node: string;
  /** Only for log lines. */
  readonly place: string;
  readonly entities: readonly string[];
  readonly isStarting: boolean;
}

/** What a heartbeat says about storages. A host without it has nothing to compare, and counts at once. */
export interface StorageNews {
  /** The storages of the sender, and for all other entities those of the hosts that it counts. */
  readonly kept: readonly Kept[];
  readonly verdicts: readonly (readonly [node: string, creation: number, round: number, verdict: Verdict])[];
  /** Set while the sender is starting and shares a storage with nobody: its start, on the wall clock. */
  readonly aloneSinceMs: number | undefined;
  /** Grows when the sender suspends a storage, or uses it again. All its proofs then begin anew. */
  readonly round: number;
}
