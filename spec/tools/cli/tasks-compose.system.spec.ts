/** `beamish tasks` with history, children, queues and the outbox. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { TaskPage, Timeline } from '../../../src/durable/entity/operations/cluster-tasks.ts';
import { entity, files, limiter, memory, type Node, type Storage } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { Metrics } from '../../../src/tools/admin/metrics.ts';
import { slowExcept } from '../../support/slow.ts';
import { bankOf } from '../compose-cases.ts';
import { HOSTILE, SOON } from '../task-cases.ts';
import { json, nodes, run, setUp, shop } from './run-command.ts';
import { runStates } from './run-states.ts';

setUp();

let bank: ReturnType<typeof bankOf>;
let storage: Storage;
let host: Node;

async function connectedHost(alive: string): Promise<Node> {
  const node = await nodes.named(alive, { entities: bank.entities, storage });
  await node.connect(shop.name);
  return node;
}

beforeEach(async () => {
  bank = bankOf();
  storage = memory();
  host = await connectedHost('host');
});

const tasks = (action: string, ...args: string[]) => run(['tasks', action, shop.name, ...args]);
const list = (...args: string[]) => json<TaskPage>('tasks', shop.name, ...args);
const show = (...args: string[]) => json<Timeline[]>('tasks', 'show', shop.name, ...args);
const cells = (lines: readonly string[]) =>
  lines.map((line) =>
    line
      .replace(/\d{4}-\S+Z/, 'TIME')
      .replace(/[\d.]+ m?s\b/, 'MS')
      .trim()
      .split(/ {2,}/),
  );

async function fail(key: string): Promise<void> {
  await host.client(bank.Till(key)).close('');
  await expect.poll(() => host.client(bank.Till(key)).status(), SOON).toBe('failed');
}

it('`beamish tasks show` prints the ended runs with their steps, the latest first', async () => {
  await fail('1');
  await host.client(bank.Worker('w')).go();
  await host.client(bank.Till('1')).close('w');
  await expect.poll(() => host.client(bank.Till('1')).status(), SOON).toBe('done');
  const { out } = await tasks('show', 'till/1');
  const runs = out.slice(out.indexOf('')).filter((line) => !/^ {2,}(at|code) /.test(line));
  expect(cells(runs).filter(([first]) => first !== '#')).toEqual([
    [''],
    ['ended run of TIME: done after MS'],
    ['1', 'TIME', 'step', 'count', 'done', 'MS', '1'],
    ['2', 'TIME', 'call', 'audit to worker/w', 'done', 'MS'],
    [''],
    ['ended run of TIME: failed after MS: nobody'],
    ['1', 'TIME', 'step', 'count', 'done', 'MS', '1'],
  ]);
  expect(await show('till/1', '--limit', '1')).toMatchObject([
    { steps: [], endedRunCount: 2, endedRuns: [{ stepCount: 2, steps: [{ number: 2, to: 'worker/w' }] }] },
  ]);
});

it('`beamish tasks` says for which child a run waits, and how many runs are queued', async () => {
  await host.client(bank.Till('1')).close(HOSTILE);
  await expect
    .poll(async () => (await list()).tasks, SOON)
    .toMatchObject([
      { status: 'waiting', step: 'audit', to: `worker/${HOSTILE}`, awaits: true },
      { status: 'waiting' },
    ]);
  for (const job of 'ab') await host.client(bank.Worker(HOSTILE)).start(job);
  const { out } = await tasks('list');
  expect(cells(out).slice(1)).toEqual([
    ['till/1', 'close', 'waiting', 'audit', expect.stringMatching(/^"waits for worker\/<img/)],
    [expect.any(String), 'work', 'waiting, 2 queued', 'go'],
  ]);
  expect(out[1]).toContain(', which is waiting at go');
  expect((await show('till/1'))[0]!.steps[1]).toMatchObject({
    status: 'waiting',
    awaits: true,
    child: { task: 'work', status: 'waiting', step: 'go' },
  });
  expect(await show(`worker/${HOSTILE}`)).toMatchObject([{ parent: { address: 'till/1', task: 'close' } }]);
  for (const line of [...out, ...(await tasks('show', 'till/1')).out])
    expect(line).not.toMatch(/[\p{Cc}\p{Cf}]/u);
});

slowExcept(describe, 0).each([
  ['a key', false],
  ['a removed key', true],
])('the stuck sends of %s', (_, removes) => {
  it('are listed without their arguments, shown without their context, dropped and retried', async () => {
    await bank.stick(host, '1', ['ada', 'bob'], { removes, padding: 5_000 });
    expect(
      cells((await tasks('list')).out)
        .slice(1)
        .sort(),
    ).toEqual(
      ['ada', 'bob'].map((key) => [
        'till/1',
        `outbox:account/${key}`,
        'stuck, 1 queued',
        'add',
        '1',
        expect.stringContaining('closed'),
      ]),
    );
    expect(JSON.stringify(await list())).not.toMatch(/note|secret/);
    expect(JSON.stringify(await show('till/1'))).not.toContain('secret');
    expect((await show('till/1'))[0]!.args).toMatch(/^\["note0", "xxx/);
    bank.world.isOpen = true;
    expect((await tasks('cancel', 'till/1', 'outbox:account/ada')).out).toEqual([
      'task outbox:account/ada of till/1 has dropped its first send',
    ]);
    await expect.poll(() => show('till/1'), SOON).toHaveLength(1);
    expect((await tasks('retry', 'till/1')).out).toEqual(['task outbox:account/bob of till/1 was retried']);
    await expect.poll(() => bank.world.got, SOON).toEqual(['ada note1', 'bob note0', 'bob note1']);
    await expect.poll(async () => (await list()).tasks, SOON).toEqual([]);
  });

  it('can be repaired also if the receivers are too many to list', async () => {
    const keys = Array.from({ length: 30 }, (_, at) => `${at}`);
    await bank.stick(host, '1', keys, { removes, count: 1 });
    const rows = (await list()).tasks;
    expect(rows.at(-1)).toMatchObject({
      task: 'outbox:*',
      status: 'stuck',
      error: 'the sends to 10 more receivers are stuck',
    });
    expect((await tasks('cancel', 'till/1', 'outbox:*')).err).toContain('name its receiver');
    expect((await tasks('cancel', 'till/1', 'outbox:account/typo')).err).toMatch(/has no failed send now$/);
    const hidden = keys.find((key) => rows.every(({ task }) => task !== `outbox:account/${key}`))!;
    expect((await tasks('cancel', 'till/1', `outbox:account/${hidden}`)).code).toBe(0);
    bank.world.isOpen = true;
    expect(await json('tasks', 'retry', 'till', '--all')).toMatchObject({
      retried: 1,
      unchanged: 0,
      failed: [],
    });
    const others = keys.filter((key) => key !== hidden).map((key) => `${key} note0`);
    await expect.poll(() => bank.world.got.toSorted(), SOON).toEqual(others.sort());
  });
});

it('the stuck sends of removed keys are on one page each after a move, and --all retries them', {
  tags: 'slow',
}, async () => {
  const keys = [...'abcdefghijklmnopqrst'];
  for (const key of keys) await bank.stick(host, key, [key], { removes: key !== 'a', count: 1 });
  const other = await connectedHost('other');
  await other.connect(host.name);
  const known = () =>
    [host, other].map((node) => node.inspect().entities.hosted.till!.removedKeysWithStuckSends ?? 0);
  await expect.poll(() => known()[1]! > 0 && known()[0]! + known()[1]! === 19, SOON).toBe(true);
  const seen: string[] = [];
  for (let after: string[] | undefined = []; after !== undefined;) {
    const page = await list('--limit', '6', ...after);
    seen.push(...page.tasks.map(({ key }) => key));
    after = page.next === undefined ? undefined : [`--after=${page.next}`];
  }
  expect(seen).toEqual([...keys.slice(1), 'a']);
  bank.world.isOpen = true;
  expect(await json('tasks', 'retry', 'till', '--all')).toMatchObject({
    retried: 20,
    unchanged: 0,
    failed: [],
  });
  await expect.poll(() => bank.world.got, SOON).toHaveLength(20);
});

it('a cancel without TASK drops no send of a key that has a task', async () => {
  await fail('1');
  await bank.stick(host, '1', ['ada']);
  expect((await tasks('cancel', 'till/1')).err).toContain('Name one of them: close, outbox:account/ada');
});

it('a cancel without TASK ignores sends that are under way', async () => {
  await host.stop();
  host = await nodes.named('tills', { entities: [bank.Till, bank.Worker], storage });
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const Slow = entity('account', { state: {} }, () => ({ add: () => released }));
  const accounts = await nodes.named('accounts', { entities: [Slow], storage });
  for (const { name } of [shop, accounts]) await host.connect(name);
  await host.client(bank.Till('1')).send(['ada'], ['note'], 0, false);
  await host.client(bank.Till('1')).close('w');
  expect(await show('till/1')).toMatchObject([{ task: 'close' }, { task: 'outbox:*', status: 'running' }]);
  expect(await json('tasks', 'cancel', 'till/1')).toMatchObject({ task: 'close' });
  release();
});

it('a step says for which limiter it waits, and the metrics count it', async () => {
  const Model = limiter('model', { concurrency: 1 });
  const Job = entity('job', { state: {} }, (self) => {
    const ask = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));
    const work = self.task('work', ({ step }) => step('ask', ask, { limiter: Model('acme') }));
    return { start: () => work.start(), remove: () => self.remove() };
  });
  const node = await nodes.named('jobs', { entities: [Model, Job], storage });
  const metrics = new Metrics(runtimeOf(node));
  nodes.atEnd(() => metrics.stop());
  const numbers = async () =>
    Array.from((await metrics.text()).matchAll(/^beamish_limiter_.*\} (.*)/gm), ([, value]) => Number(value));
  await node.connect(shop.name);
  for (const key of 'abc') await node.client(Job(key)).start();
  const waiting = { status: 'waiting', limiter: 'model/acme' };
  await expect
    .poll(async () => (await list('job')).tasks, SOON)
    .toMatchObject([{ status: 'running' }, waiting, waiting]);
  expect((await tasks('show', 'job/b')).out.join()).toContain('waits for the limiter model/acme');
  await expect.poll(async () => (await numbers()).map(Math.sign), SOON).toEqual([1, 1, 1]);
  await expect.poll(async () => (await numbers())[1], SOON).toBe(2);
  for (const key of 'cba') await node.client(Job(key)).remove();
  await expect.poll(numbers, SOON).toEqual([0, 0, 0]);
});

it('a copy of parents without their children says so', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-parents-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { entities, Till } = bankOf();
  const node = await nodes.start({ entities, storage: files(join(folder, 'from')) });
  await node.client(Till('1')).close('ada');
  await expect.poll(() => node.client(Till('1')).status(), SOON).toBe('waiting');
  await node.stop();
  const copy = (to: string, ...names: string[]) =>
    runStates('copy', `files:${folder}/from`, `files:${folder}/${to}`, ...names);
  expect((await copy('some', 'till')).err).toContain('copied runs wait for worker');
  expect((await copy('all')).err).toBe('');
});
