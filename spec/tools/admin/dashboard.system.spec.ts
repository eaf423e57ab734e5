import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { VERSION } from '../../../src/core/erlang/tools/applications.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import {
  actor,
  child,
  type EntitySelf,
  entity,
  gossip,
  hosts,
  memory,
  type Node,
  singleton,
  supervisor,
} from '../../../src/index.ts';
import type {
  EntityList,
  FoundKeys,
  GroupList,
  KeyList,
  MeasuredCalls,
  NameList,
  ProcessList,
  ProcessView,
  RecordView,
  Snapshot,
} from '../../../src/tools/admin/dashboard/messages.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { draw, launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { compiled } from '../../support/compiled.ts';
import {
  apiUrl,
  ask,
  buildDashboard,
  expectNoSecret,
  follow,
  httpRequest,
  tokenOf,
} from '../../support/dashboard.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { useNodes } from '../../support/nodes.ts';
import type Worker from '../../support/pool/worker.ts';
import { freeUdpPort } from '../../support/ports.ts';

const Stock = actor('stock', (_self, apples: number = 0) => ({
  apples,
  sell() {
    throw new Error('sold out');
  },
}));
/** This actor handles its first message until the test ends. So all later messages wait in its mailbox. */
const Printer = actor('printer', () => ({ print: (_page: number) => new Promise<void>(() => {}) }));
const Shop = supervisor('shop', {}, () => [
  child(Stock, [10], { name: 'stock' }),
  child(Printer, [], { name: 'printer' }),
]);

const POOL_MODULE = new URL('../../support/pool/worker.ts', import.meta.url);

beforeAll(buildDashboard);
const nodes = useNodes();

/** The nodes have their own port mapper, so these names are free. The picture in the guide shows them. */
async function pair(): Promise<[Node, Node]> {
  const depot = await nodes.start({ name: 'depot@127.0.0.1' });
  const shop = await nodes.start({
    name: 'shop@127.0.0.1',
    admin: {},
    discovery: hosts([{ name: depot.name, port: depot.port! }]),
  });
  await shop.joined();
  return [shop, depot];
}

/** Two nodes with the entities `cart`, which saves its state, and `room`. */
async function withCarts(keys: readonly string[], admin = {}) {
  const Cart = entity(
    'cart',
    (self: EntitySelf, key) => {
      self.onSave(() => key);
      return { save: () => self.save(), name: () => key, sleep: () => self.exit('normal') };
    },
    { storage: memory() },
  );
  const entities = [Cart, entity('room', (_self, key) => ({ name: () => key }))];
  const other = await nodes.start({ name: 'depot@127.0.0.1', entities });
  const node = await nodes.start({
    name: 'shop@127.0.0.1',
    admin,
    entities,
    discovery: hosts([{ name: other.name, port: other.port! }]),
  });
  // Half of the keys move to the second node.
  await expect.poll(() => node.inspect().entities.hosted.cart?.shards).toBe(512);
  for (const key of keys) await node.call(Cart(key), 'save');
  return { node, Cart };
}

describe('the server of the dashboard', () => {
  it('measures nodes and links', { tags: 'slow' }, async () => {
    const [shop, depot] = await pair();
    const { nodes: found, links } = await follow(
      shop,
      ({ sample, links }) => sample !== undefined && links[0]?.roundTripMs !== undefined,
    );
    expect(found.map(({ name }) => name)).toEqual([depot.name, shop.name]);
    expect(found[0]).toMatchObject({
      isErlang: false,
      software: [`Beamish ${VERSION}`, `Node.js ${process.versions.node}`],
      processes: expect.any(Number),
      uptimeMs: expect.any(Number),
      answerMs: expect.any(Number),
    });
    expect(links).toMatchObject([
      { from: depot.name, to: shop.name, encrypted: false, unsentBytes: expect.any(Number) },
    ]);
  });

  it('says which mailbox grows, and why a node is not connected', { tags: 'slow' }, async () => {
    const other = await nodes.named('other', { cookie: 'another' });
    const node = await nodes.start({
      admin: {},
      discovery: hosts([{ name: other.name, port: other.port! }]),
    });
    node.spawn(Printer, [], { name: 'printer' });
    let pages = 0;
    const { problems } = await follow(node, (snapshot) => {
      for (let i = 0; i < 200; i++) node.cast('printer', 'print', pages++);
      return snapshot.problems.length === 2;
    });
    expect(problems).toMatchObject([
      { title: `${other.name} is not connected`, text: expect.stringMatching(/cookie/) },
      { title: 'The mailbox of printer grows', process: { node: node.name } },
    ]);
  });

  it('sends each log line once, and says which nodes join and leave', async () => {
    const [shop, depot] = await pair();
    depot.spawn(Stock, [5], { name: 'stock' });
    await expect(depot.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    const texts: string[] = [];
    const heard = (wanted: RegExp) => (snapshot: Snapshot) => {
      for (const { node, text } of snapshot.events) texts.push(`${node} ${text}`);
      return texts.some((text) => wanted.test(text));
    };
    await follow(shop, heard(/sold out/));
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    await follow(shop, (snapshot) => {
      void office.connect(shop.name);
      return heard(/office@127.0.0.1 has joined/)(snapshot);
    });
    await follow(shop, (snapshot) => {
      void office.stop();
      return heard(/office@127.0.0.1 has left/)(snapshot);
    });
    expect(texts.filter((text) => text.includes('sold out'))).toHaveLength(1);
  });

  it('shows errors that differ only in their numbers as one event, and counts them', async () => {
    const node = await nodes.start({ admin: {} });
    for (let i = 0; i < 3; i++) {
      const pid = node.spawn(Stock, [i]);
      await expect(node.call(pid, 'sell')).rejects.toThrow('sold out');
    }
    const { events } = await follow(node, (snapshot) => snapshot.events.length > 0);
    const crashes = events.filter(({ text }) => text.includes('sold out'));
    expect(crashes).toMatchObject([{ count: 3, sinceMs: expect.any(Number) }]);
    expect(crashes[0]!.sinceMs).toBeLessThan(crashes[0]!.atMs);
  });

  it('shows what happened before somebody opened the page, as the nodes have recorded it', async () => {
    const env = platformEnv();
    const measure: ((delayMs: number) => void)[] = [];
    const watchLoop = (_periodMs: number, measured: (delayMs: number) => void) => {
      measure.push(measured);
      return () => {};
    };
    const started = {
      admin: {},
      env: { ...env, log: { write: nodes.write }, host: { ...env.host, watchLoop } },
    };
    const node = await nodes.start(started);
    // The first message must have left the mailbox.
    await new Promise((printing) => {
      const print = () => new Promise(() => printing(undefined));
      const printer = node.spawn(actor('printer', () => ({ print })));
      for (let i = 0; i < 5; i++) node.cast(printer, 'print');
    });
    await node.call('beamish', 'nodes');
    for (const measured of measure) measured(400);
    const { past, sample, nodes: found } = await follow(node, (snapshot) => snapshot.sample !== undefined);
    expect(found).toMatchObject([{ isSlow: true }]);
    expect(past).toMatchObject([
      { slowestMs: 400, waiting: 4, answering: 1, delaysMs: { [node.name]: 400 } },
    ]);
    expect(past![0]!.atMs).toBeLessThan(sample!.atMs);
    expect(await ask<RecordView>(node, 'record', { node: node.name })).toMatchObject({
      record: { delayMs: [400], waiting: [4], peers: [0], processes: [expect.any(Number)] },
    });
  });

  it('shows the queue of a pool, and that its workers crash again and again', { tags: 'slow' }, async () => {
    const node = await nodes.start({ admin: {} });
    const pool = await node.pool<typeof Worker>(POOL_MODULE, { size: 1 });
    for (let i = 0; i < 3; i++)
      await expect(pool.client().fail('no database')).rejects.toThrow('no database');
    const endless = Promise.allSettled([pool.client().wait(2 ** 30), pool.client().add(1)]);
    nodes.atEnd(() => pool.stop().then(() => endless));
    const { pools, problems } = await follow(node, (snapshot) => snapshot.pools[0]?.busy === 1);
    expect(pools).toMatchObject([
      { node: node.name, module: 'worker.ts', size: 1, busy: 1, running: 1, waiting: 1, crashes: 3 },
    ]);
    expect(pools[0]!.longestWaitMs).toBeGreaterThan(0);
    expect(problems).toContainEqual({
      title: expect.stringMatching(naming('pool worker.ts', 'crash')),
      view: { label: 'Show the pools', href: '#pools' },
      text: expect.stringMatching(naming('3 crashes', node.name, 'no database')),
    });
  });

  it('lists processes, names, groups and entities of all nodes', async () => {
    const [shop, depot] = await pair();
    const team = depot.spawn(Shop);
    await depot.client(Shop, team).whichChildren();
    await depot.global.register('boss', team);
    await depot.groups.join('workers', team);
    const found = await ask<ProcessList>(shop, 'processes', { search: 'STOCK' });
    expect(found).toMatchObject({ total: 1, lines: [{ process: { node: depot.name, name: 'stock' } }] });
    const [line] = found.lines;
    const pid = line !== undefined && 'process' in line ? line.process.pid : '';
    expect(await ask<ProcessView>(shop, 'process', { node: depot.name, pid })).toMatchObject({
      name: 'stock',
      state: '{ apples: 10 }',
      links: [expect.stringMatching(/\(shop\)$/)],
    });
    const { lines } = await ask<ProcessList>(shop, 'processes');
    expect(lines.map((one) => ('process' in one ? `${one.depth} ${one.process.actor}` : one.more))).toEqual([
      '0 shop',
      '1 stock',
      '1 printer',
    ]);
    expect((await ask<NameList>(shop, 'names')).names[0]).toMatchObject({ name: 'boss', scope: 'global' });
    const { names } = await ask<NameList>(shop, 'names', { search: 'st' });
    expect(names.map(({ name, scope }) => `${name} ${scope}`)).toEqual(['stock local']);
    const workers = { group: 'workers', total: 1, members: [{ title: 'shop', node: depot.name }] };
    for (const search of ['', 'WORK', 'shop'])
      expect(await ask<GroupList>(shop, 'groups', { search })).toMatchObject({ total: 1, groups: [workers] });
    expect(await ask<GroupList>(shop, 'groups', { search: 'stock' })).toEqual({ total: 0, groups: [] });
    expect(await httpRequest(apiUrl(shop, 'process', { node: depot.name, pid: 'nobody' }))).toMatchObject({
      status: 502,
      text: expect.stringMatching(/has no process nobody/),
    });
  });

  it('shows the message that a process handles, until it has handled it', async () => {
    const node = await nodes.start({ admin: {} });
    let finish = (): void => {};
    const Slow = actor('slow', () => ({
      work: () =>
        new Promise<void>((resolve) => {
          finish = resolve;
        }),
    }));
    node.spawn(Slow, [], { name: 'slow' });
    const done = node.call('slow', 'work');
    const handling = async () =>
      (await ask<ProcessView>(node, 'process', { node: node.name, pid: 'slow' })).handling;
    await expect.poll(handling).toMatch(/work/);
    finish();
    await done;
    expect(await handling()).toBeUndefined();
  });

  it('counts and times the calls of each method on all nodes, and only while somebody asks', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const [shop, depot] = [await nodes.start({ admin: {}, entities: [Room] }), await nodes.start()];
    await depot.connect(shop.name);
    expect((await ask<MeasuredCalls>(shop, 'methods')).methods).toEqual([]);
    for (const key of ['1', '2', '3']) await shop.call(Room(key), 'name');
    for (const node of [shop, depot])
      await expect(node.call(node.spawn(Stock), 'sell')).rejects.toThrow('sold out');
    const { forMs, methods, keys, failed } = await ask<MeasuredCalls>(shop, 'methods');
    expect(forMs).toBeGreaterThan(0);
    const times = { totalMs: expect.any(Number), longestMs: expect.any(Number) };
    expect(keys.map(({ key }) => key).sort()).toEqual(['room/1', 'room/2', 'room/3']);
    expect(failed).toEqual([]);
    expect(methods).toHaveLength(2);
    expect(methods).toContainEqual(
      expect.objectContaining({ actor: 'room', method: 'name', calls: 3, failed: 0, ...times }),
    );
    expect(methods).toContainEqual(
      expect.objectContaining({ actor: 'stock', method: 'sell', calls: 2, failed: 2, ...times }),
    );
  });

  it('finds a process by its pid, as a log line shows it', async () => {
    const node = await nodes.start({ admin: {} });
    const pids = Array.from({ length: 3 }, (_, i) => node.spawn(Stock, [i]));
    const { id, serial } = pids[1]!;
    for (const search of [`0.${id}.${serial}`, `<${node.name}:${id}.${serial}>`, String(pids[1])])
      expect(await ask<ProcessList>(node, 'processes', { search })).toMatchObject({
        total: 1,
        lines: [{ process: { pid: `0.${id}.${serial}` } }],
      });
    expect(await ask<ProcessList>(node, 'processes', { search: String(id) })).toMatchObject({ total: 0 });
  });

  it('shows which node owns the keys of an entity', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const Queue = singleton('queue', () => ({ length: () => 0 }));
    const node = await nodes.start({ admin: {}, entities: [Room, Queue] });
    await node.call(Room('42'), 'name');
    const { entities, coordinators } = await ask<EntityList>(node, 'entities');
    expect(coordinators).toEqual([node.name]);
    expect(entities).toMatchObject([
      { name: 'queue', isSingleton: true },
      { name: 'room', isSingleton: false, hosts: [{ node: node.name, shards: 1_024, runningKeys: 1 }] },
    ]);
    expect(await ask<KeyList>(node, 'keys', { entity: 'room' })).toMatchObject({
      keys: [{ key: '42', node: node.name }],
      hasMore: false,
    });
  });

  it('finds keys of entities, whether they run, sleep or were never used', async () => {
    const { node, Cart } = await withCarts(['adam', 'ada', 'eve']);
    node.cast(Cart('adam'), 'sleep');
    const found = async (path: string, search: string) => {
      const { keys } = await ask<FoundKeys>(node, path, { search });
      return keys.map((one) => `${one.entity}/${one.key} ${one.isRunning ? one.node : 'sleeps'}`);
    };
    const { node: owner } = await node.locate(Cart('ada'));
    await expect.poll(() => found('found-keys', 'ADA')).toEqual(['cart/adam sleeps']);
    expect(await found('found-keys', 'cart/e')).toEqual([]);
    expect(await found('exact-keys', 'ada')).toEqual([`cart/ada ${owner}`]);
    expect(await found('exact-keys', 'adam')).toEqual(['cart/adam sleeps']);
    expect(await found('exact-keys', 'room/ada')).toEqual(['room/ada sleeps']);
    const { total, lines } = await ask<ProcessList>(node, 'processes', { search: 'eve' });
    expect({ total, lines }).toMatchObject({ total: 1, lines: [{ process: { actor: 'cart/eve' } }] });
  });

  it('finds a process that started after 20,000 others', { tags: 'slow' }, async () => {
    const [shop, depot] = await pair();
    for (let i = 0; i < 20_000; i++) depot.spawn((self) => self.receive());
    for (const node of [shop, depot]) node.spawn(Printer, [], { name: 'Last' });
    expect(await ask<ProcessList>(shop, 'processes', { search: 'last' })).toMatchObject({ total: 2 });
  });

  it('finds one of 100,000 saved keys without reading their list', { tags: 'slow' }, async () => {
    const storage = memory();
    const keys = vi.spyOn(storage, 'keys');
    const Cart = entity('cart', () => ({}), { storage });
    const node = await nodes.start({ admin: {}, entities: [Cart] });
    for (const key of ['a user-7', ...Array.from({ length: 100_000 }, (_, i) => `user-${i}`)]) {
      const { token } = await storage.open(`cart/${key}`);
      await storage.save(`cart/${key}`, {}, token, { shard: 0, alarm: undefined });
    }
    const search = 'user-77777';
    expect((await ask<FoundKeys>(node, 'exact-keys', { search })).keys).toMatchObject([{ key: search }]);
    expect(keys).not.toHaveBeenCalled();
    const page = await ask<FoundKeys>(node, 'found-keys', { search: 'user-7' });
    // The list is sorted, but a whole key is the first.
    expect(page.keys.slice(0, 3).map(({ key }) => key)).toEqual(['user-7', 'a user-7', 'user-70']);
    expect(page).toMatchObject({ keys: { length: 20 }, hasMore: true });
  });

  it('shows which keys have moved to another node', { tags: 'slow' }, async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const first = await nodes.start({ entities: [Room] });
    await first.call(Room('42'), 'name');
    const seeds = hosts([{ name: first.name, port: first.port! }]);
    const second = await nodes.start({ admin: {}, entities: [Room], discovery: seeds });
    const moves = async () => (await ask<EntityList>(second, 'entities')).moves;
    const shards = async () => (await moves()).reduce((sum, move) => sum + move.shards, 0);
    await expect.poll(shards).toBe(512);
    expect((await moves())[0]).toMatchObject({
      entity: 'room',
      from: first.name,
      to: second.name,
      conflicts: 0,
    });
    const moved = new RegExp(
      `room: \\d+ shards \\(groups of keys\\) moved from ${first.name} to ${second.name} in`,
    );
    await follow(second, ({ events }) => events.some(({ text }) => moved.test(text)));
  });

  it('shows no cookie and no secret in any process of a Beamish node', async () => {
    const secret = 'secret-of-the-gossip';
    const port = await freeUdpPort();
    const node = await nodes.start({
      admin: {},
      discovery: gossip({ port, secret, multicastAddr: '239.255.7.7' }),
    });
    await expectNoSecret(node, node.name, [nodes.cookie, secret]);
  });
});

describe('`beamish dashboard`', () => {
  it('shows a cluster whose nodes have no option admin, and why another node is not part of it', {
    tags: 'slow',
  }, async () => {
    const shop = await nodes.named('shop');
    const depot = await nodes.named('depot');
    await depot.connect(shop.name);
    const other = await nodes.named('other', { cookie: 'another' });
    let stop = (): void => {};
    let print = (_line: string): void => {};
    const printed = new Promise<string>((resolve) => {
      print = resolve;
    });
    const args = [
      'dashboard',
      shop.name,
      '--cookie',
      nodes.cookie,
      '--epmd-port',
      String(nodes.epmdPort),
      '--json',
      '--write',
    ];
    const printedErrors: string[] = [];
    const ended = runProgram(args, '0.0.0', {
      out: (line) => print(line),
      err: (line) => printedErrors.push(line),
      colour: false,
      terminal: undefined,
      variable: () => undefined,
      onStop: (listener) => {
        stop = listener;
        return () => {};
      },
    });
    const { url } = JSON.parse(await printed) as { url: string };
    expect((await httpRequest(url)).status).toBe(200);
    const snapshot = await follow(
      { adminUrl: url },
      ({ links, strangers }) => links.length > 0 && strangers!.length > 0,
    );
    expect(snapshot.nodes.map(({ name }) => name)).toEqual([depot.name, shop.name]);
    expect(snapshot.strangers).toEqual([{ name: other.name, problem: expect.stringMatching(/cookie/) }]);
    // On a busy machine, a node may really be slow.
    expect(snapshot.problems.filter(({ title }) => !title.endsWith(' is slow'))).toEqual([]);
    expect(shop.nodes()).toEqual([depot.name]);
    const change = (path: string, wish: object) =>
      httpRequest(
        new URL(`api/${path}`, url),
        { 'x-beamish-token': tokenOf({ adminUrl: url }) },
        JSON.stringify(wish),
      );
    await change('call', { node: '', pid: 'room/\x1b[2J', method: 'close', args: [] });
    const left = new Promise((resolve) =>
      shop.on('nodedown', (name) => name === depot.name && resolve(name)),
    );
    expect(await change('stop', { node: depot.name })).toMatchObject({ status: 200, text: '{}' });
    await left;
    expect(shop.nodes()).toEqual([]);
    expect(printedErrors).toEqual([
      `beamish: the dashboard ${JSON.stringify('calls "close" of room/\x1b[2J')}`,
      `beamish: the dashboard stops the node ${depot.name}`,
    ]);
    stop();
    expect(await ended).toBe(0);
    await expect(httpRequest(url)).rejects.toThrow('ECONNREFUSED');
  });
});

describe('the page of the dashboard', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());

  const open = (url: string, width?: number) => openPage(browser, nodes, url, width);

  /** Starts a proxy that shows the page below the path `/ops/`, and returns that address. The node gets the host name of the proxy. */
  async function behindProxy(node: Pick<Node, 'adminUrl'>): Promise<string> {
    const { search } = new URL(node.adminUrl!);
    const proxy = createServer(({ url = '', headers }, response) => {
      const path = url.replace(/^\/ops\//, '/');
      const { port } = new URL(node.adminUrl!);
      const sent = request({ host: '127.0.0.1', port, path, headers }, (answer) => {
        response.writeHead(answer.statusCode!, answer.headers);
        answer.on('error', () => response.destroy()).pipe(response);
      });
      response.on('close', () => sent.destroy());
      sent.on('error', () => response.destroy()).end();
    });
    proxy.listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    nodes.atEnd(() => {
      proxy.close();
      proxy.closeAllConnections();
    });
    return `http://localhost:${(proxy.address() as AddressInfo).port}/ops/${search}`;
  }

  it('shows the nodes and their problems, and opens the process that causes a problem', async () => {
    const [shop, depot] = await pair();
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    await Promise.all([shop, depot].map(({ name }) => office.connect(name)));
    const { page, errors } = await open(shop.adminUrl!);
    await page.getByText('All 3 nodes answer').waitFor();
    // All charts show the moment under the pointer.
    const past = page.locator('.tiles').getByText(/^at \d\d:/);
    await page.locator('.tiles .times').first().waitFor();
    await page.locator('.plot').first().hover();
    await expect.poll(() => past.count()).toBe(4);
    await page.mouse.move(0, 0);
    await expect.poll(() => past.count()).toBe(0);
    await page.getByRole('button', { name: depot.name }).click();
    await page
      .getByRole('table', { name: `Links of ${depot.name}` })
      .getByText(shop.name)
      .waitFor();
    await page.getByRole('heading', { name: 'Event loop delay' }).waitFor();
    await page.getByRole('button', { name: depot.name }).click();

    depot.spawn(Printer, [], { name: 'printer' });
    let count = 0;
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) depot.cast('printer', 'print', count++);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    await page.getByText('The mailbox of printer grows').waitFor();
    // The picture should show the numbers of a minute.
    if (process.env.BEAMISH_PICTURES === '1') await page.waitForTimeout(60_000);
    await page.evaluate('scrollTo(0, 0)');
    await page.mouse.move(0, 0);
    await draw(page, '../docs/operations/dashboard.webp');
    await page.getByRole('link', { name: 'Open the process' }).click();
    const panel = page.getByRole('dialog', { name: 'printer' });
    await panel.getByText('print(1)').first().waitFor();
    await panel.getByRole('heading', { name: 'The message that it handles now' }).waitFor();
    await page.keyboard.press('Escape');
    await panel.waitFor({ state: 'detached' });
    expect(errors).toEqual([]);
  });

  it('finds one of 10,000 processes by its name, also on a phone', { tags: 'slow' }, async () => {
    const node = await nodes.start({ admin: {} });
    for (let i = 0; i < 10_000; i++) node.spawn(Stock, [i], { name: `stock-${i}` });
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByText('10,000 processes').waitFor();
    await page.getByRole('link', { name: '9,990 more: stock' }).waitFor();
    expect(await page.evaluate("document.querySelector('.scroll').scrollWidth")).toBeLessThan(390);
    await page.getByRole('searchbox').fill('stock-7777');
    await page.getByText('1 process', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'stock-7777' }).click();
    await page.getByRole('dialog', { name: 'stock-7777' }).getByText('apples: 7777').waitFor();
    const width = await page.evaluate('document.documentElement.scrollWidth');
    expect(width).toBe(390);
    expect(errors).toEqual([]);
  });

  it('shows pools with their queues, also on a phone', { tags: 'slow' }, async () => {
    const node = await nodes.start({ admin: {} });
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Pools' }).click();
    await page.getByText('No node of this cluster has a pool.').waitFor();
    const pool = await node.pool<typeof Worker>(POOL_MODULE, { size: 1 });
    const endless = Promise.allSettled([pool.client().wait(2 ** 30), pool.client().add(1)]);
    nodes.atEnd(() => pool.stop().then(() => endless));
    const row = page.getByRole('row', { name: 'worker.ts' });
    await row.getByText('1 of 1').waitFor();
    await row.getByRole('cell', { name: '1', exact: true }).waitFor();
    expect(await page.evaluate("document.querySelector('.scroll').scrollWidth")).toBeLessThan(390);
    expect(errors).toEqual([]);
  });

  it('shows names, groups and entities below a path of a proxy, and keeps the view after a reload', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const node = await nodes.start({ admin: {}, entities: [Room] });
    await node.call(Room('42'), 'name');
    const pid = node.spawn(Stock, [5], { name: 'stock' });
    await node.groups.join('workers', pid);
    const { page, errors } = await open(await behindProxy(node));
    await page.getByRole('link', { name: 'Names' }).click();
    await page.getByRole('link', { name: 'stock' }).waitFor();
    await page.getByRole('link', { name: 'Groups' }).click();
    await page.getByRole('cell', { name: 'workers' }).waitFor();
    await page.getByRole('link', { name: 'Entities' }).click();
    await page.getByText('1 key runs').waitFor();
    await page.reload();
    await page.getByRole('list', { name: 'Keys' }).getByRole('link', { name: '42', exact: true }).waitFor();
    await page.getByText('No keys have moved lately.').waitFor();
    await page.getByText(`Keys are assigned to nodes by ${node.name}.`).waitFor();
    expect(errors).toEqual([]);
  });

  it('shows a failing alarm as text, as the metrics and the command line do', { tags: 'slow' }, async () => {
    const Order = entity(
      'order',
      (self: EntitySelf) => {
        self.onAlarm(() => Promise.reject(new Error('<b>mail</b>\u001b[2J is down')));
        return { remind: () => self.alarm({ in: 0 }, 'charge') };
      },
      { storage: memory() },
    );
    const node = await nodes.start({ name: 'shop@127.0.0.1', admin: {}, entities: [Order] });
    await node.call(Order('17'), 'remind');
    const { page, errors } = await open(node.adminUrl!);
    await page.getByRole('link', { name: 'Entities' }).click();
    const table = page.getByRole('table', { name: 'Failing alarms' });
    await table.getByRole('row', { name: /17 charge \d+ Error: <b>mail<\/b>/ }).waitFor();
    expect(errors).toEqual([]);

    const metrics = await (await fetch(new URL('/metrics', node.adminUrl))).text();
    expect(metrics).toMatch(/^beamish_entity_failing_alarms\{.*entity="order".*\} 1$/m);
    expect(metrics).toMatch(/^beamish_entity_alarm_failures_total\{.*entity="order".*\} [1-9]/m);

    const env = { ...process.env, ERL_EPMD_PORT: String(nodes.epmdPort), BEAMISH_COOKIE: nodes.cookie };
    const command = [compiled('src/tools/cli/main'), 'entities', node.name, 'order'];
    const { stdout } = await promisify(execFile)(process.execPath, command, { env });
    expect(stdout).toMatch(/order\/17 +charge +\d+ +"Error: <b>mail<\/b>.* is down[^$]*an alarm fails/);
    expect(stdout).not.toContain('\u001b');
  });

  it('finds keys, groups, names and processes with one search, which a reload keeps', {
    tags: 'slow',
  }, async () => {
    const { node, Cart } = await withCarts(['ada', 'adam']);
    const ada = node.spawn(Stock, [5], { name: 'stock of ada' });
    await node.groups.join('workers', ada);
    await node.groups.join('workers', node.spawn(Shop));
    await node.global.register('boss ada', ada);
    node.cast(Cart('adam'), 'sleep');
    const { page, errors } = await open(node.adminUrl!);
    await page.getByText('All 2 nodes answer').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('ada');
    const keys = page.getByRole('region', { name: 'Keys of entities' });
    await keys.getByText('1 inactive key').waitFor();
    await keys.getByRole('listitem').getByRole('link', { name: 'cart/adam' }).waitFor();
    // A key that runs is only in the list of processes.
    await page.getByRole('row', { name: 'cart/ada' }).waitFor();
    expect(await page.getByRole('link', { name: 'cart/ada', exact: true }).count()).toBe(1);
    await page.getByRole('link', { name: 'boss ada' }).waitFor();
    const group = page.getByRole('row', { name: 'workers' });
    await group.getByText('1 more').waitFor();
    await page.reload();
    await group.getByRole('link', { name: 'stock of ada' }).click();
    await page.getByRole('dialog', { name: 'stock of ada' }).getByText('apples: 5').waitFor();
    await page.keyboard.press('Escape');
    await keys.getByRole('link', { name: 'cart/adam' }).click();
    const panel = page.getByRole('dialog', { name: 'cart/adam' });
    await panel.getByText('It is inactive. The next message starts its process on').waitFor();
    await node.call(Cart('adam'), 'save');
    await panel.getByText('Waiting messages').waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('link', { name: 'Groups' }).click();
    await group.getByText('0.').nth(1).waitFor();
    expect(await page.getByRole('searchbox').inputValue()).toBe('');
    expect(errors).toEqual([]);
  });

  it('says in the table of nodes on which node a mailbox grows, and why a node is missing', {
    tags: 'slow',
  }, async () => {
    const other = await nodes.start({ name: 'office@127.0.0.1', cookie: 'another' });
    const node = await nodes.start({
      name: 'shop@127.0.0.1',
      admin: {},
      discovery: hosts([{ name: other.name, port: other.port! }]),
    });
    node.spawn(Printer, [], { name: 'printer' });
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) node.cast('printer', 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    const { page, errors } = await open(node.adminUrl!);
    const growing = page.getByRole('row', { name: node.name });
    await growing.getByText('mailbox grows').waitFor();
    await growing.locator('td.bad').waitFor();
    await page
      .getByRole('row', { name: other.name })
      .getByText(/cookie/)
      .waitFor();
    expect(errors).toEqual([]);
  });

  it('shows a node that has ended before the page was opened, until it is back', {
    tags: 'slow',
  }, async () => {
    const shop = await nodes.start({ admin: {} });
    const depot = await nodes.start({ name: 'depot@127.0.0.1' });
    await depot.connect(shop.name);
    await depot.stop();
    await expect.poll(() => shop.nodes()).toEqual([]);
    const { page, errors } = await open(shop.adminUrl!);
    const row = page.getByRole('row', { name: depot.name });
    await row.getByText(/^stopped at \d\d:\d\d:\d\d$/).waitFor();
    await page.locator('.graph .left').getByText('depot', { exact: true }).waitFor();
    await nodes.start({ name: depot.name, discovery: hosts([{ name: shop.name, port: shop.port! }]) });
    await row.getByText(`Beamish ${VERSION}, Node.js`).waitFor();
    expect(await page.getByText('stopped at').count()).toBe(0);
    expect(errors).toEqual([]);
  });

  it('shows how often a method is called, and finds the processes of its actor', {
    tags: 'slow',
  }, async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Shop);
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Calls' }).click();
    await page.getByText('No call of an actor has ended in this time.').waitFor();
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    const row = page.getByRole('row', { name: 'stock sell' });
    await row.getByText('1 failed').waitFor();
    expect(await page.evaluate('document.querySelector(".tabs").scrollWidth')).toBeLessThanOrEqual(390);
    expect(await paleTexts(page)).toEqual([]);
    await row.getByRole('link', { name: 'stock' }).click();
    await page.getByText('1 process', { exact: true }).waitFor();
    expect(errors).toEqual([]);
  });

  it('names the busiest key, keeps a long key within a narrow page, and opens a key', {
    tags: 'slow',
  }, async () => {
    const Room = entity('room', () => ({ get: () => 1 }));
    const node = await nodes.start({ admin: {}, entities: [Room] });
    const { page, errors } = await open(node.adminUrl!, 390);
    await page.getByRole('link', { name: 'Calls' }).click();
    await page.getByText('No call of an actor has ended in this time.').waitFor();
    for (const key of ['x'.repeat(500), 'hot', 'hot']) await node.call(Room(key), 'get');
    const first = page.getByRole('region', { name: 'Busiest keys' }).getByRole('row').nth(1);
    await first.getByText('room/hot').waitFor();
    expect(
      await page.evaluate(
        '[...document.querySelectorAll(".scroll")].some((one) => one.scrollWidth > one.clientWidth)',
      ),
    ).toBe(false);
    await Promise.all([page.waitForRequest(/room%2Fhot|key=hot/), first.getByRole('link').click()]);
    expect(errors).toEqual([]);
  });

  it('opens problems that are summed up', { tags: 'slow' }, async () => {
    const node = await nodes.start({ admin: {} });
    const names = Array.from({ length: 6 }, (_, i) => `printer-${i}`);
    for (const name of names) node.spawn(Printer, [], { name });
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) for (const name of names) node.cast(name, 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));
    const { page, errors } = await open(node.adminUrl!);
    const problems = page.getByRole('region', { name: 'Problems' }).getByRole('listitem');
    await problems.getByText('3 more like this').waitFor();
    // On a busy machine, the delay of the event loop is a problem too.
    expect(await problems.filter({ hasText: /printer|more like this/ }).count()).toBe(4);
    await problems.getByRole('button', { name: 'Show them' }).click();
    await expect.poll(() => problems.getByRole('link', { name: 'Open the process' }).count()).toBe(6);
    await page.getByRole('button', { name: 'Show fewer problems' }).click();
    await problems.getByText('3 more like this').waitFor();
    expect(errors).toEqual([]);
  });

  it('has no text that is hard to read, in light and in dark colours', { tags: 'slow' }, async () => {
    const Room = entity('room', (_self, key) => ({ name: () => key }));
    const other = await nodes.named('other', { cookie: 'another' });
    const node = await nodes.start({
      admin: { write: true },
      entities: [Room],
      discovery: hosts([{ name: other.name, port: other.port! }]),
    });
    await node.call(Room('42'), 'name');
    await node.groups.join('workers', node.spawn(Shop));
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    const pool = await node.pool<typeof Worker>(POOL_MODULE, { size: 1 });
    await expect(pool.client().fail('no database')).rejects.toThrow('no database');
    const timer = setInterval(() => {
      for (let i = 0; i < 100; i++) node.cast('printer', 'print', i);
    }, 100);
    nodes.atEnd(() => clearInterval(timer));

    const { page, errors } = await open(node.adminUrl!);
    await page.getByText('The mailbox of printer grows').waitFor();
    await page.getByText(`${other.name} is not connected`).waitFor();
    await page.getByRole('button', { name: node.name }).click();
    await page.getByRole('heading', { name: 'Event loop delay' }).waitFor();
    expect(await paleTexts(page)).toEqual([]);
    const views = {
      Processes: 'stock',
      Names: 'printer',
      Groups: 'workers',
      Entities: '1 key runs',
      Pools: 'worker.ts',
    };
    for (const [view, text] of Object.entries(views)) {
      await page.getByRole('link', { name: view }).click();
      await page.getByText(text, { exact: true }).first().waitFor();
      expect(await paleTexts(page)).toEqual([]);
    }
    await page.getByRole('searchbox').fill('room/4');
    await page.getByText('room/4 has no process and no saved state').waitFor();
    expect(await paleTexts(page)).toEqual([]);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByRole('link', { name: 'printer', exact: true }).click();
    await page.getByText('print(1)').first().waitFor();
    await page.getByRole('button', { name: 'Kill' }).click();
    await page.getByText('without any clean-up').waitFor();
    expect(await paleTexts(page)).toEqual([]);
    expect(errors).toEqual([]);
  });

  it('keeps the focus on a node when the order of the nodes changes', { tags: 'slow' }, async () => {
    const [shop, depot] = await pair();
    const office = await nodes.start({ name: 'office@127.0.0.1' });
    await Promise.all([shop, depot].map(({ name }) => office.connect(name)));
    const [printer] = [depot, shop, office].map((node, index) => {
      const pid = node.spawn(Printer, []);
      for (let i = 0; i < 50 - 10 * index; i++) node.cast(pid, 'print', i);
      return pid;
    });
    const { page, errors } = await open(shop.adminUrl!);
    await page.getByRole('columnheader', { name: 'Waiting' }).getByRole('button').click();
    const order = () => page.locator('tbody .link').allTextContents();
    await expect.poll(order).toEqual([depot.name, shop.name, office.name]);
    await page.getByRole('button', { name: depot.name }).focus();
    depot.exit(printer!, 'kill');
    await expect.poll(order).toEqual([shop.name, office.name, depot.name]);
    expect(await page.evaluate('document.activeElement.textContent')).toBe(depot.name);
    expect(errors).toEqual([]);
  });

  it('shows the new process when a supervisor restarts a process with a name', { tags: 'slow' }, async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Shop);
    const { page, errors } = await open(node.adminUrl!);
    await page.getByRole('link', { name: 'Processes' }).click();
    await page.getByRole('link', { name: 'stock', exact: true }).click();
    const panel = page.getByRole('dialog', { name: 'stock' });
    const pidText = async () => panel.getByText(` on ${node.name}`).first().textContent();
    await panel.getByText('apples: 10').waitFor();
    const before = await pidText();
    await expect(node.client(Stock, 'stock').sell()).rejects.toThrow('sold out');
    await expect.poll(pidText).not.toBe(before);
    await panel.getByText('apples: 10').waitFor();
    expect(errors).toEqual([]);
  });

  it('says that its server does not answer, and then that the server has restarted', {
    tags: 'slow',
  }, async () => {
    const first = await nodes.start({ admin: {} });
    const served = { adminUrl: first.adminUrl };
    const { page } = await open(await behindProxy(served));
    await page.getByText('All is well.').waitFor();
    await first.stop();
    await page.getByRole('alert').getByText('does not answer').waitFor();
    expect(await page.getByText('All is well.').count()).toBe(0);
    served.adminUrl = (await nodes.start({ admin: {} })).adminUrl;
    await page.getByRole('alert').getByText('has restarted').waitFor();
  });
});
