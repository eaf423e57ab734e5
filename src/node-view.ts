/** What the command line and the dashboard can read and do on a node, through `erlang/beamish.ts`. */
import type { NodeView } from './core/erlang/beamish.ts';
import { VERSION } from './core/erlang/tools/applications.ts';
import type { LogArea } from './core/platform/index.ts';
import { EntityAddress } from './core/process/index.ts';
import type { Runtime } from './runtime.ts';

/** The methods of `Node` that the view needs. */
interface Node {
  nodes(kind: 'connected' | 'visible' | 'hidden'): string[];
  debug(area: LogArea, on: boolean): void;
  inspect(): {
    readonly name: string;
    readonly creation: number;
    readonly hidden: boolean;
    readonly processes: number;
    readonly connections: readonly unknown[];
  };
}

export function viewOf(node: Node, runtime: Runtime, startedMs: number): NodeView {
  return {
    nodes: () => node.nodes('connected'),
    registered: () => runtime.processes.registered(),
    debug: (area, on) => node.debug(area, on),
    disconnectUser: (identity) => runtime.disconnectUser(identity),
    entities: () => runtime.entities.view.snapshots(),
    entityKeys: (...page) => runtime.entities.view.keys(...page),
    limiters: (only, limit) => runtime.entities.view.limiters(only, limit),
    tasks: () => runtime.entities.tasks,
    keys: () => runtime.entities.keys,
    locate: (name, key) => runtime.entities.view.locate(new EntityAddress(name, key)),
    processes: runtime.processes,
    summary: () => summaryOf(node, runtime, startedMs),
    record: () => runtime.record?.read(),
    log: (afterMs) => runtime.logger.recent(afterMs),
    links: () =>
      Array.from(runtime.connections.all(), ({ peerName, isEncrypted, stats }) => ({
        node: peerName,
        encrypted: isEncrypted,
        sentBytes: stats.writtenBytes,
        receivedBytes: stats.readBytes,
        unsentBytes: stats.unsentBytes,
      })),
    globalNames: () =>
      runtime.processes.registry.global.registered().flatMap((name) => {
        const pid = runtime.processes.registry.global.whereis(name);
        return pid === undefined ? [] : [[name, pid] as const];
      }),
    groups: () =>
      (runtime.groups?.scopes ?? []).flatMap((scope) =>
        scope.seen().map((group) => ({ scope: scope.name, ...group })),
      ),
    stop: (drainMs) => void runtime.stop(drainMs || undefined),
    info: () => {
      const { name, creation, hidden, processes, connections } = node.inspect();
      return { name, creation, hidden, processes, connections: connections.length, platform: 'Node.js' };
    },
  };
}

function summaryOf(node: Node, runtime: Runtime, startedMs: number): unknown {
  const { processes, discovery, env, entities } = runtime;
  const storageProblem =
    [...entities.problems, ...entities.siblings.problems].map(
      (why) => `it gets no keys, because ${why}`,
    )[0] ??
    entities.unusableStorages[0] ??
    entities.meter.trouble;
  return {
    nodes: node.nodes('visible'),
    hidden: node.nodes('hidden'),
    missing: discovery?.missingReasons() ?? [],
    left: runtime.departures.read(),
    processes: processes.count,
    memory: env.host.memory().residentBytes,
    uptimeMs: Math.floor(env.clock.nowMs() - startedMs),
    software: [`Beamish ${VERSION}`, ...(env.host.software === undefined ? [] : [env.host.software])],
    pools: runtime.pools(),
    waits: entities.waits,
    ...(storageProblem && { storageProblem: storageProblem.toWellFormed() }),
  };
}
