/** The server describes what a rerun would repeat, and gives the outcome of each run of a bulk action. */
import { once } from 'node:events';
import { createServer, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser } from 'playwright-core';
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { memory, type Node, type Storage } from '../../../src/index.ts';
import { launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { apiUrl, ask, httpRequest, tokenOf } from '../../support/dashboard.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { startNginx } from '../../support/nginx.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { temporaryFolder } from '../../support/served.ts';
import { keysOf, ledgerShop } from '../ledger-cases.ts';
import { HOSTILE } from '../task-cases.ts';
import { change, changesIn, nodes, setUp } from './changes-nodes.ts';

setUp();

const SLOW = { ...needs('Chromium'), tags: 'slow' };
let shop: ReturnType<typeof ledgerShop>;
let browser: Browser | undefined;
beforeEach(() => {
  shop = ledgerShop();
});
afterAll(() => browser?.close());

const host = (storage: Storage = memory()) => ({ admin: { write: true }, entities: shop.entities, storage });

async function newDatabase(): Promise<Storage> {
  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  return postgres(server.url);
}

async function visit(node: Node, view: string, port = Number(new URL(node.adminUrl!).port)) {
  browser ??= await launchBrowser();
  const url = `http://127.0.0.1:${port}/?token=${tokenOf(node)}${view}`;
  const { page, errors } = await openPage(browser, nodes, url);
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const report = page.getByRole('region', { name: 'Outcome' });
  return {
    page,
    errors,
    press,
    report,
    confirm: async (name: string) => {
      await press(name);
      await press(`Yes, ${name.toLowerCase()}`);
    },
    question: () => page.getByRole('alert').innerText(),
    /** The outcome of each run, by the text of its link. */
    outcomes: async () => {
      const links = await report.getByRole('listitem').getByRole('link').allTextContents();
      const outcomes = await report.locator('li b').allTextContents();
      return Object.fromEntries(links.map((link, at) => [link, outcomes[at]]));
    },
  };
}

const all = (keys: readonly string[], outcome: string) =>
  Object.fromEntries(keys.map((key) => [`order/${key}`, outcome]));

describe('the question before a rerun', () => {
  it('covers no charge of a checkout that comes while it is open', needs('Chromium'), async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['declined']);
    const { page, press, question } = await visit(node, '#failures?key=order/declined');
    await press('Rerun');
    expect(await question()).toMatch(naming('No step', 'twice'));
    shop.world.isFixed = true;
    await shop.place(node, ['declined']);
    await press('Yes, rerun');
    await page.getByText(/runs have changed.*"charge", "ship"/).waitFor();
    expect(shop.charges()).toBe(1);
  });

  it.for([
    ['22 steps of one name', Array(22).fill('reserve'), /"reserve" 22 times, "charge"\./],
    ['22 long names', keysOf(`reserve ${'x'.repeat(60)}`, 22), /x21", "charge"\./],
    ['300 names', keysOf('reserve ', 300), /"reserve 299", "charge" and 201 more/],
  ] as const)('names a charge behind %s', SLOW, async ([, reservations, names]) => {
    const node = await nodes.start(host());
    await shop.place(node, ['lost'], reservations);
    const { page, press, question } = await visit(node, '#failures?key=order/lost');
    await press('Rerun');
    expect([await question(), shop.charges()]).toEqual([expect.stringMatching(names), 1]);
    await press('Yes, rerun and repeat steps');
    await page.getByText('has a new run').waitFor();
    await expect.poll(() => shop.charges()).toBe(2);
  });

  it('names the steps of a later run that has paid', SLOW, async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['declined']);
    shop.world.isFixed = true;
    await shop.place(node, ['declined']);
    const { page, press, question } = await visit(node, '#failures?key=order/declined');
    await page.getByText(/: failed after/).click();
    await press('Rerun');
    expect(await question()).toMatch(/would repeat .*: "charge", "ship"\./);
    await page.getByRole('button', { name: 'Yes, rerun and repeat steps' }).waitFor();
    expect(shop.charges()).toBe(1);
  });

  it('starts no run, and only its description forces a rerun', async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['lost']);
    const [{ run }] = (await ask<{ tasks: [{ run: string }] }>(node, 'failures')).tasks;
    const id = { entity: 'order', key: 'lost', task: 'fulfil', run };
    const { seen } = (await change(node, 'describe-rerun', id)) as { seen?: string };
    for (const wish of [{ force: true }, { seen: 'another' }])
      expect((await change(node, 'rerun-task', { ...id, ...wish })).error).toContain('"charge"');
    expect(shop.charges()).toBe(1);
    expect(await change(node, 'rerun-task', { ...id, seen })).toMatchObject({ status: 200 });
    await expect.poll(() => shop.charges()).toBe(2);
    expect((await change(node, 'describe-rerun', id)).error).toContain('was rerun before');
  });
});

describe('a bulk action', () => {
  it('keeps the key of a charge whose answer came too late, or skips and names it', SLOW, async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['late', 'late-saga']);
    expect(shop.charges()).toBe(2);
    shop.world.isFixed = true;
    const { confirm, report, outcomes } = await visit(node, '#failures');
    await confirm('Rerun all (up to 2)');
    await expect.poll(outcomes).toEqual({ 'order/late': 'finished', 'order/late-saga': 'skipped' });
    expect([await report.innerText(), shop.charges()]).toEqual([expect.stringContaining('"charge"'), 2]);
  });

  it('reruns 55 failures on PostgreSQL, and links to the 28 that have charged', {
    ...needs('Chromium', 'PostgreSQL'),
    tags: 'slow',
  }, async () => {
    const node = await nodes.start(host(await newDatabase()));
    const [charged, declined] = [keysOf('lost', 28), keysOf('declined', 27)];
    await shop.place(node, [...charged, ...declined]);
    shop.world.isFixed = true;
    const { page, confirm, report, outcomes, errors } = await visit(node, '#failures');
    await confirm('Rerun all (up to 55)');
    await report.getByText('55 runs: 28 skipped, 27 finished.').waitFor();
    expect(await outcomes()).toEqual({ ...all(charged, 'skipped'), ...all(declined, 'finished') });
    expect([shop.charges('lost'), shop.charges('declined')]).toEqual([28, 27]);
    await report.getByRole('link', { name: 'order/lost27' }).click();
    await page.getByRole('dialog').getByText('no such street').first().waitFor();
    expect(errors).toEqual([]);
  });

  it('cancels 10 stuck runs, and names the 3 that fail to undo', SLOW, async () => {
    const node = await nodes.start(host());
    const [undone, down] = [[...keysOf('stuck', 6), `stuck${HOSTILE}`], keysOf('stuck-down', 2)];
    await shop.place(node, [...undone, ...down, 'stuck-refused']);
    const { page, confirm, report, outcomes, errors } = await visit(node, '#tasks');
    await page.getByLabel('Select all on this page').check();
    await confirm('Cancel 10 selected');
    await report.getByText('10 runs: 2 stuck again, 1 failed, 7 finished.').waitFor();
    expect(await outcomes()).toMatchObject({
      ...all(undone.slice(0, 6), 'finished'),
      ...all(down, 'stuck again'),
      'order/stuck-refused': 'failed',
    });
    expect(await report.innerText()).toMatch(/At refund: the bank is down.*At refund: the card has expired/s);
    await page.setViewportSize({ width: 390, height: 800 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390);
    expect([await paleTexts(page), await page.locator('img').count(), errors]).toEqual([[], 0, []]);
    expect(shop.charges()).toBe(10);
  });

  it('retries 60 stuck runs from the Overview, and follows them until they end', SLOW, async () => {
    const node = await nodes.start(host());
    const keys = keysOf('stuck', 60);
    await shop.place(node, keys);
    const { page, confirm, report, outcomes } = await visit(node, '');
    await page.getByText('60 tasks of order are stuck').waitFor();
    await page.getByText('Show the tasks').click();
    await confirm('Retry all stuck');
    await report.getByText('60 runs: 60 stuck again.').waitFor();
    expect(await outcomes()).toEqual(all(keys, 'stuck again'));

    const carrier = Promise.withResolvers<void>();
    Object.assign(shop.world, { isFixed: true, carrier: carrier.promise });
    await confirm('Retry all stuck');
    await report.getByRole('button', { name: 'Hide' }).waitFor();
    await expect.poll(outcomes).toEqual(all(keys, 'still at work'));
    carrier.resolve();
    await expect.poll(outcomes).toEqual(all(keys, 'finished'));
    expect(shop.charges()).toBe(60);
  });

  it('retries the ticked rows of a list of all entities', needs('Chromium'), async () => {
    const node = await nodes.start(host());
    await shop.place(node, keysOf('stuck', 3));
    shop.world.isFixed = true;
    const { page, confirm, outcomes } = await visit(node, '#tasks');
    for (const key of keysOf('stuck', 2)) await page.getByLabel(`Select order/${key}`).check();
    await confirm('Retry 2 selected');
    await expect.poll(outcomes).toEqual(all(keysOf('stuck', 2), 'finished'));
    expect((await node.tasks(shop.Order)).map(({ key }) => key)).toEqual(['stuck2']);
  });

  it('acts once if its request comes twice, and is never reported as lost later', async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['stuck']);
    const retry = (id: string) => change(node, 'retry-tasks', { id, entity: '' });
    const outcomes = (id: string) => httpRequest(apiUrl(node, 'outcomes', { id, limit: '1' }));
    expect((await outcomes('a')).text).toBe('{}');
    for (const _ of 'ab') expect(await retry('a')).toMatchObject({ runs: [{ outcome: 'stuck again' }] });
    expect(changesIn(nodes.log)).toEqual(['the dashboard retries all stuck tasks']);
    expect(await httpRequest(new URL('api/outcomes?id=a', node.adminUrl))).toMatchObject({ status: 403 });
    for (const id of keysOf('b', 10)) await change(node, 'retry-tasks', { id, runs: [] });
    expect((await outcomes('a')).text).toContain('This change has run');
    expect((await retry('a')).error).toContain('This change has run');
  });

  it('covers more than 10,000 failures, which the page counts and lists', {
    ...needs('Chromium', 'PostgreSQL'),
    tags: 'slow',
    timeout: 900_000,
  }, async () => {
    const node = await nodes.start(host(await newDatabase()));
    const keys = keysOf('declined', 10_000);
    const start = (key: string) => node.client(shop.Order(key), { timeout: 120_000 }).place([]);
    for (let at = 0; at < keys.length; at += 250) await Promise.all(keys.slice(at, at + 250).map(start));
    await expect.poll(() => node.tasks(shop.Order), { interval: 500 }).toEqual([]);
    // In the order of the keys, these come after the first 10,000.
    await shop.place(node, keysOf('lost', 20));
    shop.world.isFixed = true;
    const { page, press, confirm, report, errors } = await visit(node, '#failures');
    await page.getByText('10,020 failed runs').waitFor();
    const links = await page.getByRole('table', { name: 'Failures' }).getByRole('link').allTextContents();
    expect([links.length, links.slice(0, 20).sort()]).toEqual([50, keysOf('order/lost', 20).sort()]);

    await page.getByLabel('contains').fill('street');
    await page.getByText('This list is cut off').waitFor();
    await confirm('Rerun all');
    await report.getByText('20 runs: 20 skipped.').waitFor();

    await page.getByLabel('contains').fill('');
    await confirm('Rerun all (up to 10,020)');
    await report.getByText('10,020 runs: 20 skipped, 10,000 finished.').waitFor();
    await press('Show more');
    await report.getByText('These are 1,000 of 10,020.').waitFor();
    await page.getByText(/^20 failed runs/).waitFor();
    expect([shop.charges('declined'), shop.charges('lost'), errors]).toEqual([10_000, 20, []]);
  });
});

describe('a change whose answer is lost', () => {
  /** Passes all on, but calls `lose` in place of the answer to a change. */
  async function startProxy(node: Node, lose: (response: ServerResponse) => void, isPassedOn = true) {
    const server = createServer((given, response) => {
      const { method, headers, url } = given;
      if (method === 'POST' && !isPassedOn) return lose(response);
      const sent = request(new URL(url!, node.adminUrl), { method, headers, agent: false }, (answer) => {
        if (method === 'POST') answer.resume().on('end', () => lose(response));
        else answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      });
      given.pipe(sent.on('error', () => response.destroy()));
      response.on('close', () => sent.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    nodes.atEnd(() => server.close().closeAllConnections());
    return (server.address() as AddressInfo).port;
  }
  const cut = (response: ServerResponse) => void response.destroy();

  async function cancelAll(node: Node, port: number, count: number) {
    const visited = await visit(node, '#tasks', port);
    await visited.page.getByLabel('Select all on this page').check();
    await visited.confirm(`Cancel ${count} selected`);
    await visited.page.getByText('The change may have been applied').waitFor();
    return visited;
  }

  it('may have been applied after a cut, and the page finds out', needs('Chromium'), async () => {
    const node = await nodes.start(host());
    await shop.place(node, keysOf('stuck', 50));
    const { page, press, outcomes } = await cancelAll(node, await startProxy(node, cut), 50);
    await press('Check the outcome');
    await expect.poll(outcomes).toEqual(all(keysOf('stuck', 50), 'finished'));
    expect(await page.getByText('may have been applied').count()).toBe(0);
  });

  it('has changed nothing if a proxy has not passed it on', SLOW, async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['stuck']);
    const refuse = (response: ServerResponse) => void response.writeHead(502).end('{"error":"Bad Gateway"}');
    const { press, report } = await cancelAll(node, await startProxy(node, refuse, false), 1);
    await press('Check the outcome');
    await report.getByText('The server has not received this change').waitFor();
    expect(await node.tasks(shop.Order)).toMatchObject([{ status: 'stuck', isCancelled: false }]);
  });

  it('of one run may have been applied, and its panel shows that it was', SLOW, async () => {
    const node = await nodes.start(host());
    await shop.place(node, ['stuck']);
    const port = await startProxy(node, (response) => void response.writeHead(200).end('{"outco'));
    const { page, confirm } = await visit(node, '#tasks?key=order/stuck', port);
    await confirm('Cancel the task');
    await page.getByText('The change may have been applied').waitFor();
    await page.getByRole('dialog').getByText('TaskCancelledError', { exact: true }).waitFor();
  });

  it('may have been applied if nginx answers 504', {
    ...needs('Chromium', 'nginx'),
    tags: 'slow',
  }, async () => {
    const node = await nodes.start(host());
    await shop.place(node, keysOf('stuck', 50));
    const bank = Promise.withResolvers<void>();
    shop.world.bank = bank.promise;
    const { origin } = new URL(node.adminUrl!);
    const { port } = await startNginx(
      await temporaryFolder(),
      (port) => `listen 127.0.0.1:${port};
        location / { proxy_pass ${origin}; proxy_max_temp_file_size 0; }
        location /api/cancel-tasks { proxy_pass ${origin}; proxy_read_timeout 100ms; client_body_buffer_size 1m; }`,
    );
    const { page, press, outcomes } = await cancelAll(node, port, 50);
    await page.getByText('status 504').waitFor();
    bank.resolve();
    await press('Check the outcome');
    await expect.poll(outcomes).toEqual(all(keysOf('stuck', 50), 'finished'));
  });
});
