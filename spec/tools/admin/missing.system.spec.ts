import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { gossip, hosts, type Node, type NodeOptions } from '../../../src/index.ts';
import type { NodeFinding } from '../../../src/tools/admin/dashboard/messages.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { apiUrl, buildDashboard, eventsOf, follow, httpRequest } from '../../support/dashboard.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { useNodes } from '../../support/nodes.ts';
import { freePort, freeUdpPort } from '../../support/ports.ts';

beforeAll(buildDashboard);
const nodes = useNodes();

/** The hosts `far.test` and `two.test` are this machine, and the host `nowhere.test` does not exist. */
function env(): NonNullable<NodeOptions['env']> {
  const platform = platformEnv();
  const { resolver, streams } = platform;
  const lookup = async (host: string) => {
    if (host === 'far.test') return ['127.0.0.1'];
    if (host === 'two.test') return ['127.0.0.1', '127.0.0.2'];
    if (host !== 'nowhere.test') return await resolver.lookup(host);
    throw Object.assign(new Error('no such host'), { code: 'ENOTFOUND' });
  };
  const connect: typeof streams.connect = async ({ host, ...options }) =>
    streams.connect({ ...options, host: (await lookup(host))[0]! });
  return {
    ...platform,
    log: { write: nodes.write },
    resolver: { ...resolver, lookup },
    streams: { ...streams, connect },
  };
}

/** A node that cannot connect to `office`, which has another cookie, to `dead`, and to `ghost`, which does not exist. */
async function inTrouble(): Promise<{ shop: Node; office: Node }> {
  const office = await nodes.start({ name: 'office@127.0.0.1', cookie: 'another' });
  const dead = { name: 'dead@127.0.0.1', port: await freePort() };
  const shop = await nodes.start({
    name: 'shop@127.0.0.1',
    admin: {},
    env: env(),
    discovery: hosts([office.name, dead, 'ghost@127.0.0.1', 'lost@nowhere.test']),
  });
  return { shop, office };
}

/** Returns what the page gets if a person asks about `text`, and at the end why the checks have ended early. */
async function check(node: Node, text: string): Promise<{ findings: NodeFinding[]; end: string }> {
  const findings: NodeFinding[] = [];
  for await (const event of eventsOf(apiUrl(node, 'check', { node: text }))) {
    const data = JSON.parse(event.slice(event.indexOf('data: ') + 'data: '.length));
    if (event.startsWith('event: end')) return { findings, end: data };
    findings.push(data);
  }
  throw new Error('the checks have no end');
}

const failuresOf = ({ findings }: { readonly findings: readonly NodeFinding[] }) =>
  findings.filter(({ ok }) => !ok).map(({ check, text }) => `${check}: ${text}`);

describe('the dashboard of a cluster with missing nodes', () => {
  it('says for each node why it is missing and what to do', async () => {
    const { shop, office } = await inTrouble();
    const isExplained = (problem: string): boolean => !problem.includes('retrying');
    const { absent } = await follow(
      shop,
      ({ absent }) => absent.length === 4 && absent.every(({ problem }) => isExplained(problem)),
    );
    const problems = Object.fromEntries(absent.map(({ name, problem }) => [name, problem]));
    expect(problems).toEqual({
      [office.name]: expect.stringContaining('has another cookie'),
      'dead@127.0.0.1': expect.stringContaining('refuses connections: dead@127.0.0.1 has ended'),
      'ghost@127.0.0.1': expect.stringContaining(
        'No node called ghost is registered on 127.0.0.1, only office',
      ),
      'lost@nowhere.test': expect.stringContaining('The host name in lost@nowhere.test cannot be resolved'),
    });
  });

  it('says nothing about the option allow if a node refuses only the temporary node that checks it', {
    tags: 'slow',
  }, async () => {
    const name = 'shop@127.0.0.1';
    const office = await nodes.start({ cookie: 'another', allow: [name] });
    const shut = await nodes.start({ allow: ['boss@127.0.0.1'] });
    const discovery = hosts([office.name, shut.name]);
    const shop = await nodes.start({ name, admin: {}, discovery });
    const { absent } = await follow(
      shop,
      ({ absent }) => absent.length === 2 && absent.every(({ problem }) => !problem.includes('retrying')),
    );
    const problems = Object.fromEntries(absent.map((node) => [node.name, node.problem]));
    expect(problems).toEqual({
      [office.name]: expect.stringContaining('has another cookie'),
      [shut.name]: expect.stringContaining(`Add ${name} to its option allow`),
    });
  });

  it('names a node that is lost, also while discovery still tries to connect to it again', {
    tags: 'slow',
  }, async () => {
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    const { streams, ...platform } = env();
    let isCut = false;
    const connect: NonNullable<typeof streams>['connect'] = async (options) => {
      if (isCut) await new Promise((_, reject) => options.signal?.addEventListener('abort', reject));
      return await streams!.connect!(options);
    };
    const shop = await nodes.start({
      admin: {},
      env: { ...platform, streams: { ...streams!, connect } },
      discovery: hosts([office.name]),
    });
    await shop.joined();
    const { problems } = await follow(shop, ({ sample, problems }) => {
      if (sample !== undefined && !isCut) {
        isCut = true;
        office.disconnect(shop.name);
      }
      return problems.some(({ title }) => title.includes('is not connected'));
    });
    const text = expect.stringContaining('connects to it now');
    expect(problems).toMatchObject([{ title: `${office.name} is not connected`, text }]);
  });

  it('finds nodes that no other node has found, and does not join them', async () => {
    const lonely = await nodes.start({ name: 'lonely@127.0.0.1' });
    const stranger = await nodes.start({ name: 'stranger@127.0.0.1', cookie: 'another' });
    const shop = await nodes.start({ name: 'shop@127.0.0.1', admin: {} });
    const joined: string[] = [];
    shop.on('nodeup', (name) => joined.push(name));
    const { absent, strangers, problems } = await follow(
      shop,
      ({ absent, strangers }) => absent.length > 0 && strangers!.length > 0,
    );
    expect(absent).toEqual([
      { name: lonely.name, problem: expect.stringContaining('no other node has found it') },
    ]);
    expect(strangers).toEqual([{ name: stranger.name, problem: expect.stringContaining('another cookie') }]);
    // On a busy machine, the node is slow too.
    const titles = problems.map(({ title }) => title).filter((title) => !title.endsWith('is slow'));
    expect(titles).toEqual([`${lonely.name} is not connected`]);
    expect(failuresOf(await check(shop, lonely.name))).toEqual([
      expect.stringMatching(naming('discovery:', 'lonely@127.0.0.1', 'no other node')),
    ]);
    await expect.poll(() => lonely.nodes('connected')).toEqual([]);
    expect(shop.nodes('connected')).toEqual([]);
    expect(joined).toEqual([]);
  });

  it('says that another secret encrypts the gossip of a node', { tags: 'slow' }, async () => {
    const options = { port: await freeUdpPort(), multicastAddr: '239.255.7.7', multicastIf: '127.0.0.1' };
    const shop = await nodes.start({ admin: {}, discovery: gossip({ ...options, secret: 'one' }) });
    const other = await nodes.start({ discovery: gossip({ ...options, secret: 'two' }) });
    const secret = expect.stringMatching(naming('same gossip({ secret })'));
    const { absent } = await follow(shop, ({ absent }) => absent.some(({ name }) => name === other.name));
    expect(absent).toEqual([{ name: other.name, problem: secret }]);
    expect(failuresOf(await check(shop, other.name))).toEqual([secret]);
    expect(failuresOf(await check(shop, ''))).toEqual([secret]);
  });
});

describe('the checks that a person starts on the dashboard', () => {
  it('find a node by the first part of its name, and all nodes of a host', async () => {
    const { shop, office } = await inTrouble();
    expect(failuresOf(await check(shop, 'office'))).toEqual([
      expect.stringContaining('connection: office@127.0.0.1 has another cookie'),
    ]);
    const { findings } = await check(shop, '127.0.0.1');
    expect(findings.filter(({ check }) => check === 'cluster')).toEqual([
      { check: 'cluster', ok: true, text: `${shop.name} is connected to this cluster` },
    ]);
    expect(findings.some(({ node, ok }) => node === office.name && !ok)).toBe(true);
  });

  it('answer every text, and the server keeps running', async () => {
    const shop = await nodes.start({ admin: {}, env: env() });
    for (const text of [
      'a b',
      'x@',
      '@',
      'nowhere.test',
      'lost@nowhere.test',
      `${'x'.repeat(300)}@a`,
      '\0@\0',
    ])
      expect(failuresOf(await check(shop, text))).not.toEqual([]);
    expect((await httpRequest(shop.adminUrl!)).status).toBe(200);
  });

  it('need the token', async () => {
    const shop = await nodes.start({ admin: {} });
    const url = new URL('/api/check?node=127.0.0.1', shop.adminUrl);
    expect(await httpRequest(url)).toMatchObject({ status: 403 });
  });

  it('prove the cookie to an unknown machine only if the page can change the cluster', async () => {
    const far = await nodes.start({ name: 'far@far.test', cookie: 'another' });
    const reader = await nodes.start({ admin: {}, env: env() });
    const { findings } = await check(reader, far.name);
    expect(findings.find(({ check }) => check === 'connection')).toMatchObject({
      ok: true,
      text: expect.stringContaining('The cookie is not checked'),
    });
    const writer = await nodes.start({ admin: { write: true }, env: env() });
    expect(failuresOf(await check(writer, far.name))).toContainEqual(
      expect.stringContaining('connection: far@far.test has another cookie'),
    );
  });

  it('do not try a port on one machine because the port mapper of an unknown machine has named it', async () => {
    const far = await nodes.start({ name: 'far@far.test' });
    const tried: unknown[] = [];
    const { streams, ...platform } = env();
    const connect: typeof streams = {
      ...streams!,
      connect: (options) => {
        if ('port' in options && options.port === far.port) tried.push(options.host);
        return streams!.connect!(options);
      },
    };
    const reader = await nodes.start({ admin: {}, env: { ...platform, streams: connect } });
    await check(reader, 'far@two.test');
    expect(tried).toEqual(['127.0.0.1']);
  });

  it('are refused while too many others run', async () => {
    let answer = (_addresses: readonly string[]): void => {};
    const addresses = new Promise<readonly string[]>((resolve) => {
      answer = resolve;
    });
    const platform = platformEnv();
    const resolver = { ...platform.resolver, lookup: () => addresses };
    const shop = await nodes.start({
      admin: {},
      env: { ...platform, log: { write: nodes.write }, resolver },
    });
    const running = Array.from({ length: 20 }, () => check(shop, 'slow.test'));
    const first = await Promise.race(running);
    expect(first).toEqual({ findings: [], end: expect.stringContaining('4 other checks run now') });
    answer(['127.0.0.1']);
    expect((await Promise.all(running)).filter(({ end }) => end === '').length).toBeGreaterThanOrEqual(4);
    expect((await check(shop, 'slow.test')).end).toBe('');
  });
});

describe('the page for missing nodes', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());

  it.each([1_280, 390])(
    'shows each check with its result, on a page of %i pixels',
    { tags: 'slow' },
    async (width) => {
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
    },
  );
});
