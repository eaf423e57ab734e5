/** Which node a command uses without the argument NODE. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { entity, memory, type Node } from '../../../src/index.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';
import { nodes, run, setUp, shop } from './run-command.ts';

setUp();

/** Resolves when a command has connected to the node. */
const reached = (node: Node): Promise<unknown> => new Promise((resolve) => node.on('nodeup', resolve));

const Order = entity('order', { state: {} }, (self) => {
  const fulfil = self.task('fulfil', ({ sleep }) => sleep('wait', 3_600_000));
  return { place: () => fulfil.start(), status: () => fulfil.status };
});

it('a command names the clusters of this machine, and changes none of them', async () => {
  const production = await nodes.named('production', { entities: [Order], storage: memory() });
  await production.connect(shop.name);
  const drill = await nodes.named('drill', { entities: [Order], storage: memory() });
  const orders = [production, drill].map((node) => node.client(Order('1')));
  for (const order of orders) await order.place();

  const { code, err } = await run(['tasks', 'cancel', 'order/1', '--timeout', '2000']);
  expect(err).toContain(`[${drill.name}] and [${production.name}, ${shop.name}]`);
  expect(err).toContain('NODE');
  expect(code).toBe(2);
  for (const order of orders) expect(await order.status()).toBe('waiting');
});

it('a command that only reads uses one of several clusters, and says which', async () => {
  const drill = await nodes.named('drill');
  const { code, out, err } = await run(['nodes', '--json']);
  expect(err).toMatch(/^Using \S+, although /);
  expect(err).toContain(`[${drill.name}] and [${shop.name}]`);
  expect([code, JSON.parse(out)]).toEqual([0, []]);
});

it('a change waits for a new node to join the cluster', async () => {
  const newcomer = await nodes.named('newcomer', { entities: [Order], storage: memory() });
  await newcomer.client(Order('1')).place();
  const isAsked = reached(newcomer);
  const cancelled = run(['tasks', 'cancel', 'order/1']);
  await isAsked;
  await newcomer.connect(shop.name);
  expect((await cancelled).code).toBe(0);
});

it('a change goes on when a node that has answered stops', async () => {
  const leaving = await nodes.named('leaving');
  const production = await nodes.named('production', { entities: [Order], storage: memory() });
  await production.connect(shop.name);
  await production.client(Order('1')).place();
  const summary = Inspector.prototype.summary;
  const spy = vi.spyOn(Inspector.prototype, 'summary').mockImplementation(async function (
    this: Inspector,
    peer,
  ) {
    const answer = await summary.call(this, peer);
    if (peer === leaving.name) await leaving.stop();
    return answer;
  });
  onTestFinished(() => spy.mockRestore());
  expect(await run(['tasks', 'cancel', 'order/1', '--timeout', '3000'])).toMatchObject({ code: 0 });
});

/** Registers a port that accepts connections and never answers, like that of a frozen node. */
async function registerSilent(name: string): Promise<Server> {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const alive2 = [120, port >> 8, port & 255, 77, 0, 0, 6, 0, 6, 0, name.length, ...Buffer.from(name), 0, 0];
  const registration = connect(nodes.epmdPort, '127.0.0.1').on('error', () => {});
  registration.write(Buffer.from([0, alive2.length, ...alive2]));
  await once(registration, 'data');
  onTestFinished(() => {
    registration.destroy();
    server.close();
  });
  return server;
}

it('a frozen node prevents a change, but a stale registration does not', async () => {
  const production = await nodes.named('production', { entities: [Order], storage: memory() });
  await production.connect(shop.name);
  await production.client(Order('1')).place();
  const frozen = await registerSilent('drill');
  const cancel = ['tasks', 'cancel', 'order/1', '--timeout', '2000'];
  const [change, read] = await Promise.all([run(cancel), run(['names'])]);
  expect(change).toMatchObject({ code: 2, err: expect.stringContaining('[drill@127.0.0.1] and [') });
  expect(read).toMatchObject({ code: 0, err: '' });
  frozen.close();
  expect(await run(cancel)).toMatchObject({ code: 0 });
});

it('a frozen node prevents a change with TLS too, but a node without TLS does not', {
  tags: 'slow',
}, async () => {
  const production = await nodes.named('production', { entities: [Order], storage: memory(), tls: 'cookie' });
  await production.client(Order('1')).place();
  const frozen = await registerSilent('drill');
  const cancel = ['tasks', 'cancel', 'order/1', '--tls', 'cookie', '--timeout', '2000'];
  expect(await run(cancel)).toMatchObject({
    code: 2,
    err: expect.stringContaining(`[drill@127.0.0.1] and [${production.name}]`),
  });
  frozen.close();
  expect(await run(cancel)).toMatchObject({ code: 0 });
});

it('a hidden node belongs to the cluster that it is connected to', async () => {
  await (await nodes.named('hidden', { hidden: true })).connect(shop.name);
  expect(await run(['names'])).toMatchObject({ code: 0, err: '' });
});

it('a command that is connected to two clusters does not make them one', async () => {
  const drill = await nodes.named('drill');
  const command = await nodes.named('command', { hidden: true, listen: false });
  for (const { name } of [shop, drill]) await command.connect(name);
  expect((await run(['names'])).err).toContain(`[${drill.name}] and [${shop.name}]`);
});

it('a node with a short name counts only if it accepts the cookie', async () => {
  await nodes.start({ name: 'stranger@localhost', cookie: 'another' });
  expect(await run(['names'])).toMatchObject({ code: 0, err: '' });
  await nodes.start({ name: 'drill@localhost' });
  expect((await run(['names'])).err).toContain(`[drill@localhost] and [${shop.name}]`);
});

it('a command works while a node drains', async () => {
  let finish = (): void => {};
  let begin = (): void => {};
  const begun = new Promise<void>((resolve) => (begin = resolve));
  const Slow = entity('slow', { state: {} }, () => ({
    work: () => {
      begin();
      return new Promise<void>((resolve) => (finish = resolve));
    },
  }));
  const leaving = await nodes.named('leaving', { entities: [Slow], storage: memory() });
  await leaving.connect(shop.name);
  const work = leaving.client(Slow('1'), { timeout: 60_000 }).work();
  await begun;
  const stopped = leaving.stop({ drain: 60_000 });
  const { code, err } = await run(['names']);
  finish();
  await Promise.all([work, stopped]);
  expect({ code, err }).toEqual({ code: 0, err: '' });
});

it('the error about another cookie says that commands do not read .env', async () => {
  expect((await run(['names', '--cookie', 'another'])).err).toContain('Commands do not read .env');
});
