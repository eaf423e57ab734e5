/**
 * Records how the nodes of a simulation change, for its report. It reads their memory between two callbacks
 * of the clock, and uses no messages, no timers and no random numbers. So a run with the recorder has the
 * same events as one without it.
 */
import { globalNames, groups, type NodeView } from '../../core/erlang/beamish.ts';
import { processDetails, shortPid } from '../../core/erlang/process-list.ts';
import { messageOf } from '../../core/errors.ts';
import { isOfProgram, type Process } from '../../core/process/index.ts';
import { viewOf } from '../../core/runtime/view.ts';
import { cut } from '../../core/term/print.ts';
import type { EntitiesSnapshot } from '../../index.ts';
import { type Node, runtimeOf } from '../../node.ts';
import {
  type Facts,
  type Moment,
  type NetworkFacts,
  type NodeCondition,
  type NodeFacts,
  type RecordedRun,
  USUAL_NODE,
  USUAL_PROCESS,
} from '../../tools/admin/dashboard/recorded-run.ts';
import type { ProcessDetails } from '../../tools/inspect/index.ts';
import type { Member } from './member.ts';
import type { SimNetwork } from './network.ts';
import type { TimelineEvent } from './timeline.ts';
import { EPOCH_MS } from './virtual-clock.ts';

/**
 * The pause between two looks at all processes, in callbacks of the clock. It grows by one with every
 * `LONGER_EVERY` callbacks, up to `LONGEST_PAUSE`, so that a short test is recorded in detail.
 */
const FIRST_PAUSE = 8;
const LONGEST_PAUSE = 100;
const LONGER_EVERY = 256;
/**
 * Added to the pause for each process that was read. Reading a process takes as long as half a callback, so
 * recording needs only a few percent of the time, however large the cluster is.
 */
const PAUSE_PER_PROCESS = 6;
/** Added for each process, because the recorder looks whether it has changed. */
const PAUSE_PER_LOOK = 0.05;
/** Added for each connection. */
const PAUSE_PER_PEER = 0.2;
/** Longer states are cut. Reading this many characters takes as long as reading one more process. */
const CHARACTERS = 1_000;
const MAX_NODES = 100;
/**
 * If the recording has more changed properties of nodes and processes, every two moments of its older half
 * become one.
 */
const MAX_CHANGES = 40_000;

interface SeenProcess {
  readonly key: string;
  mailbox: number;
  state: Process['state'];
}

/** What the recorder last saw of a running node. */
interface SeenNode {
  readonly node: Node;
  readonly view: NodeView;
  work: number;
  /** Undefined for the processes of Beamish itself, which are not recorded. */
  readonly processes: Map<Process, SeenProcess | undefined>;
}

export class Recorder {
  #isOn: boolean;
  readonly #members: ReadonlyMap<string, Member>;
  readonly #network: SimNetwork;
  readonly #seen = new Map<string, SeenNode>();
  readonly #known = new Map<string, Facts>();
  #moments: Moment[] = [];
  #changes = 0;
  #version = -1;
  /** When to read the network and the processes again, as a number of callbacks. */
  #networkAt = 0;
  #processesAt = 0;
  #end: { readonly atMs: number; readonly event: TimelineEvent | undefined } | undefined;

  /** @param isOn - if false, the report has only the events */
  constructor(members: ReadonlyMap<string, Member>, network: SimNetwork, isOn: boolean) {
    this.#isOn = isOn;
    this.#members = members;
    this.#network = network;
  }

  /** Call it after each callback of the clock. Most calls only compare a few numbers. */
  look(): void {
    const { version, clock } = this.#network;
    const { fired } = clock;
    if (version !== this.#version && fired >= this.#networkAt) this.#readNetwork();
    if (fired >= this.#processesAt) this.#readProcesses();
  }

  /** Records the present state, then stops, so that a test's end does not look like the end of all nodes. */
  end(): void {
    if (this.#end !== undefined) return;
    this.#readAll();
    this.#end = { atMs: this.#network.clock.nowMs(), event: this.#network.timeline.events.at(-1) };
    this.#seen.clear();
    this.#known.clear();
  }

  /** Returns the recording so far. */
  take(): Pick<RecordedRun, 'endMs' | 'isPartial' | 'moments'> & {
    readonly events: readonly TimelineEvent[];
  } {
    const { timeline, clock } = this.#network;
    if (this.#end === undefined) this.#readAll();
    const { atMs, event } = this.#end ?? { atMs: clock.nowMs(), event: timeline.events.at(-1) };
    const last = event === undefined ? -1 : timeline.events.lastIndexOf(event);
    return {
      endMs: atMs,
      isPartial: !this.#isOn,
      events: timeline.events.slice(0, last + 1),
      moments: this.#moments,
    };
  }

  #readAll(): void {
    this.#readNetwork();
    this.#readProcesses();
  }

  #readNetwork(): void {
    const { version, clock } = this.#network;
    this.#version = version;
    if (this.#isOver) return;
    let peerCount = 0;
    for (const [name, member] of this.#members) {
      const { node } = member;
      const seen = this.#seen.get(name);
      if (seen !== undefined && seen.node !== node) this.#forget(name, seen);
      const peers = node === undefined ? [] : Array.from(runtimeOf(node).connections.all(), nameOfPeer);
      peerCount += peers.length;
      const isProgram = node === undefined && member.state === 'up';
      const facts = { condition: conditionOf(member), isProgram, peers } satisfies Partial<NodeFacts>;
      this.#set(name, facts, USUAL_NODE);
    }
    this.#set('', { faults: this.#network.faults() } satisfies NetworkFacts, { faults: [] });
    this.#networkAt = clock.fired + peerCount * PAUSE_PER_PEER;
  }

  /** Whether there is nothing more to record. */
  get #isOver(): boolean {
    if (this.#members.size > MAX_NODES) {
      this.#isOn = false;
      this.#moments = [];
    }
    if (this.#isOn && this.#end === undefined) return false;
    this.#networkAt = this.#processesAt = Number.POSITIVE_INFINITY;
    return true;
  }

  /** The node has ended, and its processes with it. */
  #forget(name: string, { processes }: SeenNode): void {
    for (const process of processes.values()) if (process !== undefined) this.#ended(process.key);
    this.#seen.delete(name);
    this.#set(name, { names: [], groups: [], entities: USUAL_NODE.entities }, USUAL_NODE);
  }

  #readProcesses(): void {
    if (this.#isOver) return;
    let pause = 0;
    for (const { node } of this.#members.values()) if (node !== undefined) pause += this.#readNode(node);
    const { fired } = this.#network.clock;
    this.#processesAt = fired + Math.min(FIRST_PAUSE + fired / LONGER_EVERY, LONGEST_PAUSE) + pause;
  }

  /** Returns for how many callbacks to pause. */
  #readNode(node: Node): number {
    const { name } = node;
    const runtime = runtimeOf(node);
    const { processes: system, entities } = runtime;
    const seen = this.#seen.get(name) ?? {
      node,
      view: viewOf(runtime),
      work: -1,
      processes: new Map(),
    };
    this.#seen.set(name, seen);
    const { work } = system.scheduler;
    const hasWorked = work !== seen.work;
    seen.work = work;
    let read = 0;
    if (hasWorked) {
      const known = { names: globalNames(seen.view), groups: groups(seen.view) };
      this.#set(name, { ...known, entities: entitiesOf(entities.view) }, USUAL_NODE);
      read += (known.names.length + known.groups.reduce((sum, { members }) => sum + members.length, 0)) / 10;
    }
    const all = system.all();
    for (const process of all) {
      const { state } = process;
      const mailbox = process.mailbox?.length ?? 0;
      let known = seen.processes.get(process);
      if (known === undefined) {
        if (seen.processes.has(process)) continue;
        if (isOfProgram(process)) known = { key: `${shortPid(process.pid)} ${name}`, mailbox, state };
        seen.processes.set(process, known);
        if (known === undefined) continue;
      } else if (!hasWorked && known.mailbox === mailbox && known.state === state) continue;
      known.mailbox = mailbox;
      known.state = state;
      read += this.#readProcess(known.key, process);
    }
    if (seen.processes.size > all.length)
      for (const [process, known] of seen.processes)
        if (!process.alive) {
          seen.processes.delete(process);
          if (known !== undefined) this.#ended(known.key);
        }
    return read * PAUSE_PER_PROCESS + all.length * PAUSE_PER_LOOK;
  }

  #readProcess(key: string, process: Process): number {
    let details: ProcessDetails;
    try {
      details = processDetails(process.system, shortPid(process.pid)) as ProcessDetails;
    } catch (error) {
      // The text of a message or a state comes from the code of the user, which may throw.
      this.#set(key, { state: `cannot be read: ${messageOf(error)}` }, USUAL_PROCESS);
      return 1;
    }
    const { state, machine, messages } = details;
    const start = (text: string): string => cut(text, CHARACTERS);
    const facts: Partial<ProcessDetails> = {
      ...details,
      state: state && start(state),
      machine: machine && { ...machine, context: start(machine.context) },
      // The page cannot call a recorded process, or follow its messages.
      methods: undefined,
      isOfProgram: false,
    };
    this.#set(key, facts, USUAL_PROCESS);
    const texts = [state, machine?.context, ...messages].join('');
    return 1 + texts.length / CHARACTERS;
  }

  #ended(key: string): void {
    this.#known.delete(key);
    this.#changesNow()[key] = null;
    this.#changes += 1;
  }

  #set(key: string, facts: Facts, usual: object): void {
    const known = this.#known.get(key) ?? (usual as Facts);
    const changed: Record<string, unknown> = {};
    let count = 0;
    for (const name of Object.keys(facts)) {
      if (isSame(known[name], facts[name])) continue;
      // JSON has no `undefined`.
      changed[name] = facts[name] ?? null;
      count += 1;
    }
    if (count === 0) return;
    this.#known.set(key, { ...known, ...facts });
    const changes = this.#changesNow();
    changes[key] = { ...changes[key], ...changed };
    this.#changes += count;
  }

  #changesNow(): Record<string, Facts | null> {
    const nowMs = this.#network.clock.nowMs();
    const last = this.#moments.at(-1);
    if (last?.[0] === nowMs) return last[1] as Record<string, Facts | null>;
    if (this.#changes > MAX_CHANGES) this.#thinOut();
    const changes = {};
    this.#moments.push([nowMs, changes]);
    return changes;
  }

  /** Joins every two moments of the older half. */
  #thinOut(): void {
    const half = this.#moments.length >> 1;
    const older: Moment[] = [];
    for (let at = 0; at < half; at += 2) {
      const first = this.#moments[at]!;
      const second = this.#moments[at + 1]!;
      const joined: Record<string, Facts | null> = { ...first[1] };
      for (const [key, facts] of Object.entries(second[1]))
        joined[key] = facts && { ...joined[key], ...facts };
      older.push([second[0], joined]);
    }
    this.#moments = [...older, ...this.#moments.slice(older.length * 2)];
    this.#changes = 0;
    for (const [, changes] of this.#moments)
      for (const facts of Object.values(changes))
        this.#changes += facts === null ? 1 : Object.keys(facts).length;
  }
}

/** How many moves of keys to a node each moment has. The moments before it have the earlier moves. */
const KEPT_MOVES = 10;

function entitiesOf(view: { snapshot(): EntitiesSnapshot }): EntitiesSnapshot {
  const { moves, ...rest } = view.snapshot();
  const sinceStart = moves.slice(-KEPT_MOVES).map((move) => ({ ...move, atMs: move.atMs - EPOCH_MS }));
  return { ...rest, moves: sinceStart };
}

/** The program may also stop a node with `node.stop()`, which the simulation does not notice. */
function conditionOf({ node, condition }: Member): NodeCondition {
  if (node === undefined || condition !== 'up') return condition;
  const { stopping, count } = runtimeOf(node).processes;
  return stopping ? (count === 0 ? 'down' : 'stopping') : 'up';
}

const nameOfPeer = ({ peerName }: { readonly peerName: string }): string => peerName;

/** Compares plain data. */
function isSame(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null)
    return (a ?? null) === (b ?? null);
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => isSame((a as Facts)[key], (b as Facts)[key]));
}
