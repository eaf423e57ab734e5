import { once } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { codeOf, listen } from '../tools.mjs';

const serve = async (handle) => `http://127.0.0.1:${await listen(http.createServer(handle))}`;
const get = async (...args) => (await once(http.get(...args), 'response'))[0];

export const programs = {
  async 'a request has a status, headers and a body'() {
    const response = await get(
      `${await serve((request, answer) => answer.writeHead(201, [['a', '1']]).end(request.url))}/tea?x`,
    );
    return [
      response.statusCode,
      response.headers.a,
      Math.abs(Date.parse(response.headers.date) - Date.now()) < 60_000,
      await text(response),
    ];
  },
  async 'an agent uses a connection again'() {
    const sockets = new Set();
    const url = await serve((request, answer) => answer.end(`${sockets.add(request.socket).size}`));
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    return Promise.all([1, 2].map(() => get(url, { agent }).then(text)));
  },
  'a server that hangs up fails the request': async () => {
    const url = await serve((request) => request.socket.destroy());
    return [
      await codeOf(() => get(url)),
      await fetch(url).catch(({ message, cause }) => [message, cause.code]),
    ];
  },
  async 'a malformed request gets 400'() {
    const socket = net.connect(await listen(http.createServer()), '127.0.0.1');
    socket.write('tea\r\n\r\n');
    return (await text(socket)).split('\r\n')[0];
  },
  async 'a request times out'() {
    const request = http.get(await serve(() => {}), { timeout: 5, agent: false });
    await once(request, 'timeout');
    return (await once(request.destroy(), 'error'))[0].code;
  },
  async 'fetch posts JSON'() {
    const url = await serve((request, answer) => request.pipe(answer));
    return (await fetch(url, { method: 'POST', body: JSON.stringify({ tea: 1 }) })).json();
  },
  async 'fetch follows a redirect and decompresses'() {
    const url = await serve((request, answer) =>
      request.url === '/'
        ? answer.writeHead(302, { location: '/b' }).end()
        : answer.setHeader('content-encoding', 'gzip').end(gzipSync('tea'.repeat(100_000))),
    );
    const response = await fetch(url);
    return [response.redirected, (await response.text()).length];
  },
  async 'fetch is aborted by a time limit'() {
    const url = await serve(() => {});
    return codeOf(() => fetch(url, { signal: AbortSignal.timeout(10) }));
  },
  async 'fetch sends a form with a blob'() {
    const url = await serve(async (request, answer) =>
      answer.end(`${(await text(request)).includes('green tea')}`),
    );
    const body = new FormData();
    body.append('file', new Blob(['green tea']));
    return (await fetch(url, { method: 'POST', body })).text();
  },
};
