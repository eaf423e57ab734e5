/** `serve()` shares its HTTP server. `hosts.deep.spec.ts` has the frameworks and the other runtimes. */
import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, request, Server } from 'node:http';
import http2 from 'node:http2';
import net, { type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import { beforeEach, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { type HttpServer, serve } from '../../../src/bridges/web/index.ts';
import { actor, type Node } from '../../../src/index.ts';
import { Authority } from '../../support/certificates.ts';
import { useNodes } from '../../support/nodes.ts';

let node: Node;
const nodes = useNodes();
beforeEach(async () => {
  node = await nodes.start({ listen: false });
});

const Door = actor('door', () => ({ knock: () => 'open' }));
const serveAt = (server: HttpServer, path = '/live') =>
  serve(node, server, {
    path,
    actors: { door: { actor: node.spawn(Door), methods: ['knock'] } },
    authorize: () => true,
    allow: () => true,
  });

async function listen(server: net.Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Resolves with the first message of a WebSocket, or with its error. */
async function greeting(url: string, options: object = {}): Promise<string> {
  const socket = new WebSocket(url, options);
  const [first] = await once(socket, 'message').catch((error) => [error.message]);
  socket.terminate();
  return String(first);
}

const chat = (server: Server, options: object = {}) =>
  new WebSocketServer({ server, ...options }).on('connection', (socket) => socket.send('chat'));

const echo = () =>
  createServer(async (incoming, response) =>
    response.end(`${incoming.headers.upgrade} ${await text(incoming)}`),
  );

async function offer(host: string, agent: Agent | false = false): Promise<string> {
  const headers = { connection: 'Upgrade', upgrade: 'h2c' };
  const sent = request(`http://${host}/live`, { method: 'POST', headers, agent });
  sent.write('te');
  const [response] = (await once(sent.end('a'), 'response')) as [IncomingMessage];
  const body = await text(response);
  if (agent === false) sent.destroy();
  return body;
}

it.each([
  ['before', { path: '/chat' }],
  ['after', { path: '/chat' }],
  ['before', {}],
  ['after', {}],
])('a server of ws that is added %s serve() with %j gets only its own clients', async (when, options) => {
  const server = createServer();
  const early = when === 'before' ? chat(server, options) : undefined;
  const serving = serveAt(server);
  const connected = vi.fn();
  (early ?? chat(server, options)).on('connection', (_, { url }) => connected(url));
  const host = await listen(server);
  expect(await greeting(`ws://${host}/live?a=1`)).toContain('hello');
  expect(await greeting(`ws://${host}/chat`)).toBe('chat');
  serving.close();
  expect(await greeting(`ws://${host}/chat`)).toBe('chat');
  expect(connected.mock.calls).toEqual([['/chat'], ['/chat']]);
  expect(await greeting(`ws://${host}/live`)).toMatch('path' in options ? '400' : 'chat');
});

it('the server is as before when the last of two serve() has closed', async () => {
  const server = echo();
  const members = () => [Object.entries(server).filter(([, value]) => typeof value === 'function')];
  const before = members();
  const [first, second] = [serveAt(server, '/a'), serveAt(server, '/b')];
  expect(() => serveAt(server, '/a')).toThrow('already serves /a');
  const host = await listen(server);
  first.close();
  expect(await greeting(`ws://${host}/a`)).toContain('200');
  expect(await greeting(`ws://${host}/b`)).toContain('hello');
  second.close();
  expect([members(), server.listenerCount('upgrade')]).toEqual([before, 0]);
});

it('wrappers of emit that others have added before and after serve() stay', async () => {
  const server = createServer();
  const seen: string[] = [];
  const spy = (name: string) => {
    const { emit } = server;
    server.emit = function (this: Server, ...args: unknown[]) {
      if (args[0] === 'upgrade') seen.push(name);
      return Reflect.apply(emit, this, args);
    };
  };
  chat(server);
  spy('inner');
  const serving = serveAt(server);
  spy('outer');
  const host = await listen(server);
  serving.close();
  expect(await greeting(`ws://${host}/live`)).toBe('chat');
  expect(seen).toEqual(['outer', 'inner']);
  serveAt(server);
  expect(await greeting(`ws://${host}/live`)).toContain('hello');
});

it('a later patch of the prototype, as tracing libraries make it, sees the events', () => {
  const server = createServer();
  serveAt(server);
  const emit = vi.fn(() => true);
  Object.setPrototypeOf(server, Object.create(Server.prototype, { emit: { value: emit } }));
  server.emit('custom', 1);
  expect(emit).toHaveBeenCalledWith('custom', 1);
});

it('two copies of the package share a server, which still answers an offer of HTTP/2', async () => {
  const copy: typeof import('../../../src/bridges/web/upgrades.ts') = await import(
    `${'../../../src/bridges/web/upgrades.ts'}?copy`
  );
  const server = echo();
  const serving = serveAt(server);
  expect(() => copy.takePath(server, '/live', () => {})).toThrow('already serves /live');
  const free = copy.takePath(server, '/copy', (_, socket) => socket.end('HTTP/1.1 418 Tea\r\n\r\n'));
  const host = await listen(server);
  expect(await offer(host)).toBe('h2c tea');
  expect(await greeting(`ws://${host}/live`)).toContain('hello');
  serving.close();
  expect(await greeting(`ws://${host}/copy`)).toContain('418');
  free();
  expect(Object.hasOwn(server, 'emit')).toBe(false);
});

it('requests that offer HTTP/2 keep their headers, their bodies and their connection', async () => {
  const server = echo();
  const sockets = new Set<net.Socket>();
  server.on('request', ({ socket }) => sockets.add(socket));
  serveAt(server);
  const host = await listen(server);
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  nodes.atEnd(() => agent.destroy());
  const listeners = () =>
    [...sockets].map((socket) => socket.eventNames().map((name) => socket.listenerCount(name)));
  expect(await offer(host, agent)).toBe('h2c tea');
  const first = listeners();
  for (let count = 0; count < 12; count += 1) expect(await offer(host, agent)).toBe('h2c tea');
  expect(listeners()).toEqual(first);
});

it.each([
  ['allowHTTP1: true', () => http2.createServer()],
  ['allowHTTP1: true', () => http2.createSecureServer()],
  ['node:http', () => net.createServer()],
  ['node:http', () => tls.createServer()],
])('a server that never emits upgrade is refused, with the advice %s', (advice, create) => {
  const server = create();
  expect(() => serveAt(server)).toThrow(
    expect.objectContaining({ code: 'OptionsError', message: expect.stringContaining(advice) }),
  );
  expect(Object.hasOwn(server, 'emit')).toBe(false);
});

it('an HTTP/2 server with allowHTTP1 serves browsers', async () => {
  const authority = new Authority();
  const server = http2.createSecureServer({ ...authority.issue({ hosts: ['127.0.0.1'] }), allowHTTP1: true });
  serveAt(server);
  expect(await greeting(`wss://${await listen(server)}/live`, { ca: authority.cert })).toContain('hello');
});
