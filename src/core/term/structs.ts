import type { AtomMap } from './atom-map.ts';

type FromTerm = (value: unknown) => unknown;

const two = (value: unknown): string => String(value).padStart(2, '0');

/** `2026-01-31` */
function date({ year, month, day }: AtomMap): string {
  const y = Number(year);
  return `${y < 0 ? '-' : ''}${String(Math.abs(y)).padStart(4, '0')}-${two(month)}-${two(day)}`;
}

/** `08:30:00.250`, with as many digits of the second as the value has. */
function time({ hour, minute, second, microsecond }: AtomMap): string {
  const [micros, digits] = microsecond as Iterable<number>;
  const fraction = digits ? `.${String(micros).padStart(6, '0').slice(0, digits)}` : '';
  return `${two(hour)}:${two(minute)}:${two(second)}${fraction}`;
}

/** `Z`, or an offset such as `+02:00`. */
function offset(value: AtomMap): string {
  const seconds = Number(value.utc_offset) + Number(value.std_offset);
  if (seconds === 0 && value.time_zone === 'Etc/UTC') return 'Z';
  const minutes = Math.floor(Math.abs(seconds) / 60);
  return `${seconds < 0 ? '-' : '+'}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`;
}

/**
 * A number that needs more zeros than this is written with an exponent. Otherwise a short text such as
 * `1E999999999` could fill the memory.
 */
const MAX_ZEROS = 100;

/** `12.50` for the coefficient 1250 and the exponent -2, and `1E+1000` where that would be very long. */
function decimal({ sign, coef, exp }: AtomMap): string {
  const minus = sign === -1 ? '-' : '';
  const digits = String(coef);
  if (!/^\d+$/.test(digits)) return `${minus}${digits === 'inf' ? 'Infinity' : 'NaN'}`;
  const power = Number(exp);
  if (power > MAX_ZEROS || power < -digits.length - MAX_ZEROS)
    return `${minus}${digits}E${power < 0 ? '' : '+'}${power}`;
  if (power >= 0) return minus + digits + (digits === '0' ? '' : '0'.repeat(power));
  const padded = digits.padStart(1 - power, '0');
  return `${minus}${padded.slice(0, power)}.${padded.slice(power)}`;
}

/** A longer range stays an object, because its array could fill the memory. */
const MAX_RANGE = 100_000;

/** `[1, 2, 3]` for `1..3`. */
function range({ first, last, step }: AtomMap): number[] | undefined {
  const from = Number(first);
  const by = Number(step);
  const length = Math.max(0, Math.floor((Number(last) - from) / by) + 1);
  return length <= MAX_RANGE ? Array.from({ length }, (_, index) => from + index * by) : undefined;
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = { http: 80, https: 443, ws: 80, wss: 443, ftp: 21 };

function uri({ scheme, userinfo, host, port, path, query, fragment }: AtomMap): string {
  const part = (before: string, value: unknown, after = ''): string =>
    value === null || value === undefined ? '' : `${before}${value}${after}`;
  const shown = port === DEFAULT_PORTS[String(scheme)] ? null : port;
  const authority = host === null ? '' : `//${part('', userinfo, '@')}${host}${part(':', shown)}`;
  return `${part('', scheme, ':')}${authority}${part('', path)}${part('?', query)}${part('#', fragment)}`;
}

function known(value: AtomMap, name: string, fromTerm: FromTerm): unknown {
  switch (name) {
    case 'Elixir.Date':
      return date(value);
    case 'Elixir.Time':
      return time(value);
    case 'Elixir.NaiveDateTime':
      return `${date(value)}T${time(value)}`;
    case 'Elixir.DateTime':
      return `${date(value)}T${time(value)}${offset(value)}`;
    case 'Elixir.Decimal':
      return decimal(value);
    case 'Elixir.URI':
      return uri(value);
    case 'Elixir.Range':
      return range(value);
    case 'Elixir.MapSet': {
      const { map } = value;
      return map instanceof Map ? fromTerm([...map.keys()]) : Object.keys(map as object);
    }
    default:
      return undefined;
  }
}

/** An unknown struct becomes an object without the name of the struct. */
export function structToJson(value: AtomMap, name: string, fromTerm: FromTerm): unknown {
  try {
    const form = known(value, name, fromTerm);
    if (form !== undefined) return form;
  } catch {
    // A field is missing or wrong. So the value has only the name of a known struct, and is treated like an
    // unknown struct.
  }
  const { __struct__, ...fields } = value;
  return Object.fromEntries(Object.entries(fields).map(([key, content]) => [key, fromTerm(content)]));
}
