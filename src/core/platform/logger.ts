/** Writes log lines, and drops those below the level and those that repeat too soon. */
import { Console } from 'node:console';
import { isError } from '../errors.ts';
import { plainText } from '../plain-text.ts';
import type { Clock } from './clock.ts';
import type { Telemetry } from './events.ts';
import { LogRates } from './log-rates.ts';
import { CORE_WARNINGS, type WarningCode } from './warnings/index.ts';
import { LOG_AREAS, type LogArea, type WarningRule } from './warnings/rule.ts';

export { LOG_AREAS, type LogArea, type WarningCode };

/** The level of a log line. A line at `warn` or `error` asks somebody to act. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** From the least to the most urgent. */
export const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

export interface RecentLine {
  /**
   * When the line was written, in milliseconds since 1970. Each line has a later time than the one before.
   */
  readonly atMs: number;
  readonly level: LogLevel;
  readonly area: string;
  readonly message: string;
  /**
   * For how many lines this one stands: a warning or error replaces earlier ones that differ from it only in
   * their numbers.
   */
  readonly count: number;
  /** When the first of these lines was written. */
  readonly sinceMs: number;
}

const RECENT_LINES = 50;
/** Longer lines are cut, because they stay in memory. */
const RECENT_CHARACTERS = 2_000;

const PAUSES_MS = { minute: 60_000, hour: 3_600_000 };

/** One line of the log. */
export interface LogRecord {
  /** How urgent the line is. */
  readonly level: LogLevel;
  /** The part of the node that has written the line. */
  readonly area: LogArea;
  /** The name of the node. */
  readonly node: string;
  /** Does not repeat the level, the area, the node or the code. */
  readonly message: string;
  /** What your code has thrown, if the line is about an `Error`. The message already has its text. */
  readonly error?: Error;
  /**
   * Each warning and error of Beamish has a stable code, such as `PROCESS_CRASHED`. See the page "Warnings".
   */
  readonly code?: string;
  /** The key that a warning is about, with its entity, such as `order/42`. */
  readonly key?: string;
  /** The name of the task that a warning is about. */
  readonly task?: string;
  /** The name of the step that a warning is about. A repeated name has its number, as in `charge#2`. */
  readonly step?: string;
}

/** What a warning is about. */
export interface About {
  readonly key?: string | undefined;
  readonly task?: string | undefined;
  readonly step?: string | undefined;
  /** What the user's code has thrown. */
  readonly thrown?: unknown;
  /**
   * A rate applies to each code, entity and task. This divides the rate further, for example by peer or by
   * line of code. Leave out whatever users can have very many of, such as keys and names of steps.
   */
  readonly per?: string | undefined;
}

/** Returns the text of a line for people. The code ends the first line, before any stack. */
export const textOfLine = ({ message, code }: Pick<LogRecord, 'message' | 'code'>): string =>
  code === undefined ? message : message.replace(/$/m, ` [${code}]`);

/**
 * Where log lines go. Records contain no cookie and no secret. If `write` throws or returns a promise that is
 * rejected, only that record is lost.
 */
export interface Log {
  /** Writes one line. It may return a promise. */
  write(record: LogRecord): void;
}

/**
 * Your app's logger: pino, winston, `console`, or any other object with these methods. They get the
 * text of the line and the fields `{ node, area }`, for a warning also `code`, `key`, `task` and `step`. If
 * the logger has a method `bindings`, as pino does, the fields come first. If your code has thrown an
 * `Error`, that is the field `err`, except for `console`.
 */
export interface AppLogger {
  /** Gets the lines at the level `debug`. */
  debug(...args: unknown[]): unknown;
  /** Gets the lines at the level `info`. */
  info(...args: unknown[]): unknown;
  /** Gets the lines at the level `warn`. */
  warn(...args: unknown[]): unknown;
  /** Gets the lines at the level `error`. */
  error(...args: unknown[]): unknown;
  /**
   * If the logger has this method, its other methods get the fields first, and then the text. It is never
   * called.
   */
  bindings?(): unknown;
  /** If it returns true for `"debug"` when the node starts, the logger gets the debug lines of all areas. */
  isLevelEnabled?(level: string): boolean;
}

export function logTo(logger: AppLogger): Log {
  const takesFieldsFirst = typeof logger.bindings === 'function';
  // It would print the stack twice, and the second time as it is.
  const isConsole = logger === console || logger instanceof Console;
  return {
    write: ({ level, node, area, message, error, ...ofWarning }) => {
      // Many loggers write to a terminal, and `console` changes nothing.
      const text = plainText(textOfLine({ message, ...ofWarning }));
      const write = (fields: object): unknown =>
        takesFieldsFirst ? logger[level](fields, text) : logger[level](text, fields);
      if (error === undefined || isConsole) return write({ node, area, ...ofWarning });
      try {
        return write({ node, area, ...ofWarning, err: error });
      } catch {
        // `JSON.stringify` throws for the circular errors of HTTP clients.
        return write({ node, area, ...ofWarning });
      }
    },
  };
}

/** The latest log lines. One line stands for all warnings or errors that differ only in their numbers. */
export class RecentLines {
  readonly #lines = new Map<string | number, RecentLine>();
  #lastMs = 0;

  /** @param wallMs - in milliseconds since 1970. A line gets a later time if the previous one has the same */
  add(wallMs: number, level: LogLevel, area: string, message: string): void {
    const atMs = Math.max(wallMs, this.#lastMs + 0.001);
    this.#lastMs = atMs;
    // A process that crashes again and again must not push all other lines out.
    const kind = level === 'info' ? atMs : `${area} ${message.split('\n', 1)[0]!.replace(/\d+/g, '0')}`;
    const { count, sinceMs } = this.#lines.get(kind) ?? { count: 0, sinceMs: atMs };
    this.#lines.delete(kind);
    if (this.#lines.size === RECENT_LINES) this.#lines.delete(this.#lines.keys().next().value!);
    // Half of a surrogate pair could not be sent to the node that asks for the lines.
    const text = message.slice(0, RECENT_CHARACTERS).toWellFormed();
    this.#lines.set(kind, { atMs, level, area, message: text, count: count + 1, sinceMs });
  }

  after(atMs: number): readonly RecentLine[] {
    return [...this.#lines.values()].filter((line) => line.atMs > atMs);
  }
}

/** Adds the number of dropped lines to the first line, because a stack may follow. */
const withDropped = (message: string, count: number): string =>
  count === 0 ? message : message.replace(/$/m, ` (and ${count} more like this since the last such line)`);

/**
 * Drops lines below the level, and lines that repeat too soon. `debug` lines are written for the areas that
 * are switched on, whatever the level is. If the log throws, the line is lost and counted as `log.failed`.
 *
 * A line at `warn` or `error` asks somebody to act. What happens in normal operation is `info` or `debug`.
 */
export class Logger {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #telemetry: Telemetry | undefined;
  /** Changes once, if the node gets its name from another node. */
  node: string;
  readonly #debugAreas: Set<LogArea>;
  readonly #written: ReadonlySet<LogLevel>;
  /** The latest lines for the dashboard, also those below the level. Debug lines are not kept. */
  readonly #recent = new RecentLines();
  readonly #rates = new LogRates();
  #rules: Readonly<Record<string, WarningRule>> = CORE_WARNINGS;

  /** @param level - `debug` switches on the `debug` lines of all areas */
  constructor(
    log: Log,
    clock: Clock,
    node: string,
    telemetry?: Telemetry,
    level: LogLevel | 'silent' = 'info',
  ) {
    this.#log = log;
    this.#clock = clock;
    this.#telemetry = telemetry;
    this.node = node;
    this.#debugAreas = new Set(level === 'debug' ? LOG_AREAS : []);
    this.#written = new Set(level === 'silent' ? [] : LOG_LEVELS.slice(LOG_LEVELS.indexOf(level)));
  }

  /** @internal Adds the codes of a layer. Call it before the layer reports any of them. */
  addWarnings(rules: Readonly<Record<string, WarningRule>>): void {
    this.#rules = { ...this.#rules, ...rules };
  }

  setDebug(area: LogArea, on: boolean): void {
    if (on) this.#debugAreas.add(area);
    else this.#debugAreas.delete(area);
  }

  debugs(area: LogArea): boolean {
    return this.#debugAreas.has(area);
  }

  /** @param message - may be a function, which is called only if the line is written */
  debug(area: LogArea, message: string | (() => string)): void {
    if (!this.#debugAreas.has(area)) return;
    this.#write('debug', area, typeof message === 'string' ? message : message());
  }

  info(area: LogArea, message: string, thrown?: unknown): void {
    this.#write('info', area, message, thrown);
  }

  /**
   * For a state that can last long.
   * @param topic - a constant. Lines with one topic and subject are repeats
   * @returns false if the line was dropped because it repeats too soon
   */
  infoOncePerHour(area: LogArea, topic: string, message: string, subject = ''): boolean {
    const dropped = this.#rates.admit(topic, subject, PAUSES_MS.hour, this.#clock.nowMs());
    if (dropped === undefined) return false;
    this.#write('info', area, withDropped(message, dropped));
    return true;
  }

  /**
   * Writes a warning or an error. Its code decides its level, its area and its rate.
   * @returns false if the line was dropped because it repeats too soon
   */
  report(code: WarningCode, message: string, { key, task, step, thrown, per = '' }: About = {}): boolean {
    const [level, area, rate] = this.#rules[code]!;
    const subject = `${key?.split('/', 1)[0] ?? ''} ${task ?? ''} ${per}`;
    const dropped =
      rate === 'always' ? 0 : this.#rates.admit(code, subject, PAUSES_MS[rate], this.#clock.nowMs());
    if (dropped === undefined) return false;
    const fields = { code, ...(key && { key }), ...(task && { task }), ...(step && { step }) };
    this.#write(level, area, withDropped(message, dropped), thrown, fields);
    return true;
  }

  /** Writes a line of a worker's logger, which has already applied the rate of its code. */
  forward({ level, area, message, node: _node, error: _error, ...ofWarning }: LogRecord): void {
    if (level === 'debug') this.debug(area, message);
    else this.#write(level, area, message, undefined, ofWarning);
  }

  // The next four methods are for users' discovery strategies, whose lines have no code. Use `report()`.

  warn(area: LogArea, message: string, thrown?: unknown): void {
    this.#write('warn', area, message, thrown);
  }

  error(area: LogArea, message: string, thrown?: unknown): void {
    this.#write('error', area, message, thrown);
  }

  /**
   * @param cause - lines with the same cause count as repeated. Must not contain data from a peer, or
   *   that peer could flood the log
   * @returns false if the line was dropped because it repeats too soon
   */
  oncePerMinute(area: LogArea, cause: string, message: string, thrown?: unknown): boolean {
    return this.#atMostEvery(60_000, 'warn', area, cause, message, thrown);
  }

  /** For a state that can last long. */
  oncePerHour(area: LogArea, cause: string, message: string, level: LogLevel = 'info'): boolean {
    return this.#atMostEvery(3_600_000, level, area, cause, message);
  }

  #atMostEvery(
    pauseMs: number,
    level: LogLevel,
    area: LogArea,
    cause: string,
    message: string,
    thrown?: unknown,
  ): boolean {
    const dropped = this.#rates.admit('', cause, pauseMs, this.#clock.nowMs());
    if (dropped === undefined) return false;
    this.#write(level, area, withDropped(message, dropped), thrown);
    return true;
  }

  recent(afterMs: number): readonly RecentLine[] {
    return this.#recent.after(afterMs);
  }

  #write(
    level: LogLevel,
    area: LogArea,
    message: string,
    thrown?: unknown,
    fields?: Partial<LogRecord>,
  ): void {
    if (level !== 'debug')
      this.#recent.add(this.#clock.wallMs(), level, area, textOfLine({ message, ...fields }));
    if (level !== 'debug' && !this.#written.has(level)) return;
    const failed = (error: unknown): void =>
      this.#telemetry?.emit('log.failed', () => ({ level, area, message, error }));
    // An error of the program's own log must not reach the code that writes the line.
    try {
      const written: unknown = this.#log.write({
        level,
        area,
        node: this.node,
        message,
        ...fields,
        ...(isError(thrown) && { error: thrown }),
      });
      if (written instanceof Promise) written.then(undefined, failed);
    } catch (error) {
      failed(error);
    }
  }
}
