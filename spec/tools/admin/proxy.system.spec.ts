/** The dashboard behind nginx: what the proxy logs, and what the page says when the proxy or the node fails. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { httpRequest, tokenOf } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { startNginx } from '../../support/nginx.ts';
import { Relay } from '../../support/relay.ts';
import { temporaryFolder } from '../../support/served.ts';
import { SOON } from '../task-cases.ts';
import { nodes, setUp } from './changes-nodes.ts';

setUp();

it('a read takes the token from a header, and refuses a wrong one', async () => {
  const node = await nodes.start({ admin: {} });
  const statusWith = async (token: string) =>
    (await httpRequest(new URL('api/names', node.adminUrl), { 'x-beamish-token': token })).status;
  expect(await Promise.all([tokenOf(node), 'wrong', ''].map(statusWith))).toEqual([200, 403, 403]);
});

describe('the page behind nginx', needs('Chromium', 'nginx'), () => {
  let browser: Awaited<ReturnType<typeof launchBrowser>>;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser.close());

  async function open(locations = '') {
    const node = await nodes.start({ admin: {} });
    const folder = await temporaryFolder();
    const { port } = await startNginx(
      folder,
      (port) => `listen 127.0.0.1:${port};
        access_log access.log combined;
        location / { proxy_pass ${new URL('/', node.adminUrl)}; }
        ${locations}`,
    );
    const { page } = await openPage(browser, nodes, `http://127.0.0.1:${port}/?token=${tokenOf(node)}`);
    await page.getByText('All is well.').waitFor();
    return { node, page, log: () => readFileSync(join(folder, 'access.log'), 'utf8') };
  }

  it('leaves the token in the access log only with its first request', async () => {
    const { node, page, log } = await open();
    await page.getByRole('link', { name: 'Calls', exact: true }).click();
    await expect.poll(log, SOON).toMatch(/api\/methods\S* HTTP\S* 200/);
    // A stream is logged when it ends.
    await page.reload();
    await expect.poll(log, SOON).toContain('api/live');
    const lines = log().split('\n');
    expect(lines.filter((line) => line.includes(tokenOf(node)))).toEqual([
      expect.stringContaining('"GET /?token='),
    ]);
  });

  it.each([
    [502, 'cannot be reached (status 502).'],
    [504, 'has not answered in time (status 504).'],
  ])('says the status %i in words, without the error page', async (status, words) => {
    const { page } = await open(`location /api/methods { return ${status}; }`);
    await page.getByRole('link', { name: 'Calls', exact: true }).click();
    await expect.poll(() => page.innerText('main'), SOON).toContain(String(status));
    expect(await page.innerText('main')).toContain(words);
    expect(await page.innerText('main')).not.toContain('<html>');
  });

  it('counts no node as answering, and has no colour, after its node has gone', async () => {
    const { node, page } = await open();
    const answering = page.locator('.tile', { hasText: 'Nodes that answer' }).locator('p').first();
    expect(await answering.innerText()).toBe('1 of 1');
    await node.stop();
    await page.getByText('The connection is lost').waitFor();
    expect(await answering.innerText()).toBe('– of 1');
    expect(await page.evaluate("getComputedStyle(document.querySelector('.columns')).filter")).toBe(
      'grayscale(1)',
    );
  });

  it('notices that the updates have stopped on an open connection, and connects again', async () => {
    const node = await nodes.start({ admin: {} });
    const relay = await Relay.start(Number(new URL(node.adminUrl!).port));
    onTestFinished(() => relay.close());
    const { page } = await openPage(browser, nodes, `http://127.0.0.1:${relay.port}/?token=${tokenOf(node)}`);
    await page.getByText('All is well.').waitFor();
    relay.change = () => Buffer.alloc(0);
    await page.getByText('The connection is lost').waitFor();
    expect(await page.getByText('All is well.').count()).toBe(0);
    relay.change = (chunk) => chunk;
    await page.getByText('All is well.').waitFor();
  });
});
