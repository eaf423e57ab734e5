import { familyOf, isLoopback } from '../platform/address.ts';
import type { Host, NetworkInterface } from '../platform/index.ts';
import type { Strategy } from './strategy.ts';

const LOOPBACK = '127.0.0.1';
/** An address that no machine has (TEST-NET-1). Packets to it would take the default route. */
const ANYWHERE = '192.0.2.1';

/**
 * Chooses the host in the name of a node whose options contain no name: the address of the interface that
 * discovery uses. Returns 127.0.0.1 if all strategies stay on this machine, or if this machine has no other
 * address.
 */
export async function ownHost(strategies: readonly Strategy[], host: Host): Promise<string> {
  const interfaces = interfacesOf(host);
  for (const strategy of strategies) {
    const destination = strategy.towards?.(interfaces) ?? ANYWHERE;
    if (isLoopback(destination)) continue;
    const source = await host.sourceAddress?.(destination);
    if (source !== undefined && isUsable(source)) return source;
    const outer = interfaces.filter(({ internal, address }) => !internal && isUsable(address));
    const found = outer.find(({ family }) => family === familyOf(destination)) ?? outer[0];
    if (found !== undefined) return found.address;
  }
  return LOOPBACK;
}

/** Other machines cannot use a link-local IPv6 address without the name of their own interface. */
const isUsable = (address: string): boolean => !isLoopback(address) && !/^fe80:/i.test(address);

function interfacesOf(host: Host): readonly NetworkInterface[] {
  try {
    return host.interfaces();
  } catch {
    return [];
  }
}
