// Serves browsers on the HTTP server of the framework that the argument names, and uses both.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { on, once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { dirname, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { actor, startNode } from 'beamish';
import { connect } from 'beamish/browser';
import { serve } from 'beamish/web';
import { WebSocket } from 'ws';

process.env.NEXT_TELEMETRY_DISABLED = '1';
const node = await startNode({ listen: false });
const door = node.spawn(actor('door', () => ({ knock: () => 'open' })));
const serveOn = (server) =>
  serve(node, server, {
    actors: { door: { actor: door, methods: { knock: [] } } },
    authorize: () => true,
    allow: () => true,
  });
const hostOf = (server) => `127.0.0.1:${server.address().port}`;
const get = async (server, path = '/') => (await fetch(`http://${hostOf(server)}${path}`)).text();
const listen = (server) => once(server.listen(0, '127.0.0.1'), 'listening');

function write(path, content) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** A client would hide a destroyed connection by making a new one, so this counts them. */
async function knock(server) {
  let connections = 0;
  class Counted extends WebSocket {
    number = ++connections;
  }
  const live = connect(`ws://${hostOf(server)}/live`, { WebSocket: Counted, timeout: 30_000 });
  assert.equal(await live.door().knock(), 'open');
  // socket.io destroys the upgrades of others after a second.
  await sleep(1_500);
  assert.equal(await live.door().knock(), 'open');
  assert.equal(connections, 1);
  live.close();
}

/** Returns a function that waits for the next message that matches. */
function messagesOf(url, protocol) {
  const messages = on(new WebSocket(url, protocol), 'message', { close: ['close'] });
  return async (pattern) => {
    for (;;) {
      const { done, value } = await messages.next();
      assert.ok(!done, `${url} has closed`);
      if (pattern.test(String(value[0]))) return;
    }
  };
}

async function fastify() {
  const app = (await import('fastify')).default();
  await app.register((await import('@fastify/websocket')).default);
  app.get('/chat', { websocket: true }, (socket) => socket.send('chat'));
  app.get('/', () => 'page');
  serveOn(app);
  await app.listen({ host: '127.0.0.1', port: 0 });
  await knock(app.server);
  await messagesOf(`ws://${hostOf(app.server)}/chat`)(/chat/);
  assert.equal(await get(app.server), 'page');
  const onlyHttp2 = (await import('fastify')).default({ http2: true });
  assert.throws(() => serveOn(onlyHttp2), /allowHTTP1/);
}

async function socketIo(isFirst) {
  const [{ Server }, { io }] = [await import('socket.io'), await import('socket.io-client')];
  const server = createServer();
  if (!isFirst) serveOn(server);
  new Server(server).on('connection', (socket) => socket.on('echo', (value, answer) => answer(value)));
  if (isFirst) serveOn(server);
  await listen(server);
  const client = io(`http://${hostOf(server)}`, { reconnection: false });
  await new Promise((upgraded) => client.io.engine.once('upgrade', upgraded));
  await knock(server);
  assert.equal(await client.emitWithAck('echo', 'tea'), 'tea');
}

async function vite(isDev) {
  const { build, createServer: createDev, preview } = await import('vite');
  const root = resolve(`vite-${isDev}`);
  const script = (text) => write(`${root}/main.js`, `document.title = '${text}'; import.meta.hot?.accept();`);
  write(`${root}/index.html`, '<p>page</p><script type="module" src="/main.js"></script>');
  script('first');
  const hook = ({ httpServer }) => void serveOn(httpServer);
  const plugins = [{ name: 'beamish', configureServer: hook, configurePreviewServer: hook }];
  const address = { host: '127.0.0.1', port: 0 };
  const config = { root, plugins, logLevel: 'warn', server: address, preview: address };
  if (!isDev) await build(config);
  const { httpServer: server } = isDev ? await (await createDev(config)).listen() : await preview(config);
  assert.match(await get(server), /<p>page/);
  await knock(server);
  if (!isDev) return;
  assert.match(await get(server, '/main.js'), /first/);
  const hmr = messagesOf(`ws://${hostOf(server)}/`, 'vite-hmr');
  await hmr(/"connected"/);
  script('second');
  await hmr(/"update".*main\.js/);
}

async function next(dev) {
  const dir = resolve(`next-${dev}`);
  const page = (text) => write(`${dir}/app/page.js`, `export default function Page() { return '${text}'; }`);
  write(`${dir}/app/layout.js`, 'export default ({ children }) => <html><body>{children}</body></html>;');
  // Next.js ends an upgrade that matches one of its routes.
  write(`${dir}/app/[...rest]/route.js`, "export const GET = () => new Response('rest');");
  page('first');
  if (!dev) execFileSync(process.execPath, ['node_modules/next/dist/bin/next', 'build', dir]);
  const app = (await import('next')).default({ dev, dir, hostname: '127.0.0.1' });
  await app.prepare();
  const server = createServer(app.getRequestHandler());
  serveOn(server);
  await listen(server);
  await knock(server);
  // Next.js adds its listener at the first request.
  assert.match(await get(server), /first/);
  assert.equal(server.listenerCount('upgrade'), 2);
  assert.equal(await get(server, '/live'), 'rest');
  await knock(server);
  if (!dev) return;
  const hmr = messagesOf(`ws://${hostOf(server)}/_next/hmr`);
  await hmr(/"sync"/);
  page('second');
  await hmr(/serverComponentChanges/);
  assert.match(await get(server), /second/);
}

await {
  fastify,
  'socket.io before serve()': () => socketIo(true),
  'socket.io after serve()': () => socketIo(false),
  'vite dev': () => vite(true),
  'vite preview': () => vite(false),
  'next dev': () => next(true),
  'next start': () => next(false),
}[process.argv[2]]();
console.log('both work');
process.exit(0);
