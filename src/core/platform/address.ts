import { isIP } from 'node:net';
import type { NetworkInterface } from './index.ts';

export type Family = 'IPv4' | 'IPv6';

/** An IPv6 address may have a zone: `fe80::1%eth0`. */
export function familyOf(address: string): Family | undefined {
  // `isIP` refuses some names of interfaces, such as `br_lan`.
  const version = isIP(address.replace(/%[^%]+$/, '%0'));
  return version === 0 ? undefined : version === 4 ? 'IPv4' : 'IPv6';
}

export const zoneOf = (address: string): string | undefined => address.split('%')[1];

/** Whether an address is a multicast group: 224.0.0.0/4 or ff00::/8. */
export function isGroup(address: string): boolean {
  if (familyOf(address) === 'IPv6') return /^ff[0-9a-f]{2}:/i.test(address);
  const first = Number(address.split('.')[0]);
  return first >= 224 && first <= 239;
}

export const isLoopback = (host: string): boolean =>
  host.startsWith('127.') || host === '::1' || host === 'localhost';

export const anyAddress = (family: Family): string => (family === 'IPv4' ? '0.0.0.0' : '::');

export const isAny = (address: string): boolean => address === '0.0.0.0' || /^[0:]+$/.test(address);

/** Every address of 127.0.0.0/8 belongs to the loopback interface. */
export function findInterface(
  interfaces: readonly NetworkInterface[],
  nameOrAddress: string,
): NetworkInterface | undefined {
  const bare = nameOrAddress.split('%')[0];
  return (
    interfaces.find((one) => one.address === bare) ??
    interfaces.find((one) => one.name === nameOrAddress) ??
    (bare?.startsWith('127.') && familyOf(bare) === 'IPv4'
      ? interfaces.find((one) => one.internal && one.family === 'IPv4')
      : undefined)
  );
}

export function listInterfaces(interfaces: readonly NetworkInterface[] = []): string {
  if (interfaces.length === 0) return 'The system lists no network interface that is up';
  return `This machine has the interfaces ${interfaces.map((one) => `${one.name} ${one.address}`).join(', ')}`;
}
