/**
 * The `TermIndex` of `postgres()` (`../../../contract/term-index.ts`), with the queries of the table
 * `index_terms`. `order.ts` adds those for sort keys. Each statement reads a bounded number of rows, except
 * `count`. Runs that are due have no terms, so `find` and `count` add the rows of `due-runs.ts`.
 */

import { DamagedError } from '../../../contract/reader.ts';
import { fullKey } from '../../../contract/shards.ts';
import type { TermCount, TermIndex, TermQuery } from '../../../contract/term-index.ts';
import { hasFields } from '../../../formats/index-entry.ts';
import { termsOf } from '../../../formats/task-terms.ts';
import { type Answer, Batcher, type Request } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import { Failure, NOT_PERMITTED, READ_ONLY } from '../connection/failure.ts';
import { idArray } from '../connection/statement.ts';
import { placesIn, termsIn } from '../functions/write.ts';
import { IS_DUE, PREFIX_LENGTH, PREFIX_OF_KEY } from '../schema/indexes.ts';
import { entryText, fromText, idOf, toText } from '../states/columns.ts';
import { ValueCodec } from '../states/value-codec.ts';
import { dueCounts, dueKeys } from './due-runs.ts';
import { type KeyRow, orderIn, withSignatures } from './order.ts';

/** How many rows get new terms in one statement. */
const PAGE = 256;
/** A rebuild takes the ids in so many slices, in random order, so that several hosts share the work. */
const SLICES = 64;
/** To choose the rarest term, so many rows of each are counted. */
const SAMPLE = 1_000;

/** The values are the entity, the terms, the trusted signatures, the key and id of `after`, and the limit. */
function findSql(schema: string, { entity, needs, terms }: TermQuery): string {
  const isAfter = `(prefix, id) > (left($4, ${PREFIX_LENGTH}), $5)`;
  const ofTerm = `FROM ${schema}.index_terms WHERE term = t AND ${isAfter} ORDER BY prefix, id`;
  const rarest = `ORDER BY (SELECT count(*) FROM (SELECT ${ofTerm} LIMIT ${SAMPLE}) sample) LIMIT 1`;
  const due = dueKeys(
    schema,
    entity,
    needs === 'any' ? terms : [],
    `WHERE ${isAfter} ORDER BY prefix, id LIMIT $6`,
  );
  return `${withSignatures(schema)}, candidates AS (
      SELECT c.* FROM (SELECT t FROM unnest($2::uuid[]) t ${needs === 'all' && terms.length > 1 ? rarest : ''}) terms,
        LATERAL (SELECT prefix, id ${ofTerm} LIMIT $6) c
      UNION
      SELECT c.* FROM (SELECT * FROM signatures WHERE signature <> ALL ($3::text[])) s, LATERAL (
        SELECT * FROM (
          SELECT ${PREFIX_OF_KEY} AS prefix, id FROM ${schema}.states
          WHERE entity = $1 AND signature = s.signature) untrusted
        WHERE ${isAfter} ORDER BY prefix, id LIMIT $6) c
      ORDER BY prefix, id LIMIT $6)
    SELECT DISTINCT ON (prefix, id) key, size, matches FROM (SELECT c.*, r.* FROM candidates c, LATERAL (
      SELECT key, length(bytes) AS size, CASE WHEN $3 IS NULL OR signature = ANY ($3)
        THEN coalesce(terms ${needs === 'all' ? '@>' : '&&'} $2, false) END AS matches
      FROM ${schema}.states WHERE id = c.id LIMIT 1) r ${due}) found
    ORDER BY prefix, id, matches DESC LIMIT $6`;
}

/** The values are the entity and the terms. */
const countSql = (schema: string, entity: string): string =>
  `SELECT replace(term::text, '-', '') AS term, shard, sum(times) AS count FROM (
      SELECT term, shard, times FROM ${schema}.index_terms ${dueCounts(schema, entity)}) t
    WHERE term = ANY ($2::uuid[]) GROUP BY t.term, shard`;

interface RebuiltRow extends KeyRow {
  readonly id64: string;
  readonly token: string;
  readonly number: number;
  readonly terms: readonly string[] | null;
  readonly places: readonly string[];
  readonly counts_due: boolean;
}

/** An id has 32 bytes. */
const startOf = (slice: number): Buffer =>
  slice === SLICES ? Buffer.alloc(33, 0xff) : Buffer.of((slice * 256) / SLICES);

const keyOf = ({ key }: KeyRow): string => fromText(key ?? '');
const bytesOf = (id: string): Buffer => Buffer.from(id, 'base64');

export function termIndexIn(database: Database): TermIndex {
  const codec = new ValueCodec(database.place);
  const { schema } = database;
  const heads = new Batcher<Request, Answer & { readonly head: string | null }>(database, {
    sql: `SELECT n, (SELECT encode(bytes, 'base64') FROM ${schema}.states WHERE id = k.id) AS head
      FROM unnest($1::bytea[]) WITH ORDINALITY k (id, n)`,
    method: 'query',
    values: (reads) => [idArray(reads.map(({ subject }) => subject))],
  });
  const read = async (entity: string, row: KeyRow): Promise<unknown> => {
    const key = fullKey(entity, keyOf(row));
    const { head } = (await heads.add({ subject: idOf(key), size: row.size }))!;
    return codec.decodeAll(key, { head, event_list: null, receipt_list: null }, true).value;
  };

  const page = `SELECT key, length(bytes) AS size, encode(id, 'base64') AS id64, token, number, to_json(terms) AS terms,
      to_json(ARRAY(SELECT encode(p, 'hex') FROM unnest(places) p)) AS places,
      ${IS_DUE} AS counts_due
    FROM ${schema}.states WHERE entity = $1 AND signature = $2 AND id > $3 AND id < $4 ORDER BY id LIMIT ${PAGE}`;
  // A row with the same token and number still has the value that was read.
  const update = `UPDATE ${schema}.states s
    SET signature = u.signature, terms = ${termsIn('u.entry')}, places = ${placesIn('u.entry')}
    FROM unnest($1::bytea[], $2::uuid[], $3::bigint[], $4::text[], $5::text[]) u (id, token, number, signature, entry)
    WHERE s.ctid = (SELECT ctid FROM ${schema}.states WHERE id = u.id AND token = u.token AND number = u.number
      AND signature = $6 FOR NO KEY UPDATE SKIP LOCKED)`;

  const rebuild: TermIndex['rebuild'] = async (entity, signature, entryOf, rest) => {
    const changeOf = async (row: RebuiltRow) => {
      try {
        const head = await read(entity, row);
        const terms = (row.terms ?? []).map((term) => term.replaceAll('-', ''));
        const entry = entryOf(keyOf(row), head, { signature, terms, sortKeys: row.places });
        if (entry === undefined) return [];
        const text = entryText(termsOf(entity, head, entry, row.counts_due), entry.sortKeys);
        return [{ ...row, signature: entry.signature, text }];
      } catch (error) {
        if (error instanceof DamagedError) return [];
        throw error;
      }
    };
    /** Returns the last id of a full page. */
    const step = async (after: Buffer, before: Buffer): Promise<Buffer | undefined> => {
      const rows = await database.byIndex<RebuiltRow>(page, [toText(entity), signature, after, before]);
      const changes = (await Promise.all(rows.map(changeOf))).flat();
      const ids = idArray(changes.map(({ id64 }) => id64));
      const others = (['token', 'number', 'signature', 'text'] as const).map((name) =>
        changes.map((one) => one[name]),
      );
      if (changes.length > 0) await database.byIndex(update, [ids, ...others, signature]);
      if (rows.length < PAGE) return undefined;
      await rest?.();
      return bytesOf(rows.at(-1)!.id64);
    };
    const first = await step(startOf(0), startOf(SLICES));
    if (first === undefined) return;
    for (const slices = [...Array(SLICES).keys()]; slices.length > 0;) {
      const slice = slices.splice(Math.floor(Math.random() * slices.length), 1)[0]!;
      let after: Buffer | undefined = [first, startOf(slice)].sort(Buffer.compare)[1];
      while (after !== undefined) after = await step(after, startOf(slice + 1));
    }
  };

  const signatures: TermIndex['signatures'] = async (entity) => {
    const sql = `${withSignatures(schema)} SELECT * FROM signatures WHERE signature IS NOT NULL`;
    const rows = await database.byIndex<{ signature: string }>(sql, [toText(entity)]);
    return rows.map(({ signature }) => signature);
  };

  // It waits for locked rows, because an `open` locks a row and leaves its terms. Opens and writes wait for
  // no row, so this cannot deadlock with them.
  const emptying = `WITH changed AS (
      UPDATE ${schema}.states SET signature = '' WHERE id = ANY (ARRAY(
        SELECT id FROM ${schema}.states WHERE entity = $1 AND signature = $2 AND id > $3
        ORDER BY id LIMIT ${PAGE} FOR NO KEY UPDATE))
      RETURNING id)
    SELECT encode(id, 'base64') AS id64 FROM changed ORDER BY id`;

  const invalidate: TermIndex['invalidate'] = async (entity) => {
    let count = 0;
    for (const signature of (await signatures(entity)).filter(hasFields))
      for (let after: string | undefined = ''; after !== undefined;) {
        const values: unknown[] = [toText(entity), signature, bytesOf(after)];
        const rows = await database.byIndex<{ id64: string }>(emptying, values);
        count += rows.length;
        after = rows[PAGE - 1]?.id64;
      }
    return count;
  };

  const listed = (entity: string, row: KeyRow) => ({ key: keyOf(row), read: () => read(entity, row) });

  return {
    ...orderIn(database, listed),
    signatures,
    invalidate,
    rebuild: (...args) =>
      rebuild(...args).catch((error: unknown) => {
        // A replica, or a role that may only read, gets the same results more slowly.
        if (!(error instanceof Failure && [READ_ONLY, NOT_PERMITTED].includes(error.code!))) throw error;
      }),
    find: async (query) => {
      const { entity, terms, trusted, after, limit } = query;
      const id = bytesOf(after === undefined ? '' : idOf(fullKey(entity, after)));
      const values = [toText(entity), terms, trusted, toText(after ?? ''), id, limit];
      const sql = findSql(schema, query);
      return (await database.byIndex<KeyRow & { matches: boolean | null }>(sql, values)).map((row) => ({
        ...listed(entity, row),
        matches: row.matches ?? undefined,
      }));
    },
    count: (terms, entity) => database.byIndex<TermCount>(countSql(schema, entity), [toText(entity), terms]),
  };
}
