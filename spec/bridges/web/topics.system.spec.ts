/** Topics in Chromium, with a real server. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { build } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';
import { serve } from '../../../src/bridges/web/index.ts';
import { actor, topic } from '../../../src/index.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';

const BURST = 100_000;
const news = topic<{ id: number; key: string }>('news');
const Desk = actor('desk', (self) => ({ all: () => self.subscribe(news) }));

const READER = `
  import { connect } from '../../../src/bridges/browser/index.ts';
  const stream = await connect('/live').desk().all();
  document.body.textContent = 'listening';
  let inOrder = 0;
  for await (const { id } of stream) {
    if (id === inOrder) inOrder += 1;
    if (id === ${BURST - 1}) break;
  }
  document.body.textContent = \`got \${inOrder}, missed \${stream.missed}\`;`;

// It is slow because Playwright is told of each WebSocket frame.
it('a page that keeps up gets a whole burst of 100,000 values', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const nodes = await Nodes.open();
  const browser = await launchBrowser();
  onTestFinished(() => nodes.close().then(() => browser.close()));
  const stdin = { contents: READER, resolveDir: import.meta.dirname };
  const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false });
  const html = '<link rel="icon" href="data:,"><body><script type="module" src="/app.js"></script>';
  const server = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/' ? 'text/html' : 'text/javascript');
    response.end(url === '/' ? html : outputFiles[0]!.text);
  });
  const node = await nodes.start();
  const actors = { desk: { actor: node.spawn(Desk), methods: ['all'] } } as const;
  serve(node, server, { actors, authorize: () => 'ada', allow: () => true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  nodes.atEnd(() => server.close());
  const { port } = server.address() as AddressInfo;
  const { page, errors } = await openPage(browser, nodes, `http://127.0.0.1:${port}/`);
  await page.getByText('listening').waitFor();

  for (let id = 0; id < BURST; id++) node.publish(news, { id, key: `users/${id}` });

  expect(await page.getByText('got').textContent()).toBe(`got ${BURST}, missed 0`);
  expect(errors).toEqual([]);
});
