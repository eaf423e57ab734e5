import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Outbound } from '../../../src/cluster/outbound.ts';
import { ENTITIES } from '../../../src/entity/host/protocol.ts';
import { actor, at, entity, hosts } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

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
      .filter((line) => line.includes('the drain'));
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

  it('names a frozen Beamish node', async () => {
    const warnings = await warningsOfDrain((cluster) => cluster.pause(PEER));
    expect(warnings).toEqual([expect.stringContaining(`waited for ${PEER},`)]);
  });

  it('warns of nothing if all nodes answer', async () => {
    expect(await warningsOfDrain(() => {})).toEqual([]);
  });
});
