import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { needs } from '../../support/needs.ts';
import { inTrouble, nodes, setUp } from './missing-nodes.ts';

setUp();

describe('the page for missing nodes', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());

  it.each([1_280, 390])('shows each check with its result, on a page of %i pixels', async (width) => {
    const { shop } = await inTrouble();
    const { page, errors } = await openPage(browser, nodes, shop.adminUrl!, width);
    const problems = page.getByRole('region', { name: 'Problems' });
    await problems.getByText('office@127.0.0.1 has another cookie').waitFor();
    await problems.getByRole('button', { name: 'Show all checks' }).first().click();
    const office = page.getByRole('list', { name: 'Checks of office@127.0.0.1' });
    const failed = { has: page.getByRole('img', { name: 'failed' }) };
    await office.getByRole('listitem').filter(failed).getByText('another cookie').waitFor();
    await office.getByRole('img', { name: 'passed' }).first().waitFor();
    await page.getByLabel('Name of the node').fill('nobody@127.0.0.1');
    await page.getByLabel('Name of the node').press('Enter');
    const nobody = page.getByRole('list', { name: 'Checks of nobody@127.0.0.1' });
    await nobody.getByRole('listitem').filter(failed).getByText('no node called nobody').waitFor();
    expect(await office.count()).toBe(0);
    await page.getByRole('button', { name: 'Check the machine of shop' }).click();
    await page.getByText('3 checks passed').waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    expect(errors).toEqual([]);
  });
});
