/** The rows of RESULTS.md. A row without a goal is here because the README or the manual cites it, or to set a rival beside a goal. */
import * as remote from './remote.ts';
import * as workloads from './workloads.ts';

export interface Row {
  /** For `--only`, and for results.json. */
  readonly id: string;
  readonly what: string;
  readonly workload: workloads.Workload;
  /** Which of the workload's readings the row shows. */
  readonly reading: string;
  /** More is better if the unit ends with `/s`. Otherwise less is better. */
  readonly unit: string;
  /** The label of our system in the workload. */
  readonly ours: string;
  /** The ratio is to the best of these systems. */
  readonly rivals: readonly string[];
  /** Limits the ratio or, without rivals, the reading. */
  readonly goal?: number;
}

type Details = Partial<Pick<Row, 'ours' | 'rivals' | 'goal'>>;

/** Returns a function that makes rows for one reading. */
const rowsOf =
  (workload: workloads.Workload, reading: string, unit: string) =>
  (id: string, what: string, details: Details = {}): Row => ({
    id,
    what,
    workload,
    reading,
    unit,
    ours: 'Beamish',
    rivals: [],
    ...details,
  });

const { BULK_JOBS, CALLS, ELIXIR, HTTP, JOBS, MEMORY, START, STATEMENTS, WORKFLOWS } = workloads;
const PEERS = ['rivetkit', 'workerd', 'Restate', 'DBOS'];
const SQL_QUEUES = ['pg-boss', 'Graphile Worker'];
const UPSERT = ['one upsert per call'];
const RELEASE = ['0.2.0'];

const oneKey = rowsOf(HTTP, 'oneKey', 'calls/s');
const manyKeys = rowsOf(HTTP, 'manyKeys', 'calls/s');
const jobs = rowsOf(JOBS, 'perSecond', 'jobs/s');
const silentDeath = rowsOf(workloads.SILENT_DEATH, 'seconds', 's');
const idleBytes = rowsOf(workloads.IDLE_BYTES, 'bytes', 'bytes');
const statements = (id: string, what: string, goal: number): Row =>
  rowsOf(STATEMENTS, id, 'statements')(`${id}-statements`, `Writing statements in PostgreSQL per ${what}`, {
    goal,
  });
const transfers = (kind: string): Row =>
  rowsOf(workloads.TRANSFERS, 'perSecond', 'transfers/s')(
    `transfers-${kind}`,
    `Transfers by outbox between 1,000 keys, \`${kind}()\``,
    { ours: `${kind}()`, rivals: [`0.3.0, ${kind}()`], goal: 0.9 },
  );
const heap = (id: string, what: string): Row => rowsOf(MEMORY, id, 'bytes')(`${id}-heap`, `Heap of ${what}`);

const besideErlang = (goal?: number): Details => ({
  rivals: ['Erlang'],
  ...(goal !== undefined && { goal }),
});
const echoes = (workload: workloads.Workload, id: string, what: string, one: number, many: number): Row[] => [
  rowsOf(workload, 'one', 'calls/s')(`${id}-one`, `Remote calls with ${what}, one caller`, besideErlang(one)),
  rowsOf(workload, 'many', 'calls/s')(
    `${id}-many`,
    `Remote calls with ${what}, 64 callers`,
    besideErlang(many),
  ),
];
const spawns = (reading: string, what: string, goal: number): Row =>
  rowsOf(remote.SPAWNS, reading, 'spawns/s')(
    `spawn-${reading}`,
    `Remote spawns of an actor that ${what}, 64 callers`,
    besideErlang(goal),
  );
const acrossNetwork = (reading: string, what: string): Row =>
  rowsOf(remote.NETWORK, reading, 'calls/s')(
    `network-${reading}`,
    `Calls with ${what} across a network, 64 callers; only Beamish encrypts`,
    besideErlang(),
  );
const smallCalls = rowsOf(remote.SMALL, 'many', 'calls/s');

/** A call compares the whole state. The rest is flat. */
const GROWTH_GOALS: Readonly<Record<string, number>> = { record: 15, array: 10 };
const growth = ([reading, what]: readonly [string, string]): Row =>
  rowsOf(workloads.GROWTH, reading, 'times')(
    `growth-${reading.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)}`,
    `Growth of ${what}`,
    { goal: GROWTH_GOALS[reading] ?? 2 },
  );

export const ROWS: readonly Row[] = [
  rowsOf(workloads.PAGE, 'ms', 'ms')(
    'page-latency',
    'Latency of an unrelated page beside `local()`, with 10 ms added to each sync',
    { rivals: ['no added delay'], goal: 1.5 },
  ),
  rowsOf(CALLS, 'alone', 'calls/s')('lone-call', 'Durable calls, one caller, `postgres()`', {
    rivals: UPSERT,
    goal: 0.6,
  }),
  manyKeys('http-batched', 'Durable calls over HTTP, 1,000 keys, `postgres()`', {
    ours: 'postgres()',
    rivals: ['batched SQL'],
    goal: 0.8,
  }),
  oneKey('http-local-one', 'Durable calls over HTTP, one key, `local()`', {
    ours: 'local()',
    rivals: PEERS,
    goal: 3,
  }),
  manyKeys('http-local-many', 'Durable calls over HTTP, 1,000 keys, `local()`', {
    ours: 'local()',
    rivals: PEERS,
    goal: 6,
  }),
  rowsOf(WORKFLOWS, 'perSecond', 'workflows/s')('workflows', 'Workflows of five steps, 64 at a time', {
    rivals: ['Restate', 'DBOS'],
    goal: 4.5,
  }),
  rowsOf(WORKFLOWS, 'loneMs', 'ms')('lone-workflow', 'Latency of a lone workflow of five steps', {
    rivals: ['DBOS'],
    goal: 0.8,
  }),
  jobs('jobs', 'Jobs added one by one, `perNode: 10`', { rivals: SQL_QUEUES, goal: 2.5 }),
  rowsOf(JOBS, 'cpuUs', 'µs')('job-cpu', 'CPU time of a job, without `perNode`', {
    ours: 'without a limit',
    rivals: ['BullMQ'],
    goal: 3.5,
  }),
  statements('step', 'step', 0.5),
  statements('job', 'job', 5),
  rowsOf(workloads.JOB_COUNTS, 'rows', 'rows')('job-rows', 'Rows that a job changes in PostgreSQL', {
    goal: 6,
  }),
  rowsOf(workloads.JOB_COUNTS, 'writes', 'calls')('job-writes', 'Opens and writes of a job', { goal: 4 }),
  rowsOf(workloads.JOB_COUNTS, 'bytes', 'bytes')('job-bytes', "Bytes of PostgreSQL's log for a job", {
    goal: 2_500,
  }),
  statements('child', 'child workflow', 6),
  rowsOf(STATEMENTS, 'nextDay', 'calls')('next-day', 'Opens and writes for a finished job, a day later', {
    goal: 0.1,
  }),
  rowsOf(workloads.FEED_BYTES, 'bytes', 'bytes')(
    'feed-bytes',
    'Written for a feed event beside 100 KB of unchanged state',
    { rivals: ['an empty state'], goal: 3 },
  ),
  rowsOf(workloads.FULL_FEED_BYTES, 'bytes', 'bytes')('full-feed-bytes', 'The same in a full feed', {
    rivals: ['an empty state'],
    goal: 3,
  }),
  rowsOf(workloads.LIST_BYTES, 'bytes', 'bytes')(
    'argument-bytes',
    'Written for a step of a run whose argument lists 2,000 items',
    { rivals: ['a step loads the list'], goal: 1.5 },
  ),
  rowsOf(CALLS, 'cpuUs', 'µs')('call-cpu', 'CPU time of a durable call, 64 callers, `postgres()`', {
    rivals: RELEASE,
    goal: 1,
  }),
  rowsOf(WORKFLOWS, 'cpuUs', 'µs')('workflow-cpu', 'CPU time of a workflow of five steps', {
    rivals: RELEASE,
    goal: 0.8,
  }),
  rowsOf(START, 'ms', 'ms')('start-cpu', 'CPU time of import and start, `memory()`', {
    rivals: RELEASE,
    goal: 0.85,
  }),
  rowsOf(BULK_JOBS, 'perSecond', 'jobs/s')('bulk-release', 'Jobs added in bulk, `perNode: 10`', {
    rivals: ['0.3.0'],
    goal: 1.6,
  }),
  rowsOf(workloads.BACKLOG, 'megabytes', 'MB')('backlog-heap', 'Heap of 20,000 waiting sends from SQL', {
    goal: 20,
  }),
  rowsOf(workloads.CALLS_BESIDE_BULK, 'ms', 'ms')(
    'bulk-latency',
    'Latency of a durable call beside bulk work',
    {
      rivals: ['0.3.0'],
      goal: 0.25,
    },
  ),
  transfers('postgres'),
  transfers('local'),
  ...Object.entries(workloads.GROWING).map(growth),
  rowsOf(workloads.GROWTH, 'oneReceiver', 'times')(
    'one-receiver',
    'CPU time of an outbox message to one receiver, against one to many',
    { goal: 2 },
  ),
  smallCalls('remote-calls', 'Small remote calls, 64 callers', { rivals: ['Moleculer'], goal: 2.2 }),
  smallCalls('small-many', 'Small remote calls, 64 callers', besideErlang(2.5)),
  rowsOf(remote.SMALL, 'one', 'calls/s')('small-one', 'Small remote calls, one caller', besideErlang()),
  rowsOf(remote.RECORDS, 'many', 'calls/s')(
    'records-moleculer',
    'Remote calls with 1,300 records, 64 callers',
    {
      rivals: ['Moleculer'],
      goal: 1.4,
    },
  ),
  ...echoes(remote.RECORDS, 'records', '1,300 records', 0.7, 0.55),
  ...echoes(remote.TEXT, 'text', '100 KB of text', 0.9, 0.6),
  ...echoes(remote.BYTES, 'bytes', '100 KB of bytes', 0.45, 0.45),
  ...echoes(remote.MEGABYTE, 'megabyte', '1 MB of bytes', 0.25, 0.5),
  spawns('killed', 'is then killed', 1.4),
  spawns('brief', 'ends at once', 0.85),
  acrossNetwork('small', 'a number'),
  acrossNetwork('records', '1,300 records'),
  acrossNetwork('bytes', '100 KB of bytes'),
  rowsOf(remote.ENCRYPTED, 'smallUs', 'µs')(
    'encrypted-cpu',
    'CPU time of a small encrypted call, 64 callers',
    {
      rivals: ['plain text'],
      goal: 1.2,
    },
  ),
  rowsOf(remote.ENCRYPTED, 'bytesUs', 'µs')(
    'encrypted-long-cpu',
    'CPU time of an encrypted call with 100 KB each way',
    {
      rivals: ['plain text'],
    },
  ),
  rowsOf(workloads.LOCAL_CALLS, 'perSecond', 'calls/s')('local-calls', 'Local calls of a plain actor', {
    rivals: ['Erlang'],
    goal: 2,
  }),
  rowsOf(workloads.ROOMS, 'ms', 'ms')('room-cpu', 'CPU time of an event to 1,000 browsers in a room', {
    rivals: ['ws'],
    goal: 1.5,
  }),
  rowsOf(workloads.REGISTRATIONS, 'perSecond', 'names/s')('register', 'Three nodes register global names', {
    rivals: ['Erlang'],
    goal: 10,
  }),
  rowsOf(workloads.JOIN, 'ms', 'ms')('join', 'A node joins ten nodes with 10,000 global names', {
    rivals: ['Erlang'],
    goal: 0.25,
  }),
  silentDeath('silent-death', "Names and locks work again after a bystander's silent death", { goal: 15 }),
  idleBytes('idle-bytes', 'Sent by an idle node to each peer in a minute', { goal: 500 }),

  rowsOf(CALLS, 'perSecond', 'calls/s')('calls', 'Durable calls, 64 callers, `postgres()`', {
    rivals: UPSERT,
  }),
  oneKey('http-postgres-one', 'Durable calls over HTTP, one key, `postgres()`', {
    ours: 'postgres()',
    rivals: PEERS,
  }),
  manyKeys('http-postgres-many', 'Durable calls over HTTP, 1,000 keys, `postgres()`', {
    ours: 'postgres()',
    rivals: PEERS,
  }),
  rowsOf(workloads.LONG_WORKFLOWS, 'perSecond', 'steps/s')(
    'long-workflows',
    'Workflows of 100 steps, 64 at a time',
    { rivals: ['DBOS'] },
  ),
  jobs('jobs-redis', 'Jobs added one by one, `perNode: 10`', { rivals: ['BullMQ'] }),
  rowsOf(BULK_JOBS, 'perSecond', 'jobs/s')('bulk-jobs', 'Jobs added in bulk, `perNode: 10`', {
    rivals: [...SQL_QUEUES, 'BullMQ'],
  }),
  rowsOf(
    workloads.FAILOVER,
    'ms',
    'ms',
  )('failover', 'One of five nodes is killed, until all of 100,000 entities have answered'),
  silentDeath('silent-death-erlang', "Names and locks work again after a bystander's silent death", {
    rivals: ['Erlang'],
  }),
  idleBytes('idle-bytes-erlang', 'Sent by an idle node to each peer in a minute', { rivals: ['Erlang'] }),
  rowsOf(START, 'localMs', 'ms')('local-start-cpu', 'CPU time of import and start, `local()`', {
    rivals: RELEASE,
  }),
  rowsOf(START, 'megabytes', 'MB')('node-memory', 'Resident memory that a node adds to a program'),
  heap('counter', 'an idle key with a counter'),
  heap('kilobyte', 'an idle key with a state of 1 KB'),
  heap('task', 'an idle key with a sleeping task'),
  heap('actor', 'an idle plain actor'),
  heap('name', 'a global name'),
  heap('member', 'a member of a group'),
  rowsOf(workloads.PRESENCE_GROWTH, 'factor', 'times')(
    'presence-growth',
    'Telling one reader of one more user, in a presence of ten times the size',
    { goal: 2 },
  ),
  rowsOf(workloads.FAILURES_GROWTH, 'factor', 'times')(
    'failures-growth',
    "The dashboard's failures among ten times the failed keys",
    { goal: 2 },
  ),
  rowsOf(ELIXIR, 'large', 'calls/s')('elixir-large', 'Calls from Elixir with results of 100 KB', {
    rivals: ['line port'],
  }),
  rowsOf(ELIXIR, 'waiting', 'calls/s')(
    'elixir-waiting',
    'Calls from Elixir, 16 callers of a function that waits 20 ms',
    { rivals: ['line port'] },
  ),
];
