/** Finds the line that has called a replaced function. */
import { normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import { FRAME } from '../../../durable/entity/key/warnings.ts';
import { deepSite, foreignPlaces, isInPackage, isOwnFile } from '../../../durable/entity/strict/lines.ts';

export { deepSite as traceHere, isInPackage };

/** Enough stack frames to reach the caller of a replaced function. */
const FRAMES_TO_CALLER = 10;
/** A URL or an absolute path. */
const FILE = /^(?:file:\/\/|\/|[A-Za-z]:[\\/]|\\\\)/;

const asSites = (_error: Error, sites: NodeJS.CallSite[]): NodeJS.CallSite[] => sites;

/**
 * This must be fast, because the state machine for gossip, which uses XState, calls `Date.now` at every
 * heartbeat. So we read raw stack frames: for a stack as text, Node.js would load source maps.
 */
function callingFiles(): string[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Error.stackTraceLimit = FRAMES_TO_CALLER;
  Error.prepareStackTrace = asSites;
  const sites = new Error().stack as unknown as NodeJS.CallSite[];
  Error.stackTraceLimit = stackTraceLimit;
  if (prepareStackTrace === undefined) delete (Error as Partial<ErrorConstructor>).prepareStackTrace;
  else Error.prepareStackTrace = prepareStackTrace;
  return sites.map((site) => site.getFileName() ?? '').filter((file) => file !== '' && !isOwnFile(file));
}

export const isCalledByXState = (): boolean =>
  /[\\/]node_modules[\\/]xstate[\\/]/.test(callingFiles().find((file) => !file.startsWith('node:')) ?? '');

/** The file that has called a replaced function. It may be a file of Node.js. */
export const callingFile = (): string | undefined => callingFiles()[0];

/**
 * Returns the places of the stack frames that belong neither to Node.js nor to this package, the nearest
 * first: `/shop/main.ts:3:14`.
 */
export const callingPlaces = (stack = new Error().stack ?? ''): string[] => foreignPlaces({ stack }, pathOf);

function pathOf(file: string): string | undefined {
  if (!FILE.test(file)) return undefined;
  try {
    return file.startsWith('file:') ? fileURLToPath(file) : normalize(file);
  } catch {
    // A source map can name a URL that is not a path on this system.
    return file;
  }
}

/** Returns the nearest place outside of packages, or else the nearest one. */
export function lineOfUser(trace: Error): string | undefined {
  const places = callingPlaces(trace.stack);
  return places.find((place) => !isInPackage(place)) ?? places[0];
}

/** Returns undefined if Node.js itself was the caller, for example to load a module. */
export function whereCalled(): string | undefined {
  const stack = new Error().stack ?? '';
  return isRealTimer(stack.split('\n')) ? undefined : callingPlaces(stack)[0];
}

/**
 * Whether a real timer has called this code. Only code outside of the simulation sets such timers, for
 * example a module loader.
 */
function isRealTimer(lines: readonly string[]): boolean {
  const caller = lines.find(
    (line) =>
      line.includes('node:internal/') ||
      (isOwnFile(FRAME.exec(line)?.[1] ?? '') && !/[\\/]simulation[\\/]functions[\\/]/.test(line)),
  );
  return caller?.includes('(node:internal/timers:') === true;
}
