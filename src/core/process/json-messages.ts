/**
 * Converts messages from Erlang and Elixir nodes for actors with the option `values: 'json'`. The arguments
 * of calls and casts become JSON values, and so do all other messages. Only the requests of Erlang's
 * debugging module `sys` do not change.
 */
import { atom } from '../term/atom.ts';
import { fromTerm } from '../term/json.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { GEN_CALL, GEN_CAST } from './pending-calls.ts';
import type { AnyActor } from './types.ts';

const SYSTEM = atom('system');

export function requestToJson(request: unknown): unknown {
  if (!(request instanceof Tuple)) return request;
  const [method, ...args] = request;
  return new Tuple([method, ...args.map(fromTerm)]);
}

/**
 * @param convert - converts the request of a call or a cast
 * @param convertOther - converts a message that is neither a call nor a cast
 */
export function messageToJson(message: unknown, convert = requestToJson, convertOther = fromTerm): unknown {
  if (!(message instanceof Tuple)) return convertOther(message);
  const [what, first, second] = message;
  if (what === GEN_CALL) return tuple(what, first, convert(second));
  if (what === GEN_CAST) return tuple(what, convert(first));
  return what === SYSTEM ? message : convertOther(message);
}

export function argsToJson({ fromBeam }: AnyActor, args: readonly unknown[]): readonly unknown[] {
  return fromBeam === undefined ? args : args.map(fromTerm);
}
