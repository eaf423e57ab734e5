import {
  type CallEvent,
  type ClusterEvent,
  MEMBER_NAMES,
  type MemberName,
  memberOf,
  nodeName,
  type ProviderEvent,
  type ResultEvent,
  type SpawnEvent,
  type StepEvent,
} from './events.ts';

export interface ClusterState {
  readonly members: Readonly<Record<MemberName, Member>>;
  /** The latest successful calls, newest last. */
  readonly calls: readonly Call[];
  readonly log: readonly LogLine[];
  readonly steps: readonly StepEvent[];
  /** All requests that the provider has got. */
  readonly requests: readonly ProviderEvent[];
  readonly spawned: SpawnEvent | undefined;
  readonly isPaid: boolean;
  readonly result: ResultEvent | undefined;
}

export interface Member {
  readonly status: 'down' | 'starting' | 'up';
  readonly osPid: number | undefined;
  readonly isBalanced: boolean;
  /** Full names of the connected nodes. */
  readonly peers: readonly string[];
  /** When the member was killed. Undefined once it has started again. */
  readonly killedAtMs: number | undefined;
}

export interface Call extends CallEvent {
  readonly atMs: number;
}

export interface LogLine {
  readonly atMs: number;
  readonly tone: 'plain' | 'good' | 'bad' | 'dim';
  readonly text: string;
}

const MAX_LINES = 200;

const ABSENT: Member = {
  status: 'down',
  osPid: undefined,
  isBalanced: false,
  peers: [],
  killedAtMs: undefined,
};

export const INITIAL_STATE: ClusterState = {
  members: { ada: ABSENT, ben: ABSENT, cyd: ABSENT },
  calls: [],
  log: [],
  steps: [],
  requests: [],
  spawned: undefined,
  isPaid: false,
  result: undefined,
};

export function reduce(state: ClusterState, event: ClusterEvent, atMs: number): ClusterState {
  switch (event.type) {
    case 'starting':
      return logged(
        withMember(state, event.node, { ...ABSENT, status: 'starting', osPid: event.osPid }),
        atMs,
        'dim',
        `${event.node} starts as process ${event.osPid}`,
      );
    case 'up':
      return withMember(state, event.node, { status: 'up' });
    case 'balanced':
      return withMember(state, event.node, { isBalanced: true });
    case 'killed':
      return withMember(state, event.node, { killedAtMs: atMs });
    case 'ended': {
      const { killedAtMs } = state.members[event.node];
      const next = withMember(state, event.node, { ...ABSENT, killedAtMs });
      if (event.how === 'exit code 0') return next;
      return logged(next, atMs, 'bad', `${event.node} has ended (${event.how})`);
    }
    case 'nodeup':
      return nodeUp(state, event.node, event.peer, atMs);
    case 'nodedown':
      return nodeDown(state, event.node, event.peer, event.reason, atMs);
    case 'called':
      return called(state, event, atMs);
    case 'request':
      return logged({ ...state, requests: [...state.requests, event] }, atMs, 'plain', requestText(event));
    case 'spawned':
      return { ...state, spawned: event };
    case 'paid':
      return { ...state, isPaid: true };
    case 'result':
      return { ...state, result: event };
    case 'greeted':
      return logged(state, atMs, 'good', `another node greets ${event.node}: ${event.text}`);
    case 'output':
      // The nodes warn of the loss that this program has caused, and reports in its own words.
      if (MEMBER_NAMES.some((name) => isKilled(state, name) && event.text.includes(nodeName(name))))
        return state;
      return logged(state, atMs, 'dim', `${event.node}: ${event.text}`);
    case 'note':
      return logged(state, atMs, 'plain', event.text);
    case 'step':
      return { ...state, steps: [...state.steps.slice(0, event.index), event] };
    default:
      return event satisfies never;
  }
}

export function upMembers(state: ClusterState): MemberName[] {
  return MEMBER_NAMES.filter((name) => state.members[name].status === 'up');
}

export function isKilled(state: ClusterState, name: MemberName): boolean {
  return state.members[name].killedAtMs !== undefined;
}

/** The full names of the nodes that have joined from another terminal. */
export function visitors(state: ClusterState): string[] {
  const peers = MEMBER_NAMES.flatMap((name) => state.members[name].peers);
  return [...new Set(peers.filter((peer) => memberOf(peer) === undefined))];
}

/** Whether both members have reported their connection. */
export function linked(state: ClusterState, a: MemberName, b: MemberName): boolean {
  return state.members[a].peers.includes(nodeName(b)) && state.members[b].peers.includes(nodeName(a));
}

export const PAIRS: readonly (readonly [MemberName, MemberName])[] = MEMBER_NAMES.flatMap((a, i) =>
  MEMBER_NAMES.slice(i + 1).map((b) => [a, b] as const),
);

export function latestCall(state: ClusterState, a: MemberName, b: MemberName): Call | undefined {
  return state.calls.findLast(({ node, to }) => (node === a && to === b) || (node === b && to === a));
}

function requestText({ node, action, outcome }: ProviderEvent): string {
  const answer = { done: 'done', repeated: 'done before' }[outcome];
  return `${node} asks the provider to ${action}: ${answer}`;
}

function nodeUp(state: ClusterState, node: MemberName, peer: string, atMs: number): ClusterState {
  const { peers } = state.members[node];
  const next = withMember(state, node, { peers: [...peers.filter((p) => p !== peer), peer] });
  const other = memberOf(peer);
  if (other === undefined) return logged(next, atMs, 'good', `${peer} has connected to ${node}`);
  // Both members report each connection. The second report makes the log line.
  return linked(next, node, other) ? logged(next, atMs, 'good', `${other} and ${node} are connected`) : next;
}

function nodeDown(
  state: ClusterState,
  node: MemberName,
  peer: string,
  reason: string,
  atMs: number,
): ClusterState {
  const { peers } = state.members[node];
  const next = withMember(state, node, { peers: peers.filter((p) => p !== peer) });
  if (reason === 'stopping') return next;
  const other = memberOf(peer);
  const killedAtMs = other === undefined ? undefined : state.members[other].killedAtMs;
  const why = killedAtMs === undefined ? `(${reason})` : `${Math.round(atMs - killedAtMs)} ms after the kill`;
  return logged(next, atMs, 'plain', `${node} notices that ${other ?? peer} is gone ${why}`);
}

/** The calls that members make by themselves are not logged. */
function called(state: ClusterState, event: CallEvent, atMs: number): ClusterState {
  const { node, to, text, reply, ok, id } = event;
  const next = ok ? { ...state, calls: [...state.calls, { ...event, atMs }].slice(-MAX_LINES) } : state;
  if (id === undefined) return next;
  const result = ok ? `⇒ "${reply}"` : `failed: ${reply}`;
  return logged(next, atMs, ok ? 'plain' : 'bad', `${node} → ${to}: "${text}" ${result}`);
}

function withMember(state: ClusterState, name: MemberName, change: Partial<Member>): ClusterState {
  return { ...state, members: { ...state.members, [name]: { ...state.members[name], ...change } } };
}

function logged(state: ClusterState, atMs: number, tone: LogLine['tone'], text: string): ClusterState {
  return { ...state, log: [...state.log, { atMs, tone, text }].slice(-MAX_LINES) };
}
