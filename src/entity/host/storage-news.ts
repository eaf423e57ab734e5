/** What hosts tell each other in their heartbeats for `storage-check.ts`. */

export const VERDICTS = ['open', 'counted', 'refused'] as const;
export type Verdict = (typeof VERDICTS)[number];

/** One storage, with the host that has it and the entities that this host keeps there. */
export interface Kept {
  readonly node: string;
  readonly place: string;
  /** Equal for all paths of one folder, as through links. Empty if the storage has no such name. */
  readonly id: string;
  readonly entities: readonly string[];
  readonly isStarting: boolean;
}

/** What a heartbeat says about storages. A host without it has nothing to compare, and counts at once. */
export interface StorageNews {
  /** The storages of the sender, and for all other entities those of the hosts that it counts. */
  readonly kept: readonly Kept[];
  readonly verdicts: readonly (readonly [node: string, creation: number, verdict: Verdict])[];
  /** Set while the sender is starting and shares a storage with nobody: its start, on the wall clock. */
  readonly aloneSinceMs: number | undefined;
  /** Whether the sender is starting, and cannot use its own storage. */
  readonly isStuck: boolean;
}
