/**
 * Statements about a cluster that must be true whatever happens. Each statement is a function that gets a seed, runs a simulated
 * cluster through random faults, and rejects if the statement is false. `properties.system.spec.ts` runs them with many seeds.
 * `mutants.deep.spec.ts` puts bugs into the code and checks that the statements become false.
 */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { entity, gossip, hosts } from '../../src/index.ts';
import {
  all,
  checkConvergence,
  converged,
  FAULT_KINDS,
  type FaultKind,
  type FaultPlan,
  groupsAgree,
  namesAgree,
  noOrphans,
  randomPlan,
  type SimNodeOptions,
  simEnv,
} from '../../src/testing/index.ts';
import { noStreamIsStuck } from '../../src/testing/simulation/predicates.ts';
import {
  crashedEntitiesKeepTheirSaves,
  entitiesKeepTheirPromises,
  frozenEntitiesWait,
  lostKeysReturn,
  plannedMovesFailNoCall,
  restartsKeepStates,
  splitEntitiesMerge,
} from '../durable/entity/plans.ts';
import { arbitratedReadsAreFresh } from './arbiter.ts';
import { noticingAssertions } from './assertions.ts';
import { bankBalances } from './bank.ts';
import { assert, names, randomOf, replayOf, simulate, strategyOf, TICK_MS } from './common.ts';
import { tasksCompose } from './compose.ts';
import { nodeEventsAlternate, oneConnectionPerPair } from './connections.ts';
import { densePlan, type Planner } from './dense.ts';
import { deploysRepeatNothing } from './deploys.ts';
import { limitsHold, lostPermitsEnd } from './limiters.ts';
import { locksAreFreed } from './locks.ts';
import { namesAndLocksSurviveFaults } from './names-and-locks.ts';
import { plannedMovesKeepNewKeys } from './new-keys.ts';
import { scopesOwnTheirWork } from './scopes.ts';
import { startingNodesRespectNames } from './starting-nodes.ts';
import { onlyDurableStatesShow } from './states.ts';
import { tablesAreSortedMaps } from './tables.ts';
import { CallWorkload } from './workloads/calls.ts';
import { MessageWorkload } from './workloads/messages.ts';
import { MonitorWorkload } from './workloads/monitors.ts';
import { NameWorkload } from './workloads/names.ts';
import { SupervisorWorkload } from './workloads/supervisors.ts';

/** For the mutants. */
export { RUN_RULES } from './run-rules.ts';

const CALM_LOSS = 0.05;

/** If many packets are lost, TCP retries for seconds, so a living node can be silent for longer than `TICK_MS`. */
function tickTimeFor(plan: FaultPlan): number {
  return (plan.link.loss ?? 0) <= CALM_LOSS ? TICK_MS : 60_000;
}

/** After any faults, all nodes connect again and stay connected, and no link or monitor of a process that has ended is left. */
async function membershipConverges(seed: number, planner: Planner = randomPlan): Promise<void> {
  const random = randomOf(seed, 'membership');
  const discovery = strategyOf(seed);
  const isShort = random.chance(0.5);
  const restMs = 2 * (isShort ? TICK_MS : 60_000);
  // Deploys take long and replace all connections, so only every fourth seed has a default plan.
  const faults = FAULT_KINDS.filter((fault) => !['drain', 'deploy', 'join'].includes(fault));
  const plan = planner(random, { nodes: [2, 9], steps: [1, 16], restMs, ...(seed % 4 !== 0 && { faults }) });
  const netTickTime = isShort ? tickTimeFor(plan) : 60_000;
  await checkConvergence(plan, {
    cluster: { replay: replayOf(seed) },
    node: { discovery, netTickTime },
    always: [nodeEventsAlternate(), oneConnectionPerPair()],
    eventually: [converged, noStreamIsStuck],
    withinMs: 200_000,
    quietMs: 20_000,
    // Signals can take seconds. So wait until, at some moment, no link or monitor refers to a process that has ended.
    finally: (cluster) => cluster.until(noOrphans, { withinMs: 20_000 }),
  });
}

async function nodesThatStartTogetherConnect(seed: number): Promise<void> {
  const random = randomOf(seed, 'meet');
  const members = names(random.between(2, 7));
  using cluster = simulate(seed, { latencyMs: random.between(1, 20) });
  const discovery = strategyOf(seed);
  await Promise.all(members.map((name) => cluster.start(name, { discovery })));
  await cluster.until(converged, { withinMs: 1_000 });
}

/** If two nodes connect to each other at almost the same time, both attempts soon succeed, and one connection remains. */
async function simultaneousDialsConnect(seed: number): Promise<void> {
  const random = randomOf(seed, 'cross');
  const [one, two] = names(2) as [string, string];
  const latencyMs = random.between(5, 50);
  using cluster = simulate(seed, { latencyMs });
  // With discovery, a starting node probes the port of a peer that it has lost, which looks like another connection.
  const a = await cluster.start(one, { discovery: {} });
  const b = await cluster.start(two, { discovery: {} });
  for (let round = 0; round < 5; round++) {
    const startMs = cluster.nowMs;
    const attempts = [a.connect(two)];
    await cluster.advance(random.between(0, 4 * latencyMs));
    attempts.push(b.connect(one));
    await cluster.run(Promise.all(attempts));
    // The look-up at the port mapper, the TCP connection and the handshake take a few round trips.
    const tookMs = cluster.nowMs - startMs;
    assert(
      tookMs <= 16 * latencyMs,
      () => `connecting took ${tookMs} ms with a latency of ${latencyMs} ms, in round ${round}`,
    );
    await cluster.until(converged, { withinMs: 4 * latencyMs });
    a.disconnect(two);
    await cluster.until(() => a.nodes('connected').length + b.nodes('connected').length === 0, {
      withinMs: 1_000,
    });
  }
}

async function clustersSurviveRestarts(seed: number): Promise<void> {
  const random = randomOf(seed, 'restarts');
  const plan = randomPlan(random, { nodes: [2, 6], steps: [1, 3], faults: ['restartAll'], restMs: 90_000 });
  await checkConvergence(plan, {
    cluster: { replay: replayOf(seed) },
    node: { discovery: strategyOf(seed) },
    quietMs: 100_000,
    withinMs: 60_000,
  });
}

/** After a partition of any length, in one or both directions, the nodes soon connect again. */
async function partitionsHeal(seed: number): Promise<void> {
  const random = randomOf(seed, 'partition');
  const faults = ['partition', 'partitionOneWay', 'hold'] as const;
  await checkConvergence(
    randomPlan(random, { nodes: [2, 5], steps: 1, faults, restMs: 300_000, weather: random.chance(0.5) }),
    {
      cluster: { replay: replayOf(seed) },
      node: { discovery: strategyOf(seed), netTickTime: TICK_MS },
      always: nodeEventsAlternate(),
      // The longest backoff is one minute. After it, the node waits for the next heartbeat, and then connects.
      withinMs: 90_000,
    },
  );
}

/**
 * Within 10 s after a partition, the hosts of an entity exchange messages again. The partition is shorter
 * than `netTickTime`, so the old connections are still open. But TCP sends their lost bytes again only 51 s
 * after the cut, so the hosts must replace them.
 */
async function stalledConnectionsAreReplaced(seed: number): Promise<void> {
  const random = randomOf(seed, 'stalled');
  const members = names(random.between(2, 4));
  using cluster = simulate(seed, { latencyMs: [1, 50] });
  const Room = entity('room', () => ({}));
  await Promise.all(members.map((name) => cluster.start(name, { entities: [Room] })));
  await cluster.until(converged, { withinMs: 30_000 });
  await cluster.advance(random.between(0, 5_000));
  const cut = random.between(1, members.length - 1);
  cluster.partition(members.slice(0, cut), members.slice(cut));
  await cluster.advance(random.between(27_000, 40_000));
  cluster.heal();
  await cluster.until(all(converged, noStreamIsStuck), { withinMs: 10_000 });
}

/**
 * After the port mapper of a machine was down for minutes and is back, the nodes connect again. Nodes repair
 * a broken connection without discovery. So with an odd seed they disconnect on purpose, and their discovery
 * needs the port mapper.
 */
async function portMapperOutagesEnd(seed: number): Promise<void> {
  const random = randomOf(seed, 'mapper');
  const members = ['a', 'b', 'c'].slice(0, random.between(2, 3)).map((name) => `${name}@one.sim`);
  using cluster = simulate(seed, { latencyMs: [1, 30] });
  await cluster.startEpmd('one.sim');
  const isOnPurpose = seed % 2 === 1;
  const node: SimNodeOptions = {
    netTickTime: TICK_MS,
    epmd: { mode: 'external' },
    ...(isOnPurpose && { discovery: hosts(members) }),
  };
  await Promise.all(members.map((name) => cluster.start(name, node)));
  await cluster.until(converged, { withinMs: 30_000 });
  cluster.crashEpmd('one.sim');
  for (const name of members)
    for (const other of members.filter((one) => one > name))
      if (isOnPurpose) cluster.node(name).disconnect(other);
      else cluster.reset(name, other);
  await cluster.advance(random.between(20_000, 300_000));
  assert(
    !isOnPurpose || cluster.nodes().every((one) => one.nodes('connected').length === 0),
    () => `nodes have connected without the port mapper, so its return proves nothing\n${cluster.timeline}`,
  );
  await cluster.startEpmd('one.sim');
  await cluster.until(converged, { withinMs: 90_000 });
}

/** All nodes notice a crash within 1.25 times `netTickTime`. Later, no node sees the crashed node, or tries to connect to it. */
async function crashedNodesAreRemoved(seed: number): Promise<void> {
  const random = randomOf(seed, 'dead');
  const members = names(random.between(2, 6));
  using cluster = simulate(seed, { latencyMs: [1, 100], loss: random.fraction() * 0.3, duplicate: 0.1 });
  const node: SimNodeOptions = { discovery: strategyOf(seed), netTickTime: TICK_MS };
  await Promise.all(members.map((name) => cluster.start(name, node)));
  await cluster.until(converged, { withinMs: 60_000 });
  const crashed = members[random.between(0, members.length - 1)]!;
  cluster.crash(crashed, { silently: random.chance(0.5) });
  // Lossy links may still deliver old packets of the node for some seconds.
  await cluster.until(converged, { withinMs: TICK_MS * 1.25 + 15_000 });
  const before = cluster.timeline.events.length;
  const lastDials = (): string =>
    cluster
      .nodes()
      .map(({ name }) => cluster.network.lastDial(name, crashed)?.atMs)
      .join();
  await cluster.advance(100_000);
  const dialled = lastDials();
  await cluster.advance(100_000);
  assert(lastDials() === dialled, () => `a node still tries to connect to ${crashed}, which crashed`);
  const seen = cluster.timeline.events
    .slice(before)
    .find(({ event, peer }) => event === 'nodeup' && peer === crashed);
  assert(seen === undefined, () => `${seen!.node} saw ${crashed} again after its crash\n${cluster.timeline}`);
  for (const survivor of cluster.nodes()) {
    const queued = survivor.inspect().discovery?.held ?? 0;
    assert(queued < members.length, () => `${survivor.name} still has ${queued} names to connect to`);
  }
}

/** A node that is paused for less than three quarters of `netTickTime` stays connected. */
async function pausedNodesStayConnected(seed: number): Promise<void> {
  const random = randomOf(seed, 'frozen');
  const members = names(random.between(2, 5));
  using cluster = simulate(seed, { latencyMs: [1, 50] });
  const node: SimNodeOptions = { discovery: strategyOf(seed), netTickTime: TICK_MS };
  await Promise.all(members.map((name) => cluster.start(name, node)));
  await cluster.until(converged, { withinMs: 60_000 });
  // The other nodes send each other a heartbeat each second. Only the connections of a hidden node are idle,
  // and need ticks.
  const hidden = await cluster.start('hidden@hidden.sim', {
    hidden: true,
    discovery: {},
    netTickTime: TICK_MS,
  });
  await cluster.run(Promise.all(members.map((name) => hidden.connect(name))));
  members.push(hidden.name);
  for (let turn = 0; turn < 6; turn++) {
    const paused = members[random.between(0, members.length - 1)]!;
    cluster.pause(paused);
    await cluster.advance(random.between(0, TICK_MS * 0.75 - 200));
    cluster.resume(paused);
    // Now every node receives ticks again. Otherwise this pause and the next pause would count as one long pause.
    await cluster.advance(random.between(TICK_MS * 1.5, TICK_MS * 2));
  }
  const lost = cluster.timeline.events.find(({ event }) => event === 'nodedown');
  assert(
    lost === undefined,
    () => `${lost!.node} disconnected a paused node too early: ${lost!.detail}\n${cluster.timeline}`,
  );
  // A longer pause must end the connections. Otherwise the checks above would prove nothing.
  cluster.pause(members[0]!);
  await cluster.advance(TICK_MS * 1.25 + 1_000);
  const noticed = cluster.timeline.events.filter(({ event }) => event === 'nodedown').length;
  assert(
    noticed === members.length - 1,
    () => `${noticed} of ${members.length - 1} nodes noticed that ${members[0]} was paused for too long`,
  );
}

/** Faults for properties about actors. `heal` is twice as likely, so that most messages arrive. */
const TRAFFIC_FAULTS: readonly FaultKind[] = [
  'crash',
  'restart',
  'stop',
  'partition',
  'partitionOneWay',
  'hold',
  'heal',
  'heal',
  'pause',
  'resume',
  'reset',
  'halfOpen',
];

/**
 * Erlang's guarantees for actors hold under faults. Between nodes that stay connected, messages arrive once and in order.
 * After a node has restarted, its old pids reach none of its new processes. Each monitor reports exactly once. Each call ends,
 * even if it has no timeout. Supervisors restart their children.
 */
async function actorGuaranteesHold(seed: number): Promise<void> {
  const random = randomOf(seed, 'traffic');
  const messages = new MessageWorkload();
  const monitors = new MonitorWorkload();
  const supervisors = new SupervisorWorkload(randomOf(seed, 'children'));
  const calls = new CallWorkload(randomOf(seed, 'calls'));
  const plan = randomPlan(random, {
    nodes: [2, 4],
    steps: [2, 10],
    faults: TRAFFIC_FAULTS,
    restMs: 2 * TICK_MS,
    weather: random.chance(0.5),
  });
  await checkConvergence(plan, {
    cluster: { replay: replayOf(seed) },
    node: { discovery: strategyOf(seed), netTickTime: TICK_MS, limits: { waitingSignals: 1_000 } },
    started: (node, cluster) => {
      const others = plan.nodes.filter((name) => name !== node.name);
      messages.start(node, cluster, others);
      monitors.start(node, cluster, plan.nodes);
      supervisors.start(node);
      calls.start(node, cluster, others);
    },
    // Here and below, `eventually` ends the workload, which the restarted nodes must still take part in.
    survivors: false,
    always: [messages.inOrder, monitors.atMostOnce, nodeEventsAlternate()],
    eventually: [
      all(converged, noStreamIsStuck, () => {
        // The nodes are connected again. The workloads send nothing new, so that all messages can arrive before the checks.
        for (const workload of [messages, monitors, supervisors, calls]) workload.finish();
        return true;
      }),
      noOrphans,
    ],
    quietMs: 30_000,
    withinMs: 200_000,
    finally: (cluster) => {
      for (const workload of [messages, monitors, supervisors, calls]) workload.check(cluster);
    },
  });
}

/**
 * Global names and groups agree after any faults. Processes on all nodes compete for the same names and join one group.
 * In the end all nodes know the same holders and members, and each process that lost a name was notified exactly once.
 */
async function namesAndGroupsAgree(seed: number, planner: Planner = randomPlan): Promise<void> {
  const random = randomOf(seed, 'names');
  const workload = new NameWorkload(randomOf(seed, 'contenders'));
  const plan = planner(random, {
    nodes: [2, 4],
    steps: [2, 8],
    faults: TRAFFIC_FAULTS,
    restMs: 4 * TICK_MS,
    weather: random.chance(0.3),
  });
  await checkConvergence(plan, {
    cluster: { replay: replayOf(seed) },
    node: { discovery: strategyOf(seed), netTickTime: tickTimeFor(plan) },
    started: (node) => workload.start(node),
    survivors: false,
    always: [workload.atMostOnce],
    eventually: [
      all(converged, () => {
        workload.finish();
        return true;
      }),
      namesAgree,
      groupsAgree,
    ],
    quietMs: 60_000,
    withinMs: 200_000,
    finally: (cluster) => workload.check(cluster),
  });
}

/** Nodes with a wrong cookie or a wrong gossip secret never connect, however long they try. */
async function foreignNodesStayOut(seed: number): Promise<void> {
  const random = randomOf(seed, 'strangers');
  const members = names(random.between(2, 3));
  using cluster = simulate(seed, { latencyMs: [1, 60], loss: 0.1, duplicate: 0.1, garble: 0.1 });
  const sealed = random.chance(0.5) ? ({ seal: 'secretbox' } as const) : {};
  const own = gossip({ secret: 'ours', ...sealed });
  const foreign = ['x@x.sim', 'y@y.sim', 'z@z.sim'];
  cluster.always(function noForeignNode() {
    for (const node of cluster.nodes())
      for (const peer of node.nodes('connected'))
        if (foreign.includes(node.name) || foreign.includes(peer))
          return `${node.name} is connected to ${peer}`;
    return true;
  });
  await Promise.all([
    ...members.map((name) => cluster.start(name, { discovery: own })),
    // x knows the addresses but has the wrong cookie. y and z have the cookie, but a wrong secret or no secret.
    cluster.start('x@x.sim', { cookie: 'wrong', discovery: hosts(members) }),
    cluster.start('y@y.sim', { discovery: gossip({ secret: 'theirs', ...sealed }) }),
    cluster.start('z@z.sim', { discovery: gossip() }),
  ]);
  await cluster.advance(120_000);
  // The backoff doubles up to a minute. So x tries about a dozen times in two minutes for each member.
  const attempts = cluster.node('x@x.sim').inspect().counters['handshake.failed'] ?? 0;
  assert(
    attempts >= 1 && attempts <= 20 * members.length,
    () => `the node with the wrong cookie tried ${attempts} handshakes`,
  );
  for (const name of members) {
    const seen = cluster.node(name).nodes('connected').length;
    assert(seen === members.length - 1, () => `${name} sees ${seen} of ${members.length - 1} other members`);
  }
}

/** An attacker cannot change the cluster by sending recorded gossip again, even if it is changed or comes from a crashed node. */
async function replayedGossipChangesNothing(seed: number): Promise<void> {
  const random = randomOf(seed, 'replays');
  const members = names(3);
  using cluster = simulate(seed, { latencyMs: [1, 40], duplicate: 0.3 });
  const attacker = simEnv(cluster.network, 'eve@eve.sim', { isNode: false });
  const recorded: Uint8Array[] = [];
  const socket = await cluster.run(
    attacker.datagrams.open(
      { family: 'IPv4', port: 45_892 },
      { message: (bytes) => void (recorded.length < 500 && recorded.push(bytes)), error: () => {} },
    ),
  );
  for (const group of ['230.1.1.251', '233.252.1.32']) socket.addMembership(group);
  socket.setMulticastLoopback(false);
  const isSealed = seed % 2 === 0;
  const discovery = gossip(isSealed ? { secret: 's', seal: 'secretbox' } : { secret: 's' });
  await Promise.all(members.map((name) => cluster.start(name, { discovery, netTickTime: TICK_MS })));
  await cluster.until(converged, { withinMs: 30_000 });
  cluster.crash(members[2]!);
  await cluster.until(converged, { withinMs: 60_000 });
  // The last attempt to repair the connection ends meanwhile.
  await cluster.advance(15_000);
  const before = cluster.timeline.events.length;
  const connections = () => JSON.stringify(cluster.nodes().map((node) => node.nodes('connected')));
  const connected = connections();
  for (let turn = 0; turn < 300; turn++) {
    const bytes = Uint8Array.from(recorded[random.between(0, recorded.length - 1)]!);
    if (random.chance(0.3)) bytes[random.between(0, bytes.length - 1)]! ^= random.between(1, 255);
    void socket.send(random.chance(0.1) ? bytes.subarray(0, random.between(0, bytes.length)) : bytes, {
      host: '233.252.1.32',
      port: 45_892,
    });
    await cluster.advance(random.between(0, 100));
  }
  await cluster.advance(20_000);
  const changes = cluster.timeline.events
    .slice(before)
    .filter(({ event }) => event === 'nodeup' || event === 'nodedown' || event === 'start');
  assert(changes.length === 0, () => `a replay had an effect: ${JSON.stringify(changes[0])}`);
  assert(connections() === connected, () => 'a replay changed the connections');
  if (!isSealed) return;
  // Sealed gossip has a time and a sequence number, so nodes also ignore replays of a crashed node.
  for (const node of cluster.nodes()) {
    const ignored = node.inspect().counters['gossip.ignored.replayed'] ?? 0;
    assert(ignored > 20, () => `${node.name} ignored only ${ignored} replays`);
    const dialled = cluster.network.lastDial(node.name, members[2]!);
    const sinceMs = cluster.timeline.events[before - 1]!.atMs;
    assert((dialled?.atMs ?? 0) <= sinceMs, () => `${node.name} dialled a crashed node because of a replay`);
  }
}

const MAX_NODE_BYTES = 2_048 * 1_024;
const MAX_CONNECTION_BYTES = 128 * 1_024;
/** The memory of a whole cluster may grow by this much in some minutes. Part of it is compiled code of V8. */
const MAX_GROWTH_BYTES = 1_024 * 1_024;

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function usedBytes(): number {
  collectGarbage();
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** The memory, the datagrams and the callbacks of an idle node grow at most in proportion to the number of its peers. */
async function costsAreBounded(seed: number): Promise<void> {
  const MINUTES = 5;
  const callbacks: number[] = [];
  // The first cluster of an OS process also pays for the code that V8 compiles.
  await nodesThatStartTogetherConnect(seed);
  for (const count of [3, 6, 12]) {
    const members = names(count);
    const emptyBytes = usedBytes();
    // Skipped time would cost nothing.
    using cluster = simulate(seed, { skipIdle: false });
    await Promise.all(members.map((name) => cluster.start(name)));
    await cluster.until(converged, { withinMs: 30_000 });
    await cluster.advance(60_000);
    const cost = () =>
      cluster.nodes().map((node) => {
        const { counters, connections } = node.inspect();
        const written = connections.reduce((sum, { writtenBytes }) => sum + writtenBytes, 0);
        return { sent: counters['gossip.sent'] ?? 0, written, processes: node.inspect().processes };
      });
    const before = cost();
    const idleBytes = usedBytes();
    const fired = cluster.clock.fired;
    await cluster.advance(MINUTES * 60_000);
    const after = cost();
    const growth = usedBytes() - idleBytes;
    assert(
      growth <= MAX_GROWTH_BYTES,
      () => `${count} nodes use ${growth} more bytes after ${MINUTES} minutes`,
    );
    const nodeBytes = (idleBytes - emptyBytes) / count;
    const maxBytes = MAX_NODE_BYTES + (count - 1) * MAX_CONNECTION_BYTES;
    assert(
      nodeBytes <= maxBytes,
      () => `each of ${count} nodes uses ${nodeBytes} bytes, more than ${maxBytes}`,
    );
    for (const [at, { processes }] of after.entries())
      assert(
        processes === before[at]!.processes,
        () => `an idle node has more and more processes: ${processes}`,
      );
    cluster.dispose();
    // A node sends a heartbeat every 2.5 s on average to two multicast groups: 48 datagrams a minute.
    const sent = Math.max(...after.map((one, at) => one.sent - before[at]!.sent)) / MINUTES;
    assert(sent <= 96, () => `one of ${count} nodes sends ${sent} datagrams a minute`);
    // Each second, a node sends a heartbeat of five bytes to each peer.
    const written =
      Math.max(...after.map((one, at) => one.written - before[at]!.written)) / MINUTES / (count - 1);
    assert(written <= 500, () => `one of ${count} nodes sends ${written} bytes a minute to each peer`);
    callbacks.push((cluster.clock.fired - fired) / count / MINUTES);
  }
  const [few, , many] = callbacks;
  assert(many! <= few! * 6, () => `a node runs ${few} callbacks a minute among 3, but ${many} among 12`);
}

export const PROPERTIES = noticingAssertions({
  membershipConverges,
  nodesThatStartTogetherConnect,
  simultaneousDialsConnect,
  clustersSurviveRestarts,
  partitionsHeal,
  stalledConnectionsAreReplaced,
  portMapperOutagesEnd,
  crashedNodesAreRemoved,
  pausedNodesStayConnected,
  actorGuaranteesHold,
  namesAndGroupsAgree,
  locksAreFreed,
  startingNodesRespectNames,
  namesAndLocksSurviveFaults,
  foreignNodesStayOut,
  replayedGossipChangesNothing,
  costsAreBounded,
  entitiesKeepTheirPromises,
  splitEntitiesMerge,
  plannedMovesFailNoCall,
  lostKeysReturn,
  frozenEntitiesWait,
  restartsKeepStates,
  crashedEntitiesKeepTheirSaves,
  onlyDurableStatesShow,
  tablesAreSortedMaps,
  tasksCompose,
  bankBalances: (seed) => bankBalances(seed),
  localBankBalances: (seed) => bankBalances(seed, false),
  limitsHold,
  lostPermitsEnd,
  deploysRepeatNothing,
  plannedMovesKeepNewKeys,
  scopesOwnTheirWork,
  arbitratedReadsAreFresh,
  // The same statements under dense faults. `npm run test:sim -- -t dense` runs them all.
  denseMembership: (seed) => membershipConverges(seed, densePlan),
  denseNames: (seed) => namesAndGroupsAgree(seed, densePlan),
  denseEntities: (seed) => entitiesKeepTheirPromises(seed, densePlan),
  denseStates: (seed) => onlyDurableStatesShow(seed, densePlan),
  denseArbiter: (seed) => arbitratedReadsAreFresh(seed, true),
});
