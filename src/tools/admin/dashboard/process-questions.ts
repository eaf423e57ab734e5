/** Answers what the page asks about nodes and their processes, names and groups. */
import { type ClusterProcess, processesOf, SORTS } from '../../inspect/cluster.ts';
import type { GroupRow, Inspector, NameRow, Place } from '../../inspect/index.ts';
import { limitersOn } from '../../inspect/limiters.ts';
import { withoutBrackets } from '../../inspect/pid-text.ts';
import { callList } from './calls.ts';
import type { ClusterWatch } from './cluster-watch.ts';
import { elixirText } from './elixir-text.ts';
import type { EntityQuestions } from './entity-questions.ts';
import { groupList, MAX_ROWS, nameList, SHOWN_MEMBERS } from './lists.ts';
import type {
  FoundKey,
  GroupList,
  MeasuredCalls,
  NameList,
  ProcessList,
  ProcessView,
  RecordView,
} from './messages.ts';
import { findProcesses, linesOf } from './process-lines.ts';

/** To search processes or to make a tree of them, we read at most this many of each node. */
const MAX_PROCESSES = 20_000;
/**
 * The dashboard itself starts these processes: an `rpc` for each question, and two `messageTrace` to follow
 * the messages of a process.
 */
const OWN_ACTORS = ['rpc', 'messageTrace'];

interface Parts {
  readonly inspector: Inspector;
  readonly watch: ClusterWatch;
  readonly entities: EntityQuestions;
  /** A node of the cluster. */
  readonly peer: string;
  /** Whether the page can change the cluster. */
  readonly write: boolean;
}

export const processQuestions = (o: Parts): Record<string, (query: URLSearchParams) => Promise<unknown>> => ({
  processes: (query) => processes(o, query),
  process: (query) => processView(o, query),
  methods: () => methods(o),
  names: (query) => names(o, query),
  groups: (query) => groups(o, query),
  record: (query) => record(o, query.get('node') ?? ''),
});

async function processes(o: Parts, query: URLSearchParams): Promise<ProcessList> {
  const sort = SORTS.find((known) => known === query.get('sort'));
  const search = query.get('search') ?? '';
  const node = query.get('node') ?? '';
  const nodes = node === '' ? [...(await o.watch.members())].sort() : [node];
  const needsAll = sort === undefined || search !== '';
  const all = query.get('all') === 'true';
  const { total, rows, failed } = await processesOf(o.inspector, nodes, {
    all,
    sort,
    limit: needsAll ? MAX_PROCESSES : MAX_ROWS,
    search: withoutBrackets(search).toLowerCase(),
  });
  const lasting = all ? rows : rows.filter(({ actor }) => !OWN_ACTORS.includes(actor));
  // In a very large cluster, the process of a key may not be among those that we have read.
  const keys = search !== '' && rows.length < total ? await runningKeys(o, search, nodes) : [];
  const others = keys.filter((one) => !lasting.some(({ pid, node }) => pid === one.pid && node === one.node));
  const found = search === '' ? lasting : findProcesses([...others, ...lasting], search);
  return {
    total: search === '' ? total - (rows.length - lasting.length) : found.length,
    lines: linesOf(found, sort === undefined && search === ''),
    failed,
  };
}

async function runningKeys(
  o: Parts,
  search: string,
  nodes: readonly string[],
): Promise<readonly ClusterProcess[]> {
  const { keys } = await o.entities.exact(search);
  const asked = keys.map(async ({ entity, key, node = '', isRunning }) =>
    isRunning && nodes.includes(node)
      ? [{ ...(await o.inspector.process(node, `${entity}/${key}`)), node }]
      : [],
  );
  // A process may have ended in the meantime.
  const answers = await Promise.allSettled(asked);
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
}

/** Without a node, `pid` is a key's address, such as `room/42`. Its process may run on any node or none. */
async function processView(o: Parts, query: URLSearchParams): Promise<ProcessView> {
  const pid = query.get('pid') ?? '';
  let node = query.get('node') ?? '';
  if (node === '') {
    const place = await o.entities.locate(pid);
    if (!place.isRunning)
      return sleeping(pid, place, o.write ? await o.entities.methods(place.entity).catch(() => []) : []);
    node = place.node!;
  }
  const { inspector } = o;
  const found = await inspector.process(node, pid);
  const language = inspector.isElixir(node) ? 'Elixir' : inspector.isErlang(node) ? 'Erlang' : 'JavaScript';
  const text = (value: string): string => (language === 'Elixir' ? elixirText(value) : value);
  const here = found.isKey ? await limitersOn(inspector, node, found.actor, 1).catch(() => {}) : undefined;
  return {
    ...found,
    node,
    language,
    limiter: here?.loads[0],
    state: found.state && text(found.state),
    // The other processes belong to Beamish, Erlang or Elixir itself. Their messages may contain secrets,
    // such as the cookie.
    messages: found.isOfProgram ? found.messages.map(text) : [],
    handling: found.isOfProgram ? found.handling && text(found.handling) : undefined,
  };
}

async function record(o: Parts, node: string): Promise<RecordView> {
  return { record: o.watch.recordOf(node) ?? (await o.inspector.record(node)) };
}

async function methods(o: Parts): Promise<MeasuredCalls> {
  const nodes = await o.watch.members();
  const failed: string[] = [];
  const answers = await Promise.all(
    nodes.map((node) => o.inspector.methods(node).catch(() => void failed.push(node))),
  );
  return {
    ...callList(answers.filter((answer) => answer !== undefined)),
    failed: failed.sort(),
  };
}

async function names(o: Parts, query: URLSearchParams): Promise<NameList> {
  const all = query.get('all') === 'true';
  const nodes = await o.watch.members();
  const answers = await Promise.allSettled(
    nodes.map((node) => o.inspector.ask<NameRow[]>(node, 'names', all)),
  );
  const rows = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
  return nameList(rows, query.get('search') ?? '', query.get('global') === 'true');
}

async function groups(o: Parts, query: URLSearchParams): Promise<GroupList> {
  const search = query.get('search') ?? '';
  const members = await o.watch.members();
  const peer = members.includes(o.peer) ? o.peer : members[0]!;
  const groups = await o.inspector.ask<GroupRow[]>(peer, 'groups');
  // Without a search, the page shows only some members of each group, so it needs only their names.
  const named = groups.flatMap(({ members }) => (search === '' ? members.slice(0, SHOWN_MEMBERS) : members));
  const titles = await titlesOf(o, named.slice(0, MAX_PROCESSES));
  return groupList(groups, search, ({ pid, node }) => titles.get(`${pid} ${node}`));
}

/** Asks each node for the names of its processes. If a node does not answer, the list has only pids. */
async function titlesOf(
  o: Parts,
  places: readonly Place[],
): Promise<ReadonlyMap<string, string | undefined>> {
  const pids = new Map<string, Set<string>>();
  for (const { node, pid } of places) pids.set(node, (pids.get(node) ?? new Set()).add(pid));
  const titles = new Map<string, string | undefined>();
  const ask = async ([node, pids]: [string, ReadonlySet<string>]): Promise<void> => {
    const asked = [...pids];
    const found = await o.inspector.ask<(string | undefined)[]>(node, 'titles', asked);
    for (const [index, pid] of asked.entries()) titles.set(`${pid} ${node}`, found[index]);
  };
  await Promise.allSettled([...pids].map(ask));
  return titles;
}

const sleeping = (address: string, { node, problem }: FoundKey, methods: readonly string[]): ProcessView => ({
  pid: '',
  name: undefined,
  actor: address,
  status: 'asleep',
  mailbox: 0,
  memory: 0,
  restarts: 0,
  parent: undefined,
  trapExit: false,
  links: [],
  monitors: [],
  monitoredBy: [],
  messages: [],
  state: undefined,
  methods,
  node: node ?? '',
  language: 'JavaScript',
  isOfProgram: true,
  asleep:
    problem === undefined
      ? `It is inactive. The next message starts its process on ${node}.`
      : `It does not run: ${problem}.`,
});
