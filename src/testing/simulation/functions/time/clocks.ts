/** The clocks of Node.js and of the language, which show the time of the simulated machine. */

import { currentGuest, type Guest } from '../guest.ts';
import {
  noteSimulatedRead,
  put,
  type Replacement,
  reportEscape,
  type Simulated,
  varying,
} from '../replace.ts';
import { replaceClass } from './classes.ts';

/** Kept here, because fake timers replace the global objects. */
const { performance } = globalThis;
const { DateTimeFormat } = Intl;

const NS_PER_MS = 1e6;
const NS_PER_S = 1_000_000_000n;

const wallMs = ({ env }: Guest): number => Math.floor(env.clock.wallMs());
const nowNs = ({ env }: Guest): bigint => BigInt(Math.round(env.clock.nowMs() * NS_PER_MS));

/** The time since the start of the program. */
const uptimeMs = ({ env, process }: Guest): number => env.clock.nowMs() - (process?.startedMs ?? 0);

const isOptions = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

const mark: Simulated = ({ guest, args, real }) => {
  const [name, options = {}] = args;
  if (args.length === 0 || !isOptions(options)) return real();
  return real([name, { ...options, startTime: options.startTime ?? uptimeMs(guest) }]);
};

/** A measure that has no end ends now. */
const measure: Simulated = ({ guest, args, real }) => {
  const [name, from, to] = args;
  const options = isOptions(from) ? from : { start: from };
  if (args.length === 0 || to !== undefined || options.end !== undefined || options.duration !== undefined)
    return real();
  return real([name, { ...options, end: uptimeMs(guest) }]);
};

export const CLOCKS: readonly Replacement[] = varying([
  { object: Date, name: 'now', label: 'Date.now', simulated: ({ guest }) => wallMs(guest) },
  { object: performance, name: 'now', label: 'performance.now', simulated: ({ guest }) => uptimeMs(guest) },
  { object: performance, name: 'mark', simulated: mark },
  { object: performance, name: 'measure', simulated: measure },
  {
    object: process,
    name: 'uptime',
    label: 'process.uptime',
    simulated: ({ guest }) => uptimeMs(guest) / 1_000,
  },
]);

export function replaceTimeOrigin(): () => void {
  const { timeOrigin } = performance;
  Object.defineProperty(performance, 'timeOrigin', {
    configurable: true,
    get() {
      const guest = currentGuest();
      return guest === undefined ? timeOrigin : guest.env.clock.wallMs() - uptimeMs(guest);
    },
  });
  return () => void Reflect.deleteProperty(performance, 'timeOrigin');
}

/** `process.hrtime` and its method `bigint`. */
export function replaceHrtime(): () => void {
  const real = process.hrtime;
  const realBigint = real.bigint;
  function hrtime(since?: [number, number]): [number, number] {
    // This also checks the argument.
    const time = real(since);
    noteSimulatedRead('process.hrtime');
    const guest = currentGuest();
    if (guest === undefined) {
      reportEscape('process.hrtime');
      return time;
    }
    const ns = nowNs(guest) - (since === undefined ? 0n : BigInt(since[0]) * NS_PER_S + BigInt(since[1]));
    return [Number(ns / NS_PER_S), Number(ns % NS_PER_S)];
  }
  const bigint = (): bigint => {
    noteSimulatedRead('process.hrtime.bigint');
    const guest = currentGuest();
    return guest === undefined ? realBigint() : nowNs(guest);
  };
  return put(process, 'hrtime', Object.assign(hrtime, { bigint }));
}

/** `new Date()` and `Date()` read the clock, but not `new Date(ms)`. Neither asks `Date.now`. */
export function replaceDate(): (() => void)[] {
  const original = Date;
  /** The arguments for a date of the present time. */
  const present = (label: string): number[] => {
    noteSimulatedRead(label);
    const guest = currentGuest();
    if (guest !== undefined) return [wallMs(guest)];
    reportEscape(label);
    return [];
  };
  return replaceClass(
    [globalThis],
    'Date',
    (make, args) => make(args.length === 0 ? present('new Date()') : args),
    () => String(Reflect.construct(original, present('Date()'))),
  );
}

/** Without a date, these functions format the present time. */
export function replaceIntl(): () => void {
  const { prototype } = DateTimeFormat;
  const format = Object.getOwnPropertyDescriptor(prototype, 'format')!;
  const { formatToParts } = prototype;
  const present = (): number | undefined => {
    noteSimulatedRead('Intl.DateTimeFormat without a date');
    const guest = currentGuest();
    return guest && wallMs(guest);
  };
  const formats = new WeakMap<object, Intl.DateTimeFormat['format']>();
  Object.defineProperty(prototype, 'format', {
    ...format,
    get(this: Intl.DateTimeFormat) {
      const own = format.get!.call(this) as Intl.DateTimeFormat['format'];
      if (!formats.has(own)) formats.set(own, (date = present()) => own(date));
      return formats.get(own);
    },
  });
  const restoreParts = put(
    prototype,
    'formatToParts',
    function (this: Intl.DateTimeFormat, date = present()) {
      return formatToParts.call(this, date);
    },
  );
  return () => {
    restoreParts();
    Object.defineProperty(prototype, 'format', format);
  };
}

interface Zoned {
  toPlainDateTime(): unknown;
  toPlainDate(): unknown;
  toPlainTime(): unknown;
}
interface TemporalNow {
  instant(): { toZonedDateTimeISO(zone: unknown): Zoned };
  timeZoneId(): string;
}

/** `Temporal.Now`, which Node.js has since release 26. */
export function replaceTemporal(): () => void {
  const temporal = (
    globalThis as { Temporal?: { Now: TemporalNow; Instant: { fromEpochMilliseconds(ms: number): never } } }
  ).Temporal;
  if (temporal === undefined) return () => {};
  const { Now } = temporal;
  const { instant, timeZoneId } = Now;
  const present = () => {
    noteSimulatedRead('Temporal.Now');
    const guest = currentGuest();
    return guest === undefined ? instant.call(Now) : temporal.Instant.fromEpochMilliseconds(wallMs(guest));
  };
  const zoned = (zone: unknown = timeZoneId.call(Now)): Zoned =>
    (present() as ReturnType<TemporalNow['instant']>).toZonedDateTimeISO(zone);
  const restores = Object.entries({
    instant: present,
    zonedDateTimeISO: zoned,
    plainDateTimeISO: (zone?: unknown) => zoned(zone).toPlainDateTime(),
    plainDateISO: (zone?: unknown) => zoned(zone).toPlainDate(),
    plainTimeISO: (zone?: unknown) => zoned(zone).toPlainTime(),
  }).map(([name, value]) => put(Now, name, value));
  return () => {
    for (const restore of restores) restore();
  };
}
