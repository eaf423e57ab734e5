import { describe, expect, it } from 'vitest';
import { LOST_MS, SILENT_MS } from '../../../../src/durable/entity/placement/failure-detector.ts';
import { PeerStates } from '../../../../src/durable/entity/placement/peer-states.ts';
import { entity, hosts, memory, type Node } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startAll } from '../../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const Room = entity('room', (self) => ({ where: () => self.node }));
const BEAT = { from: B, port: 4_000 };
const KEYS = ['tea', 'milk', 'sugar', 'lemon'];
const HOST = { entities: [Room], discovery: {} };
const where = (node: Node, key = 'tea', timeout = 20_000) => node.client(Room(key), { timeout }).where();

function lossesOf(node: Node): string[] {
  const lost: string[] = [];
  node.on('nodedown', (name) => lost.push(name));
  return lost;
}

describe('after a split that began before the first heartbeat', () => {
  it('one process remains within 10 s', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 20 });
    const nodes = [await cluster.start(A, HOST), await cluster.start(B, HOST)];
    await cluster.run(nodes[0]!.connect(B));
    cluster.partition(A, B);
    await cluster.advance(30_000);
    const owners = async () => new Set(await cluster.run(Promise.all(nodes.map((node) => where(node)))));
    expect((await owners()).size).toBe(2);
    cluster.heal();
    await cluster.advance(10_000);
    expect((await owners()).size).toBe(1);
  });
});

describe('a node without entities', () => {
  it.each([0, 5_000])('reaches a key within 10 s of a heal, if the split began after %i ms', async (ms) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 20 });
    await cluster.start(A, HOST);
    const caller = await cluster.start(B, { discovery: {} });
    await cluster.run(caller.connect(A));
    await cluster.advance(ms);
    cluster.partition(A, B);
    await cluster.run(where(caller, 'tea', 30_000).catch(() => {}));
    cluster.heal();
    expect(await cluster.run(where(caller, 'tea', 10_000))).toBe(A);
  });

  it('reaches a key within 10 s of a heal, if only its own packets were lost', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 5 });
    await cluster.start(A, HOST);
    const caller = await cluster.start(B, { discovery: hosts([A]) });
    await cluster.run(where(caller));
    await cluster.advance(2_000);
    cluster.partitionOneWay(B, A);
    await cluster.run(where(caller, 'tea', 30_000).catch(() => {}));
    cluster.heal();
    await cluster.advance(8_000);
    expect(await cluster.run(where(caller, 'tea', 2_000))).toBe(A);
  });

  it('reaches a key within 10 s of a heal, although the host cannot connect to it', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 5 });
    // The host has the greater name, so it wins if both nodes connect at the same time.
    const host = await cluster.start(B, HOST);
    const caller = await cluster.start(A, { discovery: hosts([B]) });
    const firewall = await cluster.start('wall@wall.sim', { discovery: {} });
    await cluster.run(where(caller));
    await cluster.run(host.connect(A, { host: 'wall.sim', port: 4_000 }));
    await cluster.advance(3_000);
    cluster.partition(B, [A, firewall.name]);
    await cluster.run(where(caller, 'tea', 27_000).catch(() => {}));
    cluster.heal();
    cluster.partition(B, firewall.name);
    expect(await cluster.run(where(caller, 'tea', 10_000))).toBe(B);
  });

  it('keeps its connection through a long pause', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 5 });
    const lost = lossesOf(await cluster.start(A, HOST));
    const caller = await cluster.start(B, { discovery: hosts([A]) });
    await cluster.run(where(caller));
    cluster.pause(B);
    await cluster.advance(20_000);
    cluster.resume(B);
    await cluster.advance(5_000);
    expect(lost).toEqual([]);
  });

  it('does not delay a new host, although it is frozen since its handshake', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 20 });
    await cluster.start(B, { discovery: {} });
    const host = await cluster.start(A, { entities: [Room], discovery: hosts([B]) });
    await cluster.until(() => host.nodes().includes(B), { withinMs: 1_000 });
    cluster.pause(B);
    expect(await cluster.run(where(host, 'tea', 3_000))).toBe(A);
  });
});

it('a host that waits for its first lookup keeps its connections', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const host = await cluster.start(A, HOST);
  const discovery = {
    kind: 'slow',
    start: (context) => {
      context.firstLookup();
      return { stop() {} };
    },
  };
  const starting = await cluster.start(B, { entities: [Room], discovery });
  await cluster.run(starting.connect(A));
  const lost = lossesOf(host);
  await cluster.advance(25_000);
  expect(await cluster.run(Promise.all(KEYS.map((key) => where(host, key))))).toEqual(KEYS.map(() => A));
  expect(lost).toEqual([]);
});

it('a host that stops without a drain keeps its connections until its last method has answered', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Slow = entity('slow', { state: {} }, () => ({
    work: () => new Promise<string>((resolve) => cluster.clock.setTimeout(() => resolve('done'), 4_900)),
  }));
  const options = { storage: memory(), discovery: hosts([A, B]) };
  const caller = await cluster.start(A, { ...options, entities: [Room] });
  const host = await cluster.start(B, { ...options, entities: [Slow] });
  await cluster.advance(5_000);
  const answer = caller.client(Slow('x'), { timeout: 20_000 }).work();
  await cluster.advance(100);
  const stopped = host.stop();
  expect(await cluster.run(answer)).toBe('done');
  await cluster.run(stopped);
});

it.each([
  [11_500, {}],
  [10_500, { onPartition: 'stop', members: 2 }],
] as const)(
  'a coordinator runs its keys again within 15 s of the start of a pause of %i ms',
  async (ms, options) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 5 });
    const Lock = entity('room', (self) => ({ where: () => self.node }), options);
    const [node] = await startAll(cluster, [A, B], { entities: [Lock] });
    await cluster.advance(15_000);
    cluster.pause(A);
    await cluster.advance(ms);
    cluster.resume(A);
    await cluster.run(Promise.all(KEYS.map((key) => where(node!, key, 15_000 - ms))));
  },
);

describe('the state of a peer', () => {
  const connected = (state: Parameters<PeerStates['connected']>[2]) => {
    const peers = new PeerStates();
    peers.connected(B, 1, state, 0);
    return peers;
  };

  it.each([
    ['no host', false, false],
    ['caller', false, true],
    ['host', true, true],
    ['leaving', true, false],
  ] as const)(
    '"%s" decides whether it is awaited (%s) and its connection renewed (%s)',
    (state, awaited, renewed) => {
      const peers = connected(state);
      expect([peers.isAnyAwaited(1), peers.stalled(SILENT_MS)]).toEqual([awaited, []]);
      expect(peers.isCutOff(B, SILENT_MS + 1)).toBe(renewed);
      expect([peers.isAnyAwaited(LOST_MS), peers.stalled(9 * LOST_MS)]).toEqual([false, renewed ? [B] : []]);
    },
  );

  it('a host is awaited until a heartbeat says that it hears this node', () => {
    const peers = connected('host');
    expect([peers.heard(BEAT, false, 1), peers.isAnyAwaited(1)]).toEqual([false, true]);
    expect([peers.heard(BEAT, true, 2), peers.isAnyAwaited(2)]).toEqual([true, false]);
    expect([peers.heard(BEAT, false, 3), peers.isAnyAwaited(3), peers.isCutOff(B, 3)]).toEqual([
      false,
      true,
      true,
    ]);
  });

  it('a host that has left still gets calls from a node without entities, which it never hears', () => {
    const peers = connected('host');
    peers.heard(BEAT, false, 1);
    peers.left(B);
    peers.heard(BEAT, false, 2);
    expect([peers.isCutOff(B, 2), peers.isAnyAwaited(2)]).toEqual([false, false]);
  });

  it('a host that is lost before its first heartbeat is awaited, until that start of it has ended', () => {
    const peers = connected('host');
    peers.declared(B, 'starting', 4_000, 1);
    expect(peers.awaitedTakers(1)).toEqual([]);
    expect(peers.disconnected(B, 2)).toEqual({ creation: 1, port: 4_000 });
    peers.ended(B, 2);
    expect([peers.isAnyAwaited(3), peers.stalled(LOST_MS)]).toEqual([true, []]);
    peers.ended(B, 1);
    expect(peers.isAnyAwaited(3)).toBe(false);
  });
});
