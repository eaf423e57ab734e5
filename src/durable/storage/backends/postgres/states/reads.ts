/** Reads the events and receipts of a key in pages, so that a time limit does not limit their size. */
import { LimitError } from '../../../../../core/errors.ts';
import { heap } from '../../../../../core/platform/node/heap.ts';
import { type Answer, Batcher, type Kind, type Request } from '../connection/batcher.ts';
import type { Database, Query } from '../connection/database.ts';
import { idArray } from '../connection/statement.ts';
import { exactHead } from './steady-head.ts';

/** Bytes are in Base64. */
export interface Stored {
  readonly head: string | null;
  readonly event_list: readonly string[] | null;
  readonly receipt_list: readonly string[] | null;
}

/** Only the first page has the head. */
export interface Page extends Stored {
  /** `TOKEN/NUMBER` of the key's row, which each open and write changes. `States.open` builds this too. */
  readonly version: string | null;
  /** Where the next page begins, if there is one. */
  readonly rest: string | null;
}

interface Read extends Request {
  readonly size: number;
  readonly start: string | undefined;
  readonly withReceipts: boolean;
}

const PAGE_BYTES = 500_000;
/** The events of a key wait as text until all have arrived, and may take so much of the heap. */
const HEAP_SHARE = 0.5;

export class Reads {
  readonly #pages: Batcher<Read, Answer & Page>;
  readonly #read: (read: Read) => Promise<Page | undefined>;

  /** @param query - if it is given, it runs each read alone */
  constructor(database: Database, query?: Query) {
    const { schema } = database;
    const rows = ['states', 'absent'].map(
      (table) => `SELECT token, number, bytes FROM ${schema}.${table} WHERE id = k.id`,
    );
    const kind: Kind<Read, Answer & Page> = {
      sql: `SELECT n, token || '/' || number AS version, lists.*,
          CASE WHEN start IS NULL THEN encode(${exactHead(`${schema}.events`, 'k.id', 'r.bytes')}, 'base64') END AS head
        FROM unnest($1::bytea[], $2::text[], $3::boolean[], $4::integer[])
          WITH ORDINALITY k (id, start, with_receipts, size, n)
        LEFT JOIN LATERAL (${rows.join(' UNION ALL ')} LIMIT 1) r ON true,
        ${schema}.read_lists(id, start::jsonb, with_receipts, size) lists`,
      // Tools read with this statement too, and must not migrate the schema.
      method: 'look',
      values: (reads) => [
        idArray(reads.map(({ subject }) => subject)),
        reads.map(({ start }) => start),
        reads.map(({ withReceipts }) => withReceipts),
        reads.map(({ size }) => size),
      ],
    };
    this.#pages = new Batcher(database, kind);
    this.#read = async (read) =>
      query ? (await query<Page>(kind.sql, kind.values([read])))[0] : await this.#pages.add(read);
  }

  /** Adds the other pages to the first one. Undefined if the key has changed meanwhile. */
  async complete(id: string, first: Page, withReceipts: boolean): Promise<Stored | undefined> {
    const pages = [first];
    let room = HEAP_SHARE * heap.limitBytes;
    for (let page = first; page.rest !== null; pages.push(page)) {
      page = (await this.#read({ subject: id, size: PAGE_BYTES, start: page.rest, withReceipts }))!;
      if (page.version !== first.version) return undefined;
      for (const event of page.event_list ?? []) room -= event.length;
      if (room < 0)
        throw new LimitError(
          'max-old-space-size',
          'the events of a key do not fit into the heap. Raise --max-old-space-size',
        );
    }
    return {
      head: first.head,
      event_list: pages.flatMap((page) => page.event_list ?? []),
      receipt_list: pages.flatMap((page) => page.receipt_list ?? []),
    };
  }

  /** Reads the head of a key, and the beginning of its lists. */
  async first(id: string, size: number): Promise<Page> {
    return (await this.#read({ subject: id, size, start: undefined, withReceipts: true }))!;
  }

  idle(): Promise<void> {
    return this.#pages.idle();
  }
}
