import dns from 'node:dns/promises';
import { once } from 'node:events';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { codeOf, collect, listen, sleep } from '../tools.mjs';

const connect = (port, options) => net.connect({ port, host: '127.0.0.1', ...options });

export const programs = {
  'an echo returns all bytes': async () =>
    (
      await text(
        connect(await listen(net.createServer((peer) => peer.pipe(peer)))).end('tea'.repeat(100_000)),
      )
    ).length,
  async 'a socket emits its events in order'() {
    const socket = connect(await listen(net.createServer((peer) => peer.end('t'))));
    return collect(6, (see) => {
      for (const event of ['connect', 'ready', 'data', 'end', 'finish', 'close'])
        socket.on(event, () => see(event));
    });
  },
  async 'a closed port refuses'() {
    const server = net.createServer();
    const port = await listen(server);
    await once(server.close(), 'close');
    const [{ code, syscall, address }] = await once(connect(port), 'error');
    return [code, syscall, address];
  },
  async 'listen refuses a bad port, a used port and a second call'() {
    const server = net.createServer();
    const port = await listen(server);
    return Promise.all(
      [
        () => net.createServer().listen(Number.NaN),
        () => server.listen(0),
        () => once(net.createServer().listen(port, '127.0.0.1'), 'listening'),
      ].map(codeOf),
    );
  },
  async 'a half-closed connection still carries an answer'() {
    const server = net.createServer({ allowHalfOpen: true }, (peer) =>
      peer.resume().on('end', () => setTimeout(() => peer.end('late'), 2)),
    );
    return text(connect(await listen(server)).end('question'));
  },
  async 'a reset is an error at the peer'() {
    const socket = connect(
      await listen(net.createServer((peer) => peer.once('data', () => peer.resetAndDestroy()))),
    );
    socket.write('t');
    return codeOf(() => text(socket));
  },
  async 'a write to a closed peer fails'() {
    const socket = connect(await listen(net.createServer((peer) => peer.destroy())), { allowHalfOpen: true });
    await once(
      socket.resume().on('error', () => {}),
      'end',
    );
    for (let n = 0; n < 5_000 && !socket.destroyed; n++) await sleep(2).then(() => socket.write('t'));
    return socket.errored?.code;
  },
  async 'an idle socket times out and stays open'() {
    const socket = connect(await listen(net.createServer()));
    await once(socket, 'connect');
    await once(socket.setTimeout(5), 'timeout');
    return [socket.destroyed, socket.readyState];
  },
  async 'a socket counts its bytes and knows its addresses'() {
    const port = await listen(net.createServer((peer) => peer.write('t')));
    const socket = connect(port);
    socket.write('tea');
    await once(socket, 'data');
    return [
      socket.pending,
      socket.bytesRead,
      socket.bytesWritten,
      socket.remoteAddress,
      socket.remotePort === port,
      socket.localAddress,
    ];
  },
  'dns looks up addresses and localhost': () =>
    Promise.all([
      dns.lookup('10.1.2.3'),
      dns.lookup('::1'),
      dns.lookup('localhost', 4),
      dns.lookup('127.0.0.1', { all: true }),
    ]),
  'dns refuses invalid arguments': () =>
    Promise.all([() => dns.lookup(5), () => dns.lookup('localhost', 5)].map(codeOf)),
};
