/**
 * The sweep of `postgres()` (`../../../contract/sweeper.ts`). Each host sweeps the whole schema. Its
 * statements skip locked rows, so hosts wait neither for each other nor for a write, and cannot deadlock.
 * `states()` also sweeps, with the time 0, at which nothing has expired.
 */
import type { Sweeper } from '../../../contract/sweeper.ts';
import type { Database } from '../connection/database.ts';
import { UNUSED_HOURS } from '../functions/open.ts';
import { FINISHED } from '../functions/write.ts';
import { IS_IN_EXPIRY_INDEX } from '../schema/indexes.ts';
import { AS_BLANK, hasExpiredInline, sweepInline } from './inline-sweep.ts';
import type { States } from './states.ts';

const BATCH = 1_000;

interface Found {
  readonly count: number;
  readonly has_expired: boolean;
  readonly has_inline: boolean;
  readonly has_dropped: boolean;
}

export function sweeperIn(database: Database, states: () => States): Sweeper {
  const { schema } = database;
  const deleting = (table: string, condition: string): string => `WITH deleted AS (
      DELETE FROM ${schema}.${table} WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM ${schema}.${table} WHERE ${condition} LIMIT ${BATCH} FOR UPDATE SKIP LOCKED))
      RETURNING id)`;
  // The row of a removal must outlast any lag of a standby, so no clock of a host has a say.
  const blanks = `${deleting('absent', `bytes IS NULL AND opened_at < now() - interval '${UNUSED_HOURS} hours'`)}
    SELECT count(*) AS count,
    EXISTS (SELECT FROM ${schema}.receipts WHERE ${IS_IN_EXPIRY_INDEX} AND until <= $1) AS has_expired,
    ${hasExpiredInline(schema)} AS has_inline,
    EXISTS (SELECT FROM ${schema}.entity_tables WHERE id IS NULL) AS has_dropped FROM deleted`;
  // The server's clock stands in for those of the hosts that this one is not connected to.
  const untilMs = `(SELECT least($1::double precision,
      CASE WHEN count(*) > $2 THEN extract(epoch FROM now())::double precision * 1000 END)
    FROM ${schema}.hosts WHERE entities <> '[]')`;
  // The row of a finished key becomes blank. The UPDATE by ctid misses a row that was opened or written since
  // this statement began.
  const receipts = `${deleting('receipts', `${IS_IN_EXPIRY_INDEX} AND until <= ${untilMs}`)},
    finished AS (
      UPDATE ${schema}.absent SET ${AS_BLANK}
      WHERE ctid = ANY (ARRAY(SELECT (
          SELECT ctid FROM ${schema}.absent WHERE id = d.id AND opened_at = ${FINISHED}
            AND (SELECT max(until) FROM ${schema}.receipts WHERE id = d.id) <= ${untilMs}
          FOR UPDATE SKIP LOCKED)
        FROM (SELECT DISTINCT id FROM deleted) d)))
    SELECT count(*) AS count FROM deleted`;
  // A table goes in the statement after its last rows.
  const dropped = `WITH dropped AS MATERIALIZED (
      SELECT number FROM ${schema}.entity_tables WHERE id IS NULL LIMIT ${BATCH} FOR UPDATE SKIP LOCKED),
    deleted AS (DELETE FROM ${schema}.entity_rows WHERE ctid = ANY (ARRAY(
        SELECT r.ctid FROM dropped d, LATERAL (
          SELECT ctid FROM ${schema}.entity_rows WHERE number = d.number LIMIT ${BATCH}) r LIMIT ${BATCH}))
      RETURNING 1),
    emptied AS (DELETE FROM ${schema}.entity_tables WHERE number = ANY (ARRAY(SELECT number FROM dropped d
        WHERE (SELECT 1 FROM ${schema}.entity_rows WHERE number = d.number LIMIT 1) IS NULL))
      RETURNING 1)
    SELECT (SELECT count(*) FROM deleted) + (SELECT count(*) FROM emptied) AS count`;

  return {
    deletesFinished: true,
    async *sweep(host) {
      let row: Found | undefined;
      do {
        [row] = await database.byIndex<Found>(blanks, [host.nowMs()]);
        yield;
      } while (row!.count === BATCH);
      if (row!.has_dropped) while ((await database.byIndex(dropped, []))[0]!.count !== 0) yield;
      if (!row!.has_expired && !row!.has_inline) return;
      const { ms, hosts } = await host.slowestClock();
      if (row!.has_inline && ms > Number.NEGATIVE_INFINITY)
        yield* sweepInline(
          database,
          (await database.query(`SELECT ${untilMs} AS ms`, [ms, hosts]))[0]!.ms as number,
        );
      if (!row!.has_expired) return;
      do yield;
      while ((await database.byIndex(receipts, [ms, hosts]))[0]!.count === BATCH);
    },
    release: async (blanks) => {
      for (const [, token] of blanks) states().release(token);
    },
    restore: async ([, token]) => states().restore(token),
    keep: async ([key, token]) => await states().keep(key, token),
  };
}
