import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

/** Connects clients with the server. Its faults hit only the connections that are open. */
export async function startNetwork(port: number) {
  const pairs: [client: Socket, server: Socket][] = [];
  const listener = createServer({ allowHalfOpen: true }, (client) => {
    const server = connect(port, '127.0.0.1');
    pairs.push([client, server]);
    for (const socket of [client, server]) socket.on('error', () => {});
    client.pipe(server).pipe(client);
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    listener.close();
    for (const socket of pairs.flat()) socket.destroy();
  });
  return {
    url: `postgres://postgres@127.0.0.1:${(listener.address() as AddressInfo).port}/postgres`,
    /** Returns a function that delivers what was held, and waits until the server has done it. */
    holdRequests() {
      const held = pairs.splice(0);
      for (const [client, server] of held) {
        client.unpipe().pause();
        server.unpipe().resume();
      }
      return () => Promise.all(held.map(([client, server]) => once(client.pipe(server), 'close')));
    },
    dropAnswers() {
      for (const [, server] of pairs) server.unpipe().resume();
    },
    /** As after a restart of the server's machine: a client learns of it only when it sends. */
    forget() {
      for (const [client] of pairs)
        client
          .unpipe()
          .resume()
          .once('data', () => client.resetAndDestroy());
    },
  };
}
