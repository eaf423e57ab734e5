/**
 * The options `context` and `errors` of `Beamish.Entity` in Elixir. A request with either of them arrives as
 * `{'$beamish:options', Context, Errors, Request}`. `src/elixir/lib/beamish/entity/call.ex` builds it, and
 * `call-forwarder.ts` relies on `Request` being last.
 */
import { checkPlain } from '../../../../core/checks.ts';
import { type CallContext, contextOf } from '../../../../core/platform/call-context.ts';
import { atom } from '../../../../core/term/atom.ts';
import { fromTerm } from '../../../../core/term/json.ts';
import { Tuple } from '../../../../core/term/tuple.ts';

const OPTIONS = atom('$beamish:options');
const STRUCT = atom('struct');

export const hasOptions = (request: unknown): request is Tuple =>
  request instanceof Tuple && request.elements[0] === OPTIONS && request.length === 4;

export const withoutOptions = (request: unknown): unknown => (hasOptions(request) ? request.at(3) : request);

/** Whether the caller wants the code and the message of a `ReplyError`. */
export const wantsCodes = (request: unknown): boolean => hasOptions(request) && request.at(2) === STRUCT;

/** @throws OptionsError if `withContext()` would refuse the values */
export function contextInOptions(request: unknown): CallContext | undefined {
  if (!hasOptions(request) || request.at(1) === null) return undefined;
  return contextOf(checkPlain('context', fromTerm(request.at(1)) as CallContext));
}
