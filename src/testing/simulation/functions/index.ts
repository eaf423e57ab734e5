/**
 * The functions of Node.js for simulated code: clocks, timers, randomness, network, files. While a simulation
 * moves time, they ask which simulated program calls them, and use its clock, its network and its random
 * numbers. Start with `guest.ts` and `replace.ts`. `time/`, `net/` and `disk/` each tell their own story, and
 * `own-globals.ts` keeps a program's patches of these functions from the others.
 */
import { replaceDisk } from './disk/index.ts';
import { releaseTest as release } from './guest.ts';
import { KEYS } from './keys.ts';
import { replaceNetwork } from './net/index.ts';
import { OBSERVERS } from './observers.ts';
import { PROGRAMS, replaceProperties } from './programs.ts';
import { RANDOM } from './random.ts';
import { REFUSED, replaceWorker } from './refused.ts';
import { replace, replaceAll } from './replace.ts';
import { followFakeTimers, replaceTime } from './time/index.ts';
import { USAGE } from './usage.ts';

export * from './disk/index.ts';
export {
  currentGuest,
  enter,
  exitCodeOfTest,
  type Guest,
  type GuestProcess,
  guestOfCode,
  guestsOfNodes,
  leave,
  outside,
  reportToGuest,
  within,
} from './guest.ts';
export * from './net/index.ts';
export { forEveryone, OwnGlobals, withTestGlobals } from './own-globals.ts';
export { put } from './replace.ts';
export { onStandstill, STANDSTILL, tellOfStandstill } from './standstill.ts';
export * from './time/index.ts';

/** Returns a function that restores the functions when no simulation needs them any more. */
export function replaceFunctions(): () => void {
  followFakeTimers();
  return replaceAll(() => [
    ...replaceTime(),
    ...replaceNetwork(),
    ...replaceDisk(),
    replaceWorker(),
    ...replaceProperties(),
    ...[...RANDOM, ...KEYS, ...USAGE, ...OBSERVERS, ...REFUSED, ...PROGRAMS].map(replace),
  ]);
}

/** As in `guest.ts`. The test may turn fake timers on or off before it waits again. */
export function releaseTest(hasWaitEnded?: boolean): () => void {
  const end = release(hasWaitEnded);
  return () => {
    if (hasWaitEnded) followFakeTimers();
    end();
  };
}
