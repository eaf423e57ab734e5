/** The page `/metrics`, in the OpenMetrics format. `METRICS` lists each metric with its description. */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Connection } from '../../core/cluster/connection.ts';
import { plainText } from '../../core/plain-text.ts';
import { OPERATIONS, type Operation } from '../../durable/entity/host/storage/storage-meter.ts';
import { type LimiterLoad, limiterLoads } from '../../durable/entity/limiters/limiter.ts';
import type { TaskCounts } from '../../durable/entity/operations/work.ts';
import type { EntityNumbers } from '../../index.ts';
import type { Runtime } from '../../runtime.ts';
import { Histogram, numberLabel, type Sample } from './histogram.ts';

/** Time between two measurements of the event loop delay. */
const RESOLUTION_MS = 20;
const LONGEST_MAILBOXES = 10;

interface Metric {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly read: (runtime: Runtime, measured: Metrics) => number | readonly Sample[];
}

const perPeer =
  (read: (connection: Connection, runtime: Runtime) => number): Metric['read'] =>
  (runtime) =>
    Array.from(runtime.connections.all(), (connection) => ({
      labels: { peer: connection.peerName },
      value: read(connection, runtime),
    }));

const perEntity =
  (read: (numbers: EntityNumbers) => number): Metric['read'] =>
  (_runtime, { hosted }) =>
    Object.entries(hosted).map(([entity, numbers]) => ({
      labels: { entity },
      value: read(numbers),
    }));

const countedPerEntity =
  (event: string): Metric['read'] =>
  ({ telemetry }, { hosted }) => {
    const counts = new Map(Object.keys(hosted).map((name) => [name, 0]));
    const prefix = `entity.${event}.`;
    for (const [counter, count] of Object.entries(telemetry.counters()))
      if (counter.startsWith(prefix)) counts.set(counter.slice(prefix.length), count);
    return [...counts].map(([entity, value]) => ({ labels: { entity }, value }));
  };

/** Reads the counters `entity.<prefix>_<value>.<entity>` of the entities that can have tasks. */
const countedForTasks =
  (prefix: string, label: string, values: readonly string[]): Metric['read'] =>
  ({ telemetry, entities }) => {
    const counters = telemetry.counters();
    return entities.tasks.entities.flatMap((entity) =>
      values.map((value) => ({
        labels: { entity, [label]: value },
        value: counters[`entity.${prefix}_${value}.${entity}`] ?? 0,
      })),
    );
  };

/** Keys may be tenants, so they are no labels. */
const perLimiter =
  (read: (load: LimiterLoad) => number, join = (one: number, other: number) => one + other): Metric['read'] =>
  ({ processes }) => {
    const values = new Map<string, number>();
    for (const load of limiterLoads(processes))
      values.set(load.name, join(values.get(load.name) ?? 0, read(load)));
    return Array.from(values, ([limiter, value]) => ({ labels: { limiter }, value }));
  };

/** Every metric of a node. `docs/reference/metrics.md` is generated from this list. */
export const METRICS: readonly Metric[] = [
  {
    name: 'beamish_connections',
    type: 'gauge',
    help: 'Connected nodes.',
    read: ({ connections }) => [...connections.all()].length,
  },
  {
    name: 'beamish_sent_bytes',
    type: 'counter',
    help: 'Bytes sent over the current connection, by peer.',
    read: perPeer(({ stats }) => stats.writtenBytes),
  },
  {
    name: 'beamish_received_bytes',
    type: 'counter',
    help: 'Bytes received over the current connection, by peer.',
    read: perPeer(({ stats }) => stats.readBytes),
  },
  {
    name: 'beamish_unsent_bytes',
    type: 'gauge',
    help: 'Bytes that wait to be sent, by peer. The number grows if the peer is slow.',
    read: perPeer(({ stats }) => stats.unsentBytes),
  },
  {
    name: 'beamish_received_messages',
    type: 'counter',
    help: 'Messages, calls and replies received over the current connection, by peer.',
    read: perPeer((connection, { inbound }) => inbound.get(connection)?.received ?? 0),
  },
  {
    name: 'beamish_browser_connections',
    type: 'gauge',
    help: 'Open connections of browsers to serve().',
    read: ({ pages }) => [...pages].reduce((sum, served) => sum + served.pages, 0),
  },
  {
    name: 'beamish_browser_connects',
    type: 'counter',
    help: 'Attempts of browsers to connect, by outcome: accepted, error (authorize has thrown or timed out), or refused by origin, credentials, authorize, user (a wrong result of authorize) or limit.',
    read: ({ telemetry }) => {
      const counters = telemetry.counters();
      return ['accepted', 'error', 'origin', 'credentials', 'authorize', 'user', 'limit'].map((outcome) => ({
        labels: { outcome },
        value: counters[`browser.${outcome}`] ?? 0,
      }));
    },
  },
  {
    name: 'beamish_processes',
    type: 'gauge',
    help: 'Processes (actors), including about 15 of the node itself.',
    read: ({ processes }) => processes.count,
  },
  {
    name: 'beamish_mailbox_messages',
    type: 'gauge',
    help: 'Messages in the ten longest mailboxes, by name of the process or of its actor.',
    read: longestMailboxes,
  },
  {
    name: 'beamish_call_duration_seconds',
    type: 'histogram',
    help: 'Time from a call on this node to its reply or failure.',
    read: (_runtime, { callDurations }) => callDurations.samples(),
  },
  {
    name: 'beamish_failed_calls',
    type: 'counter',
    help: 'Calls on this node that failed, including timeouts and error replies (ReplyError).',
    read: (_runtime, { failedCalls }) => failedCalls,
  },
  {
    name: 'beamish_restarts',
    type: 'counter',
    help: 'Restarts by supervisors.',
    read: ({ telemetry }) => telemetry.counter('supervisor.restarted'),
  },
  {
    name: 'beamish_names',
    type: 'gauge',
    help: 'Processes with a name on this node, including those of the node itself.',
    read: ({ processes }) => processes.registered().length,
  },
  {
    name: 'beamish_global_names',
    type: 'gauge',
    help: 'Global names in the cluster.',
    read: ({ global }) => global.registered().length,
  },
  {
    name: 'beamish_groups',
    type: 'gauge',
    help: 'Groups of the default scope with members on any node.',
    read: ({ groups }) => groups?.which().length ?? 0,
  },
  {
    name: 'beamish_overload_refusals',
    type: 'counter',
    help: 'Calls that overloaded processes of this node have refused.',
    read: ({ telemetry }) => telemetry.counters()['call.overloaded'] ?? 0,
  },
  {
    name: 'beamish_entity_call_duration_seconds',
    type: 'histogram',
    help: 'Time from the arrival of a call at its key on this node to its reply or failure, by entity and method. It includes the waits in the mailbox and for the storage backend.',
    read: (_runtime, { entityDurations }) =>
      [...entityDurations].flatMap(([entity, methods]) =>
        [...methods].flatMap(([method, histogram]) => histogram.samples({ entity, method })),
      ),
  },
  {
    name: 'beamish_entity_keys',
    type: 'gauge',
    help: 'Keys whose process runs on this node, by entity.',
    read: perEntity(({ runningKeys }) => runningKeys),
  },
  {
    name: 'beamish_entity_shards',
    type: 'gauge',
    help: 'Shards (groups of keys) that this node owns, by entity. All nodes together own 1,024, or 1 of a singleton.',
    read: perEntity(({ shards }) => shards),
  },
  {
    name: 'beamish_entity_starts',
    type: 'counter',
    help: 'Started processes, by entity.',
    read: countedPerEntity('started'),
  },
  {
    name: 'beamish_entity_memory_bytes',
    type: 'gauge',
    help: 'Estimated heap of the running keys with state, of all nodes in this OS process.',
    read: ({ entities }) => entities.budget.bytes,
  },
  {
    name: 'beamish_entity_memory_budget_bytes',
    type: 'gauge',
    help: 'Above this, idle keys are evicted. A third of the heap limit, and less while the heap is tight.',
    read: ({ entities }) => entities.budget.limitBytes,
  },
  {
    name: 'beamish_entity_evictions',
    type: 'counter',
    help: 'Keys that stopped before their idleTimeout to free memory, by entity.',
    read: countedPerEntity('evicted'),
  },
  {
    name: 'beamish_entity_memory_refusals',
    type: 'counter',
    help: 'Calls to keys without a process that were refused because the heap was nearly full, by entity.',
    read: countedPerEntity('refused'),
  },
  {
    name: 'beamish_entity_moves',
    type: 'counter',
    help: 'Keys that moved from this node to another one while their process ran, by entity.',
    read: countedPerEntity('moved'),
  },
  {
    name: 'beamish_entity_conflicts',
    type: 'counter',
    help: 'Keys that ran here and on another node during a network partition, by entity.',
    read: countedPerEntity('conflicts'),
  },
  {
    name: 'beamish_entity_alarm_failures',
    type: 'counter',
    help: 'Failed runs of alarm handlers, by entity.',
    read: countedPerEntity('alarm_failed'),
  },
  {
    name: 'beamish_entity_failing_alarms',
    type: 'gauge',
    help: 'Keys with an alarm whose handler has failed and will be retried, by entity.',
    read: perEntity(({ keysWithFailingAlarms = 0 }) => keysWithFailingAlarms),
  },
  {
    name: 'beamish_entity_resent_calls',
    type: 'counter',
    help: 'Calls of this node that were sent again because the key had moved or its node was gone, by entity.',
    read: countedPerEntity('resent'),
  },
  {
    name: 'beamish_entity_tasks',
    type: 'gauge',
    help: 'Runs of tasks in the shards of this node, by entity and status: running, waiting or stuck. Stuck alarms and sends count as stuck too.',
    read: (_runtime, { tasks }) =>
      tasks.flatMap((counts) =>
        (['running', 'waiting', 'stuck'] as const).map((status) => ({
          labels: { entity: counts.entity, status },
          value: counts[status],
        })),
      ),
  },
  {
    name: 'beamish_entity_waiting_messages',
    type: 'gauge',
    help: 'By entity and kind. failing: sends that have failed, and will be retried. held_back: sends from SQL whose jobs can get no slot yet. receipts: senders whose receipts a key has held for over an hour.',
    read: (_runtime, { tasks }) =>
      tasks.flatMap(({ entity, failingSends = 0, heldBack = 0, receipts = 0 }) =>
        Object.entries({ failing: failingSends, held_back: heldBack, receipts }).map(([kind, value]) => ({
          labels: { entity, kind },
          value,
        })),
      ),
  },
  {
    name: 'beamish_entity_old_work',
    type: 'gauge',
    help: 'Work that will probably not end by itself, by entity and kind. hung: attempts that have run for over an hour without a timeout. unhosted: keys with runs, sends or alarms that are ten minutes overdue, of an entity that no node hosts.',
    read: ({ entities }) =>
      entities.oldWork
        .counts()
        .map(({ entity, kind, count }) => ({ labels: { entity, kind }, value: count })),
  },
  {
    name: 'beamish_entity_task_events',
    type: 'counter',
    help: 'Runs of tasks, by entity and event: started, done, failed or stuck.',
    read: countedForTasks('task', 'event', ['started', 'done', 'failed', 'stuck']),
  },
  {
    name: 'beamish_entity_steps',
    type: 'counter',
    help: 'Attempts of steps, by entity and outcome: done or failed.',
    read: countedForTasks('step', 'outcome', ['done', 'failed']),
  },
  {
    name: 'beamish_limiter_permits',
    type: 'gauge',
    help: 'Permits that are held, by limiter, of its keys that run on this node.',
    read: perLimiter(({ permits }) => permits),
  },
  {
    name: 'beamish_limiter_waiters',
    type: 'gauge',
    help: 'Steps that wait for a permit, by limiter.',
    read: perLimiter(({ waiters }) => waiters),
  },
  {
    name: 'beamish_limiter_longest_wait_seconds',
    type: 'gauge',
    help: 'How long the oldest step has waited for a permit, by limiter.',
    read: perLimiter(({ longestWaitMs }) => longestWaitMs / 1_000, Math.max),
  },
  {
    name: 'beamish_entity_lease',
    type: 'gauge',
    help: '1 while this node has a lease, the right to run keys, and 0 while its keys pause, by entity.',
    read: perEntity(({ hasLease }) => Number(hasLease)),
  },
  {
    name: 'beamish_storage_duration_seconds',
    type: 'histogram',
    help: 'Time of calls to storage backends, by operation: open, save, remove, read, or lease for a renewal in PostgreSQL.',
    read: (_runtime, { storageDurations }) =>
      [...storageDurations].flatMap(([operation, histogram]) => histogram.samples({ operation })),
  },
  {
    name: 'beamish_storage_errors',
    type: 'counter',
    help: 'Failed calls to storage backends, by operation. A refused lease counts, a fenced write does not.',
    read: ({ telemetry }) =>
      OPERATIONS.map((operation) => ({
        labels: { operation },
        value: telemetry.counters()[`storage.failed.${operation}`] ?? 0,
      })),
  },
  {
    name: 'beamish_event_loop_delay_seconds',
    type: 'gauge',
    help: 'How late timers ran since the last request of these metrics, by quantile.',
    read: (_runtime, measured) => measured.loopDelays(),
  },
  {
    name: 'beamish_heap_bytes',
    type: 'gauge',
    help: 'Used memory of the JavaScript heap.',
    read: ({ env }) => env.host.memory().heapUsedBytes,
  },
  {
    name: 'beamish_resident_bytes',
    type: 'gauge',
    help: 'Resident memory of the OS process.',
    read: ({ env }) => env.host.memory().residentBytes,
  },
  {
    name: 'beamish_events',
    type: 'counter',
    help: 'The counters of node.inspect(), by event.',
    read: ({ telemetry }) =>
      Object.entries(telemetry.counters()).map(([event, value]) => ({ labels: { event }, value })),
  },
];

/** Processes with the same name share one sample, which has the longest of their mailboxes. */
function longestMailboxes({ processes }: Runtime): readonly Sample[] {
  const longest = new Map<string, number>();
  for (const { mailbox, extras, label } of processes.all()) {
    const length = mailbox?.length ?? 0;
    if (length === 0) continue;
    const name = extras?.names?.[0] ?? label;
    longest.set(name, Math.max(length, longest.get(name) ?? 0));
  }
  return [...longest]
    .sort(([, a], [, b]) => b - a)
    .slice(0, LONGEST_MAILBOXES)
    .map(([process, value]) => ({ labels: { process }, value }));
}

/** Measures calls and the event loop from its creation on, and writes the page. */
export class Metrics {
  readonly #runtime: Runtime;
  readonly #loopDelay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  readonly callDurations = new Histogram();
  readonly storageDurations = new Map<Operation, Histogram>();
  /** By entity and method. */
  readonly entityDurations = new Map<string, Map<string, Histogram>>();
  failedCalls = 0;
  /** The entities of this node. Counting their keys takes time, so this is done once for each page. */
  hosted: Readonly<Record<string, EntityNumbers>> = {};
  tasks: readonly TaskCounts[] = [];

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.#loopDelay.enable();
    runtime.processes.calls.pending.measure = (durationMs, failed) => {
      this.callDurations.add(durationMs);
      if (failed) this.failedCalls += 1;
    };
    runtime.processes.measureEntities((entity, method, durationMs) => {
      if (!this.entityDurations.has(entity)) this.entityDurations.set(entity, new Map());
      const methods = this.entityDurations.get(entity)!;
      if (!methods.has(method)) methods.set(method, new Histogram());
      methods.get(method)!.add(durationMs);
    });
    runtime.entities.meter.measure = (operation, durationMs) => {
      if (!this.storageDurations.has(operation)) this.storageDurations.set(operation, new Histogram());
      this.storageDurations.get(operation)!.add(durationMs);
    };
  }

  stop(): void {
    this.#loopDelay.disable();
  }

  loopDelays(): readonly Sample[] {
    const histogram = this.#loopDelay;
    // Node.js records the time between two measurements, Bun and Deno only the delay.
    const pauseNs = histogram.min < (RESOLUTION_MS * 1e6) / 2 ? 0 : RESOLUTION_MS * 1e6;
    const samples = [0.5, 0.99, 1].map((quantile) => ({
      labels: { quantile: numberLabel(quantile) },
      value: histogram.count === 0 ? 0 : Math.max(0, histogram.percentile(quantile * 100) - pauseNs) / 1e9,
    }));
    histogram.reset();
    return samples;
  }

  async text(): Promise<string> {
    this.tasks = await this.#runtime.entities.tasks.counts();
    this.hosted = this.#runtime.entities.view.snapshot().hosted;
    const lines: string[] = [];
    for (const { name, type, help, read } of METRICS) {
      lines.push(`# TYPE ${name} ${type}`, `# HELP ${name} ${help}`);
      const found = read(this.#runtime, this);
      const samples: readonly Sample[] = typeof found === 'number' ? [{ value: found }] : found;
      for (const { suffix = type === 'counter' ? '_total' : '', labels = {}, value } of samples)
        lines.push(`${name}${suffix}${labelsText(labels)} ${value}`);
    }
    return `${lines.join('\n')}\n# EOF\n`;
  }
}

function labelsText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(
    ([name, value]) => `${name}="${plainText(value).replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`,
  );
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}
