import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';

/** If an address does not answer within this time, the next address is tried too (RFC 8305, section 5). */
const NEXT_ADDRESS_MS = 250;
/** A limit, because a forged heartbeat may name a host with very many addresses. */
const MAX_ADDRESSES = 8;

/**
 * Connects to the first address that answers. A slow address may still answer while the next address is
 * tried. (With Node.js's own `autoSelectFamily`, each address except the last address has only 250 ms.)
 *
 * @param addresses - at least one, the preferred one first
 * @param connected - called with the socket, in the same turn of the event loop in which it connects
 * @param failed - called with the first error when all addresses have failed
 * @returns a function that cancels the attempt. After that, neither callback is called.
 */
export function dial(
  addresses: readonly string[],
  options: TcpNetConnectOpts,
  connected: (socket: Socket) => void,
  failed: (error: Error) => void,
): () => void {
  const sockets = new Set<Socket>();
  const waiting = addresses.slice(0, MAX_ADDRESSES);
  let timer: NodeJS.Timeout | undefined;
  let problem: Error | undefined;

  const giveUp = (): void => {
    clearTimeout(timer);
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  const tryNext = (): void => {
    clearTimeout(timer);
    const address = waiting.shift();
    if (address === undefined) {
      if (sockets.size === 0) failed(problem!);
      return;
    }
    const socket = connect({ ...options, host: address, noDelay: true });
    sockets.add(socket);
    const refused = (error: Error): void => {
      // Sockets that are no longer needed may still fail.
      if (!sockets.delete(socket)) return;
      problem ??= error;
      socket.destroy();
      tryNext();
    };
    socket.on('error', refused);
    socket.once('connect', () => {
      // A connection to a free port on this machine can, rarely, connect to itself (TCP simultaneous open).
      if (socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress) {
        refused(Object.assign(new Error('connected to itself'), { code: 'ECONNREFUSED' }));
        return;
      }
      sockets.delete(socket);
      socket.off('error', refused);
      giveUp();
      connected(socket);
    });
    if (waiting.length > 0) timer = setTimeout(tryNext, NEXT_ADDRESS_MS);
  };
  tryNext();
  return giveUp;
}

/**
 * Turns `::ffff:10.0.0.1` into `10.0.0.1`. A listener on all interfaces sees IPv4 callers with such IPv6
 * addresses.
 */
export function plainAddress(address: string | undefined): string {
  if (address === undefined) return '';
  return address.startsWith('::ffff:') && address.includes('.') ? address.slice(7) : address;
}
