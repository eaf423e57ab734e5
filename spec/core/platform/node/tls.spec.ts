import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import { streams } from '../../../../src/core/platform/node/streams.ts';

it('a TLS listener reports the right caller for each failed handshake, even if several callers connect at once', async () => {
  const failures = new Map<number, string>();
  let allFailed = (): void => {};
  const done = new Promise<void>((resolve) => {
    allFailed = resolve;
  });
  const listener = await streams.listen(
    {
      host: '127.0.0.1',
      port: 0,
      tls: {
        sharedKeys: [{ id: 'key', secret: new Uint8Array(32) }],
        timeoutMs: 60_000,
        enter: () => () => {},
        failed: (caller, error) => {
          failures.set(caller?.port ?? 0, error.message);
          if (failures.size === 4) allFailed();
        },
      },
    },
    () => expect.unreachable('no caller has the key'),
  );
  const sockets: Socket[] = [];
  for (let i = 0; i < 4; i++) {
    const socket = connect(listener.port, '127.0.0.1').on('error', () => {});
    sockets.push(socket);
    await once(socket, 'connect');
  }
  const [first, second, third, fourth] = sockets as [Socket, Socket, Socket, Socket];
  const ports = sockets.map(({ localPort }) => localPort);
  fourth.write('GET / HTTP/1.1\r\n\r\n');
  third.resetAndDestroy();
  second.end('no TLS at all');
  first.end();
  await done;
  expect(ports.map((port) => failures.get(port!))).toEqual([
    expect.stringContaining('ECONNRESET'),
    expect.stringContaining('ERR_SSL_WRONG_VERSION_NUMBER'),
    expect.stringContaining('ECONNRESET'),
    expect.stringContaining('ERR_SSL_HTTP_REQUEST'),
  ]);
  await listener.close();
  for (const socket of sockets) socket.destroy();
});
