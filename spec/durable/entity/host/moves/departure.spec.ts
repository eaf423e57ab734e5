import { AssertionError } from 'node:assert';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Outbound } from '../../../../../src/core/cluster/outbound.ts';
import { ENTITIES } from '../../../../../src/durable/entity/host/protocol.ts';
import { HostMachine } from '../../../../../src/durable/entity/placement/host-machine.ts';
import { actor, at, entity, hosts } from '../../../../../src/index.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';

const [HOST, PEER] = ['a@a.sim', 'b@b.sim'] as const;
const Plain = entity('plain', () => ({ get: () => 1 }));

describe('a drain', () => {
  async function warningsOfDrain(prepare: (cluster: SimCluster) => unknown): Promise<string[]> {
    await using cluster = new SimCluster({ seed: 1 });
    const discovery = hosts([HOST, PEER]);
    const host = await cluster.start(HOST, { entities: [Plain], discovery });
    await cluster.start(PEER, { discovery });
    await cluster.advance(5_000);
    await prepare(cluster);
    await cluster.run(host.stop({ drain: 20_000 }));
    return String(cluster.timeline)
      .split('\n')
      .filter((line) => line.includes('[DRAIN_PEER_UNRESPONSIVE]'));
  }

  it('names the Elixir node that has not let the host go', async () => {
    const Watcher = actor('watcher', (self) => {
      self.monitor(at(HOST, ENTITIES));
      return {};
    });
    const warnings = await warningsOfDrain(async (cluster) => {
      const isBeam = vi.spyOn(Outbound.prototype, 'isBeam').mockImplementation((node) => node === PEER);
      onTestFinished(() => isBeam.mockRestore());
      for (let count = 0; count < 2; count += 1) cluster.node(PEER).spawn(Watcher);
      await cluster.advance(1_000);
    });
    expect(warnings).toEqual([expect.stringContaining(`waited for Beamish.Entity on ${PEER},`)]);
  });

  it('names a frozen Beamish node, which may only be overloaded', async () => {
    const warnings = await warningsOfDrain((cluster) => cluster.pause(PEER));
    expect(warnings).toEqual([expect.stringContaining(`waited for ${PEER},`)]);
    expect(warnings[0]).toMatch(/frozen, overloaded.*Check that node(?!, or)/);
  });

  it('moves its keys even if a listener calls stop() when the node leaves its groups', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const Counter = entity('counter', (self, _key, saved = 0) => {
      let count = saved;
      self.onSave(() => count);
      return { add: () => ++count };
    });
    const options = { entities: [Counter], discovery: hosts([HOST, PEER]) };
    const [host, peer] = [await cluster.start(HOST, options), await cluster.start(PEER, options)];
    await cluster.advance(5_000);
    const addAll = () => Promise.all([...'abcdefgh'].map((key) => peer.client(Counter(key)).add()));
    await cluster.run(addAll());
    host.groups.join('room', host.spawn(actor('member', () => ({}))));
    let again: Promise<void> | undefined;
    host.groups.on('leave', () => {
      again = host.stop();
    });
    await cluster.run(host.stop({ drain: 20_000 }));
    await again;
    expect([again !== undefined, await cluster.run(addAll())]).toEqual([true, Array(8).fill(2)]);
  });

  it('does not count a report to a frozen coordinator as unfinished work', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const options = { entities: [Plain], discovery: hosts([HOST, PEER]) };
    await cluster.start(HOST, options);
    const peer = await cluster.start(PEER, options);
    await cluster.advance(5_000);
    cluster.pause(HOST);
    await cluster.run(peer.stop({ drain: 1_000 }));
    expect(String(cluster.timeline)).toContain(`waited for ${HOST},`);
    expect(String(cluster.timeline)).not.toContain('stopping before all work is done');
  });

  it('warns of nothing if all nodes answer', async () => {
    expect(await warningsOfDrain(() => {})).toEqual([]);
  });
});

it("a failed assertion of a host is an uncaught error, even if a peer's message has caused it", async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const options = { entities: [Plain], discovery: hosts([HOST, PEER]) };
  await cluster.start(HOST, options);
  await cluster.start(PEER, options);
  await cluster.advance(5_000);
  const { step } = HostMachine.prototype;
  const broken = vi.spyOn(HostMachine.prototype, 'step').mockImplementation(function (
    this: HostMachine,
    ...args
  ) {
    if (args[0].type !== 'beat') return step.apply(this, args);
    broken.mockRestore();
    throw new AssertionError({ message: 'two hosts hold a shard' });
  });
  onTestFinished(() => broken.mockRestore());
  await expect(cluster.advance(5_000)).rejects.toThrow('two hosts hold a shard');
});
