/** The page must not pass off an old or partial answer as the present one. */
import type { Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { entity, memory, type Node, ReplyError, states } from '../../../src/index.ts';
import { OWN_ERROR } from '../../../src/tools/admin/dashboard/messages.ts';
import { searchOf } from '../../durable/entity/operations/search/where-cases.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import { SOON, shopOf } from '../task-cases.ts';
import { nodes, setUp } from './changes-nodes.ts';

setUp();

describe('the page', needs('Chromium'), () => {
  let browser: Awaited<ReturnType<typeof launchBrowser>>;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser.close());

  const Room = entity('room', { state: { isOpen: false } }, (self) => ({
    open: () => void Object.assign(self.state, { isOpen: true }),
  }));
  const open = async (node: Node, hash: string) =>
    (await openPage(browser, nodes, `${node.adminUrl}#${hash}`)).page;
  const textOf = (page: Page) => expect.poll(() => page.locator('body').innerText(), SOON);

  /** Resolves when the page has sent such a request, which gets no answer. */
  const hold = (page: Page, url: RegExp) => new Promise<Route>((held) => void page.route(url, held));

  it.each([
    ['calls', 'methods', 'Calls in the last'],
    ['entities', 'entities', '0 keys run'],
  ])('says when the view %s no longer gets answers', { tags: 'slow' }, async (view, path, text) => {
    const page = await open(await nodes.start({ admin: {}, entities: [Room], storage: memory() }), view);
    await textOf(page).toContain(text);
    await page.route(`**/api/${path}?*`, (route) =>
      route.fulfill({ status: 502, headers: { [OWN_ERROR]: 'true' }, body: 'too late' }),
    );
    await textOf(page).toContain('too late');
  });

  it('does not show the tasks of one status under another', async () => {
    const cases = shopOf();
    const node = await nodes.start({ admin: {}, entities: cases.entities, storage: memory() });
    await cases.place(node, { a: 'waiting' });
    const page = await open(node, 'tasks');
    await textOf(page).toContain('order/a');
    const held = hold(page, /status=failed/);
    await page.getByLabel('Status').selectOption('failed');
    const route = await held;
    expect(await page.locator('body').innerText()).not.toContain('order/a');
    await route.continue();
    await textOf(page).toContain('No such tasks.');
  });

  it('says how old a count is while the next one hangs', { tags: 'slow' }, async () => {
    const cases = shopOf();
    const node = await nodes.start({ admin: {}, entities: cases.entities, storage: memory() });
    await cases.place(node, { a: 'waiting' });
    const page = await open(node, 'tasks');
    await page.getByRole('table', { name: 'Numbers of tasks' }).waitFor();
    vi.spyOn(searchOf(node), 'taskCounts').mockReturnValue(new Promise(() => {}));
    await textOf(page).toMatch(/counted [\d.]+ s ago/);
  });

  it('says why "Rerun all" leaves out some of the failed runs', async () => {
    const fail = () => Promise.reject(new ReplyError('no'));
    const Job = entity('job', { state: {} }, (self) => {
      const tasks = [
        self.task('kept', ({ step }) => step('work', fail), { keepInput: true }),
        self.task('bare', ({ step }) => step('work', fail)),
      ];
      return { start: () => void tasks.map((task) => task.start()) };
    });
    const node = await nodes.start({ admin: { write: true }, entities: [Job], storage: memory() });
    await node.client(Job('1')).start();
    const page = await open(node, 'failures');
    await textOf(page).toMatch(/Rerun all \(up to 1\).*2 failed runs/s);
    await textOf(page).toContain('"Rerun all" leaves out 1 (cancelled, or no input kept).');
  });

  it('does not deny a saved state before the search has answered', async () => {
    const storage = memory();
    for (const key of ['ada', 'bob']) await states(storage).put(`room/${key}`, {});
    const page = await open(await nodes.start({ admin: {}, entities: [Room], storage }), 'names?search=ada');
    await textOf(page).toContain('1 inactive key');
    const held = hold(page, /found-keys.*bob/);
    await page.getByRole('searchbox').fill('room/bob');
    await held;
    await textOf(page).toContain('room/bob');
    expect(await page.locator('body').innerText()).not.toMatch(/no saved state|room\/ada/);
  });

  it('loses no key between two pages when a key is added', { tags: 'slow' }, async () => {
    const storage = memory();
    for (let key = 100; key < 205; key++) await states(storage).put(`room/${key}`, {});
    const node = await nodes.start({ admin: {}, entities: [Room], storage });
    const page = await open(node, 'entities');
    const keys = page.getByRole('list', { name: 'Keys' }).getByRole('link');
    await page.getByRole('button', { name: 'More keys' }).click();
    await textOf(page).toContain('204');
    await node.client(Room('0a')).open();
    await textOf(page).toContain('0a');
    await expect.poll(() => keys.count(), SOON).toBe(106);
  });
});
