/**
 * Makes the index entry of a stored state (`../../storage/formats/index-entry.ts`), from its fields as a
 * process would see them: after `upgrade`, and with the defaults. Each write calls `entryOf`, and the queries
 * in `../operations/search/` call the rest. Entries are stored, so no tag, term or sort key may change.
 *
 * - A *term* is a hash of a field and its value, by which `where` finds a key.
 * - An *order* is a list of fields. It sorts the keys that agree in the others by the last one, and then by
 *   key. The index `['a', 'b']` gives the orders `a` and `a, b`.
 * - A key's *sort key* in an order is a hash of the order and of the other values, then the stem of the last
 *   value, then the key.
 * - A *signature*, such as `1>9f3a… 5c1e… 77b0…=e2d4… :41d7…`, tells which code has made an entry. It has the
 *   stored version, then *tags* (short hashes): of `upgrade` if that has run, of each field, with that of its
 *   default if the state lacks it, and of each order. So a deploy outdates only the entries that it affects.
 *
 * The tag of `upgrade` misses the functions that it calls. For those, the user calls `states().reindex()`.
 */
import { isPlain, show } from '../../../core/checks.ts';
import type { Logger } from '../../../core/platform/logger.ts';
import { isDate } from '../../../core/term/built-ins.ts';
import { copyOf } from '../../../core/term/copy.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { type Envelope, exists } from '../../storage/formats/envelope.ts';
import {
  type IndexEntry,
  NO_STATE,
  SORT_KEY_MARK,
  type Term,
  termOf,
} from '../../storage/formats/index-entry.ts';
import { bytesOfKey, encodeKey, encodeValue, type Ordered, stemOf } from '../../storage/formats/key-order.ts';
import { OTHER_WORK, taskTerm } from '../../storage/formats/task-terms.ts';
import type { Definition } from './definition.ts';
import { failureTermsOf } from './indexed-failures.ts';
import { upgraded, withDefaults } from './upgrade.ts';

export type Where = Readonly<Record<string, unknown>>;

export const COMPARABLE = 'a string, number, bigint, boolean, Date or null';
const ORDERED = `${COMPARABLE}, or an array of these, without NaN`;

/** Two values are equal if their texts are. Undefined for a value that cannot be compared. */
export function textOf(value: unknown): string | undefined {
  if (value === null || value === undefined) return 'null';
  if (isDate(value)) return Number.isNaN(value.getTime()) ? undefined : `date ${value.getTime()}`;
  const type = typeof value;
  const isComparable = type === 'string' || type === 'number' || type === 'bigint' || type === 'boolean';
  return isComparable && !Number.isNaN(value) ? `${type} ${value}` : undefined;
}

/** Cursors, which clients keep, have a hash of this text and of `textOf`. */
export const typeOf = (value: unknown): string => Object.prototype.toString.call(value);

export const sortedAs = (value: unknown): Ordered => encodeValue(value) ?? encodeKey('', null);

export const fieldIn = (state: Where, field: string): unknown =>
  Object.hasOwn(state, field) ? state[field] : undefined;

export const matches = (state: Where, where: Where): boolean =>
  Object.entries(where).every(([field, value]) => textOf(fieldIn(state, field)) === textOf(value));

export type Order = readonly string[];

/** A value of a field, other than null. In a log line, it follows its `source`. */
export interface Sample {
  readonly value: unknown;
  readonly source: string;
}

/** It must fit into an index of PostgreSQL. */
const MAX_SIGNATURE = 2_000;

/** A row without this tag in its signature may have a long value with the sort key of null. */
const HAS_STEMS = 'stems';

const tagOf = (text: string): string => termOf(text).slice(0, 12);

const all = new WeakMap<Definition, Fields>();

export function fieldsOf(definition: Definition): Fields {
  if (!all.has(definition)) all.set(definition, new Fields(definition));
  return all.get(definition)!;
}

export class Fields {
  readonly orders: readonly Order[];
  readonly #definition: Definition;
  readonly #defaults: Where;
  readonly #version: number;
  readonly #upgradeTag: string;
  readonly #tags = new Map<string, { readonly stored: string; readonly byDefault: string }>();
  readonly #orderTags = new Map<Order, string>();
  /** The fields of composite indexes. Others may be meant only for `where`. */
  readonly #ordered: readonly string[];
  readonly #taskTerms: readonly Term[];

  constructor(definition: Definition) {
    const { state, index = [], version = 1, upgrade } = definition.options;
    this.#definition = definition;
    this.#defaults = state as Where;
    this.#version = version;
    // The entries of format 7 have another tag, because they may hold the default of an omitted field.
    this.#upgradeTag = tagOf(`${version} ${upgrade} omits nothing`);
    for (const field of index.flat().sort()) {
      const stored = tagOf(field);
      const value = this.#defaults[field];
      this.#tags.set(field, { stored, byDefault: `${stored}=${tagOf(textOf(value) ?? sortedAs(value))}` });
    }
    const orders = index.flatMap((one) => [one].flat().map((_, at, fields) => fields.slice(0, at + 1)));
    for (const text of new Set(orders.map((order) => JSON.stringify(order)).sort()))
      this.#orderTags.set(JSON.parse(text), SORT_KEY_MARK + tagOf(text));
    this.orders = [...this.#orderTags.keys()];
    this.#ordered = index.filter((one) => typeof one !== 'string').flat();
    this.#taskTerms = (['running', 'waiting', 'stuck', 'failed', ...OTHER_WORK] as const)
      .map((status) => taskTerm(definition.name, status))
      .concat(failureTermsOf(definition.name));
  }

  /** @throws Error if `upgrade` fails, or newer code has stored the state */
  #stored(key: string, envelope: Envelope): Envelope & { readonly state: Where | undefined } {
    const { name, options } = this.#definition;
    const current =
      envelope.version === this.#version
        ? envelope
        : upgraded({ ...envelope, state: copyOf(envelope.state) }, options, fullKey(name, key))!;
    const { state } = current;
    if (state === undefined || options.state === undefined || isPlain(state))
      return current as Envelope & { state: Where };
    throw new Error(`its state is ${show(state)}, and the option state needs an object`);
  }

  /** Returns the whole state, which must not be changed. @throws Error if the key could not start */
  loaded(key: string, envelope: Envelope): Where {
    const { state, deleted } = this.#stored(key, envelope);
    const { options } = this.#definition;
    return options.state === undefined ? state! : withDefaults(state && { ...state }, options, deleted);
  }

  /**
   * Logs the values that are sorted as null, though they are not, or apart from those of the usual type.
   * @param sample - shows the usual type if the default is null
   */
  checkOrdered(logger: Logger, key: string, state: unknown, fields = this.#ordered, sample?: Sample): void {
    const { name } = this.#definition;
    for (const field of fields) {
      const value = (state as Where | undefined)?.[field] ?? null;
      const byDefault = this.#defaults[field] ?? null;
      const usual = byDefault === null ? sample : { value: byDefault, source: 'whose default is' };
      let why: string | undefined;
      if (encodeValue(value) === undefined) why = `so queries sort it as null. Store ${ORDERED}`;
      else if (value !== null && usual !== undefined && typeOf(value) !== typeOf(usual.value))
        why = `${usual.source} ${show(usual.value)}. Values are sorted by type first, so use one type`;
      if (why === undefined) continue;
      const line = `${fullKey(name, key)} has ${show(value)} in its ordered field ${field}, ${why}`;
      logger.report('ORDERED_FIELD_WRONG_TYPE', line, { key: fullKey(name, key), per: field });
    }
  }

  #versionTag(version: number): string {
    return version === this.#version ? `${version}` : `${version}>${this.#upgradeTag}`;
  }

  /** Whether newer code has stored the rows with this signature, so that this code cannot read them. */
  isTooNew(signature: string): boolean {
    return Number.parseInt(signature, 10) > this.#version;
  }

  termsOf(where: Where): Term[] {
    return Object.entries(where).map(([field, value]) =>
      termOf(this.#definition.name, field, textOf(value)!),
    );
  }

  entryOf(key: string, envelope: Envelope | undefined): IndexEntry {
    if (!exists(envelope)) return { signature: NO_STATE, terms: [] };
    const { state: own, deleted } = this.#stored(key, envelope);
    const state = own ?? {};
    const isStored = (field: string) => Object.hasOwn(state, field) || deleted?.includes(field);
    const valueIn = (field: string): unknown => fieldIn(isStored(field) ? state : this.#defaults, field);
    let signature = this.#versionTag(envelope.version);
    const terms: Term[] = [];
    for (const [field, { stored, byDefault }] of this.#tags) {
      signature += ` ${isStored(field) ? stored : byDefault}`;
      const text = textOf(valueIn(field));
      if (text !== undefined) terms.push(termOf(this.#definition.name, field, text));
    }
    const sortKeys = [] as Ordered[];
    const end = bytesOfKey(key);
    for (const [order, tag] of this.#orderTags) {
      signature += ` ${tag}`;
      sortKeys.push(this.startOf(order, valueIn) + stemOf(sortedAs(valueIn(order.at(-1)!))) + end);
    }
    return { signature: `${signature} ${HAS_STEMS}`, terms, sortKeys };
  }

  /** The start of this order's sort keys for the keys with these values in its leading fields. */
  startOf(order: Order, valueIn: (field: string) => unknown): Ordered {
    const leading = order.slice(0, -1).map((field) => textOf(valueIn(field)) ?? '');
    return termOf(this.#definition.name, this.#orderTags.get(order)!, ...leading).slice(0, 24);
  }

  /**
   * Adds what the old entry of the same value has for other fields and orders. So in a rolling deploy, hosts
   * with different indexes do not undo each other's work. The next write of the key drops these.
   */
  merged(own: IndexEntry, old: IndexEntry): IndexEntry {
    const [version, ...tags] = own.signature.split(' ');
    const [oldVersion, ...oldTags] = old.signature.split(' ');
    const more = oldTags.filter((tag) => !tags.includes(tag));
    const signature = [own.signature, ...more].join(' ');
    const hasOtherDefault = more.some((tag) => own.signature.includes(` ${tag.split('=')[0]}`));
    const isOutdated = version !== oldVersion || !oldTags.includes(HAS_STEMS);
    if (isOutdated || more.length === 0 || hasOtherDefault || signature.length > MAX_SIGNATURE) return own;
    const terms = old.terms.filter((term) => !this.#taskTerms.includes(term));
    const sortKeys = old.signature.includes(SORT_KEY_MARK) ? old.sortKeys! : [];
    return {
      signature,
      terms: [...new Set([...own.terms, ...terms])],
      sortKeys: [...new Set([...own.sortKeys!, ...sortKeys])],
    };
  }

  /** Whether rows with this signature have the terms and sort keys that this code would give them. */
  trusts(signature: string, fields: readonly string[], orders: readonly Order[]): boolean {
    if (signature === NO_STATE) return true;
    if (this.isTooNew(signature)) return false;
    const [version, ...tags] = signature.split(' ');
    const has = (field: string): boolean =>
      Object.values(this.#tags.get(field)!).some((tag) => tags.includes(tag));
    return (
      version === this.#versionTag(Number.parseInt(version!, 10)) &&
      [...fields, ...orders.flat()].every(has) &&
      orders.every((order) => tags.includes(this.#orderTags.get(order)!) && tags.includes(HAS_STEMS))
    );
  }
}
