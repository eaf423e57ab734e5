/** One tab of Chromium goes through a lost connection, a deploy, logins, a logout and the back button. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { build } from 'esbuild';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, it, onTestFinished } from 'vitest';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, memory } from '../../../src/index.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';
import { Desk } from './desk.ts';

/** `report` tells the test what the page shows, because Playwright loses a page that the cache restores. */
const PAGE = `
  import { createElement, StrictMode } from 'react';
  import { hydrateRoot } from 'react-dom/client';
  import { Desk, live } from './desk.ts';
  const div = document.querySelector('div');
  const report = (when) => navigator.sendBeacon('/report', when + ' ' + div.textContent);
  hydrateRoot(div, createElement(StrictMode, null, createElement(Desk, props)));
  window.live = live;
  window.login = (name) => fetch('/login/' + name).then(live.reconnect).then(() => (window.shown = []));
  window.shown = [];
  let isRestored = false;
  new MutationObserver(() => (isRestored ? report('later') : shown.push(div.textContent)))
    .observe(div, { subtree: true, childList: true, characterData: true });
  addEventListener('pageshow', ({ persisted }) => (isRestored = persisted) && report('restored'));`;

it('no method runs twice, and nobody sees the data of another user', needs('Chromium'), async () => {
  const nodes = await Nodes.open();
  const browser = await launchBrowser({ ignoreDefaultArgs: ['--disable-back-forward-cache'] });
  onTestFinished(() => nodes.close().then(() => browser.close()));
  const stdin = { contents: PAGE, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, write: false });

  const ran: string[] = [];
  const Shop = entity('shop', { state: {} }, (self) => {
    const feed = self.feed<string>('notes');
    const me = () => (self.context.user as { id: string }).id;
    return {
      notes: (after?: string) => feed.since(after),
      balance: () => self.latest(() => `balance of ${me()}`),
      async *answer() {
        ran.push(`answer ${me()}`);
        yield `answer for ${me()}`;
        await new Promise(() => {});
      },
      pay() {
        ran.push(`pay ${me()}`);
        if (ran.length === 2) cut();
      },
    };
  });
  const storage = memory();
  const reports: string[] = [];
  const userOf = (cookie = '') => cookie.slice('user='.length);
  let renderedFor: string | undefined;
  const server = createServer(async (request, response) => {
    const { url, headers } = request;
    if (url.startsWith('/login/')) response.setHeader('set-cookie', `user=${url.slice(7)}; Path=/`);
    if (url === '/report') reports.push((await request.toArray()).join(''));
    if (url === '/app.js') return response.end(outputFiles[0]!.text);
    response.setHeader('content-type', 'text/html').write('<!doctype html><link rel="icon" href="data:,">');
    if (url === '/login/dan')
      return response.end('<script>onload = () => setTimeout(() => history.back())</script>');
    if (url !== '/') return response.end();
    const user = renderedFor ?? userOf(headers.cookie);
    const props = { user, first: [{ event: `note of ${user}`, position: '0@' }] };
    response.end(`<div>${renderToString(createElement(Desk, props))}</div>
      <script>props = ${JSON.stringify(props)}</script><script src="/app.js"></script>`);
  });
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  const deploy = async () => {
    const node = await nodes.start({ entities: [Shop], storage });
    serve(node, server, {
      actors: { shop: { actor: Shop, methods: ['notes', 'balance', 'answer', 'pay'] } },
      authorize: ({ headers }) => userOf(headers.cookie) && { id: userOf(headers.cookie) },
      allow: (_user, _actor, key) => key === 'a',
    });
    return node;
  };
  const cut = () => sockets.splice(0).map((socket) => socket.destroy());
  const old = await deploy();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { page, errors } = await openPage(browser, nodes, `${origin}/login/ada`, 640);
  let pictures = 0;
  const shows = async (...lines: string[]) => {
    await expect.poll(() => page.locator('p').allTextContents()).toEqual(lines);
    if (process.env.BEAMISH_PICTURES === '1')
      await page.screenshot({ path: `.reports/users-${++pictures}.png` });
  };
  const pay = () => page.evaluate(`live.shop('a').pay().catch((error) => error.code)`);
  const shown = () => page.evaluate('shown.join()');
  const again = async (...lines: string[]) => {
    await page.getByText('mount again').click();
    await shows(...lines);
  };
  const ask = async (user: string, note = '') => {
    await page.getByText('ask').click();
    await shows(note, `balance of ${user}`, `answer for ${user}`);
  };

  await page.goto(origin);
  await ask('ada', 'note of ada');
  expect(await pay()).toBe('ConnectionError');
  await shows('note of ada', 'balance of ada', 'answer for ada ConnectionError');

  await ask('ada', 'note of ada');
  await old.stop({ drain: 50 });
  await deploy();
  expect(await pay()).toBeUndefined();
  await expect.poll(() => page.locator('p').last().textContent()).toMatch(/^answer for ada \w+/);

  await ask('ada', 'note of ada');
  await page.evaluate("login('ben')");
  await shows('', 'balance of ben', 'ConnectionError');
  // As a router does with a cached component, whose `first` is still that of Ada.
  await again('', 'balance of ben', '');
  expect(await shown()).not.toContain('ada');

  await ask('ben');
  await page.evaluate("login('')");
  await shows('unauthorized', 'unauthorized', 'ConnectionError');
  expect(await shown()).not.toContain('ben');

  // Cyd logs in between the rendering for Ben and the page's first connection.
  renderedFor = 'ben';
  await page.evaluate("fetch('/login/cyd').then(() => {})");
  await page.reload();
  await shows('', 'balance of cyd', '');
  renderedFor = undefined;

  // Dan logs in on another page, which then goes back to the cached page of Cyd.
  await page.reload();
  await ask('cyd', 'note of cyd');
  await page.evaluate("setTimeout(() => location.assign('/login/dan'))");
  await expect.poll(() => reports.join()).toContain('balance of dan');
  expect(reports).toContain('restored askmount again');
  expect(reports.join()).not.toContain('cyd');

  expect(ran).toEqual([
    'answer ada',
    'pay ada',
    'answer ada',
    'pay ada',
    'answer ada',
    'answer ben',
    'answer cyd',
  ]);
  expect(errors.filter((error) => !error.includes('WebSocket'))).toEqual([]);
});
