/** Finds receipts. One statement has the idempotency keys of all calls that wait, at all keys. */

import type { Lookahead } from '../../../contract/appending.ts';
import type { Receipt } from '../../../formats/appended.ts';
import { type Answer, Batcher, type Request } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import { idArray } from '../connection/statement.ts';
import { idOf } from './columns.ts';

interface Lookup extends Request {
  /** Of the key. */
  readonly id: string;
  /** The running call is the first. */
  receipts(): readonly string[];
}

/** For each receipt: its bytes in Base64, null if there is none, or an empty string if it is left out. */
type Found = Answer & { readonly list: readonly (string | null)[] };

/** A larger receipt is read only when its call runs. So a statement and the memory of a key stay small. */
const AHEAD_BYTES = 2_000;

function valuesOf(lookups: readonly Lookup[]): unknown[] {
  const receipts: string[] = [];
  const ends = lookups.map((one) => receipts.push(...one.receipts()));
  return [idArray(lookups.map(({ id }) => id)), [0, ...ends.slice(0, -1)], ends, idArray(receipts.map(idOf))];
}

export class Lookups {
  readonly #batcher: Batcher<Lookup, Found>;
  readonly #decode: (base64: string) => Receipt;

  constructor(database: Database, decode: (base64: string) => Receipt) {
    this.#decode = decode;
    this.#batcher = new Batcher(database, {
      sql: `SELECT n, to_json(ARRAY(
          SELECT (SELECT CASE WHEN at = 1 OR length(bytes) <= ${AHEAD_BYTES} THEN encode(bytes, 'base64') ELSE '' END
            FROM ${database.schema}.receipts WHERE id = l.id AND receipt = a.receipt)
          FROM unnest(($4::bytea[])[after + 1 : last]) WITH ORDINALITY a (receipt, at) ORDER BY at)) AS list
        FROM unnest($1::bytea[], $2::integer[], $3::integer[]) WITH ORDINALITY l (id, after, last, n)`,
      method: 'query',
      values: valuesOf,
    });
  }

  async find(id: string, receipt: string, ahead: Lookahead | undefined): Promise<Receipt | undefined> {
    let asked: readonly string[] | undefined;
    const receipts = (): readonly string[] => {
      // The batcher calls this late, and again for a retry, but `ids` may be called only once.
      asked ??= [receipt, ...(ahead?.ids() ?? [])];
      return asked;
    };
    const { list } = (await this.#batcher.add({ subject: id + receipt, id, receipts }))!;
    const receiptIn = (bytes: string | null): Receipt | undefined =>
      bytes === null ? undefined : this.#decode(bytes);
    for (const [at, bytes] of list.entries())
      if (at > 0 && bytes !== '') ahead!.found(asked![at]!, receiptIn(bytes));
    return receiptIn(list[0]!);
  }

  idle(): Promise<void> {
    return this.#batcher.idle();
  }
}
