import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { NumberTable } from '../../../src/core/process/number-table.ts';
import { BY_NAME } from '../../../src/core/process/refs.ts';

it('a table of requests behaves like a Map, also if their numbers share a slot', async () => {
  const number = fc
    .tuple(fc.nat(2), fc.nat(3), fc.constantFrom(0, BY_NAME))
    .map(([slot, round, base]) => base + 256 * round + slot);
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), number), { size: 'medium' }), (changes) => {
      const [table, model] = [new NumberTable(), new Map()];
      for (const [at, [isSet, key]] of changes.entries()) {
        for (const one of [table, model]) isSet ? one.set(key, { at }) : one.delete(key);
        expect(changes.map(([, other]) => table.get(other))).toEqual(
          changes.map(([, other]) => model.get(other)),
        );
      }
      expect(table.entries()).toEqual([...model].sort(([one], [other]) => one - other));
    }),
    { numRuns: 50 },
  );
});
