/**
 * Each function tests one promise about entities. It takes a seed, simulates a cluster with random faults, and rejects if the promise is
 * broken. `npm run test:sim -- --seeds 10000 -t NAME` runs one function with many seeds (see `spec/properties/properties.ts`).
 */
import { CallTimeoutError, type EntitySelf, entity, gossip, hosts, type Node } from '../../../src/index.ts';
import {
  CallOrder,
  checkConvergence,
  converged,
  type FaultKind,
  oneProcessPerKey,
  onlyInMajority,
  type Predicate,
  randomPlan,
  type SeededRandom,
  type SimCluster,
  SimStorage,
} from '../../../src/testing/index.ts';
import { assert, names, randomOf, replayOf, simulate } from '../../properties/common.ts';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

const pick = <T>(random: SeededRandom, from: readonly T[]): T => from[random.between(0, from.length - 1)]!;

/** Detects when a process handles a call to its key after a newer process of that key has handled one. */
class Successors {
  readonly #newest = new Map<string, { readonly number: number; readonly node: string }>();
  #replaced: { readonly key: string; readonly node: string }[] = [];
  #processes = 0;
  #broken: string | undefined;
  /** Until then, two processes may overlap. */
  excusedUntilMs = Number.NEGATIVE_INFINITY;

  /** Call this in the setup, and its result in each handler. */
  started(key: string, node: string): () => void {
    const number = ++this.#processes;
    return () => {
      const newest = this.#newest.get(key);
      if (newest !== undefined && newest.number > number) {
        this.#broken ??= `${key} handled a call on ${node}, after its successor on ${newest.node} had`;
        return;
      }
      if (newest !== undefined && newest.node !== node) this.#replaced.push({ key, node: newest.node });
      this.#newest.set(key, { number, node });
    };
  }

  /** Returns the keys whose process on this node has just got a successor. A call from there shows whether it still runs. */
  takeReplaced(node: string): string[] {
    const keys = this.#replaced.flatMap((one) => (one.node === node ? [one.key] : []));
    this.#replaced = this.#replaced.filter((one) => one.node !== node);
    return keys;
  }

  readonly oneAfterTheOther: Predicate = ({ clock }) => {
    if (this.#broken === undefined || clock.nowMs() > this.excusedUntilMs) return this.#broken ?? true;
    // Either process may be the one that remains.
    this.#newest.clear();
    this.#broken = undefined;
    return true;
  };
}

/**
 * The one overlap that the guarantees allow a quorum under these faults: a node restarts and forgets its votes, and a majority looks like a
 * cluster that starts, because none of its nodes has run keys for 11 s.
 */
class Restarts {
  /** For each node that has started: when that run has first handled a call. */
  readonly #handledMs = new Map<string, number>();
  #cluster: SimCluster | undefined;

  handled(node: string): void {
    const nowMs = this.#cluster?.clock.nowMs() ?? Number.POSITIVE_INFINITY;
    if (this.#handledMs.has(node)) this.#handledMs.set(node, Math.min(this.#handledMs.get(node)!, nowMs));
  }

  /** Returns whether this start allows an overlap. */
  started({ name }: Node, cluster: SimCluster): boolean {
    this.#cluster = cluster;
    const isRestart = this.#handledMs.has(name);
    this.#handledMs.set(name, Number.POSITIVE_INFINITY);
    // The clock of a node may be slow.
    const remembering = [...this.#handledMs].filter(
      ([node, ms]) => cluster.isRunning(node) && cluster.nowMs - ms > 12_000,
    );
    return isRestart && 2 * remembering.length < cluster.names().length;
  }
}

type State = readonly string[];
const union = (mine: State, theirs: State): State => [...new Set([...mine, ...theirs])];

function makeWorld(members: number, random: SeededRandom) {
  const storage = new SimStorage({ latencyMs: [0, pick(random, [0, 10, 300])] });
  const order = new CallOrder();
  const successors = new Successors();
  const restarts = new Restarts();
  // A call that has failed may still arrive, after later ones.
  const failed = new Set<string>();
  const handled = (key: string, from: string, number: number): void => {
    if (!failed.has(`${key} ${from} ${number}`)) order.handled(key, from, number);
  };
  const idleTimeout = pick(random, [1_000, 5_000, 1_000_000]);
  const Account = entity(
    'account',
    (self: EntitySelf<State>, key: string, saved: State = []) => {
      const state = [...saved];
      self.onSave(() => state);
      return {
        add: async (from: string, number: number) => {
          handled(`account ${key}`, from, number);
          state.push(`${from} ${number}`);
          await self.save();
        },
        read: () => state,
      };
    },
    { storage, idleTimeout, merge: union },
  );
  const Lock = entity(
    'lock',
    (self: EntitySelf<State>, key: string) => {
      const check = successors.started(key, self.node);
      return {
        add: (from: string, number: number) => {
          handled(`lock ${key}`, from, number);
          restarts.handled(self.node);
          check();
        },
        check,
      };
    },
    { onPartition: 'stop', members },
  );
  return { storage, order, successors, restarts, failed, Account, Lock };
}

const [A, B, C, D] = names(4) as [string, string, string, string];

function makeList(order = new CallOrder(), events: string[] = []) {
  const List = entity(
    'list',
    (self: EntitySelf<State>, key: string, saved: State = []) => {
      const state = [...saved];
      self.onSave(() => state);
      self.onStop((why) => events.push(`${key} ${String(why)}`));
      return {
        add: (from: string, number: number) => {
          order.handled(key, from, number);
          state.push(`${from} ${number}`);
          return self.node;
        },
        read: () => state,
        where: () => self.node,
      };
    },
    { merge: union },
  );
  return { List, order, events };
}

/**
 * While the network is split, each part has its own process for a key. Within 10 s after the parts reconnect, one process stops with the
 * reason `conflict`, and the other process merges both states. No call fails meanwhile.
 */
export async function splitEntitiesMerge(seed: number): Promise<void> {
  const random = randomOf(seed, 'merge');
  const all = names(random.between(2, 4));
  const cut = random.between(1, all.length - 1);
  const parts = [all.slice(0, cut), all.slice(cut)] as const;
  using cluster = simulate(seed, { latencyMs: [1, pick(random, [3, 50, 200])] });
  const { List, order, events } = makeList();
  cluster.always(order.inOrder);
  cluster.always(oneProcessPerKey(List));
  const { Account, storage } = makeWorld(all.length, random);
  cluster.always(storage.savesSurvive);
  // If this option were `true`, the nodes would close some connections again after they reconnect, and calls on them would fail.
  const options = { entities: [List, Account], preventOverlappingPartitions: false };
  const nodes = await Promise.all(all.map((name) => cluster.start(name, options)));
  await cluster.until(converged, { withinMs: 30_000 });
  await cluster.advance(random.between(0, 5_000));
  cluster.partition(...parts);
  // After this time, each part runs all keys.
  await cluster.advance(random.between(14_000, 90_000));
  const wanted = new Map<string, string[]>(KEYS.map((key) => [key, []]));
  let number = 0;
  const calls: Promise<unknown>[] = [];
  const addEach = (): void => {
    for (const node of nodes)
      for (const key of KEYS) {
        number += 1;
        wanted.get(key)!.push(`${node.name} ${number}`);
        const call = node.client(List(key), { timeout: 20_000 }).add(node.name, number);
        // A failure is reported when all calls are awaited.
        call.catch(() => {});
        calls.push(call);
        // While the network is split, two processes of a key save to the same storage. So one of them fails.
        node.call(Account(key), 'add', node.name, number).catch(() => {});
      }
  };
  addEach();
  await cluster.run(Promise.all(calls));
  events.splice(0);
  cluster.heal();
  await cluster.until(converged, { withinMs: 90_000 });
  for (let i = 0; i < 20; i += 1) {
    addEach();
    await cluster.advance(500);
  }
  await cluster.run(Promise.all(calls));
  for (const key of KEYS) {
    const state = (await cluster.run(nodes[0]!.call(List(key), 'read'))) as State;
    const lost = wanted.get(key)!.filter((one) => !state.includes(one));
    assert(lost.length === 0, () => `${key} has lost ${lost} of ${wanted.get(key)!.length} calls; ${events}`);
    const conflicts = events.filter((event) => event === `${key} conflict`).length;
    assert(conflicts === 1, () => `${key} has stopped with 'conflict' ${conflicts} times: ${events}`);
  }
}

/** When a node joins, or stops with `drain`, no call fails or is handled twice, and all calls arrive in order. */
export async function plannedMovesFailNoCall(seed: number): Promise<void> {
  const random = randomOf(seed, 'moves');
  using cluster = simulate(seed, { latencyMs: [1, pick(random, [3, 50, 200])] });
  const { List, order } = makeList();
  cluster.always(order.inOrder);
  cluster.always(oneProcessPerKey(List));
  const options = { entities: [List] };
  const callers = [await cluster.start(A, options), await cluster.start(B)];
  await cluster.start(C, options);
  await cluster.until(converged, { withinMs: 30_000 });
  const calls: Promise<unknown>[] = [];
  const failed: string[] = [];
  const expected = new Map<string, string[]>(KEYS.map((key) => [key, []]));
  let number = 0;
  const traffic = async (ms: number, gapMs = 60): Promise<void> => {
    for (
      const endMs = cluster.nowMs + ms;
      cluster.nowMs < endMs;
      await cluster.advance(random.between(0, gapMs))
    )
      for (const node of callers) {
        const key = pick(random, KEYS);
        const what = `${node.name} ${++number}`;
        expected.get(key)!.push(what);
        const call = node.call(List(key), 'add', node.name, number);
        calls.push(
          call.catch((error: Error) =>
            failed.push(`${what} to ${key} at ${cluster.nowMs}: ${error.message}`),
          ),
        );
      }
  };
  await traffic(1_000);
  for (let round = 0; round < 3; round += 1) {
    const [comes, goes] = round % 2 === 0 ? [D, C] : [C, D];
    const starting = cluster.start(comes, options);
    await traffic(random.between(500, 4_000));
    await starting;
    let hasStopped = false;
    const stopping = cluster.node(goes).stop({ drain: 20_000 });
    void stopping.then(() => (hasStopped = true));
    // The host tells the others that it has left while it refuses the last calls. Only dense calls show a wrong order then.
    while (!hasStopped) await traffic(100, 10);
    cluster.crash(goes, { silently: false });
    await traffic(random.between(0, 2_000));
  }
  await cluster.run(Promise.all(calls));
  assert(
    failed.length === 0,
    () => `${failed.length} of ${number} calls failed: ${failed.slice(0, 3).join('; ')}`,
  );
  for (const key of KEYS) {
    const state = (await cluster.run(callers[0]!.call(List(key), 'read'))) as State;
    const [had, has] = [[...expected.get(key)!].sort().join(), [...state].sort().join()];
    assert(had === has, () => {
      const [x, y] = [expected.get(key)!, [...state]];
      const twice = y.filter((one, at) => y.indexOf(one) !== at);
      const lost = x.filter((one) => !y.includes(one));
      return `${key} has lost the calls ${lost.join()} and handled twice: ${twice.join()}`;
    });
  }
}

/**
 * The keys of a killed node are available again within 2 s. If a machine loses its power or is suspended, its keys are available
 * again within 15 s, whatever `netTickTime` is.
 */
export async function lostKeysReturn(seed: number): Promise<void> {
  const random = randomOf(seed, 'lost');
  const all = names(random.between(2, 5));
  const netTickTime = pick(random, [8_000, 60_000, 3_600_000]);
  using cluster = simulate(seed, { latencyMs: [1, pick(random, [3, 30])] });
  const { List } = makeList();
  await Promise.all(all.map((name) => cluster.start(name, { entities: [List], netTickTime })));
  await cluster.until(converged, { withinMs: 30_000 });
  for (const name of all) cluster.clockSkew(name, { rate: 1 + (random.fraction() - 0.5) * 0.05 });
  await cluster.advance(random.between(5_000, 20_000));
  const lost = pick(random, all);
  const caller = cluster.node(
    pick(
      random,
      all.filter((name) => name !== lost),
    ),
  );
  for (const key of KEYS) await cluster.run(caller.call(List(key), 'where'));
  const fault = pick(random, ['killed', 'switched off', 'suspended']);
  if (fault === 'suspended') cluster.pause(lost);
  else cluster.crash(lost, { silently: fault === 'switched off' });
  const limitMs = fault === 'killed' ? 2_000 : 15_000;
  const startedMs = cluster.nowMs;
  const ask = async (key: string): Promise<void> => {
    while ((await caller.call(List(key), 'where').catch(() => lost)) === lost);
    const tookMs = cluster.nowMs - startedMs;
    assert(
      tookMs <= limitMs,
      () =>
        `${key} was not available for ${Math.round(tookMs)} ms after ${lost}, one of ${all.length} nodes, was ${fault}`,
    );
  };
  await cluster.run(Promise.all(KEYS.map(ask)));
}

/**
 * Whatever fault occurs, each key has one process among connected nodes, saved states survive, and calls arrive in order. With a quorum, no
 * process handles a call after its successor has.
 */
export async function entitiesKeepTheirPromises(seed: number, planner = randomPlan): Promise<void> {
  const random = randomOf(seed, 'entities');
  const faults: FaultKind[] = [
    'partition',
    'partitionOneWay',
    'hold',
    'pause',
    'resume',
    'heal',
    'crash',
    'restart',
    'stop',
    'reset',
    'halfOpen',
    'clockSkew',
  ];
  const plan = planner(random, {
    nodes: [2, 4],
    steps: [1, 6],
    restMs: 25_000,
    weather: random.chance(0.5),
    faults,
  });
  const world = makeWorld(plan.nodes.length, random);
  const { Account, Lock, storage, order, successors, restarts, failed } = world;
  const answered: [key: string, what: string][] = [];
  const traffic = (node: Node): void => {
    const ids = random.fork(`${node.name} ${node.creation}`);
    node.spawn(async (self) => {
      const from = `${node.name[0]}${node.creation}`;
      for (let number = 1; ; number += 1) {
        const key = pick(ids, KEYS);
        self.call(Account(key), 'add', from, number).then(
          () => answered.push([key, `${from} ${number}`]),
          () => failed.add(`account ${key} ${from} ${number}`),
        );
        self.call(Lock(key), 'add', from, number).catch(() => failed.add(`lock ${key} ${from} ${number}`));
        for (const replaced of successors.takeReplaced(node.name))
          self.call(Lock(replaced), 'check').catch(() => {});
        await self
          .receive(() => false, { timeout: 400 })
          .catch((error) => {
            if (!(error instanceof CallTimeoutError)) throw error;
          });
      }
    });
  };
  // If more packets were lost, calls would take longer than their timeout.
  const link = { ...plan.link, loss: Math.min(plan.link.loss ?? 0, 0.05) };
  await checkConvergence(
    { ...plan, link },
    {
      cluster: { replay: replayOf(seed) },
      node: { netTickTime: pick(random, [8_000, 60_000]), entities: [Account, Lock] },
      started: (node, cluster) => {
        // The other side has a lease for 10 s after the last vote before the restart, on a clock that may be slow.
        if (restarts.started(node, cluster)) successors.excusedUntilMs = cluster.nowMs + 11_000;
        traffic(node);
      },
      always: [
        oneProcessPerKey(Account),
        oneProcessPerKey(Lock),
        onlyInMajority(Lock),
        successors.oneAfterTheOther,
        storage.savesSurvive,
        order.inOrder,
      ],
      finally: async (cluster) => {
        await cluster.advance(12_000);
        const wanted = [...answered];
        assert(wanted.length >= 10, () => `only ${wanted.length} calls were answered, which proves nothing`);
        const read = async (node: Node, key: string): Promise<State> => {
          for (let tries = 0; ; tries += 1)
            try {
              return await node.client(Account(key), { timeout: 20_000 }).read();
            } catch (error) {
              if (tries === 3) throw error;
            }
        };
        for (const node of cluster.nodes())
          for (const key of KEYS) {
            const state = await cluster.run(read(node, key), { withinMs: 100_000 });
            const lost = wanted.filter(([to, what]) => to === key && !state.includes(what));
            assert(
              lost.length === 0,
              () => `${key}, read by ${node.name}, has lost the acknowledged calls ${lost.join('; ')}`,
            );
          }
      },
    },
  );
}

/** A node that was suspended for some time handles no call to a key that another node has taken over meanwhile. */
export async function frozenEntitiesWait(seed: number): Promise<void> {
  const random = randomOf(seed, 'frozen');
  const all = names(random.between(2, 4));
  using cluster = simulate(seed, { latencyMs: [1, pick(random, [10, 100, 400])] });
  const successors = new Successors();
  const Cell = entity('cell', (self, key: string) => ({
    touch: successors.started(key, self.node),
  }));
  await Promise.all(all.map((name) => cluster.start(name, { entities: [Cell], netTickTime: 3_600_000 })));
  await cluster.until(converged, { withinMs: 30_000 });
  await cluster.advance(12_000);
  cluster.always(successors.oneAfterTheOther);
  const traffic = async (ms: number): Promise<void> => {
    for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs; await cluster.advance(100))
      for (const node of cluster.nodes())
        if (!cluster.isPaused(node.name))
          node
            .client(Cell(pick(random, KEYS)), { timeout: 60_000 })
            .touch()
            .catch(() => {});
  };
  await traffic(2_000);
  const frozen = pick(random, all);
  cluster.pause(frozen);
  await traffic(random.between(8_000, 25_000));
  cluster.resume(frozen);
  await traffic(4_000);
}

/** A crash fails the running call and the queued calls. The next call starts a new process, with the last saved state. */
export async function crashedEntitiesKeepTheirSaves(seed: number): Promise<void> {
  const random = randomOf(seed, 'crash');
  const all = names(random.between(1, 3));
  using cluster = simulate(seed, { latencyMs: [1, 20] });
  const storage = new SimStorage({ latencyMs: [0, 300] });
  cluster.always(storage.savesSurvive);
  const Note = entity(
    'note',
    (self: EntitySelf<State>, _key, saved: State = []) => {
      const state = [...saved];
      self.onSave(() => state);
      return {
        add: async (what: string) => {
          state.push(what);
          await self.save();
        },
        crash: () => {
          state.push('never saved');
          throw new Error('broken');
        },
        read: () => state,
      };
    },
    { storage },
  );
  const nodes = await Promise.all(all.map((name) => cluster.start(name, { entities: [Note] })));
  await cluster.until(converged, { withinMs: 30_000 });
  await cluster.advance(15_000);
  const note = pick(random, nodes).client(Note(pick(random, KEYS)), { timeout: 60_000 });
  const saved: string[] = [];
  for (let round = 0; round < 5; round += 1) {
    const first = Array.from({ length: random.between(1, 3) }, (_, at) => `${round} ${at}`);
    const before = first.map((what) => note.add(what));
    const after = Promise.allSettled([note.crash(), note.add('queued'), note.read()]);
    await cluster.run(Promise.all(before));
    saved.push(...first);
    for (const result of await cluster.run(after))
      assert(
        result.status === 'rejected' && String(result.reason).includes('broken'),
        () => `a queued call got ${JSON.stringify(result)}`,
      );
    const state = await cluster.run(note.read());
    assert(state.join() === saved.join(), () => `saved were ${saved}, but the next process has ${state}`);
  }
}

/** Each time, the processor runs the program for a short while, and then something else for up to `pauseMs`. */
async function runSlowly(cluster: SimCluster, random: SeededRandom, pauseMs: number): Promise<void> {
  const slow = pauseMs === 0 ? [] : cluster.nodes().filter(() => random.chance(0.7));
  for (const { name } of slow) cluster.pause(name);
  await cluster.advance(random.between(0, pauseMs));
  for (const { name } of slow) if (cluster.isPaused(name)) cluster.resume(name);
  await cluster.advance(random.between(20, 100));
}

/**
 * In a rolling restart, no state is lost, although the entity has no storage, and a node that starts never calls a second process of a key.
 * The network and the processors may be slow.
 */
export async function restartsKeepStates(seed: number): Promise<void> {
  const random = randomOf(seed, 'restarts');
  const all = names(random.between(2, 4));
  using cluster = simulate(seed, { latencyMs: pick(random, [5, 50, 150, 300, 500]) });
  const pauseMs = pick(random, [0, 200, 900]);
  const { List } = makeList();
  const discovery = random.chance(0.5) ? hosts(all) : gossip();
  const options = { entities: [List], discovery };
  await Promise.all(all.map((name) => cluster.start(name, options)));
  await cluster.until(converged, { withinMs: 60_000 });
  await cluster.advance(15_000);
  cluster.always(oneProcessPerKey(List));
  const wanted = new Map<string, string[]>(KEYS.map((key) => [key, []]));
  let number = 0;
  const during = async (work: Promise<unknown>): Promise<void> => {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    work.then(end, end);
    while (!isDone) await runSlowly(cluster, random, pauseMs);
    await work;
  };
  const addFrom = async (node: Node): Promise<void> => {
    const calls = KEYS.map((key) => {
      number += 1;
      wanted.get(key)!.push(`${node.name} ${number}`);
      return node.client(List(key), { timeout: 120_000 }).add(node.name, number);
    });
    await during(Promise.all(calls));
  };
  await addFrom(cluster.node(pick(random, all)));
  for (const name of all) {
    await during(cluster.node(name).stop({ drain: 60_000 }));
    cluster.crash(name, { silently: false });
    for (let i = random.between(0, 20); i > 0; i -= 1) await runSlowly(cluster, random, pauseMs);
    const starting = cluster.start(name, options);
    await during(starting);
    await addFrom(await starting);
  }
  for (const key of KEYS) {
    const state = (await cluster.run(cluster.node(A).client(List(key), { timeout: 60_000 }).read())) as State;
    const lost = wanted.get(key)!.filter((one) => !state.includes(one));
    assert(lost.length === 0, () => `${key} has lost ${lost.join()}`);
  }
}
