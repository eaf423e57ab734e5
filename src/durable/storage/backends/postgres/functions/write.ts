/**
 * The SQL function `write`, which saves and removes keys. `../states/writes.ts` calls it.
 *
 * A removal leaves a blank row, with a token that nobody knows. A key that a host has only read has no row
 * until its first write, which names the claim of its shard (`open-owned.ts`). If that write is a removal, it
 * leaves no row, because no earlier write can be on its way.
 *
 * `open` and `write` serve many keys in one transaction, and run each statement at most once. So `write` also
 * does the work of the row triggers (`triggers.ts`), and tells them so.
 *
 * **They cannot deadlock**, with each other or with the sweep, whatever the order of the keys in a batch.
 *
 * 1. Nobody waits for the lock of a key or its row. All three skip such keys, and the caller tries again.
 * 2. The lists and index entries of a key are changed only under that lock. The sweep is the exception: a
 *    write may wait for it at an expired receipt. But the sweep waits for nobody.
 * 3. That leaves the INSERT into `absent`, which waits for a transaction that has inserted, updated or
 *    deleted a row with the same `id`. It does not wait for a row that is only locked. Each function has one
 *    INSERT of new rows, sorts it by `id`, and changes no row of `absent` before it. So if A waits for B at
 *    some `id`, B has passed that `id`, and can wait only at a higher one. No circle can close. The second
 *    INSERT of `write` only updates rows that it has locked, or that were left by a repair with SQL.
 */
import { addPlaces, addTerms, deletePlaces, deleteTerms } from './index-entries.ts';
import { UNUSED_HOURS } from './open.ts';
import { CLAIM, hasNoRow, lockKey } from './open-owned.ts';
import { settings } from './settings.ts';
import { IN_WRITE } from './triggers.ts';
import { writeLists } from './write-lists.ts';

/** SQL expressions for the parts of an element of `term_lists`, which `../states/columns.ts` makes. */
export const termsIn = (text: string): string => `nullif(split_part(${text}, ' ', 1), '')::uuid[]`;
export const placesIn = (text: string): string => `nullif(split_part(${text}, ' ', 2), '')::bytea[]`;
const partIn = (text: string, at: number, type: string): string =>
  `nullif(split_part(${text}, ' ', ${at}), '')::${type}`;

/** The columns that repeat parts of a head. `absent` has only the first two. */
const LISTS_SUMMARY = 'inline, expiry';
const SUMMARY = `${LISTS_SUMMARY}, running, queued, has_slot`;
const listsSummaryIn = (text: string): string =>
  `${partIn(text, 3, 'smallint')}, ${partIn(text, 4, 'float8')}`;
const summaryIn = (text: string): string => `${listsSummaryIn(text)},
        ${partIn(text, 5, 'integer')}, ${partIn(text, 6, 'integer')}, ${partIn(text, 7, 'boolean')}`;

const claimIn = (text: string): string => partIn(text, 8, 'text');
/** An SQL condition: the shard of the first write `u` still has the claim that its open has found. */
const HAS_CLAIM = `${claimIn('entry')} = (SELECT ${CLAIM} FROM shards s
          WHERE s.entity = u.entity AND s.shard = split_part(${claimIn('entry')}, '/', 1)::integer)`;
/** An SQL condition: the open of `u` is so recent that no row from after it can have been swept. */
const IS_RECENT = `to_timestamp(${partIn('entry', 9, 'bigint')}) > now() - interval '${UNUSED_HOURS / 2} hours'`;

/** The `opened_at` of a finished key (`../../../contract/sweeper.ts`). The next `open` replaces it. */
export const FINISHED = "'infinity'::timestamptz";

/**
 * PostgreSQL may keep a longer head, and its copy, outside of the row. If one has not changed, the new
 * version of the row points to the old value, and the write-ahead log does not get that again.
 */
const INLINE_BYTES = 1_000;

/** An SQL condition: the write `u` applies to the row. */
const APPLIES = 'id = u.id AND token = u.token AND number BETWEEN u.after AND u.number';

/** The values of `updateHead` among the arguments of `write`. */
const FIRST_WRITE = 'ids tokens afters numbers heads copies shard_list alarms signatures term_lists'
  .split(' ')
  .map((name) => `${name}[1]`);

/**
 * Returns the statement for a write that changes nothing but the head of a key that exists. It updates no row
 * if the write does not apply, or changes the key's index entry. Nodes also send it without `write`.
 *
 * @param values - SQL expressions, in the order of the names below
 */
export function updateHead(states: string, values: readonly string[]): string {
  const [id, token, after, number, head, copy, shard, alarm, signature, entry] = values;
  return `UPDATE ${states} SET number = ${number}, bytes = ${head}, state = ${copy}::jsonb, shard = ${shard},
      alarm = ${alarm}, saved_at = now(), signature = coalesce(${signature}, ''),
      (${SUMMARY}) = (${summaryIn(entry!)})
    WHERE ctid = (
      SELECT ctid FROM ${states} WHERE id = ${id} AND token = ${token} AND number BETWEEN ${after} AND ${number}
        AND terms IS NOT DISTINCT FROM ${termsIn(entry!)} AND places IS NOT DISTINCT FROM ${placesIn(entry!)}
      FOR NO KEY UPDATE SKIP LOCKED)`;
}

/** The `changes` of `index-entries.ts`, as long as `states` has the old rows. */
const entryChanges = (column: string, given: string): string => `
        SELECT u.id, coalesce(s.key, u.key) AS key, u.shard, s.${column} AS had, CASE WHEN present THEN ${given} END AS has
        FROM unnest(ids, keys, shard_list, presents, term_lists, batch.reindexed, batch.in_states)
          u (id, key, shard, present, entry, reindexed, in_states)
        LEFT JOIN LATERAL (SELECT key, ${column} FROM states WHERE ctid = in_states OFFSET 0) s ON true
        WHERE reindexed`;
const TERM_CHANGES = entryChanges('terms', termsIn('entry'));
const PLACE_CHANGES = entryChanges('places', placesIn('entry'));

/**
 * Returns the INSERT of absent keys and blank rows. `kept` is NULL for a blank row, which gets a random token
 * unless the write has the number 0.
 * @param chosen - an SQL array that says which writes get a row
 */
const intoAbsent = (chosen: string): string => `
      INSERT INTO absent (id, token, number, opened_at, entity, key, alarm, shard, bytes, ${LISTS_SUMMARY})
      SELECT id, CASE WHEN head IS NOT NULL OR u.number = 0 THEN token ELSE gen_random_uuid() END, coalesce(kept.number, 0),
        CASE WHEN c->'isFinished' = 'true' THEN ${FINISHED} ELSE now() END,
        kept.entity, kept.key, kept.alarm, kept.shard, head, ${listsSummaryIn('entry')}
      FROM unnest(${chosen}, ids, tokens, numbers, entities, keys, alarms, shard_list, heads, changes, term_lists)
        u (is_chosen, id, token, number, entity, key, alarm, shard, head, c, entry)
      LEFT JOIN LATERAL (SELECT number, entity, key, alarm, shard WHERE head IS NOT NULL) kept ON true
      WHERE is_chosen ORDER BY id`;

/**
 * Changes the rows of the keys and their index entries, and sets `changes` for `write-lists.ts`.
 *
 * The first SELECT decides all, and the later statements only carry `batch` out. Read it from the inside. A
 * write *applies* if it can lock its row, or is a first write that may insert one:
 *
 * - `kept` is its row of `states` if the key stays there, and `removed` if the key leaves that table.
 * - `a` is its row of `absent`.
 * - `is_new`: it has the lock of its key (`is_held`) and a valid, recent claim, and the key has no row.
 *
 * Keep the order of the statements. The index entries need the old rows of `states`, and by rule 3 no row of
 * `absent` may change before the first INSERT.
 */
const writeKeys = `
  DECLARE
    batch record;
    held boolean[] := ARRAY(SELECT CASE WHEN ${claimIn('entry')} IS NOT NULL THEN ${lockKey('id')} END
      FROM unnest(ids, term_lists) u (id, entry));
  BEGIN
    -- Locks the row of each write that applies. The arrays have an element for each write, like the arguments.
    -- The booleans say which of the later statements have work.
    SELECT array_agg(in_states) AS in_states, array_agg(in_absent) AS in_absent, array_agg(applies) AS applied,
      array_agg(is_same) AS unchanged, array_agg(reindexes) AS reindexed,
      array_agg(to_absent AND NOT has_absent) AS joins_absent, array_agg(to_absent AND has_absent) AS changes_absent,
      array_agg(change) AS changes, array_agg(creates) AS created,
      array_agg(in_states) FILTER (WHERE in_states IS NOT NULL AND NOT present) AS leave_states,
      array_agg(in_absent) FILTER (WHERE in_absent IS NOT NULL AND NOT to_absent) AS leave_absent,
      bool_or(NOT applies) AS refuses,
      bool_or(present AND in_states IS NOT NULL) AS updates, bool_or(creates) AS creates,
      bool_or(reindexes AND had_terms IS NOT NULL) AS had_terms, bool_or(reindexes AND terms IS NOT NULL) AS has_terms,
      bool_or(reindexes AND had_places IS NOT NULL) AS had_places, bool_or(reindexes AND places IS NOT NULL) AS has_places
    INTO batch FROM (
      SELECT *, applies AND (had_terms, had_places) IS DISTINCT FROM (terms, places) AS reindexes,
        applies AND present AND in_states IS NULL AS creates,
        applies AND NOT present AND NOT (is_removal AND needs_no_row) AS to_absent,
        CASE WHEN NOT applies THEN NULL WHEN is_removal AND lists IS NULL THEN '{"clears": true, "tables": []}'
          ELSE nullif(lists, '{}')::jsonb END AS change
      FROM (
        SELECT present, lists, head IS NULL AS is_removal, coalesce(kept.ctid, removed.ctid) AS in_states,
          a.ctid AS in_absent, coalesce(kept.ctid, removed.ctid, a.ctid) IS NOT NULL OR is_new AS applies,
          length(head) > ${INLINE_BYTES} AND kept.bytes = head AS is_same,
          is_new AND u.number = 1 AS needs_no_row,
          NOT present AND (SELECT true FROM absent WHERE id = u.id) IS NOT NULL AS has_absent,
          coalesce(kept.terms, removed.terms) AS had_terms, CASE WHEN present THEN ${termsIn('entry')} END AS terms,
          coalesce(kept.places, removed.places) AS had_places, CASE WHEN present THEN ${placesIn('entry')} END AS places
        FROM unnest(ids, tokens, afters, numbers, presents, heads, list_changes, term_lists, held, entities)
          WITH ORDINALITY u (id, token, after, number, present, head, lists, entry, is_held, entity, n)
        CROSS JOIN LATERAL (SELECT CASE WHEN is_held AND ${HAS_CLAIM} AND ${IS_RECENT}
          THEN ${hasNoRow('u.id')} ELSE false END AS is_new OFFSET 0) first
        LEFT JOIN LATERAL (SELECT ctid, bytes, terms, places FROM states WHERE ${APPLIES} AND present AND NOT is_new
          FOR NO KEY UPDATE SKIP LOCKED) kept ON true
        LEFT JOIN LATERAL (SELECT ctid, terms, places FROM states WHERE ${APPLIES} AND NOT present
          FOR UPDATE SKIP LOCKED) removed ON true
        LEFT JOIN LATERAL (SELECT ctid FROM absent WHERE ${APPLIES}
          AND coalesce(kept.ctid, removed.ctid) IS NULL AND NOT is_new FOR UPDATE SKIP LOCKED) a ON true
        ORDER BY u.n) locked) w;
    changes := batch.changes;

    IF batch.refuses THEN
      RETURN QUERY SELECT u.n, (
        SELECT CASE bool_or(${APPLIES}) WHEN true THEN 'locked' WHEN false THEN 'fenced' ELSE
          CASE WHEN NOT is_held THEN 'locked' WHEN is_held AND (${HAS_CLAIM}) IS NOT TRUE THEN 'fenced' ELSE 'missing' END END
        FROM (SELECT id, token, number FROM states WHERE id = u.id
          UNION ALL SELECT id, token, number FROM absent WHERE id = u.id) r)
      FROM unnest(ids, tokens, afters, numbers, batch.applied, term_lists, held, entities)
        WITH ORDINALITY u (id, token, after, number, applied, entry, is_held, entity, n)
      WHERE NOT applied;
    END IF;

    IF batch.had_terms THEN ${deleteTerms(TERM_CHANGES)};
    END IF;
    IF batch.has_terms THEN ${addTerms(TERM_CHANGES)};
    END IF;
    IF batch.had_places THEN ${deletePlaces(PLACE_CHANGES)};
    END IF;
    IF batch.has_places THEN ${addPlaces(PLACE_CHANGES)};
    END IF;

    PERFORM set_config('${IN_WRITE}', 'on', true);
    IF batch.updates THEN
      UPDATE states s SET number = u.number, shard = u.shard, alarm = u.alarm, saved_at = now(),
        bytes = CASE WHEN is_same THEN s.bytes ELSE head END,
        state = CASE WHEN is_same THEN s.state
          WHEN length(head) > ${INLINE_BYTES} AND copy IS NOT NULL THEN coalesce(nullif(copy::jsonb, s.state), s.state)
          ELSE copy::jsonb END,
        signature = coalesce(u.signature, ''), terms = ${termsIn('entry')}, places = ${placesIn('entry')},
        (${SUMMARY}) = (${summaryIn('entry')})
      FROM unnest(batch.in_states, batch.unchanged, presents, numbers, heads, copies, shard_list, alarms, signatures,
        term_lists) u (in_states, is_same, present, number, head, copy, shard, alarm, signature, entry)
      WHERE present AND s.ctid = in_states;
    END IF;
    -- ON CONFLICT writes one more record to the log for each new row.
    IF true = ANY (batch.joins_absent) THEN ${intoAbsent('batch.joins_absent')};
    END IF;
    IF true = ANY (batch.changes_absent) THEN ${intoAbsent('batch.changes_absent')}
      ON CONFLICT (id) DO UPDATE SET token = excluded.token, number = excluded.number, opened_at = excluded.opened_at,
        entity = excluded.entity, key = excluded.key, alarm = excluded.alarm, shard = excluded.shard, bytes = excluded.bytes,
        inline = excluded.inline, expiry = excluded.expiry;
    END IF;
    IF batch.creates THEN
      INSERT INTO states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places,
        ${SUMMARY})
      SELECT entity, key, copy::jsonb, now(), alarm, shard, id, token, number, head, coalesce(signature, ''),
        ${termsIn('entry')}, ${placesIn('entry')},
        ${summaryIn('entry')}
      FROM unnest(batch.created, ids, tokens, numbers, entities, keys, heads, copies, shard_list, alarms,
        signatures, term_lists) u (creates, id, token, number, entity, key, head, copy, shard, alarm, signature, entry)
      WHERE creates;
    END IF;
    IF batch.leave_absent IS NOT NULL THEN DELETE FROM absent WHERE ctid = ANY (batch.leave_absent); END IF;
    IF batch.leave_states IS NOT NULL THEN DELETE FROM states WHERE ctid = ANY (batch.leave_states); END IF;
    PERFORM set_config('${IN_WRITE}', '', true);
  END;`;

/**
 * Each argument is an array with one element for each write:
 *
 * - `ids`: the hash of the key. `entities`, `keys` and `copies` are the key and its state in readable form.
 * - `tokens`, `afters`, `numbers`: a write applies if the row has its token, and a number from `after` (the
 *   last acknowledged write) to its own. So it can be repeated, and cannot replace a newer one.
 * - `presents`, `heads`: a present key goes to `states`, and another key with a head to `absent`. A write
 *   without a head removes its key. With the number 0, it only stores its token in a blank row.
 * - `shard_list`, `alarms`: the key's shard, and the time of its next alarm.
 * - `list_changes`: NULL, or JSON with the changes of events, receipts and tables (`ListChange` in
 *   `../states/states.ts`). For a removal, NULL deletes all three.
 * - `signatures`, `term_lists`: the key's index entry, and the columns of `SUMMARY`. `rowText` in
 *   `../states/columns.ts` lists the parts of an element of `term_lists`. Both arguments are optional,
 *   because the health check of 0.3.0 omits them.
 *
 * The function returns a row for each write that it has not applied. `n` is its position, from 1. `refusal`
 * is `locked` (try again), `fenced` (the token, the number or the claim does not match) or `missing` (the
 * key has no row, and gets none).
 */
export const write = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.write(
  ids bytea[], tokens uuid[], afters bigint[], numbers bigint[], entities text[], keys text[],
  presents boolean[], heads bytea[], copies text[], shard_list integer[], alarms double precision[],
  list_changes text[], signatures text[] DEFAULT NULL, term_lists text[] DEFAULT NULL
) RETURNS TABLE (n bigint, refusal text) ${settings(schema)} AS $$
DECLARE
  changes jsonb[];
BEGIN
  -- A lone write usually needs one small statement for its key. That would store an unchanged head again.
  IF cardinality(ids) = 1 AND presents[1] AND afters[1] > 0
    AND (list_changes[1] IS NULL OR length(heads[1]) <= ${INLINE_BYTES}) THEN
    ${updateHead('states', FIRST_WRITE)};
    IF FOUND THEN changes := list_changes::jsonb[]; END IF;
  END IF;
  IF changes IS NULL THEN${writeKeys}
  END IF;
  IF array_remove(changes, NULL) <> '{}' THEN${writeLists}
  END IF;
END
$$;
`;
