/**
 * What hosts tell each other in their heartbeats for `storage-check.ts`. Make each new field `optional`, for
 * the last release. Add nothing that changes often: each change costs whole heartbeats
 * (`../delta-encoding.ts`).
 */
import {
  boolean,
  fields,
  listOf,
  number,
  oneOf,
  optional,
  positions,
  string,
  type TypeOf,
} from '../../../../core/term/shape.ts';

const verdict = oneOf('open', 'counted', 'refused');
export type Verdict = TypeOf<typeof verdict>;

/** One storage, with its host and the entities that this host keeps there. `place` is only for logs. */
const kept = fields({ node: string, place: string, entities: listOf(string), isStarting: boolean });
export type Kept = TypeOf<typeof kept>;

/** A host whose heartbeats lack this has nothing to compare, and counts at once. */
export const storageNews = fields({
  /** The storages of the sender, and for all other entities those of the hosts that it counts. */
  kept: listOf(kept),
  /** For each host that the sender hears: its name, its creation, its round, and the sender's verdict. */
  verdicts: listOf(positions(string, number, number, verdict)),
  /** Set while the sender is starting and shares a storage with nobody: its start, on the wall clock. */
  aloneSinceMs: optional(number),
  /** Grows when the sender suspends a storage, or uses it again. All its proofs then begin anew. */
  round: number,
});
export type StorageNews = TypeOf<typeof storageNews>;
