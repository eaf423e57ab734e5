/**
 * The errors and warnings that nodes log in the runs of `explore`. An error that reaches no caller, as that
 * of an alarm or a cast, fails no run, because a test may cause it on purpose. So they are printed.
 */
import { plainText } from '../../core/plain-text.ts';
import { cut } from '../../core/term/print.ts';
import type { TimelineEvent } from '../simulation/timeline.ts';

/** The level and the area, with which a log line begins in the timeline. */
const OF_ERRORS = /^error \S+ /;
const WITH_WARNINGS = /^(?:error|warn) \S+ /;
/** The warning code, with which the first line ends. */
const CODE = / \[[A-Z][A-Z\d_]*\]$/;
/** The entity's key, as `/42` in `order/42`. Later matches are part of the error's text, and stay. */
const FIRST_KEY = /\b\/\S+/;
/** Pids, and words with digits, such as ids. */
const VARYING = /<[^<>]*>|[\w-]*\d[\w-]*/g;
const LINE_CHARACTERS = 300;

/** Returns the first line of each different error. Warnings count only without faults, which cause many. */
export function errorsIn(events: readonly TimelineEvent[], hasFaults: boolean): string[] {
  const prefix = hasFaults ? OF_ERRORS : WITH_WARNINGS;
  const lines = events
    .filter(({ event, detail }) => event === 'log' && prefix.test(detail))
    .map(({ detail }) => detail.replace(prefix, '').split('\n', 1)[0]!.replace(CODE, ''));
  return Array.from(new Set(lines), (line) => plainText(cut(line, LINE_CHARACTERS)));
}

export class LoggedErrors {
  /** By their text without what differs from run to run. */
  readonly #lines = new Map<string, string>();

  /** @param when - describes the run */
  note(errors: readonly string[], when: string): void {
    for (const error of errors) {
      const kind = error.replace(FIRST_KEY, '').replace(VARYING, '');
      if (!this.#lines.has(kind)) this.#lines.set(kind, `${error} (${when})`);
    }
  }

  get lines(): string[] {
    return [...this.#lines.values()];
  }
}
