/** The URL of the dashboard holds the whole view, and never the token. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { memory, type Node } from '../../../src/index.ts';
import { launchBrowser } from '../../support/browser.ts';
import { buildDashboard, tokenOf } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { startNginx } from '../../support/nginx.ts';
import { Nodes } from '../../support/nodes.ts';
import { temporaryFolder } from '../../support/served.ts';
import { storeOf } from '../recovery-cases.ts';
import { shopWithHistory } from './shop.ts';

const SLOW = { tags: 'slow' };
const ODD = ' a&key=b?c#d/e%2F+ü\n\ud83d ';

describe('the URL of the dashboard', needs('Chromium'), () => {
  const store = storeOf();
  let nodes: Nodes;
  let node: Node;
  let browser: Browser;
  beforeAll(async () => {
    [nodes, browser] = await Promise.all([Nodes.open(), launchBrowser(), buildDashboard()]);
    node = await nodes.start({ admin: { write: true }, entities: store.entities, storage: memory() });
  });
  // `place` uses `expect.poll`, which `beforeAll` does not allow.
  let placed: Promise<void> | undefined;
  beforeEach(() => (placed ??= store.place(node, { 1: 'charge', 2: 'charge', 3: 'ship', [ODD]: 'ship' })));
  afterAll(() => Promise.all([browser?.close(), nodes?.close()]));

  /** Opens the URL in a browser that has stored nothing. */
  async function visit(url: string, timezoneId = 'Europe/Berlin'): Promise<Page> {
    const context = await browser.newContext({ timezoneId });
    onTestFinished(() => context.close());
    context.setDefaultTimeout(0);
    const page = await context.newPage();
    await page.goto(url);
    return page;
  }
  const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });
  const hashOf = (page: Page) => page.evaluate<string>('location.hash');

  async function historyOf(page: Page): Promise<string[]> {
    const session = await page.context().newCDPSession(page);
    return (await session.send('Page.getNavigationHistory')).entries.slice(1).map(({ url }) => url);
  }

  it('keeps the filters of Failures over Back and a reload, so that "Rerun all" stays narrow', async () => {
    const page = await visit(`${node.adminUrl}#failures`);
    const filter = page.getByLabel('contains');
    await page.getByLabel('Entity').selectOption('order');
    await filter.pressSequentially('declined');
    await page.getByText('2 failed runs').waitFor();
    await link(page, 'order/1').click();
    await page.getByRole('dialog', { name: 'order/1' }).waitFor();
    await page.goBack();
    await page.getByRole('dialog').waitFor({ state: 'detached' });

    const asked: string[] = [];
    page.on(
      'request',
      (request) => void (request.url().includes('api/failures') && asked.push(request.url())),
    );
    await page.reload();
    await page.getByRole('button', { name: /^Rerun all\D+2\b/ }).waitFor();
    expect([await filter.inputValue(), await page.getByLabel('Entity').inputValue()]).toEqual([
      'declined',
      'order',
    ]);
    expect(asked.filter((url) => !url.includes('match=declined'))).toEqual([]);
    expect((await historyOf(page)).map((url) => url.replace(new URL('/', node.adminUrl).href, ''))).toEqual([
      '#failures',
      '#failures?entity=order',
      '#failures?entity=order&match=declined',
      '#failures?entity=order&key=order/1&key/task=fulfil&match=declined',
    ]);
  });

  it('keeps the chosen node, the order of rows, and a search', SLOW, async () => {
    const page = await visit(node.adminUrl!);
    const sorted = page.locator('[aria-sort=descending]');
    await page.getByRole('button', { name: node.name }).click();
    await page.getByRole('button', { name: 'Memory' }).click();
    await link(page, 'Processes').click();
    await page.getByLabel('Order').selectOption('restarts');
    await page.getByRole('combobox', { name: 'Node' }).selectOption(node.name);
    await page.getByRole('searchbox').pressSequentially('order/2');
    await page.reload();
    await page.getByText('1 process', { exact: true }).waitFor();
    await page.goBack();
    await link(page, 'order/3').waitFor();
    expect(await sorted.innerText()).toBe('Restarts');
    expect(await page.getByRole('combobox', { name: 'Node' }).inputValue()).toBe(node.name);
    await page.evaluate('history.go(-3)');
    await page.getByRole('button', { name: node.name, pressed: true }).waitFor();
    expect(await sorted.innerText()).toBe('Memory');
    await page.evaluate("location.hash = '#overview?node=gone@127.0.0.1'");
    await page.getByText('In a node: its delay').waitFor();
  });

  it('keeps the query of an index, and the open table of a key with its page', SLOW, async () => {
    const { Order, entities } = shopWithHistory();
    const other = await nodes.start({ admin: {}, entities, storage: memory() });
    onTestFinished(() => other.stop());
    await other.client(Order('a')).set({ status: 'open' });
    await other.client(Order('a')).addLines(Array.from({ length: 50 }, (_, id) => [id, `item-${id}`]));
    const page = await visit(`${other.adminUrl}#entities`);
    await page.getByLabel('List keys by').selectOption('status, createdAt');
    await page.getByLabel('status is').fill('open');
    await page.keyboard.press('Enter');
    await link(page, 'a').click();
    await page.getByText('Table lines').click();
    await page.getByLabel('Begin at the key').fill('10');
    await page.keyboard.press('Enter');
    await page.getByText('From 10').waitFor();
    await page.getByRole('button', { name: 'Next' }).click();
    await page.reload();
    await page.getByText('item-49').waitFor();
    await page.goBack();
    await page.getByText('item-29').waitFor();
    await page.getByRole('button', { name: 'Close' }).click();
    await expect.poll(() => hashOf(page)).not.toContain('lines');
    expect(await page.getByLabel('status is').inputValue()).toBe('open');
  });

  it('opens a key with any characters in a new tab, and keeps what is folded', SLOW, async () => {
    const page = await visit(`${node.adminUrl}#failures`);
    const [tab] = await Promise.all([
      page.context().waitForEvent('page'),
      page.getByRole('link', { name: 'key=b' }).click({ button: 'middle' }),
    ]);
    await tab.getByRole('dialog').getByText('BadAddress').waitFor();
    expect(await page.getByRole('dialog').count()).toBe(0);
    const run = tab.locator('summary', { hasText: 'failed after' });
    await run.click();
    await expect.poll(() => hashOf(tab)).toContain('=closed');
    await tab.reload();
    await run.waitFor();
    expect(await tab.getByRole('dialog').getByText('BadAddress').count()).toBe(0);
  });

  it('means the same time in another time zone', SLOW, async () => {
    const page = await visit(`${node.adminUrl}#failures`);
    await page.getByLabel('Until').fill('2020-01-02T12:30');
    const other = await visit(`${node.adminUrl}${await hashOf(page)}`, 'Asia/Tokyo');
    await other.getByText('0 failed runs').waitFor();
    expect(await other.getByLabel('Until').inputValue()).toBe('2020-01-02T20:30');
  });

  it('gives a link of a stranger no data, no action, and no way to replace the token', SLOW, async () => {
    const bare = new URL('/', node.adminUrl).href;
    const wish = '#failures?key=order/1&key/task=fulfil&rerun=yes&force=yes&search=&sort=%&page=&x=%E0';
    const page = await visit(`${bare}${wish}`);
    await page.getByRole('heading', { name: 'This page needs a token' }).waitFor();
    expect(await page.innerText('body')).not.toMatch(/order\/|declined/);

    const methods = new Set<string>();
    page.on('request', (request) => methods.add(request.method()));
    await page.goto(node.adminUrl!);
    expect((await page.goto(`${bare}?token=wrong`))!.status()).toBe(403);
    await page.goto(`${bare}${wish}`);
    await page.getByRole('dialog').getByRole('button', { name: 'Rerun' }).waitFor();
    expect([[...methods], await page.getByRole('button', { name: 'Yes' }).count()]).toEqual([['GET'], 0]);
  });

  it('works below two paths of nginx, each with its own token', { ...needs('nginx'), ...SLOW }, async () => {
    const other = await nodes.start({ admin: {} });
    onTestFinished(() => other.stop());
    const { port } = await startNginx(
      await temporaryFolder(),
      (port) => `listen 127.0.0.1:${port};
        location /ops/shop/ { proxy_pass ${new URL('/', node.adminUrl)}; }
        location /ops/other/ { proxy_pass ${new URL('/', other.adminUrl)}; }`,
    );
    const ops = `http://127.0.0.1:${port}/ops`;
    const page = await visit(`${ops}/shop/?token=${tokenOf(node)}`);
    await link(page, 'Failures').click();
    await page.getByLabel('contains').fill('street');
    await link(page, 'order/3').click();
    await page.goto(`${ops}/other/?token=${tokenOf(other)}`);
    await page.getByRole('button', { name: other.name }).waitFor();
    await page.goBack();
    await page.reload();
    await page.getByRole('dialog', { name: 'order/3' }).getByText('BadAddress').waitFor();
    await page.getByText('live', { exact: true }).waitFor();
    await page.goBack();
    await page.getByText('2 failed runs').waitFor();
    expect(page.url()).toBe(`${ops}/shop/#failures?match=street`);
    expect((await historyOf(page)).join()).not.toContain('token');
  });
});
