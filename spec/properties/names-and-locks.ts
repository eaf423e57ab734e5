/**
 * Three to five nodes run a supervised leader with standbys, and compete for locks. One or two faults overlap, while a new node
 * may join and another one may drain. These rules must hold:
 *
 * 1. A lock never has two running holders whose signals are alive. Only a partition of over 55 s excuses that, in which two nodes
 *    have no neighbour in common. Even then, a holder on the smaller side is told first, and one holder is left 12 s after all nodes
 *    have joined again.
 * 2. The leader keeps its process and its name, unless a fault or a drain has touched its node.
 * 3. On each node that reaches a majority, names, locks and the leader work within 15 s of the last fault. If the faults are only resets
 *    and killed programs, no node waits out a silence. Beside a cut between two nodes, the end of a drain counts as a fault.
 * 4. After the faults, all nodes agree on one leader.
 */
import { actor, child, global, type Node, supervisor } from '../../src/index.ts';
import { converged, namesAgree, type SeededRandom, type SimCluster } from '../../src/testing/index.ts';
import { assert, names, randomOf, simulate } from './common.ts';

const STEP_MS = 200;
const HOLD_MS = [300, 3_000, 30_000, 30_000, 120_000];
const BETWEEN_MS = [0, 50, 2_000, 9_000, 14_000];
const FAULT_MS = [2_000, 9_000, 12_000, 20_000, 20_000, 45_000, 55_000, 80_000];
const DRAIN_MS = [1_000, 10_000, 30_000];
const SAFE_PARTITION_MS = 55_000;
const RIVALS_MEET_MS = 12_000;
const RECOVERY_MS = 15_000;
/** Less than the 11 s after which a node counts as silent. */
const REPAIR_MS = 9_000;

const Idle = actor('idle', () => ({}));
const Leader = actor('leader', () => ({ ping: () => 'pong' }));
const App = supervisor('app', () => [child(Leader, [], { name: global('leader') })]);

const LINK_FAULTS = ['reset', 'halfOpen', 'partitionOneWay', 'partition'] as const;
const FAULTS = [...LINK_FAULTS, 'pause', 'kill', 'powerLoss', 'isolate'] as const;
type Step = (typeof FAULTS)[number] | 'join' | 'drain';

const pick = <T>(random: SeededRandom, list: readonly T[]): T => list[random.between(0, list.length - 1)]!;

function shuffled<T>(random: SeededRandom, list: readonly T[]): T[] {
  const left = [...list];
  return list.flatMap(() => left.splice(random.between(0, left.length - 1), 1));
}

interface Plan {
  readonly steps: readonly Step[];
  /** How long the faults last after the last step. */
  readonly faultMs: number;
}

function planOf(random: SeededRandom): Plan {
  const faults = Array.from({ length: random.between(1, 2) }, () => pick(random, FAULTS));
  const changes = (['join', 'drain'] as const).filter(() => random.chance(0.35));
  const steps = shuffled<Step>(random, [...faults, ...changes]);
  return { steps, faultMs: pick(random, FAULT_MS) };
}

interface Holder {
  readonly lock: string;
  readonly node: Node;
  readonly signal: AbortSignal;
  readonly untilMs: number;
  readonly end: () => void;
}

class Trial {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  /** The first one is the node that may join later. */
  readonly #names: string[];
  readonly #story: string[] = [];
  readonly #isolated: string[] = [];
  readonly #touched = new Set<string>();
  /** The nodes whose machines tell others that the program has ended. */
  readonly #ended = new Set<string>();
  readonly #drains = new Map<Node, 'runs' | 'over'>();
  /** For each lock, the nodes that wait for it or hold it. */
  readonly #contenders = new Map([['old', new Set<Node>()]]);
  readonly #holders = new Set<Holder>();
  #partition: { readonly sinceMs: number; readonly mustYield: readonly Holder[] } | undefined;
  #excusedUntilMs = 0;
  #twoHolders: string | undefined;
  #entries = 0;
  /** When a draining node has last closed a connection. */
  #drainEndedMs = 0;
  #hasCut = false;
  /** The two ends of such a cut begin to wait for each other only after the join, which another fault can delay. */
  #isCutBeforeJoin = false;

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#names = shuffled(random, names(random.between(3, 5) + 1));
  }

  async run({ steps, faultMs }: Plan): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    for (const name of this.#names.slice(1)) {
      (await cluster.start(name)).spawn(App);
      await cluster.advance(3_000);
    }
    await this.#pass(8_000);
    const leader = cluster.nodes()[0]!.global.whereis('leader')!;
    this.#tell(`${cluster.names()} run, and ${leader.node} leads`);

    for (const [at, step] of steps.entries()) {
      if (at > 0) await this.#pass(pick(random, BETWEEN_MS));
      await this.#take(step);
    }
    const isRepairable = steps.every((step) => step === 'reset' || step === 'kill');
    // The nodes remember who has the first lock. Only the majority protects one that nobody had before the faults.
    this.#contenders.set('new', new Set());
    const faults = steps.filter((step) => step !== 'join' && step !== 'drain').length;
    await this.#sufferFor(
      faultMs,
      isRepairable ? REPAIR_MS : RECOVERY_MS * (this.#isCutBeforeJoin ? faults : 1),
    );
    await this.#recover();

    const last = cluster.nodes()[0]!.global.whereis('leader');
    this.#assert(last !== undefined, 'there is no leader');
    this.#assert(last === leader || this.#touched.has(leader.node), `${last?.node} has replaced the leader`);
    this.#assert(this.#entries > 0, 'nobody has got the lock');
  }

  #tell(what: string): void {
    this.#story.push(`${this.#cluster.nowMs} ms: ${what}`);
  }

  #assert(holds: boolean, what: string): void {
    assert(holds, () => [`${what}, at ${this.#cluster.nowMs} ms`, ...this.#story].join('\n'));
  }

  // ---- who reaches whom

  get #running(): string[] {
    return this.#names.filter((name) => this.#cluster.isRunning(name) && !this.#cluster.isPaused(name));
  }

  get #staying(): string[] {
    return this.#running.filter((name) => !this.#drains.has(this.#cluster.node(name)));
  }

  #runs(node: Node): boolean {
    return this.#running.includes(node.name) && this.#cluster.node(node.name) === node;
  }

  /** The running nodes that a node reaches, also through others. */
  #sideOf(name: string): string[] {
    const running = this.#running;
    const side = new Set([name]);
    for (const one of side)
      for (const other of running) if (this.#cluster.canReach(one, other)) side.add(other);
    return [...side];
  }

  /** A node that drains may count until its end, but does not help after it. A new node must not make a majority. */
  #hasMajority(name: string): boolean {
    const reaches = (other: string) => other === name || this.#cluster.canReach(name, other);
    const isGone = (other: string) =>
      this.#ended.has(other) || (this.#running.includes(other) && !this.#staying.includes(other));
    // A new node has never met the nodes that have ended, so it waits as long as one of the others does.
    const askers = name === this.#names[0] ? this.#staying : [name];
    const seemsGone = (other: string) =>
      isGone(other) && askers.every((asker) => asker === other || this.#cluster.canReach(asker, other));
    // With the node between them, the far end of a cut may have been a majority.
    const wasWitness = (other: string) =>
      this.#running.some((far) => !reaches(far) && this.#cluster.canReach(other, far));
    const voters = this.#cluster.names().filter((other) => !seemsGone(other) || wasWitness(other));
    const isMajorityOf = (all: readonly string[]) =>
      2 * all.filter((other) => this.#staying.includes(other) && reaches(other)).length > all.length;
    return isMajorityOf(voters) && isMajorityOf(voters.filter((other) => other !== this.#names[0]));
  }

  // ---- faults

  async #take(step: Step): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    if (step === 'join') {
      const name = this.#names[0]!;
      // A node that starts while nobody answers is a side of its own at once. So the next fault waits for its first connection.
      if (this.#staying.every((other) => this.#isolated.includes(other))) return;
      const unreached = this.#isolated.filter(() => random.chance(0.75));
      if (unreached.length > 0) cluster.partition(name, unreached);
      this.#tell(`join ${name}, cut off from [${unreached}]`);
      const node = await cluster.start(name);
      node.spawn(App);
      await cluster.until(() => node.nodes().length > 0, { withinMs: 2_000 });
      return;
    }
    const running = this.#running;
    if (running.length < 2) return;
    const holder = [...this.#holders].find(({ node }) => this.#runs(node));
    const one = holder !== undefined && random.chance(0.4) ? holder.node.name : pick(random, running);
    const isOther = (name: string) => name !== one;
    this.#touched.add(one);
    switch (step) {
      case 'drain': {
        const [node, drain] = [cluster.node(one), pick(random, DRAIN_MS)];
        this.#drains.set(node, 'runs');
        void node.stop({ drain }).then(() => this.#drains.set(node, 'over'));
        node.on('nodedown', () => {
          this.#drainEndedMs = cluster.nowMs;
        });
        return this.#tell(`drain ${one} for ${drain} ms`);
      }
      case 'pause':
        cluster.pause(one);
        break;
      case 'kill':
        this.#kill(one);
        break;
      case 'powerLoss':
        cluster.crash(one);
        break;
      case 'isolate':
        cluster.partition(one, cluster.names().filter(isOther));
        this.#isolated.push(one);
        break;
      default: {
        const other = pick(random, running.filter(isOther));
        this.#touched.add(other);
        this.#hasCut ||= step === 'partition' || step === 'partitionOneWay';
        const ends = [one, other];
        if (ends.includes(this.#names[0]!) && !cluster.node(one).nodes().includes(other))
          this.#isCutBeforeJoin = true;
        cluster[step](one, other);
        return this.#tell(`${step} ${one} ${other}`);
      }
    }
    this.#tell(`${step} ${one}`);
  }

  #kill(name: string): void {
    this.#cluster.crash(name, { silently: false });
    this.#ended.add(name);
  }

  async #sufferFor(faultMs: number, limitMs: number): Promise<void> {
    const cluster = this.#cluster;
    const able = this.#staying.filter((name) => this.#hasMajority(name));
    const missing = new Set<string>();
    const need = (what: string, done: Promise<unknown>): void => {
      missing.add(what);
      done.then(
        () => missing.delete(what),
        () => {},
      );
    };
    for (const name of able) {
      const node = cluster.node(name);
      need(`a name on ${name}`, node.global.register(name, node.spawn(Idle), { timeout: Infinity }));
      need(
        `a lock on ${name}`,
        node.global.trans(name, () => {}),
      );
    }
    await this.#pass(Math.min(faultMs, limitMs));
    if (faultMs < limitMs) return;
    // Beside a cut between two nodes, the end of a drain counts as a further fault.
    const moreMs = this.#hasCut ? Math.max(0, this.#drainEndedMs + limitMs - cluster.nowMs) : 0;
    await this.#pass(moreMs);
    // A node that is cut off from the leader alone cannot call it, and must not start another one.
    const knowsLeader = (name: string) =>
      this.#running.includes(cluster.node(name).global.whereis('leader')?.node ?? '');
    for (const name of able) if (!this.#sideOf(name).some(knowsLeader)) missing.add(`a leader for ${name}`);
    this.#assert(
      missing.size === 0,
      `still missing after ${limitMs + moreMs} ms: ${[...missing].join(', ')}`,
    );
    await this.#pass(Math.max(0, faultMs - limitMs - moreMs));
  }

  async #recover(): Promise<void> {
    const cluster = this.#cluster;
    this.#tell('all faults end');
    this.#followPartition();
    cluster.heal();
    for (const name of cluster.names()) if (cluster.isPaused(name)) cluster.resume(name);
    // A node that has thawed runs its timers.
    await cluster.advance(1);
    this.#countHolders();
    await this.#passUntil(() => this.#staying.length === this.#running.length, 'a drain does not end');
    for (const name of cluster.names())
      if (!cluster.isRunning(name)) (await cluster.restart(name)).spawn(App);
    const isWhole = () =>
      converged(cluster) === true &&
      cluster.nodes().every((node) => node.global.members().length === cluster.names().length - 1);
    await this.#passUntil(isWhole, 'the nodes do not join again');
    this.#excusedUntilMs = Math.min(this.#excusedUntilMs, cluster.nowMs + RIVALS_MEET_MS);
    await this.#pass(20_000);
    await this.#passUntil(isWhole, 'the nodes do not stay together');
    this.#assert(namesAgree(cluster) === true, `${namesAgree(cluster)}`);
  }

  // ---- locks

  async #passUntil(holds: () => boolean, otherwise: string): Promise<void> {
    for (let left = 150; left > 0 && !holds(); left--) await this.#pass(1_000);
    this.#assert(holds(), otherwise);
  }

  async #pass(ms: number): Promise<void> {
    const cluster = this.#cluster;
    for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs;) {
      for (const [node, drain] of this.#drains)
        if (drain === 'over' && this.#runs(node)) this.#kill(node.name);
      this.#followPartition();
      for (const holder of this.#holders) {
        if (!this.#runs(holder.node) || !(holder.signal.aborted || cluster.nowMs > holder.untilMs)) continue;
        this.#holders.delete(holder);
        holder.end();
      }
      for (const [lock, nodes] of this.#contenders)
        for (const node of cluster.nodes())
          if (!nodes.has(node) && this.#runs(node) && this.#random.chance(0.2)) this.#contend(lock, node);
      await cluster.advance(Math.min(STEP_MS, endMs - cluster.nowMs));
      this.#countHolders();
      this.#assert(this.#twoHolders === undefined, `${this.#twoHolders}`);
    }
  }

  #contend(lock: string, node: Node): void {
    const work = (signal: AbortSignal) =>
      new Promise<void>((end) => {
        const holdMs = pick(this.#random, HOLD_MS);
        this.#entries += 1;
        this.#tell(`${node.name} takes the ${lock} lock for ${holdMs} ms`);
        this.#holders.add({ lock, node, signal, end, untilMs: this.#cluster.nowMs + holdMs });
        this.#countHolders();
      });
    const nodes = this.#contenders.get(lock)!.add(node);
    const leave = () => nodes.delete(node);
    node.global.trans(lock, work).then(leave, leave);
  }

  #followPartition(): void {
    const { nowMs } = this.#cluster;
    const running = this.#running;
    const reaches = (one: string, other: string) => one === other || this.#cluster.canReach(one, other);
    const meet = (one: string, other: string) =>
      running.some((third) => reaches(one, third) && reaches(third, other));
    if (running.every((one) => running.every((other) => meet(one, other)))) {
      if (this.#excusedUntilMs === 0) this.#partition = undefined;
      return;
    }
    const isOutnumbered = ({ node }: Holder) =>
      this.#runs(node) && 2 * this.#sideOf(node.name).length < running.length;
    this.#partition ??= { sinceMs: nowMs, mustYield: [...this.#holders].filter(isOutnumbered) };
    if (nowMs - this.#partition.sinceMs > SAFE_PARTITION_MS) this.#excusedUntilMs = Infinity;
  }

  #countHolders(): void {
    const live = [...this.#holders].filter(({ node, signal }) => this.#runs(node) && !signal.aborted);
    for (const holder of live) {
      const rival = live.find((other) => other !== holder && other.lock === holder.lock);
      const isExcused =
        this.#cluster.nowMs < this.#excusedUntilMs && !this.#partition?.mustYield.includes(holder);
      if (rival !== undefined && !isExcused)
        this.#twoHolders ??= `${holder.node.name} and ${rival.node.name} hold the ${holder.lock} lock`;
    }
  }
}

export async function namesAndLocksSurviveFaults(seed: number): Promise<void> {
  using cluster = simulate(seed);
  await new Trial(cluster, randomOf(seed, 'names and locks')).run(planOf(randomOf(seed, 'plan')));
}
