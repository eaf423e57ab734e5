/** Answers the page's questions from a recorded simulation, for the moment that the person has chosen. */
import type { ClusterProcess } from '../../inspect/cluster.ts';
import type { GroupRow, NameRow } from '../../inspect/index.ts';
import { entityList, groupList, MAX_ROWS, nameList } from '../dashboard/lists.ts';
import type {
  EntityList,
  FoundKeys,
  GroupList,
  KeyList,
  NameList,
  Problem,
  ProcessList,
  ProcessView,
  Snapshot,
} from '../dashboard/messages.ts';
import { findProcesses, linesOf } from '../dashboard/process-lines.ts';
import {
  type Facts,
  type NetworkFacts,
  type NodeCondition,
  type NodeFacts,
  type RecordedEvent,
  type RecordedRun,
  type RunFailure,
  USUAL_NODE,
  USUAL_PROCESS,
} from '../dashboard/recorded-run.ts';
import { linksOfRun } from './run-links.ts';
import { problemsOfRun } from './run-problems.ts';
import type { Query, Source } from './source.ts';
import { shortName } from './text.ts';

const SHOWN_MAILBOXES = 5;
/** A chart has at most this many points. */
const POINTS = 600;

/** The state of one node, one process or the network, from a time on. Undefined after its end. */
type State = readonly [fromMs: number, facts: Facts | undefined];

/** A time in which the condition of a node did not change, or in which the network had one kind of fault. */
interface Span {
  readonly fromMs: number;
  readonly toMs: number;
  readonly condition: NodeCondition | 'cut' | 'held' | 'changed';
}

/** One line of the timeline: the network or a node. */
export interface Lane {
  readonly name: string;
  readonly spans: readonly Span[];
}

interface Point {
  readonly atMs: number;
  readonly value: number;
}

interface Counts {
  readonly up: readonly Point[];
  readonly connections: readonly Point[];
  readonly waiting: readonly Point[];
  readonly processes: readonly Point[];
}

export interface ShownNode extends NodeFacts {
  readonly name: string;
  readonly processes: number;
  readonly waiting: number;
}

/** What the page shows of one moment. */
interface Scene {
  readonly atMs: number;
  readonly snapshot: Snapshot;
  readonly nodes: readonly ShownNode[];
}

/** The details of these events are sentences of their own. */
const SENTENCES = new Set(['log', 'call', 'call_failed', 'cast', 'request', 'request_failed']);

/** Returns the name of an event, if it needs one, and the first line of its details. */
export function eventText([, node, event, detail]: RecordedEvent): string {
  const text = detail.split('\n', 1)[0]!.replace(/(^|, )creation \d+$/, '');
  if (!SENTENCES.has(event)) return `${event.replaceAll('_', ' ')} ${text}`;
  // The page shows the name of the node before each event.
  const [caller = ''] = text.split(' -> ', 1);
  return event !== 'log' && [node, shortName(node)].includes(caller) ? text.slice(caller.length + 1) : text;
}

const BAD = new Set([
  'nodedown',
  'crash',
  'partition',
  'hold',
  'reset',
  'half_open',
  'start_failed',
  'escape',
  'crash_point',
  'fault',
  'failed',
]);
const WARNED = new Set(['pause', 'clock_skew', 'link', 'call_failed', 'request_failed']);

export function levelOf([, , event, detail]: RecordedEvent): 'bad' | 'warn' | '' {
  if (BAD.has(event) || (event === 'log' && detail.startsWith('error'))) return 'bad';
  const isServerError = event === 'request' && /: 5\d\d$/.test(detail);
  return WARNED.has(event) || isServerError || (event === 'log' && detail.startsWith('warn')) ? 'warn' : '';
}

/** The state of the nodes and links does not show these events. */
const PROBLEMS: ReadonlyMap<string, string> = new Map([
  ['fault', 'A fault happens'],
  ['failed', 'The test has failed'],
]);

const isMinor = (event: RecordedEvent): boolean =>
  event[2] === 'connect' || (event[2] === 'log' && levelOf(event) === '');

export class Run implements Source {
  readonly recorded: RecordedRun;
  events: readonly RecordedEvent[];
  readonly lanes: readonly Lane[];
  readonly counts: Counts;
  readonly #states = new Map<string, State[]>();
  readonly #listeners = new Set<() => void>();
  #atMs: number;
  #index: number;
  #scene: Scene | undefined;

  constructor(recorded: RecordedRun) {
    this.recorded = recorded;
    this.#atMs = recorded.endMs;
    this.events = recorded.events.filter((event) => !isMinor(event));
    this.#index = this.events.length - 1;
    for (const [atMs, changes] of recorded.moments)
      for (const [key, changed] of Object.entries(changes)) {
        const states = this.#states.get(key) ?? [];
        this.#states.set(key, states);
        states.push([atMs, changed === null ? undefined : joined(key, states.at(-1)?.[1], changed)]);
      }
    this.lanes = [
      { name: 'network', spans: this.#spans('', networkCondition) },
      ...recorded.nodes.map((name) => ({
        name,
        spans: this.#spans(name, (facts) => (facts as unknown as NodeFacts).condition),
      })),
    ];
    this.counts = this.#count();
    if (recorded.failure !== undefined) this.chooseFault(recorded.failure.faults[0]);
  }

  /** Whether the list of events includes those that matter only to a person who looks for details. */
  get hasMinor(): boolean {
    return this.events === this.recorded.events;
  }

  showMinor(isShown: boolean): void {
    const chosen = this.events[this.#index];
    this.events = isShown ? this.recorded.events : this.recorded.events.filter((event) => !isMinor(event));
    if (chosen?.[0] === this.#atMs && this.events.includes(chosen)) this.choose(this.events.indexOf(chosen));
    else this.seek(this.#atMs);
  }

  get atMs(): number {
    return this.#atMs;
  }

  /** The index of the chosen event, or of the latest one at the shown moment. -1 if there is none. */
  get index(): number {
    return this.#index;
  }

  /** Shows another moment. */
  seek(atMs: number): void {
    this.#show(
      atMs,
      this.events.findLastIndex(([eventMs]) => eventMs <= atMs),
    );
  }

  /** Shows the moment of an event. Several events can have the same time. */
  choose(index: number): void {
    const event = this.events[index];
    if (event !== undefined) this.#show(event[0], index);
  }

  /** Shows the moment of a fault, or without one that of the failure. */
  chooseFault(fault: RunFailure['faults'][number] | undefined): void {
    const index = this.#indexOf(fault);
    if (index < 0) this.seek(fault?.atMs ?? this.recorded.endMs);
    else this.choose(index);
  }

  /** A random fault has other words than its event, and a harmless one has no marked event. */
  #indexOf(fault: RunFailure['faults'][number] | undefined): number {
    const { events } = this;
    if (fault === undefined) return events.findLastIndex(([, , event]) => event === 'failed');
    const exact = events.findIndex(([atMs, , , detail]) => atMs === fault.atMs && detail === fault.text);
    return exact >= 0 ? exact : events.findIndex((event) => event[0] === fault.atMs && levelOf(event) !== '');
  }

  #show(atMs: number, index: number): void {
    this.#atMs = Math.min(Math.max(atMs, 0), this.recorded.endMs);
    this.#index = index;
    this.#scene = undefined;
    for (const listener of this.#listeners) listener();
  }

  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  watch(path: string, query: Query, receive: (data: unknown, error?: string) => void): () => void {
    const answer = (): void => {
      const data = this.#answer(path, query);
      if (data === undefined)
        receive(
          undefined,
          'The process does not run at this moment, or it belongs to the node itself and was not recorded.',
        );
      else receive(data);
    };
    answer();
    return this.listen(answer);
  }

  #answer(path: string, { search = '', ...query }: Query): unknown {
    switch (path) {
      case 'processes':
        return this.#processList(search, query);
      case 'process':
        return this.#process(query);
      case 'names':
        return this.#nameList(search, query);
      case 'groups':
        return this.#groupList(search);
      case 'entities':
        return this.#entityList();
      case 'keys':
        return this.#keyList(query);
      case 'found-keys':
      case 'exact-keys':
        // The recording does not know sleeping keys. The others are in the list of processes.
        return { keys: [], hasMore: false } satisfies FoundKeys;
      default:
        return undefined;
    }
  }

  // ---- the overview

  get scene(): Scene {
    this.#scene ??= this.#makeScene();
    return this.#scene;
  }

  #makeScene(): Scene {
    const atMs = this.#atMs;
    const processes = this.#processes();
    const nodes = this.#nodes().map((node): ShownNode => {
      const own = processes.filter((process) => process.node === node.name);
      const waiting = own.reduce((sum, { mailbox }) => sum + mailbox, 0);
      return { ...node, processes: own.length, waiting };
    });
    const { faults } = (this.#at('') ?? { faults: [] }) as unknown as NetworkFacts;
    const links = linksOfRun(nodes, faults);
    const mailboxes = processes.filter(({ mailbox }) => mailbox > 0).sort((a, b) => b.mailbox - a.mailbox);
    const snapshot: Snapshot = {
      atMs,
      nodes: nodes.map(({ name, condition, processes: count, waiting }) => ({
        name,
        isErlang: false,
        processes: count,
        waiting,
        bytesPerSecond: 0,
        isSlow: condition !== 'up',
        error: condition === 'crashed' ? 'It has crashed.' : undefined,
        condition,
      })),
      links,
      linkCount: links.length,
      absent: [],
      // A simulation has no pools.
      pools: [],
      poolCount: 0,
      problems: [...this.#problemOfEvent(), ...problemsOfRun(nodes, faults, mailboxes)],
      mailboxes: mailboxes.slice(0, SHOWN_MAILBOXES),
      events: [],
    };
    return { atMs, snapshot, nodes };
  }

  #problemOfEvent(): readonly Problem[] {
    const [atMs, , event = '', text = ''] = this.events[this.#index] ?? [];
    const title = PROBLEMS.get(event);
    return title !== undefined && atMs === this.#atMs ? [{ title, text }] : [];
  }

  // ---- the lists

  #processList(search: string, { node = '', sort = '' }: Query): ProcessList {
    const listed = this.#processes().filter((process) => node === '' || process.node === node);
    const found = search === '' ? listed : [...findProcesses(listed, search)];
    const by = sort as 'mailbox' | 'memory' | 'restarts' | '';
    if (by !== '') found.sort((a, b) => (b[by] ?? 0) - (a[by] ?? 0));
    return { total: found.length, lines: linesOf(found, by === '' && search === ''), failed: [] };
  }

  /** Without a node, `pid` is the address of an entity's key. Its process may run on any node. */
  #process({ node = '', pid = '' }: Query): ProcessView | undefined {
    return this.#processes().find((process) =>
      node === ''
        ? process.actor === pid
        : process.node === node && [process.pid, process.name].includes(pid),
    );
  }

  #nameList(search: string, { global }: Query): NameList {
    const local = this.#processes().flatMap(({ name, pid, node }): NameRow[] =>
      name === undefined ? [] : [{ name, pid, node, scope: 'local' }],
    );
    return nameList([...this.#nodes().flatMap(({ names }) => names), ...local], search, global === 'true');
  }

  /**
   * Lists the members of a group as their own nodes know them. Other nodes may not know them yet, or not any
   * more.
   */
  #groupList(search: string): GroupList {
    const groups = new Map<string, GroupRow>();
    for (const { name, groups: known } of this.#nodes())
      for (const { scope, group, members } of known) {
        const key = `${scope} ${group}`;
        const own = members.filter(({ node }) => node === name);
        const others = groups.get(key)?.members ?? [];
        if (own.length > 0) groups.set(key, { scope, group, members: [...others, ...own] });
      }
    const titles = new Map(
      this.#processes().map(({ pid, node, name, actor }) => [`${pid} ${node}`, name ?? actor]),
    );
    return groupList([...groups.values()], search, ({ pid, node }) => titles.get(`${pid} ${node}`));
  }

  #entityList(): EntityList {
    return entityList(this.#nodes().map(({ name, entities }) => ({ node: name, answer: entities })));
  }

  /** Finds the keys by their processes' actors: for the key `42` of the entity `room`, that is `room/42`. */
  #keyList({ entity = '' }: Query): KeyList {
    const start = `${entity}/`;
    const keys = this.#processes()
      .filter(({ actor }) => actor.startsWith(start))
      .map(({ actor, node }) => ({ key: actor.slice(start.length), node }))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    return { keys: keys.slice(0, MAX_ROWS), hasMore: false };
  }

  // ---- the recording

  #at(key: string): Facts | undefined {
    return this.#states.get(key)?.findLast(([fromMs]) => fromMs <= this.#atMs)?.[1];
  }

  #nodes(): (NodeFacts & { readonly name: string })[] {
    return this.recorded.nodes.flatMap((name) => {
      const facts = this.#at(name);
      return facts === undefined ? [] : [{ ...(facts as unknown as NodeFacts), name }];
    });
  }

  #processes(): (ClusterProcess & ProcessView)[] {
    return [...this.#states.keys()].flatMap((key) => {
      const space = key.indexOf(' ');
      const facts = space < 0 ? undefined : this.#at(key);
      return facts === undefined
        ? []
        : [{ ...(facts as unknown as ProcessView), node: key.slice(space + 1) }];
    });
  }

  #spans(key: string, read: (facts: Facts) => Span['condition'] | undefined): readonly Span[] {
    const spans: Span[] = [];
    const states = this.#states.get(key) ?? [];
    for (const [index, [fromMs, facts]] of states.entries()) {
      const condition = facts && read(facts);
      if (condition === undefined) continue;
      const toMs = states[index + 1]?.[0] ?? this.recorded.endMs;
      const last = spans.at(-1);
      if (last?.condition === condition && last.toMs === fromMs) spans[spans.length - 1] = { ...last, toMs };
      else spans.push({ fromMs, toMs, condition });
    }
    return spans;
  }

  /** Counts once for the whole run, so that the charts need no work when the moment changes. */
  #count(): Counts {
    const counts = { up: [], connections: [], waiting: [], processes: [] } as Record<keyof Counts, Point[]>;
    const now = { up: 0, connections: 0, waiting: 0, processes: 0 };
    const facts = new Map<string, Facts | undefined>();
    const indexes = new Map<string, number>();
    const peers = new Map<string, ReadonlySet<string>>();
    /** Counts the connections that both nodes see. */
    const mutual = (name: string): number =>
      [...(peers.get(name) ?? [])].filter((peer) => peers.get(peer)?.has(name)).length;
    const add = (key: string, state: Facts | undefined, sign: number): void => {
      if (state === undefined || key === '') return;
      if (key.includes(' ')) {
        now.processes += sign;
        now.waiting += sign * (state.mailbox as number);
      } else if (state.condition === 'up') {
        now.up += sign;
        if (sign < 0) now.connections -= mutual(key);
        peers.set(key, new Set(sign > 0 ? (state.peers as readonly string[]) : []));
        if (sign > 0) now.connections += mutual(key);
      }
    };
    for (const [atMs, changes] of this.recorded.moments) {
      for (const key of Object.keys(changes)) {
        const index = indexes.get(key) ?? 0;
        indexes.set(key, index + 1);
        const next = this.#states.get(key)![index]![1];
        add(key, facts.get(key), -1);
        add(key, next, 1);
        facts.set(key, next);
      }
      for (const name of Object.keys(now) as (keyof Counts)[]) {
        const points = counts[name];
        const before = points.at(-1);
        const value = now[name];
        if (before?.value === value) continue;
        // A number changes at once, so its line has a step and no slope.
        if (before !== undefined) points.push({ atMs, value: before.value });
        points.push({ atMs, value });
      }
    }
    for (const points of Object.values(counts)) {
      const last = points.at(-1);
      if (last !== undefined) points.push({ atMs: this.recorded.endMs, value: last.value });
    }
    return {
      up: thinned(counts.up),
      connections: thinned(counts.connections),
      waiting: thinned(counts.waiting),
      processes: thinned(counts.processes),
    };
  }
}

function joined(key: string, before: Facts | undefined, changed: Facts): Facts {
  const usual: object = key === '' ? {} : key.includes(' ') ? USUAL_PROCESS : USUAL_NODE;
  const facts: Record<string, unknown> = { ...(before ?? usual) };
  for (const [name, value] of Object.entries(changed)) facts[name] = value ?? undefined;
  return facts;
}

function networkCondition(facts: Facts): Span['condition'] | undefined {
  const { faults } = facts as unknown as NetworkFacts;
  return (['cut', 'held', 'changed'] as const).find((kind) => faults.some((fault) => fault.kind === kind));
}

/** Keeps the highest point of each period. */
function thinned(points: readonly Point[]): readonly Point[] {
  if (points.length <= POINTS) return points;
  const size = Math.ceil(points.length / POINTS);
  return Array.from({ length: Math.ceil(points.length / size) }, (_, index) =>
    points.slice(index * size, (index + 1) * size).reduce((a, b) => (b.value > a.value ? b : a)),
  );
}
