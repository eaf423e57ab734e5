/**
 * One call of `entityStates()`: its sources, and the position of each row. `pager.ts` fills the page.
 *
 * The index proposes the keys of a range, and all keys with untrusted sort keys. If these are too many,
 * as on a read-only replica, or if there is no index, the source is the list of all keys.
 *
 * Values are sorted by type first, so a bound or a limit can hide all those of a wrong type. To log them, a
 * first page also looks at the two ends of the order.
 */
import type { Logger } from '../../../../core/platform/logger.ts';
import { copyOf } from '../../../../core/term/copy.ts';
import { indexOf } from '../../../storage/contract/abilities.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import type { Range, TermIndex } from '../../../storage/contract/term-index.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import {
  ALL,
  type Bounds,
  beyond,
  bytesOfKey,
  decodeKey,
  encodeKey,
  encodeValue,
  narrowed,
  type Ordered,
  reachedAt,
  startingWith,
  stemOf,
  typeIn,
  widened,
} from '../../../storage/formats/key-order.ts';
import { byCodePoint, inBatches } from '../../../storage/formats/sorted-keys.ts';
import type { Definition, StateRow } from '../../key/definition.ts';
import { checkOrderedQuery, type OrderedQuery, warnOfBounds } from '../../key/index-checks.ts';
import {
  fieldIn,
  fieldsOf,
  matches,
  type Order,
  type Sample,
  sortedAs,
  type Where,
} from '../../key/indexed-fields.ts';
import { isBelowByNull, NULL_CURE } from '../../key/null-bounds.ts';
import { Cursors, type Position } from './cursor.ts';
import type { Indexer } from './indexer.ts';
import { type Lister, proposed } from './lister.ts';
import { type Batch, fillPage, growingSizes, type Proposed } from './pager.ts';

interface Row extends Position {
  readonly state: unknown;
  /** The value, and then the key. */
  readonly at: Ordered;
}

/** How many keys are read at a time. */
const BATCH = 256;
const MAX_UNTRUSTED = 1_000;
/** Hosts with older code may write many rows while the index catches up. Each round is shorter. */
const ROUNDS = 3;
/** The positions of all values but null. */
const NOT_NULL: Bounds = { ...ALL, from: startingWith(sortedAs(null)).to };

export class OrderedSearch {
  readonly #definition: Definition;
  readonly #logger: Logger;
  readonly #orders: readonly Order[];
  readonly #where: Where;
  readonly #orderBy: string | undefined;
  readonly #reverse: boolean;
  readonly #limit: number;
  readonly #cursors: Cursors;
  readonly #after: Position | undefined;
  readonly #bounds: Bounds;
  /** The bounds as the user has given them. Empty if `where` fixes the field of `orderBy`. */
  readonly #given: Pick<OrderedQuery, 'from' | 'to'>;
  readonly #checksEnds: boolean;
  /** A bound, or else the first value that was read. */
  #sample: Sample | undefined;

  /** @throws OptionsError */
  constructor(definition: Definition, query: OrderedQuery, logger: Logger) {
    this.#orders = checkOrderedQuery(definition, query);
    const { where = {}, orderBy, from, to, after, reverse = false, limit = Number.POSITIVE_INFINITY } = query;
    this.#definition = definition;
    this.#logger = logger;
    this.#where = { ...where };
    this.#orderBy = orderBy;
    this.#reverse = reverse;
    this.#limit = limit;
    this.#cursors = new Cursors(definition, query);
    this.#after = after === undefined ? undefined : this.#cursors.positionOf(after);
    const isFixed = orderBy !== undefined && Object.hasOwn(where, orderBy);
    const bounds = narrowed(isFixed ? startingWith(sortedAs(where[orderBy])) : ALL, {
      ...(from !== undefined && { from: encodeValue(from) ?? encodeKey('from', from) }),
      ...(to !== undefined && { to: encodeValue(to) ?? encodeKey('to', to) }),
    });
    this.#bounds = this.#after
      ? beyond(bounds, this.#after.value + bytesOfKey(this.#after.key), reverse)
      : bounds;
    this.#given = isFixed ? {} : { from, to };
    const bound = from ?? to ?? null;
    if (bound !== null) this.#sample = { value: bound, source: 'which a query compares with' };
    const isTyped = (fieldIn((definition.options.state ?? {}) as Where, orderBy ?? '') ?? null) !== null;
    const mayHide = bound !== null || (!isTyped && limit < Number.POSITIVE_INFINITY);
    this.#checksEnds = orderBy !== undefined && !isFixed && after === undefined && mayHide;
    warnOfBounds(definition, query, logger);
  }

  async run(indexer: Indexer, lister: Lister): Promise<StateRow[]> {
    if (this.#limit === 0) return [];
    const { name, options } = this.#definition;
    const hasIndex = this.#orders.length > 0 && indexOf(options.storage) !== undefined;
    const source = hasIndex ? this.#byIndex(indexer, lister) : this.#byKey(lister);
    const paging = { limit: this.#limit, pick: this.#rowOf, compare: this.#compare };
    const page = await fillPage(this.#logger, name, source, paging);
    this.#warnIfNull(page.at(this.#reverse ? -1 : 0));
    return page.map((row) => ({ key: row.key, state: row.state, cursor: this.#cursors.of(row) }));
  }

  #warnIfNull(lowest: Row | undefined): void {
    const { from, to } = this.#given;
    if (lowest === undefined || to === undefined || !isBelowByNull(decodeKey(lowest.value), from, to)) return;
    const { name } = this.#definition;
    const line = `a query of ${name} with the option to has returned ${fullKey(name, lowest.key)}, because null in its field ${this.#orderBy} sorts below all values. ${NULL_CURE}`;
    this.#logger.report('RANGE_INCLUDES_NULL', line, { per: `${name}.${this.#orderBy}` });
  }

  readonly #compare = (one: Ordered, other: Ordered): number =>
    one === other ? 0 : one < other === this.#reverse ? 1 : -1;

  readonly #rowOf = (key: string, envelope: Envelope): Row | undefined => {
    const fields = fieldsOf(this.#definition);
    const orderBy = this.#orderBy;
    const state = fields.loaded(key, envelope);
    fields.checkVersion(this.#logger, key, envelope);
    if (!matches(state, this.#where)) return undefined;
    if (orderBy !== undefined) this.#checkType(key, state, orderBy);
    const value = orderBy === undefined ? '' : sortedAs(fieldIn(state, orderBy));
    const at = value + bytesOfKey(key);
    return at >= this.#bounds.from && at < this.#bounds.to
      ? { key, state: copyOf(state), value, at }
      : undefined;
  };

  #checkType(key: string, state: Where, field: string): void {
    fieldsOf(this.#definition).checkOrdered(this.#logger, key, state, [field], this.#sample);
    const value = fieldIn(state, field) ?? null;
    if (this.#sample === undefined && value !== null && encodeValue(value) !== undefined)
      this.#sample = { value, source: `in which ${fullKey(this.#definition.name, key)} has` };
  }

  /** Returns the keys with the lowest and the highest value, unless both have one type, that of the bound. */
  async #endsOfOtherTypes(index: TermIndex, start: Ordered, trusted: readonly string[]): Promise<Proposed[]> {
    const bounds = { from: start + NOT_NULL.from, to: start + NOT_NULL.to };
    const query = { entity: this.#definition.name, ...bounds, limit: 1, trusted, maxUntrusted: 1 };
    const ranges = await Promise.all([false, true].map((reverse) => index.range({ ...query, reverse })));
    const ends = ranges.flatMap(({ sorted }) => sorted);
    const types = new Set(ends.map(({ sortKey }) => typeIn(sortKey.slice(start.length))));
    if (this.#sample !== undefined) types.add(typeIn(sortedAs(this.#sample.value)));
    return types.size > 1 ? ends.map(proposed) : [];
  }

  async *#byKey(lister: Lister): AsyncGenerator<Batch> {
    const isInOrder = this.#orderBy === undefined;
    const reverse = this.#reverse;
    const pages = lister.pages(this.#definition, BATCH, {
      after: isInOrder ? this.#after?.key : undefined,
      limit: isInOrder ? this.#limit : BATCH,
      reverse,
      compare: reverse ? (one, other) => byCodePoint(other, one) : byCodePoint,
    });
    for await (const { keys } of pages)
      yield { keys, reached: isInOrder ? bytesOfKey(keys.at(-1)!.key) : undefined };
  }

  async *#byIndex(indexer: Indexer, lister: Lister): AsyncGenerator<Batch> {
    const definition = this.#definition;
    const index = indexOf(definition.options.storage)!;
    const reverse = this.#reverse;
    // Without `orderBy`, `where` also has the last field, so only the key is left of a sort key.
    const starts = this.#orders.map(
      (order) =>
        fieldsOf(definition).startOf(order, (field) => this.#where[field]) +
        (this.#orderBy === undefined ? stemOf(sortedAs(this.#where[order.at(-1)!])) : ''),
    );
    let bounds = widened(this.#bounds);
    let checksEnds = this.#checksEnds;
    for (let round = 0; round < ROUNDS; round += 1) {
      const trusted = await indexer.catchUp(definition, [], this.#orders);
      const rangeAt = async (start: Ordered, limit: number): Promise<Range & Pick<Batch, 'reached'>> => {
        const within = { from: start + bounds.from, to: start + bounds.to };
        const query = { entity: definition.name, ...within, reverse, limit, trusted };
        const range = await index.range({ ...query, maxUntrusted: MAX_UNTRUSTED });
        return { ...range, reached: range.sorted[limit - 1]?.sortKey.slice(start.length) };
      };
      for (const limit of growingSizes(this.#limit, BATCH)) {
        // Each range has all rows, so the one that gets furthest is enough.
        const [ranges, ends] = await Promise.all([
          Promise.all(starts.map((start) => rangeAt(start, limit))),
          checksEnds ? this.#endsOfOtherTypes(index, starts[0]!, trusted) : [],
        ]);
        checksEnds = false;
        if (ends.length > 0) yield { keys: ends };
        const { sorted, untrusted, reached } =
          ranges.find((range) => range.reached === undefined) ??
          ranges.sort((one, other) => this.#compare(other.reached!, one.reached!))[0]!;
        if (untrusted.length >= MAX_UNTRUSTED) break;
        for (const some of inBatches(untrusted, BATCH)) yield { keys: some.map(proposed) };
        yield { keys: sorted.map(proposed), reached: reached && reachedAt(reached, reverse) };
        if (reached === undefined) return;
        bounds = beyond(bounds, reached, reverse);
      }
    }
    const line = `a query of ${definition.name} reads all its keys, because ${MAX_UNTRUSTED} or more stay unindexed. Let this node write to the storage, or finish the deploy`;
    this.#logger.report('QUERY_FULL_SCAN', line, { per: definition.name });
    yield* this.#byKey(lister);
  }
}
