/**
 * The functions of Node.js for simulated code: clocks, timers, randomness, network, files. While a simulation
 * moves time, they ask which simulated program calls them, and use its clock, its network and its random
 * numbers. Start with `guest.ts` and `replace.ts`.
 */
import { CLOCKS, replaceDate, replaceHrtime, replaceIntl, replaceTemporal } from './clocks.ts';
import { NAMES } from './names.ts';
import { PROGRAMS, replaceProperties } from './programs.ts';
import { RANDOM } from './random.ts';
import { REFUSED, replaceWorker } from './refused.ts';
import { replace, replaceAll } from './replace.ts';
import { followRequests } from './requests.ts';
import { replaceRefresh } from './shared-timer.ts';
import { FETCH, replaceHttp, replaceSocketTimeouts, replaceTls, SOCKETS } from './sockets.ts';
import { replaceCompile, replaceZlibStreams, THREADS } from './threads.ts';
import { replaceClearing, TIMERS } from './timers.ts';

export { Folder } from './folder.ts';
export {
  currentGuest,
  enter,
  type Guest,
  type GuestProcess,
  leave,
  outside,
  releaseTest,
  reportToGuest,
  type Simulation,
  within,
} from './guest.ts';
export { RealWork } from './real-work.ts';
export { onStandstill, STANDSTILL, tellOfStandstill } from './standstill.ts';
export { inOwnFolder, untilDone } from './threads.ts';

/** Returns a function that restores the functions when no simulation needs them any more. */
export function replaceFunctions(): () => void {
  return replaceAll(() => [
    replaceDate(),
    replaceHrtime(),
    replaceIntl(),
    replaceTemporal(),
    replaceWorker(),
    replaceRefresh(),
    replaceTls(),
    replaceCompile(),
    ...replaceClearing(),
    ...replaceProperties(),
    ...replaceSocketTimeouts(),
    ...replaceHttp(),
    ...followRequests(),
    ...replaceZlibStreams(),
    ...[
      ...CLOCKS,
      ...TIMERS,
      ...RANDOM,
      ...NAMES,
      ...SOCKETS,
      FETCH,
      ...THREADS,
      ...REFUSED,
      ...PROGRAMS,
    ].map(replace),
  ]);
}
