/**
 * One call of `entityStates()`: its sources, and the position of each row. `pager.ts` fills the page.
 *
 * The index proposes the keys of a range, and all keys with untrusted sort keys. If these are too many,
 * as on a read-only replica, or if there is no index, the source is the list of all keys.
 *
 * Values are sorted by type first, so a bound or a limit can hide all those of a wrong type. So a first page
 * also looks for such values. They fail a query with bounds, and any other query logs them.
 */
import { show } from '../../../../core/checks.ts';
import { OptionsError } from '../../../../core/errors.ts';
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
import { checkOrderedQuery, type OrderedQuery } from '../../key/index-checks.ts';
import {
  fieldIn,
  fieldsOf,
  matches,
  type Order,
  type Sample,
  sortedAs,
  type Where,
} from '../../key/indexed-fields.ts';
import { isIn, NOT_NULL, nullGaps, type OtherType, otherTypes, outsideOf } from '../../key/ranges.ts';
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

/** For two arrays, returns the first elements that differ, and their path, such as `[1]`. */
function firstDifference(one: unknown, other: unknown, path = ''): [string, unknown, unknown] {
  if (!Array.isArray(one) || !Array.isArray(other)) return [path, one, other];
  const at = one.findIndex((element, i) => sortedAs(element) !== sortedAs(other[i]));
  return at < 0 ? [path, one, other] : firstDifference(one[at], other[at], `${path}[${at}]`);
}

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
  /** The parts of the bounds that the query leaves out. */
  readonly #gaps: readonly Bounds[];
  readonly #given: Pick<OrderedQuery, 'from' | 'to'>;
  readonly #otherTypes: readonly OtherType[];
  readonly #checksTypes: boolean;
  /** The first value that was read. */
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
    this.#gaps = isFixed ? [] : nullGaps(to, from);
    this.#given = { from, to };
    this.#otherTypes = otherTypes(from, to);
    const usual = fieldIn((definition.options.state ?? {}) as Where, orderBy ?? '') ?? null;
    this.#checkComparable(usual, 'the option state');
    if (isFixed) {
      this.#checkComparable(where[orderBy], 'where');
      this.#otherTypes = [];
    }
    const mayHide = this.#otherTypes.length > 0 || (usual === null && limit < Number.POSITIVE_INFINITY);
    this.#checksTypes = orderBy !== undefined && !isFixed && after === undefined && mayHide;
  }

  /** @param isQuery - as in `fillPage` */
  async run(indexer: Indexer, lister: Lister, isQuery: boolean): Promise<StateRow[]> {
    if (this.#limit === 0) return [];
    const { name, options } = this.#definition;
    const hasIndex = this.#orders.length > 0 && indexOf(options.storage) !== undefined;
    const source = hasIndex ? this.#byIndex(indexer, lister) : this.#byKey(lister);
    const paging = { limit: this.#limit, isQuery, pick: this.#rowOf, compare: this.#compare };
    const page = await fillPage(this.#logger, name, source, paging);
    return page.map((row) => ({ key: row.key, state: row.state, cursor: this.#cursors.of(row) }));
  }

  /** @param holder - what has the value, for the error */
  #checkComparable(value: unknown, holder: string): void {
    const other = this.#otherTypes.find((part) => isIn(part, sortedAs(value)));
    if (other === undefined) return;
    const { option } = other;
    const [path, bound, stored] = firstDifference(this.#given[option], value);
    throw new OptionsError(
      option,
      `${option}${path}: a query of ${this.#definition.name} cannot compare ${show(bound)} with ${show(stored)}, which ${holder} has as ${this.#orderBy}${path}. Convert the one that has the wrong type`,
    );
  }

  readonly #compare = (one: Ordered, other: Ordered): number =>
    one === other ? 0 : one < other === this.#reverse ? 1 : -1;

  readonly #rowOf = (key: string, envelope: Envelope): Row | undefined => {
    const orderBy = this.#orderBy;
    const state = fieldsOf(this.#definition).loaded(key, envelope);
    if (!matches(state, this.#where)) return undefined;
    if (orderBy !== undefined) this.#checkType(key, state, orderBy);
    const value = orderBy === undefined ? '' : sortedAs(fieldIn(state, orderBy));
    const at = value + bytesOfKey(key);
    return isIn(this.#bounds, at) && !this.#gaps.some((gap) => isIn(gap, value))
      ? { key, state: copyOf(state), value, at }
      : undefined;
  };

  #checkType(key: string, state: Where, field: string): void {
    const value = fieldIn(state, field) ?? null;
    this.#checkComparable(value, fullKey(this.#definition.name, key));
    fieldsOf(this.#definition).checkOrdered(this.#logger, key, state, [field], this.#sample);
    if (this.#sample === undefined && value !== null && encodeValue(value) !== undefined)
      this.#sample = { value, source: `in which ${fullKey(this.#definition.name, key)} has` };
  }

  /**
   * Returns keys that a bound cannot be compared with. Without bounds, it returns the keys with the lowest
   * and the highest value, unless both have one type.
   */
  async #keysOfOtherTypes(index: TermIndex, start: Ordered, trusted: readonly string[]): Promise<Proposed[]> {
    const first = async ({ from, to }: Bounds, reverse: boolean): Promise<Range['sorted']> => {
      const query = { entity: this.#definition.name, from: start + from, to: start + to, reverse };
      return (await index.range({ ...query, limit: 1, trusted, maxUntrusted: 1 })).sorted;
    };
    // Both bounds usually have one type.
    const parts = new Map(this.#otherTypes.map((part) => [`${part.from} ${part.to}`, widened(part)]));
    const found = await Promise.all(
      parts.size > 0
        ? parts.values().map((part) => first(part, false))
        : [false, true].map((reverse) => first(NOT_NULL, reverse)),
    );
    const types = new Set(found.flat().map(({ sortKey }) => typeIn(sortKey.slice(start.length))));
    return parts.size > 0 || types.size > 1 ? found.flat().map(proposed) : [];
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
    // An index cannot tell which rows of a stem lie in a longer gap.
    const gaps = this.#gaps.filter(({ to }) => stemOf(to) === to);
    let bounds = outsideOf(gaps, widened(this.#bounds));
    let checksTypes = this.#checksTypes;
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
        const [ranges, others] = await Promise.all([
          Promise.all(starts.map((start) => rangeAt(start, limit))),
          checksTypes ? this.#keysOfOtherTypes(index, starts[0]!, trusted) : [],
        ]);
        checksTypes = false;
        if (others.length > 0) yield { keys: others };
        const { sorted, untrusted, reached } =
          ranges.find((range) => range.reached === undefined) ??
          ranges.sort((one, other) => this.#compare(other.reached!, one.reached!))[0]!;
        // Keys that cannot start are untrusted. So they fail the query here, before it reads all keys.
        for (const some of inBatches(untrusted, BATCH)) yield { keys: some.map(proposed) };
        if (untrusted.length >= MAX_UNTRUSTED) break;
        yield { keys: sorted.map(proposed), reached: reached && reachedAt(reached, reverse) };
        if (reached === undefined) return;
        bounds = outsideOf(gaps, beyond(bounds, reached, reverse));
      }
    }
    const line = `a query of ${definition.name} reads all its keys, because ${MAX_UNTRUSTED} or more stay unindexed. Let this node write to the storage, or finish the deploy`;
    this.#logger.report('QUERY_FULL_SCAN', line, { per: definition.name });
    yield* this.#byKey(lister);
  }
}
