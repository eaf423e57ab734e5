/**
 * A cursor has the position of a row, so it stays valid when the row changes or goes. It may come back from a
 * browser. Whatever it says, it can only narrow the query. It may reach another node or release, so keep its
 * format, and let it depend only on the definition, the query and the row.
 */
import { show, wrongOption } from '../../../../core/checks.ts';
import { termOf } from '../../../storage/formats/index-entry.ts';
import type { Ordered } from '../../../storage/formats/key-order.ts';
import type { Definition } from '../../key/definition.ts';
import type { OrderedQuery } from '../../key/index-checks.ts';
import { textOf, typeOf, type Where } from '../../key/indexed-fields.ts';

export interface Position {
  /** Of the field of `orderBy`, or empty. */
  readonly value: Ordered;
  readonly key: string;
}

export class Cursors {
  readonly #tag: string;
  /** Without `orderBy`, a source begins at the key. A value would make it read on, and find no row. */
  readonly #values: RegExp;

  /** The direction and the bounds are no part of the tag, so a cursor also leads to the previous page. */
  constructor({ name, options }: Definition, { where = {}, orderBy }: OrderedQuery) {
    const conditions = Object.entries(where).map(([field, value]) => termOf(field, textOf(value)!));
    // After a deploy that converts the field, a position would lie before or behind all rows.
    const type = orderBy && typeOf((options.state as Where)[orderBy]);
    this.#tag = termOf(name, `${orderBy} ${type}`, ...conditions.sort()).slice(0, 8);
    this.#values = orderBy === undefined ? /^$/ : /^[0-9a-f]+$/;
  }

  of({ value, key }: Position): string {
    return Buffer.from(JSON.stringify([this.#tag, value, key])).toString('base64url');
  }

  /** @throws OptionsError */
  positionOf(cursor: unknown): Position {
    try {
      const text = typeof cursor === 'string' ? Buffer.from(cursor, 'base64url').toString() : '';
      const [, value, key] = JSON.parse(text);
      const isValid = typeof key === 'string' && typeof value === 'string' && this.#values.test(value);
      if (isValid && value.length % 2 === 0 && this.of({ value, key }) === cursor) return { value, key };
    } catch {
      // The error below says more.
    }
    const expected = 'the cursor of a row, from a query with the same where and orderBy';
    throw wrongOption('after', expected, show(cursor));
  }
}
