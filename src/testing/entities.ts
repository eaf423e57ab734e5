/** Checks for tests. They find out whether entities behave as Beamish promises. */
import { type AnyEntity, definitionOf } from '../durable/entity/key/definition.ts';
import { BEAT_MS, LOST_MS } from '../durable/entity/placement/failure-detector.ts';
import { memory } from '../durable/storage/backends/memory.ts';
import { abilitiesOf } from '../durable/storage/contract/abilities.ts';
import type { Opened, SaveDetails, Storage } from '../durable/storage/index.ts';
import { type Node, runtimeOf } from '../node.ts';
import type { SimCluster } from './simulation/cluster.ts';
import type { Predicate } from './simulation/predicates.ts';
import type { SeededRandom } from './simulation/seeded-random.ts';

/** After this time, nodes that were kept apart agree on the owner of each key. */
const AGREED_MS = 10_000;
/** If the coordinator is lost before they agree, they need this long from then. */
const FAILOVER_MS = 15_000;
/** Nodes do not lose each other in a shorter pause. */
const SHORT_PAUSE_MS = 1_000;

/** A host votes up to a heartbeat after the coordinator's last answer, and both clocks may be slow. */
const LATE_VOTE_MS = 1.25 * BEAT_MS;

/** A starting node with discovery waits this long for a sign of another, on its own clock. */
const SEARCH_MS = 2_000;

/** How two nodes stand to each other. */
interface Pair {
  /** `apart`: the network or a pause separates them, or they have not connected again since. */
  readonly state: 'apart' | 'together';
  readonly sinceMs: number;
  /** Until this time, both nodes may run the same key. `Losses` can extend it. */
  readonly excusedUntilMs: number;
}

const NEVER = Number.NEGATIVE_INFINITY;
const TOGETHER: Pair = { state: 'together', sinceMs: NEVER, excusedUntilMs: NEVER };
const APART: Pair = { ...TOGETHER, state: 'apart' };

/**
 * Returns a predicate for `cluster.always`: no key has a process on two connected nodes. Only if the
 * simulated network or a pause has kept the two nodes apart, both may run the key, until 10 s after they have
 * connected, or 15 s after one of them has lost another node in these 10 s: it has ended, or was out of reach
 * for a second. The same holds for other nodes that connect in this time, such as a new one. Lost datagrams
 * keep a node apart if it finds no other in the 2 s after its start. Make a new predicate for each cluster.
 *
 * ```ts
 * import { entity } from 'beamish';
 * import { checkConvergence, oneProcessPerKey, randomPlan, SeededRandom } from 'beamish/testing';
 *
 * const Room = entity('room', () => ({ hello: () => 'hello' }));
 * await checkConvergence(randomPlan(new SeededRandom(1), { nodes: 3, steps: 4 }), {
 *   node: { entities: [Room] },
 *   started: (node) => void node.call(Room('42'), 'hello').catch(() => {}),
 *   always: oneProcessPerKey(Room),
 * });
 * ```
 */
export function oneProcessPerKey(entity: AnyEntity): Predicate {
  const { name, options } = definitionOf(entity)!;
  /** By the names of the nodes, so that nodes that were apart are still apart after a restart. */
  const pairs = new Map<string, Pair>();
  const losses = new Losses();
  const starts = new Starts();
  /** Returns the pairs of connected nodes, each with the time until which both may run the same key. */
  const connectedPairs = (cluster: SimCluster): [one: string, other: string, excusedUntilMs: number][] => {
    const { nowMs } = cluster;
    const nodes = cluster.nodes();
    const peers = new Map(nodes.map((node) => [node, new Set(node.nodes('connected'))]));
    const all = nodes.flatMap((one) =>
      nodes.flatMap((other): Two[] => (one.name < other.name ? [[one, other]] : [])),
    );
    const isCut = ([{ name: one }, { name: other }]: Two): boolean =>
      cluster.isPaused(one) || cluster.isPaused(other) || !cluster.canReach(one, other);
    const reachable = all.filter((two) => !isCut(two));
    losses.update(reachable, nowMs);
    const isSplit = all.some((two) => {
      const { state, excusedUntilMs } = pairs.get(idOf(two)) ?? TOGETHER;
      return state === 'apart' || nowMs <= losses.extend(two, excusedUntilMs);
    });
    return all.flatMap((two): [string, string, number][] => {
      const [one, other] = two;
      const isConnected = peers.get(one)!.has(other.name) && peers.get(other)!.has(one.name);
      const known = isSplit && !isConnected && !isCut(two) ? APART : (pairs.get(idOf(two)) ?? TOGETHER);
      const pair = nextPair(known, isCut(two), isConnected, nowMs);
      pairs.set(idOf(two), pair);
      if (!isConnected || pair.state === 'apart') return [];
      return [[one.name, other.name, losses.extend(two, pair.excusedUntilMs)]];
    });
  };
  const holds: Predicate = (cluster) => {
    for (const two of starts.missed(cluster))
      if (!abilitiesOf(options.storage ?? runtimeOf(two[0]).options.storage).arbiter)
        pairs.set(idOf(two), APART);
    const connected = cluster.whileUnchanged(holds, () => connectedPairs(cluster));
    const running = new Map<string, readonly string[]>();
    const keysOf = (node: string): readonly string[] => {
      const known = running.get(node) ?? runtimeOf(cluster.node(node)).entities.running(name);
      running.set(node, known);
      return known;
    };
    for (const [one, other, excusedUntilMs] of connected) {
      if (cluster.nowMs <= excusedUntilMs) continue;
      const theirs = keysOf(other);
      const both = theirs.length === 0 ? undefined : keysOf(one).find((key) => theirs.includes(key));
      if (both !== undefined)
        return `${name}('${both}') runs on ${one} and ${other}, which are connected, and nothing has kept them apart in the last ${AGREED_MS / 1_000} s`;
    }
    return true;
  };
  Object.defineProperty(holds, 'name', { value: `oneProcessPerKey(${name})` });
  return holds;
}

function nextPair(known: Pair, isCut: boolean, isConnected: boolean, nowMs: number): Pair {
  const { state, sinceMs, excusedUntilMs } = known;
  if (state === 'together')
    return { state: isCut ? 'apart' : state, sinceMs: isCut ? nowMs : sinceMs, excusedUntilMs };
  if (isCut || !isConnected) return { state, sinceMs, excusedUntilMs };
  const isShort = nowMs - sinceMs < SHORT_PAUSE_MS;
  return { state: 'together', sinceMs: nowMs, excusedUntilMs: isShort ? excusedUntilMs : nowMs + AGREED_MS };
}

/** Ordered by name. After a restart, a node is another object. */
type Two = readonly [Node, Node];

const idOf = ([one, other]: Two): string => `${one.name} ${other.name}`;

interface Search {
  readonly startMs: number;
  /** The network's count at that time. */
  readonly spoiledDatagrams: number;
  /** When the first lookup ended. */
  settledMs?: number;
}

/** Which starting nodes have found no other while datagrams were lost, and so run all keys. */
class Starts {
  /** `over`: the node has connected, or given up. */
  readonly #searches = new WeakMap<Node, Search | 'over'>();

  /** Returns each node that gives up now, together with each node that may already run keys. */
  missed(cluster: SimCluster): Two[] {
    const nodes = cluster.nodes();
    const isOver = (node: Node): boolean => this.#searches.get(node) === 'over';
    const alone = nodes.filter((node) => this.#misses(node, cluster.network.spoiledDatagrams));
    return alone.flatMap((one) =>
      nodes
        .filter((other) => other !== one && isOver(other))
        .map((other): Two => (one.name < other.name ? [one, other] : [other, one])),
    );
  }

  #misses(node: Node, spoiledDatagrams: number): boolean {
    const search = this.#searches.get(node) ?? {
      startMs: runtimeOf(node).env.clock.nowMs(),
      spoiledDatagrams,
    };
    if (search === 'over') return false;
    const isConnected = node.nodes('connected').length > 0;
    const givesUp = !isConnected && hasGivenUp(node, search);
    this.#searches.set(node, isConnected || givesUp ? 'over' : search);
    return givesUp && spoiledDatagrams > search.spoiledDatagrams;
  }
}

function hasGivenUp(node: Node, search: Search): boolean {
  const { connections, discovery, env } = runtimeOf(node);
  if (!discovery?.isSettled) return false;
  const nowMs = env.clock.nowMs();
  search.settledMs ??= nowMs;
  const missing = discovery.missing();
  if (nowMs - (missing.length === 0 ? search.startMs : search.settledMs) < SEARCH_MS) return false;
  // A node that has sent a datagram or begun a handshake is found, however slowly it connects.
  const isFound = missing.some(
    ({ name, error, origin }) => connections.isAnswering(name) || (origin.whereabouts?.from && !error),
  );
  return !isFound && !connections.hasVisitors;
}

/** When nodes have lately lost each other. */
class Losses {
  #reachable: readonly Two[] = [];
  #losses: readonly { readonly two: Two; readonly atMs: number }[] = [];

  update(reachable: readonly Two[], nowMs: number): void {
    const isLost = (two: Two): boolean =>
      !reachable.some(([one, other]) => one === two[0] && other === two[1]);
    const kept = this.#losses.filter(({ two, atMs }) =>
      nowMs - atMs < SHORT_PAUSE_MS ? isLost(two) : nowMs - atMs <= FAILOVER_MS,
    );
    this.#losses = [...kept, ...this.#reachable.filter(isLost).map((two) => ({ two, atMs: nowMs }))];
    this.#reachable = reachable;
  }

  /** Returns a later time if one of the nodes has lost a third one in the `AGREED_MS` before `untilMs`. */
  extend(nodes: Two, untilMs: number): number {
    const meanwhile = this.#losses.filter(
      ({ two, atMs }) =>
        nodes.includes(two[0]) !== nodes.includes(two[1]) && untilMs - AGREED_MS <= atMs && atMs <= untilMs,
    );
    return Math.max(untilMs, ...meanwhile.map(({ atMs }) => atMs + FAILOVER_MS));
  }
}

/**
 * Returns a predicate for `cluster.always`, for an entity with `onPartition: 'stop'`: a node runs processes
 * of this entity only while it and the nodes connected to it, also through others, are more than half of
 * `members`, where a node counts for 11 s after it has left: that is a lease on a slow clock. It counts
 * 1.25 s longer if a one-way partition still lets its last vote through. Make a new predicate for each
 * cluster.
 *
 * ```ts
 * import { entity } from 'beamish';
 * import { checkConvergence, onlyInMajority, randomPlan, SeededRandom } from 'beamish/testing';
 *
 * const Lock = entity('lock', () => ({ take: () => true }), { onPartition: 'stop', members: 3 });
 * await checkConvergence(randomPlan(new SeededRandom(1), { nodes: 3, steps: 4 }), {
 *   node: { entities: [Lock] },
 *   started: (node) => void node.call(Lock('42'), 'take').catch(() => {}),
 *   always: onlyInMajority(Lock),
 * });
 * ```
 */
export function onlyInMajority(entity: AnyEntity): Predicate {
  const { name, options } = definitionOf(entity)!;
  const { members = 1 } = options;
  let parts: Parts = new Map();
  /** For each node: when each node that has left its part was last in it. */
  const left = new Map<string, Map<string, number>>();
  /** When each node was last paused, or first seen. */
  const pausedMs = new Map<string, number>();
  const update = (cluster: SimCluster): void => {
    const { network, nowMs } = cluster;
    for (const [node, part] of parts)
      for (const other of part) {
        const mayVote = network.isCut(node, other) && !network.isCut(other, node);
        left.set(node, (left.get(node) ?? new Map()).set(other, nowMs + (mayVote ? LATE_VOTE_MS : 0)));
      }
    parts = partsOf(cluster);
  };
  const holds: Predicate = (cluster) => {
    cluster.whileUnchanged(holds, () => update(cluster));
    const isRecent = (ms = NEVER): boolean => cluster.nowMs - ms <= LOST_MS;
    for (const { name: node } of cluster.nodes()) {
      // A paused node runs nothing. After the pause it gets this time again, because it must first notice how
      // long it was paused.
      if (cluster.isPaused(node) || !pausedMs.has(node)) pausedMs.set(node, cluster.nowMs);
      const part = parts.get(node);
      if (part === undefined || 2 * part.size > members || isRecent(pausedMs.get(node))) continue;
      // A node that has left the part passes the last heartbeat on to the nodes that it meets afterwards.
      const counted = new Set(part);
      for (const one of counted)
        for (const [other, ms] of left.get(one) ?? []) if (isRecent(ms)) counted.add(other);
      if (2 * counted.size > members) continue;
      const [key] = runtimeOf(cluster.node(node)).entities.running(name);
      if (key !== undefined)
        return `${name}('${key}') runs on ${node}, whose part of the cluster has had at most half of the ${members} nodes for more than ${LOST_MS} ms`;
    }
    return true;
  };
  Object.defineProperty(holds, 'name', { value: `onlyInMajority(${name})` });
  return holds;
}

/** For each node that is not paused: itself, and the nodes to which it is connected, also through others. */
type Parts = ReadonlyMap<string, ReadonlySet<string>>;

function partsOf(cluster: SimCluster): Parts {
  const nodes = cluster.nodes().filter(({ name }) => !cluster.isPaused(name));
  const isConnected = (one: Node, other: Node): boolean =>
    cluster.canReach(one.name, other.name) && one.nodes('connected').includes(other.name);
  const partOf = (node: Node): ReadonlySet<string> => {
    const part = new Set([node]);
    for (const one of part) for (const other of nodes) if (isConnected(one, other)) part.add(other);
    return new Set(Array.from(part, ({ name }) => name));
  };
  return new Map(nodes.map((node) => [node.name, partOf(node)]));
}

/** Options of `SimStorage`. */
export interface SimStorageOptions {
  /** Where the states are kept. @default memory() */
  readonly storage?: Storage;
  /**
   * How long each call takes, in virtual milliseconds. Half of this time passes before the storage acts.
   * @default [0, 10]
   */
  readonly latencyMs?: readonly [min: number, max: number];
}

/**
 * A storage for entities in a simulation. The predicate `savesSurvive` holds as long as no saved state is
 * lost: a process may overwrite a saved state only if it has loaded or saved that state itself. While a
 * cluster checks this predicate, each call takes some virtual time.
 *
 * ```ts
 * import { type EntitySelf, entity } from 'beamish';
 * import { checkConvergence, randomPlan, SeededRandom, SimStorage } from 'beamish/testing';
 *
 * const storage = new SimStorage();
 * const Counter = entity('counter', (self: EntitySelf<number>, _key, saved = 0) => {
 *   let count = saved;
 *   self.onSave(() => count);
 *   return { add: async () => { count += 1; await self.save(); return count; } };
 * }, { storage });
 * await checkConvergence(randomPlan(new SeededRandom(1), { nodes: 3, steps: 4 }), {
 *   node: { entities: [Counter] },
 *   started: (node) => void node.call(Counter('a'), 'add').catch(() => {}),
 *   always: storage.savesSurvive,
 * });
 * ```
 */
export class SimStorage implements Storage {
  readonly #storage: Storage;
  readonly #latencyMs: readonly [number, number];
  #cluster: SimCluster | undefined;
  #random: SeededRandom | undefined;
  /** The number of the last save of each key. */
  readonly #saves = new Map<string, number>();
  /**
   * For each key and token: the number of the last save that the process with this token has loaded or
   * written. The storage gives a process a new token when it opens the key.
   */
  readonly #known = new Map<string, Map<unknown, number>>();
  #broken: string | undefined;

  /** Without options, it keeps the states in memory, and each call takes up to 10 ms. */
  constructor({ storage = memory(), latencyMs = [0, 10] }: SimStorageOptions = {}) {
    this.#storage = storage;
    this.#latencyMs = latencyMs;
  }

  /** Give this predicate to `cluster.always`. */
  readonly savesSurvive: Predicate = (cluster) => {
    if (this.#cluster !== cluster) {
      this.#cluster = cluster;
      this.#random = cluster.network.random.fork('storage');
    }
    return this.#broken ?? true;
  };

  async open(key: string): Promise<Opened> {
    return await this.#slowly(async () => {
      const opened = await this.#storage.open(key);
      const known = this.#known.get(key) ?? new Map<unknown, number>();
      this.#known.set(key, known.set(opened.token, this.#saves.get(key) ?? 0));
      return opened;
    });
  }

  async save(key: string, state: unknown, token: unknown, details: SaveDetails): Promise<void> {
    await this.#slowly(async () => {
      await this.#storage.save(key, state, token, details);
      this.#changed(key, token);
    });
  }

  async remove(key: string, token: unknown): Promise<void> {
    await this.#slowly(async () => {
      await this.#storage.remove(key, token);
      this.#changed(key, token);
    });
  }

  #changed(key: string, token: unknown): void {
    const last = this.#saves.get(key) ?? 0;
    const known = this.#known.get(key)?.get(token);
    if (known !== last)
      this.#broken ??= `save ${last} of ${key} was overwritten by a process that had loaded ${known === undefined ? 'no state' : `save ${known}`}`;
    this.#saves.set(key, last + 1);
    this.#known.get(key)?.set(token, last + 1);
  }

  due(shard: number, until: number): Promise<readonly string[]> {
    return this.#storage.due(shard, until);
  }

  keys(name: string): Promise<readonly string[]> {
    return this.#storage.keys(name);
  }

  /**
   * Waits, acts, and waits again before it returns the result. For the second wait it uses the clock of the
   * calling node. So a paused node gets the result after its pause, and a crashed node never gets it.
   */
  async #slowly<T>(act: () => Promise<T>): Promise<T> {
    const cluster = this.#cluster;
    const node = cluster?.nodes().find(({ name }) => name === cluster.network.running);
    // For the code of a test, time would stand still.
    if (cluster === undefined || node === undefined || !cluster.clock.isCalling) return await act();
    const ms = this.#random!.between(...this.#latencyMs) / 2;
    await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, ms));
    const result = await act().then(
      (value) => () => value,
      (error: unknown) => () => {
        throw error;
      },
    );
    await new Promise<void>((resolve) => void runtimeOf(node).env.clock.setTimeout(resolve, ms));
    return result();
  }
}

/**
 * Checks that the calls of each caller arrive in order. Give each call a number, and let the handler report
 * it.
 *
 * ```ts
 * import { entity } from 'beamish';
 * import { CallOrder, SimCluster } from 'beamish/testing';
 *
 * const order = new CallOrder();
 * const Log = entity('log', (_self, key: string) => ({
 *   write: (from: string, number: number) => order.handled(key, from, number),
 * }));
 * await using cluster = new SimCluster();
 * cluster.always(order.inOrder);
 * const node = await cluster.start('a@a.sim', { entities: [Log] });
 * await cluster.run(Promise.all([1, 2, 3].map((number) => node.call(Log('x'), 'write', 'me', number))));
 * ```
 */
export class CallOrder {
  readonly #last = new Map<string, number>();
  #broken: string | undefined;

  /** Call this in the handler. @param from - names the process that has called */
  handled(key: string, from: string, number: number): void {
    const id = `${from} to ${key}`;
    const last = this.#last.get(id) ?? Number.NEGATIVE_INFINITY;
    if (number <= last) this.#broken ??= `call ${number} from ${id} was handled after call ${last}`;
    this.#last.set(id, Math.max(last, number));
  }

  /** Give this predicate to `cluster.always`. */
  readonly inOrder: Predicate = () => this.#broken ?? true;
}
