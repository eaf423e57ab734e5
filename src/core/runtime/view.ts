/** What the command line and the dashboard can read and do on a node, through `erlang/beamish.ts`. */

import type { NodeView } from '../erlang/beamish.ts';
import { VERSION } from '../erlang/tools/applications.ts';
import type { CoreRuntime } from './index.ts';

/** Call this when the processes exist. */
export function viewOf(runtime: CoreRuntime): NodeView {
  return {
    nodes: () => runtime.nodes('connected'),
    registered: () => runtime.processes.registered(),
    debug: (area, on) => runtime.logger.setDebug(area, on),
    disconnectUser: (identity) => runtime.disconnectUser(identity),
    processes: runtime.processes,
    summary: () => summaryOf(runtime),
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
    info: () => ({
      name: runtime.name,
      creation: runtime.creation,
      hidden: runtime.options.hidden,
      processes: runtime.processes.count,
      connections: runtime.nodes('connected').length,
      platform: 'Node.js',
    }),
  };
}

function summaryOf(runtime: CoreRuntime): unknown {
  const { processes, discovery, env, startedMs } = runtime;
  return {
    nodes: runtime.nodes('visible'),
    hidden: runtime.nodes('hidden'),
    missing: discovery?.missingReasons() ?? [],
    left: runtime.departures.read(),
    processes: processes.count,
    memory: env.host.memory().residentBytes,
    uptimeMs: Math.floor(env.clock.nowMs() - startedMs),
    software: [`Beamish ${VERSION}`, ...(env.host.software === undefined ? [] : [env.host.software])],
    pools: runtime.pools(),
    ...runtime.layer?.summary(),
  };
}
