import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { idOf } from '../../../src/durable/entity/key/deaths/work.ts';
import { pack } from '../../../src/durable/storage/formats/envelope.ts';
import { entity, limiter, memory, type Node } from '../../../src/index.ts';
import { launchBrowser, openPage, paleTexts } from '../../support/browser.ts';
import { apiUrl, httpRequest } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { bankOf } from '../compose-cases.ts';
import { nodeWithTrips } from '../scope-cases.ts';
import { HOSTILE, SOON, shopOf } from '../task-cases.ts';
import { change, changesIn, nodes, setUp } from './changes-nodes.ts';
import { parseOpenMetrics } from './open-metrics.ts';

setUp();

let cases: ReturnType<typeof shopOf>;
beforeEach(() => {
  cases = shopOf();
});

const host = (write: boolean, storage = memory()) => ({
  admin: { write },
  entities: cases.entities,
  storage,
});
const statusOf = (node: Node, key: string) => node.client(cases.Order(key)).status();
const ID = { entity: 'order', key: 'a', task: 'fulfil' };

async function metricsOf(node: Node): Promise<(name: string) => Record<string, number>> {
  const families = parseOpenMetrics((await httpRequest(new URL('/metrics', node.adminUrl))).text);
  return (name) =>
    Object.fromEntries(
      families
        .get(`beamish_entity_${name}`)!
        .samples.filter(({ labels }) => labels.entity !== 'report')
        .map(({ labels, value }) => [Object.values(labels).join(' '), value]),
    );
}

it('/metrics counts tasks by status, and the ends of runs and attempts', async () => {
  const node = await nodes.start(host(false));
  await cases.place(node, { a: 'stuck', b: 'waiting', c: 'backoff', d: 'running', e: 'done' });
  const metrics = await metricsOf(node);
  expect(metrics('tasks')).toEqual({ 'order running': 1, 'order waiting': 2, 'order stuck': 1 });
  expect(metrics('task_events')).toEqual({
    'order started': 5,
    'order done': 1,
    'order failed': 0,
    'order stuck': 1,
  });
  expect(metrics('steps')).toEqual({ 'order done': 5, 'order failed': 3 });
});

it.each([
  ['fails', () => Promise.reject(new Error('disk on fire'))],
  ['hangs', () => new Promise<never>(() => {})],
])('/metrics answers without the numbers of tasks while the storage %s', async (_, keys) => {
  const { open, save, remove, due } = memory();
  const node = await nodes.start(host(false, { open, save, remove, due, keys }));
  await cases.place(node, { a: 'stuck' });
  const metrics = await metricsOf(node);
  expect(metrics('tasks')).toEqual({});
  expect(metrics('task_events')).toMatchObject({ 'order stuck': 1 });
});

it('the dashboard changes tasks only with the option write, its token and its origin', async () => {
  const actions = [
    'retry-task',
    'repeat-task',
    'confirm-task',
    'cancel-task',
    'retry-tasks',
    'describe-rerun',
    'rerun-task',
    'rerun-tasks',
    'cancel-tasks',
    'pause-limiter',
  ];
  const wish = { ...ID, force: true };
  const [reader, writer] = [await nodes.start(host(false)), await nodes.start(host(true))];
  for (const node of [reader, writer]) await cases.place(node, { a: 'stuck' });
  cases.world.isBankUp = true;
  for (const action of actions) {
    expect(await change(reader, action, wish)).toMatchObject({ status: 403 });
    for (const headers of [{ 'x-beamish-token': 'wrong' }, { origin: 'https://example.com' }])
      expect(await change(writer, action, wish, headers as never)).toMatchObject({ status: 403 });
    expect(await httpRequest(apiUrl(writer, action, ID))).toMatchObject({ status: 405 });
    expect(await change(writer, action, { ...wish, entity: 1 })).toMatchObject({ status: 400 });
  }
  expect(await change(writer, 'cancel-task', ID)).toMatchObject({ status: 400 });
  for (const path of [
    'tasks',
    'failures',
    'limiters',
    'key-tasks?key=order/a',
    'key?key=order/a',
    'entries',
    'indexed-keys',
  ])
    expect(await httpRequest(new URL(`api/${path}`, writer.adminUrl))).toMatchObject({ status: 403 });
  for (const node of [reader, writer]) expect(await statusOf(node, 'a')).toBe('stuck');

  expect(await change(writer, 'retry-tasks', wish)).toMatchObject({ status: 200, retried: 1 });
  expect(await change(writer, 'cancel-task', wish)).toMatchObject({ status: 200 });
  expect(await change(writer, 'cancel-task', wish)).toMatchObject({
    error: expect.stringContaining('ended already'),
  });
  expect(changesIn(nodes.log).slice(0, 2)).toEqual([
    'the dashboard retries all stuck tasks of "order"',
    'the dashboard ends the task "fulfil" of "order/a"',
  ]);
  expect(JSON.stringify(nodes.log)).not.toContain('secret');
});

async function stuckAtCommittedCall() {
  const Account = entity('account', { state: { count: 0 } }, (self) => ({
    async add() {
      self.state.count += 1;
      await self.save();
      if (self.state.count === 1) throw new Error('a bug');
    },
    count: () => self.state.count,
  }));
  const Order = entity('order', { state: {} }, (self) => {
    const fulfil = self.task('fulfil', ({ call }) => call('pay', Account('ada'), { backoff: 1 }).add());
    return { place: () => fulfil.start(), status: () => fulfil.status };
  });
  const node = await nodes.start({ admin: { write: true }, entities: [Account, Order], storage: memory() });
  await node.client(Order('a')).place();
  await expect.poll(() => node.client(Order('a')).status(), SOON).toBe('stuck');
  const look = () => Promise.all([node.client(Order('a')).status(), node.client(Account('ada')).count()]);
  return { node, look };
}

it.each([
  ['Mark as committed', 1],
  ['Force a retry', 2],
])(
  '"%s" gets a run past a call that has committed',
  { ...needs('Chromium'), tags: 'slow' },
  async (name, count) => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const { node, look } = await stuckAtCommittedCall();
    const { page, errors } = await openPage(browser, nodes, node.adminUrl!, 1200);
    await page.getByRole('link', { name: 'Show the tasks' }).click();
    await page.getByRole('link', { name: 'order/a' }).click();
    await page.getByRole('button', { name }).click();
    await page.getByRole('button', { name: /^Yes/ }).click();
    await expect.poll(look, SOON).toEqual(['done', count]);
    expect(errors).toEqual([]);
  },
);

it('the dashboard learns that a retry has not repeated a call that has committed', async () => {
  const { node } = await stuckAtCommittedCall();
  const error = expect.stringMatching(/was not retried.*--committed.*--force/);
  expect(await change(node, 'retry-task', ID)).toMatchObject({ error });
  expect(await change(node, 'retry-tasks', ID)).toMatchObject({ retried: 0, failed: [{ error }] });
});

it('a browser that uses serve() can neither retry nor cancel a task', async () => {
  const node = await nodes.start(host(true));
  await cases.place(node, { a: 'stuck' });
  cases.world.isBankUp = true;
  const server = createServer();
  // Even a list that names them does not reach the commands of a task.
  const methods = ['status', 'commandTask', 'retry', 'cancel', 'end', 'fulfil'];
  serve(node, server, {
    actors: { order: { actor: cases.Order, methods } },
    authorize: () => true,
    allow: () => true,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  type Any = Record<string, (key: string) => Record<string, (...args: unknown[]) => Promise<unknown>>>;
  const live = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, { WebSocket });
  nodes.atEnd(() => [live.close(), server.close()]);
  const { order, beamish } = live as unknown as Any;
  for (const method of ['commandTask', 'retry', 'cancel', 'end', 'fulfil'])
    await expect(order!('a')[method]!('fulfil', 'end')).rejects.toThrow('no such method');
  await expect(beamish!('a').commandTask!('order', 'a', 'fulfil', 'end')).rejects.toThrow();
  expect(await order!('a').status!()).toBe('stuck');
});

it(
  'the page leads from the problem to the timeline of a stuck task, and retries it',
  needs('Chromium'),
  async () => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const node = await nodes.start(host(true));
    cases.world.error = HOSTILE;
    await cases.place(node, { [HOSTILE]: 'stuck' }, 150);
    await cases.place(
      node,
      Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`${10 + i}`, 'waiting'])),
    );
    const { page, errors } = await openPage(browser, nodes, node.adminUrl!, 390);
    await page.getByText('A task of order is stuck').waitFor();
    await page.getByRole('link', { name: 'Show the tasks' }).click();
    await page.getByRole('link', { name: 'order/<img src=x' }).waitFor();
    expect(await page.getByRole('link', { name: 'order/10' }).count()).toBe(0);
    await page.getByRole('link', { name: 'Tasks', exact: true }).click();
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByRole('link', { name: 'order/59' }).waitFor();
    await page.getByRole('button', { name: 'Previous' }).click();
    const stuck = page.getByRole('link', { name: 'order/<img src=x' });
    await stuck.waitFor();
    expect(await page.content()).not.toContain('secret');
    await stuck.click();
    await page.getByText('100 of 152 steps').waitFor();
    await page.getByText(/^at charge .*task-cases/).waitFor();
    await page.getByRole('button', { name: 'Show earlier steps' }).click();
    await page.getByText('secret-result').waitFor();
    expect(await page.locator('img').count()).toBe(0);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390);
    expect(await paleTexts(page)).toEqual([]);
    cases.world.isBankUp = true;
    await page.getByRole('button', { name: 'Retry', exact: true }).click();
    expect(await statusOf(node, HOSTILE)).toBe('stuck');
    await page.getByRole('button', { name: 'Yes, retry' }).click();
    await page.getByText('The task was retried').waitFor();
    await expect.poll(() => statusOf(node, HOSTILE), SOON).toBe('waiting');
    expect(errors).toEqual([]);
  },
);

// Chromium needs many seconds to break a word of 100,000 letters into lines.
it('the timeline shows only the beginning of long names', needs('Chromium'), async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const long = 'T'.repeat(3_000);
  const Job = entity('job', { state: {} }, (self) => {
    const task = self.task(long, ({ until }) => until(long, () => false));
    return { start: () => task.start() };
  });
  const node = await nodes.start({ admin: {}, entities: [Job], storage: memory() });
  await node.client(Job(long)).start();
  const { page } = await openPage(browser, nodes, node.adminUrl!, 1_280);
  await page.getByText('Tasks', { exact: true }).first().click();
  await page.getByRole('link', { name: 'job/T' }).click();
  await page.getByRole('list', { name: 'Steps' }).getByText('until').waitFor();
  const words = (await page.getByRole('dialog').innerText()).match(/T{100,}/g)!;
  expect(words.map(({ length }) => length <= 1_000)).toEqual([true, true, true]);
});

it('a step shows only the beginning of the long key of its limiter', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const Model = limiter('model', { rate: { count: 1, per: 3_600_000 } });
  const Job = entity('job', { state: {} }, (self) => {
    const task = self.task('ask', async ({ step }) => {
      for (const name of ['one', 'two']) await step(name, () => {}, { limiter: Model('T'.repeat(3_000)) });
    });
    return { start: () => task.start() };
  });
  const node = await nodes.start({ admin: {}, entities: [Job, Model], storage: memory() });
  await node.client(Job('1')).start();
  const { page } = await openPage(browser, nodes, `${node.adminUrl}#tasks?key=job/1`);
  await page
    .locator('.timeline li')
    .filter({ hasText: /two.*waits for the limiter/ })
    .waitFor();
  await page.locator('.tasks td.wider', { hasText: 'waits for the limiter' }).waitFor();
  expect(await page.locator('body').innerText()).not.toMatch(/T{1001}/);
});

it('the page and /metrics show a stuck alarm as a task, and the page retries it', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const rung: string[] = [];
  const Mail = entity('mail', (self) => {
    self.onAlarm((name) => void rung.push(name));
    return { ping: () => {} };
  });
  const storage = memory();
  const deaths = [[idOf({ alarm: HOSTILE }), Array(5).fill('gone@host 1')]] as const;
  const stored = pack({ state: undefined, version: 1, alarms: { [HOSTILE]: 1 }, deaths });
  const open = async (key: string) => ({ ...(await storage.open(key)), state: stored });
  const node = await nodes.start({
    admin: { write: true },
    entities: [Mail],
    storage: { ...storage, open },
  });
  await node.client(Mail('7')).ping();
  expect((await metricsOf(node))('tasks')).toMatchObject({ 'mail stuck': 1 });
  const { page, errors } = await openPage(browser, nodes, node.adminUrl!, 1200);
  await page.getByText('A task of mail is stuck').waitFor();
  await page.getByRole('link', { name: 'Show the tasks' }).click();
  await page.getByRole('link', { name: 'mail/7' }).click();
  await page.getByRole('button', { name: 'Skip the alarm' }).waitFor();
  expect(await page.getByRole('dialog').innerText()).not.toContain('0 steps');
  expect(rung).toEqual([]);
  await page.getByRole('button', { name: 'Retry', exact: true }).click();
  await page.getByRole('button', { name: /^Yes/ }).click();
  await expect.poll(() => rung, SOON).toEqual([HOSTILE]);
  expect(errors).toEqual([]);
});

it('the page leads from a parent to its child, shows ended runs, and drops a send of a removed key', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const { entities, Till, Worker, stick, world } = bankOf();
  const node = await nodes.start({ admin: { write: true }, entities, storage: memory() });
  await stick(node, 'gone', [HOSTILE], { removes: true });
  await stick(node, 'here', ['ada']);
  expect((await metricsOf(node))('tasks')).toMatchObject({ 'till stuck': 2 });
  await node.client(Till('1')).close('');
  await expect.poll(() => node.client(Till('1')).status(), SOON).toBe('failed');
  await node.client(Till('1')).close(HOSTILE);
  const { page, errors } = await openPage(browser, nodes, node.adminUrl!, 1_280);
  const panel = page.getByRole('dialog');
  await page.getByText('2 tasks of till are stuck').waitFor();
  await node.client(Worker(HOSTILE)).start('next');
  await page.getByRole('link', { name: 'Tasks', exact: true }).click();
  await page.getByRole('cell', { name: 'waits for worker/<img' }).waitFor();
  await page.getByRole('cell', { name: 'waits for worker/<img' }).getByRole('link').click();
  await panel.getByText('waiting, 1 queued').waitFor();
  await panel.getByRole('link', { name: 'till/1' }).click();
  await panel.getByText('failed after').click();
  await panel.locator('details details').getByText('1 failed attempt').waitFor();
  expect(await paleTexts(page)).toEqual([]);
  await panel.getByRole('link', { name: 'worker/<img' }).click();
  await panel.getByRole('heading', { name: 'Task work', exact: true }).waitFor();
  await panel.getByRole('button', { name: 'Close', exact: true }).click();
  await page.getByRole('link', { name: 'till/gone' }).click();
  await panel.getByText('note0').first().waitFor();
  expect(await page.content()).not.toContain('secret');
  expect([await page.locator('img').count(), errors]).toEqual([0, []]);
  world.isOpen = true;
  await panel.getByRole('button', { name: 'Drop the send' }).click();
  await panel.getByRole('button', { name: 'Yes, drop' }).click();
  await panel.getByText('has dropped its first send').waitFor();
  await expect.poll(() => world.got, SOON).toEqual([`${HOSTILE} note1`]);
  await panel.getByText('Became stuck').waitFor({ state: 'detached' });
  await panel.getByRole('button', { name: 'Close', exact: true }).click();
  await node.client(Worker(HOSTILE)).go();
  await page.getByLabel('Runs of a key').fill('till/1');
  await page.keyboard.press('Enter');
  await panel.getByText('2 ended runs').waitFor();
});

it('a confirmation that comes after the end of its run leaves the next run alone', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const Job = entity('job', { state: { turn: 0 } }, (self) => {
    const work = self.task(
      'work',
      ({ until }, turn: number) => until(`turn ${turn}`, (state) => state.turn > turn),
      { overlap: 'queue' },
    );
    return {
      start: (turn: number) => work.start(turn),
      next: () => (self.state.turn += 1),
      status: () => work.status,
    };
  });
  const node = await nodes.start({ admin: { write: true }, entities: [Job], storage: memory() });
  const job = node.client(Job('1'));
  for (const turn of [0, 1, 2]) await job.start(turn);
  const { page } = await openPage(browser, nodes, node.adminUrl!, 1_280);
  const panel = page.getByRole('dialog');
  await page.getByText('Tasks', { exact: true }).first().click();
  await page.getByRole('link', { name: 'job/1' }).click();
  for (const name of ['Cancel the task', 'Force it to end']) {
    await panel.getByRole('button', { name }).click();
    await panel
      .getByText(`turn ${await job.next()}`)
      .first()
      .waitFor();
    await panel.getByRole('button', { name: /^Yes/ }).click();
    await panel.getByText('was not changed').waitFor();
  }
  await job.next();
  await expect.poll(() => job.status(), SOON).toBe('done');
});

it('a drop that comes twice does not drop the next send', async () => {
  const { entities, stick } = bankOf();
  const node = await nodes.start({ admin: { write: true }, entities, storage: memory() });
  await stick(node, 'here', ['ada']);
  const stuckSend = async () => {
    const { text } = await httpRequest(apiUrl(node, 'key-tasks', { key: 'till/here', limit: '0' }));
    return JSON.parse(text).tasks.find(({ status }: { status: string }) => status === 'stuck');
  };
  const { entity, key, task, run } = await stuckSend();
  const drop = () => change(node, 'cancel-task', { entity, key, task, run, force: false });
  expect(await drop()).toMatchObject({ status: 200 });
  await expect.poll(stuckSend, SOON).toMatchObject({ args: expect.stringContaining('note1') });
  expect(await drop()).toMatchObject({ error: expect.stringContaining('was not changed') });
  expect(await stuckSend()).toMatchObject({ args: expect.stringContaining('note1') });
  expect(changesIn(nodes.log).filter((line) => line.includes('has not changed'))).toHaveLength(1);
});

it('the answer to a forced end tells its run from the next one', async () => {
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', ({ until }) => until('never', () => false), { overlap: 'queue' });
    return { start: () => [work.start(), work.start()] };
  });
  const node = await nodes.start({ admin: { write: true }, entities: [Job], storage: memory() });
  await node.client(Job('1')).start();
  const end = () => change(node, 'cancel-task', { entity: 'job', key: '1', task: 'work', force: true });
  expect(await end()).toMatchObject({ outcome: expect.stringContaining('Its next run has begun') });
  expect(await end()).toMatchObject({ outcome: 'The task was cancelled. Its status is failed.' });
});

it('the page shows the scopes around a step, and their timeouts', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const node = await nodeWithTrips(nodes, { admin: {} });
  const { page, errors } = await openPage(browser, nodes, node.adminUrl!);
  await page.getByText('Tasks', { exact: true }).first().click();
  await page.getByRole('row', { name: /rest in trip > book .*scope timeout in 12 h/ }).waitFor();
  await page.getByRole('link', { name: 'trip/shielded' }).click();
  const steps = page.getByRole('list', { name: 'Steps' });
  for (const text of ['in undo', 'open, shielded', 'open, timeout in 12 h'])
    await steps.getByText(text).waitFor();
  expect([await paleTexts(page), errors]).toEqual([[], []]);
});
