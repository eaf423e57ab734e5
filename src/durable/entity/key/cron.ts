/** The times of alarms that repeat. `croner` knows the syntax, the calendar and the time zones. */
import { Cron, CronDate, CronPattern } from 'croner';
import { checkOptions, checkText, show, showName, wrongOption } from '../../../core/checks.ts';
import { messageOf } from '../../../core/errors.ts';

export interface Schedule {
  readonly cron: string;
  readonly timeZone: string;
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/**
 * Returns the first time after this one, in milliseconds since 1970. Undefined if there is none. Commit
 * points call it with stored schedules, so it must not throw for any that `checkSchedule` has ever accepted.
 *
 * A schedule for every hour keeps its rhythm when the clocks change. Any other schedule names times of day,
 * and each of them fires once. `croner`'s own rule for such times omits steps, as in `0 2-14/12 * * *`, and
 * loses a time in a gap that ends at midnight. So it only finds the local times here.
 */
export function nextTime({ cron, timeZone }: Schedule, afterMs: number): number | undefined {
  // Without a function, a `Cron` sets no timer.
  if (new CronPattern(cron).hour.every(Boolean))
    return new Cron(cron, { timezone: timeZone }).nextRun(new Date(afterMs))?.getTime();
  const localTimes = new Cron(cron, { utcOffset: 0 });
  let local = localTimes.nextRun(new Date(localMs(afterMs, timeZone)));
  for (; local !== null; local = localTimes.nextRun(local)) {
    const atMs = firstReachedMs(local.getTime(), timeZone);
    if (atMs > afterMs) return atMs;
  }
  return undefined;
}

/** What the clocks of the zone show at this time, as if that were a time in UTC. */
function localMs(atMs: number, timeZone: string): number {
  const { year, month, day, hour, minute, second } = new CronDate(new Date(atMs), timeZone);
  return Date.UTC(year, month, day, hour, minute, second);
}

/** When the clocks of the zone first show this local time, or jump over it. */
function firstReachedMs(wantedMs: number, timeZone: string): number {
  const offsets = [wantedMs - DAY_MS, wantedMs + DAY_MS].map((atMs) => localMs(atMs, timeZone) - atMs);
  for (let shownMs = wantedMs; ; shownMs += MINUTE_MS - (shownMs % MINUTE_MS))
    for (const offsetMs of offsets)
      if (localMs(shownMs - offsetMs, timeZone) === shownMs) return shownMs - offsetMs;
}

/** @throws OptionsError */
export function checkSchedule(given: Pick<Schedule, 'cron'> & Partial<Schedule>, nowMs: number): Schedule {
  const { cron, timeZone = 'UTC' } = checkOptions('at', given, ['cron', 'timeZone']);
  const expected = "a cron expression, as in '0 3 * * *'";
  // `croner` would take it for a date.
  if (checkText('at.cron', cron, expected).includes(':'))
    throw wrongOption('at.cron', expected, showName(cron));
  const schedule = { cron, timeZone };
  const zones = "an IANA time zone, as in 'Europe/Berlin'";
  checkText('at.timeZone', timeZone, zones);
  try {
    if (nextTime(schedule, nowMs) !== undefined) return schedule;
  } catch (error) {
    if (!isTimeZone(timeZone)) throw wrongOption('at.timeZone', zones, show(timeZone));
    throw wrongOption('at.cron', expected, `${showName(cron)} (${messageOf(error)})`);
  }
  throw wrongOption('at.cron', 'an expression that matches a future time', showName(cron));
}

function isTimeZone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat('en', { timeZone }));
  } catch {
    return false;
  }
}
