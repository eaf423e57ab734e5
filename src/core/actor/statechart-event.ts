import type { AnyEventObject } from 'xstate';
import { Atom } from '../term/atom.ts';
import { AtomMap } from '../term/atom-map.ts';
import { Tuple } from '../term/tuple.ts';

/**
 * Converts a message to an XState event, or returns undefined if it has none of these three forms:
 *
 *     { type: 'tick', by: 2 }     an object, or an Erlang map, whose `type` is text or an atom
 *     {tick, #{by => 2}}          a tuple of the type and a map
 *     tick                        an atom
 *
 * The keys of a map may be atoms or text. Types that XState reserves (all that begin with `xstate.`, the
 * wildcard `*`, the empty type) are refused, so that a message cannot stop or crash the machine.
 */
export function eventOf(message: unknown): AnyEventObject | undefined {
  if (message instanceof Atom) return withType(message, undefined);
  if (message instanceof Tuple) {
    const [type, rest] = message.elements;
    return message.length === 2 && isFields(rest) ? withType(type, rest) : undefined;
  }
  if (!isFields(message)) return undefined;
  const type = message instanceof Map ? fieldsOf(message).type : message.type;
  return withType(type, message);
}

function withType(
  type: unknown,
  fields: Readonly<Record<string, unknown>> | Map<unknown, unknown> | undefined,
): AnyEventObject | undefined {
  const name = type instanceof Atom ? type.name : type;
  if (typeof name !== 'string' || name === '' || name === '*' || name.startsWith('xstate.')) return undefined;
  if (fields === undefined) return { type: name };
  const isMap = fields instanceof Map;
  // A plain object with a text type is an event. Maps, and objects whose type is an atom, are converted.
  if (!isMap && !(fields instanceof AtomMap) && fields.type === name) return fields as AnyEventObject;
  return { ...(isMap ? fieldsOf(fields) : fields), type: name };
}

function isFields(value: unknown): value is Readonly<Record<string, unknown>> | Map<unknown, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof Map || value instanceof AtomMap) return true;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}

function fieldsOf(map: Map<unknown, unknown>): Record<string, unknown> {
  const entries: [string, unknown][] = [];
  for (const [key, value] of map) {
    if (typeof key === 'string') entries.push([key, value]);
    else if (key instanceof Atom) entries.push([key.name, value]);
  }
  return Object.fromEntries(entries);
}
