import { fileURLToPath } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { child, entity, type Node, supervisor } from '../../../src/index.ts';
import type { ProcessView } from '../../../src/tools/admin/dashboard/messages.ts';
import { type Beam, describeBeam, startBeam } from '../../support/beam.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { ask } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import {
  change,
  changesIn,
  feed,
  nodes,
  Order,
  type Place,
  pair,
  Shop,
  Stock,
  setUp,
} from './changes-nodes.ts';

setUp();

describeBeam('the dashboard with the option write, on an Erlang node', () => {
  let beam: Beam;
  let node: Node;
  let till: Place;
  beforeEach(async () => {
    node = await nodes.start({ admin: { write: true } });
    beam = await startBeam({ name: nodes.name('beam'), cookie: nodes.cookie, epmdPort: nodes.epmdPort });
    nodes.atEnd(() => beam.stop());
    for (const file of ['support/beam/beamish_server', 'interop/fixtures/beamish_supervision'])
      await beam.load(fileURLToPath(new URL(`../../${file}.erl`, import.meta.url)));
    await beam.eval(`begin
      Till = #{id => till, start => {gen_server, start_link, [{local, till}, beamish_server, [], []]}},
      {ok, Shop} = supervisor:start_link(beamish_supervision, {supervisor, one_for_one, 0, [Till]}),
      unlink(Shop), ok
    end`);
    await node.connect(beam.name);
    till = { node: beam.name, pid: 'till' };
  });

  it('calls a GenServer with a method and arguments, or with any Erlang term', { tags: 'slow' }, async () => {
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

  it('asks a process for its state only once while the process hangs, so that the questions do not fill its mailbox', {
    tags: 'slow',
  }, async () => {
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
    await opened.page.getByRole('link', { name, exact: true }).click();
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

  it('calls a method, shows the answer or the error, and shows the messages until the panel closes', {
    tags: 'slow',
  }, async () => {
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
    await panel.getByLabel('Arguments').fill('9007199254740993');
    await panel.getByRole('button', { name: 'Call', exact: true }).click();
    await panel.getByText('JSON would round 9007199254740993').waitFor();
    const watchers = async () => (await ask<ProcessView>(node, 'process', place)).monitoredBy.length;
    expect(await watchers()).toBe(2);
    await page.keyboard.press('Escape');
    await expect.poll(watchers).toBe(0);
    expect(errors).toEqual([]);
  });

  it('calls a method of a key that sleeps, which starts its process', { tags: 'slow' }, async () => {
    const Room = entity('room', (_self, key) => ({ name: () => `the room ${key}` }));
    const host = await nodes.named('host', { entities: [Room] });
    const node = await nodes.named('shop', { admin: { write: true } });
    await node.connect(host.name);
    await host.call(Room('1'), 'name');
    const { page, errors } = await openPage(browser, nodes, node.adminUrl!);
    await page.getByRole('searchbox').fill('room/4/2');
    await page.getByRole('link', { name: 'Start it with a call' }).click();
    const panel = page.getByRole('dialog', { name: 'room/4/2' });
    await panel.getByText('It is inactive.').waitFor();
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

  it('restarts a child of a dynamic supervisor with the same arguments', { tags: 'slow' }, async () => {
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
      await page.getByRole('link', { name, exact: true }).click();
      const panel = page.getByRole('dialog', { name, exact: true });
      await panel.getByRole('button', { name: label, exact: true }).click();
      await panel.getByRole('button', { name: `Yes, ${label.toLowerCase()}` }).click();
      await panel.getByText('The process has ended.').waitFor();
      expect(node.whereis(name)).toBe(undefined);
      await page.keyboard.press('Escape');
    }
    expect(errors).toEqual([]);
  });

  it('drains and stops a node after the user has confirmed it', { tags: 'slow' }, async () => {
    const [office, depot] = await pair();
    const { page, errors } = await openPage(browser, nodes, office.adminUrl!);
    await page.getByRole('button', { name: depot.name }).click();
    await page.getByRole('button', { name: 'Drain and stop the node', exact: true }).click();
    await page.getByText('has 20 seconds to finish its work').waitFor();
    await page.getByRole('button', { name: 'Yes, drain and stop the node' }).click();
    await expect.poll(() => office.nodes()).toEqual([]);
    expect(errors).toEqual([]);
  });

  it('marks the active state of a statechart, and sends the event that a person selects', {
    tags: 'slow',
  }, async () => {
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
