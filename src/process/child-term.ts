/**
 * The form in which the argument of a supervisor's `startChild` goes to another node. Code cannot be sent, so
 * the term has only the name of the actor.
 */
import { Atom, atom } from '../term/atom.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { Global, type GlobalName } from './destination.ts';
import type { AnyActor } from './types.ts';

const CHILD = atom('beamish_child');

/** Returns any value that is not a child spec unchanged. */
export function childToTerm(value: unknown): unknown {
  const spec = value as (Record<string, unknown> & { readonly actor?: AnyActor }) | undefined;
  if (typeof spec?.actor?.behave !== 'function') return value;
  const { actor, args, id, restart, shutdown, name, globalName } = spec;
  const limit = shutdown === Number.POSITIVE_INFINITY ? 'infinity' : shutdown;
  return tuple(CHILD, atom(actor.name), args, id, restart, limit, name ?? false, globalName ?? false);
}

export const isChildRefused = (argument: unknown, reason: unknown): boolean =>
  reason === atom('invalid_child_spec') && childToTerm(argument) !== argument;

/** Returns the unchecked arguments for `child()`, or undefined if the term is something else. */
export function childFromTerm(term: unknown): { actor: string; args: unknown; options: object } | undefined {
  if (!(term instanceof Tuple) || term.length !== 8) return undefined;
  const [tag, actor, args, ...rest] = term.elements;
  if (tag !== CHILD || !(actor instanceof Atom)) return undefined;
  // With the option `binaries: 'bytes'`, text arrives as bytes.
  const [id, restart, limit, local, global] = rest.map((value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString() : value,
  );
  const name = global === false ? local : new Global(global as GlobalName);
  const shutdown = limit === 'infinity' ? Number.POSITIVE_INFINITY : limit;
  return { actor: actor.name, args, options: { id, restart, shutdown, ...(name !== false && { name }) } };
}
