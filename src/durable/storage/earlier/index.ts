/**
 * All that only reads or migrates the data of earlier releases. Whatever a release has stored opens whole in
 * each later one. Today's code writes only `FORMAT` (`../formats/appended.ts`), so the next write upgrades a
 * key.
 *
 * | format | first written by | what it has added |
 * |---|---|---|
 * | 1 | commit `02954b5f` | bare values, and the small envelope. `files()` had a folder for each key: `files-format-1.ts` |
 * | 2 | commit `12f086f1` | one file for each key of `files()` |
 * | 3 | 0.1.0 | lists: feeds, receipts and tasks |
 * | 4 to 6 | 0.2.0 | the context of a run; tables; the outbox, queues and children |
 * | 7 | 0.3.0 | scopes, idempotency keys from the names of steps, and paused limiters |
 *
 * Formats 3 to 7 have today's layout with fewer fields. `postgres/` migrates the schemas of PostgreSQL,
 * `sqlite-blanks.ts` deletes rows that no index finds, and `call-hash.ts` recognises the calls of receipts.
 * `spec/golden/releases/` has what each release wrote.
 */

/** The marks of a key that does not exist. With the second, the key has an outbox. */
export const EARLIER_ABSENT_MARKS = ['absent', 'absent 6'] as const;
export const EARLIER_MARKS = [3, 4, 5, 6, 7] as const;

/**
 * Returns the idempotency key of a step whose run has begun without named keys. An outside service may
 * have seen that key, so the run keeps this formula to its end.
 */
export const positionalStepKey = (run: string, index: number): string => `${run}-${index}`;

/**
 * Returns a `keep` for a feed that has none stored. Up to 0.2.0 the option was never stored, but only one
 * above the default can have left more events than the default.
 */
export const unstoredKeep = (events: readonly unknown[]): number => events.length;

/**
 * Returns the `needsForce` of a refusal that 0.3.0 has stored. Only the text of the error tells, because that
 * release keeps `sinceMs` also after a refusal by the method.
 */
export const unstoredNeedsForce = ({ sinceMs, error = '' }: { sinceMs?: number; error?: string }): boolean =>
  sinceMs !== undefined && /may have committed it|has committed changes/.test(error);
