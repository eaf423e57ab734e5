/** Each run counts in exactly one state, in the page, the metrics and the list, with each storage backend. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { entity, files, limiter, memory, ReplyError, type Storage, sqlite } from '../../../src/index.ts';
import { launchBrowser, openPage } from '../../support/browser.ts';
import { follow, httpRequest } from '../../support/dashboard.ts';
import { needs } from '../../support/needs.ts';
import { PostgresServer } from '../../support/postgres.ts';
import { nodes, setUp } from './changes-nodes.ts';

setUp();

const HOUR = 3_600_000;
const SOON = { timeout: 60_000 };
const hang = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve(0)));
const fail = () => Promise.reject(new Error('down'));

function path(): string {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-counts-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return join(folder, 'data');
}

async function database(): Promise<PostgresServer> {
  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  return server;
}

async function countsEachRunOnce(storage: Storage) {
  const gate = Promise.withResolvers<void>();
  const Quota = limiter('quota', { concurrency: 1 });
  const Peer = entity('peer', { state: {} }, (self) => {
    const work = self.task('work', ({ until }) => until('go', () => false));
    return {
      work: () => work.run(),
      slow: () => gate.promise,
      broken: fail,
      refuse: () => Promise.reject(new ReplyError('no')),
    };
  });
  const Job = entity('job', { state: {} }, (self, key) => {
    const tasks = {
      paused: self.task('paused', ({ step }) => step('work', hang, { limiter: Quota('paused') })),
      permit: self.task('permit', ({ step }) => step('work', hang, { limiter: Quota('busy') })),
      slot: self.task('slot', ({ step }) => step('work', hang), { perNode: 1 }),
      retry: self.task('retry', ({ step }) => step('work', fail, { backoff: HOUR, maxBackoff: HOUR })),
      child: self.task('child', ({ call }) => call('work', Peer(key)).work()),
      stuck: self.task('stuck', fail),
    };
    return {
      start(task: string, method?: string) {
        if (method) self.outbox(Peer(`${method} ${key}`))[method]();
        tasks[task]?.start();
      },
    };
  });
  const node = await nodes.start({ admin: {}, entities: [Quota, Peer, Job], storage });
  nodes.atEnd(() => gate.resolve());
  await node.client(Quota('paused')).pause();
  // Each of these runs has a send under way beside it.
  for (const task of ['paused', 'permit', 'slot', 'retry', 'child', 'stuck'])
    await Promise.all([1, 2].map((n) => node.client(Job(`${task} ${n}`)).start(task, 'slow')));
  for (const method of ['slow', 'broken', 'refuse']) await node.client(Job(method)).start('', method);

  const metrics = async () =>
    (await httpRequest(new URL('metrics', node.adminUrl))).text
      .split('\n')
      .filter((line) => /^beamish_entity_(tasks|waiting_messages)\{entity="job"/.test(line))
      .map((line) => line.replace(/.*="(\w+)"\}/, '$1'));
  await expect
    .poll(metrics, SOON)
    .toEqual(['running 2', 'waiting 8', 'stuck 3', 'failing 1', 'held_back 0', 'receipts 0']);
  const { tasks } = await follow(node, ({ tasks }) => tasks?.[0]?.waiting === 8 && tasks[1]?.waiting === 2);
  expect(tasks).toEqual([
    { entity: 'job', running: 2, waiting: 8, stuck: 3, failingSends: 1 },
    { entity: 'peer', running: 0, waiting: 2, stuck: 0 },
  ]);
  const listed = async (status) => {
    const byKind = Object.groupBy(await node.tasks(Job, { status }), ({ kind }) => kind);
    return Object.fromEntries(Object.entries(byKind).map(([kind, rows]) => [kind, rows.length]));
  };
  // The key with the failing send has other sends too, but only during a retry.
  await expect.poll(() => listed('running'), SOON).toMatchObject({ run: 2, 'other sends': 13 });
  expect(await listed('stuck')).toEqual({ run: 2, sends: 1 });
  await expect
    .poll(() => listed(['running', 'waiting']), SOON)
    .toEqual({ run: 10, sends: 1, 'other sends': 13 });
  gate.resolve();
}

it('each run counts in one state with memory()', { tags: 'slow' }, () => countsEachRunOnce(memory()));
it('each run counts in one state with sqlite()', { tags: 'slow' }, () => countsEachRunOnce(sqlite(path())));
it('each run counts in one state with files()', { tags: 'slow' }, () => countsEachRunOnce(files(path())));
it('each run counts in one state with postgres()', { ...needs('PostgreSQL'), tags: 'slow' }, async () =>
  countsEachRunOnce(postgres((await database()).url)),
);

it('the page counts held-back and failing sends from SQL apart from the runs', {
  ...needs('Chromium', 'PostgreSQL'),
  tags: 'slow',
}, async () => {
  const server = await database();
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', ({ step }) => step('work', hang), { perNode: 5 });
    return { add: () => work.start(), broken: fail, ping() {} };
  });
  const node = await nodes.start({ admin: {}, entities: [Job], storage: postgres(server.url) });
  await node.client(Job('0')).ping();
  await server.query(`SELECT beamish.send('job', 'broken', 'broken')`);
  await server.query(`SELECT beamish.send('job', n::text, 'add') FROM generate_series(1, 1300) n`);
  const left = (where: string) => server.query(`SELECT FROM beamish.entity_sends WHERE ${where}`);
  await expect.poll(() => left(`method = 'add' AND NOT coalesce(held_back, false)`), SOON).toEqual([]);
  const { length: held } = await left('held_back');
  expect(held).toBeGreaterThan(0);
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const { page, errors } = await openPage(browser, nodes, `${node.adminUrl}#tasks`);
  const cells = page.getByRole('table', { name: 'Numbers of tasks' }).getByRole('cell');
  await expect
    .poll(() => cells.allTextContents(), SOON)
    .toEqual([
      `job1 failing send, ${held} sends from SQL held back`,
      '0',
      '5',
      (1_295 - held).toLocaleString('en'),
    ]);
  expect(errors).toEqual([]);
});
