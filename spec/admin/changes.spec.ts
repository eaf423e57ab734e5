import { fileURLToPath } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { actor, at, child, entity, type Node, statechart, supervisor } from '../../src/index.ts';
import type { MessageBatch, ProcessView, TracedMessage } from '../../src/tools/admin/dashboard/messages.ts';
import { type Beam, describeBeam, startBeam } from '../support/beam.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { apiUrl, ask, buildDashboard, eventsOf, httpRequest, tokenOf } from '../support/dashboard.ts';
import { needs } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';

const Stock = actor('stock', (_self, apples: number = 10) => ({
  apples,
  add(count: number, { twice = false } = {}) {
    this.apples += twice ? 2 * count : count;
    return this.apples;
  },
  sell() {
    throw new Error('sold out');
  },
}));
const Shop = supervisor('shop', { intensity: 0 }, () => [
  child(Stock, [], { name: 'stock' }),
  child(Stock, [], { id: 'once', name: 'once', restart: 'temporary' }),
]);
const Stubborn = actor('stubborn', (self) => {
  self.trapExit = true;
  return { ping: () => 'pong' };
});
const Order = statechart(
  'order',
  createMachine({
    id: 'order',
    context: { item: 'tea' },
    initial: 'open',
    on: { cancel: '.cancelled' },
    states: {
      open: { on: { pay: 'paid' }, after: { 86400000: 'cancelled' } },
      paid: { initial: 'packing', states: { packing: { on: { pack: 'sent' } }, sent: {} } },
      cancelled: { type: 'final' },
    },
  }),
);

let nodes: Nodes;
beforeAll(buildDashboard);
beforeEach(async () => {
  nodes = await Nodes.open();
});
afterEach(() => nodes.close());

interface Outcome {
  readonly status: number | undefined;
  readonly answer?: string;
  readonly pid?: string;
  readonly error?: string;
}

async function change(
  node: Node,
  action: string,
  wish: object | string,
  headers: Readonly<Record<string, string>> = {},
): Promise<Outcome> {
  const { status, text } = await httpRequest(
    new URL(`api/${action}`, node.adminUrl),
    { 'x-beamish-token': tokenOf(node), ...headers },
    typeof wish === 'string' ? wish : JSON.stringify(wish),
  );
  return { status, ...(JSON.parse(text) as object) };
}

/** The first node has the dashboard. The second one runs the supervisor `shop` with the process `stock`. */
async function pair(): Promise<[Node, Node]> {
  const depot = await nodes.start({ name: nodes.name('depot') });
  await depot.client(Shop, depot.spawn(Shop)).whichChildren();
  const office = await nodes.start({ name: nodes.name('office'), admin: { write: true } });
  await office.connect(depot.name);
  return [office, depot];
}

const changesIn = (log: Nodes['log']): string[] =>
  log
    .filter(({ level, message }) => level === 'info' && message.startsWith('the dashboard'))
    .map(({ message }) => message);

describe('the dashboard without the option write', () => {
  it('refuses each change, and says which option to set', async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Stock, [], { name: 'stock' });
    const place = { node: node.name, pid: 'stock' };
    for (const [action, wish] of Object.entries({
      call: { ...place, method: 'add', args: [1] },
      end: { ...place, kill: true },
      restart: place,
      stop: { node: node.name },
    }))
      expect(await change(node, action, wish)).toEqual({
        status: 403,
        error: expect.stringMatching(/admin: \{ write: true \}.*beamish dashboard --write/),
      });
    expect(await node.client(Stock, 'stock').add(0)).toBe(10);
    expect(changesIn(nodes.log)).toEqual([]);
  });
});

describe('the dashboard with the option write', () => {
  it('accepts only POST requests of its own page, with the token in a header', async () => {
    const node = await nodes.start({ admin: { write: true } });
    node.spawn(Stock, [], { name: 'stock' });
    const wish = { node: node.name, pid: 'stock', method: 'add', args: [1] };
    expect(await change(node, 'call', wish, { 'x-beamish-token': 'x' })).toMatchObject({ status: 403 });
    const inAddress = await httpRequest(apiUrl(node, 'call'), {}, JSON.stringify(wish));
    expect(inAddress).toMatchObject({ status: 403, text: expect.stringContaining('needs a token') });
    expect(await change(node, 'call', wish, { origin: 'https://evil.example.com' })).toMatchObject({
      status: 403,
      error: expect.stringContaining('evil.example.com'),
    });
    expect((await httpRequest(apiUrl(node, 'call', { pid: 'stock', method: 'add' }))).status).toBe(405);
    expect(await change(node, 'call', '{')).toMatchObject({
      status: 400,
      error: expect.stringContaining('JSON object'),
    });
    expect(await change(node, 'call', { ...wish, args: 1 })).toMatchObject({
      status: 400,
      error: expect.stringMatching(/^args: expected an array, got 1/),
    });
    expect(await change(node, 'call', `"${'x'.repeat(1_000_000)}"`)).toMatchObject({ status: 413 });
    expect(await node.client(Stock, 'stock').add(0)).toBe(10);
    expect(await change(node, 'call', wish)).toEqual({ status: 200, answer: '11' });
  });

  it('calls a method of a process on any node, or of an entity, and writes a log line for each call', async () => {
    const [office, depot] = await pair();
    const stock = { node: depot.name, pid: 'stock' };
    expect(await change(office, 'call', { ...stock, method: 'add', args: [2, { twice: true }] })).toEqual({
      status: 200,
      answer: '14',
    });
    expect(changesIn(nodes.log)).toEqual([
      expect.stringMatching(/calls "add" of stock \(0\.\d+\.0\) on depot/),
    ]);
    expect(await change(office, 'call', { ...stock, method: 'eat', args: [] })).toMatchObject({
      status: 502,
      error: expect.stringMatching(/no such method/),
    });
    const Room = entity('room', (_self, key) => ({ name: () => `room ${key}` }));
    const host = await nodes.start({ admin: { write: true }, entities: [Room] });
    await host.call(Room('4/2'), 'name');
    const room = { node: host.name, pid: 'room/4/2' };
    expect(await change(host, 'call', { ...room, method: 'name', args: [] })).toMatchObject({
      answer: '"room 4/2"',
    });
    expect(await change(host, 'restart', room)).toMatchObject({
      error: expect.stringContaining('Stop it instead'),
    });
  });

  it('restarts a process through its supervisor, and leaves it alone if it has none or is a temporary child', async () => {
    const [office, depot] = await pair();
    const pidOf = (pid: string) => ask<ProcessView>(office, 'process', { node: depot.name, pid });
    const before = await pidOf('stock');
    const { pid } = await change(office, 'restart', { node: depot.name, pid: before.pid });
    expect(pid).not.toBe(before.pid);
    // The supervisor still runs. It would have ended at the first failure, so a restart on request does not count as one.
    expect(await pidOf('stock')).toMatchObject({ pid, parent: before.parent });
    depot.spawn(Stock, [], { name: 'alone' });
    for (const [name, reason] of Object.entries({ alone: 'no supervisor', once: 'restart type temporary' })) {
      const { pid } = await pidOf(name);
      expect(await change(office, 'restart', { node: depot.name, pid: name })).toEqual({
        status: 502,
        error: expect.stringContaining(reason),
      });
      expect((await pidOf(name)).pid).toBe(pid);
    }
  });

  it('stops a process, and kills one that refuses to stop', async () => {
    const [office, depot] = await pair();
    depot.spawn(Stock, [], { name: 'alone' });
    expect(await change(office, 'end', { node: depot.name, pid: 'alone', kill: false })).toEqual({
      status: 200,
    });
    expect(depot.whereis('alone')).toBe(undefined);
    depot.spawn(Stubborn, [], { name: 'stubborn' });
    const stubborn = { node: depot.name, pid: 'stubborn' };
    expect(await change(office, 'end', { ...stubborn, kill: false })).toMatchObject({
      status: 502,
      error: expect.stringContaining('kill it'),
    });
    expect(await change(office, 'end', { ...stubborn, kill: true })).toEqual({ status: 200 });
    expect(depot.whereis('stubborn')).toBe(undefined);
  });

  it('stops a node when its work is finished', async () => {
    const [office, depot] = await pair();
    let finish = (_page: string): void => {};
    let begin = (): void => {};
    const begun = new Promise<void>((resolve) => {
      begin = resolve;
    });
    const Printer = actor('printer', () => ({
      print: () => {
        begin();
        return new Promise<string>((resolve) => {
          finish = resolve;
        });
      },
    }));
    const printed = office.client(Printer, depot.spawn(Printer), { timeout: 60_000 }).print();
    await begun;
    const stopped = change(office, 'stop', { node: depot.name });
    const stock = office.client(Stock, depot.whereis('stock')!);
    await expect.poll(() => stock.add(0).catch(String)).toMatch(/draining/);
    finish('page 1');
    expect(await printed).toBe('page 1');
    expect(await stopped).toEqual({ status: 200 });
    expect(office.nodes()).toEqual([]);
  });

  it('can stop the node that serves it', async () => {
    const node = await nodes.start({ admin: { write: true } });
    expect(await change(node, 'stop', { node: node.name })).toEqual({ status: 200 });
    const look = () => httpRequest(node.adminUrl!).catch(({ code }) => code);
    await expect.poll(look).toBe('ECONNREFUSED');
  });

  it('changes no process that the node itself needs', async () => {
    const node = await nodes.start({ admin: { write: true } });
    const place = { node: node.name, pid: 'net_kernel' };
    const refused = { status: 502, error: expect.stringMatching(/^net_kernel belongs to the node itself/) };
    expect(await change(node, 'call', { ...place, method: 'which_children', args: [] })).toEqual(refused);
    expect(await change(node, 'end', { ...place, kill: true })).toEqual(refused);
    expect(await change(node, 'restart', place)).toEqual(refused);
    expect((await feed(node, place)).end).toMatch(/may contain secrets/);
    expect(changesIn(nodes.log)).toEqual([]);
  });
});

type Place = { readonly node: string; readonly pid: string };

interface Followed {
  readonly messages: readonly TracedMessage[];
  readonly skipped: number;
  /** Why the server sends no more messages. */
  readonly end?: string;
}

/** Follows the messages of a process until `isEnough` returns true, or until the server says why there are no more. */
async function feed(
  node: Node,
  process: Place,
  isEnough: (followed: Followed) => boolean = () => false,
): Promise<Followed> {
  let followed: Followed = { messages: [], skipped: 0 };
  for await (const event of eventsOf(apiUrl(node, 'messages', { ...process }))) {
    const [, isEnd, data = ''] = /^(event: end\n)?data: (.*)$/.exec(event) ?? [];
    if (isEnd) return { ...followed, end: JSON.parse(data) as string };
    const batch = JSON.parse(data) as MessageBatch;
    expect(batch.messages.length).toBeLessThanOrEqual(100);
    followed = {
      messages: [...followed.messages, ...batch.messages],
      skipped: followed.skipped + batch.skipped,
    };
    if (isEnough(followed)) return followed;
  }
  throw new Error('the server has closed the connection');
}

describe('the messages of a process', () => {
  it('appear while somebody follows them, and are not traced afterwards', async () => {
    const depot = await nodes.start({ name: nodes.name('depot') });
    const office = await nodes.start({ name: nodes.name('office'), admin: {} });
    await office.connect(depot.name);
    depot.spawn(Stock, [], { name: 'stock' });
    const place = { node: depot.name, pid: 'stock' };
    const watchers = async () => (await ask<ProcessView>(office, 'process', place)).monitoredBy.length;
    const counts: Promise<number>[] = [];
    const { messages } = await feed(office, place, (followed) => {
      if (followed.messages.length === 0) {
        counts.push(watchers());
        void office.call(at<typeof Stock>(depot.name, 'stock'), 'add', 1, { twice: true });
      }
      return followed.messages.length > 1;
    });
    expect(messages).toMatchObject([
      { kind: 'call', text: 'add(1, { twice: true })', other: expect.stringContaining(office.name) },
      { kind: 'sent', text: '12', other: expect.stringContaining(office.name) },
    ]);
    // On each of the two nodes, one process monitors `stock`.
    expect(await counts[0]).toBe(2);
    await expect.poll(watchers).toBe(0);
  });

  it('are only counted if there are too many, and end when the process ends', async () => {
    const node = await nodes.start({ admin: {} });
    const pid = node.spawn(Stock, [], { name: 'stock' });
    let isSent = false;
    const { messages, skipped, end } = await feed(node, { node: node.name, pid: 'stock' }, () => {
      if (!isSent) for (let i = 0; i < 5_000; i++) node.cast(pid, 'add', 1);
      if (!isSent) void node.call(pid, 'add', 0).then(() => node.exit(pid, 'shutdown'));
      isSent = true;
      return false;
    });
    // The 5,000 casts, the call, and its answer.
    expect(messages.length + skipped).toBe(5_002);
    expect(skipped).toBeGreaterThan(0);
    expect(end).toBe('The process has ended.');
  });
});

describe('a statechart', () => {
  it('shows its context, its states, and the events that each state accepts', async () => {
    const node = await nodes.start({ admin: {} });
    const order = node.spawn(Order, [], { name: 'order' });
    const look = async () =>
      (await ask<ProcessView>(node, 'process', { node: node.name, pid: 'order' })).machine;
    expect(await look()).toMatchObject({
      context: '{ item: "tea" }',
      states: {
        name: 'order',
        isActive: true,
        events: [{ name: 'cancel', canBeSent: true, targets: ['cancelled'] }],
        states: [
          {
            name: 'open',
            isActive: true,
            events: [
              { name: 'pay', canBeSent: true, targets: ['paid'] },
              { name: 'after 86400000 ms', canBeSent: false, targets: ['cancelled'] },
            ],
          },
          { name: 'paid', isActive: false, states: [{ isActive: false }, { isActive: false }] },
          { name: 'cancelled', type: 'final', isActive: false },
        ],
      },
    });
    await node.call(order, 'send', { type: 'pay' });
    expect((await look())?.states.states).toMatchObject([
      { name: 'open', isActive: false },
      { name: 'paid', isActive: true, states: [{ isActive: true }, { isActive: false }] },
      { name: 'cancelled', isActive: false },
    ]);
  });
});

describeBeam('the dashboard with the option write, on an Erlang node', () => {
  let beam: Beam;
  let node: Node;
  let till: Place;
  beforeEach(async () => {
    node = await nodes.start({ admin: { write: true } });
    beam = await startBeam({ name: nodes.name('beam'), cookie: nodes.cookie, epmdPort: nodes.epmdPort });
    nodes.atEnd(() => beam.stop());
    for (const file of ['support/beam/beamish_server', 'interop/fixtures/beamish_supervision'])
      await beam.load(fileURLToPath(new URL(`../${file}.erl`, import.meta.url)));
    await beam.eval(`begin
      Till = #{id => till, start => {gen_server, start_link, [{local, till}, beamish_server, [], []]}},
      {ok, Shop} = supervisor:start_link(beamish_supervision, {supervisor, one_for_one, 0, [Till]}),
      unlink(Shop), ok
    end`);
    await node.connect(beam.name);
    till = { node: beam.name, pid: 'till' };
  });

  it('calls a GenServer with a method and arguments, or with any Erlang term', async () => {
    const call = (method: string, ...args: unknown[]) => change(node, 'call', { ...till, method, args });
    expect(await call('add', 3)).toMatchObject({ answer: '3' });
    expect(await call('get')).toMatchObject({ answer: '3' });
    expect(await call('{echo, {ok, [apples, 2.5]}}')).toMatchObject({ answer: '{ok,[apples,2.5]}' });
    expect(await call('{echo')).toMatchObject({
      status: 502,
      error: expect.stringContaining('as a value in Erlang syntax'),
    });
    expect(changesIn(nodes.log).join()).not.toContain('apples');
  });

  it('neither calls a process that knows the cookie, nor shows its waiting messages', async () => {
    const auth = { node: beam.name, pid: 'auth' };
    expect(await change(node, 'call', { ...auth, method: '{get_cookie}', args: [] })).toMatchObject({
      status: 502,
      error: expect.stringContaining('belongs to the node itself'),
    });
    await beam.eval('sys:suspend(auth), auth ! secret');
    expect(await ask<ProcessView>(node, 'process', auth)).toMatchObject({ mailbox: 1, messages: [] });
    await beam.eval('sys:resume(auth)');
  });

  it('asks a process for its state only once while the process hangs, so that the questions do not fill its mailbox', async () => {
    await beam.eval(`begin
      Self = self(),
      spawn(fun() -> erlang:suspend_process(whereis(till)), Self ! suspended, receive stop -> ok end end),
      receive suspended -> ok end
    end`);
    const state = expect.stringContaining('did not answer');
    for (let i = 0; i < 3; i++)
      expect(await ask<ProcessView>(node, 'process', till)).toMatchObject({ state, messages: [] });
    expect(await beam.eval('process_info(whereis(till), message_queue_len)')).toBe('{message_queue_len,1}');
  });

  it('restarts a GenServer, follows its messages, and stops the node', async () => {
    const view = () => ask<ProcessView>(node, 'process', till);
    const { pid } = await view();
    const restarted = await change(node, 'restart', till);
    expect(restarted).toEqual({ status: 200, pid: expect.stringMatching(/^0\.\d+\.\d+$/) });
    expect(restarted.pid).not.toBe(pid);
    expect(await view()).toMatchObject({ pid: restarted.pid, name: 'till' });
    const { messages } = await feed(node, till, ({ messages }) => {
      // The dashboard asks for the state too. This question must not appear.
      if (messages.length === 0) void view().then(() => beam.eval('gen_server:call(till, {add, 1})'));
      return messages.length > 1;
    });
    expect(messages).toMatchObject([
      { kind: 'call', text: '{add,1}' },
      { kind: 'sent', text: '1', other: expect.stringContaining(beam.name) },
    ]);
    await expect.poll(async () => (await view()).monitoredBy).toEqual([]);
    await beam.eval(`begin
      Self = self(),
      Trace = fun() -> erlang:trace(whereis(till), true, [send]), Self ! traced, receive stop -> ok end end,
      spawn(Trace), receive traced -> ok end
    end`);
    // Since OTP 27, several programs can trace a process.
    const release = Number(await beam.eval('list_to_integer(erlang:system_info(otp_release))'));
    const { end = '' } = await feed(node, till, () => true);
    expect(end).toMatch(release < 27 ? /another program already traces/ : /^$/);
    expect(await change(node, 'stop', { node: beam.name })).toEqual({ status: 200 });
    expect(node.nodes()).toEqual([]);
  });
});

describe('the page of the dashboard', needs('Chromium'), () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());

  async function openProcess(node: Node, name: string) {
    const opened = await openPage(browser, nodes, `${node.adminUrl}#processes`);
    await opened.page.getByRole('button', { name, exact: true }).click();
    return { ...opened, panel: opened.page.getByRole('dialog', { name }) };
  }

  it('has no buttons for changes without the option write', async () => {
    const node = await nodes.start({ admin: {} });
    node.spawn(Stock, [], { name: 'stock' });
    const { panel, errors } = await openProcess(node, 'stock');
    await panel.getByRole('button', { name: 'Follow its messages' }).waitFor();
    for (const name of ['Call', 'Stop', 'Kill', 'Restart'])
      expect(await panel.getByRole('button', { name, exact: true }).count()).toBe(0);
    expect(errors).toEqual([]);
  });

  it('calls a method, shows the answer or the error, and shows the messages until the panel closes', async () => {
    const node = await nodes.start({ admin: { write: true } });
    node.spawn(Stock, [], { name: 'stock' });
    const place = { node: node.name, pid: 'stock' };
    const { page, panel, errors } = await openProcess(node, 'stock');
    await panel.getByRole('button', { name: 'Follow its messages' }).click();
    await panel.getByText('New messages appear here.').waitFor();
    const methods = panel.getByRole('list', { name: 'Methods' }).getByRole('button');
    expect(await methods.allTextContents()).toEqual(['add', 'sell']);
    await methods.first().click();
    await panel.getByLabel('Arguments').fill('2, {"twice": true}');
    await panel.getByRole('button', { name: 'Call', exact: true }).click();
    await panel.getByRole('status').getByText('14', { exact: true }).waitFor();
    const messages = panel.getByRole('list', { name: 'messages' }).getByRole('listitem');
    await expect.poll(() => messages.count()).toBe(2);
    expect(await messages.last().innerText()).toMatch(/in\s+add\(2, \{.*call from/);
    await panel.getByLabel('Arguments').fill('two');
    await panel.getByRole('button', { name: 'Call', exact: true }).click();
    await panel.getByText('The arguments are not JSON').waitFor();
    const watchers = async () => (await ask<ProcessView>(node, 'process', place)).monitoredBy.length;
    expect(await watchers()).toBe(2);
    await page.keyboard.press('Escape');
    await expect.poll(watchers).toBe(0);
    expect(errors).toEqual([]);
  });

  it('calls a method of a key that sleeps, which starts its process', async () => {
    const Room = entity('room', (_self, key) => ({ name: () => `the room ${key}` }));
    const host = await nodes.start({ name: nodes.name('host'), entities: [Room] });
    const node = await nodes.start({ name: nodes.name('shop'), admin: { write: true } });
    await node.connect(host.name);
    await host.call(Room('1'), 'name');
    const { page, errors } = await openPage(browser, nodes, node.adminUrl!);
    await page.getByRole('searchbox').fill('room/4/2');
    await page.getByRole('button', { name: 'room/4/2' }).click();
    const panel = page.getByRole('dialog', { name: 'room/4/2' });
    await panel.getByText('It sleeps.').waitFor();
    // Another process of the entity knows the methods.
    await panel.getByRole('list', { name: 'Methods' }).getByRole('button', { name: 'name' }).click();
    await panel.getByRole('button', { name: 'Call', exact: true }).click();
    await panel.getByText('"the room 4/2"').waitFor();
    // The panel now shows the process, and still the answer.
    await panel.getByText(`on ${host.name}`).waitFor();
    await panel.getByText('"the room 4/2"').waitFor();
    expect(await host.locate(Room('4/2'))).toMatchObject({ isRunning: true });
    expect(changesIn(nodes.log)).toEqual(['the dashboard calls "name" of room/4/2']);
    expect(errors).toEqual([]);
  });

  it('restarts a child of a dynamic supervisor with the same arguments', async () => {
    const node = await nodes.start({ admin: { write: true } });
    const Stocks = supervisor('stocks', { strategy: 'simple_one_for_one', intensity: 0 }, () => [
      child(Stock, [] as never),
    ]);
    const stocks = node.client(Stocks, node.spawn(Stocks));
    const { id, serial } = await stocks.startChild([7]);
    const { panel, errors } = await openProcess(node, 'stock');
    await panel.getByText(`0.${id}.${serial} on`).waitFor();
    await panel.getByRole('button', { name: 'Restart', exact: true }).click();
    await panel.getByRole('button', { name: 'Yes, restart' }).click();
    await panel.getByText(`0.${id}.${serial} on`).waitFor({ state: 'detached' });
    await panel.getByText('apples: 7').waitFor();
    expect(await stocks.countChildren()).toMatchObject({ active: 1 });
    expect(errors).toEqual([]);
  });

  it('restarts, stops and kills a process, but only after the user has confirmed it', async () => {
    const node = await nodes.start({ admin: { write: true } });
    await node.client(Shop, node.spawn(Shop)).whichChildren();
    const first = node.whereis('stock');
    const { page, panel, errors } = await openProcess(node, 'stock');
    await panel.getByRole('button', { name: 'Restart', exact: true }).click();
    await panel.getByRole('alert').getByText('The supervisor of this process').waitFor();
    await panel.getByRole('button', { name: 'Cancel' }).click();
    await panel.getByRole('alert').waitFor({ state: 'detached' });
    expect(node.whereis('stock')).toBe(first);
    await panel.getByRole('button', { name: 'Restart', exact: true }).click();
    await panel.getByRole('button', { name: 'Yes, restart' }).click();
    await expect.poll(() => node.whereis('stock') ?? first).not.toBe(first);
    const second = node.whereis('stock')!;
    await panel.getByText(`0.${second.id}.${second.serial} on ${node.name}`).waitFor();
    await page.keyboard.press('Escape');

    for (const [label, name] of Object.entries({ Stop: 'alone', Kill: 'alone too' })) {
      node.spawn(Stock, [], { name });
      await page.getByRole('button', { name, exact: true }).click();
      const panel = page.getByRole('dialog', { name, exact: true });
      await panel.getByRole('button', { name: label, exact: true }).click();
      await panel.getByRole('button', { name: `Yes, ${label.toLowerCase()}` }).click();
      await panel.getByText('The process has ended.').waitFor();
      expect(node.whereis(name)).toBe(undefined);
      await page.keyboard.press('Escape');
    }
    expect(errors).toEqual([]);
  });

  it('drains and stops a node after the user has confirmed it', async () => {
    const [office, depot] = await pair();
    const { page, errors } = await openPage(browser, nodes, office.adminUrl!);
    await page.getByRole('button', { name: depot.name }).click();
    await page.getByRole('button', { name: 'Drain and stop the node', exact: true }).click();
    await page.getByText('has 20 seconds to finish its work').waitFor();
    await page.getByRole('button', { name: 'Yes, drain and stop the node' }).click();
    await expect.poll(() => office.nodes()).toEqual([]);
    expect(errors).toEqual([]);
  });

  it('marks the active state of a statechart, and sends the event that a person selects', async () => {
    const node = await nodes.start({ admin: { write: true } });
    node.spawn(Order, [], { name: 'order' });
    const { panel, errors } = await openProcess(node, 'order');
    const isActive = (name: string) =>
      panel.locator('.active > .state').getByText(name, { exact: true }).waitFor();
    await isActive('open');
    await panel.getByRole('button', { name: 'pay' }).click();
    await panel.getByRole('button', { name: 'Call', exact: true }).click();
    await isActive('packing');
    expect(errors).toEqual([]);
  });
});
