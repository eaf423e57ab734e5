/**
 * Compares the speed of the external term format with JSON and other formats. The samples contain only values
 * that all of them have.
 */
import { decode, encode } from '@msgpack/msgpack';
import { Erlang } from 'erlang_js';
import { Packr } from 'msgpackr';
import { ByteWriter } from '../src/term/bytes/writer.ts';
import { encodeInto, TermDecoder } from '../src/term/index.ts';
import { median } from './row.ts';

export interface EtfRow {
  readonly name: string;
  readonly unit: string;
  /** The results of all rounds. The row shows their median. */
  readonly measurements: readonly number[];
  /**
   * Our speed divided by the speed of each other format. Above 1, ours is faster. The goal applies to the
   * first ratio.
   */
  readonly ratios: readonly { readonly other: string; readonly ratio: number }[];
  readonly goal: number;
}

const SAMPLES: Readonly<Record<string, () => unknown>> = {
  'small request': () => ({ type: 'add', id: 4711, by: 2, tags: ['a', 'bc'], ok: true }),
  'order with lines': () => ({
    id: 'ord-2024-000123',
    customer: { name: 'Grace Hopper', email: 'grace@example.com', country: 'US', vip: true, visits: 137 },
    lines: Array.from({ length: 8 }, (_, i) => ({
      sku: `SKU-${1000 + i}`,
      title: `Article number ${i}`,
      quantity: i + 1,
      price: 19.95 + i,
      note: null,
    })),
    total: 1234.5,
    paid: false,
  }),
  'table of 200 rows': () =>
    Array.from({ length: 200 }, (_, i) => ({
      id: i * 1000,
      name: `user ${i}`,
      score: i / 7,
      active: i % 2 === 0,
    })),
  'list of 1,000 integers': () => Array.from({ length: 1000 }, (_, i) => i * 37),
  'list of 1,000 floats': () => Array.from({ length: 1000 }, (_, i) => i / 3),
  'list of 500 short strings': () => Array.from({ length: 500 }, (_, i) => `item-${i}`),
  'text of 10,000 characters': () => 'The quick brown fox jumps over the lazy dog. '.repeat(222),
  'text of 2,000 characters, not ASCII': () => 'Grüße, 世界! 😀 '.repeat(150),
};

interface Codec {
  readonly name: string;
  encode(value: unknown): Uint8Array;
  decode(bytes: Buffer): unknown;
  /** Converts the sample to the types of the library, before the measurement starts. */
  prepare?(value: unknown): unknown;
}

const packr = new Packr({ useRecords: false });

/** The goal applies to the first format. */
const OTHERS: readonly [Codec, ...Codec[]] = [
  {
    name: 'JSON',
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode: (bytes) => JSON.parse(bytes.toString('utf8')),
  },
  { name: '@msgpack/msgpack', encode: encode, decode: decode },
  { name: 'msgpackr', encode: (value) => packr.pack(value), decode: (bytes) => packr.unpack(bytes) },
  {
    name: 'erlang_js',
    // The functions of erlang_js call back before they return.
    encode: (value) => answer((callback) => Erlang.term_to_binary(value, callback)) as Buffer,
    decode: (bytes) => answer((callback) => Erlang.binary_to_term(bytes, callback)),
    prepare: erlangJsTerm,
  },
];

function answer(call: (callback: (error: unknown, value: unknown) => void) => void): unknown {
  let given: unknown;
  call((error, value) => {
    if (error) throw error;
    given = value;
  });
  return given;
}

function erlangJsTerm(value: unknown): unknown {
  if (typeof value === 'string') return new Erlang.OtpErlangBinary(Buffer.from(value));
  if (Array.isArray(value)) return new Erlang.OtpErlangList(value.map(erlangJsTerm));
  if (value === null) return new Erlang.OtpErlangAtom('nil');
  if (typeof value === 'object')
    return new Erlang.OtpErlangMap(
      new Map(Object.entries(value).map(([key, of]) => [erlangJsTerm(key), erlangJsTerm(of)])),
    );
  return value;
}

/**
 * `runs` has one function for each format, which encodes or decodes the same sample. The first function is
 * ours.
 */
interface Comparison {
  readonly name: string;
  readonly runs: readonly (() => unknown)[];
}

function comparisons(): Comparison[] {
  return Object.entries(SAMPLES).flatMap(([name, make]) => {
    const value = make();
    const writer = new ByteWriter(65_536);
    const decoder = new TermDecoder();
    encodeInto(writer, value);
    const etf = Buffer.from(writer.toBytes());
    const prepared = OTHERS.map((codec) => {
      const given = codec.prepare?.(value) ?? value;
      return { codec, given, bytes: Buffer.from(codec.encode(given)) };
    });
    const encode = (): unknown => {
      writer.position = 0;
      encodeInto(writer, value);
      return writer.position;
    };
    const others = prepared.map(({ codec, given, bytes }) => ({
      encode: () => codec.encode(given),
      decode: () => codec.decode(bytes),
    }));
    return [
      { name: `encode: ${name}`, runs: [encode, ...others.map((other) => other.encode)] },
      {
        name: `decode: ${name}`,
        runs: [() => decoder.decode(etf, 0, etf.length), ...others.map((other) => other.decode)],
      },
    ];
  });
}

export function etfRows(): EtfRow[] {
  return comparisons().map(({ name, runs }) => row(name, measure(runs)));
}

/** For profiles. Each `run` encodes or decodes one sample `count` times, with our functions. */
export function etfWork(): readonly { readonly name: string; readonly count: number; run(): void }[] {
  return comparisons().map(({ name, runs: [ours] }) => {
    warmUp(ours!);
    const count = calibrate(ours!) * PROFILED_ROUNDS;
    return { name, count, run: () => void rate(ours!, count) };
  });
}

const PROFILED_ROUNDS = 15;

function row(name: string, [ours = [], ...theirs]: readonly (readonly number[])[]): EtfRow {
  const ratios = OTHERS.map(({ name: other }, i) => ({
    other,
    ratio: median(ours) / median(theirs[i] ?? []),
  }));
  return { name, unit: 'per second', measurements: ours, ratios, goal: 1 };
}

/**
 * Returns the calls per second of each function. The functions take turns, so that other load affects all of
 * them.
 */
function measure(runs: readonly (() => unknown)[]): readonly (readonly number[])[] {
  for (const run of runs) warmUp(run);
  const counts = runs.map(calibrate);
  const rates: number[][] = runs.map(() => []);
  for (let round = 0; round < ROUNDS; round++)
    for (const [i, run] of runs.entries()) rates[i]!.push(rate(run, counts[i]!));
  return rates;
}

/**
 * Calls the function until V8 has compiled it. On a busy machine, 200 ms were too short for our functions.
 */
function warmUp(run: () => unknown): void {
  const end = performance.now() + WARM_MS;
  while (performance.now() < end) lastResult = run();
}

const WARM_MS = 400;
const ROUNDS = 7;
const ROUND_MS = 20;

function calibrate(run: () => unknown): number {
  let count = 8;
  while (count < 1e7 && count / rate(run, count) < ROUND_MS / 1000) count *= 2;
  return count;
}

/** Exported so that V8 cannot skip the work. */
export let lastResult: unknown;

function rate(run: () => unknown, count: number): number {
  const start = process.hrtime.bigint();
  for (let i = 0; i < count; i++) lastResult = run();
  return count / (Number(process.hrtime.bigint() - start) / 1e9);
}
