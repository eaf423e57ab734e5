/** Random keys of tables, and their order as the manual describes it. It uses nothing of `key-order.ts`. */
import type { TableKey } from '../../../src/index.ts';
import type { SeededRandom } from '../../../src/testing/index.ts';

type Part = Exclude<TableKey, readonly unknown[]>;

export const pick = <T>(random: SeededRandom, list: readonly T[]): T =>
  list[random.between(0, list.length - 1)]!;

/** The bytes that need an escape, and the first and last code point of each length in UTF-8. */
const LETTERS = [...'\0\x01\x02aAb/\x7f\x80\xff\u07ff\u0800\ud7ff\ue000\ufeff\uffff\u{10000}\u{10ffff}'];
const NUMBERS = [0, 1, 2, 10, 0.1, 2 ** 53, Number.MIN_VALUE, Number.MAX_VALUE, Infinity];
const BIGINTS = [0n, 1n, 15n, 16n, 255n, 256n, 65_535n, 2n ** 64n, 2n ** 2_048n];
const TIMES = [0, 1, 1_700_000_000_000, 8.64e15];

export const randomText = (random: SeededRandom): string =>
  Array.from({ length: random.between(0, 3) }, () => pick(random, LETTERS)).join('');

function randomPart(random: SeededRandom): Part {
  const sign = pick(random, [1, -1]);
  return pick<() => Part>(random, [
    () => pick(random, [null, false, true]),
    () => sign * pick(random, NUMBERS),
    () => sign * random.fraction() * 10 ** random.between(-300, 300),
    () => BigInt(sign) * (pick(random, BIGINTS) + BigInt(random.between(0, 1))),
    () => new Date(sign * pick(random, TIMES)),
    () => randomText(random),
    () => randomText(random),
  ])();
}

/** Many arrays begin with the same elements. */
export function randomKeys(random: SeededRandom, count: number): TableKey[] {
  const common = Array.from({ length: 3 }, () => randomPart(random));
  const element = (): Part => (random.chance(0.6) ? pick(random, common) : randomPart(random));
  return Array.from({ length: count }, () =>
    random.chance(0.6) ? randomPart(random) : Array.from({ length: random.between(0, 3) }, element),
  );
}

function rankOf(key: TableKey): number {
  if (key === null) return 0;
  if (Array.isArray(key)) return 6;
  return ['', 'boolean', 'number', 'bigint', 'object', 'string'].indexOf(typeof key);
}

const codePoints = (text: string): number[] => [...text].map((letter) => letter.codePointAt(0)!);

export function compareKeys(one: TableKey, other: TableKey): number {
  if (rankOf(one) !== rankOf(other)) return rankOf(one) - rankOf(other);
  if (typeof one === 'string') return compareKeys(codePoints(one), codePoints(other as string));
  if (!Array.isArray(one)) return Number(one! > other!) - Number(one! < other!);
  const others = other as readonly Part[];
  for (let at = 0; at < Math.min(one.length, others.length); at += 1) {
    const order = compareKeys(one[at], others[at] as Part);
    if (order !== 0) return order;
  }
  return one.length - others.length;
}

export function hasPrefix(key: TableKey, prefix: string | readonly Part[]): boolean {
  if (typeof prefix === 'string') return typeof key === 'string' && key.startsWith(prefix);
  return Array.isArray(key) && compareKeys(key.slice(0, prefix.length), prefix) === 0;
}

/** Returns a key as a table gives it back: -0 is 0. */
export function normalized(key: TableKey): TableKey {
  if (Array.isArray(key)) return key.map(normalized) as Part[];
  return key === 0 ? 0 : key;
}
