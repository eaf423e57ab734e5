/** The strategy `gossip()`. It checks the options and the machine, and starts `gossip-driver.ts`. */
import { OptionsError } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import { isLoopback, zoneOf } from '../platform/address.ts';
import type { NetworkInterface } from '../platform/index.ts';
import { loadXState, withXState } from '../platform/xstate.ts';
import { isBlank, tidyOptions } from '../settings.ts';
import { plainFormat } from '../wire/gossip/datagram.ts';
import { encryptedFormat } from '../wire/gossip/encrypted.ts';
import { sealedFormat } from '../wire/gossip/sealed.ts';
import { GossipWire } from '../wire/gossip/wire.ts';
import { GossipDriver } from './gossip-driver.ts';
import {
  checkGossipOptions,
  type GossipOptions,
  secretsOf,
  spelledSecrets,
  targetsOf,
} from './gossip-options.ts';
import { destinationOf, groupWithUnknownZone, leavesMachine, planGossip } from './gossip-plan.ts';
import type { Strategy, StrategyContext } from './strategy.ts';

/**
 * Finds nodes on the local network without a list. Each node periodically sends its name by UDP multicast or
 * broadcast. It is the protocol of `Cluster.Strategy.Gossip` in Elixir's library libcluster, so Erlang nodes
 * with the same options take part.
 *
 * Set `secret` if other people can use the network. Without it, any machine on the network can send node
 * names, and this node connects to them.
 *
 * ```ts
 * import { gossip, startNode } from 'beamish';
 *
 * const discovery = gossip({
 *   port: 45892,
 *   ifAddr: '0.0.0.0', // libcluster's if_addr
 *   multicastAddr: '233.252.1.32',
 *   multicastTtl: 1,
 *   secret: process.env.GOSSIP_SECRET,
 * });
 * const node = await startNode({ discovery });
 * await node.stop();
 * ```
 *
 * The options are those of libcluster, in camelCase. Give each cluster on a network its own `port`, so that
 * the clusters do not receive each other's datagrams. A `secret` of its own also keeps a cluster apart. If
 * only their cookies differ, the clusters stay apart, but their nodes keep trying to connect. A node ignores
 * a datagram that it cannot read, and counts it in `node.inspect().counters`, for example as
 * `gossip.ignored.malformed`.
 *
 * A starting node sends heartbeats at 0, 100, 300, 700 and 1,500 ms. Each other node answers after a random
 * delay, unless it is connecting to the new node and three nodes have answered. A node that cannot connect,
 * for example because of a wrong cookie, answers up to once a second. With `seal`, so does a node that still
 * has a connection from before the new node's restart. Nodes with libcluster send no answers. On a local
 * network, a join costs about ten datagrams for each multicast group, whatever the size of the cluster.
 *
 * If a node's own heartbeats do not return within 2 s, the node joins the multicast groups again every
 * minute. The node also joins the groups again if its heartbeats stop returning, by default for 17 s. A
 * broken socket is reopened after a random backoff from 250 ms to 10 s, or at once if the interfaces change.
 * The node checks the interfaces every 2 s. Unlike libcluster, the strategy needs no supervisor: after a
 * crash, it restarts with a backoff from half a second to a minute.
 *
 * @throws OptionsError if an option has a wrong value. `startNode()` rejects with this error if `multicastIf`
 *   names an interface that does not exist
 */
export function gossip(options: GossipOptions = {}): Strategy {
  options = tidyOptions(options, ['secret']);
  checkGossipOptions(options);
  loadXState();
  const secrets = secretsOf(options);
  const { seal, wire: kind = seal === undefined ? 'libcluster' : 'sealed' } = options;
  const open =
    kind === 'sealed' ? undefined : secrets.length === 0 ? plainFormat : encryptedFormat(...secrets);
  // Created once for all runs of the strategy, because it takes a tenth of a second to compute each key.
  const sealed = kind === 'libcluster' ? undefined : sealedFormat(secrets);
  const spellings = spelledSecrets(options)[0]?.length;
  const strategy: Strategy = {
    kind: 'gossip',
    towards: (interfaces) => destinationOf(options, interfaces),
    interfaceName: options.multicastIf ?? zoneOf(targetsOf(options)[0]!),
    start(context) {
      checkMachine(options, context);
      const wire = new GossipWire(context.self, open, sealed, context.datagramBytes, spellings);
      return withXState((xstate) => new GossipDriver(xstate, options, wire, context).start());
    },
  };
  OPTIONS.set(strategy, options);
  return strategy;
}

/** The options contain secrets, and programs may print their strategies, so the options are kept here. */
const OPTIONS = new WeakMap<object, GossipOptions>();

/** Returns undefined for other strategies. The checks of the dashboard use the options. */
export const gossipOptionsOf = (strategy: object): GossipOptions | undefined => OPTIONS.get(strategy);

/** Whether the program has given an undefined or empty secret, often from an unset environment variable. */
function lacksSecret(options: GossipOptions): boolean {
  const secrets = secretsOf(options);
  return secrets.length === 0 ? 'secret' in options : secrets.some(isBlank);
}

const NO_SECRET =
  'gossip is not encrypted, because the secret in gossip({ secret }) is undefined or empty. Set it, or check the environment variable that should contain it';

const NOT_ENCRYPTED =
  'gossip is not encrypted, so any machine on this network can make this node connect to any address. Set the same ' +
  'gossip({ secret }) on all nodes, or keep gossip on this machine with gossip({ multicastIf: "127.0.0.1" })';

/** If an interface exists but is not up yet, the node starts, and the driver waits for the interface. */
function checkMachine(options: GossipOptions, { env: { host }, logger, self }: StrategyContext): void {
  if (lacksSecret(options)) logger.report('GOSSIP_NOT_ENCRYPTED', NO_SECRET, { per: 'empty' });
  let interfaces: readonly NetworkInterface[];
  try {
    interfaces = host.interfaces();
  } catch {
    // The driver reports this error when it opens its sockets.
    return;
  }
  try {
    planGossip(options, interfaces);
    // A node with a loopback address in its name ignores other machines, so it needs no encryption.
    const isOpen = !('secret' in options) && !isLoopback(hostOf(self.name));
    if (isOpen && leavesMachine(options, interfaces)) logger.report('GOSSIP_NOT_ENCRYPTED', NOT_ENCRYPTED);
  } catch (error) {
    const name = missingInterface(error, options, interfaces);
    if (name === undefined || host.hasInterface?.(name) !== true) throw error;
    logger.report('GOSSIP_SOCKET_FAILED', `gossip waits: interface "${name}" is down or has no address yet`, {
      per: `down ${name}`,
    });
  }
}

/** Returns undefined if the error of `planGossip` has another cause. */
function missingInterface(
  error: unknown,
  options: GossipOptions,
  interfaces: readonly NetworkInterface[],
): string | undefined {
  if (!(error instanceof OptionsError)) return undefined;
  if (error.option === 'gossip.multicastIf') return options.multicastIf;
  return error.option === 'gossip.multicastAddr'
    ? zoneOf(groupWithUnknownZone(options, interfaces) ?? '')
    : undefined;
}
