/** Finds an answer that its caller could not get, while the method can still be undone. */

import { toJson } from '../../../bridges/browser/protocol.ts';
import type { Asker } from '../../../core/actor/askers.ts';
import { EncodeError, messageOf } from '../../../core/errors.ts';
import { type Audience, isStream, PendingCall } from '../../../core/process/index.ts';
import { copyToSend } from '../../../core/term/copy.ts';
import { Pid } from '../../../core/term/identifiers.ts';
import { encodeTerm } from '../../../core/term/index.ts';
import { toTerm } from '../../../core/term/json.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import type { Life } from '../key/life.ts';

const codec = new StateCodec();

/**
 * Returns a copy of the result of a method, or of a deferred reply, which any code may give. `call.ts` treats
 * only an `EncodeError` as an answer that cannot be sent.
 * @param caller - undefined for a cast or a message, whose result nobody gets
 * @throws EncodeError if the caller could not get it
 */
export function copyAnswer(life: Life, caller: Asker | undefined, result: unknown): unknown {
  if (caller === undefined) return result;
  const { system } = life;
  const isCall = caller instanceof PendingCall;
  const audience = isCall ? caller.options?.audience : system.answers.audienceOf(caller.pid, caller.tag);
  const copy = copyToSend(result, (odd) => {
    // Only a call that is made for another node or a browser passes runs.
    const leavesNode = isCall ? caller.options?.passesRuns === true : caller.pid.node !== system.node;
    const isPacked = system.encodeLocal !== undefined || (leavesNode && !(audience instanceof Pid));
    if (isPacked && !isStream(odd)) codec.encode(odd);
  });
  if (audience !== undefined && !isStream(copy)) checkFor(audience, life, copy);
  return copy;
}

function checkFor(audience: Audience, { system, process }: Life, answer: unknown): void {
  // With `values: 'json'`, an Erlang node gets the JSON form.
  const forErlang = (): unknown => (process.fromBeam === undefined ? answer : toTerm(answer));
  if (audience === 'browser') checkForBrowser(answer);
  else if (audience === 'erlang') encodeTerm(forErlang());
  else system.sink.check?.(audience.node, system.isBeam(audience) ? forErlang() : answer);
}

function checkForBrowser(answer: unknown): void {
  try {
    // The message around the answer counts for its depth.
    toJson([answer], []);
  } catch (error) {
    throw new EncodeError(`a browser cannot get the result: ${messageOf(error)}`);
  }
}
