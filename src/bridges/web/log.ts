/**
 * The log lines that browsers cause. Each distinct line is written once a minute. A stranger can cause any
 * number of distinct lines, so each topic has a budget, and a flood in one topic hides nothing in another.
 */
import type { Clock } from '../../core/platform/clock.ts';
import type { Telemetry } from '../../core/platform/events.ts';
import type { About, Logger, WarningCode } from '../../core/platform/logger.ts';

const PERIOD_MS = 60_000;
const LINES_PER_TOPIC = 30;
const LINES_PER_SUBJECT = 10;
const MAX_CHARACTERS = 4_000;

interface Period {
  readonly sinceMs: number;
  readonly written: { readonly subject: string; readonly kind: string }[];
  dropped: number;
  isOverBudget: boolean;
}

interface Line {
  /** A line without a code is `info`. */
  readonly code: WarningCode | undefined;
  /** What has a budget, such as `failed calls of room`. Nothing in it may come from a browser. */
  readonly topic: string;
  readonly text: string;
  /** What has a part of that budget, such as a method. */
  readonly subject?: string;
  /** Lines of one subject and kind count as repeated. @default the text */
  readonly kind?: string;
  readonly thrown?: unknown;
  /** The key that the line is about, with its entity. */
  readonly key?: string | undefined;
}

export class PageLog {
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #telemetry: Telemetry;
  readonly #periods = new Map<string, Period>();

  constructor(logger: Logger, clock: Clock, telemetry: Telemetry) {
    this.#logger = logger;
    this.#telemetry = telemetry;
    this.#clock = clock;
  }

  write({ code, topic, text, subject = '', kind: whole = text, key, thrown }: Line): void {
    const sinceMs = this.#clock.nowMs();
    let period = this.#periods.get(topic);
    let earlier = '';
    if (period === undefined || sinceMs - period.sinceMs >= PERIOD_MS) {
      if (period?.dropped) earlier = ` (and ${period.dropped} more ${topic} that were not logged)`;
      period = { sinceMs, written: [], dropped: 0, isOverBudget: false };
      this.#periods.set(topic, period);
    }
    const kind = whole.slice(0, MAX_CHARACTERS);
    const same = period.written.filter((line) => line.subject === subject);
    if (same.some((line) => line.kind === kind)) period.dropped += 1;
    else if (same.length < LINES_PER_SUBJECT && period.written.length < LINES_PER_TOPIC) {
      period.written.push({ subject, kind });
      this.#log(code, text.slice(0, MAX_CHARACTERS).toWellFormed() + earlier, { key, thrown });
    } else {
      period.dropped += 1;
      if (!period.isOverBudget)
        this.#log(code, `there are too many ${topic}, so some are not logged for a minute`);
      period.isOverBudget = true;
    }
  }

  #log(code: WarningCode | undefined, text: string, about: About = {}): void {
    if (code === undefined) this.#logger.info('node', text, about.thrown);
    else this.#logger.report(code, text, about);
  }

  /** Says why the server has closed a connection. Reasons that differ only in numbers count as repeated. */
  closed(why: string, code?: WarningCode): void {
    const kind = why.replace(/\d+/g, '');
    const text = `a browser loses its connection, because ${why}`;
    this.write({ topic: 'closed connections', subject: kind, kind, text, code });
  }

  /** Counts an attempt to connect. */
  count(outcome: string): void {
    this.#telemetry.count(`browser.${outcome}`);
  }

  /** @param cause - one of a few fixed words, each with a budget of its own */
  refused(cause: string, why: string, code?: WarningCode): void {
    this.count(cause);
    this.write({ topic: `refusals (${cause})`, text: `a browser was refused, because ${why}`, code });
  }
}
