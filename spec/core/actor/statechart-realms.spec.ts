import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { createActor, createMachine } from 'xstate';
import { snapshotData } from '../../../src/core/actor/statechart-snapshot.ts';

it('a reference to an actor is found in a map, a set and an object of another realm', () => {
  const ref = createActor(createMachine({}));
  const context = runInNewContext('({ map: new Map([[1, ref]]), set: new Set([ref]) })', { ref });
  const saved = ref.toJSON();
  expect(snapshotData({ status: 'active', context } as never).context).toEqual({
    map: new Map([[1, saved]]),
    set: new Set([saved]),
  });
});
