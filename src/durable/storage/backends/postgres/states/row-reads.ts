/** Reads pages of rows (`../functions/read.ts`). One statement has the reads of all keys that wait. */
import type { RowRange } from '../../../contract/rows.ts';
import { type Answer, Batcher, type Request } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import { binaryArray, idArray } from '../connection/statement.ts';

interface RowRead extends Request {
  readonly id: string;
  readonly range: RowRange;
}

/** All of it is of one moment. */
export interface FoundRows {
  /** Those of the key's row, or null without one. `States.readRows` fences a stale reader by them. */
  readonly token: string | null;
  readonly number: number | null;
  /** Keys, and values in Base64, in turns. Null if the table is missing. */
  readonly row_list: readonly string[] | null;
  readonly is_last: boolean;
}

/** A guess, so that a statement has few long pages. */
const ROW_BYTES = 250;

export class RowReads {
  readonly #batcher: Batcher<RowRead, Answer & FoundRows>;
  #count = 0;

  constructor(database: Database) {
    const { schema } = database;
    const rows = ['states', 'absent'].map(
      (table) => `SELECT token, number FROM ${schema}.${table} WHERE id = k.id`,
    );
    this.#batcher = new Batcher(database, {
      sql: `SELECT n, r.*, page.*
        FROM unnest($1::bytea[], $2::text[], $3::bytea[], $4::bytea[], $5::boolean[], $6::integer[])
          WITH ORDINALITY k (id, wanted, first, beyond, backwards, max_rows, n)
        LEFT JOIN LATERAL (${rows.join(' UNION ALL ')} LIMIT 1) r ON true,
        ${schema}.read_rows(id, wanted, first, beyond, backwards, max_rows) page`,
      method: 'query',
      values: (reads) => {
        const ranges = reads.map(({ range }) => range);
        const bounds = (name: 'from' | 'to'): Buffer =>
          binaryArray(
            'bytea',
            ranges.map((range) => Buffer.from(range[name], 'hex')),
          );
        return [
          idArray(reads.map(({ id }) => id)),
          ranges.map(({ table }) => table),
          bounds('from'),
          bounds('to'),
          ranges.map(({ reverse }) => reverse),
          ranges.map(({ limit }) => limit),
        ];
      },
    });
  }

  async read(id: string, range: RowRange): Promise<FoundRows> {
    // Each read has its own subject, so that the reads of one key can share a statement.
    const subject = `${id}${this.#count++}`;
    return (await this.#batcher.add({ subject, size: range.limit * ROW_BYTES, id, range }))!;
  }

  idle(): Promise<void> {
    return this.#batcher.idle();
  }
}
