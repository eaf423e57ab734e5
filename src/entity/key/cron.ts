/** The times of alarms that repeat. `croner` knows the syntax, the calendar and daylight saving time. */
import { Cron } from 'croner';
import { checkOptions, checkText, show, wrongOption } from '../../checks.ts';
import { messageOf } from '../../errors.ts';

export interface Schedule {
  readonly cron: string;
  readonly timeZone: string;
}

/** Returns the first time after this one, in milliseconds since 1970. Undefined if there is none. */
export function nextTime({ cron, timeZone }: Schedule, afterMs: number): number | undefined {
  // Without a function, it sets no timer.
  return new Cron(cron, { timezone: timeZone }).nextRun(new Date(afterMs))?.getTime();
}

/** @throws OptionsError */
export function checkSchedule(given: Pick<Schedule, 'cron'> & Partial<Schedule>, nowMs: number): Schedule {
  const { cron, timeZone = 'UTC' } = checkOptions('at', given, ['cron', 'timeZone']);
  const expected = "a cron expression, as in '0 3 * * *'";
  // `croner` would take it for a date.
  if (checkText('at.cron', cron, expected).includes(':')) throw wrongOption('at.cron', expected, show(cron));
  const schedule = { cron, timeZone };
  const zones = "an IANA time zone, as in 'Europe/Berlin'";
  checkText('at.timeZone', timeZone, zones);
  try {
    if (nextTime(schedule, nowMs) !== undefined) return schedule;
  } catch (error) {
    if (!isTimeZone(timeZone)) throw wrongOption('at.timeZone', zones, show(timeZone));
    throw wrongOption('at.cron', expected, `${show(cron)} (${messageOf(error)})`);
  }
  throw wrongOption('at.cron', 'an expression that matches a future time', show(cron));
}

function isTimeZone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat('en', { timeZone }));
  } catch {
    return false;
  }
}
