/** The clocks of Node.js and of the language, which show the time of the simulated machine. */
import { currentGuest, type Guest } from '../guest.ts';
import { put, type Replacement, reportEscape } from '../replace.ts';

const NS_PER_MS = 1e6;
const NS_PER_S = 1_000_000_000n;

const wallMs = ({ env }: Guest): number => Math.floor(env.clock.wallMs());
const nowNs = ({ env }: Guest): bigint => BigInt(Math.round(env.clock.nowMs() * NS_PER_MS));

export const CLOCKS: readonly Replacement[] = [
  {
    object: performance,
    name: 'now',
    label: 'performance.now',
    simulated: ({ guest }) => guest.env.clock.nowMs(),
  },
  {
    object: process,
    name: 'uptime',
    label: 'process.uptime',
    simulated: ({ guest }) => guest.env.clock.nowMs() / 1_000,
  },
];

/** `process.hrtime` and its method `bigint`. */
export function replaceHrtime(): () => void {
  const { hrtime } = process;
  const simulated = (since?: [number, number]): [number, number] => {
    const guest = currentGuest();
    if (guest === undefined) {
      reportEscape('process.hrtime');
      return hrtime(since);
    }
    const ns = nowNs(guest) - (since === undefined ? 0n : BigInt(since[0]) * NS_PER_S + BigInt(since[1]));
    return [Number(ns / NS_PER_S), Number(ns % NS_PER_S)];
  };
  const bigint = (): bigint => {
    const guest = currentGuest();
    return guest === undefined ? hrtime.bigint() : nowNs(guest);
  };
  return put(process, 'hrtime', Object.assign(simulated, { bigint }));
}

/** `Date.now()`, `new Date()` and `Date()` read the clock, but not `new Date(ms)`. */
export function replaceDate(): () => void {
  const original = Date;
  const read = (label: string): number => {
    const guest = currentGuest();
    if (guest !== undefined) return wallMs(guest);
    reportEscape(label);
    return original.now();
  };
  const now = new Proxy(original.now, { apply: () => read('Date.now') });
  const replaced: DateConstructor = new Proxy(original, {
    construct: (target, args, newTarget) =>
      Reflect.construct(
        target,
        args.length === 0 ? [read('new Date()')] : args,
        newTarget === replaced ? target : newTarget,
      ),
    apply: () => new original(read('Date()')).toString(),
    get: (target, key) => (key === 'now' ? now : Reflect.get(target, key)),
  });
  const restoreConstructor = put(original.prototype, 'constructor', replaced);
  const restoreDate = put(globalThis, 'Date', replaced);
  return () => {
    restoreDate();
    restoreConstructor();
  };
}

/** Without a date, these functions format the present time. */
export function replaceIntl(): () => void {
  const { prototype } = Intl.DateTimeFormat;
  const format = Object.getOwnPropertyDescriptor(prototype, 'format')!;
  const { formatToParts } = prototype;
  const present = (): number | undefined => {
    const guest = currentGuest();
    return guest && wallMs(guest);
  };
  Object.defineProperty(prototype, 'format', {
    ...format,
    get(this: Intl.DateTimeFormat) {
      const own = format.get!.call(this) as Intl.DateTimeFormat['format'];
      return (date?: Date | number) => own(date ?? present());
    },
  });
  const restoreParts = put(prototype, 'formatToParts', function (this: Intl.DateTimeFormat, date?: Date) {
    return formatToParts.call(this, date ?? present());
  });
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
