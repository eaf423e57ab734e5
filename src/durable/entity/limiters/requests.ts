/**
 * How a step of a task enters and leaves the queue of a limiter, through the outbox of the step's key.
 *
 * The undo of a handler that throws does not take these messages back. So call the functions only during a
 * commit, or in a handler that cannot throw.
 */
import { ExitError } from '../../../core/errors.ts';
import { addressOf, isMissingMethod } from '../../../core/process/index.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { MessageRules, Outbox } from '../outbox/index.ts';
import type { KeyParts } from '../state/index.ts';
import { ASK, GRANTED, type Grant, type Holder, permitIdOf, RELEASE } from './protocol.ts';

/** @param isRepeat - whether the step already waits, and asks again in case the limiter has lost its queue */
export function requestPermit(outbox: Outbox, limiter: string, holder: Holder, isRepeat: boolean): void {
  outbox.addSystemMessage(limiter, ASK, [holder, isRepeat]);
}

/**
 * Takes a step out of the queue. The messages about this permit become optional, so that a limiter without a
 * host does not keep the key awake for ever. If the limiter misses the release, `releaseUnwanted` answers its
 * grant.
 */
export function withdrawRequest(outbox: Outbox, limiter: string, permitId: string): void {
  const mayHaveBegun = false;
  outbox.addSystemMessage(limiter, RELEASE, [permitId, mayHaveBegun]);
  outbox.makeOptional(permitId);
}

/** Returns a permit for which no step waits. */
export function releaseUnwanted(outbox: Outbox, holder: Holder, { limiter }: Grant): void {
  // An earlier process of the key may have used the permit, so it counts against the rate.
  const mayHaveBegun = true;
  outbox.addSystemMessage(limiter, RELEASE, [permitIdOf(holder), mayHaveBegun]);
}

/** Logs the two failures of a request that no retry will cure. */
function logIfNoLimiter(
  { life, fullKey }: KeyParts,
  { to, args, isOptional }: StoredSend,
  error: unknown,
): void {
  // The request was withdrawn, so no step waits.
  if (isOptional) return;
  const { router } = life.system;
  const address = addressOf(to);
  const { entity } = address;
  const { task, label } = args[0] as Holder;
  const log = (cause: string, why: string): void => {
    const line = `a step of ${fullKey} waits for the limiter ${to}, but ${why}`;
    life.report('LIMITER_NOT_HOSTED', line, { task, step: label, per: `${entity} ${cause}` });
  };
  if (router!.lacksHost(address))
    log('no host', `no connected node hosts it. Add ${entity} to the option entities of a node`);
  else if (error instanceof ExitError && isMissingMethod(error.reason))
    log('no limiter', `${entity} is no limiter there. Define it with limiter()`);
}

/** Each `topicOf` must give the permit id, by which `withdrawRequest` makes the messages optional. */
export const LIMITER_MESSAGES: Readonly<Record<string, MessageRules>> = {
  [ASK]: {
    marksDuplicates: true,
    topicOf: ([holder]) => permitIdOf(holder as Holder),
    failed: logIfNoLimiter,
  },
  [RELEASE]: { topicOf: ([permitId]) => permitId as string },
  [GRANTED]: { marksDuplicates: true },
};
