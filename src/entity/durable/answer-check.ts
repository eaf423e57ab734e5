/** Finds an answer that its caller could not get, while the method can still be undone. */
import type { Asker } from '../../actor/askers.ts';
import { toJson } from '../../browser/protocol.ts';
import { EncodeError, messageOf } from '../../errors.ts';
import { isStream, PendingCall, type Process } from '../../process/index.ts';
import { StateCodec } from '../../storage/state-codec.ts';
import { copyOf, copyToSend } from '../../term/copy.ts';
import { Pid } from '../../term/identifiers.ts';
import { encodeTerm } from '../../term/index.ts';
import { toTerm } from '../../term/json.ts';

const codec = new StateCodec();

/**
 * Returns a copy of the result of a method.
 * @throws EncodeError if the caller could not get it
 */
export function copyAnswer(
  { system, fromBeam }: Process,
  caller: Asker | undefined,
  result: unknown,
): unknown {
  if (caller === undefined) return copyOf(result);
  const isCall = caller instanceof PendingCall;
  const audience = isCall ? caller.options?.audience : system.answers.audienceOf(caller.pid, caller.tag);
  const copy = copyToSend(result, (odd) => {
    const leaves = isCall ? caller.options?.passesRuns === true : caller.pid.node !== system.node;
    const isPacked = system.encodeLocal !== undefined || (leaves && !(audience instanceof Pid));
    if (isPacked && !isStream(odd)) codec.encode(odd);
  });
  if (audience === undefined || isStream(copy)) return copy;
  // With `values: 'json'`, an Erlang node gets the JSON form.
  const isJson = fromBeam !== undefined;
  if (audience === 'browser') checkForBrowser(copy);
  else if (audience === 'erlang') encodeTerm(isJson ? toTerm(copy) : copy);
  else system.sink.check?.(audience.node, isJson && system.isBeam(audience) ? toTerm(copy) : copy);
  return copy;
}

function checkForBrowser(answer: unknown): void {
  try {
    // The message around the answer counts for its depth.
    toJson([answer], []);
  } catch (error) {
    throw new EncodeError(`a browser cannot get the result: ${messageOf(error)}`);
  }
}
