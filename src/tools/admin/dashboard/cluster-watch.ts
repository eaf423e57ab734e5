/**
 * Makes one snapshot a second for all listeners together. Without a listener, it asks no node and has no
 * timer, unless `isAlwaysOn` is true.
 */
import { checkText, showName } from '../../../core/checks.ts';
import { Departures } from '../../../core/cluster/index.ts';
import { messageOf } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { delay } from '../../../core/platform/wait.ts';
import type { AbsentNode } from '../../doctor/index.ts';
import type { ClusterNode, ClusterProcess } from '../../inspect/cluster.ts';
import type { Inspector } from '../../inspect/index.ts';
import { slowFromMs } from '../../inspect/slow.ts';
import { ErlangPast } from './erlang-past.ts';
import { hasFreshLoss, hasStopped, type LeftNode, leftNodes, shownOf } from './left-nodes.ts';
import {
  type Absent,
  type ClusterEvent,
  type EntityList,
  type ErlangRecord,
  type History,
  type LinkState,
  latestEvents,
  longer,
  type NodeState,
  type Sample,
  type Snapshot,
} from './messages.ts';
import { NodeWatch } from './node-watch.ts';
import { pastOf } from './past.ts';
import { PoolWatch } from './pool-watch.ts';
import { isSlow, MailboxGrowth, problemsOf } from './problems.ts';
import { SeenMoves } from './seen-moves.ts';
import { sumTasks } from './tasks.ts';

const PAUSE_MS = 1_000;
/** A cluster of 100 nodes has 4,950 links. A picture of all of them would show nothing. */
const SHOWN_LINKS = 300;
const SHOWN_MAILBOXES = 5;
const SHOWN_POOLS = 200;
const MEASURED = 2;
/** `shop-2` comes before `shop-10`. */
const ORDER = new Intl.Collator('en', { numeric: true });

interface ClusterWatchOptions {
  readonly inspector: Inspector;
  readonly clock: Clock;
  /**
   * A node of the cluster. `beamish dashboard` asks from a node outside of the cluster, and learns the other
   * nodes from this one.
   */
  readonly peer: string;
  /** Whether to ask the nodes also without a listener, but less often. The history then has no gaps. */
  readonly isAlwaysOn: boolean;
  /** Gets a message when the cluster cannot be shown. */
  readonly failed: (message: string) => void;
  /** Finds nodes that run but are not connected. */
  readonly findAbsent: (cluster: readonly ClusterNode[]) => Promise<readonly AbsentNode[]>;
}

/** @param snapshot - as JSON */
type Listener = (snapshot: string) => void;

export class ClusterWatch {
  readonly #options: ClusterWatchOptions;
  readonly #listeners = new Set<Listener>();
  readonly #nodes = new Map<string, NodeWatch>();
  readonly #growth = new MailboxGrowth();
  readonly #pools = new PoolWatch();
  readonly #erlangPasts = new Map<string, ErlangPast>();
  #running: AbortController | undefined;
  #unsubscribe = (): void => {};
  /** Whether the history already has what the nodes recorded while there was no listener. */
  #hasPast = false;
  #absent: readonly AbsentNode[] = [];
  /** Nodes that have joined or left since the previous snapshot. */
  #changes: readonly ClusterEvent[] = [];
  /**
   * The time of the latest log line of each node. After a pause without listeners, nodes send old lines
   * again, which we drop.
   */
  readonly #latestMs = new Map<string, number>();
  /** Has only those that no Beamish node was left to remember. */
  readonly #departures: Departures;
  readonly #moves = new SeenMoves();
  history: History = { samples: [], events: [] };

  constructor(options: ClusterWatchOptions) {
    this.#options = options;
    this.#departures = new Departures(options.clock);
    if (options.isAlwaysOn) this.#start();
  }

  listen(listener: Listener): () => void {
    this.#listeners.add(listener);
    this.#start();
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0 && !this.#options.isAlwaysOn) this.stop();
    };
  }

  #start(): void {
    if (this.#running !== undefined) return;
    this.#running = new AbortController();
    this.#hasPast = false;
    // We stop asking a disconnected node at once, because the next question would connect it again.
    this.#unsubscribe = this.#options.inspector.node.on('nodedown', () => this.#follow(false));
    void this.#run(this.#running.signal);
    void this.#lookForAbsent(this.#running.signal);
  }

  /** What this object has read from an Erlang node. Beamish nodes keep their numbers themselves. */
  recordOf(name: string): ErlangRecord | undefined {
    return this.#erlangPasts.get(name)?.read(this.#options.clock.nowMs());
  }

  /** Adds the moves to nodes that have left since, and how these nodes have left. */
  withPast(list: EntityList): EntityList {
    this.#moves.add(list.moves);
    return { ...list, moves: this.#moves.all, left: this.#left() };
  }

  get #answering(): readonly NodeWatch[] {
    return [...this.#nodes.values()].filter(({ error }) => error === undefined);
  }

  #left(): readonly LeftNode[] {
    const reports = this.#answering.flatMap(({ summary }) => summary?.left ?? []);
    return leftNodes([...reports, ...this.#departures.read()], this.#options.clock.wallMs());
  }

  #erlangPastOf(name: string): ErlangPast {
    const nowMs = this.#options.clock.nowMs();
    for (const [other, past] of this.#erlangPasts)
      if (!this.#nodes.has(other) && past.read(nowMs) === undefined) this.#erlangPasts.delete(other);
    const past = this.#erlangPasts.get(name) ?? new ErlangPast();
    this.#erlangPasts.set(name, past);
    return past;
  }

  stop(): void {
    this.#running?.abort();
    this.#running = undefined;
    this.#unsubscribe();
    for (const node of this.#nodes.values()) node.stop();
    this.#nodes.clear();
  }

  /** Returns the names of the nodes in the cluster, even if they do not answer. */
  async members(): Promise<readonly string[]> {
    const { inspector, peer } = this.#options;
    // At first, we may know only `peer`.
    if (this.#nodes.size > (this.#nodes.has(peer) ? 1 : 0)) return [...this.#nodes.keys()];
    const { nodes } = await inspector.summary(peer);
    return [peer, ...nodes.filter((name) => name !== inspector.node.name).sort()];
  }

  /** The nodes that have answered, and those that cannot answer. Empty while this object asks no node. */
  get cluster(): readonly ClusterNode[] {
    return [...this.#nodes.values()].filter(({ summary, error }) => summary ?? error);
  }

  /**
   * A question to a node outside of the cluster would connect it to the cluster.
   * @throws Error if no node of the cluster has this name
   */
  async checkMember(name: unknown): Promise<void> {
    const node = checkText('node', name as string, 'the name of a node');
    if (!(await this.members()).includes(node))
      throw new Error(`${showName(node)} is not connected to this cluster`);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, failed } = this.#options;
    let isFirst = true;
    let failure = '';
    let shownMs = clock.nowMs();
    let shownStage = 0;
    while (!signal.aborted) {
      const stage = this.#stage();
      // A node may send a wrong answer. That must not end the program of this node.
      try {
        this.#follow(isFirst);
        // A person who opens the page should not wait for a whole second.
        if (stage > shownStage || clock.nowMs() - shownMs >= PAUSE_MS) {
          shownMs = clock.nowMs();
          shownStage = stage;
          this.#publish();
        }
      } catch (error) {
        if (failure !== messageOf(error)) failed(`cannot show the cluster: ${messageOf(error)}`);
        failure = messageOf(error);
      }
      isFirst = false;
      await delay(clock, stage === MEASURED ? PAUSE_MS : PAUSE_MS / 10, signal).catch(() => {});
    }
  }

  /** Returns 0 until all nodes have answered, then 1, and `MEASURED` when all their numbers exist. */
  #stage(): number {
    const nodes = [...this.#nodes.values()];
    const all = (isDone: (node: NodeWatch) => boolean): boolean =>
      nodes.length > 0 && nodes.every((node) => node.error !== undefined || isDone(node));
    if (all(({ isMeasured }) => isMeasured)) return MEASURED;
    return all(({ summary }) => summary !== undefined) ? 1 : 0;
  }

  #publish(): void {
    const snapshot = this.#snapshot();
    if (!snapshot.nodes.some(({ processes }) => processes !== undefined)) return;
    // This throws if a node has sent a value that JSON cannot express, which must not get into the history.
    const text = JSON.stringify(snapshot);
    this.history = longer(this.history, snapshot);
    for (const listener of this.#listeners) listener(text);
  }

  /** If `peer` is another node, the nodes that answer say which nodes they are connected to. */
  #names(): ReadonlySet<string> {
    const { inspector, peer } = this.#options;
    const { node } = inspector;
    if (peer === node.name) return new Set([peer, ...node.nodes('visible')]);
    const known = this.#answering.flatMap(({ name, summary }) => (summary ? [name, ...summary.nodes] : []));
    // While no node answers, any of them may come back.
    const names = new Set(known.length > 0 ? known : [...this.#nodes.keys(), peer]);
    names.delete(node.name);
    return names;
  }

  /** Watches all nodes of the cluster. */
  #follow(isFirst: boolean): void {
    const { inspector, clock } = this.#options;
    const names = this.#names();
    const isKnown = !isFirst && this.#nodes.values().some(({ summary }) => summary !== undefined);
    const hasWitness = this.#answering.some(({ summary }) => summary?.left !== undefined);
    const changed = (name: string, text: string): void => {
      if (isKnown)
        this.#changes = [...this.#changes, { atMs: clock.wallMs(), node: name, level: 'info', text }];
    };
    for (const [name, watch] of this.#nodes)
      if (!names.has(name)) {
        watch.stop();
        this.#nodes.delete(name);
        this.#departures.left(name, hasWitness ? undefined : 'gone');
        changed(name, 'has left the cluster');
      }
    for (const name of names)
      if (!this.#nodes.has(name)) {
        const watch = new NodeWatch({
          name,
          inspector,
          clock,
          erlangPast: this.#erlangPastOf(name),
          moves: this.#moves,
          nodeCount: () => this.#nodes.size,
          isSeen: () => this.#listeners.size > 0,
        });
        this.#nodes.set(name, watch);
        changed(name, 'has joined the cluster');
      }
    for (const { name, summary } of this.#answering)
      if (summary !== undefined) this.#departures.joined(name, !inspector.isErlang(name));
  }

  async #lookForAbsent(signal: AbortSignal): Promise<void> {
    const { clock, findAbsent } = this.#options;
    while (!signal.aborted) {
      const nodes = [...this.#nodes.values()];
      const isComplete = nodes.length > 0 && nodes.every(({ summary, error }) => summary ?? error);
      // Each attempt to connect can cause a log line on the other node.
      if (isComplete && this.#listeners.size > 0)
        this.#absent = await findAbsent(nodes).catch(() => this.#absent);
      await delay(clock, isComplete ? PAUSE_MS : PAUSE_MS / 10, signal).catch(() => {});
    }
  }

  #takeEvents(watches: readonly NodeWatch[]): readonly ClusterEvent[] {
    const lines = watches.flatMap((watch) => {
      const node = watch.name;
      const latestMs = this.#latestMs.get(node) ?? 0;
      const fresh = watch.takeLines().filter(({ atMs }) => atMs > latestMs);
      this.#latestMs.set(node, fresh.at(-1)?.atMs ?? latestMs);
      return fresh.map(({ atMs, level, area, message, count, sinceMs }) => ({
        atMs,
        node,
        level,
        // The log lines of Erlang nodes have no area.
        text: area === '' ? message : `${area}: ${message}`,
        ...(count > 1 && { count, sinceMs }),
      }));
    });
    const changes = this.#changes;
    this.#changes = [];
    return latestEvents([...changes, ...lines]);
  }

  /**
   * Returns what the nodes have recorded since the last sample of the history, or undefined if the history
   * already has it.
   */
  #takePast(watches: readonly NodeWatch[], linkCount: number, nowMs: number): readonly Sample[] | undefined {
    if (this.#hasPast) return undefined;
    this.#hasPast = true;
    const recorded = watches.filter(({ past }) => past !== undefined);
    const ends = recorded.reduce((sum, { links }) => sum + links.length, 0);
    const lastMs = this.history.samples.at(-1)?.atMs ?? 0;
    const nodes = recorded.map(({ past }) => past!);
    return pastOf(nodes, nowMs, linkCount / Math.max(1, ends)).filter(({ atMs }) => atMs > lastMs);
  }

  #snapshot(): Snapshot {
    const { inspector, clock } = this.#options;
    const watches = [...this.#nodes.values()].sort((a, b) => ORDER.compare(a.name, b.name));
    const slowMs = slowFromMs(watches.flatMap(({ answerMs }) => answerMs ?? []));
    const nodes = watches.map((watch): NodeState => {
      const { name, summary, mailboxes, error } = watch;
      const answerMs = rounded(watch.answerMs);
      const delayMs = rounded(watch.delayMs);
      return {
        name,
        isErlang: inspector.isErlang(name),
        processes: summary?.processes,
        memoryBytes: summary?.memory,
        uptimeMs: summary?.uptimeMs,
        software: summary?.software,
        answerMs,
        delayMs,
        waiting: mailboxes?.reduce((sum, { mailbox }) => sum + mailbox, 0),
        bytesPerSecond: watch.bytesPerSecond,
        isSlow: isSlow({ answerMs, delayMs }, slowMs),
        error,
      };
    });
    const links = linksOf(watches);
    // A node may have joined since we last looked for absent nodes.
    const others = this.#absent.filter(({ name }) => !this.#nodes.has(name));
    const select = (isWanted: (node: AbsentNode) => boolean): readonly Absent[] =>
      others.filter(isWanted).map(({ name, problem }) => ({ name, problem }));
    const departed = this.#left();
    const allLeft = departed.filter(({ name }) => !this.#nodes.has(name));
    // A `new` node is a problem only if it was connected before. Otherwise discovery has just found it, and
    // connects to it now. Gossip also tries a node that has stopped, until its last heartbeat expires.
    const isExpected = (name: string): boolean =>
      this.#latestMs.has(name) && !allLeft.some((node) => node.name === name && hasStopped(node));
    const absent = select(({ name, kind }) => (kind === 'new' ? isExpected(name) : kind !== 'stranger'));
    const atMs = clock.wallMs();
    const left = shownOf(allLeft, atMs);
    const longest: readonly ClusterProcess[] = watches.flatMap(({ mailboxes }) => mailboxes ?? []);
    const growing = this.#growth.update(clock.nowMs(), longest);
    const isMeasured = this.#stage() === MEASURED;
    const past = isMeasured ? this.#takePast(watches, links.length, atMs) : undefined;
    const hasTraffic = watches.every((watch) => watch.hasTraffic || watch.error !== undefined);
    const traffic = hasTraffic
      ? links.reduce((sum, link) => sum + (link.bytesPerSecond ?? 0), 0)
      : ((past ?? this.history.samples).at(-1)?.bytesPerSecond ?? 0);
    const pools = this.#pools.update(
      clock.nowMs(),
      watches.flatMap(({ name, summary }) => (summary?.pools ?? []).map((pool) => ({ ...pool, node: name }))),
    );
    const tasks = sumTasks(watches.flatMap((watch) => watch.tasks ?? []));
    return {
      atMs,
      past,
      sample: isMeasured ? sampleOf(atMs, nodes, traffic) : undefined,
      nodes,
      links: [...links]
        .sort((a, b) => b.unsentBytes - a.unsentBytes || (b.bytesPerSecond ?? 0) - (a.bytesPerSecond ?? 0))
        .slice(0, SHOWN_LINKS),
      linkCount: links.length,
      absent,
      strangers: select(({ kind }) => kind === 'stranger'),
      left,
      hasFreshLoss: hasFreshLoss(departed, atMs),
      problems: problemsOf({ nodes, links, absent, left, growing, pools, tasks, hosts: watches }),
      isPartial: !this.#answering.every(({ isChecked }) => isChecked),
      mailboxes: [...longest].sort((a, b) => b.mailbox - a.mailbox).slice(0, SHOWN_MAILBOXES),
      pools: [...pools].sort((a, b) => b.waiting - a.waiting || b.busy - a.busy).slice(0, SHOWN_POOLS),
      poolCount: pools.length,
      tasks,
      events: this.#takeEvents(watches),
    };
  }
}

/**
 * Joins what both ends of each link report. A Beamish node knows more about a link than an Erlang node, and
 * only the sender knows how many bytes are unsent.
 */
function linksOf(watches: readonly NodeWatch[]): readonly LinkState[] {
  const names = new Set(watches.map(({ name }) => name));
  const found = new Map<string, LinkState>();
  for (const { name, links } of watches)
    for (const { node, encrypted, roundTripMs, bytesPerSecond, unsentBytes = 0 } of links) {
      if (!names.has(node)) continue;
      const [from, to] = name < node ? [name, node] : [node, name];
      const key = `${from} ${to}`;
      const other = found.get(key);
      found.set(key, {
        from,
        to,
        encrypted: encrypted ?? other?.encrypted,
        roundTripMs: rounded(roundTripMs) ?? other?.roundTripMs,
        bytesPerSecond:
          bytesPerSecond === undefined
            ? other?.bytesPerSecond
            : Math.max(bytesPerSecond, other?.bytesPerSecond ?? 0),
        unsentBytes: Math.max(unsentBytes, other?.unsentBytes ?? 0),
      });
    }
  return [...found.values()];
}

/** With all digits of these numbers, a snapshot of a large cluster would be twice as long. */
function rounded<T extends number | undefined>(ms: T): T {
  return (ms === undefined ? ms : Math.round(ms * 10) / 10) as T;
}

function sampleOf(atMs: number, nodes: readonly NodeState[], bytesPerSecond: number): Sample {
  const delaysMs = nodes.map(
    ({ name, answerMs = 0, delayMs = 0 }) => [name, Math.max(answerMs, delayMs)] as const,
  );
  return {
    atMs,
    slowestMs: Math.max(...delaysMs.map(([, ms]) => ms)),
    waiting: nodes.reduce((sum, { waiting = 0 }) => sum + waiting, 0),
    bytesPerSecond,
    answering: nodes.filter(({ error }) => error === undefined).length,
    delaysMs: Object.fromEntries(delaysMs),
  };
}
