/**
 * Turns keys, index entries and states into the texts of their columns. People read `entity`, `key` and
 * `state`. Databases have these ids and escapes, so never change them.
 */
import { hash } from 'node:crypto';
import { isPlain } from '../../../../../core/checks.ts';
import { isDate, isMap, isSet, isUint8Array } from '../../../../../core/term/built-ins.ts';
import { Atom, AtomMap, Float, inspectTerm, Tuple } from '../../../../../core/term/index.ts';
import { isAppended } from '../../../formats/appended.ts';
import { open } from '../../../formats/envelope.ts';
import type { DueColumns } from '../search/due-runs.ts';

/** The SHA-256 of any string, in Base64. JSON keeps halves of surrogate pairs apart, and UTF-8 does not. */
export const idOf = (text: string): string => hash('sha256', JSON.stringify(text), 'base64');

/**
 * PostgreSQL has no U+0000 and no halves of surrogate pairs. These, and U+FFFD, become U+FFFD and four
 * hexadecimal digits. All other characters stay as they are.
 */
export const toText = (text: string): string =>
  /[\0\ud800-\ufffd]/.test(text)
    ? text.replace(/[\0\ufffd\p{Cs}]/gu, (one) => `\ufffd${one.charCodeAt(0).toString(16).padStart(4, '0')}`)
    : text;

export const fromText = (text: string): string =>
  text.replace(/\ufffd(.{4})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));

export interface KeyColumns {
  readonly entity: string;
  /** Null for a singleton. */
  readonly key: string | null;
}

export function columnsOf(fullKey: string): KeyColumns {
  const text = toText(fullKey);
  const at = text.indexOf('/');
  return at < 0 ? { entity: text, key: null } : { entity: text.slice(0, at), key: text.slice(at + 1) };
}

export const fullKeyOf = ({ entity, key }: KeyColumns): string =>
  fromText(key === null ? entity : `${entity}/${key}`);

/** The text of a `uuid[]`, and with sort keys a space and the text of a `bytea[]`. Undefined without both. */
export function entryText(terms: readonly string[], places: readonly string[] = []): string | undefined {
  if (places.length > 0) return `{${terms.join()}} {${places.map((place) => `\\\\x${place}`).join()}}`;
  return terms.length === 0 ? undefined : `{${terms.join()}}`;
}

/** The columns that repeat parts of a head (`../schema/tables.ts`). */
export interface Summary {
  readonly inline: number;
  readonly expiry: number | undefined;
  readonly due: DueColumns | undefined;
}

/**
 * Returns an element of the argument `term_lists` of the SQL function `write`. That function splits it at the
 * spaces, and reads the parts by position: terms, sort keys, `inline`, `expiry`, `running`, `queued` and
 * `has_slot`. `withClaim` adds the parts 8 and 9: the claim and its time.
 * @param entry - from `entryText`
 */
export function rowText(entry = '', { inline, expiry, due }: Summary): string {
  const lists = `${entry.includes(' ') ? entry : `${entry} `} ${inline} ${expiry ?? ''}`;
  return `${lists} ${due?.running ?? ''} ${due?.queued ?? ''} ${due?.hasSlot ?? ''}`;
}

/** Appends the claim of a first write to a `rowText`. A removal has none, so its seven parts are empty. */
export const withClaim = (text: string | undefined, claim: string | undefined): string | undefined =>
  claim === undefined ? text : `${text ?? ' '.repeat(6)} ${claim}`;

/** A larger state gets no copy. `jsonb` has limits, and the server needs much memory to parse it. */
const MAX_COPIED_BYTES = 8_000_000;
/** The stack of the server limits how deep `jsonb` can be. Deeper parts become null. */
const MAX_DEPTH = 100;

/** Returns the JSON for the column `state`: the entity's own state, without its alarms, version and feeds. */
export function copyOf(stored: unknown, bytes: number): string | undefined {
  if (bytes > MAX_COPIED_BYTES) return undefined;
  return jsonOf((isAppended(stored) ? stored : open(stored))?.state, 0);
}

const stringOf = (text: string): string =>
  JSON.stringify((text.includes('\0') ? text.replaceAll('\0', '\ufffd') : text).toWellFormed());

function jsonOf(value: unknown, depth: number): string {
  if (typeof value === 'string') return stringOf(value);
  if (typeof value === 'number') return Number.isFinite(value) ? String(value) : `"${value}"`;
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'bigint') return `"${value}"`;
  if (typeof value !== 'object' || value === null || depth === MAX_DEPTH) return 'null';
  let text = '';
  if (Array.isArray(value)) {
    for (const element of value) text += `${text && ','}${jsonOf(element, depth + 1)}`;
    return `[${text}]`;
  }
  if (!(value instanceof AtomMap || isPlain(value))) return jsonOf(plainOf(value), depth);
  for (const name of Object.keys(value)) {
    const content = (value as Record<string, unknown>)[name];
    if (content !== undefined) text += `${text && ','}${stringOf(name)}:${jsonOf(content, depth + 1)}`;
  }
  return `{${text}}`;
}

function plainOf(value: object): unknown {
  if (isDate(value)) return value.toJSON();
  if (value instanceof Atom) return value.name;
  if (value instanceof Float) return value.value;
  if (value instanceof Tuple) return value.elements;
  if (isSet(value)) return [...value];
  if (isMap(value))
    return [...value.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(value) : [...value];
  if (isUint8Array(value))
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
  return inspectTerm(value);
}
