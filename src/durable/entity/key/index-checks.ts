/** Checks the option `index` of an entity, and the options of `entityKeys` and `entityStates`. */
import { checkInteger, checkOptions, checkPlain, show, wrongOption } from '../../../core/checks.ts';
import { OptionsError } from '../../../core/errors.ts';
import { encodeValue } from '../../storage/formats/key-order.ts';
import type { Definition } from './definition.ts';
import { COMPARABLE, fieldsOf, type Order, textOf, type Where } from './indexed-fields.ts';

/** A signature has a part for each field, and must fit into an index of PostgreSQL. */
const MAX_FIELDS = 32;

export interface Page {
  /** The last key of the previous page. It need not exist any more. */
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
}

export interface Query extends Page {
  readonly where?: Where | undefined;
}

export interface OrderedQuery extends Query {
  readonly orderBy?: string | undefined;
  readonly from?: unknown;
  readonly to?: unknown;
  readonly reverse?: boolean | undefined;
}

export function checkIndex({ index, state }: Definition['options'], isSingleton: boolean): void {
  if (index === undefined) return;
  if (isSingleton) throw wrongOption('index', 'no value, because a singleton has no keys', show(index));
  if (state === undefined)
    throw wrongOption('index', 'no value, because it is only for an entity with state', show(index));
  if (!Array.isArray(index) || index.flat().length > MAX_FIELDS)
    throw wrongOption('index', `an array of up to ${MAX_FIELDS} fields, as in ['status']`, show(index));
  const checkField = (option: string, field: unknown, canBeArray: boolean): void => {
    if (typeof field !== 'string' || !Object.hasOwn(state, field)) {
      const expected = `a top-level field of the option state (${Object.keys(state).join(', ')})`;
      throw wrongOption(option, expected, `${show(field)}. An optional field needs a default, such as null`);
    }
    const value = (state as Where)[field];
    if (textOf(value) === undefined && !(canBeArray && encodeValue(value) !== undefined))
      throw wrongOption(option, `a field with ${COMPARABLE}`, `${field}, which has ${show(value)}`);
  };
  for (const [at, one] of index.entries()) {
    const option = `index[${at}]`;
    if (!Array.isArray(one)) checkField(option, one, false);
    else if (one.length === 0 || new Set(one).size < one.length)
      throw wrongOption(option, "different fields, as in ['status', 'createdAt']", show(one));
    else for (const [n, field] of one.entries()) checkField(`${option}[${n}]`, field, n === one.length - 1);
  }
}

function checkLimit(limit: unknown, min: number): void {
  if (limit !== undefined && limit !== Number.POSITIVE_INFINITY)
    checkInteger('limit', limit as number, min, Number.MAX_SAFE_INTEGER);
}

export function checkQuery(definition: Definition, query: Query): void {
  const { where = {}, after, limit } = checkOptions('', query, ['where', 'limit', 'after']);
  checkLimit(limit, 1);
  if (after !== undefined && typeof after !== 'string')
    throw wrongOption('after', 'the last key of the previous batch', show(after));
  ordersWithin(definition, checkPlain('where', where));
  checkValues(where);
}

/** Returns the orders that can serve the query. There are none if it wants all keys, by key. */
export function checkOrderedQuery(definition: Definition, query: OrderedQuery): readonly Order[] {
  const known = ['where', 'orderBy', 'from', 'to', 'reverse', 'limit', 'after'];
  // Null is a value of the order, so these two may have it.
  const unbounded = { ...checkPlain('', query), from: undefined, to: undefined };
  const { where = {}, orderBy, reverse, limit } = checkOptions('', unbounded, known);
  checkLimit(limit, 0);
  checkValues(checkPlain('where', where));
  if (reverse !== undefined && typeof reverse !== 'boolean')
    throw wrongOption('reverse', 'true or false', show(reverse));
  if (orderBy === undefined) {
    const bound = (['from', 'to'] as const).find((option) => query[option] !== undefined);
    if (bound === undefined) return ordersWithin(definition, where);
    throw new OptionsError(bound, `${bound}: it bounds the field of orderBy, so give that option too`);
  }
  if (typeof orderBy !== 'string') throw wrongOption('orderBy', 'the name of one field', show(orderBy));
  const wanted = [...Object.keys(where).filter((field) => field !== orderBy), orderBy];
  const found = fieldsOf(definition).orders.find(
    (order) => order.at(-1) === orderBy && order.length === wanted.length && isWithin(order, wanted),
  );
  if (found !== undefined) return [found];
  const { name, options } = definition;
  const unknown = wanted.find((field) => !Object.hasOwn(options.state ?? {}, field));
  if (unknown !== undefined)
    throw noIndex(definition, unknown === orderBy ? 'orderBy' : `where.${unknown}`, unknown);
  const fields = wanted.map((field) => `'${field}'`).join(', ');
  const isComposite = wanted.length > 1 || Array.isArray((options.state as Where)[orderBy]);
  const others = options.index?.length ? ', beside the indexes that it has' : '';
  throw new OptionsError(
    'orderBy',
    `orderBy: ${name} has no index for this query. Give the entity the option index: [${isComposite ? `[${fields}]` : fields}]${others}`,
  );
}

const isWithin = (some: readonly string[], all: readonly string[]): boolean =>
  some.every((field) => all.includes(field));

/** Returns the longest orders that have only fields of `where`. Together they must have all of them. */
function ordersWithin(definition: Definition, where: Where): Order[] {
  const fields = Object.keys(where);
  const orders = fieldsOf(definition).orders.filter((order) => isWithin(order, fields));
  const missing = fields.find((field) => !orders.some((order) => order.includes(field)));
  if (missing !== undefined) throw noIndex(definition, `where.${missing}`, missing);
  return orders.filter((order) => !orders.some((one) => one.length > order.length && isWithin(order, one)));
}

function noIndex({ name, options: { index = [], state } }: Definition, option: string, field: string): Error {
  const listed = (all: readonly (string | Order)[]): string =>
    `[${all.map((one) => (typeof one === 'string' ? show(one) : listed(one))).join(', ')}]`;
  const advice =
    state === undefined
      ? 'Give the entity the options state and index'
      : Object.hasOwn(state, field)
        ? `Give the entity the option index: ${listed([...index, field])}`
        : `Its state has no such field, and its index has ${[...new Set(index.flat())].join(', ') || 'none'}`;
  return new OptionsError(option, `${option}: ${name} has no index of ${show(field)}. ${advice}`);
}

function checkValues(where: Where): void {
  for (const [field, value] of Object.entries(where)) {
    const option = `where.${field}`;
    // A variable without a value must not find all keys.
    if (value === undefined)
      throw wrongOption(
        option,
        COMPARABLE,
        'undefined. Leave the field out, or find keys without a value by null',
      );
    if (textOf(value) === undefined)
      throw wrongOption(option, `${COMPARABLE}, because where tests only for equality`, show(value));
  }
}
