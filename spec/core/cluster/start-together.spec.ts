/** On a busy machine, programs get no processor for seconds. That must not separate nodes that have just met. */
import { expect, it } from 'vitest';
import { isOtherCookie } from '../../../src/core/wire/handshake/handshake.ts';
import { hosts, type Node, type Pid } from '../../../src/index.ts';
import { all, converged, namesAgree, SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { warningsTo } from '../../support/output.ts';
import { overSeeds, seedsFor } from '../../support/seeds.ts';
import { startEach } from '../../support/simulated.ts';

const ALONE = { discovery: {} };

function downsOf(nodes: readonly Node[]): string[] {
  const downs: string[] = [];
  for (const node of nodes) node.on('nodedown', (name) => downs.push(`${node.name} lost ${name}`));
  return downs;
}

/** `a` and `b` share their names, and `c` joins them through `a`. But `b` and `c` cannot reach each other. */
async function join(cluster: SimCluster) {
  const a = await cluster.start('a@a.sim', ALONE);
  const b = await cluster.start('b@b.sim', ALONE);
  const c = await cluster.start('c@c.sim', ALONE);
  const downs = downsOf([a, b, c]);
  const early = c.spawn((self) => self.receive());
  await cluster.run(c.global.register('early', early));
  await cluster.run(a.connect(b.name));
  await cluster.advance(1_000);
  cluster.partition(b.name, c.name);
  await cluster.run(a.connect(c.name));
  return { b, c, downs, early };
}

it('no connection is lost if the first attempts to reach a new member fail', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { b, c, downs, early } = await join(cluster);
  await cluster.advance(1_000);
  // A name that is registered meanwhile must reach the member too.
  const pid = b.spawn((self) => self.receive());
  const registered = b.global.register('late', pid);
  await cluster.advance(19_000);
  cluster.heal();
  await cluster.run(registered);
  await cluster.advance(100_000);
  expect(downs).toEqual([]);
  expect(c.nodes().sort()).toEqual(['a@a.sim', 'b@b.sim']);
  expect(c.global.whereis('late')?.node).toBe(b.name);
  // The failed attempts have ended b's monitor on the process of c.
  expect(b.global.whereis('early')).toBe(early);
  c.exit(early, 'kill');
  await cluster.until(() => b.global.whereis('early') === undefined, { withinMs: 1_000 });
});

it('a new member that stays out of reach is given up, and the third node keeps both', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { downs } = await join(cluster);
  await cluster.advance(120_000);
  expect(downs).toEqual([]);
  expect(cluster.node('b').global.members()).toEqual(['a@a.sim']);
  expect(cluster.node('a').global.members().sort()).toEqual(['b@b.sim', 'c@c.sim']);
});

it('a new member is reached at its address from discovery, while the port mappers are too busy to answer', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const mappers = [await cluster.start('mapper@b.sim', ALONE), await cluster.start('mapper@c.sim', ALONE)];
  const a = await cluster.start('a@a.sim', ALONE);
  const b = await cluster.start('b@b.sim', { ...ALONE, listen: { port: 4370 } });
  // The only attempt of discovery fails. Later both connect at once, and the greater name, `c`, wins.
  cluster.partition(b.name, 'c@c.sim');
  const discovery = hosts([{ name: b.name, port: 4370 }], { interval: 3_600_000 });
  const c = await cluster.start('c@c.sim', { discovery });
  await cluster.run(a.connect(b.name));
  await cluster.advance(60_000);
  cluster.heal();
  await cluster.advance(60_000);
  expect(b.nodes()).toEqual([a.name]);
  await cluster.run(a.connect(c.name));
  for (const { name } of mappers) cluster.pause(name);
  await cluster.until(() => b.nodes().includes(c.name), { withinMs: 1_000 });
  for (const { name } of mappers) cluster.resume(name);
});

it.each([
  ['does not answer in time', true, /recv_challenge_ack: no answer/],
  ['has stopped waiting', false, /recv_challenge_ack: the peer closed the connection/],
])('a busy peer that %s is not said to have another cookie', async (_, isPaused, expected) => {
  await using cluster = new SimCluster({ seed: 1 });
  const a = await cluster.start('a@a.sim', ALONE);
  const b = await cluster.start('b@b.sim', ALONE);
  await cluster.advance(5_000);
  cluster.link(b.name, a.name, { latencyMs: 100 });
  const failed = a.connect(b.name).catch((error: Error) => error);
  // The challenge is on its way now.
  await cluster.advance(350);
  cluster.pause(a.name);
  await cluster.advance(6_000);
  cluster.link(a.name, b.name, { latencyMs: 2_000 });
  if (isPaused) cluster.pause(b.name);
  cluster.resume(a.name);
  const error = await cluster.run(failed);
  if (isPaused) cluster.resume(b.name);
  expect(error?.message).toMatch(expected);
  expect(error?.message).not.toContain('cookie');
  expect(isOtherCookie(error)).toBe(false);
});

it('a node starts although the port mapper answers only after 15 seconds', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const owner = await cluster.start('owner@h.sim', ALONE);
  cluster.pause(owner.name);
  cluster.clock.setTimeout(() => cluster.resume(owner.name), 15_000);
  const lines: string[] = [];
  const keep = (text: unknown) => void lines.push(String(text));
  await cluster.start('late@h.sim', { ...ALONE, log: warningsTo(keep) });
  expect(lines).toEqual([expect.stringMatching(/frozen.*EPMD_REGISTRATION_FAILED/)]);
});

it('the start fails if the port mapper does not answer at all', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  cluster.pause((await cluster.start('owner@h.sim', ALONE)).name);
  await expect(cluster.start('late@h.sim', ALONE)).rejects.toThrow(/did not answer within 20000 ms/);
});

it('all nodes get the same names, whichever links fail while they meet', () =>
  overSeeds(seedsFor(20), async (seed) => {
    await using cluster = new SimCluster({ seed });
    const random = new SeededRandom(seed);
    const names = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'];
    const any = () => names[random.between(0, names.length - 1)]!;
    for (const name of names) {
      const other = any();
      if (other !== name) cluster.partition(name, other);
    }
    const nodes = await startEach(cluster, names);
    const pids: Pid[] = [];
    const healStep = random.between(2, 11);
    for (let step = 0; step < 12; step++) {
      if (step === healStep) cluster.heal();
      const node = cluster.node(any());
      pids.push(node.spawn((self) => self.receive()) as Pid);
      node.global.register(`name ${random.between(0, 8)}`, pids.at(-1)!).catch(() => {});
      const victim = pids[random.between(0, 3 * step)];
      if (victim !== undefined) cluster.node(victim.node).exit(victim, 'kill');
      await cluster.advance(random.between(0, 4_000));
    }
    await cluster.advance(60_000);
    await cluster.until(all(converged, namesAgree), { withinMs: 300_000 });
    for (const name of nodes[0]!.global.registered()) {
      const pid = nodes[0]!.global.whereis(name)!;
      expect(cluster.node(pid.node).isAlive(pid)).toBe(true);
    }
  }));
