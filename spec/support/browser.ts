import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { type Browser, chromium, type LaunchOptions, type Page } from 'playwright-core';
import type { Nodes } from './nodes.ts';

const executablePath = fileURLToPath(new URL('chromium.sh', import.meta.url));

/** Without these flags, Chromium connects to servers of Google. */
const OFFLINE = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];

/** With BEAMISH_PICTURES=1, replaces a picture in the guide of an example with a new picture of this page. */
export async function draw(page: Page, file: string): Promise<void> {
  if (process.env.BEAMISH_PICTURES !== '1') return;
  const session = await page.context().newCDPSession(page);
  // The method screenshot() of Playwright has only formats that need twice the space.
  const { data } = await session.send('Page.captureScreenshot', { format: 'webp', quality: 28 });
  await writeFile(fileURLToPath(new URL(`../../examples/${file}`, import.meta.url)), data, 'base64');
}

/** The code that finds such texts in the colours that the page shows now. */
export const PALE_TEXTS = await readFile(new URL('pale-texts.js', import.meta.url), 'utf8');

/** Returns the texts that are hard to read in light or dark colours, because they differ too little from what is behind them. */
export async function paleTexts(page: Page): Promise<readonly string[]> {
  const found: string[] = [];
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    for (const text of await page.evaluate<readonly string[]>(PALE_TEXTS))
      found.push(`${colorScheme}: ${text}`);
  }
  return found;
}

export const launchBrowser = (options: LaunchOptions = {}): Promise<Browser> =>
  chromium.launch({ ...options, executablePath, args: OFFLINE });

/**
 * Opens a page of the dashboard. `errors` collects the errors of its code, and what its security policy has blocked. The test should expect
 * that it stays empty.
 */
export async function openPage(
  browser: Browser,
  nodes: Nodes,
  url: string,
  width = 1_280,
): Promise<{ page: Page; errors: string[] }> {
  const context = await browser.newContext({ viewport: { width, height: 800 } });
  nodes.atEnd(() => context.close());
  // Playwright needs no timeout of its own, because the test has a timeout.
  context.setDefaultTimeout(0);
  const page = await context.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(error.message));
  page.on('console', (message) => {
    // On a busy machine, a node may answer too late. Then the page gets the status 502, and asks again.
    if (message.type() === 'error' && !message.text().includes('status of 502')) errors.push(message.text());
  });
  await page.goto(url);
  return { page, errors };
}
