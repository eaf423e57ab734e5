/** Finds out whether gossip can work on this machine. Some firewalls, VPNs and sandboxes block multicast. */
import { createSocket } from 'node:dgram';
import { GROUP, HOST } from './events.ts';

const ATTEMPTS = 20;
const PAUSE_MS = 100;

/** Sends datagrams to the multicast group. Resolves with undefined if one comes back, or else with the reason. */
export function whyNoMulticast(port: number): Promise<string | undefined> {
  const socket = createSocket({ type: 'udp4', reuseAddr: true });
  let timer: NodeJS.Timeout | undefined;
  return new Promise<string | undefined>((resolve) => {
    let sent = 0;
    // This counts attempts instead of time, so that a busy machine does not look like a blocked one.
    const send = (): void => {
      if (sent++ === ATTEMPTS) resolve(`datagrams to ${GROUP} do not arrive`);
      else socket.send('probe', port, GROUP, (error) => error && resolve(error.message));
    };
    socket.on('message', () => resolve(undefined));
    socket.on('error', (error) => resolve(error.message));
    socket.bind(port, () => {
      try {
        socket.setMulticastInterface(HOST);
        socket.addMembership(GROUP, HOST);
        timer = setInterval(send, PAUSE_MS);
        send();
      } catch (error) {
        resolve((error as Error).message);
      }
    });
  }).finally(() => {
    clearInterval(timer);
    socket.close();
  });
}
