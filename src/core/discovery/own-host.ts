/**
 * Chooses the host in the name of a node. A name cannot change later, so a node that starts before its
 * network waits for an address. If the address comes too late for that, the log says so.
 */
import { hostOf } from '../node-name.ts';
import { familyOf, isLoopback } from '../platform/address.ts';
import { upkeepOf } from '../platform/clock.ts';
import type { Env, Host, NetworkInterface, TimerHandle } from '../platform/index.ts';
import type { Logger } from '../platform/logger.ts';
import type { Strategy } from './strategy.ts';

const LOOPBACK = '127.0.0.1';
/** An address that no machine has (TEST-NET-1). Packets to it would take the default route. */
const ANYWHERE = '192.0.2.1';
/** DHCP takes a few seconds, or half a minute behind a switch that runs the spanning tree protocol. */
export const ADDRESS_WAIT_MS = 40_000;
const ADDRESS_POLL_MS = 250;
const WATCH_MS = 5_000;

/**
 * Chooses the host for a node without the option `name`: the address of the interface that discovery uses.
 * Returns 127.0.0.1 if all strategies stay on this machine, or if it has no other address.
 */
export async function ownHost(strategies: readonly Strategy[], host: Host): Promise<string> {
  const interfaces = interfacesOf(host);
  for (const strategy of strategies) {
    const destination = strategy.towards?.(interfaces) ?? ANYWHERE;
    if (isLoopback(destination)) continue;
    const source = await host.sourceAddress?.(destination);
    if (source !== undefined && isUsable(source)) return source;
    const outer = interfaces.filter(isOuter);
    const found = outer.find(({ family }) => family === familyOf(destination)) ?? outer[0];
    if (found !== undefined) return found.address;
  }
  return LOOPBACK;
}

/** Call it before `ownHost`. A machine without a link, such as a laptop that is offline, does not wait. */
export async function waitForAddress(
  strategies: readonly Strategy[],
  { host, clock }: Pick<Env, 'host' | 'clock'>,
  warn: (text: string) => void,
): Promise<void> {
  const name = lateInterface(strategies, host);
  if (name === undefined) return;
  warn(`the node waits up to ${ADDRESS_WAIT_MS} ms until interface "${name}" has an address for its name`);
  for (const endMs = clock.nowMs() + ADDRESS_WAIT_MS; clock.nowMs() < endMs;) {
    await new Promise<void>((resolve) => clock.setTimeout(resolve, ADDRESS_POLL_MS));
    if (lateInterface(strategies, host) === undefined) return;
  }
  warn(
    `interface "${name}" has no address, so other machines may not reach this node. Restart it when the network is up`,
  );
}

/** Returns the name of an interface that discovery needs, and that has no address yet. */
function lateInterface(strategies: readonly Strategy[], host: Host): string | undefined {
  if (strategies.length === 0) return undefined;
  const interfaces = interfacesOf(host);
  // Some sandboxes list nothing.
  if (interfaces.length === 0) return undefined;
  const ready = interfaces.filter((one) => one.internal || isOuter(one));
  for (const { interfaceName: name } of strategies)
    if (name !== undefined && !ready.some((one) => one.name === name) && host.hasInterface?.(name))
      return name;
  return interfaces.some(isOuter) || !needNetwork(strategies, interfaces) ? undefined : host.links?.()[0];
}

/**
 * Warns once if a node with a loopback name has started without a network, and the network comes.
 * @returns a function that ends the watch
 */
export function watchOwnHost(
  nodeName: string,
  strategies: readonly Strategy[],
  env: Env,
  logger: Logger,
): (() => void) | undefined {
  if (strategies.length === 0 || !isLoopback(hostOf(nodeName))) return undefined;
  const interfaces = interfacesOf(env.host);
  if (interfaces.some(isOuter) || !needNetwork(strategies, interfaces)) return undefined;
  const clock = upkeepOf(env.clock);
  let timer: TimerHandle;
  const look = (): void => {
    const outer = interfacesOf(env.host).find(isOuter);
    if (outer === undefined) timer = clock.setTimeout(look, WATCH_MS);
    else
      logger.report(
        'NETWORK_ADDRESS_MISSING',
        `other machines cannot reach this node: it got the name ${nodeName} before "${outer.name}" got the address ${outer.address}. ` +
          'Restart it, and start it after the network in future (systemd: After=network-online.target)',
      );
  };
  look();
  return () => clock.clearTimeout(timer);
}

/** Whether a strategy would look for nodes on other machines if this machine had an address. */
function needNetwork(strategies: readonly Strategy[], interfaces: readonly NetworkInterface[]): boolean {
  const later: NetworkInterface = {
    name: '?',
    address: ANYWHERE,
    family: 'IPv4',
    netmask: '255.255.255.0',
    internal: false,
  };
  return strategies.some((strategy) => !isLoopback(strategy.towards?.([...interfaces, later]) ?? ANYWHERE));
}

const isOuter = ({ internal, address }: NetworkInterface): boolean => !internal && isUsable(address);

/** Other machines cannot use a link-local IPv6 address without the name of their own interface. */
const isUsable = (address: string): boolean => !isLoopback(address) && !/^fe80:/i.test(address);

function interfacesOf(host: Host): readonly NetworkInterface[] {
  try {
    return host.interfaces();
  } catch {
    return [];
  }
}
