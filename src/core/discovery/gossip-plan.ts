/** Computes from the options of `gossip()` and the machine's interfaces which sockets and groups to use. */
import { wrongOption } from '../checks.ts';
import type { OptionsError } from '../errors.ts';
import {
  anyAddress,
  type Family,
  familyOf,
  findInterface,
  isAny,
  listInterfaces,
  zoneOf,
} from '../platform/address.ts';
import type { NetworkInterface } from '../platform/index.ts';
import { GOSSIP_DEFAULTS, type GossipOptions, targetsOf } from './gossip-options.ts';

/** One socket for IPv4 and one for IPv6, if the options have addresses of both kinds. */
export interface GossipPlan {
  readonly port: number;
  readonly ttl: number;
  readonly broadcast: boolean;
  readonly sockets: readonly SocketPlan[];
}

export interface SocketPlan {
  readonly family: Family;
  readonly host: string;
  /** The multicast interface: an IPv4 address or `::%eth0`, as in Node.js. Undefined: the system chooses. */
  readonly interfaceAddress: string | undefined;
  /** Groups to join and to send to, or broadcast addresses. */
  readonly targets: readonly string[];
}

export const interfaceOf = (group: string, { interfaceAddress }: SocketPlan): string | undefined => {
  const zone = zoneOf(group);
  return zone === undefined ? interfaceAddress : ipv6Interface(zone);
};

const ipv6Interface = (name: string): string => `::%${name}`;

/** @throws OptionsError if the options name an address or interface that this machine does not have */
export function planGossip(options: GossipOptions, interfaces: readonly NetworkInterface[]): GossipPlan {
  const { ifAddr = GOSSIP_DEFAULTS.ifAddr, multicastIf } = options;
  const missing = (option: string, expected: string, got: string): OptionsError =>
    wrongOption(`gossip.${option}`, expected, `"${got}". ${listInterfaces(interfaces)}`);

  if (!isAny(ifAddr) && findInterface(interfaces, ifAddr) === undefined)
    throw missing('ifAddr', 'an address of this machine, or "0.0.0.0" for all of them', ifAddr);
  const chosen = multicastIf === undefined ? undefined : findInterface(interfaces, multicastIf);
  if (multicastIf !== undefined && chosen === undefined)
    throw missing('multicastIf', 'an interface of this machine', multicastIf);
  const unknown = groupWithUnknownZone(options, interfaces);
  if (unknown !== undefined)
    throw missing('multicastAddr', 'an interface of this machine after the %', unknown);

  const interfaceFor = (family: Family): string | undefined => {
    if (chosen === undefined) return loopbackIfAlone(family, interfaces);
    if (family === 'IPv6') return ipv6Interface(chosen.name);
    if (familyOf(multicastIf!) === 'IPv4') return multicastIf;
    const own = interfaces.find((one) => one.name === chosen.name && one.family === 'IPv4');
    if (own !== undefined) return own.address;
    throw missing('multicastIf', 'an interface with an IPv4 address, for an IPv4 group', multicastIf!);
  };
  const targets = targetsOf(options);
  const sockets = (['IPv4', 'IPv6'] as const)
    .map((family) => ({ family, targets: targets.filter((target) => familyOf(target) === family) }))
    .filter((plan) => plan.targets.length > 0)
    .map(
      ({ family, targets }): SocketPlan => ({
        family,
        targets,
        host: familyOf(ifAddr) === family ? ifAddr : anyAddress(family),
        interfaceAddress: interfaceFor(family),
      }),
    );
  return {
    port: options.port ?? GOSSIP_DEFAULTS.port,
    ttl: options.multicastTtl ?? GOSSIP_DEFAULTS.multicastTtl,
    broadcast: options.broadcastOnly ?? GOSSIP_DEFAULTS.broadcastOnly,
    sockets,
  };
}

/**
 * Returns the loopback interface if the machine has no other interface. The system chooses no interface for
 * multicast then, but the nodes of this machine should still find each other.
 */
function loopbackIfAlone(family: Family, interfaces: readonly NetworkInterface[]): string | undefined {
  if (interfaces.some(({ internal }) => !internal)) return undefined;
  const own = interfaces.find((one) => one.family === family);
  return own && (family === 'IPv6' ? ipv6Interface(own.name) : own.address);
}

/** Returns the first group whose zone (the part after `%`) is not the name of an interface that is up. */
export const groupWithUnknownZone = (
  options: GossipOptions,
  interfaces: readonly NetworkInterface[],
): string | undefined =>
  targetsOf(options).find((target) => {
    const zone = zoneOf(target);
    return zone !== undefined && !interfaces.some(({ name }) => name === zone);
  });

export function leavesMachine(options: GossipOptions, interfaces: readonly NetworkInterface[]): boolean {
  const { multicastIf = '', broadcastOnly } = options;
  if (interfaces.every(({ internal }) => internal)) return false;
  return targetsOf(options).some((target) =>
    broadcastOnly
      ? !target.startsWith('127.')
      : findInterface(interfaces, zoneOf(target) ?? multicastIf)?.internal !== true,
  );
}

/** The result of `Strategy.towards`: it decides which address the node gets in its name. */
export function destinationOf(options: GossipOptions, interfaces: readonly NetworkInterface[]): string {
  if (!leavesMachine(options, interfaces)) return '127.0.0.1';
  const [target] = targetsOf(options) as [string];
  const { multicastIf } = options;
  if (multicastIf === undefined) return target;
  const chosen = findInterface(interfaces, multicastIf);
  const own = interfaces.find(({ name, family }) => name === chosen?.name && family === familyOf(target));
  return familyOf(multicastIf) === undefined ? (own?.address ?? target) : multicastIf;
}

/**
 * Returns undefined if this node accepts all datagrams. If gossip stays on this machine, datagrams of other
 * machines must be ignored, since the socket also receives datagrams that are sent directly to its port.
 */
export function allowedSenders(
  options: GossipOptions,
  interfaces: readonly NetworkInterface[],
): ReadonlySet<string> | undefined {
  if (interfaces.every(({ internal }) => internal) || leavesMachine(options, interfaces)) return undefined;
  return new Set(interfaces.map(({ address }) => address));
}
