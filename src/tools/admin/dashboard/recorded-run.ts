/**
 * A recorded simulation, as its report contains it. `src/testing/simulation/recorder.ts` writes it, and the
 * page of the dashboard shows it.
 */
import type { EntitiesSnapshot } from '../../../index.ts';
import type { GroupRow, NameRow, ProcessDetails } from '../../inspect/index.ts';

export interface RecordedRun {
  readonly seed: number;
  /** The command or the call that runs the simulation again. */
  readonly replay: string;
  /** Virtual milliseconds from the start of the simulation to the end of the recording. */
  readonly endMs: number;
  /** All nodes, in the order of their first start. */
  readonly nodes: readonly string[];
  /** Whether there are only events, because the option `record` is false or the cluster is too large. */
  readonly isPartial: boolean;
  readonly events: readonly RecordedEvent[];
  readonly moments: readonly Moment[];
  readonly failure?: RunFailure | undefined;
}

/** Why a test has failed. The report begins with it. */
export interface RunFailure {
  /** The whole message, with its hint. */
  readonly message: string;
  /** What has caused the failure, in the order of time. Empty if the run fails without any fault. */
  readonly faults: readonly { readonly atMs: number; readonly text: string }[];
}

/** `node` is the name of a node, or `network`. */
export type RecordedEvent = readonly [atMs: number, node: string, event: string, detail: string];

/**
 * What has changed since the previous moment. A key is `""` for the network, the name of a node, or the pid
 * and the node of a process: `0.12.0 a@a.sim`. The value has the properties that have changed, or is null if
 * the process has ended.
 */
export type Moment = readonly [atMs: number, changes: Readonly<Record<string, Facts | null>>];

export type Facts = Readonly<Record<string, unknown>>;

export interface NetworkFacts {
  readonly faults: readonly LinkFault[];
}

/**
 * One direction between two nodes. `cut`: nothing arrives. `held`: everything arrives later. `changed`: the
 * settings differ from those of the simulated network.
 */
export interface LinkFault {
  readonly from: string;
  readonly to: string;
  readonly kind: 'cut' | 'held' | 'changed';
  /** The changed settings: `latencyMs 500, loss 0.1`. */
  readonly settings?: string;
}

export type NodeCondition = 'starting' | 'up' | 'paused' | 'stopping' | 'down' | 'crashed';

export interface NodeFacts {
  readonly condition: NodeCondition;
  /** Whether this is an ordinary program, which has not started a node. */
  readonly isProgram: boolean;
  /** The nodes that this node sees as connected. */
  readonly peers: readonly string[];
  /** The global names that this node knows. */
  readonly names: readonly NameRow[];
  readonly groups: readonly GroupRow[];
  readonly entities: EntitiesSnapshot;
}

/** Most processes have these values. The report contains only values that differ from them. */
export const USUAL_PROCESS: Omit<ProcessDetails, 'pid' | 'actor' | 'name' | 'parent' | 'state' | 'memory'> = {
  status: 'waiting',
  mailbox: 0,
  restarts: 0,
  trapExit: false,
  links: [],
  monitors: [],
  monitoredBy: [],
  messages: [],
  isOfProgram: false,
};

export const USUAL_NODE: NodeFacts = {
  condition: 'starting',
  isProgram: false,
  peers: [],
  names: [],
  groups: [],
  entities: { coordinator: undefined, hosted: {}, moves: [] },
};
