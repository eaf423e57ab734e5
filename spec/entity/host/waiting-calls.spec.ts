/** `self.receive` converts each call that it looks at to a tuple. The next process of the key must get the call itself. */
import { describe, expect, it } from 'vitest';
import { type EntitySelf, entity, hosts, memory } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const KEYS = Array.from({ length: 8 }, (_, at) => `k${at}`);

const methodsOf = (self, state) => ({
  wait: (ms: number) => self.receive(() => false, { timeout: ms }).catch(() => {}),
  add: () => ++state.count,
  where: () => self.node,
});
const withOnSave = () =>
  entity(
    'count',
    (self: EntitySelf<{ count: number }>, _key: string, state = { count: 0 }) => {
      self.onSave(() => state);
      return methodsOf(self, state);
    },
    { storage: memory() },
  );
const withState = () =>
  entity('count', { state: { count: 0 }, storage: memory() }, (self) => methodsOf(self, self.state));

describe.each([
  ['onSave', withOnSave, {}],
  ['state', withState, {}],
  ['state and retry', withState, { retry: true }],
])('with %s, calls that wait behind self.receive', (_, define, options) => {
  it.each([A, B])('of %s run once and in order if the key moves', async (caller) => {
    await using cluster = new SimCluster({ seed: 1 });
    const Count = define();
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    await cluster.start(A, nodeOptions);
    await cluster.advance(5_000);
    const client = (name: string, key: string) =>
      cluster.node(name).client(Count(key), { timeout: 60_000, ...options });
    const waits = KEYS.map((key) => client(A, key).wait(8_000));
    await cluster.start(B, nodeOptions);
    const adds = Promise.all(KEYS.flatMap((key) => [client(caller, key).add(), client(caller, key).add()]));
    expect(await cluster.run(adds)).toEqual(KEYS.flatMap(() => [1, 2]));
    await cluster.run(Promise.all(waits));
    expect(await cluster.run(Promise.all(KEYS.map((key) => client(A, key).where())))).toContain(B);
  });
});
