/** Tells from the error of an attempt to connect what is wrong with the other node. */
import { BeamishError, ConnectionError, HandshakeError, hasCode } from '../errors.ts';
import { OTHER_KEY } from '../platform/streams.ts';
import { isOtherCookie, NO_ANSWER } from '../wire/handshake/handshake.ts';
import type { Whereabouts } from './strategy.ts';

export const OTHER_COOKIE = 'other cookie';
export const UNRESOLVED = 'unresolved host';

export function kindOf(problem: unknown): string {
  if (isOtherCookie(problem) || hasCode(problem, OTHER_KEY)) return OTHER_COOKIE;
  if (hasCode(problem, 'ENOTFOUND', 'EAI_AGAIN')) return UNRESOLVED;
  if (problem instanceof HandshakeError) return `${problem.code} ${problem.stage}`;
  if (problem instanceof BeamishError) return problem.code;
  return problem instanceof Error ? problem.name : typeof problem;
}

/** Whether a node may have answered under another name. */
export const isOtherName = (problem: unknown): boolean =>
  problem instanceof HandshakeError && problem.stage === 'recv_challenge';

/** The codes of system errors, such as `ECONNREFUSED`. Errors of TLS have other codes, or none. */
const NETWORK_CODE = /^E(CONN|HOST|NET|TIMEDOUT|ADDR|NOTFOUND|AI_|PIPE)/;

/** Whether the node is down, frozen or cut off. Otherwise it has refused this node, and would do so again. */
export function isAway(problem: unknown, whereabouts: Whereabouts | undefined): boolean {
  // Frequent attempts would let the sender of a forged name flood any address.
  if (whereabouts?.from !== undefined && whereabouts.wasAsked !== true) return false;
  if (problem instanceof ConnectionError)
    return problem.cause === undefined || isAway(problem.cause, undefined);
  if (!(problem instanceof HandshakeError))
    return problem instanceof Error && NETWORK_CODE.test(String((problem as NodeJS.ErrnoException).code));
  if (problem.stage !== 'recv_status') return false;
  // A tunnel accepts connections while the node behind it is down, and then closes them.
  return (
    problem.message.includes(NO_ANSWER) || (whereabouts?.certain === true && /closed/.test(problem.message))
  );
}
