/** The check must excuse two processes for as long as the guarantees do, and no longer. */
import { expect, it, vi } from 'vitest';
import { entity, hosts } from '../../src/index.ts';
import { runtimeOf } from '../../src/node.ts';
import { oneProcessPerKey, SimCluster } from '../../src/testing/index.ts';
import { startEach } from '../support/simulated.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;
const [A, B, C, D] = NAMES;
const Room = entity('room', () => ({}));

type Faults = Record<number, (cluster: SimCluster) => unknown>;

/** A and B run one key for ever. Returns how many seconds after their partition the check complains. */
async function complainsAfter(faults: Faults): Promise<number> {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 1 });
  await startEach(cluster, NAMES, () => ({ discovery: hosts([...NAMES]) }), 1_000);
  const check = oneProcessPerKey(Room);
  cluster.partition(A, B);
  check(cluster);
  await cluster.advance(1_000);
  for (const name of [A, B])
    vi.spyOn(runtimeOf(cluster.node(name)).entities, 'running').mockReturnValue(['tea']);
  cluster.heal();
  for (let second = 0; second < 60; second += 0.5) {
    await faults[second]?.(cluster);
    if (check(cluster) !== true) return Math.floor(second);
    await cluster.advance(500);
  }
  return Number.POSITIVE_INFINITY;
}

it.each<[string, Faults, number]>([
  ['nothing else happens', {}, 10],
  ['another node crashes', { 4: (cluster) => cluster.crash(C) }, 19],
  ['another node freezes', { 4: (cluster) => cluster.pause(C) }, 19],
  ['another node restarts', { 4: (cluster) => cluster.restart(C) }, 19],
  ['one of them is cut off from another node', { 4: (cluster) => cluster.partition(A, C) }, 19],
  ['two nodes crash in time', { 4: (cluster) => cluster.crash(C), 8: (cluster) => cluster.crash(D) }, 23],
  [
    'a second node crashes later',
    { 4: (cluster) => cluster.crash(C), 18: (cluster) => cluster.crash(D) },
    19,
  ],
  [
    'another node pauses briefly',
    { 4: (cluster) => cluster.pause(C), 4.5: (cluster) => cluster.resume(C) },
    10,
  ],
  ['two other nodes lose only each other', { 4: (cluster) => cluster.partition(C, D) }, 10],
])(
  'two nodes that have reconnected may run a key twice for a limited time if %s',
  async (_, faults, seconds) => {
    expect(await complainsAfter(faults)).toBe(seconds);
  },
);

/** B starts beside A, and both run one key. Returns how many seconds after they connect the check complains. */
async function afterStart(
  discovery,
  latencyMs: number,
  connectsAfterMs?: number,
  loses = true,
): Promise<number> {
  await using cluster = new SimCluster({ seed: 1, latencyMs });
  const check = oneProcessPerKey(Room);
  const until = (isDone) =>
    cluster.clock.runUntil(() => check(cluster) !== true || isDone(), { withinMs: 60_000 });
  const a = await cluster.start(A, { discovery: hosts([A]) });
  await until(() => cluster.nowMs >= 5_000);
  const b = await cluster.start(B, { discovery });
  for (const node of [a, b]) vi.spyOn(runtimeOf(node).entities, 'running').mockReturnValue(['tea']);
  check(cluster);
  if (loses) cluster.network.spoiledDatagrams += 1;
  if (connectsAfterMs !== undefined) cluster.clock.setTimeout(() => void a.connect(B), connectsAfterMs);
  await until(() => a.nodes().length + b.nodes().length === 2);
  const connectedMs = cluster.nowMs;
  while (check(cluster) === true && cluster.nowMs < 60_000) await cluster.advance(500);
  return Math.floor((cluster.nowMs - connectedMs) / 1_000);
}

it.each([
  ['finds no other within 2 s', [hosts([B]), 1, 2_500], 10],
  ['finds no other although no datagram is lost', [hosts([B]), 1, 2_500, false], 0],
  ['has no discovery', [{}, 1, 100], 0],
  ['is found in time', [hosts([B]), 1, 1_500], 0],
  ['finds the other at once', [hosts([A]), 1], 0],
  ['finds the other in time, and needs over 2 s to connect', [hosts([A]), 300], 0],
] as const)('a starting node that %s may run a key twice only as guaranteed', async (_, args, seconds) => {
  expect(await afterStart(...args)).toBe(seconds);
});
