/**
 * Makes the larger parts of a node. The parts do not import each other, so each function here gives one part
 * what it needs of the others. `index.ts` calls the functions in the order of this file. A function may read
 * the earlier parts at once. It must read later parts, and `discovery`, only inside its callbacks.
 */

import {
  CertificateTls,
  type ConnectionSettings,
  type LostNodes,
  type Outbound,
  type Watch as PeerWatch,
} from '../cluster/index.ts';
import { Discovery } from '../discovery/index.ts';
import { QUIET_MS } from '../discovery/settling.ts';
import { alwaysExported } from '../erlang/always.ts';
import { beamishModule } from '../erlang/beamish.ts';
import { erlangModule } from '../erlang/erlang.ts';
import { Statistics } from '../erlang/erlang-statistics.ts';
import { Exports } from '../erlang/exports.ts';
import { exportTools } from '../erlang/tools/index.ts';
import { OptionsError } from '../errors.ts';
import { GlobalRegistry } from '../names/global/index.ts';
import { Groups } from '../names/groups/groups.ts';
import { hostOf } from '../node-name.ts';
import type { Tracing } from '../platform/tracing.ts';
import { ProcessSystem, type Registry } from '../process/index.ts';
import { BufferPool } from '../term/bytes/buffer-pool.ts';
import { offeredFlags } from '../wire/handshake/flags.ts';
import { MsgpackPayload } from '../wire/payload/msgpack.ts';
import { copier, EtfPayload } from '../wire/payload/payload.ts';
import type { CoreRuntime } from './index.ts';
import { viewOf } from './view.ts';

/** The name and the creation change once, when the node gets them. */
export function connectionSettings(
  runtime: CoreRuntime,
): ConnectionSettings & { name: string; creation: number } {
  const { options, env, logger } = runtime;
  const { tls, hidden } = options;
  return {
    name: runtime.name,
    creation: 0,
    flags: offeredFlags(hidden),
    tls:
      tls === undefined || tls === 'cookie'
        ? runtime.cookieTls
        : new CertificateTls(tls, env.streams, ({ message }) =>
            logger.report(
              'TLS_RELOAD_FAILED',
              `cannot reload TLS files, keeping the previous ones: ${message}`,
            ),
          ),
    sharesKeys: env.streams.sharesKeys !== false,
    cookies: runtime.cookies,
    authentication: options.authentication,
    netTickTimeMs: options.netTickTime,
    netTickIntensity: options.netTickIntensity,
    busyWaitMs: options.busyWait,
    binaries: options.binaries,
    payload: options.payload,
    limits: options.limits,
    clock: env.clock,
    random: env.random,
    telemetry: runtime.telemetry,
    buffers: new BufferPool(),
    heap: env.host.heap,
    role: () => runtime.layer?.role ?? 'undeclared',
    namesPort: () => (options.registry && !hidden ? runtime.port : undefined),
    isBehind: () => runtime.processes.scheduler.isBehind,
  };
}

export function makeProcesses(
  runtime: CoreRuntime,
  sink: Outbound,
  tracing: Tracing | undefined,
): ProcessSystem {
  const { options, env } = runtime;
  const { limits, binaries, payload } = options;
  return new ProcessSystem({
    node: runtime.name,
    creation: runtime.creation,
    clock: env.clock,
    random: env.random,
    sink,
    telemetry: runtime.telemetry,
    logger: runtime.logger,
    limits,
    heapBytes: env.host.heap?.limitBytes,
    rejections: runtime.rejections,
    taskRejections: env.rejections,
    watch: runtime.watchdog,
    tracing,
    aroundCall: options.aroundCall,
    whenCollected: env.whenCollected,
    encodeLocal: options.encodeLocal
      ? copier(payload === 'etf' ? new EtfPayload({ binaries }) : new MsgpackPayload())
      : undefined,
  });
}

export function makeGlobal(runtime: CoreRuntime, watch: PeerWatch): GlobalRegistry {
  const { hidden, registry, preventOverlappingPartitions, netTickTime } = runtime.options;
  const { connections } = runtime;
  return new GlobalRegistry({
    processes: runtime.processes,
    logger: runtime.logger,
    net: {
      connect: (nodeName, asksMapper = true) =>
        runtime.connectAt(nodeName, asksMapper ? undefined : runtime.addresses.known(nodeName)),
      repair: (nodeName) => connections.repair(nodeName),
      disconnect: (nodeName, comesBack) => void connections.disconnect(nodeName, comesBack),
      watch,
      isConnected: (nodeName) => connections.up(nodeName) !== undefined,
      isBeamish: (nodeName) => connections.up(nodeName)?.isBeamish === true,
      visible: () => runtime.nodes('visible'),
    },
    preventOverlappingPartitions,
    netTickTimeMs: netTickTime,
    openRows: runtime.layer?.openLockRows,
    absence: !registry
      ? 'it was started with registry: false'
      : hidden
        ? 'it is hidden; start it with hidden: false'
        : undefined,
  });
}

export function makeGroups(runtime: CoreRuntime): Groups {
  const { processes, env, telemetry, logger, connections } = runtime;
  return new Groups({
    processes,
    clock: env.clock,
    telemetry,
    logger,
    visibleNodes: () => runtime.nodes('visible'),
    isConnected: (nodeName) => connections.up(nodeName) !== undefined,
  });
}

export function registryOf({ global, groups, name }: CoreRuntime): Registry {
  return {
    global,
    hasGroups: groups !== undefined,
    get groups() {
      if (groups !== undefined) return groups;
      throw new OptionsError('registry', `${name} was started with registry: false, so it has no groups`);
    },
  };
}

/**
 * `add` replaces functions of the same name that were added before. So the user's exports can replace only
 * the functions of `alwaysExported`, because all other functions are added later.
 */
export function makeExports(runtime: CoreRuntime, ofLayer: object): Exports {
  const { exports: given, limits, netTickTime: netTickTimeMs } = runtime.options;
  const { processes, connections } = runtime;
  const { host } = runtime.env;
  const peers = () => [...connections.all()].map(({ peer }) => peer);
  const exports = new Exports();
  const nodes = () => runtime.nodes('visible');
  const setCookie = (cookie: string) => runtime.setCookie(cookie);
  exports.add(alwaysExported({ processes, netTickTimeMs, nodes, setCookie }, exports));
  exports.add(given);
  const statistics = new Statistics(processes, () => connections.all());
  const view = { processes, host, highWaterBytes: limits.highWaterBytes, peers, statistics };
  const { erlang, tools } = given;
  if (erlang === true || tools === true) exports.add({ erlang: erlangModule(view) });
  if (tools === true) exportTools(view, exports);
  exports.add({ beamish: { ...beamishModule(viewOf(runtime)), ...ofLayer } });
  if (runtime.global.isPresent) exports.add(runtime.global.exports());
  return exports;
}

export function makeDiscovery(runtime: CoreRuntime): Discovery {
  const { env, creation, connections } = runtime;
  const { discovery, limits } = runtime.options;
  return new Discovery({
    self: { name: runtime.name, port: runtime.port ?? 0, creation },
    topologies: discovery,
    env,
    telemetry: runtime.telemetry,
    logger: runtime.logger,
    limits,
    connect: (nodeName, whereabouts) => runtime.connectAt(nodeName, whereabouts),
    connected: (nodeName) => connections.up(nodeName) !== undefined,
    isDoubtful: (nodeName) => runtime.peerWatch!.isDoubtful(nodeName),
    isHiddenPeer: (nodeName) => connections.up(nodeName)?.peer.hidden === true,
    hasRestarted: (nodeName, creation) => {
      const known = connections.up(nodeName)?.peer.creation;
      return known !== undefined && creation !== undefined && known !== creation;
    },
    heard: (nodeName, { host = hostOf(nodeName), port, certain = false, creation }) =>
      // Only a port that the node itself has announced comes with a creation.
      runtime.addresses.discovered(nodeName, {
        host,
        port,
        certain,
        isConfigured: certain && creation === undefined,
      }),
    disconnect: (nodeName) => void connections.disconnect(nodeName),
    connectedNodes: () => runtime.inbound.size,
    cookieIsNew: runtime.options.cookie.isNew,
    names: (host, accepted) => runtime.ports.epmd.names(host, accepted && { accepted }),
    cookies: runtime.ownCookies,
    isHidden: (name, host) => runtime.ports.epmd.isHidden(name, host),
    peers: () => Array.from(connections.all(), (one) => ({ name: one.peerName, address: one.remoteHost })),
  });
}

/** Lets global names wait for the nodes that discovery or the layer finds. */
export function awaitCluster(runtime: CoreRuntime, lostNodes: LostNodes): void {
  const { layer, hasDiscovery } = runtime;
  if (!runtime.global.isPresent || !(hasDiscovery || layer?.hasFoundNodes)) return;
  const found = (): string[] =>
    (runtime.discovery?.missing() ?? []).flatMap(({ name, origin, error, foundAtMs }) => {
      // Only the sender of a datagram is known to exist. A listed address may belong to a dead machine.
      const mayLive =
        origin.whereabouts?.from !== undefined || runtime.env.clock.nowMs() - foundAtMs < QUIET_MS;
      return (mayLive && error === undefined) || runtime.connections.isAnswering(name) ? name : [];
    });
  runtime.global.awaitCluster({
    whyUnsettled: () =>
      hasDiscovery && runtime.discovery === undefined
        ? 'discovery has not started'
        : runtime.discovery?.whyUnsettled,
    connecting: () => [...found(), ...(layer?.connecting ?? []), ...lostNodes.unjoined],
  });
}
