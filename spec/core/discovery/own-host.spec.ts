import { describe, expect, it } from 'vitest';
import {
  ADDRESS_WAIT_MS,
  ownHost,
  waitForAddress,
  watchOwnHost,
} from '../../../src/core/discovery/own-host.ts';
import type { Host, NetworkInterface } from '../../../src/core/platform/index.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { dns, epmd, gossip, hosts, type Strategy } from '../../../src/index.ts';
import { world } from './virtual.ts';

const nic = (name: string, address: string, internal = false): NetworkInterface => ({
  name,
  address,
  family: address.includes(':') ? 'IPv6' : 'IPv4',
  netmask: '',
  internal,
});
const LOOPBACK = nic('lo', '127.0.0.1', true);
const ALL = [LOOPBACK, nic('eth0', 'fe80::1'), nic('eth0', '10.0.0.5'), nic('eth1', '10.1.0.5')];

/** @param routes - for each destination, the address from which the machine sends there */
const machine = (interfaces: readonly NetworkInterface[], routes: Record<string, string> = {}): Host => ({
  ...platformEnv().host,
  interfaces: () => interfaces,
  sourceAddress: (destination) => Promise.resolve(routes[destination]),
});

describe('the host of a node without a name', () => {
  it('is the address from which gossip is sent', async () => {
    const host = machine(ALL, { '230.1.1.251': '10.1.0.5', '10.0.0.5': '10.0.0.5' });
    expect(await ownHost([gossip()], host)).toBe('10.1.0.5');
    expect(await ownHost([gossip({ multicastIf: 'eth0' })], host)).toBe('10.0.0.5');
    expect(await ownHost([epmd(), gossip()], host)).toBe('10.1.0.5');
  });

  it('is the first address that other machines can reach if the machine has no route for discovery', async () => {
    expect(await ownHost([dns({ query: 'q', basename: 'b' })], machine(ALL))).toBe('10.0.0.5');
    const ipv6 = [LOOPBACK, nic('eth0', 'fe80::1'), nic('eth0', 'fd00::5')];
    expect(await ownHost([gossip()], machine(ipv6))).toBe('fd00::5');
  });

  it('is 127.0.0.1 when discovery stays on this machine, or the machine has no network', async () => {
    const host = machine(ALL, { '230.1.1.251': '10.1.0.5' });
    for (const strategy of [gossip({ multicastIf: '127.0.0.1' }), epmd(), hosts(['a@127.0.0.1'])])
      expect(await ownHost([strategy], host)).toBe('127.0.0.1');
    expect(await ownHost([], host)).toBe('127.0.0.1');
    expect(await ownHost([gossip()], machine([LOOPBACK]))).toBe('127.0.0.1');
  });

  it('can be found on a real system, because `sourceAddress` works there', async () => {
    expect(await platformEnv().host.sourceAddress?.('127.0.0.1')).toBe('127.0.0.1');
  });
});

describe('a node that starts before its network', () => {
  const ETH0 = nic('eth0', '10.0.0.5');

  /** Returns how long the start waits. `eth0` gets its address at `atMs`. */
  async function waited(strategy: Strategy, before: NetworkInterface[], links: string[], atMs = 3_000) {
    const { clock } = world();
    const host = {
      ...machine([]),
      interfaces: () => (clock.nowMs() < atMs ? before : [...before, ETH0]),
      hasInterface: (name: string) => name === 'eth0',
      links: () => links,
    };
    const lines: string[] = [];
    const done = waitForAddress([strategy], { host, clock }, (text) => lines.push(text)).then(() =>
      clock.nowMs(),
    );
    await clock.advance(ADDRESS_WAIT_MS + 1_000);
    return [await done, lines.length];
  }

  it('waits for an interface that has a link, or that its options name', async () => {
    for (const strategy of [gossip(), dns({ query: 'q' }), hosts(['10.0.0.6'])])
      expect(await waited(strategy, [LOOPBACK], ['eth0'])).toEqual([3_000, 1]);
    const others = [LOOPBACK, nic('docker0', '172.17.0.1'), nic('eth0', 'fe80::1')];
    expect(await waited(gossip({ multicastIf: 'eth0' }), others, [])).toEqual([3_000, 1]);
    expect(await waited(gossip(), [LOOPBACK], ['eth0'], Number.POSITIVE_INFINITY)).toEqual([
      ADDRESS_WAIT_MS,
      2,
    ]);
  });

  it('does not wait if the machine is offline, or discovery stays on it', async () => {
    expect(await waited(gossip(), [LOOPBACK], [])).toEqual([0, 0]);
    for (const strategy of [epmd(), hosts(['a@127.0.0.1']), gossip({ multicastIf: 'lo' })])
      expect(await waited(strategy, [LOOPBACK], ['eth0'])).toEqual([0, 0]);
  });

  it('warns once that its name is useless when the network comes later', async () => {
    const interfaces = [LOOPBACK];
    const { env, logger, clock, lines } = world({ host: machine(interfaces) });
    for (const strategy of [gossip(), epmd()]) watchOwnHost('a@127.0.0.1', [strategy], env, logger);
    await clock.advance(20_000);
    expect(lines).toEqual([]);
    interfaces.push(ETH0);
    await clock.advance(20_000);
    expect(lines).toMatchObject([
      { code: 'NETWORK_ADDRESS_MISSING', message: expect.stringContaining(ETH0.address) },
    ]);
  });
});
