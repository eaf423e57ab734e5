/** `beamish tasks` names what a rerun repeats, and prints the outcome of each run of `--all`. */
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { ClusterTasks } from '../../../src/durable/entity/operations/cluster-tasks.ts';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { atom, ExitError, entity, memory, type Node, ReplyError } from '../../../src/index.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { bankOf } from '../compose-cases.ts';
import { keysOf, ledgerShop } from '../ledger-cases.ts';
import { json, nodes, shop as peer, run, setUp } from './run-command.ts';

setUp();

let shop: ReturnType<typeof ledgerShop>;
let host: Node;

beforeEach(async () => {
  shop = ledgerShop();
  host = await nodes.start({ entities: shop.entities, storage: memory() });
  await host.connect(peer.name);
});

const tasks = (action: string, ...args: string[]) => run(['tasks', action, peer.name, ...args]);

/** The rows of the table, without their task. */
const rowsOf = (out: readonly string[]) =>
  out
    .slice(1, -2)
    .map((line) => line.split(/ {2,}/).toSpliced(1, 1).join(' | '))
    .sort();
const rows = (keys: readonly string[], rest: string) => keys.map((key) => `order/${key} | ${rest}`).sort();

it('`rerun` names a charge behind 22 reservations, and with --force says once what it has repeated', async () => {
  await shop.place(host, ['lost'], keysOf('reserve ', 22));
  expect((await tasks('rerun', 'order/lost')).err).toContain('"reserve 21", "charge". If that does no harm');
  expect(shop.charges()).toBe(1);
  expect(await tasks('rerun', 'order/lost', '--force')).toEqual({
    code: 0,
    out: [expect.stringMatching(/has a new run .*, which repeats .*"charge"$/)],
    err: '',
  });
  await expect.poll(() => shop.charges()).toBe(2);
});

it('`rerun --run` names the steps of a later run that has paid', async () => {
  await shop.place(host, ['declined']);
  const [failed] = await json('tasks', peer.name, 'order/declined');
  shop.world.isFixed = true;
  await shop.place(host, ['declined']);
  expect((await tasks('rerun', 'order/declined', `--run=${failed!.run}`)).err).toContain('"charge", "ship"');
  expect(shop.charges()).toBe(1);
});

/** Reruns on a terminal, where the operator presses the key `name` at a question. */
function answer(name: string, ...args: string[]) {
  const listen = (onKey: (key: object) => void) => {
    setImmediate(onKey, { name });
    return () => {};
  };
  return run(['tasks', 'rerun', peer.name, ...args], { terminal: { write() {}, listen } as never });
}

it('`rerun` stops on a terminal if the description fails', async () => {
  const describe = vi.spyOn(ClusterTasks.prototype, 'describeRerun').mockRejectedValue(new Error('too late'));
  onTestFinished(() => describe.mockRestore());
  await shop.place(host, ['declined']);
  expect(await answer('y', 'order/declined')).toMatchObject({
    code: 1,
    err: expect.stringContaining('too late'),
  });
});

it('`rerun` works on a terminal if the host lacks the function that describes it', async () => {
  const lack = new Error('cannot describe', {
    cause: new ExitError(atom('undef'), host.name, 'no such function'),
  });
  const describe = vi.spyOn(ClusterTasks.prototype, 'describeRerun').mockRejectedValue(lack);
  onTestFinished(() => describe.mockRestore());
  await shop.place(host, ['declined', 'lost']);
  expect((await answer('n', 'order/declined')).code).toBe(0);
  expect((await answer('n', 'order/lost', '--force')).err).toMatch(/"charge".*not rerun/s);
});

it('`rerun` asks on a terminal before it cancels an open run', async () => {
  const Cart = entity('cart', { state: {} }, (self) => {
    const body = ({ sleep }, isGood) =>
      isGood ? sleep('wait', 600_000) : Promise.reject(new ReplyError('no'));
    const pay = self.task('pay', body, { keepInput: true, overlap: 'replace' });
    return { pay: (isGood: boolean) => pay.start(isGood) };
  });
  const carts = await nodes.start({ entities: [Cart], storage: memory() });
  await carts.connect(peer.name);
  await carts.client(Cart('1')).pay(false);
  await expect.poll(() => carts.tasks(Cart, { status: 'failed' })).toHaveLength(1);
  const [failed] = await carts.tasks(Cart, { status: 'failed' });
  await carts.client(Cart('1')).pay(true);
  expect((await answer('n', 'cart/1', `--run=${failed!.run}`)).err).toMatch(/cancels it.*not rerun/s);
  expect((await answer('y', 'cart/1', `--run=${failed!.run}`)).code).toBe(0);
});

it('`rerun` asks on a terminal if an earlier run has paid, or if it repeats a step', async () => {
  for (const isFixed of [true, false]) {
    shop.world.isFixed = isFixed;
    await shop.place(host, ['declined']);
  }
  await shop.place(host, ['lost', 'declined-once']);
  expect(await answer('n', 'order/declined')).toMatchObject({
    code: 1,
    err: expect.stringMatching(naming('other runs', '"charge"')),
  });
  expect((await answer('n', 'order/lost', '--force')).err).toMatch(/would repeat .*"charge".*not rerun/s);
  expect(shop.charges()).toBe(2);
  expect(await answer('n', 'order/declined-once')).toMatchObject({ code: 0, err: '' });
  expect((await answer('y', 'order/lost', '--force')).code).toBe(0);
  await expect.poll(() => shop.charges()).toBe(3);
  expect(await answer('n', 'order/declined', '--yes')).toMatchObject({ code: 0, err: '' });
});

it('`rerun --all` lists each of 55 failures, and charges none twice', async () => {
  const [charged, others] = [keysOf('lost', 28), [...keysOf('declined', 26), 'late']];
  await shop.place(host, [...charged, ...others]);
  shop.world.isFixed = true;
  const { code, out, err } = await tasks('rerun', 'order', '--all');
  expect(rowsOf(out)).toEqual([
    ...rows(others, 'finished'),
    ...rows(charged, 'skipped | A rerun would repeat "charge". Check that, and rerun it by itself'),
  ]);
  expect([code, out.at(-1), shop.charges()]).toEqual([1, '55 runs: 28 skipped, 27 finished.', 55]);
  expect(err).toContain('28 of the runs still need attention');
});

it('`rerun --all` says that a new run has failed too', async () => {
  await shop.place(host, ['declined']);
  const { out } = await tasks('rerun', 'order', '--all');
  expect(rowsOf(out)).toEqual(['order/declined | failed | At charge: the card was declined']);
});

it('`--match` tells accents apart, so a saved command covers no further runs', async () => {
  await shop.place(host, ['declined-Zoe', 'declined-Zoë', 'stuck-Zoe', 'stuck-Zoë']);
  const keys = async (...args: string[]) =>
    rowsOf((await tasks(args[0]!, 'order', '--all', '--match', 'zoe', ...args.slice(1))).out).map(
      (row) => row.split(' ')[0],
    );
  expect(await keys('rerun')).toEqual(['order/declined-Zoe']);
  expect(await keys('cancel', '--yes')).toEqual(['order/stuck-Zoe']);
});

it('`cancel --all` names the 3 of 10 runs that fail to undo', async () => {
  await shop.place(host, [...keysOf('stuck', 7), ...keysOf('stuck-down', 2), 'stuck-refused']);
  expect(rowsOf((await tasks('cancel', 'order', '--all', '--yes')).out)).toEqual([
    ...rows(keysOf('stuck-down', 2), 'stuck again | At refund: the bank is down'),
    'order/stuck-refused | failed | At refund: the card has expired',
    ...rows(keysOf('stuck', 7), 'finished | It has ended as cancelled'),
  ]);
});

it('`retry --all` says that 60 runs are stuck again', async () => {
  await shop.place(host, keysOf('stuck', 60));
  const { out } = await tasks('retry', 'order', '--all');
  expect(rowsOf(out)).toEqual(rows(keysOf('stuck', 60), 'stuck again | At ship: the carrier is down'));
  expect([out.at(-1), shop.charges()]).toEqual(['60 runs: 60 stuck again.', 60]);
});

it('`retry --all` tells a send that is stuck again from one that has arrived', async () => {
  const bank = bankOf();
  const tills = await nodes.start({ entities: bank.entities, storage: memory() });
  await tills.connect(peer.name);
  await bank.stick(tills, 'here', ['ada'], { count: 1 });
  await bank.stick(tills, 'gone', ['ben'], { count: 1, removes: true });
  const retry = async () => (await tasks('retry', 'till', '--all')).out.at(-1);
  expect(await retry()).toBe('2 runs: 2 stuck again.');
  bank.world.isOpen = true;
  expect([await retry(), bank.world.got.length]).toEqual(['2 runs: 2 finished.', 2]);
});

it('`retry --all` says that a send from SQL is stuck again', {
  ...needs('PostgreSQL'),
  tags: 'slow',
}, async () => {
  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  const Job = entity('job', { state: {} }, () => ({
    refuse: () => setTimeout(100).then(() => Promise.reject(new ReplyError('no'))),
    ping: () => {},
  }));
  const jobs = await nodes.start({ entities: [Job], storage: postgres(server.url) });
  await jobs.connect(peer.name);
  await jobs.client(Job('0'), { timeout: 60_000 }).ping();
  await server.query(`SELECT beamish.send('job', '1', 'refuse', '[]')`);
  await expect.poll(() => jobs.tasks(Job, { status: 'stuck' })).toHaveLength(1);
  expect((await tasks('retry', 'job', '--all')).out.at(-1)).toBe('1 run: 1 stuck again.');
});

it('`cancel --all` says how many held-back sends it leaves, and its advice stops them', {
  ...needs('PostgreSQL'),
  tags: 'slow',
}, async () => {
  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  const Job = entity('job', { state: {} }, (self) => {
    // A cancellation may come between the commit of a step's start and its function.
    const hang = async ({ signal }) => void (signal.aborted || (await once(signal, 'abort')));
    const work = self.task('work', ({ step }) => step('hang', hang), { perNode: 1 });
    return { add: () => void work.start(), ping: () => {} };
  });
  const jobs = await nodes.start({ entities: [Job], storage: postgres(server.url) });
  await jobs.connect(peer.name);
  await jobs.client(Job('0'), { timeout: 60_000 }).ping();
  await server.query(`SELECT beamish.send('job', n::text, 'add', '[]') FROM generate_series(1, 1500) n`);
  const count = async (where: string) =>
    (await server.query(`SELECT count(*)::int FROM beamish.entity_sends WHERE ${where}`))[0]!.count;
  await expect.poll(() => count('held_back IS NULL')).toBe(0);
  const left = await count('held_back');
  const advice = new RegExp(`does not cover ${left} held-back sends .* delete their rows`);
  await expect.poll(async () => (await tasks('cancel', 'job', '--all')).err).toMatch(advice);
  expect(await tasks('cancel', 'job', '--all', '--yes', '--match', 'job/1\nwork')).toMatchObject({
    code: 1,
    err: expect.stringMatching(advice),
  });

  await server.query('DELETE FROM beamish.entity_sends');
  expect(await tasks('cancel', 'job', '--all', '--yes')).toMatchObject({ code: 0 });
  await expect.poll(() => jobs.tasks(Job)).toEqual([]);
});
