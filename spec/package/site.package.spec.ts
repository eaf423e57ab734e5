/**
 * Builds the site and reads it in a browser. The site is built for a path such as `/beamish/`, where GitHub Pages would publish it. No server
 * runs: the test answers the browser's requests with the files.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { launchBrowser, PALE_TEXTS } from '../support/browser.ts';
import { needs } from '../support/needs.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const SHOWN_CODE = readFileSync(join(ROOT, 'spec/support/shown-code.js'), 'utf8').trim().replace(/;$/, '');
const URL_OF_SITE = 'https://site.test/beamish/';

/** One page of each kind. */
const KINDS = {
  'the front page, with two languages side by side': '',
  'the start page, with a picture': 'start.html',
  'a guide with a diagram and tables': 'examples/first-actor/',
  'a source file': 'examples/cluster/main-ts.html',
  'the architecture': 'ARCHITECTURE.html',
  'the changelog': 'CHANGELOG.html',
  'a page with a wide table': 'bench/RESULTS.html',
  'the list of the reference': 'api/',
  'a function': 'api/startNode.html',
  'a class': 'api/Node.html',
  'the errors': 'api/errors.html',
  'an Elixir module': 'api/elixir/beamish.html',
  'a missing page': '404.html',
};

const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: 'light' } as const;
const DESKTOP = { viewport: { width: 1_440, height: 900 }, colorScheme: 'dark' } as const;

describe('the site', needs('Chromium'), () => {
  let site: string;
  let browser: Browser;
  beforeAll(async () => {
    site = mkdtempSync(join(tmpdir(), 'beamish-site-'));
    const { pathname } = new URL(URL_OF_SITE);
    await promisify(execFile)('npm', ['run', 'docs', '--', '--base', pathname, '--outDir', site], {
      cwd: ROOT,
    });
    browser = await launchBrowser();
  }, 600_000);
  afterAll(async () => {
    await browser?.close();
    rmSync(site, { recursive: true });
  });

  /** Opens a page. The test fails if the page reports an error, or requests anything but files of the site. */
  async function open(path: string, options: BrowserContextOptions): Promise<Page> {
    const context = await browser.newContext({ ...options, reducedMotion: 'reduce' });
    context.setDefaultTimeout(0);
    const wrong: string[] = [];
    await context.route('**', async (route) => {
      const url = route.request().url();
      const [name = ''] = url.replace(URL_OF_SITE, '').split(/[?#]/);
      const file = join(site, decodeURI(name.replace(/(^|\/)$/, '$1index.html')));
      if (url.startsWith(URL_OF_SITE) && existsSync(file)) return route.fulfill({ path: file });
      wrong.push(`missing: ${url}`);
      return route.abort();
    });
    const page = await context.newPage();
    page.on('pageerror', ({ message }) => wrong.push(message));
    page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()));
    onTestFinished(async () => {
      await context.close();
      expect(wrong).toEqual([]);
    });
    await page.goto(`${URL_OF_SITE}${path}`);
    return page;
  }

  it.for(Object.entries(KINDS))('shows %s', async ([, path]) => {
    for (const device of [PHONE, DESKTOP]) {
      const page = await open(path, device);
      expect(await page.evaluate(`(${SHOWN_CODE})(document)`), 'code as text').toEqual([]);
      expect(await page.evaluate(PALE_TEXTS), 'texts with too little contrast').toEqual([]);
      const width = await page.evaluate('document.documentElement.scrollWidth');
      expect(width, 'the page scrolls sideways').toBe(device.viewport.width);
      const broken = '[...document.images].filter((one) => one.naturalWidth === 0).map(({ alt }) => alt)';
      expect(await page.evaluate(broken), 'broken pictures').toEqual([]);
    }
  });

  it('shows no code as text on any page', async () => {
    const page = await open('', DESKTOP);
    const paths = readdirSync(site, { recursive: true, encoding: 'utf8' }).filter((file) =>
      /\.html$/.test(file),
    );
    expect(paths.length).toBeGreaterThan(100);
    const found = await page.evaluate(`Promise.all(${JSON.stringify(paths)}.map(async (path) => {
      const html = await (await fetch(path)).text();
      return (${SHOWN_CODE})(new DOMParser().parseFromString(html, 'text/html')).map((text) => path + ': ' + text);
    }))`);
    expect((found as string[][]).flat()).toEqual([]);
  });

  it('finds pages by their words', async () => {
    const page = await open('', PHONE);
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill('ReplyError');
    const result = page.getByRole('option', { name: 'Errors > ReplyError' });
    await result.waitFor();
    expect(await page.evaluate(`(${SHOWN_CODE})(document)`), 'code as text').toEqual([]);
    await result.click();
    await page.getByRole('heading', { name: 'ReplyError' }).waitFor();
  });
});
