import { isUtf8 } from 'node:buffer';
import {
  checkBoolean,
  checkInteger,
  checkOneOf,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../checks.ts';
import { familyOf, isAny, isGroup } from '../platform/address.ts';
import { isBlank, spellings, withoutBlanks } from '../settings.ts';
import type { Wire } from '../wire/gossip/wire.ts';
import { MAX_HEARTBEAT_PAUSE_MS } from './gossip-machine.ts';

/**
 * Options of `gossip()`. They correspond to the options of libcluster's strategy `Cluster.Strategy.Gossip`.
 */
export interface GossipOptions {
  /** UDP port, the same on all nodes. @default 45892 */
  readonly port?: number;
  /**
   * Address to bind. On Linux, a socket that is bound to one address receives no multicast. To choose an
   * interface, use `multicastIf` instead. @default "0.0.0.0"
   */
  readonly ifAddr?: string;
  /**
   * Multicast groups to join and to send to. With `broadcastOnly`: the broadcast addresses to send to. An
   * IPv6 group can have its own interface (`ff02::fb%eth0`), which then replaces `multicastIf`.
   * @default libcluster's groups "230.1.1.251" (up to 3.2) and "233.252.1.32" (since 3.3). With
   *   `broadcastOnly`: "255.255.255.255"
   */
  readonly multicastAddr?: string | readonly string[];
  /** Address or name of the network interface for multicast. @default the system chooses */
  readonly multicastIf?: string;
  /**
   * Time to live (TTL) of the datagrams, 0 to 255. Each router takes 1, so 1 stays on the local network.
   * @default 1
   */
  readonly multicastTtl?: number;
  /** Whether to use broadcast instead of multicast. @default false */
  readonly broadcastOnly?: boolean;
  /**
   * Encrypts the datagrams. It must be the same on all nodes. A string counts as UTF-8. With a list, the node
   * encrypts with the first secret and accepts all of them. So you can rotate the secret without downtime:
   * set `[old, new]` on every node, then `[new, old]`, then `new`.
   *
   * libcluster takes each byte of a secret. So if the first secret has whitespace or quotes around it, the
   * node sends each heartbeat twice: with and without them. @default no encryption
   */
  readonly secret?: string | Uint8Array | readonly (string | Uint8Array)[];
  /**
   * `"secretbox"` authenticates the datagrams too, and includes the node's port, so that no port mapper is
   * needed. Each sealed datagram carries a sequence number and a time, so nodes refuse replayed datagrams.
   * Erlang nodes cannot read these datagrams. Needs `secret`. @default none
   */
  readonly seal?: 'secretbox';
  /**
   * Which datagrams to send and accept: `"libcluster"`, `"sealed"`, or `"both"`. To introduce `seal`, deploy
   * it with `"both"` node by node, and then remove this option. If the cluster has no secret yet, use two
   * topologies instead, one plain and one sealed.
   * @default "sealed" with `seal`, otherwise "libcluster"
   */
  readonly wire?: Wire;
  /**
   * Longest pause between two heartbeats, in ms, from 1,000 to 600,000. The shortest pause grows with the
   * number of connected nodes, up to four fifths of the longest. With more than the default, nodes with
   * libcluster find this node later.
   *
   * A new node does not wait for this pause, because a few nodes answer its first heartbeat.
   * @default 5000
   */
  readonly heartbeatPause?: number;
}

export const GOSSIP_DEFAULTS = {
  port: 45_892,
  ifAddr: '0.0.0.0',
  multicastAddr: ['230.1.1.251', '233.252.1.32'],
  broadcastAddr: ['255.255.255.255'],
  multicastTtl: 1,
  broadcastOnly: false,
  heartbeatPause: MAX_HEARTBEAT_PAUSE_MS,
} as const;

const KNOWN = [
  'port',
  'ifAddr',
  'multicastAddr',
  'multicastIf',
  'multicastTtl',
  'broadcastOnly',
  'secret',
  'seal',
  'wire',
  'heartbeatPause',
] as const;

/** Checks what does not depend on the network interfaces. `planGossip` does the rest. @throws OptionsError */
export function checkGossipOptions(options: GossipOptions): void {
  const { port, ifAddr, multicastIf, multicastTtl, broadcastOnly, heartbeatPause } = checkOptions(
    'gossip',
    options,
    KNOWN,
  );
  if (port !== undefined) checkInteger('gossip.port', port, 1, 65_535);
  if (multicastTtl !== undefined) checkInteger('gossip.multicastTtl', multicastTtl, 0, 255);
  if (heartbeatPause !== undefined) checkInteger('gossip.heartbeatPause', heartbeatPause, 1_000, 600_000);
  if (broadcastOnly !== undefined) checkBoolean('gossip.broadcastOnly', broadcastOnly);
  if (multicastIf !== undefined)
    checkText('gossip.multicastIf', multicastIf, 'the address or name of a network interface');
  checkSecrets(options);
  const targets = targetsOf(options);
  if (targets.length === 0) throw wrongOption('gossip.multicastAddr', 'at least one address', show(targets));
  for (const target of targets) checkTarget(target, broadcastOnly ?? GOSSIP_DEFAULTS.broadcastOnly);
  if (ifAddr !== undefined) checkBoundAddress(ifAddr, targets);
}

function checkBoundAddress(ifAddr: string, targets: readonly string[]): void {
  const family = typeof ifAddr === 'string' ? familyOf(ifAddr) : undefined;
  if (family === undefined)
    throw wrongOption(
      'gossip.ifAddr',
      'an IP address of this machine, or "0.0.0.0" for all of them',
      show(ifAddr),
    );
  if (!isAny(ifAddr) && targets.every((target) => familyOf(target) !== family))
    throw wrongOption('gossip.ifAddr', 'an address of the same family as multicastAddr', show(ifAddr));
}

function checkTarget(target: string, broadcastOnly: boolean): void {
  const family = typeof target === 'string' ? familyOf(target) : undefined;
  const refuse = (expected: string, advice = ''): never => {
    throw wrongOption('gossip.multicastAddr', expected, `${show(target)}${advice}`);
  };
  if (family === undefined) refuse('an IP address or a list of them');
  const isMulticast = isGroup(target);
  if (broadcastOnly && (isMulticast || family === 'IPv6'))
    refuse('"255.255.255.255" or the broadcast address of a subnet, because broadcastOnly is set');
  if (!broadcastOnly && !isMulticast)
    refuse(
      'a multicast group (224.0.0.0 to 239.255.255.255, or ff02::…)',
      '. To use a broadcast address, set broadcastOnly',
    );
}

function checkSecrets({ secret, seal, wire }: GossipOptions): void {
  const isSecret = (value: unknown): boolean => typeof value === 'string' || value instanceof Uint8Array;
  const isList = Array.isArray(secret) && secret.length > 0 && secret.every(isSecret);
  // The error never shows the value.
  if (secret !== undefined && !isSecret(secret) && !isList)
    throw wrongOption('gossip.secret', 'a string, bytes, or a list of them', 'something else');
  if (seal !== undefined) {
    checkOneOf('gossip.seal', seal, ['secretbox']);
    if (secret === undefined || [secret].flat().every(isBlank))
      throw wrongOption('gossip.secret', 'a secret, because seal is set', 'none');
  }
  if (wire === undefined) return;
  checkOneOf('gossip.wire', wire, ['libcluster', 'sealed', 'both']);
  if (seal === undefined && wire !== 'libcluster')
    throw wrongOption(
      'gossip.wire',
      '"libcluster", because seal is not set',
      `${show(wire)}. Set seal: "secretbox"`,
    );
  if (seal !== undefined && wire === 'libcluster')
    throw wrongOption('gossip.wire', '"sealed" or "both", because seal is set', show(wire));
}

/** Returns the spellings of each secret. Bytes that are text, as from a file, have those of their text. */
export function spelledSecrets({
  secret = [],
}: GossipOptions): readonly (readonly (string | Uint8Array)[])[] {
  const given = [secret]
    .flat()
    .map((one) => (typeof one !== 'string' && isUtf8(one) ? Buffer.from(one).toString() : one));
  // libcluster allows an empty secret.
  const secrets = given.every(isBlank) ? given : withoutBlanks(given);
  return secrets.map((one) => (typeof one === 'string' ? spellings(one) : [one]));
}

export const secretsOf = (options: GossipOptions): readonly (string | Uint8Array)[] =>
  spelledSecrets(options).flat();

export function targetsOf({ multicastAddr, broadcastOnly }: GossipOptions): readonly string[] {
  if (multicastAddr === undefined)
    return broadcastOnly ? GOSSIP_DEFAULTS.broadcastAddr : GOSSIP_DEFAULTS.multicastAddr;
  return [...new Set(Array.isArray(multicastAddr) ? multicastAddr : [multicastAddr])];
}
