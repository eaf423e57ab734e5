/** The dashboard finds failed runs and reruns them, cancels many runs, and pauses limiters. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { memory, type Node, type Storage } from '../../../src/index.ts';
import { launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { apiUrl, httpRequest } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { bankOf } from '../compose-cases.ts';
import { storeOf } from '../recovery-cases.ts';
import { HOSTILE } from '../task-cases.ts';
import { change, changesIn, nodes, setUp } from './changes-nodes.ts';

setUp();

const SLOW = { ...needs('Chromium'), tags: 'slow' };
let store: ReturnType<typeof storeOf>;
let bank: ReturnType<typeof bankOf>;
let browser: Browser | undefined;
beforeEach(() => {
  [store, bank] = [storeOf(), bankOf()];
});
afterAll(() => browser?.close());

const host = (storage: Storage = memory(), write = true) => ({
  admin: { write },
  entities: [...store.entities, ...bank.entities],
  storage,
});

async function visit(node: Node, view = '') {
  browser ??= await launchBrowser();
  const { page, errors } = await openPage(browser, nodes, `${node.adminUrl}${view}`);
  const press = (name: string) =>
    page.getByRole(name.includes('/') ? 'link' : 'button', { name, exact: true }).click();
  return { page, errors, press, panel: page.getByRole('dialog') };
}

/** Checks the page in a narrow and in a wide window. */
async function checkLooks(page: Page): Promise<void> {
  for (const width of [390, 1_280]) {
    await page.setViewportSize({ width, height: 800 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
  }
  expect([await paleTexts(page), await page.locator('img').count()]).toEqual([[], 0]);
  expect(await page.content()).not.toContain('secret');
}

it(
  "yesterday's failed order is rerun in four clicks, and a charged one only after a question",
  needs('Chromium'),
  async () => {
    const storage = memory();
    const now = Date.now;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - 86_400_000);
    onTestFinished(() => clock.mockRestore());
    const yesterday = await nodes.start(host(storage));
    await store.place(yesterday, { 1042: 'charge' });
    await yesterday.stop();
    clock.mockRestore();
    const node = await nodes.start(host(storage));
    await store.place(node, { 1043: 'ship', 1044: 'charge', [HOSTILE]: 'charge' }, HOSTILE);
    store.world.isFixed = true;

    const { page, errors, press, panel } = await visit(node);
    await page.evaluate("window.clicks = 0; addEventListener('click', () => clicks++, true)");
    await page.getByRole('link', { name: 'Failures' }).click();
    const rows = page.getByRole('table', { name: 'Failures' }).locator('tbody tr');
    await rows.last().waitFor();
    expect(await rows.last().innerText()).toMatch(/order\/1042\s+1 d ago.*Declined\s+the card was declined/s);
    await checkLooks(page);
    await rows.last().getByRole('link').click();
    for (const text of [/^Declined$/, /^at chargeCard/, 'item: "tea"'])
      await panel.getByText(text).first().waitFor();
    await press('Rerun');
    await press('Yes, rerun');
    await expect.poll(() => store.world.shipped).toEqual(['1042']);
    expect(await page.evaluate('clicks')).toBe(4);
    await panel.getByText('was rerun', { exact: true }).waitFor();

    await press('Close');
    await press('order/1043');
    await press('Rerun');
    expect(await panel.getByRole('alert').innerText()).toContain('of this task and key: "charge"');
    await checkLooks(page);
    await press('No');
    const wish = { entity: 'order', key: '1043', task: 'fulfil', force: false };
    expect((await change(node, 'rerun-task', wish)).error).toContain('of this task and key: "charge"');
    expect(store.world.charged).toEqual(['1043', '1042']);
    await press('Rerun');
    await press('Yes, rerun and repeat steps');
    await expect.poll(() => store.world.charged).toEqual(['1043', '1042', '1043']);
    expect(changesIn(nodes.log).at(-1)).toContain('"order/1043", although steps had succeeded');
    expect(errors).toEqual([]);
  },
);

it('the page reruns selected runs or all that it has shown, and forces none', SLOW, async () => {
  const node = await nodes.start(host());
  await store.place(node, { a: 'charge', b: 'ship', c: 'charge', d: 'charge', e: 'ship' });
  store.world.isFixed = true;
  const { page, errors, press } = await visit(node, '#failures');
  for (const key of 'ab') await page.getByLabel(`Select order/${key}`).check();
  await press('Rerun 2 selected');
  await press('Yes, rerun 2 selected');
  await page
    .getByRole('listitem')
    .filter({ hasText: /order\/b.*skipped.*"charge"/ })
    .waitFor();
  await checkLooks(page);
  await expect.poll(() => store.world.shipped).toEqual(['a']);
  await page.getByLabel('contains').fill('declined');
  await press('Rerun all (up to 2)');
  store.world.isFixed = false;
  await store.place(node, { late: 'charge' });
  store.world.isFixed = true;
  await press('Yes, rerun all (up to 2)');
  await page.getByText('2 runs: 2 finished.').waitFor();
  await expect.poll(() => store.world.charged.toSorted()).toEqual([...'abcde']);
  await page.getByLabel('Until').fill('2020-01-01T00:00');
  await page.getByText('0 failed runs').waitFor();
  expect(errors).toEqual([]);
});

it('the failures have pages, and a dashboard without write offers no change', SLOW, async () => {
  const node = await nodes.start(host(memory(), false));
  await store.place(node, { first: 'charge' });
  await Promise.all(Array.from({ length: 50 }, (_, key) => store.place(node, { [key]: 'charge' })));
  expect((await httpRequest(apiUrl(node, 'failures', { since: 'noon' }))).text).toContain('since');
  const { page, press, panel } = await visit(node, '#failures');
  await press('Next');
  await press('order/first');
  await panel.getByText('item: "tea"').waitFor();
  expect(
    await page
      .getByRole('checkbox')
      .or(page.getByRole('button', { name: 'Rerun' }))
      .count(),
  ).toBe(0);
});

it(
  'the page shows the queue of a limiter and the status of a child, pauses, and cancels many',
  SLOW,
  async () => {
    const node = await nodes.start(host());
    await bank.stick(node, 'here', ['ada']);
    await node.client(bank.Till('1')).close('w');
    for (const key of 'abcde') await node.client(store.Mail(key)).send('acme');
    const { page, errors, press, panel } = await visit(node, '#tasks');
    await page.getByRole('cell', { name: /waits for worker\/w ?, which is waiting at go/ }).waitFor();
    const row = page
      .getByRole('table', { name: 'Limiters' })
      .getByRole('row', { name: /mails\/acme 3 2 .*s / });
    await row.getByRole('button', { name: 'Pause' }).click();
    await press('Yes, pause');
    await row.getByText('paused', { exact: true }).waitFor();
    await checkLooks(page);
    await press('mails/acme');
    await expect
      .poll(() => panel.locator('dl').first().innerText())
      .toMatch(/Waiting steps\s+3\s+Running\s+2/);
    await checkLooks(page);
    await panel.getByRole('button', { name: 'Resume', exact: true }).click();
    await press('Yes, resume');
    await panel.getByText('active', { exact: true }).waitFor();
    await press('Close');
    await press('till/1');
    await panel.getByText('waits for its child, which is waiting at go').waitFor();
    await press('Close');

    await page.getByLabel('Select till/here').first().check();
    await page.getByRole('button', { name: 'Retry 1 selected' }).waitFor();
    expect(await page.getByRole('button', { name: 'Cancel 1 selected' }).count()).toBe(0);
    await page.getByRole('combobox', { name: 'Entity' }).selectOption('mail');
    await page.getByRole('link', { name: 'till/1' }).waitFor({ state: 'detached' });
    await page.getByLabel('Select all on this page').check();
    await page.getByLabel('Select mail/e').uncheck();
    await press('Cancel 4 selected');
    await page.getByRole('alert').scrollIntoViewIfNeeded();
    await checkLooks(page);
    await press('Yes, cancel 4 selected');
    await page.getByText('4 runs: 4 finished.').waitFor();
    await expect.poll(async () => (await node.tasks(store.Mail)).map(({ key }) => key)).toEqual(['e']);
    expect(errors).toEqual([]);
  },
);

it('the page retries and drops failed sends from SQL, even to an entity that no node hosts', {
  ...needs('Chromium', 'PostgreSQL'),
  tags: 'slow',
}, async () => {
  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  const node = await nodes.start(host(postgres(server.url)));
  await node.client(bank.Till('1')).count();
  for (const entity of ['account', 'acount'])
    await server.query(`SELECT beamish.send('${entity}', 'ada', 'add', '["note"]', '{"user": "secret"}')`);
  const { page, errors, press, panel } = await visit(node, '#tasks');
  await page.getByRole('row', { name: /account\/ada inbox:sql stuck/ }).waitFor();
  await press('acount/ada');
  await panel.getByText('["note"]').waitFor();
  expect(await page.content()).not.toContain('secret');
  await press('Drop the send');
  await press('Yes, drop the send');
  await panel.getByText('has dropped its first send').waitFor();
  await press('Close');
  bank.world.isOpen = true;
  await press('account/ada');
  await press('Retry');
  await press('Yes, retry');
  await expect.poll(() => bank.world.got).toEqual(['ada note']);
  await expect.poll(() => server.query('SELECT key FROM beamish.entity_sends')).toEqual([]);
  expect(errors).toEqual([]);
});
