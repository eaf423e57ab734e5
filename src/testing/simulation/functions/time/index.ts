/** Virtual time for simulated code: clocks, timers, and the work of other threads, for which time waits. */
import { replace } from '../replace.ts';
import { followAddons } from './addons.ts';
import {
  CLOCKS,
  replaceDate,
  replaceHrtime,
  replaceIntl,
  replaceTemporal,
  replaceTimeOrigin,
} from './clocks.ts';
import { compressionStreams } from './compression.ts';
import { overFakeTimers } from './fake-timers.ts';
import { replaceMessages } from './messages.ts';
import { replaceRefresh } from './shared-timer.ts';
import { THREADS } from './threads.ts';
import { TIMER_PROMISES } from './timer-promises.ts';
import { replaceClearing, TIMERS } from './timers.ts';
import { replaceWebAssembly } from './web-assembly.ts';

export { loadAddon } from './addons.ts';
export { followFakeTimers } from './fake-timers.ts';
export { RealWork } from './real-work.ts';
export { untilDone } from './threads.ts';

export function replaceTime(): (() => void)[] {
  return [
    replaceTimeOrigin(),
    replaceIntl(),
    replaceTemporal(),
    replaceRefresh(),
    followAddons(),
    ...replaceWebAssembly(),
    ...replaceMessages(),
    ...[...CLOCKS, ...THREADS, ...compressionStreams()].map(replace),
    overFakeTimers(() => [
      ...replaceDate(),
      replaceHrtime(),
      ...replaceClearing(),
      ...[...TIMERS, ...TIMER_PROMISES].map(replace),
    ]),
  ];
}
