import { gossipOptionsOf } from '../../core/discovery/index.ts';
import { isLongName } from '../../core/node-name.ts';
import type { Env } from '../../core/platform/index.ts';
import type { Node } from '../../node.ts';
import type { ResolvedOptions } from '../../options.ts';
import type { Runtime } from '../../runtime.ts';
import type { CheckingProgram } from './index.ts';

/** Starts another node in this program. */
export type StartNode = (options: ResolvedOptions, env: Env) => Promise<Node>;

/**
 * Describes the node that serves the dashboard. The checks of missing nodes use its cookie, its TLS options
 * and its discovery.
 */
export function checkingNode(
  { name, options, env, addresses, cookies }: Runtime,
  start: StartNode,
): CheckingProgram {
  const { epmd, tls, discovery } = options;
  const strategies = Object.values(discovery).map((one) => ('strategy' in one ? one.strategy : one));
  return {
    env,
    self: name,
    epmdPort: epmd.port,
    get cookie() {
      return cookies.own[0];
    },
    gossip: strategies.flatMap((strategy) => gossipOptionsOf(strategy) ?? []),
    usesDatabase: strategies.some(({ kind }) => kind === 'postgres'),
    usesTls: tls !== undefined,
    addressOf: (peer) => addresses.known(peer),
    async connect(peer, at, signal) {
      const cookie = { ...options.cookie, all: cookies.own };
      // A node of its own, because this node must not join the cluster of the peer.
      const temporary = await start(
        { ...temporaryOptions(options, peer, env), cookie },
        {
          ...env,
          log: { write: () => {} },
        },
      );
      try {
        await temporary.connect(peer, { ...(at && { host: at.host, port: at.port }), signal });
      } finally {
        await temporary.stop();
      }
    },
  };
}

/** Nodes with long names cannot connect to nodes with short names. So the name is of the peer's kind. */
function temporaryOptions(options: ResolvedOptions, peer: string, { host, random }: Env): ResolvedOptions {
  const alive = `beamish-check-${Buffer.from(random.bytes(4)).toString('hex')}`;
  return {
    ...options,
    name: `${alive}@${isLongName(peer) ? '127.0.0.1' : (host.hostname().split('.')[0] ?? 'localhost')}`,
    namedBy: undefined,
    hidden: true,
    listen: false,
    epmd: { ...options.epmd, mode: 'external' },
    discovery: {},
    actors: [],
    entities: [],
    exports: {},
    registry: false,
    watchdog: undefined,
    admin: undefined,
    stopOnSignals: undefined,
    asyncContext: false,
    log: 'silent',
  };
}
