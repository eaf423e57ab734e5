import { describe, expect, it } from 'vitest';
import { actor, at, entity } from '../../../src/index.ts';
import type { ProcessView } from '../../../src/tools/admin/dashboard/messages.ts';
import { apiUrl, ask, httpRequest } from '../../support/dashboard.ts';
import { change, changesIn, feed, nodes, Order, pair, Stock, setUp } from './changes-nodes.ts';

setUp();

const Stubborn = actor('stubborn', (self) => {
  self.trapExit = true;
  return { ping: () => 'pong' };
});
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

  it('stops a process, and kills one that refuses to stop', { tags: 'slow' }, async () => {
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

describe('the messages of a process', () => {
  it('appear while somebody follows them, and are not traced afterwards', async () => {
    const depot = await nodes.named('depot');
    const office = await nodes.named('office', { admin: {} });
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
