/**
 * Options for tests that need more of the loopback interface than each machine has. macOS has only the address 127.0.0.1 there, and
 * firewalls and VPNs drop multicast.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import type { TestOptions } from 'vitest';
import { skipBecause } from './skip.ts';

/** A count and not a deadline, so that a busy machine does not look like one that drops datagrams. */
const PROBES = 50;

/** Whether a datagram to this address comes back. */
async function arrives(address: string, isGroup = false): Promise<boolean> {
  let hasArrived = false;
  const socket = createSocket('udp4', () => (hasArrived = true));
  try {
    await once(socket.bind(0), 'listening');
    if (isGroup) {
      socket.setMulticastInterface('127.0.0.1');
      socket.addMembership(address, '127.0.0.1');
    } else socket.setBroadcast(true);
    for (let sent = 0; sent < PROBES && !hasArrived; sent++) {
      socket.send('probe', socket.address().port, address, () => {});
      await setTimeout(10);
    }
    return hasArrived;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

export const needsMulticast = async (): Promise<TestOptions> =>
  (await arrives('230.1.1.251', true)) ? {} : skipBecause('this machine drops multicast on 127.0.0.1');

/** @param address - such as 127.0.0.2, or the broadcast address 127.255.255.255 */
export const needsLoopback = async (address: string): Promise<TestOptions> =>
  (await arrives(address)) ? {} : skipBecause(`the loopback interface of this machine lacks ${address}`);
