import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  entriesIn,
  type SortedMap,
  valueAt,
  without,
  withValue,
} from '../../../../src/durable/storage/formats/sorted-map.ts';
import { runs } from '../../../support/seeds.ts';

const key = fc.string({ unit: fc.constantFrom(...'abc'), maxLength: 4 });
const bound = fc.option(key, { nil: undefined });

/** Returns its height. */
function checkBalance(map: SortedMap<unknown>): number {
  if (map === undefined) return 0;
  const [left, right] = [checkBalance(map.left), checkBalance(map.right)];
  if (Math.abs(left - right) > 1 || map.height !== 1 + Math.max(left, right))
    throw new Error(`the node "${map.key}" has the height ${map.height}, and sides of ${left} and ${right}`);
  return map.height;
}

it('each version of a map keeps its entries in order, and is balanced', async () => {
  const changes = fc.array(fc.tuple(key, fc.option(fc.nat(), { freq: 3 })), { size: 'medium' });
  const property = fc.property(changes, bound, bound, fc.boolean(), (all, from, to, reverse) => {
    let map: SortedMap<number>;
    const model = new Map<string, number>();
    const versions = all.map(([name, value]) => {
      map = value === null ? without(map, name) : withValue(map, name, value);
      if (value === null) model.delete(name);
      else model.set(name, value);
      return [map, new Map(model)] as const;
    });
    for (const [version, entries] of versions) {
      checkBalance(version);
      const keys = [...entries.keys()].sort().filter((one) => one >= (from ?? '') && one < (to ?? 'z'));
      const found = [...entriesIn(version, { from, to, reverse } as never)];
      expect(found.map((entry) => `${entry.key}=${entry.value}`).join()).toBe(
        (reverse ? keys.reverse() : keys).map((one) => `${one}=${entries.get(one)}`).join(),
      );
      expect(valueAt(version, from ?? '')).toBe(entries.get(from ?? ''));
    }
  });
  await fc.assert(property, { numRuns: runs(600) });
});

it('a map stays flat when keys come and go in order, as in a queue', () => {
  const keyAt = (at: number) => String(at).padStart(5, '0');
  let map: SortedMap<number>;
  for (let at = 0; at < 10_000; at += 1) map = without(withValue(map, keyAt(at), at), keyAt(at - 4_000));
  expect(checkBalance(map)).toBeLessThanOrEqual(14);
  expect(entriesIn(map).next().value).toMatchObject({ key: '06000' });
});
