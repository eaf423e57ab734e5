import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { VERSION } from '../../../src/erlang/tools/applications.ts';
import { entity, hosts, type Node } from '../../../src/index.ts';
import { draw, launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import type Worker from '../../support/pool/worker.ts';
import { nodes, POOL_MODULE, Printer, pair, Shop, Stock, setUp, withCarts } from './dashboard-nodes.ts';

setUp();

describe('the page of the dashboard', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());

  const open = (url: string, width?: number) => openPage(browser, nodes, url, width);

  /** Starts a proxy that shows the page below the path `/ops/`, and returns that address. The node gets the host name of the proxy. */
  async function behindProxy(node: Pick<Node, 'adminUrl'>): Promise<string> {
    const { search } = new URL(node.adminUrl!);
    const proxy = createServer(({ url = '', headers }, response) => {
      const path = url.replace(/^\/ops\//, '/');
      const { port } = new URL(node.adminUrl!);
      const sent = request({ host: '127.0.0.1', port, path, headers }, (answer) => {
        response.writeHead(answer.statusCode!, answer.headers);
        answer.on('error', () => response.destroy()).pipe(response);
      });
      response.on('close', () => sent.destroy());
      sent.on('error', () => response.destroy()).end();
    });
    proxy.listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    nodes.atEnd(() => {
      proxy.close();
      proxy.closeAllConnections();
    });
    return `http://localhost:${(proxy.address() as AddressInfo).port}/ops/${search}`;
  }

  it('shows the nodes and their problems, and opens the process that causes a problem', async () => {
    const [shop, depot] = await pair();
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    await Promise.all([shop, depot].map(({ name }) => office.connect(name)));
    const { page, errors } = await open(shop.adminUrl!);
    await page.getByText('All 3 nodes answer').waitFor();
    // All charts show the moment under the pointer.
    const past = page.locator('.tiles').getByText(/^at \d\d:/);
    await page.locator('.tiles .times').first().waitFor();
    await page.locator('.plot').first().hover();
    await expect.poll(() => past.count()).toBe(4);
    await page.mouse.move(0, 0);
    await expect.poll(() => past.count()).toBe(0);
    await page.getByRole('button', { name: depot.name }).click();
    await page
      .getByRole('table', { name: `Links of ${depot.name}` })
      .getByText(shop.name)
      .waitFor();
    await page.getByRole('heading', { name: 'Event loop delay' }).waitFor();
    await page.getByRole('button', { name: depot.name }).click();

    depot.spawn(Printer, [], { name: 'printer' });
    let count = 0;
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) depot.cast('printer', 'print', count++);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    await page.getByText('The mailbox of printer grows').waitFor();
    // The picture should show the numbers of a minute.
    if (process.env.BEAMISH_PICTURES === '1') await page.waitForTimeout(60_000);
    await page.evaluate('scrollTo(0, 0)');
    await page.mouse.move(0, 0);
    await draw(page, 'monitoring/dashboard.webp');
    await page.getByRole('button', { name: 'Open the process' }).click();
    const panel = page.getByRole('dialog', { name: 'printer' });
    await panel.getByText('print(1)').first().waitFor();
    await panel.getByRole('heading', { name: 'The message that it handles now' }).waitFor();
    await page.keyboard.press('Escape');
    await panel.waitFor({ state: 'detached' });
    expect(errors).toEqual([]);
  });

  it('finds one of 10,000 processes by its name, also on a phone', async () => {
    const node = await nodes.start({ admin: {} });
    for (let i = 0; i < 10_000; i++) node.spawn(Stock, [i], { name: `stock-${i}` });
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByText('10,000 processes').waitFor();
    await page.getByRole('button', { name: '9,990 more: stock' }).waitFor();
    expect(await page.evaluate("document.querySelector('.scroll').scrollWidth")).toBeLessThan(390);
    await page.getByRole('searchbox').fill('stock-7777');
    await page.getByText('1 process', { exact: true }).waitFor();
    await page.getByRole('button', { name: 'stock-7777' }).click();
    await page.getByRole('dialog', { name: 'stock-7777' }).getByText('apples: 7777').waitFor();
    const width = await page.evaluate('document.documentElement.scrollWidth');
    expect(width).toBe(390);
    expect(errors).toEqual([]);
  });

  it('shows pools with their queues, also on a phone', async () => {
    const node = await nodes.start({ admin: {} });
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Pools' }).click();
    await page.getByText('No node of this cluster has a pool.').waitFor();
    const pool = await node.pool<typeof Worker>(POOL_MODULE, { size: 1 });
    const endless = Promise.allSettled([pool.client().wait(2 ** 30), pool.client().add(1)]);
    nodes.atEnd(() => pool.stop().then(() => endless));
    const row = page.getByRole('row', { name: 'worker.ts' });
    await row.getByText('1 of 1').waitFor();
    await row.getByRole('cell', { name: '1', exact: true }).waitFor();
    expect(await page.evaluate("document.querySelector('.scroll').scrollWidth")).toBeLessThan(390);
    expect(errors).toEqual([]);
  });

  it('shows names, groups and entities below a path of a proxy, and keeps the view after a reload', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const node = await nodes.start({ admin: {}, entities: [Room] });
    await node.call(Room('42'), 'name');
    const pid = node.spawn(Stock, [5], { name: 'stock' });
    await node.groups.join('workers', pid);
    const { page, errors } = await open(await behindProxy(node));
    await page.getByRole('link', { name: 'Names' }).click();
    await page.getByRole('button', { name: 'stock' }).waitFor();
    await page.getByRole('link', { name: 'Groups' }).click();
    await page.getByRole('cell', { name: 'workers' }).waitFor();
    await page.getByRole('link', { name: 'Entities' }).click();
    await page.getByText('1 key runs').waitFor();
    await page.reload();
    await page.getByRole('list', { name: 'Keys' }).getByRole('button', { name: '42', exact: true }).waitFor();
    await page.getByText('No keys have moved lately.').waitFor();
    await page.getByText(`Keys are assigned to nodes by ${node.name}.`).waitFor();
    expect(errors).toEqual([]);
  });

  it('finds keys, groups, names and processes with one search, which a reload keeps', async () => {
    const { node, Cart } = await withCarts(['ada', 'adam']);
    const ada = node.spawn(Stock, [5], { name: 'stock of ada' });
    await node.groups.join('workers', ada);
    await node.groups.join('workers', node.spawn(Shop));
    await node.global.register('boss ada', ada);
    node.cast(Cart('adam'), 'sleep');
    const { page, errors } = await open(node.adminUrl!);
    await page.getByText('All 2 nodes answer').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('ada');
    const keys = page.getByRole('region', { name: 'Keys of entities' });
    await keys.getByText('1 key sleeps').waitFor();
    await keys.getByRole('listitem').getByRole('button', { name: 'cart/adam' }).waitFor();
    // A key that runs is only in the list of processes.
    await page.getByRole('row', { name: 'cart/ada' }).waitFor();
    expect(await page.getByRole('button', { name: 'cart/ada', exact: true }).count()).toBe(1);
    await keys.getByText('No process and no saved state: room/ada').waitFor();
    await page.getByRole('button', { name: 'boss ada' }).waitFor();
    const group = page.getByRole('row', { name: 'workers' });
    await group.getByText('1 more').waitFor();
    await page.reload();
    await group.getByRole('button', { name: 'stock of ada' }).click();
    await page.getByRole('dialog', { name: 'stock of ada' }).getByText('apples: 5').waitFor();
    await page.keyboard.press('Escape');
    await keys.getByRole('button', { name: 'cart/adam' }).click();
    const panel = page.getByRole('dialog', { name: 'cart/adam' });
    await panel.getByText('It sleeps. The next message starts its process on').waitFor();
    await node.call(Cart('adam'), 'save');
    await panel.getByText('Waiting messages').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('link', { name: 'Groups' }).click();
    await group.getByText('0.').nth(1).waitFor();
    expect(await page.getByRole('searchbox').inputValue()).toBe('');
    expect(errors).toEqual([]);
  });

  it('says in the table of nodes on which node a mailbox grows, and why a node is missing', async () => {
    const other = await nodes.start({ name: 'office@127.0.0.1', cookie: 'another' });
    const node = await nodes.start({
      name: 'shop@127.0.0.1',
      admin: {},
      discovery: hosts([{ name: other.name, port: other.port! }]),
    });
    node.spawn(Printer, [], { name: 'printer' });
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) node.cast('printer', 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    const { page, errors } = await open(node.adminUrl!);
    const growing = page.getByRole('row', { name: node.name });
    await growing.getByText('mailbox grows').waitFor();
    await growing.locator('td.bad').waitFor();
    await page
      .getByRole('row', { name: other.name })
      .getByText(/cookie/)
      .waitFor();
    expect(errors).toEqual([]);
  });

  it('shows a node that has ended before the page was opened, until it is back', async () => {
    const shop = await nodes.start({ admin: {} });
    const depot = await nodes.start({ name: 'depot@127.0.0.1' });
    await depot.connect(shop.name);
    await depot.stop();
    await expect.poll(() => shop.nodes()).toEqual([]);
    const { page, errors } = await open(shop.adminUrl!);
    const row = page.getByRole('row', { name: depot.name });
    await row.getByText(/^gone since \d\d:\d\d:\d\d$/).waitFor();
    await page.locator('.graph .left').getByText('depot', { exact: true }).waitFor();
    await nodes.start({ name: depot.name, discovery: hosts([{ name: shop.name, port: shop.port! }]) });
    await row.getByText(`Beamish ${VERSION}, Node.js`).waitFor();
    expect(await page.getByText('gone since').count()).toBe(0);
    expect(errors).toEqual([]);
  });

  it('shows how often a method is called, and finds the processes of its actor', async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Shop);
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Calls' }).click();
    await page.getByText('No method of an actor was called yet.').waitFor();
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    const row = page.getByRole('row', { name: 'stock sell' });
    await row.getByRole('cell', { name: '1', exact: true }).waitFor();
    expect(await page.evaluate('document.querySelector(".tabs").scrollWidth')).toBeLessThanOrEqual(390);
    expect(await paleTexts(page)).toEqual([]);
    await row.getByRole('button', { name: 'stock' }).click();
    await page.getByText('1 process', { exact: true }).waitFor();
    expect(errors).toEqual([]);
  });

  it('opens problems that are summed up', async () => {
    const node = await nodes.start({ admin: {} });
    const names = Array.from({ length: 6 }, (_, i) => `printer-${i}`);
    for (const name of names) node.spawn(Printer, [], { name });
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) for (const name of names) node.cast(name, 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    const { page, errors } = await open(node.adminUrl!);
    const problems = page.getByRole('region', { name: 'Problems' }).getByRole('listitem');
    await problems.getByText('3 more like this').waitFor();
    expect(await problems.count()).toBe(4);
    await problems.getByRole('button', { name: 'Show them' }).click();
    await expect.poll(() => problems.getByRole('button', { name: 'Open the process' }).count()).toBe(6);
    await page.getByRole('button', { name: 'Show fewer problems' }).click();
    await problems.getByText('3 more like this').waitFor();
    expect(errors).toEqual([]);
  });

  it('has no text that is hard to read, in light and in dark colours', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const other = await nodes.start({ name: nodes.name('other'), cookie: 'another' });
    const node = await nodes.start({
      admin: { write: true },
      entities: [Room],
      discovery: hosts([{ name: other.name, port: other.port! }]),
    });
    await node.call(Room('42'), 'name');
    await node.groups.join('workers', node.spawn(Shop));
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    const pool = await node.pool<typeof Worker>(POOL_MODULE, { size: 1 });
    await expect(pool.client().fail('no database')).rejects.toThrow('no database');
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) node.cast('printer', 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));

    const { page, errors } = await open(node.adminUrl!);
    await page.getByText('The mailbox of printer grows').waitFor();
    await page.getByText(`${other.name} is not connected`).waitFor();
    await page.getByRole('button', { name: node.name }).click();
    await page.getByRole('heading', { name: 'Event loop delay' }).waitFor();
    expect(await paleTexts(page)).toEqual([]);
    const views = {
      Processes: 'stock',
      Names: 'printer',
      Groups: 'workers',
      Entities: '1 key runs',
      Pools: 'worker.ts',
    };
    for (const [view, text] of Object.entries(views)) {
      await page.getByRole('link', { name: view }).click();
      await page.getByText(text, { exact: true }).first().waitFor();
      expect(await paleTexts(page)).toEqual([]);
    }
    await page.getByRole('searchbox').fill('4');
    await page.getByText('No process and no saved state: room/4').waitFor();
    expect(await paleTexts(page)).toEqual([]);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByRole('button', { name: 'printer', exact: true }).click();
    await page.getByText('print(1)').first().waitFor();
    await page.getByRole('button', { name: 'Kill' }).click();
    await page.getByText('without any clean-up').waitFor();
    expect(await paleTexts(page)).toEqual([]);
    expect(errors).toEqual([]);
  });

  it('keeps the focus on a node when the order of the nodes changes', async () => {
    const [shop, depot] = await pair();
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    await Promise.all([shop, depot].map(({ name }) => office.connect(name)));
    const [printer] = [depot, shop, office].map((node, index) => {
      const pid = node.spawn(Printer, []);
      for (let i = 0; i < 50 - 10 * index; i++) node.cast(pid, 'print', i);
      return pid;
    });
    const { page, errors } = await open(shop.adminUrl!);
    await page.getByRole('columnheader', { name: 'Waiting' }).getByRole('button').click();
    const order = () => page.locator('tbody .link').allTextContents();
    await expect.poll(order).toEqual([depot.name, shop.name, office.name]);
    await page.getByRole('button', { name: depot.name }).focus();
    depot.exit(printer!, 'kill');
    await expect.poll(order).toEqual([shop.name, office.name, depot.name]);
    expect(await page.evaluate('document.activeElement.textContent')).toBe(depot.name);
    expect(errors).toEqual([]);
  });

  it('shows the new process when a supervisor restarts a process with a name', async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Shop);
    const { page, errors } = await open(node.adminUrl!);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByRole('button', { name: 'stock', exact: true }).click();
    const panel = page.getByRole('dialog', { name: 'stock' });
    const pidText = async () => panel.getByText(` on ${node.name}`).first().textContent();
    await panel.getByText('apples: 10').waitFor();
    const before = await pidText();
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    await expect.poll(pidText).not.toBe(before);
    await panel.getByText('apples: 10').waitFor();
    expect(errors).toEqual([]);
  });

  it('says that its server does not answer, and then that the server has restarted', async () => {
    const first = await nodes.start({ admin: {} });
    const served = { adminUrl: first.adminUrl };
    const { page } = await open(await behindProxy(served));
    await page.getByText('All is well.').waitFor();
    await first.stop();
    await page.getByRole('alert').getByText('does not answer').waitFor();
    expect(await page.getByText('All is well.').count()).toBe(0);
    served.adminUrl = (await nodes.start({ admin: {} })).adminUrl;
    await page.getByRole('alert').getByText('has restarted').waitFor();
  });
});
