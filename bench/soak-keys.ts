/**
 * `npm run bench:soak -- --keys STORAGE`: each call makes a new key, has an idempotency key, and starts a task.
 * The node has default options and a heap of 256 MB. Prints a line for each minute.
 *
 * The heap grows until the node begins to evict keys, so the last third of the minutes is compared with the
 * middle third. After the load, the node runs until the last reply has expired and a sweep has followed. Then
 * it stops, and the storage must hold nothing but one state and one index term for each order.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Fleet, withinLimit } from './fleet.ts';

const STORAGES = ['local', 'sqlite', 'postgres'];
const MINUTE_MS = 60_000;
/** A reply is kept for 125 s, and a sweep begins each minute. */
const SWEPT_WITHIN_MS = 4 * MINUTE_MS;

/** For each figure: how many times as large it may become, and a growth that is only noise. */
const FLAT = [
  { name: 'heap', of: (minute: Minute) => minute.heapBytes / 2 ** 20, unit: 'MiB', times: 1.2, noise: 0 },
  { name: 'median', of: (minute: Minute) => minute.medianMs, unit: 'ms', times: 1.5, noise: 2 },
  { name: 'p99', of: (minute: Minute) => minute.p99Ms, unit: 'ms', times: 2, noise: 20 },
  { name: 'CPU per order', of: (minute: Minute) => minute.cpuMs, unit: 'ms', times: 1.5, noise: 0 },
] as const;

interface Minute {
  /** Since the start. */
  readonly orders: number;
  /** Tasks that have not ended. */
  readonly running: number;
  readonly failed: number;
  readonly error?: string;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly heapBytes: number;
  /** For each order. Unlike latency, it does not grow when other programs take the machine. */
  readonly cpuMs: number;
}

type Stored = Readonly<Record<string, number>>;

const medianOf = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!;

const textOf = (stored: Stored): string =>
  Object.entries(stored)
    .map(([name, count]) => `${count} ${name}`)
    .join(', ');

function judge(minutes: readonly Minute[], stored: Stored): (readonly [isMet: boolean, text: string])[] {
  const third = Math.max(1, Math.floor(minutes.length / 3));
  const [middle, last] = [minutes.slice(-2 * third, -third), minutes.slice(-third)];
  const { orders } = minutes.at(-1)!;
  const failed = minutes.reduce((sum, minute) => sum + minute.failed, 0);
  const wanted: Stored = { states: orders, terms: orders };
  return [
    [failed === 0, `${failed} calls have failed`],
    ...FLAT.map(({ name, of, unit, times, noise }) => {
      const [before, after] = [medianOf(middle.map(of)), medianOf(last.map(of))];
      const text = `${name} from ${before.toFixed(1)} to ${after.toFixed(1)} ${unit} (limit ×${times})`;
      return [after <= Math.max(before * times, before + noise), text] as const;
    }),
    [
      Object.entries(stored).every(([name, count]) => count === (wanted[name] ?? 0)),
      `after ${orders} orders, the storage holds ${textOf(stored)}`,
    ],
  ];
}

/** Returns whether it has passed. */
export async function soakKeys(
  fleet: Fleet,
  kind: string,
  minutes: number,
  perSecond: number,
): Promise<boolean> {
  if (!STORAGES.includes(kind)) throw new Error(`--keys needs one of ${STORAGES.join(', ')}, not ${kind}`);
  if (!Number.isInteger(minutes) || minutes < 2) throw new Error('--keys needs two or more whole --minutes');
  const worker = fleet.start('soak-keys', { flags: ['--expose-gc', '--max-old-space-size=256'] });
  const ask = <T>(operation: string, args?: unknown): Promise<T> =>
    withinLimit(worker.ask<T>(operation, args), 3 * MINUTE_MS);
  await ask('start', { kind });
  const all: Minute[] = [];
  while (all.length < minutes) {
    const minute = await ask<Minute>('run', { perSecond, ms: MINUTE_MS });
    const figures = FLAT.map(({ name, of, unit }) => `${name} ${of(minute).toFixed(1)} ${unit}`).join(', ');
    const failed = minute.failed === 0 ? '' : `; ${minute.failed} calls failed: ${minute.error}`;
    const stored = textOf(await ask<Stored>('stored'));
    console.log(`minute ${all.push(minute)}: ${figures}, ${minute.running} tasks run; ${stored}${failed}`);
  }
  console.log('waiting until the replies have expired');
  const endMs = performance.now() + SWEPT_WITHIN_MS;
  while ((await ask<Stored>('stored')).replies! > 0 && performance.now() < endMs) await sleep(5_000);
  await ask('stop');
  const verdicts = judge(all, await ask<Stored>('stored'));
  for (const [isMet, text] of verdicts) console.log(`${isMet ? 'passed' : 'FAILED'}: ${text}`);
  return verdicts.every(([isMet]) => isMet);
}
