/** The dashboard finds the keys that exist, tells them apart, and says what it cannot do with them. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { actor, memory, type Node } from '../../../src/index.ts';
import { launchBrowser } from '../../support/browser.ts';
import { buildDashboard } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';
import { storeOf } from '../recovery-cases.ts';
import { shopWithHistory } from './shop.ts';

const SLOW = { tags: 'slow' };
/** Each key, and how the page shows it. */
const ALIKE = {
  'ann lé': 'ann lé',
  'ann  lé': 'ann␣␣lé',
  ' ann lé': '␣ann lé',
  'ann lé ': 'ann lé␣',
  'ann␣␣lé': 'ann\\u2423\\u2423lé',
  'ann\u00a0lé': 'ann\\u00a0lé',
  'ann\nlé': 'ann\\u000alé',
  'ann l\u200bé': 'ann l\\u200bé',
  'ann le\u0301': 'ann le\\u0301',
};

describe('keys in the dashboard', needs('Chromium'), () => {
  const { Order, entities } = shopWithHistory();
  let nodes: Nodes;
  let node: Node;
  let browser: Browser;
  beforeAll(async () => {
    [nodes, browser] = await Promise.all([Nodes.open(), launchBrowser(), buildDashboard()]);
    node = await nodes.start({ admin: {}, entities, storage: memory() });
    for (const key of [...Object.keys(ALIKE), 'Zoë']) await node.client(Order(key)).set({ cents: 1 });
    await vi.waitUntil(() => node.inspect().entities.hosted.order?.runningKeys === 0, 30_000);
  });
  afterAll(() => Promise.all([browser?.close(), nodes?.close()]));

  async function visit(hash: string, at = node): Promise<Page> {
    const page = await browser.newPage();
    onTestFinished(() => page.close());
    page.setDefaultTimeout(0);
    await page.goto(`${at.adminUrl}${hash}`);
    return page;
  }
  const found = (page: Page) => page.getByRole('region', { name: 'Keys of entities' });

  it('keys that differ only in spaces or invisible characters look different', async () => {
    const page = await visit('#entities?search=ann');
    await page.getByText('9 inactive keys').waitFor();
    const shown = await found(page).getByRole('link').allInnerTexts();
    expect(shown.sort()).toEqual(
      Object.values(ALIKE)
        .map((text) => `order/${text}`)
        .sort(),
    );
    await page.getByRole('link', { name: 'order/ann lé␣' }).click();
    await page.getByRole('dialog', { name: 'order/ann lé␣' }).getByText('cents: 1').waitFor();
  });

  it('a search ignores accents in keys, processes, names and groups', SLOW, async () => {
    const pid = node.spawn(
      actor('clerk', () => ({})),
      [],
      { name: 'desk of Zoë' },
    );
    await Promise.all([node.groups.join('team of Zoë', pid), node.global.register('boss Zoë', pid)]);
    const page = await visit('#entities?search=zoe');
    for (const text of ['1 inactive key', '1 process', '1 name', '1 group'])
      await page.getByText(text, { exact: true }).waitFor();
    expect(await found(page).getByRole('link').allInnerTexts()).toEqual(['order/Zoë']);
  });

  it('a search offers no key that does not exist', SLOW, async () => {
    const page = await visit('#entities');
    const answered = page.waitForResponse(/exact-keys/);
    await page.getByRole('searchbox').fill('Zoë');
    expect(await (await answered).json()).toMatchObject({ keys: [{ entity: 'order', key: 'Zoë' }] });
    await page.getByText('1 inactive key').waitFor();
    expect(await found(page).getByRole('link').allInnerTexts()).toEqual(['order/Zoë']);
    await page.getByRole('searchbox').fill('bank/Zoë');
    await page.getByText('bank/Zoë has no process and no saved state.').waitFor();
    expect(await found(page).getByRole('link').count()).toBe(0);
  });

  it('a table says on each page how many rows it has', SLOW, async () => {
    await node.client(Order('big')).addLines(Array.from({ length: 5_000 }, (_, id) => [id, `item-${id}`]));
    const page = await visit('#entities?key=order/big');
    await page.getByText('Table lines').click();
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText('item-39').waitFor();
    await page.getByText('5,000 rows').waitFor();
  });

  it('a read-only page says so, also in the panel of a key', SLOW, async () => {
    const page = await visit('#entities?key=order/Zoë');
    await page.getByRole('dialog').getByText('beamish dashboard --write').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('banner').getByText('read-only').waitFor();
    await page.getByRole('main').getByText('This page is read-only').waitFor();
  });

  it(
    'a page that can write does not say that, and its filter of failures ignores accents',
    SLOW,
    async () => {
      const store = storeOf();
      const other = await nodes.start({
        admin: { write: true },
        entities: store.entities,
        storage: memory(),
      });
      await store.place(other, { Zoë: 'charge', Ada: 'charge' });
      const page = await visit('#failures?match=zoe', other);
      await page.getByText('1 failed run,').waitFor();
      await page.getByRole('button', { name: 'Rerun all' }).waitFor();
      expect(await page.innerText('body')).not.toContain('read-only');
    },
  );
});
