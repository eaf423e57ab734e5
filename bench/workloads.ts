/** What each system must do, and how that is measured. The texts are the section "Method" of RESULTS.md. */
import type { Fleet, Worker } from './fleet.ts';

export type Readings = Readonly<Record<string, number>>;

export interface System {
  /** Programs and packages, by their names in `machine.ts`. */
  readonly needs: readonly string[];
  /** Uses this commit of Beamish, instead of the one that the run measures. */
  readonly commit?: string;
  /** Gets a new fleet. Rejects if an answer is wrong. */
  measure(fleet: Fleet): Promise<Readings>;
}

export interface Workload {
  readonly name: string;
  readonly method: string;
  /** Counts and timeouts hardly differ between rounds, so they are taken once. */
  readonly isCount?: boolean;
  /** By their labels. */
  readonly systems: Readonly<Record<string, System>>;
}

const POSTGRES = 'PostgreSQL';
const DBOS = ['@dbos-inc/dbos-sdk', POSTGRES];
const RESTATE = ['@restatedev/restate-server', '@restatedev/restate-sdk'];

/** A system that one operation of one worker measures. */
const single = (program: string, operation: string, args: object, ...needs: string[]): System => ({
  needs,
  measure: (fleet) => fleet.start(program).ask(operation, args),
});

const withRelease = (system: System): Record<string, System> => ({
  Beamish: system,
  '0.2.0': { ...system, commit: '216e35e3' },
});

const LAST_RELEASE = 'c50cede7';

const pageWith = (syncDelayMs: number): System => ({
  needs: ['strace'],
  async measure(fleet) {
    const [visitor, app] = [fleet.start('page'), fleet.start('page', { syncDelayMs })];
    const port = await app.ask('app', { echoPort: await visitor.ask('echo'), syncDelayMs });
    const readings = await visitor.ask('visit', { port });
    await app.ask('stopWrites');
    return readings;
  },
});

export const PAGE: Workload = {
  name: 'An unrelated page',
  method: `An app writes to \`local()\` 200 times a second. It also serves a page that touches no entity, and waits for five
round trips to another process. The figure is the median latency of that page.`,
  systems: { Beamish: pageWith(10), 'no added delay': pageWith(0) },
};

const directCalls = (kind: string): System => single('counters', 'direct', { kind, keys: 1_000 }, POSTGRES);

export const CALLS: Workload = {
  name: 'Durable calls',
  method: `A call adds 1 to a counter, and is answered after the commit. The callers run in the app, and take 1,000 keys in
turn. The upsert is a prepared statement on a pool of ten connections.`,
  systems: { ...withRelease(directCalls('postgres')), 'one upsert per call': directCalls('upsert') },
};

const overHttp = (kind: string, needs: readonly string[] = [], keys = 1_000): System => ({
  needs: [...needs, 'strace'],
  async measure(fleet) {
    const port = await fleet.start('counters', { syncDelayMs: 2 }).ask('listen', { kind });
    return await fleet.start('counters').ask('overHttp', { port, keys });
  },
});

export const HTTP: Workload = {
  name: 'Durable calls over HTTP',
  method: `The 64 callers of the counter run in a second process, and 2 ms are added to each disk sync. Batched SQL is
hand-written: it counts in memory, and commits all changed keys with one statement, without fencing. workerd is the open-source
runtime of Durable Objects, not Cloudflare's service. rivetkit saves with \`immediate: true\`, and gets 100 keys instead of 1,000,
which can take it minutes to start. Restate has a virtual object, and DBOS a workflow with one step.`,
  systems: {
    'local()': overHttp('local'),
    'postgres()': overHttp('postgres', [POSTGRES]),
    'batched SQL': overHttp('batched', [POSTGRES]),
    rivetkit: overHttp('rivetkit', ['rivetkit'], 100),
    workerd: overHttp('workerd', ['workerd']),
    Restate: overHttp('restate', RESTATE),
    DBOS: overHttp('dbos', DBOS),
  },
};

const flows = (length: string, kind: string, ...needs: string[]): System =>
  single('workflows', length, { kind }, ...needs);

export const WORKFLOWS: Workload = {
  name: 'Workflows',
  method: `Each workflow has a new id and steps that do nothing, and its caller waits for the result. Beamish and DBOS run in the
app, on PostgreSQL. Restate is called over HTTP, and stores in its own server. The latency of a lone workflow is a median.`,
  systems: {
    ...withRelease(flows('short', 'beamish', POSTGRES)),
    DBOS: flows('short', 'dbos', ...DBOS),
    Restate: flows('short', 'restate', ...RESTATE),
  },
};

export const LONG_WORKFLOWS: Workload = {
  name: 'Long workflows',
  method: 'As above, with 128 workflows of 100 steps.',
  systems: { Beamish: flows('long', 'beamish', POSTGRES), DBOS: flows('long', 'dbos', ...DBOS) },
};

const queues = (operation: string): Record<string, System> => ({
  Beamish: single('jobs', operation, { kind: 'perNode' }, POSTGRES),
  'pg-boss': single('jobs', operation, { kind: 'pgboss' }, 'pg-boss', POSTGRES),
  'Graphile Worker': single('jobs', operation, { kind: 'graphile' }, 'graphile-worker', POSTGRES),
  BullMQ: single('jobs', operation, { kind: 'bullmq' }, 'bullmq', 'Redis'),
});

export const JOBS: Workload = {
  name: 'Jobs',
  method: `64 producers add jobs that do nothing, each with an id against duplicates. The time ends when the last job has run.
Beamish runs on PostgreSQL, and removes each finished key. The other queues are set up for throughput, and may run more than ten jobs
at a time. BullMQ has \`concurrency: 100\` and \`removeOnComplete\`, and Redis has \`appendfsync always\`, so that an added job is as
durable as in PostgreSQL. pg-boss has \`LISTEN/NOTIFY\`, batches of 500, \`burstWhenBatchFull\` and its shortest polling interval, and
deletes finished jobs later, which is not measured. Graphile Worker has the settings of its page "Performance": 24 jobs at a time, a
local queue of 500, and batched completion.`,
  systems: {
    ...queues('oneByOne'),
    'without a limit': single('jobs', 'oneByOne', { kind: 'unlimited' }, POSTGRES),
  },
};

export const BULK_JOBS: Workload = {
  name: 'Jobs in bulk',
  method: `The same queues get 10,000 jobs at once: by one statement with \`beamish.send()\`, and by \`addBulk()\`, \`insert()\`
and \`addJobs()\`.`,
  systems: { ...queues('inBulk'), '0.3.0': { ...queues('inBulk').Beamish!, commit: LAST_RELEASE } },
};

export const BACKLOG: Workload = {
  name: 'Backlog',
  method:
    'One statement sends 20,000 jobs with `perNode: 10`, and none ends. The figure is the growth of the heap.',
  isCount: true,
  systems: {
    Beamish: {
      needs: [POSTGRES],
      measure: (fleet) => fleet.start('jobs', { flags: ['--expose-gc'] }).ask('backlog', {}),
    },
  },
};

const besideBulk = single('bulk-latency', 'calls', {}, POSTGRES);

export const CALLS_BESIDE_BULK: Workload = {
  name: 'Calls beside bulk work',
  method: `One statement adds 200 jobs without a limit, each of which computes for 25 ms. Meanwhile a user changes a key of another
entity 20 times a second. The figure is the median time from when such a call was due until its answer.`,
  systems: { Beamish: besideBulk, '0.3.0': { ...besideBulk, commit: LAST_RELEASE } },
};

function transfersIn(kind: string, ...needs: string[]): Record<string, System> {
  const system = single('transfers', 'transfers', { kind }, ...needs);
  return { [`${kind}()`]: system, [`0.3.0, ${kind}()`]: { ...system, commit: LAST_RELEASE } };
}

export const TRANSFERS: Workload = {
  name: 'Transfers',
  method: `64 callers move money between random pairs of 1,000 accounts. Each deposit goes through the sender's outbox, and the
time ends when the last deposit has run.`,
  systems: { ...transfersIn('postgres', POSTGRES), ...transfersIn('local') },
};

/** Measures each part in a new process, and merges the readings. */
const inParts =
  (parts: readonly string[], measure: (fleet: Fleet, part: string) => Promise<Readings>) =>
  async (fleet: Fleet): Promise<Readings> => {
    const readings = {};
    for (const part of parts) Object.assign(readings, await measure(fleet, part));
    return readings;
  };

/** What each reading of `GROWTH` is the factor of. */
export const GROWING: Readonly<Record<string, string>> = {
  record: 'a read beside a record of 100 KB in the state',
  array: 'a read beside an array of 100 KB in the state',
  alarms: 'an alarm among 100 of its key that ring together',
  loneAlarm: 'an alarm that rings alone among 100 of its key',
  untils: 'a call beside 100 open `until`s',
  sends: 'an outbox message among 100 to one receiver',
  table: 'a change of a table with 1,000 rows',
  feed: 'an event in a feed that keeps 1,000',
  queue: 'a run among 100 queued ones',
  children: 'a child among 50 of one run',
  index: 'a change and a query among 100 indexed keys',
  limiter: 'a step among 50 at one limiter',
};

export const GROWTH: Workload = {
  name: 'Growth',
  method: `A factor is the CPU time of one operation at ten times the size, divided by that at the named size. Each time is the
least of three short runs. The storage is \`memory()\`, and \`local()\` for the index.`,
  isCount: true,
  systems: {
    Beamish: {
      needs: [],
      measure: inParts([...Object.keys(GROWING), 'oneReceiver'], (fleet, feature) =>
        fleet.start('growth').ask(feature === 'oneReceiver' ? feature : 'growth', { feature }),
      ),
    },
  },
};

export const STATEMENTS: Workload = {
  name: 'Statements',
  method: `Triggers count each \`INSERT\`, \`UPDATE\` and \`DELETE\`, also inside functions, except those of leases. 64 workflows of
50 steps, 64 jobs without a limit, or 64 parents of ten children run at a time. Then a node starts with its clock 25 hours ahead.`,
  isCount: true,
  systems: {
    Beamish: {
      needs: [POSTGRES],
      measure: inParts(['step', 'child', 'job'], (fleet, part) => fleet.start('counts').ask(part)),
    },
  },
};

export const JOB_COUNTS: Workload = {
  name: 'Writes of a job',
  method: `Jobs with \`perNode: 10\` and an idempotency key are added in waves of 64. A trigger counts the changed rows, except
those of leases. The write-ahead log is measured without that trigger, and between two checkpoints. An open counts as a write.`,
  isCount: true,
  systems: { Beamish: single('counts', 'queuedJob', {}, POSTGRES) },
};

export const FULL_FEED_BYTES: Workload = {
  name: 'Bytes of an event in a full feed',
  method: 'The same, in a feed that keeps 100 events, so that each event displaces one.',
  isCount: true,
  systems: {
    Beamish: single('counts', 'feed', { stateBytes: 100_000, isFull: true }, POSTGRES),
    'an empty state': single('counts', 'feed', { stateBytes: 0, isFull: true }, POSTGRES),
  },
};

export const FEED_BYTES: Workload = {
  name: 'Bytes of a feed event',
  method: "Each of 200 events has a commit of its own. The bytes are those of PostgreSQL's write-ahead log.",
  isCount: true,
  systems: {
    Beamish: single('counts', 'feed', { stateBytes: 100_000 }, POSTGRES),
    'an empty state': single('counts', 'feed', { stateBytes: 0 }, POSTGRES),
  },
};

export const LIST_BYTES: Workload = {
  name: 'Bytes of a step',
  method: `A run has one step for each of 2,000 items of 100 bytes. The bytes are all that the
process writes with \`local()\`.`,
  isCount: true,
  systems: {
    Beamish: single('counts', 'list', { isArgument: true }),
    'a step loads the list': single('counts', 'list', { isArgument: false }),
  },
};

export const START: Workload = {
  name: 'Start',
  method:
    'A new program imports Beamish, and starts a node with one entity. What an empty program uses is subtracted.',
  systems: withRelease(single('start', 'start', {})),
};

export const LOCAL_CALLS: Workload = {
  name: 'Local calls',
  method:
    'One caller calls an actor on its own node, which adds 1 to a number. In Erlang, the actor is a `gen_server`.',
  systems: { Beamish: single('actors', 'local', {}), Erlang: single('beam', 'erlang', {}, 'Erlang/OTP') },
};

const room = (kind: string): System => ({
  needs: [],
  async measure(fleet) {
    const [host, web, browsers] = [fleet.start('rooms'), fleet.start('rooms'), fleet.start('rooms')];
    const port = await web.ask('web', { kind, port: await host.ask('host', { kind }) });
    const [count, events] = [Math.ceil(1_000 * fleet.scale), Math.ceil(200 * fleet.scale)];
    await browsers.ask('open', { kind, port, count });
    let number = 0;
    const cpuUsAfterEvents = async (): Promise<number> => {
      for (let left = events; left > 0; left -= 1)
        await Promise.all([
          host.ask('say', { number: ++number }),
          browsers.ask('itemsArrive', { count: number * count }),
        ]);
      return (await host.ask<number>('cpuUs')) + (await web.ask<number>('cpuUs'));
    };
    const before = await cpuUsAfterEvents();
    return { ms: ((await cpuUsAfterEvents()) - before) / events / 1_000 };
  },
});

export const ROOMS: Workload = {
  name: 'Rooms',
  method: `One server has the room, and a second one has the WebSockets. The CPU time is that of both servers. Beamish commits each
event to \`memory()\`, and the servers with \`ws\` only forward it.`,
  systems: { Beamish: room('beamish'), ws: room('ws') },
};

export const FAILOVER: Workload = {
  name: 'Failover',
  method: 'The entities have no storage. After the kill, 256 callers call each key until it answers.',
  systems: {
    Beamish: {
      needs: [],
      async measure(fleet) {
        const nodes = Array.from({ length: 5 }, () => fleet.start('failover'));
        const ports = await nodes[0]!.ask('ports', { count: nodes.length });
        await Promise.all(nodes.map((node, index) => node.ask('start', { ports, index })));
        await nodes[0]!.ask('fill', { nodes: nodes.length });
        await nodes.at(-1)!.kill();
        return await nodes[0]!.ask('untilAllAnswer');
      },
    },
  },
};

/** Measures Beamish and Erlang's `global` alike. `measure` gets nodes that are not connected yet. */
function besideGlobal(
  count: number,
  measure: (nodes: Worker[]) => Promise<Readings>,
): Record<string, System> {
  const system = (kind: string, ...needs: string[]): System => ({
    needs,
    async measure(fleet) {
      const nodes = Array.from({ length: count }, () => fleet.start('names'));
      const ports = await nodes[0]!.ask('ports', { count });
      await Promise.all(nodes.map((node, index) => node.ask('prepare', { kind, index, ports })));
      return await measure(nodes);
    },
  });
  return { Beamish: system('beamish'), Erlang: system('erlang', 'Erlang/OTP') };
}

async function connectAll(nodes: readonly Worker[]): Promise<void> {
  for (const node of nodes) await node.ask('connect');
  await Promise.all(nodes.map((node) => node.ask('members', { count: nodes.length - 1 })));
}

export const REGISTRATIONS: Workload = {
  name: 'Global names',
  method: `Each of three nodes has one caller, which registers new processes under new names for two seconds. Only registrations that
end in this time count, because a node that was refused the lock may sleep for seconds longer. Erlang uses its module \`global\`. Its schedulers do not spin while they wait, because the nodes share the cores.`,
  systems: besideGlobal(3, async (nodes) => {
    await connectAll(nodes);
    const register = () =>
      Promise.all(nodes.map((node) => node.ask<number>('registrationRate', { ms: 2_000 })));
    await register();
    return { perSecond: (await register()).reduce((sum, one) => sum + one) };
  }),
};

export const JOIN: Workload = {
  name: 'A join',
  method: `The time ends when the new node is connected to all ten, knows all names, and has registered one itself. It includes
\`startNode()\`, but not the start of the Erlang node.`,
  systems: besideGlobal(11, async ([first, ...others]) => {
    const newcomer = others.pop()!;
    const names = 10_000;
    await first!.ask('connect');
    await first!.ask('fill', { names });
    for (const node of others) await node.ask('connect');
    await Promise.all([first!, ...others].map((node) => node.ask('members', { count: others.length })));
    return await newcomer.ask('join', { names });
  }),
};

export const SILENT_DEATH: Workload = {
  name: 'A silent death',
  method: `One of three nodes, which has no name and no lock, gets \`SIGSTOP\`. The time ends when another node has registered a name,
and has then taken a lock.`,
  isCount: true,
  systems: besideGlobal(3, async (nodes) => {
    await connectAll(nodes);
    const [survivor, , bystander] = nodes as [Worker, Worker, Worker];
    await survivor.ask('registerAndLock');
    bystander.freeze();
    return await survivor.ask('registerAndLock').finally(() => bystander.kill());
  }),
};

export const IDLE_BYTES: Workload = {
  name: 'Idle bytes',
  method:
    'The bytes are those that one of three nodes writes to its connections, without TLS and the headers of TCP.',
  isCount: true,
  systems: besideGlobal(3, async (nodes) => {
    await connectAll(nodes);
    return await nodes[0]!.ask('idle', { peers: nodes.length - 1 });
  }),
};

export const MEMORY: Workload = {
  name: 'Memory',
  method:
    'The figure is the growth of the heap for each of 10,000, after a garbage collection. Keys are stored in `sqlite()`.',
  isCount: true,
  systems: {
    Beamish: {
      needs: [],
      measure: inParts(['counter', 'kilobyte', 'task', 'actor', 'name', 'member'], (fleet, thing) =>
        fleet.start('memory', { flags: ['--expose-gc'] }).ask('bytes', { thing }),
      ),
    },
  },
};

export const ELIXIR: Workload = {
  name: 'From Elixir',
  method: `The line port is a small program of ours that works as the hex package \`nodejs\` does: it sends a line of JSON, and waits
for a line with the answer. Each side has two Node.js processes.`,
  systems: {
    Beamish: single('beam', 'elixir', { kind: 'beamish' }, 'Elixir'),
    'line port': single('beam', 'elixir', { kind: 'port' }, 'Elixir'),
  },
};

export const PRESENCE_GROWTH: Workload = {
  name: 'Growth of a presence',
  method: `Thirty users enter one after another, beside 100 and then 1,000 readers on the same node. Each reader must get each
new list, so the figure is the factor by which the CPU time per user and reader grows.`,
  systems: { Beamish: single('growth-edges', 'presence', {}) },
};

export const FAILURES_GROWTH: Workload = {
  name: 'Growth of the list of failures',
  method: `The dashboard lists the latest 50 of 400 and then 4,000 failed runs in \`local()\`, and counts them all. The figure is
the factor by which the CPU time grows.`,
  systems: { Beamish: single('growth-edges', 'failures', {}) },
};
