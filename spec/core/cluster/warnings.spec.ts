/** Warnings that one node logs because of another node. All times are virtual. */
import { expect, it } from 'vitest';
import { actor, type Node } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { suspendNameServer } from '../../properties/name-server.ts';
import { warningsTo } from '../../support/output.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const Desk = actor('desk', () => ({ pen: () => () => {} }));
const Shelf = actor('shelf', () => ({ book: () => Symbol('book') }));

interface Scene {
  cluster: SimCluster;
  a: Node;
  b: Node;
}

it.each<[string, RegExp[], (scene: Scene) => unknown]>([
  [
    'crashes',
    [/b@b.sim.*connection_closed.*CONNECTION_LOST/],
    ({ cluster }) => cluster.crash(B, { silently: false }),
  ],
  ['freezes', [/b@b.sim.*netTickTime.*CONNECTION_LOST/], ({ cluster }) => cluster.pause(B)],
  [
    'casts to a missing method',
    [/desk.*"pencil".*CAST_DROPPED/],
    ({ a, b }) => b.cast(a.spawn(Desk), 'pencil'),
  ],
  [
    'calls two actors whose answers cannot be sent',
    [/desk.*function.*MESSAGE_NOT_SERIALIZABLE/, /shelf.*symbol.*MESSAGE_NOT_SERIALIZABLE/],
    ({ cluster, a, b }) =>
      cluster.run(Promise.allSettled([b.call(a.spawn(Desk), 'pen'), b.call(a.spawn(Shelf), 'book')])),
  ],
  [
    'holds up a global name',
    [/b@b.sim.*GLOBAL_PEER_UNRESPONSIVE/],
    async ({ cluster, a, b }) => {
      await suspendNameServer(cluster, b);
      await cluster.run(a.global.register('desk', a.spawn(Desk)), { withinMs: 300_000 });
    },
  ],
])('a node logs a warning if its peer %s', async (_, expected, provoke) => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const lines: string[] = [];
  const options = { discovery: {}, netTickTime: 8_000 };
  const a = await cluster.start(A, { ...options, log: warningsTo((line) => lines.push(String(line))) });
  const b = await cluster.start(B, options);
  await cluster.run(a.connect(B));
  await cluster.advance(3_000);
  await provoke({ cluster, a, b });
  await cluster.advance(15_000);
  expect(lines).toEqual(expected.map((line) => expect.stringMatching(line)));
});
