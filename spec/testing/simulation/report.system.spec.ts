import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import * as fc from 'fast-check';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { moneyIsKept } from '../../../examples/simulation/property.ts';
import { SimpleAccount } from '../../../examples/simulation/transfer.ts';
import { actor } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { writeReport } from '../../../src/testing/simulation/report.ts';
import { draw, launchBrowser, paleTexts } from '../../support/browser.ts';
import { buildDashboard } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { isDeep } from '../../support/seeds.ts';
import { startHosts } from '../../support/simulated.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const [A, B, C] = NAMES;
const Till = actor('till', () => ({
  money: 0,
  add(amount: number) {
    this.money += amount;
  },
}));

describe('the report of a simulation', needs('Chromium'), () => {
  let browser: Browser;
  let file: string;
  beforeAll(async () => {
    await buildDashboard();
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());
  beforeEach(() => {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-story-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    file = join(folder, 'story.html');
  });

  /** Opens the file from the disk. Fails the test if the page has an error, or requests any other file. */
  async function open(width = 1_280): Promise<Page> {
    const context = await browser.newContext({ viewport: { width, height: 900 } });
    context.setDefaultTimeout(0);
    const page = await context.newPage();
    const wrong: string[] = [];
    page.on('pageerror', ({ message }) => wrong.push(message));
    page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()));
    const url = pathToFileURL(file).href;
    page.on('request', (request) => {
      if (!request.url().startsWith(url) && !request.url().startsWith('data:')) wrong.push(request.url());
    });
    onTestFinished(async () => {
      await context.close();
      expect(wrong).toEqual([]);
    });
    await page.goto(url);
    return page;
  }

  /** Moves the handle of the timeline with the mouse. */
  async function drag(page: Page, fromMs: number, toMs: number, endMs: number): Promise<void> {
    const { x, y, width, height } = (await page.getByLabel('Time').boundingBox())!;
    const at = (ms: number): number => x + (ms / endMs) * width;
    await page.mouse.move(Math.min(at(fromMs), x + width - 2), y + height / 2);
    await page.mouse.down();
    await page.mouse.move(at(toMs), y + height / 2, { steps: 10 });
    await page.mouse.up();
  }

  it('shows a partition and its recovery when the timeline is dragged', { tags: 'slow' }, async () => {
    const cluster = new SimCluster({ seed: 42, replay: 'npm test -- </script><b>' });
    await startHosts(cluster, NAMES, { netTickTime: 8_000 });
    cluster.node(A).spawn(Till, [], { name: 'till' });
    await cluster.advance(20_000);
    const cutMs = cluster.nowMs;
    cluster.partition(C, [A, B]);
    await cluster.advance(30_000);
    cluster.node(A).cast('till', 'add', 5);
    cluster.heal();
    const healedMs = cluster.nowMs;
    await cluster.advance(60_000);
    const endMs = cluster.nowMs;
    cluster.dispose();
    cluster.report(file);

    const page = await open();
    await page.getByText('Simulation with seed 42').waitFor();
    await page.getByText('npm test -- </script><b>').waitFor();
    await page.getByText('All is well.').waitFor();
    await drag(page, endMs, (cutMs + healedMs) / 2, endMs);
    await page.getByText('The network is cut between c and a, b').waitFor();
    expect(await page.locator('.graph .cut').count()).toBe(2);

    // While the details of a process are open, the timeline can still be used.
    await page.getByRole('searchbox').fill('till');
    await page.getByRole('link', { name: 'till', exact: true }).click();
    const till = page.getByRole('dialog', { name: 'till' });
    await till.getByText('money: 0').waitFor();
    await drag(page, (cutMs + healedMs) / 2, endMs - 1_000, endMs);
    await till.getByText('money: 5').waitFor();
    await page.keyboard.press('Escape');
    await till.waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.getByText('All is well.').waitFor();
  });

  it('goes from event to event with the arrow keys, to a clicked event, and plays with the space bar', {
    tags: 'slow',
  }, async () => {
    const cluster = new SimCluster({ seed: 1 });
    await startHosts(cluster, [A, B], {});
    await cluster.advance(1_000);
    cluster.pause(B);
    await cluster.advance(1_000);
    cluster.crash(A);
    await cluster.advance(500);
    cluster.report(file);

    const page = await open(390);
    await page.getByText(`${A} has crashed`).waitFor();
    const topOf = async (title: string) =>
      (await page.getByRole('heading', { name: title }).boundingBox())!.y;
    expect(await topOf('What was wrong')).toBeLessThan(await topOf('Nodes and links'));
    expect(await paleTexts(page)).toEqual([]);
    await page.keyboard.press('ArrowLeft');
    await page.getByText('All is well.').waitFor({ state: 'detached' });
    await page.getByText(`${A} has crashed`).waitFor({ state: 'detached' });
    await page.getByText(`${B} is paused`).waitFor();
    await page.keyboard.press('ArrowRight');
    await page.getByText(`${A} has crashed`).waitFor();
    await page.getByRole('button', { name: 'b pause' }).click();
    await page.getByText(`${A} has crashed`).waitFor({ state: 'detached' });
    // The clicked event is a button and has the focus, so the space bar would click it again. A click on the heading removes the focus.
    await page.getByRole('heading', { name: 'Nodes and links' }).click();
    await page.keyboard.press(' ');
    await page.getByText(`${A} has crashed`).waitFor();
    await page.getByRole('button', { name: 'Play' }).waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
  });

  it('begins with the failure, opens at the first fault, and moves to a clicked fault or to the failure', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.start(A);
    const faults: { atMs: number; text: string }[] = [];
    for (const text of ['the answer of <i>charge</i> is lost', 'the answer of refund is late']) {
      for (let call = 0; call < 100; call++) cluster.timeline.record(A, 'request', `call ${call}`);
      await cluster.advance(1_000);
      cluster.timeline.record('network', 'fault', text);
      faults.push({ atMs: cluster.nowMs, text });
    }
    await cluster.advance(1_000);
    cluster.timeline.record('network', 'failed', 'not equal:');
    const values = `</script><b>$&</b>\n${'x'.repeat(500)}${'\n  line'.repeat(200)}`;
    writeReport(cluster, file, { message: `not equal:\n\x1b[32m+ 10\x1b[39m\n${values}`, faults });

    const page = await open(400);
    const failure = page.locator('main > :first-child');
    const message = failure.locator('pre');
    expect(await message.textContent()).toBe(`not equal:\n+ 10\n${values}`);
    expect((await message.boundingBox())!.height).toBeLessThan(300);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    expect(await paleTexts(page)).toEqual([]);
    const isInSight = `(() => {
      const [list, row] = ['.events', '.events [aria-current]'].map((one) => document.querySelector(one).getBoundingClientRect());
      return row.top > list.top && row.bottom < list.bottom;
    })()`;
    const expectAt = async (text: string) => {
      await page.locator('.events .bad[aria-current]', { hasText: text }).waitFor();
      await page.locator('.player .event', { hasText: text }).waitFor();
      await page.waitForFunction(isInSight);
    };
    await expectAt(faults[0]!.text);
    await failure.getByRole('button', { name: 'the test fails' }).click();
    await expectAt('failed not equal:');
    await failure.getByRole('button', { name: faults[1]!.text }).click();
    await expectAt(faults[1]!.text);
  });

  if (isDeep)
    it('shows the run of the shortest plan of faults that fails', async () => {
      await expect(
        fc.assert(moneyIsKept(SimpleAccount, file), { seed: 4, numRuns: 100 }),
      ).rejects.toHaveProperty('cause.message', expect.stringContaining(`report: ${file}`));
      const page = await open();
      await page.getByText('The test has failed').waitFor();
      const partition = page.getByRole('button', { name: 'network partition a@one.sim -x-> b@one.sim' });
      await partition.click();
      await page.getByText('The network is cut from a to b').waitFor();
      await page.setViewportSize({ width: 1_000, height: 760 });
      await page.mouse.move(0, 0);
      await draw(page, 'simulation/story.webp');
    });
});
