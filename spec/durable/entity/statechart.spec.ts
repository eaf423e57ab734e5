import { beforeEach, describe, expect, it } from 'vitest';
import { assign, fromCallback, fromPromise, sendTo, setup } from 'xstate';
import {
  actorRef,
  atom,
  entity,
  global,
  memory,
  type Node,
  type StatechartMethods,
  type Storage,
  statechart,
} from '../../../src/index.ts';
import { startAll, useCluster } from '../../support/simulated.ts';
import { slowExcept } from '../../support/slow.ts';

const MINUTE = 60_000;
const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;

let events: string[] = [];
let ship: (() => void)[] = [];

const reminder = setup({ types: {} as { context: { id: string }; input: { id: string } } }).createMachine({
  context: ({ input }) => ({ id: input.id }),
  initial: 'quiet',
  states: {
    quiet: { after: { [10 * MINUTE]: 'sent' } },
    sent: { entry: ({ context }) => events.push(`reminded ${context.id}`) },
  },
});

const machine = setup({
  types: {} as {
    context: { id: string; items: string[] };
    input: { key: string };
    events:
      | { type: 'add'; item: string }
      | { type: 'pay' }
      | { type: 'break' }
      | { type: 'notify'; everywhere?: boolean };
    output: string;
  },
  actors: {
    reminder,
    shipment: fromPromise(async () => {
      events.push('shipping');
      await new Promise<void>((resolve) => ship.push(resolve));
      return 'parcel';
    }),
  },
}).createMachine({
  context: ({ input }) => ({ id: input.key, items: [] }),
  initial: 'open',
  on: {
    break: {
      actions: () => {
        throw new Error('broken');
      },
    },
    notify: {
      actions: sendTo(
        ({ event }) => actorRef(event.everywhere ? global('clerk') : 'clerk'),
        { type: 'hello' },
        {
          delay: 5 * MINUTE,
        },
      ),
    },
  },
  output: ({ context }) => `${context.id}: ${context.items.join()}`,
  states: {
    open: {
      invoke: { src: 'reminder', id: 'reminder', input: ({ context }) => ({ id: context.id }) },
      on: {
        add: { actions: assign({ items: ({ context, event }) => [...context.items, event.item] }) },
        pay: 'paid',
      },
      after: { [30 * MINUTE]: 'cancelled' },
    },
    paid: { invoke: { src: 'shipment', onDone: 'shipped' } },
    shipped: { type: 'final' },
    cancelled: { type: 'final' },
  },
});

const orders = (storage?: Storage, idleTimeout = Number.POSITIVE_INFINITY) =>
  entity('order', statechart('order', machine), storage === undefined ? {} : { storage, idleTimeout });

const cluster = useCluster({ seed: 5, latencyMs: [1, 3] });
beforeEach(() => {
  events = [];
  ship = [];
});

type Order = ReturnType<typeof orders>;

const stateOf = async (node: Node, Order: Order, key: string): Promise<unknown> =>
  (await cluster.run(node.call(Order(key), 'snapshot'))).value;

type OrderEvent = Parameters<StatechartMethods<typeof machine>['send']>[0];

const send = (node: Node, Order: Order, key: string, event: OrderEvent): Promise<void> =>
  cluster.run(node.call(Order(key), 'send', event));

const processes = (name: string): number => cluster.node(name).inspect().processes;

const whereIs = async (node: Node, Order: Order, key: string) =>
  (await cluster.run(node.locate(Order(key)))).node;

async function keyOn(node: Node, Order: Order, wanted: string): Promise<string> {
  for (let i = 0; ; i++) {
    const key = `k${i}`;
    await send(node, Order, key, { type: 'add', item: 'tea' });
    if ((await whereIs(node, Order, key)) === wanted) return key;
  }
}

describe('a statechart as an entity', () => {
  slowExcept(it, 1).each([
    ['without storage', undefined],
    ['with storage', memory()],
  ])('moves with its context, its children and the rest of its delays, %s', async (_, storage) => {
    const Order = orders(storage);
    const [a, b] = await startAll(cluster, [A, B], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    await cluster.advance(5 * MINUTE);
    await cluster.run(b!.stop({ drain: 1_000 }));
    expect(await cluster.run(a!.call(Order(key), 'snapshot'))).toMatchObject({
      value: 'open',
      context: { id: key, items: ['tea'] },
    });
    events = [];
    await cluster.advance(4 * MINUTE);
    expect(events).toEqual([]);
    await cluster.advance(2 * MINUTE);
    expect(events).toContain(`reminded ${key}`);
    await cluster.advance(18 * MINUTE);
    expect(await stateOf(a!, Order, key)).toBe('open');
    await cluster.advance(2 * MINUTE);
    expect(await stateOf(a!, Order, key)).toBe('cancelled');
  });

  it('saves each transition, so that a crash loses nothing, and starts again when its next delay ends', async () => {
    const Order = orders(memory());
    const [a, b] = await startAll(cluster, [A, B], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    a!.send(Order(key), { type: 'add', item: 'milk' });
    await cluster.advance(100);
    cluster.crash(B, { silently: false });
    await cluster.advance(12 * MINUTE);
    // The key and its child run again, although nobody has called the key since the crash. The child sends the reminder.
    expect(events).toContain(`reminded ${key}`);
    await expect(send(a!, Order, key, { type: 'break' })).rejects.toThrow('broken');
    expect((await cluster.run(a!.call(Order(key), 'snapshot'))).context.items).toEqual(['tea', 'milk']);
    void b;
  });

  it('has no process while it is idle, and starts again when its delay ends', async () => {
    const Order = orders(memory(), 10_000);
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    const idle = processes(A);
    await send(a!, Order, '7', { type: 'add', item: 'tea' });
    expect(processes(A)).toBe(idle + 1);
    await cluster.advance(20_000);
    expect(processes(A)).toBe(idle);
    await cluster.advance(10 * MINUTE - 21_000);
    expect(events).toEqual([]);
    await cluster.advance(2_000);
    expect(events).toEqual(['reminded 7']);
    await cluster.advance(20_000);
    expect(processes(A)).toBe(idle);
  });

  it('first handles a delay that ended while no node was running, and then the next event', async () => {
    const Order = orders(memory());
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    await send(a!, Order, '7', { type: 'add', item: 'tea' });
    await cluster.stopAll();
    await cluster.advance(31 * MINUTE);
    const [b] = await startAll(cluster, [B], { entities: [Order] });
    await send(b!, Order, '7', { type: 'pay' });
    expect(await stateOf(b!, Order, '7')).toBe('cancelled');
    expect(events).toEqual(['reminded 7']);
  });

  it('starts an invoked promise again on another node without a call, and keeps its process until the promise resolves', async () => {
    const Order = orders(memory(), 10_000);
    const [a, b] = await startAll(cluster, [A, B], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    await send(a!, Order, key, { type: 'pay' });
    await cluster.advance(60_000);
    expect(events).toEqual(['shipping']);
    cluster.crash(B, { silently: false });
    await cluster.advance(5_000);
    expect(events).toEqual(['shipping', 'shipping']);
    ship.at(-1)!();
    await cluster.advance(20_000);
    expect(await stateOf(a!, Order, key)).toBe('shipped');
    void b;
  });

  it('answers with its last state after it is done, and ignores events, also after a restart', async () => {
    const Order = orders(memory(), 10_000);
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    const idle = processes(A);
    await send(a!, Order, '7', { type: 'add', item: 'tea' });
    await send(a!, Order, '7', { type: 'pay' });
    ship[0]!();
    await cluster.advance(20_000);
    expect(processes(A)).toBe(idle);
    const done = { status: 'done', value: 'shipped', output: '7: tea' };
    await send(a!, Order, '7', { type: 'add', item: 'milk' });
    expect(await cluster.run(a!.call(Order('7'), 'snapshot'))).toMatchObject(done);
    await cluster.stopAll();
    const [b] = await startAll(cluster, [B], { entities: [Order] });
    await send(b!, Order, '7', { type: 'pay' });
    expect(await cluster.run(b!.call(Order('7'), 'snapshot'))).toMatchObject(done);
    expect(events).toEqual(['shipping']);
  });

  it.each([
    ['local', false],
    ['global', true],
  ])('sends a delayed event to a %s name, also after a move', async (_, everywhere) => {
    const Order = orders(memory());
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    await send(a!, Order, '7', { type: 'notify', everywhere });
    await cluster.stopAll();
    const [b] = await startAll(cluster, [B], { entities: [Order] });
    const clerk = b!.spawn(
      async (self) => {
        events.push(`clerk got ${(await self.receive<{ type: string }>()).type}`);
      },
      [],
      { name: 'clerk' },
    );
    await cluster.run(b!.global.register('clerk', clerk));
    await cluster.advance(4 * MINUTE);
    expect(events).toEqual([]);
    await cluster.advance(MINUTE);
    expect(events).toEqual(['clerk got hello']);
  });

  it('can be watched from any node until it is done, even if it moves or its node crashes', async () => {
    const Order = orders(memory(), 10_000);
    const [a, b] = await startAll(cluster, [A, B, C], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    const seen: string[] = [];
    const watched = (async () => {
      for await (const { context, value } of a!.watch(Order(key)))
        seen.push(`${String(value)} ${context.items.join()}`);
      seen.push('end');
    })();
    await cluster.advance(30_000);
    expect(seen).toEqual(['open tea']);
    await cluster.run(b!.stop({ drain: 1_000 }));
    await send(a!, Order, key, { type: 'add', item: 'milk' });
    await cluster.advance(100);
    expect(seen.at(-1)).toBe('open tea,milk');
    const now = await whereIs(a!, Order, key);
    if (now !== A) cluster.crash(now, { silently: false });
    await cluster.advance(5_000);
    await send(a!, Order, key, { type: 'pay' });
    await cluster.advance(100);
    ship.at(-1)!();
    await cluster.run(watched);
    expect(seen.slice(-2)).toEqual(['shipped tea,milk', 'end']);
  });

  it('is not idle while it is watched, and its watcher holds up no drain', async () => {
    const Order = orders(memory(), 10_000);
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    const idle = processes(A);
    const watching = a!.watch(Order('7'));
    await cluster.run(watching.next());
    const place = await cluster.run(a!.locate(Order('7')));
    await cluster.advance(MINUTE);
    expect(await cluster.run(a!.locate(Order('7')))).toEqual({ ...place, isRunning: true });
    await watching.return!();
    await cluster.advance(MINUTE);
    expect(processes(A)).toBe(idle);

    const again = a!.watch(Order('7'));
    await cluster.run(again.next());
    const next = again.next().catch((error) => error.reason);
    const startedMs = cluster.clock.nowMs();
    await cluster.run(a!.stop({ drain: 10 * MINUTE }));
    expect(cluster.clock.nowMs() - startedMs).toBeLessThan(MINUTE);
    expect(await next).toBe(atom('shutdown'));
  });

  it('ends the iteration of a watcher with the error, when its next process cannot start', async () => {
    const storage = memory();
    const Order = orders(storage);
    const [a, b] = await startAll(cluster, [A, B], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    const watching = a!.watch(Order(key));
    await cluster.run(watching.next());
    const next = watching.next().catch((error) => error.message);
    storage.open = () => Promise.reject(new Error('unreadable'));
    await cluster.run(b!.stop({ drain: 1_000 }));
    expect(await cluster.run(next)).toContain('unreadable');
  });

  it('lets a watcher leave a frozen host as soon as the key has failed over', async () => {
    const Order = orders(memory());
    const [a] = await startAll(cluster, [A, B, C], { entities: [Order] });
    const key = await keyOn(a!, Order, B);
    const seen: string[] = [];
    const watched = (async () => {
      for await (const { context, value } of a!.watch(Order(key)))
        seen.push(`${String(value)} ${context.items.join()}`);
    })();
    await cluster.advance(100);
    cluster.pause(B);
    await cluster.advance(16_000);
    await send(a!, Order, key, { type: 'add', item: 'milk' });
    await cluster.advance(100);
    expect(seen.at(-1)).toBe('open tea,milk');
    cluster.resume(B);
    await cluster.advance(15_000);
    await send(a!, Order, key, { type: 'pay' });
    await cluster.advance(100);
    ship.at(-1)!();
    await cluster.run(watched);
    expect(seen.at(-1)).toBe('shipped tea,milk');
  });

  it('ends the iteration of a watcher with the error, when the machine fails', async () => {
    const Order = orders(memory());
    const [a, b] = await startAll(cluster, [A, B], { entities: [Order] });
    const watching = b!.watch(Order('7'));
    expect((await cluster.run(watching.next())).value).toMatchObject({ value: 'open' });
    const next = watching.next();
    a!.send(Order('7'), { type: 'break' });
    await expect(cluster.run(next)).rejects.toThrow('broken');
  });

  it('repeats an invoked promise about once a minute, not every second, if its error ends the machine', async () => {
    const failing = setup({
      types: {} as { context: { tries: number } },
      actors: {
        terminal: fromCallback(({ sendBack }) => sendBack({ type: 'ready' })),
        charge: fromPromise(async () => {
          events.push('charged');
          await new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, 100));
          throw new Error('card refused');
        }),
      },
    }).createMachine({
      context: { tries: 0 },
      invoke: [{ src: 'terminal' }, { src: 'charge' }],
      on: { ready: { actions: assign({ tries: ({ context }) => context.tries + 1 }) } },
    });
    const Payment = entity('payment', statechart('payment', failing), { storage: memory() });
    const a = await cluster.start(A, { entities: [Payment] });
    a.send(Payment('7'), { type: 'go' });
    await cluster.advance(3 * MINUTE);
    expect(events.length).toBeGreaterThan(1);
    expect(events.length).toBeLessThan(6);
  });

  it('saves its state only if an event has changed it', async () => {
    const storage = memory();
    const Order = orders({
      ...storage,
      save: (...args) => {
        events.push('saved');
        return storage.save(...args);
      },
    });
    const [a] = await startAll(cluster, [A], { entities: [Order] });
    await send(a!, Order, '7', { type: 'add', item: 'tea' });
    expect(events).toEqual(['saved', 'saved']);
    a!.send(Order('7'), { type: 'unknown' });
    await stateOf(a!, Order, '7');
    expect(events).toHaveLength(2);
    await send(a!, Order, '7', { type: 'notify' });
    expect(events).toHaveLength(3);
  });
});
