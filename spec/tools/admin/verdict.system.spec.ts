import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { entity, limiter, memory } from '../../../src/index.ts';
import { startBeam } from '../../support/beam.ts';
import { launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { compiled } from '../../support/compiled.ts';
import { buildDashboard } from '../../support/dashboard.ts';
import { pathsOfElixir } from '../../support/elixir.ts';
import { needs } from '../../support/needs.ts';
import { once, useNodes } from '../../support/nodes.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { Program } from '../../support/program.ts';
import { roomsIn } from './verdict-node.ts';

const [SHOP, DEPOT, OFFICE] = ['shop@127.0.0.1', 'depot@127.0.0.1', 'office@127.0.0.1'];
const LATER = 'start at their next call';

describe('the verdict of the dashboard', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    [browser] = await Promise.all([launchBrowser(), buildDashboard()]);
  });
  afterAll(() => browser?.close());
  const nodes = useNodes();

  async function host(name: string, url = ''): Promise<Program> {
    const file = compiled('spec/tools/admin/verdict-node');
    const program = new Program([process.execPath, file, name, String(nodes.epmdPort), SHOP, url]);
    await program.until((lines) => lines.includes('joined'));
    return program;
  }

  const problemsOf = (page: Page) => page.getByRole('region', { name: 'Problems' });

  it('names a node that was killed before the page was opened', async () => {
    const shop = await nodes.start({ name: SHOP, admin: {} });
    const depot = await host(DEPOT);
    await Promise.all([once(shop, 'nodedown', DEPOT), depot.end('SIGKILL')]);
    const { page, errors } = await openPage(browser, nodes, shop.adminUrl!);
    await problemsOf(page).getByText(`${DEPOT} is lost`).waitFor();
    await page.getByRole('row', { name: `${DEPOT} lost at` }).waitFor();
    expect(await page.getByText('All is well.').count()).toBe(0);
    expect(errors).toEqual([]);
  });

  it('names the first problem at the top of each other view', async () => {
    const Job = entity('job', { state: {} }, (self) => {
      const work = self.task('work', () => Promise.reject(new Error('down')));
      return { add: () => work.start() };
    });
    const shop = await nodes.start({ name: SHOP, admin: {}, entities: [Job], storage: memory() });
    await shop.client(Job('1')).add();
    const depot = await host(DEPOT);
    const { page, errors } = await openPage(browser, nodes, `${shop.adminUrl}#failures`);
    await depot.end('SIGKILL');
    const first = page.getByRole('complementary', { name: 'First problem' });
    for (const name of ['Failures', 'Tasks', 'Processes', 'Names', 'Groups', 'Entities', 'Pools', 'Calls']) {
      await page.getByRole('navigation').getByRole('link', { name }).click();
      await expect
        .poll(() => first.allInnerTexts())
        .toEqual([expect.stringMatching(/^depot@127.0.0.1 is lost, among other problems\./)]);
    }
    expect(await paleTexts(page)).toEqual([]);
    await first.getByRole('link', { name: 'Open the Overview' }).click();
    await problemsOf(page).getByText(`${DEPOT} is lost`).waitFor();
    expect([await first.count(), errors]).toEqual([0, []]);
  });

  it('names a paused limiter, and links to it', async () => {
    const Quota = limiter('quota', { concurrency: 1 });
    const Mail = entity('mail', { state: {} }, (self) => {
      const send = self.task('send', ({ step }) => step('send', () => {}, { limiter: Quota('<b>') }));
      return { add: () => send.start() };
    });
    const shop = await nodes.start({ admin: {}, entities: [Quota, Mail], storage: memory() });
    await shop.client(Quota('<b>')).pause();
    await shop.client(Mail('1')).add();
    const { page, errors } = await openPage(browser, nodes, shop.adminUrl!);
    await problemsOf(page).getByText('The limiter quota/<b> is paused').waitFor();
    await page.getByRole('link', { name: 'Show the limiters' }).click();
    await page.getByRole('table', { name: 'Limiters' }).getByText('paused').waitFor();
    expect(errors).toEqual([]);
  });

  it('names no period of calls before the nodes have counted', async () => {
    const shop = await nodes.start({ admin: {} });
    const { page } = await openPage(browser, nodes, `${shop.adminUrl}#calls`);
    const heading = await page.getByRole('heading', { name: /calls/i }).innerText();
    expect(heading).toMatch(/^Counting calls…$|^Calls in the last [\d.]+ s$/);
  });

  it('follows a kill and a drain on PostgreSQL', { ...needs('PostgreSQL'), tags: 'slow' }, async () => {
    const server = await PostgresServer.create();
    try {
      const Room = roomsIn(server.url);
      const shop = await nodes.start({ name: SHOP, admin: { write: true }, entities: [Room] });
      const [depot] = [await host(DEPOT, server.url), await host(OFFICE, server.url)];
      const shards = () => shop.inspect().entities.hosted.room!.shards;
      await expect.poll(() => shards() >= 341 && shards() <= 342).toBe(true);
      const { page, errors } = await openPage(browser, nodes, shop.adminUrl!);
      await page.getByText('All 3 nodes answer').waitFor();
      const whereIs = (key: string) => shop.call(Room(key), 'where');
      const keys = Array.from({ length: 20 }, (_, index) => `r${index}`);
      const before = await Promise.all(keys.map(whereIs));
      const busy = keys.filter((_, index) => before[index] === DEPOT).slice(0, 3);
      expect(busy).not.toEqual([]);
      for (const key of busy) await shop.call(Room(key), 'clean');
      await depot.end('SIGKILL');
      await problemsOf(page).getByText(`${DEPOT} is lost`).waitFor();
      await page.getByText('of 3', { exact: true }).waitFor();

      await page.getByRole('link', { name: 'Entities' }).click();
      const moves = page.getByRole('region', { name: 'Moves' });
      const row = (name: string) => moves.getByRole('row', { name }).first();
      for (const to of [SHOP, OFFICE]) await row(`${DEPOT} → ${to}`).getByText(LATER).waitFor();
      const targets = await Promise.all(busy.map(whereIs));
      for (const [index, key] of busy.entries())
        await row(`${DEPOT} → ${targets[index]}`)
          .getByText(new RegExp(`Restarted.* ${key}\\b`))
          .waitFor();
      await row(`${DEPOT}: lost`).waitFor();
      const places = await Promise.all(keys.map(whereIs));

      await page.getByRole('link', { name: 'Overview', exact: true }).click();
      await page.getByRole('button', { name: OFFICE }).click();
      await page.getByRole('button', { name: 'Drain and stop the node' }).click();
      await page.getByRole('button', { name: 'Yes, drain' }).click();
      await page.getByRole('row', { name: `${OFFICE} drained at` }).waitFor();
      expect(await problemsOf(page).innerText()).not.toContain(OFFICE);
      expect(await paleTexts(page)).toEqual([]);

      await page.getByRole('link', { name: 'Entities' }).click();
      await row(`${OFFICE}: drained`).getByText('has ended in time').waitFor();
      const { length } = places.filter((node) => node === OFFICE);
      await row(`${OFFICE} → ${SHOP}`)
        .getByText(`and ${length - 3} more`)
        .waitFor();
      await row(`${DEPOT} → ${OFFICE}`).getByText(LATER).waitFor();
      // The first host has taken its shards from nobody.
      expect(await moves.getByText(LATER).count()).toBe(2);

      await host('depot-2@127.0.0.1', server.url);
      await host('office-2@127.0.0.1', server.url);
      await page.getByRole('link', { name: 'Overview', exact: true }).click();
      await page.getByRole('status').getByText(`${DEPOT} was lost on`).waitFor();
      expect(errors).toEqual([]);
    } finally {
      await nodes.close();
      await server.close();
    }
  });

  it('shows an Erlang and an Elixir node, and their loss', { ...needs('Elixir'), tags: 'slow' }, async () => {
    const shop = await nodes.start({ name: SHOP, admin: {} });
    const start = async (name: string, flags: readonly string[] = []) => {
      const beam = await startBeam({ name, cookie: nodes.cookie, epmdPort: nodes.epmdPort, flags });
      nodes.atEnd(() => beam.kill());
      await shop.connect(name);
      return beam;
    };
    const erlang = await start(DEPOT);
    const elixir = await start(
      OFFICE,
      (await pathsOfElixir()).flatMap((path) => ['-pa', path]),
    );
    await elixir.eval('application:ensure_all_started(elixir)');
    const { page, errors } = await openPage(browser, nodes, shop.adminUrl!);
    await page.getByRole('row', { name: `${DEPOT} Erlang` }).waitFor();
    await page.getByRole('row', { name: `${OFFICE} Elixir` }).waitFor();
    await page.getByText('All 3 nodes answer').waitFor();

    erlang.signal('SIGSTOP');
    await problemsOf(page).getByText(`${DEPOT} does not answer`).waitFor();
    await erlang.kill();
    await problemsOf(page).getByText(`${DEPOT} is gone`).waitFor();
    await elixir.kill();
    await problemsOf(page).getByText(`${OFFICE} is gone`).waitFor();
    // A Beamish node does not replace an Erlang node.
    await (await nodes.start()).connect(SHOP);
    await page.getByText('of 4', { exact: true }).waitFor();
    await start(DEPOT);
    await page.getByRole('row', { name: `${DEPOT} Erlang` }).waitFor();
    expect(await problemsOf(page).getByText('is gone').allInnerTexts()).toEqual([`${OFFICE} is gone`]);
    expect(errors).toEqual([]);
  });
});
