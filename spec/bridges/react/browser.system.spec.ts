/** The hooks in Chromium, with a real server. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { build } from 'esbuild';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, it, onTestFinished } from 'vitest';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, memory, ReplyError } from '../../../src/index.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';
import { app, Rendered } from './room.ts';

const Room = entity('room', { state: { visits: 0 } }, (self) => {
  const feed = self.feed<string>('messages', { keep: 3 });
  const people = self.presence<unknown>();
  return {
    say: (...texts: string[]) => void texts.map((text) => feed.push(text)),
    messages: () => feed.since(),
    people: () => people.enter(self.context.user),
    visits: () => self.latest((state) => state.visits),
    async *visit() {
      yield await self.commit(() => ++self.state.visits);
    },
    secrets: () => Promise.reject(new ReplyError('members only')),
  };
});

const HYDRATE = `
  import { hydrateRoot } from 'react-dom/client';
  import { app } from './room.ts';
  hydrateRoot(document.querySelector('div'), app);`;

it('a page hydrates, makes each call once, resumes, and changes its key', needs('Chromium'), async () => {
  const nodes = await Nodes.open();
  const browser = await launchBrowser();
  onTestFinished(() => nodes.close().then(() => browser.close()));
  const stdin = { contents: HYDRATE, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, write: false });
  const html = `<link rel="icon" href="data:,"><div>${renderToString(app)}</div><script src="/app.js"></script>`;
  expect(html).toContain('>connecting|0|0||||false|<');

  const node = await nodes.start({ entities: [Room], storage: memory() });
  const server = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/' ? 'text/html' : 'text/javascript');
    response.end(url === '/' ? html : outputFiles[0]!.text);
  });
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  const calls: string[] = [];
  let admitted: Promise<unknown> = Promise.resolve();
  serve(node, server, {
    actors: { room: { actor: Room, methods: ['say', 'messages', 'people', 'visits', 'visit', 'secrets'] } },
    authorize: () => admitted.then(() => 'ada'),
    allow: (_user, _actor, _key, method) => calls.push(method) > 0,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const tea = node.client(Room('tea'));
  await tea.say('a', 'b');
  const { port } = server.address() as AddressInfo;
  const { page, errors } = await openPage(browser, nodes, `http://127.0.0.1:${port}/`);
  const shows = (text: string) => page.getByText(text, { exact: true }).waitFor();

  await shows('open|2|0|ada|1|1|true|ReplyError');
  expect(calls).toEqual(['messages', 'people', 'visits', 'visit', 'secrets']);

  admitted = shows('connecting|2|0|ada|1|1|true|ReplyError').then(() => tea.say('c', 'd', 'e', 'f'));
  for (const socket of sockets) socket.destroy();
  await shows('open|5|1|ada|1|1|true|ReplyError');
  expect(await page.locator('p').allTextContents()).toEqual(['a', 'b', 'd', 'e', 'f']);

  await page.click('button');
  await shows('open|0|0|ada|1|1|true|ReplyError');
  expect(errors).toEqual([]);
});

const HYDRATE_FIRST = `
  import { createElement, StrictMode } from 'react';
  import { hydrateRoot } from 'react-dom/client';
  import { Rendered } from './room.ts';
  hydrateRoot(document.querySelector('div'), createElement(StrictMode, null, createElement(Rendered, props)));`;

it('a page goes on from its first values, until its key or its user changes', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const nodes = await Nodes.open();
  const browser = await launchBrowser();
  onTestFinished(() => nodes.close().then(() => browser.close()));
  const stdin = { contents: HYDRATE_FIRST, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, write: false });
  const Chat = entity('chat', { state: { said: 0 } }, (self) => {
    const feed = self.feed<string>('messages', { keep: 4 });
    return {
      say: (...texts: string[]) => texts.map((text) => [feed.push(text), ++self.state.said]).length,
      first: async () => ({ page: await feed.read({ limit: 2 }), said: self.state.said }),
      messages: (after?: string) => feed.since(after),
      said: () => self.latest((state) => state.said),
    };
  });
  const node = await nodes.start({ entities: [Chat], storage: memory() });
  const tea = node.client(Chat('tea'));
  await tea.say('a', 'b', 'c');
  let props = await tea.first();
  await tea.say('d');
  const server = createServer(({ url }, response) => {
    const html = `<!doctype html><link rel="icon" href="data:,"><div>${renderToString(createElement(Rendered, props))}</div>
      <script>props = ${JSON.stringify(props)}</script><script src="/app.js"></script>`;
    response.end(url === '/' ? html : outputFiles[0]!.text);
  });
  let admit!: () => void;
  const admitted = new Promise<void>((resolve) => (admit = resolve));
  serve(node, server, {
    actors: { room: { actor: Chat, methods: ['say', 'first', 'messages', 'said'] } },
    authorize: () => admitted.then(() => 'ada'),
    allow: () => true,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const { port } = server.address() as AddressInfo;
  const { page, errors } = await openPage(browser, nodes, `http://127.0.0.1:${port}/`);
  const shows = (text: string) => expect.poll(() => page.locator('p').textContent()).toBe(text);

  await shows('b,c|0|3|');
  admit();
  await shows('b,c,d|0|4|true');
  await page.getByText('user').click();
  await shows('a,b,c,d|0|4|');

  await tea.say('e', 'f', 'g', 'h');
  await page.reload();
  await shows('b,c,e,f,g,h|1|8|true');
  await page.getByText('key').click();
  await shows('|0|0|');

  // As after a restore of an older state.
  props = { page: [{ event: 'lost', position: '9@other' }], said: 9 };
  await page.reload();
  await shows('lost,e,f,g,h|1|8|true');
  expect(errors).toEqual([]);
});

const LOGIN = `
  import { createElement } from 'react';
  import { createRoot } from 'react-dom/client';
  import { connect } from '../../../src/bridges/browser/index.ts';
  import { useLatest } from '../../../src/bridges/react/index.ts';
  window.live = connect('/live');
  window.login = (name) => fetch('/login/' + name).then(live.reconnect);
  function Orders() {
    const { value, error } = useLatest(() => live.shop('a').orders(), []);
    return error?.code ?? value ?? 'loading';
  }
  createRoot(document.querySelector('div')).render(createElement(Orders));`;

it('a page follows its cookie, whether the socket returns before or after it changes', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const nodes = await Nodes.open();
  const browser = await launchBrowser();
  onTestFinished(() => nodes.close().then(() => browser.close()));
  const stdin = { contents: LOGIN, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, write: false });
  const Shop = entity('shop', { state: {} }, (self) => ({
    orders: () => self.latest(() => `orders of ${self.context.user.id}`),
  }));
  const node = await nodes.start({ entities: [Shop], storage: memory() });
  let beforeCookie = async () => {};
  const server = createServer(async ({ url }, response) => {
    if (url.startsWith('/login/')) {
      await beforeCookie();
      response.setHeader('set-cookie', `user=${url.slice(7)}; Path=/; HttpOnly`).end();
    } else if (url === '/app.js') response.end(outputFiles[0]!.text);
    else
      response.end(
        '<!doctype html><link rel="icon" href="data:,"><div></div><script src="/app.js"></script>',
      );
  });
  const users: unknown[] = [];
  const serving = serve(node, server, {
    actors: { shop: { actor: Shop, methods: { orders: [] } } },
    authorize: ({ headers }) => headers.cookie?.slice(5) && { id: headers.cookie.slice(5) },
    allow: (user) => users.push(user.id) > 0,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const { port } = server.address() as AddressInfo;
  const { page, errors } = await openPage(browser, nodes, `http://127.0.0.1:${port}/`);
  const shows = (text: string) => page.getByText(text, { exact: true }).waitFor();

  await shows('unauthorized');
  await page.evaluate("login('ada')");
  await shows('orders of ada');

  beforeCookie = async () => {
    await serving.disconnect('ada');
    await expect.poll(() => users).toEqual(['ada', 'ada']);
  };
  expect(await page.evaluate("login('ben').then(() => document.body.innerText)")).toBe('loading');
  await shows('orders of ben');

  // As after a login in another tab.
  beforeCookie = async () => {};
  await page.evaluate("fetch('/login/cyd')");
  await serving.disconnect('ben');
  await shows('orders of cyd');

  expect(await page.evaluate("login('').then(() => document.body.innerText)")).toBe('loading');
  await shows('unauthorized');
  expect([users, errors]).toEqual([['ada', 'ada', 'ben', 'cyd'], []]);
});
