/** How TCP connections end, fail and time out, below `net` and `http2`. */
import dns from 'node:dns/promises';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { codeOf, collect, listen, sleep } from '../tools.mjs';

const ignore = () => {};
const fields = ({ message, code, errno, syscall }) => [message.replace(/:\d+/, ''), code, errno, syscall];
const closed = (emitter) => new Promise((resolve) => emitter.once('close', resolve));
/** More than the buffers of both systems take. */
const FLOOD = 32 * 1024 * 1024;

/** Returns both ends of a connection. The end of the server does not read yet. */
async function pair(options = {}) {
  const server = net.createServer({ pauseOnConnect: true, ...options });
  const client = net.connect({ port: await listen(server), host: '127.0.0.1', ...options });
  const [[peer]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  server.close();
  return [client, peer];
}

async function story(socket) {
  const seen = [];
  socket.on('end', () => seen.push('end')).on('error', (error) => seen.push(fields(error)));
  return [await closed(socket.resume()), ...seen];
}

/** Returns the status line with which an HTTP server answers these bytes. */
async function answerTo(bytes, options) {
  const server = http.createServer({ connectionsCheckingInterval: 20, ...options }, (request, response) =>
    request.resume().on('end', () => response.end()),
  );
  const socket = net.connect(await listen(server), '127.0.0.1');
  socket.write(bytes);
  return (await text(socket)).split('\r\n')[0];
}

async function http2Session(onStream, prepare = ignore) {
  const server = http2.createServer().on('stream', onStream);
  prepare(server);
  return http2.connect(`http://127.0.0.1:${await listen(server)}`);
}

export const programs = {
  async 'an answer after the FIN'() {
    const [client, peer] = await pair({ allowHalfOpen: true });
    client.end('question');
    await once(peer.resume(), 'end');
    peer.end('answer');
    return text(client);
  },
  async 'destroy with nothing unread'() {
    const [client, peer] = await pair();
    peer.destroy();
    return story(client);
  },
  async 'destroy with unread bytes'() {
    const [client, peer] = await pair();
    client.write('tea');
    await sleep(30);
    peer.destroy();
    return story(client);
  },
  async resetAndDestroy() {
    const [client, peer] = await pair();
    peer.resetAndDestroy();
    return story(client);
  },
  async 'writes before destroy'() {
    const [client, peer] = await pair();
    for (const word of ['a', 'b', 'c']) client.write(word);
    client.destroy();
    return text(peer);
  },
  async 'writes to a closed peer'() {
    const [client, peer] = await pair({ allowHalfOpen: true });
    peer.destroy();
    await once(client.resume(), 'end');
    const timer = setInterval(() => client.write('x'), 10);
    const [error] = await once(client, 'error');
    clearInterval(timer);
    return fields(error);
  },
  async 'cork and encodings'() {
    const [client, peer] = await pair();
    client.cork();
    for (const encoding of ['utf8', 'latin1', 'utf16le']) client.write('é', encoding);
    client.write(Uint8Array.of(1));
    client.uncork();
    const [chunk] = await once(peer.resume(), 'data');
    return [chunk.toString('hex'), client.bytesWritten, peer.bytesRead];
  },
  async backpressure() {
    const [client, peer] = await pair();
    const isTaken = client.write(Buffer.alloc(FLOOD));
    await sleep(30);
    const waits = client.writableLength;
    peer.resume();
    await once(client, 'drain');
    client.end();
    await once(peer, 'end');
    return [isTaken, waits, peer.bytesRead];
  },
  async 'a reset ends a write that waits'() {
    const [client, peer] = await pair();
    client.write(Buffer.alloc(FLOOD));
    await sleep(30);
    peer.destroy();
    const [error] = await once(client, 'error');
    return /^(ECONNRESET|EPIPE)$/.test(error.code);
  },
  async onread() {
    const port = await listen(net.createServer((peer) => peer.end('abcde')));
    return collect(3, (seen) => {
      const callback = (length, buffer) => seen(buffer.toString('utf8', 0, length));
      net.connect({ port, host: '127.0.0.1', onread: { buffer: Buffer.alloc(2), callback } });
    });
  },
  async 'the same socket connects again'() {
    const port = await listen(net.createServer((peer) => peer.end('tea')));
    const socket = new net.Socket();
    const seen = [];
    socket.on('data', (chunk) => seen.push(String(chunk))).on('error', (error) => seen.push(fields(error)));
    for (const to of [port, 1, port]) seen.push(await closed(socket.connect(to, '127.0.0.1')));
    return seen;
  },
  async 'a signal ends a connect'() {
    const controller = new AbortController();
    const port = await listen(net.createServer((peer) => peer.on('error', ignore)));
    const socket = net.connect({ port, host: '127.0.0.1', signal: controller.signal });
    controller.abort();
    return (await once(socket, 'error'))[0].code;
  },
  async 'addresses of both families'() {
    const seen = [];
    for (const at of [{}, { host: '0.0.0.0' }, { host: '::1' }, { host: '::', ipv6Only: true }]) {
      const server = net.createServer((peer) => peer.end(`${peer.remoteAddress} ${peer.localFamily}`));
      await once(server.listen({ port: 0, ...at }), 'listening');
      const { address, family, port } = server.address();
      seen.push(address, family);
      for (const host of ['127.0.0.1', '::1'])
        seen.push(await text(net.connect(port, host)).catch((error) => error.code));
      server.close();
    }
    return seen;
  },
  async 'errors of listen'() {
    const port = await listen(net.createServer());
    const failure = async (...at) => fields((await once(net.createServer().listen(...at), 'error'))[0]);
    return [await failure(port), await failure(port, '127.0.0.1'), await codeOf(() => failure(Number.NaN))];
  },
  async 'autoSelectFamily tries the next address'() {
    const port = await listen(net.createServer((peer) => peer.end('tea')));
    const addresses = ['::1', '127.0.0.1'].map((address) => ({ address, family: net.isIP(address) }));
    const options = { host: 'shop', autoSelectFamily: true, lookup: (_, __, done) => done(null, addresses) };
    const [error] = await once(net.connect({ ...options, port: 1 }), 'error');
    return [await text(net.connect({ ...options, port })), error.errors.map(fields)];
  },
  'look-ups of addresses': () => Promise.all([dns.lookup('::1'), dns.lookup('10.1.2.3', { all: true })]),
  async 'timeout comes again after activity'() {
    const [client, peer] = await pair();
    client.resume().setTimeout(20);
    await once(client, 'timeout');
    peer.write('x');
    await once(client, 'timeout');
    return client.bytesRead;
  },
  headersTimeout: () => answerTo('GET / HTTP/1.1\r\n', { headersTimeout: 50 }),
  requestTimeout: () =>
    answerTo('POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nx', {
      headersTimeout: 50,
      requestTimeout: 100,
    }),
  async 'the header Date follows the clock, unless it is given'() {
    const server = http.createServer((request, response) =>
      response.writeHead(200, request.url === '/own' ? [['Date', 'today']] : [['a', '1']]).end(),
    );
    const url = `http://127.0.0.1:${await listen(server)}`;
    const dateOf = async (path) => (await fetch(url + path)).headers.get('date');
    return [Math.abs(Date.parse(await dateOf('/')) - Date.now()) < 60_000, await dateOf('/own')];
  },
  async 'an HTTP/2 stream times out'() {
    const session = await http2Session((stream) => stream.setTimeout(20, () => stream.close(8)));
    const stream = session.request().resume();
    await closed(stream);
    session.close();
    return stream.rstCode;
  },
  async 'an idle HTTP/2 session times out'() {
    const session = await http2Session(ignore, (server) => server.setTimeout(50));
    return (await once(session, 'goaway')).slice(0, 2);
  },
};
