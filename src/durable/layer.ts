/**
 * Plugs entities into a node. The core calls `EntityLayer` through the interface `Layer`, which tells the
 * order of the calls. `makeEntities` gives the entities what they need of the node.
 */

import { type Connection, isListening } from '../core/cluster/index.ts';
import { simulated } from '../core/platform/simulated.ts';
import type { CoreRuntime } from '../core/runtime/index.ts';
import type { Layer } from '../core/runtime/layer.ts';
import { tidy } from '../core/settings.ts';
import { holdsReceipts } from '../core/wire/handshake/handshake.ts';
import { type Role, roleOf } from '../core/wire/handshake/messages.ts';
import { Entities } from './entity/index.ts';
import type { MissingHost } from './entity/placement/host-events.ts';
import type { ResolvedDurableOptions } from './options.ts';
import { remoteFunctions } from './remote-functions.ts';
import { abilitiesOf } from './storage/contract/abilities.ts';
import { DURABLE_WARNINGS } from './warnings/index.ts';

const HELD_CHECK_MS = 50;

export class EntityLayer implements Layer {
  /** Undefined until `attach()`. */
  entities!: Entities;
  readonly openLockRows: Layer['openLockRows'];
  readonly #options: ResolvedDurableOptions;
  #clock!: CoreRuntime['env']['clock'];

  constructor(options: ResolvedDurableOptions) {
    this.#options = options;
    this.openLockRows = abilitiesOf(options.storage).locks;
  }

  get role(): Role {
    return this.entities?.role ?? (this.#options.entities.length > 0 ? 'host' : 'no host');
  }

  attach(runtime: CoreRuntime): ReturnType<Layer['attach']> {
    const { env, logger, processes } = runtime;
    logger.addWarnings(DURABLE_WARNINGS);
    if (this.#options.strict && tidy(env.host.variable('NODE_ENV')) === 'production')
      logger.report(
        'STRICT_IN_PRODUCTION',
        'strict is on under NODE_ENV=production, so calls are slower, warnings fail them, and nothing stops a crash loop. Remove the option strict or the variable BEAMISH_STRICT',
      );
    this.#clock = env.clock;
    processes.isStrict = this.#options.strict;
    this.entities = makeEntities(runtime, this.#options);
    processes.router = this.entities.router;
    return { services: this.entities.services(), functions: remoteFunctions(this.entities) };
  }

  start(): Promise<void> {
    return this.entities.start();
  }

  /** These nodes are the earlier hosts of a folder. */
  get hasFoundNodes(): boolean {
    return this.entities.siblings.hasUnjoined;
  }

  get connecting(): readonly string[] {
    return this.entities.siblings.connecting;
  }

  nodeUp({ peer: { name, creation, capabilities = 0 } }: Connection): void {
    const role = roleOf(capabilities);
    if (role === 'undeclared') this.entities.beamNodeUp(name);
    else this.entities.nodeUp(name, creation, role);
  }

  nodeDown(nodeName: string): void {
    this.entities.nodeDown(nodeName);
  }

  get notReady(): readonly string[] {
    const { problems = [], unusableStorages = [] } = this.entities ?? {};
    return [...problems.map((why) => `the node gets no keys, because ${why}`), ...unusableStorages];
  }

  /** The dashboard of another node reads these fields by name (`tools/admin/dashboard/problems.ts`). */
  summary(): object {
    const { problems, siblings, unusableStorages, meter, waits } = this.entities;
    const noKeys = [...problems, ...siblings.problems].map((why) => `it gets no keys, because ${why}`);
    const storageProblem = noKeys[0] ?? unusableStorages[0] ?? meter.trouble;
    return { waits, ...(storageProblem && { storageProblem: storageProblem.toWellFormed() }) };
  }

  /** Messages that wait for the first lookup are work too. `leave()` moves the keys that start for them. */
  deliverWaiting(leftMs: () => number): Promise<void> | undefined {
    const { router } = this.entities;
    if (!router.awaitsOwners || leftMs() <= 0) return undefined;
    const pauseMs = Math.min(HELD_CHECK_MS, leftMs());
    return new Promise<void>((resolve) => this.#clock.setTimeout(resolve, pauseMs)).then(() => {
      router.retry();
      return this.deliverWaiting(leftMs);
    });
  }

  leave(limitMs: number): Promise<void> {
    return this.entities.departure.leave(limitMs);
  }

  stop(): Promise<void> | undefined {
    this.entities?.stop();
    return this.entities?.departure.finish();
  }

  close(): Promise<void> | undefined {
    return this.entities?.close();
  }
}

function makeEntities(runtime: CoreRuntime, options: ResolvedDurableOptions): Entities {
  const { env, connections, addresses, global } = runtime;
  const { listen, limits } = runtime.options;
  return new Entities({
    system: runtime.processes,
    definitions: options.entities,
    storage: options.storage,
    weight: options.entityWeight,
    cookies: runtime.ownCookies,
    endings: env.endings,
    host: env.host,
    frameBytes: limits.frameBytes,
    setupMs: limits.setupMs,
    peers: () => [...connections.all()].flatMap(({ isBeamish, peerName }) => (isBeamish ? [peerName] : [])),
    holdsReceipts: () => Iterator.from(connections.all()).every(({ peer }) => holdsReceipts(peer)),
    hasDiscovery: runtime.hasDiscovery,
    isSimulated: env.isSimulated === true || simulated.env?.() !== undefined,
    address: listen === false ? undefined : listen.host,
    connect: (nodeName, host, port) => {
      addresses.discovered(nodeName, { host, port });
      return runtime.connectAt(nodeName, { host, port });
    },
    syncNames: async (timeout) => {
      if (global.isPresent) await global.sync({ timeout });
    },
    isSettled: () => runtime.discovery?.isSettled === true,
    whyUnsettled: () => runtime.discovery?.whyUnsettled,
    missing: () => missingHosts(runtime),
    port: () => runtime.port,
    fail: (error) => void runtime.shutdown.fail(error),
    drained: (nodeName) => connections.drained(nodeName),
    traffic: (nodeName) => {
      const connection = connections.up(nodeName);
      return connection && { reads: connection.reads, beatsMs: runtime.peerWatch?.beatsMs(nodeName) ?? 0 };
    },
    renewConnection: (nodeName) => connections.renew(nodeName),
    closeConnection: (nodeName) => connections.up(nodeName)?.close(undefined, 'connection_closed'),
    isGone: async (nodeName, port, host = addresses.hostOf(nodeName)) =>
      !(await isListening(env.streams, env.clock, host, port)),
  });
}

/** Placement asks this whether other hosts may exist. `MissingHost` explains each kind of entry. */
function missingHosts({ discovery, connections, global }: CoreRuntime): MissingHost[] {
  const found = (discovery?.missing() ?? []).map(({ name, error, origin, phase }) => {
    // `from` is the sender of a datagram.
    const hasSent = origin.whereabouts?.from !== undefined && error === undefined;
    const isAnswering = connections.isAnswering(name);
    return {
      name,
      isAlive: hasSent || isAnswering,
      isConnecting: (hasSent && phase === 'trying') || isAnswering,
    };
  });
  // A connected node names the members of its cluster when it syncs. Then this node connects to them.
  for (const name of global.unsynced) found.push({ name, isAlive: false, isConnecting: false });
  for (const name of global.members())
    if (connections.up(name) === undefined)
      found.push({ name, isAlive: connections.isAnswering(name), isConnecting: false });
  return connections.hasVisitors ? [...found, { name: '', isAlive: true, isConnecting: true }] : found;
}
