/**
 * Turns writes into calls of the SQL function `write`. A lone write that changes only the head of its key
 * skips that function, which takes about a third of the server's time for it.
 */
import { type Answer, Batcher, type Request } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import type { Health } from '../connection/health.ts';
import { binaryArray, idArray } from '../connection/statement.ts';
import { updateHead } from '../functions/write.ts';
import { type KeyColumns, withClaim } from './columns.ts';

/** What a write stores. A removal has no head. */
export interface Content {
  readonly isPresent: boolean;
  readonly head?: Buffer;
  readonly copy?: string | undefined;
  readonly shard?: number;
  readonly alarm?: number | undefined;
  /** A `ListChange` of `states.ts`, as JSON. */
  readonly lists?: string | undefined;
  readonly signature?: string | undefined;
  /** A `rowText` of `columns.ts`. */
  readonly terms?: string | undefined;
  /** Set if the key probably exists, and keeps its lists and index entry. Never set for a first write. */
  readonly isOnlyHead?: boolean;
}

export interface Write extends Request {
  readonly columns: KeyColumns;
  readonly uuid: string;
  readonly after: number;
  readonly number: number;
  /** The claim of its shard, as long as the key may have no row. */
  readonly claim: string | undefined;
  readonly content: Content;
}

export type Refused = Answer & { readonly refusal: 'locked' | 'fenced' | 'missing' };

/** The order is that of the parameters of `write` in `../functions/write.ts`. */
function valuesOfWrites(writes: readonly Write[]): unknown[] {
  const all = <T>(pick: (write: Write) => T): T[] => writes.map(pick);
  const texts = (pick: (write: Write) => string | undefined): Buffer => binaryArray('text', all(pick));
  const heads = all(({ content }) => content.head);
  return [
    idArray(all(({ subject }) => subject)),
    all(({ uuid }) => uuid),
    all(({ after }) => after),
    all(({ number }) => number),
    texts(({ columns }) => columns.entity),
    texts(({ columns }) => columns.key ?? undefined),
    all(({ content }) => content.isPresent),
    binaryArray('bytea', heads),
    texts(({ content }) => content.copy),
    all(({ content }) => content.shard),
    all(({ content }) => content.alarm),
    texts(({ content }) => content.lists),
    texts(({ content }) => content.signature),
    texts(({ content, claim }) => withClaim(content.terms, claim)),
  ];
}

const parameters = (count: number): string[] => Array.from({ length: count }, (_, at) => `$${at + 1}`);

export function writesTo(database: Database, health: Health): Batcher<Write, Refused> {
  const { schema } = database;
  const alone = `${updateHead(`${schema}.states`, parameters(10))} RETURNING true`;
  return new Batcher(database, {
    sql: `SELECT n, refusal FROM ${schema}.write(${parameters(14).join(', ')})`,
    method: 'call',
    values: valuesOfWrites,
    shortcut: ({ subject, uuid, after, number, content }) => {
      // The function keeps its plans even behind a pooler that loses prepared statements.
      if (!content.isOnlyHead || !database.keepsPrepared) return undefined;
      const { head, copy, shard, alarm, signature, terms } = content;
      const id = Buffer.from(subject, 'base64');
      return [alone, [id, uuid, after, number, head, copy, shard, alarm, signature, terms]];
    },
    isLocked: (answer) => answer?.refusal === 'locked',
    health,
  });
}
