// Sends requests that offer HTTP/2 to servers with and without serve(), and compares the answers.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import { promisify } from 'node:util';
import { startNode } from 'beamish';
import { serve } from 'beamish/web';
import { WebSocket, WebSocketServer } from 'ws';

const { ca, ...identity } = JSON.parse(readFileSync('certificate.json', 'utf8'));
const node = await startNode({ listen: false });
const serveOn = (server) => serve(node, server, { actors: {}, authorize: () => true, allow: () => true });
const LARGE = 'x'.repeat(1_000_000);

async function answer(request, response) {
  let bytes = 0;
  for await (const chunk of request) bytes += chunk.length;
  response.end(`<${request.method} ${request.url} ${request.headers.upgrade} ${bytes}>`);
}

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

/** All requests use one connection. */
async function exchange(port, isTls) {
  const socket = (isTls ? tls : net).connect({ port, host: '127.0.0.1', ca });
  let received = '';
  socket.on('data', (chunk) => {
    received += chunk;
  });
  const send = async (text, end = />/) => {
    received = '';
    socket.write(text);
    while (!end.test(received)) await once(socket, 'data', { signal: AbortSignal.timeout(30_000) });
    return received.match(/HTTP\/1\.1 \d+|<.*?>/g).join(' ');
  };
  const head = (line, ...headers) =>
    [`${line} HTTP/1.1`, 'Host: a', 'Connection: Upgrade', 'Upgrade: h2c', ...headers, '\r\n'].join('\r\n');
  const answers = [
    await send(head('GET /live')),
    await send(`${head('POST /small', 'Content-Length: 3')}tea`),
    await send(`${head('POST /large', `Content-Length: ${LARGE.length}`)}${LARGE}`),
    await send(`${head('POST /chunks', 'Transfer-Encoding: chunked')}2\r\nte\r\n1\r\na\r\n0\r\n\r\n`),
    await send(head('PUT /expect', 'Content-Length: 3', 'Expect: 100-continue'), /\r\n\r\n/),
    await send('tea'),
    await send('GET /plain HTTP/1.1\r\nHost: a\r\n\r\n'),
  ];
  socket.destroy();
  return answers;
}

const greeting = async (url) => String((await once(new WebSocket(url, { ca, tls: { ca } }), 'message'))[0]);

for (const [name, create] of Object.entries({
  http: () => http.createServer(answer),
  https: () => https.createServer(identity, answer),
  allowHTTP1: () => http2.createSecureServer({ ...identity, allowHTTP1: true }, answer),
})) {
  const [bare, server, isTls] = [create(), create(), name !== 'http'];
  serveOn(server);
  const port = await listen(server);
  const expected = await exchange(await listen(bare), isTls);
  assert.equal(expected[2], 'HTTP/1.1 200 <POST /large h2c 1000000>');
  assert.deepEqual(await exchange(port, isTls), expected, name);
  if (!isTls) {
    const { stdout } = await promisify(execFile)('java', ['Offers.java', `http://127.0.0.1:${port}/java`]);
    assert.equal(stdout, '<POST /java h2c 3>'.repeat(3));
  }
  const url = `${isTls ? 'wss' : 'ws'}://127.0.0.1:${port}`;
  assert.match(await greeting(`${url}/live`), /hello/);
  new WebSocketServer({ server }).on('connection', (socket) => socket.send('chat'));
  assert.match(await greeting(`${url}/live`), /hello/);
  assert.equal(await greeting(`${url}/chat`), 'chat');
  console.log(name);
}

for (const server of [http2.createServer(), http2.createSecureServer(identity), net.createServer()])
  assert.throws(() => serveOn(server), { code: 'OptionsError' });
process.exit(0);
