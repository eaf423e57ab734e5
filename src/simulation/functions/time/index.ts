/** Virtual time for simulated code: clocks, timers, and the work of other threads, for which time waits. */
import { replace } from '../replace.ts';
import { CLOCKS, replaceDate, replaceHrtime, replaceIntl, replaceTemporal } from './clocks.ts';
import { replaceRefresh } from './shared-timer.ts';
import { replaceCompile, replaceZlibStreams, THREADS } from './threads.ts';
import { replaceClearing, TIMERS } from './timers.ts';

export { RealWork } from './real-work.ts';
export { untilDone } from './threads.ts';

export function replaceTime(): (() => void)[] {
  return [
    replaceDate(),
    replaceHrtime(),
    replaceIntl(),
    replaceTemporal(),
    replaceRefresh(),
    replaceCompile(),
    ...replaceClearing(),
    ...replaceZlibStreams(),
    ...[...CLOCKS, ...TIMERS, ...THREADS].map(replace),
  ];
}
