/** Tells from the error of an attempt to connect, or of a lookup, what is wrong. */
import { BeamishError, ConnectionError, HandshakeError, hasCode, OptionsError } from '../errors.ts';
import { OTHER_KEY } from '../platform/streams.ts';
import { isOtherCookie } from '../wire/handshake/handshake.ts';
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
  const isClosed = problem.why === 'closed' || problem.why === 'closed late';
  // A tunnel accepts connections while the node behind it is down, and then closes them.
  return problem.why === 'timeout' || (isClosed && whereabouts?.certain === true);
}

/** The codes of errors that last until somebody changes a setting. */
const LASTING_CODES = [
  // DNS has answered that there is no such name.
  /^E(NOTFOUND|NODATA|BADNAME)$/,
  // A certificate is refused, or the server speaks no TLS.
  /CERT|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$|^EPROTO$|^ERR_SSL_WRONG_VERSION_NUMBER$/,
  // A file with credentials cannot be used.
  /^E(ACCES|ISDIR|NOTDIR)$|^ERR_INVALID_CHAR$/,
  // PostgreSQL refuses the login, lacks the database, or denies a right.
  /^(28|3D|42)\w{3}$/,
];
/** Timeout, a list that has expired between two pages, too many requests. */
const PASSING_STATUSES = [408, 410, 429];

/** Whether a later lookup may succeed although nobody changes anything. An unknown failure may pass. */
export function mayPass(error: unknown): boolean {
  if (!(error instanceof Error)) return true;
  if (error instanceof OptionsError) return false;
  const { status, code } = error as { readonly status?: unknown; readonly code?: unknown };
  if (typeof status === 'number') return status >= 500 || PASSING_STATUSES.includes(status);
  return !LASTING_CODES.some((lasting) => lasting.test(String(code))) && mayPass(error.cause);
}
