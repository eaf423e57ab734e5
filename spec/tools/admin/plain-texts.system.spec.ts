/** Names and states cannot change how the words beside them look: on the dashboard, in `/metrics`, and in the report of a simulation. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { buildDashboard } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';

const EVIL = 'a\u009b1m\x1b[31m\u202egnp.exe\u2066';
const SHOWN = 'a\\u009b1m\\u001b[31m\\u202egnp.exe\\u2066';
const UNSAFE = /(?!\n|\t)[\p{Cc}\p{Bidi_Control}]/u;
const Evil = actor('evil', () => ({ state: EVIL }));

let nodes: Nodes;
let browser: Browser;
beforeAll(buildDashboard);
beforeEach(async () => {
  [nodes, browser] = await Promise.all([Nodes.open(), launchBrowser()]);
});
afterEach(async () => {
  await browser.close();
  await nodes.close();
});

describe('names and states', needs('Chromium'), () => {
  it('the dashboard and the metrics show them as plain text', async () => {
    const node = await nodes.start({ admin: {} });
    const pid = node.spawn(Evil, [], { name: EVIL });
    const { page, errors } = await openPage(browser, nodes, `${node.adminUrl}#processes`);
    await page.getByText(SHOWN).first().click();
    await page.getByText(`{ state: "${SHOWN}" }`).waitFor();
    expect(await page.innerText('body')).not.toMatch(UNSAFE);
    expect(errors).toEqual([]);
    for (let i = 0; i < 3; i += 1) node.send(pid, i);
    const metrics = await (await fetch(new URL('/metrics', node.adminUrl))).text();
    expect(metrics).not.toMatch(UNSAFE);
  });

  it('the report of a simulation shows them as plain text', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'beamish-report-'));
    nodes.atEnd(() => rm(folder, { recursive: true }));
    const cluster = new SimCluster({ seed: 1 });
    (await cluster.start('a@a.sim')).spawn(() => {
      throw new Error(EVIL);
    });
    await cluster.advance(100);
    cluster.report(join(folder, 'run.html'));
    expect(cluster.timeline.toString()).not.toMatch(UNSAFE);
    cluster.dispose();
    const { page } = await openPage(browser, nodes, String(pathToFileURL(join(folder, 'run.html'))));
    await page.getByText(SHOWN).first().waitFor();
    expect(await page.innerText('body')).not.toMatch(UNSAFE);
  });
});
