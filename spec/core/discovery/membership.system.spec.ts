import { describe, expect, it } from 'vitest';
import { gossip } from '../../../src/core/discovery/index.ts';
import {
  converged,
  SimCluster,
  type SimClusterOptions,
  type SimNodeOptions,
} from '../../../src/testing/index.ts';
import { seedsFor, variants } from '../../support/seeds.ts';
import { startAll } from '../../support/simulated.ts';

const SEEDS = seedsFor(5);

function names(count: number, apart = false): string[] {
  return Array.from({ length: count }, (_, number) => {
    const letter = String.fromCharCode(97 + number);
    return apart ? `${letter}@${letter}.sim` : `${letter}@sim`;
  });
}

describe('nodes with gossip', () => {
  for (const count of variants([2, 3, 4, 5], 3))
    it(`connect within a second: ${count} nodes on one machine, and on ${count} machines`, async () => {
      for (const seed of SEEDS)
        for (const apart of [false, true]) {
          await using cluster = new SimCluster({ seed });
          await startAll(cluster, names(count, apart));
          // All nodes connect to each other at the same time. This must not cause a timeout.
          await cluster.until(converged, { withinMs: 1_000 });
          await cluster.advance(300_000);
          expect(cluster.timeline.events.filter(({ event }) => event === 'nodedown')).toEqual([]);
          expect(converged(cluster)).toBe(true);
        }
    });

  it('connect when a fifth of the datagrams is lost and a tenth arrives twice', async () => {
    for (const seed of SEEDS) {
      const hostile: SimClusterOptions = { seed, latencyMs: [1, 200], loss: 0.2, duplicate: 0.1 };
      await using cluster = new SimCluster(hostile);
      await startAll(cluster, names(5, true));
      await cluster.until(converged, { withinMs: 60_000 });
    }
  });

  it('do not connect to a node with another secret', async () => {
    await using cluster = new SimCluster({ seed: 6 });
    await startAll(cluster, names(3, true), { discovery: gossip({ secret: 's' }) });
    await cluster.until(converged, { withinMs: 10_000 });
    const other = await cluster.start('x@x.sim', { discovery: gossip({ secret: 'other' }) });
    await cluster.advance(120_000);
    expect(other.nodes('connected')).toEqual([]);
    expect(other.inspect().counters['gossip.ignored.undecryptable']).toBeGreaterThan(0);
  });

  it('connect without a port mapper with the option `seal`, also after restarts on other ports', async () => {
    // It takes long to compute a key from a secret, so all nodes share the strategies.
    const [before, after] = [['old', 'new'] as const, ['new', 'old'] as const].map(
      (secret): SimNodeOptions => ({
        epmd: { mode: 'off' },
        discovery: gossip({ seal: 'secretbox', secret }),
      }),
    );
    for (const seed of SEEDS) {
      await using cluster = new SimCluster({ seed });
      await startAll(cluster, names(3, true), before);
      await cluster.until(converged, { withinMs: 1_000 });
      // The cluster changes its secret: the nodes restart one after the other.
      for (const name of names(3, true)) {
        cluster.crash(name);
        await cluster.advance(1_000);
        await cluster.start(name, after);
        await cluster.until(converged, { withinMs: 10_000 });
      }
      // The report of a lost connection may still be under way, and close the new connection once.
      await cluster.advance(20_000);
      // After each restart, the first heartbeat is enough to connect to the node's new port.
      for (let i = 0; i < 4; i++) {
        cluster.crash(names(3, true)[0]!, { silently: false });
        await cluster.advance(100);
        await cluster.restart(names(3, true)[0]!);
        await cluster.until(converged, { withinMs: 90 });
      }
      // The name servers also make nodes connect to each other, but do not know their ports. This must not close any connection.
      await cluster.advance(60_000);
      expect(converged(cluster)).toBe(true);
    }
  });

  it('do not connect to a node with another cookie, and this node tries less and less often', {
    tags: 'slow',
  }, async () => {
    await using cluster = new SimCluster({ seed: 7 });
    await startAll(cluster, names(2, true));
    const other = await cluster.start('x@x.sim', { cookie: 'other' });
    await cluster.advance(600_000);
    expect(other.nodes('connected')).toEqual([]);
    expect(cluster.node('a@a.sim').nodes('connected')).toEqual(['b@b.sim']);
    // The backoff doubles up to a minute: about twenty attempts in ten minutes.
    const failed = other.inspect().counters['handshake.failed'] ?? 0;
    expect(failed).toBeGreaterThan(2);
    expect(failed).toBeLessThan(100);
  });
});

describe('a partition', () => {
  it('is noticed by both sides within 1.25 times netTickTime, and they reconnect when it is over', async () => {
    for (const seed of SEEDS) {
      // By default, nodes also disconnect when another node asks for it. Here the only reason should be the silence of a peer.
      const node = { preventOverlappingPartitions: false };
      await using cluster = new SimCluster({ seed });
      await startAll(cluster, names(4, true), node);
      await cluster.until(converged, { withinMs: 10_000 });
      const [a, b, c, d] = names(4, true) as [string, string, string, string];
      cluster.partition([a, b], [c, d]);
      // `converged` now means that each half is connected and has noticed the loss of the other half.
      await cluster.until(converged, { withinMs: 75_000 });
      const lost = cluster.timeline.events.filter(({ event }) => event === 'nodedown');
      expect(lost.map(({ detail }) => detail.split(': ')[1])).toEqual(new Array(8).fill('net_tick_timeout'));
      await cluster.advance(60_000);
      cluster.heal();
      await cluster.until(converged, { withinMs: 130_000 });
    }
  });

  it('shorter than netTickTime disconnects no nodes', async () => {
    await using cluster = new SimCluster({ seed: 8 });
    await startAll(cluster, names(3, true));
    await cluster.until(converged, { withinMs: 10_000 });
    const [a, ...others] = names(3, true) as [string, string, string];
    cluster.partition([a], others);
    await cluster.advance(20_000);
    cluster.heal();
    await cluster.advance(120_000);
    expect(cluster.timeline.events.filter(({ event }) => event === 'nodedown')).toEqual([]);
    expect(converged(cluster)).toBe(true);
  });

  it('in one direction disconnects both sides, and they reconnect when it is over', async () => {
    for (const seed of SEEDS) {
      await using cluster = new SimCluster({ seed });
      await startAll(cluster, names(2, true));
      await cluster.until(converged, { withinMs: 10_000 });
      const [a, b] = names(2, true) as [string, string];
      cluster.partitionOneWay([a], [b]);
      await cluster.advance(180_000);
      expect(cluster.node(b).nodes('connected')).toEqual([]);
      cluster.heal();
      await cluster.until(converged, { withinMs: 130_000 });
    }
  });
});

describe('a crashed node', () => {
  it('is noticed by all nodes within 1.25 times netTickTime, and no node reports it as connected again', async () => {
    for (const seed of SEEDS) {
      await using cluster = new SimCluster({ seed });
      await startAll(cluster, names(4, true));
      await cluster.until(converged, { withinMs: 10_000 });
      cluster.crash('b@b.sim');
      await cluster.until(converged, { withinMs: 75_100 });
      const events = cluster.timeline.events.length;
      await cluster.advance(300_000);
      const later = cluster.timeline.events.slice(events).map(({ event }) => event);
      expect(later).not.toContain('nodeup');
    }
  });

  it('is noticed at once if its machine still runs', async () => {
    await using cluster = new SimCluster({ seed: 9 });
    await startAll(cluster, names(3, true));
    await cluster.until(converged, { withinMs: 10_000 });
    cluster.crash('b@b.sim', { silently: false });
    await cluster.until(converged, { withinMs: 50 });
  });

  it('can start again under its name, before or after the other nodes have noticed the crash', {
    tags: 'slow',
  }, async () => {
    for (const seed of SEEDS)
      for (const awayMs of [0, 5_000, 90_000])
        for (const apart of [false, true]) {
          await using cluster = new SimCluster({ seed });
          await startAll(cluster, names(3, apart));
          await cluster.until(converged, { withinMs: 10_000 });
          const name = names(3, apart)[1]!;
          const before = cluster.node(name).creation;
          cluster.crash(name);
          await cluster.advance(awayMs);
          const again = await cluster.restart(name);
          expect(again.creation).not.toBe(before);
          // The new connection replaces the old connection at once.
          await cluster.until(converged, { withinMs: 5_000 });
          for (const node of cluster.nodes().filter((one) => one !== again)) {
            const seen = node.inspect().connections.find((peer) => peer.name === name);
            expect(seen?.creation).toBe(again.creation);
          }
        }
  });

  it('that ran the port mapper of its machine is replaced by another node, which runs the port mapper from then on', async () => {
    await using cluster = new SimCluster({ seed: 10 });
    await startAll(cluster, names(3));
    await cluster.until(converged, { withinMs: 10_000 });
    const owner = cluster.nodes().find((node) => node.inspect().epmd.role === 'owner')!;
    cluster.crash(owner.name);
    await cluster.advance(1_000);
    expect(
      cluster
        .nodes()
        .map((node) => node.inspect().epmd.role)
        .sort(),
    ).toEqual(['guest', 'owner']);
    const names3 = await cluster.run(cluster.nodes()[0]!.names());
    expect(names3.map(({ name }) => `${name}@sim`).sort()).toEqual(cluster.nodes().map(({ name }) => name));
    await cluster.restart(owner.name);
    await cluster.until(converged, { withinMs: 90_000 });
  });

  it('connects again after a restart, even if all nodes have crashed at the same time', async () => {
    for (const seed of SEEDS)
      for (const apart of [false, true]) {
        await using cluster = new SimCluster({ seed });
        await startAll(cluster, names(4, apart));
        await cluster.until(converged, { withinMs: 10_000 });
        for (const name of names(4, apart)) cluster.crash(name);
        await Promise.all(names(4, apart).map((name) => cluster.restart(name)));
        await cluster.until(converged, { withinMs: 30_000 });
      }
  });
});
