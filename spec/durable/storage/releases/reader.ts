/**
 * Opens a recording with today's source. All must be whole, and each piece of open work must end once.
 *
 * The node's wall clock begins an hour after that of the writer, and jumps to the next day near the end.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExpectStatic, TestContext } from 'vitest';
import * as beamish from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import type { Any } from '../../entity/state/lab.ts';
import { hostAt, receiptsOf, sweep } from '../sweep-cases.ts';
import {
  alarmNames,
  appOf,
  argumentLists,
  bareValues,
  DAY_MS,
  HOUR_MS,
  KEYS,
  LARGE,
  LONG,
  MINUTE_MS,
  numbers,
  richValue,
} from './app.ts';
import { type Backend, RECORDED_MS, type Release, unpack } from './recordings.ts';

const SOON = { timeout: 60_000, interval: 100 };
const RICH = richValue(beamish);

type Effect = readonly [what: string, idempotencyKey?: string];

class Reader {
  readonly release: Release;
  readonly expect: ExpectStatic;
  readonly app: Record<string, Any>;
  /** The effects of the writer, and those since the start of this node. */
  readonly recorded: Effect[];
  readonly effects: Effect[] = [];
  /** The effects that the checks have asked for. In the end, there must be no others. */
  readonly expected: string[] = [];
  nodes!: Nodes;
  node!: beamish.Node;
  #aheadMs = 0;

  constructor(release: Release, folder: string, storage: beamish.Storage, expect: ExpectStatic) {
    this.release = release;
    this.expect = expect;
    const lines = readFileSync(join(folder, 'attempts.jsonl'), 'utf8').trim().split('\n');
    this.recorded = lines.map((line) => JSON.parse(line));
    const effect = (...one: Effect) => void this.effects.push(one);
    this.app = appOf(beamish, { format: release.format, storage, isRecording: false, effect });
  }

  async start(nodes: Nodes, storage: beamish.Storage): Promise<void> {
    const { env } = nodes.options();
    const clock = new Proxy(env!.clock!, {
      get: (real: Any, name) =>
        name === 'wallMs' ? () => real.wallMs() + this.#aheadMs : real[name]?.bind?.(real),
    });
    this.setClock(HOUR_MS);
    this.nodes = nodes;
    this.node = await nodes.start({ entities: Object.values(this.app), storage, env: { ...env, clock } });
  }

  setClock(afterRecordingMs: number): void {
    this.#aheadMs = RECORDED_MS + afterRecordingMs - Date.now();
  }

  readonly at = (address: Any, options = {}): Any =>
    this.node.client(address, { timeout: 60_000, ...options });

  readonly gives = (get: () => unknown, value: unknown) => this.expect.poll(get, SOON).toEqual(value);

  /** Waits for these effects, without a call that would start their keys. */
  readonly happen = async (...all: string[]): Promise<void> => {
    this.expected.push(...all);
    await this.gives(() => all.filter((what) => !this.effects.some(([one]) => one === what)), []);
  };

  expectNoOtherEffects(): void {
    this.expect(this.effects.map(([what]) => what).sort()).toEqual(this.expected.toSorted());
  }
}

async function checkValues({ app, at, expect, node, release }: Reader) {
  const { Value, Versioned, Single } = app;
  const bare = bareValues(beamish, release.format);
  expect((await node.entityKeys(Value)).sort()).toEqual([...KEYS, ...Object.keys(bare)].sort());
  for (const key of KEYS) expect(await at(Value(key)).get()).toEqual([key]);
  for (const [key, value] of bare.entries()) expect(await at(Value(`${key}`)).get()).toEqual([value]);
  expect(await at(Value('removed')).get()).toEqual([undefined]);
  expect(await at(Versioned('1')).get()).toEqual([{ state: 7, from: 2 }]);
  expect(await at(Single()).get()).toEqual(['single']);
}

async function checkAlarms({ app: { Timer }, at, gives, happen, release: { format } }: Reader) {
  const names = alarmNames(format);
  await happen(...KEYS.map((key) => `timer/${key} once`), ...names.map((name) => `timer/many ${name}`));
  await gives(at(Timer('many')).rings, names.length);
  await gives(at(Timer('tomorrow')).rings, 0);
  if (format < 2) return;
  await happen('timer/twice again', 'timer/twice again');
  await gives(at(Timer('twice')).rings, 2);
}

async function checkChart({ app: { Chart }, at, expect, happen }: Reader) {
  await happen('chart/1 overdue', 'chart/1 child', 'chart/1 raised');
  const { value, context } = await at(Chart('1')).snapshot();
  expect([value, context.notes]).toEqual(['open', ['early', 'overdue', 'child', 'raised']]);
}

async function checkFeeds({ app: { SavedLog, Log }, at, expect, release: { format } }: Reader) {
  const long = [SavedLog?.('long'), Log?.('long'), format >= 6 && Log('paged')].filter(Boolean);
  for (const address of long) {
    await at(address).push([LONG]);
    expect(await at(address).events()).toEqual(numbers(LONG + 1));
  }
  if (format < 3) return;
  await at(Log('full')).push([LONG]);
  expect(await at(Log('full')).events()).toEqual(numbers(1_000, LONG + 1 - 1_000));
}

async function checkReceipts({ app: { Till }, at, expect }: Reader) {
  const wrong: string[] = [];
  for (const [before, [idempotencyKey, args]] of Object.entries(argumentLists(beamish)).entries()) {
    const answer = await at(Till('1'), { idempotencyKey })
      .take(...args)
      .catch((error: Error) => error.message);
    if (answer !== before + 1) wrong.push(`${idempotencyKey}: ${answer}`);
  }
  expect(wrong).toEqual([]);
}

async function checkOrders({ app: { Order }, at, expect, happen, node, release: { format } }: Reader) {
  await happen(...KEYS.map((key) => `order/${key} once`));
  const where = { status: 'open' };
  expect((await node.entityKeys(Order, { where } as Any)).sort()).toEqual(KEYS.toSorted());
  const ranked: Any[] = await node.entityStates(Order, { where, orderBy: 'rank' } as Any);
  expect(ranked.map(({ key }) => key)).toEqual(KEYS.toReversed());

  for (const [rank, key] of KEYS.entries()) {
    const { calls, position } = await at(Order(key), { idempotencyKey: 'place' }).place(10 - rank, RICH);
    const coupon = format >= 6 && key === 'plain' ? {} : { coupon: 'default' };
    expect(calls).toBe(1);
    expect(await at(Order(key)).get()).toEqual({
      status: 'open',
      rank: 10 - rank,
      value: RICH,
      calls,
      ...coupon,
    });
    const events: unknown[] = [];
    for await (const event of at(Order(key)).since(position)) if (events.push(event) === 5) break;
    expect(events).toEqual(numbers(5));
  }
  expect(await at(Order('removed'), { idempotencyKey: 'remove' }).remove()).toBe('recorded');
}

async function checkJobs({ app: { Job }, at, gives, happen, release }: Reader) {
  const steps = ['sleep last', 'running pay', 'running last', 'parallel ada', 'parallel cyd'];
  await happen(...[...steps, 'retrying pay', 'stuck pay'].map((step) => `job/${step}`));
  await at(Job('until')).open();
  await happen('job/until last');
  for (const [key, result] of Object.entries({
    until: [RICH, LARGE, RICH, release.format >= 6 ? 'NO' : 'ReplyError', 'last'],
    sleep: 'last',
    running: 'last',
    parallel: ['ada', 'bob', 'cyd'],
    retrying: 'pay',
    stuck: 'pay',
    done: 'pay',
  }))
    await gives(at(Job(key)).look, ['done', [result]]);
  await gives(at(Job('tomorrow')).look, ['waiting', []]);
  if (release.format >= 6) await gives(at(Job('done')).runs, ['done']);
}

async function checkShops({ app: { Shop, Bank }, at, expect, gives, happen, node, release }: Reader) {
  const adds = (key: string, count: number) => Array(count).fill(`bank/${key} add`);
  await happen(...adds('sends', 10), ...adds('removed', 6));
  await gives(at(Bank('sends')).got, numbers(10));
  await gives(at(Bank('removed')).got, numbers(6));
  expect(await node.entityKeys(Shop)).not.toContain('removed');
  expect(await at(Shop('rows')).rows()).toEqual(numbers(299, 1).map((key) => ({ key, value: { key } })));

  const [refused, ...others] = await node.tasks(Shop, { status: 'stuck' });
  expect([refused!.key, others, await at(Bank('stuck')).got()]).toEqual(['stuck', [], []]);
  await refused!.retry();
  await happen(...adds('stuck', 2));
  await gives(at(Bank('stuck')).got, ['refused', 1]);

  for (const key of ['queue', 'child', 'context']) await at(Shop(key)).open();
  expect(await at(Shop('parent'), { idempotencyKey: 'work' }).work(9)).toEqual([1, -9]);
  expect(await at(Shop('child')).look()).toEqual(['done', [9]]);
  await gives(at(Shop('queue')).look, ['done', numbers(7, 1)]);
  await gives(at(Shop('context')).look, ['done', ['ada']]);
  if (release.format < 7) return;
  await happen('shop/scoped pay');
  await at(Shop('scoped')).open();
  await gives(at(Shop('scoped')).look, ['done', [1]]);
}

async function checkSendsFromSql({ app: { Inbox }, at, gives, happen }: Reader) {
  await happen(...Array(4).fill('inbox/sql add'));
  await gives(at(Inbox('sql')).got, [1, { list: [1.5, null] }, 3, 'ada']);
}

async function checkLimiters({ app, at, effects, expect, gives, happen, release }: Reader) {
  const { Quota, Rate, Worker, FarWorker } = app;
  const keys = ['queue 3', 'queue 1', 'queue 2', 'queue 0', 'lost 0'];
  if (release.format >= 7) keys.push('slot 0', 'slot 1');
  await happen(...keys.map((key) => `worker/${key} work`), 'far-worker/unused 1 work');
  const queued = effects.map(([what]) => what).filter((what) => /^worker\/queue [123]/.test(what));
  expect(queued).toEqual([3, 1, 2].map((number) => `worker/queue ${number} work`));
  for (const address of [...keys.map((key) => Worker(key)), FarWorker('unused 1')])
    await gives(at(address).status, 'done');

  // The call starts the limiter, which must still count the step of `rate 0`.
  expect(await at(Rate('rate')).resume()).toBe(false);
  expect(await at(Worker('rate 1')).status()).toBe('waiting');
  if (release.format < 7) return;
  expect(await at(Worker('paused 0')).status()).toBe('waiting');
  expect(await at(Quota('paused')).resume()).toBe(true);
  await happen('worker/paused 0 work');
}

async function checkCrashLoops({ app: { Poison }, effects, expect, gives, happen, node, nodes }: Reader) {
  await happen('suspect/step work');
  await nodes.logged(/crashed 3 times .*suspect\/step/);

  for (const key of ['step', 'alarm']) await nodes.logged(new RegExp(`poison/${key}\\b.*stuck`));
  const stuck = () => node.tasks(Poison, { status: 'stuck' });
  await gives(async () => (await stuck()).map(({ key }) => key).sort(), ['alarm', 'step']);
  expect(effects.filter(([what]) => what.startsWith('poison/'))).toEqual([]);
  for (const one of await stuck()) await one.retry();
  await happen('poison/step work', 'poison/alarm work');
}

async function checkTomorrow(reader: Reader) {
  const { happen, release } = reader;
  reader.setClock(DAY_MS + 30 * MINUTE_MS);
  await happen('timer/tomorrow once', 'chart/1 expired');
  if (release.format >= 3) await happen('job/tomorrow last', ...KEYS.map((key) => `order/${key} daily`));
  if (release.format >= 6) await happen('worker/rate 1 work');
}

/** The position of each step that only the reader begins, in a run whose idempotency keys are known. */
const LAST_STEPS = { 'job/until': 43, 'job/sleep': 2, 'job/running': 2, 'job/tomorrow': 2 };

function checkIdempotencyKeys({ effects, recorded, expect, release }: Reader) {
  const [before, after] = [new Map(recorded as Any), new Map(effects as Any)] as Map<string, string>[];
  for (const [what, key] of after!)
    if (before!.has(what)) expect([what, key]).toEqual([what, before!.get(what) ?? undefined]);

  const named = createHash('sha256').update('1 last').digest('hex').slice(0, 16);
  for (const [address, position] of Object.entries(LAST_STEPS)) {
    const [run] = recorded.find(([what]) => what.startsWith(`${address} `))![1]!.split('-');
    expect(after!.get(`${address} last`)).toBe(`${run}-${release.hasNamedKeys ? named : position}`);
  }
}

/** @param open - returns the storage for the folder into which the recording is unpacked */
export async function expectWhole(
  release: Release,
  backend: Backend,
  { expect, onTestFinished }: TestContext,
  open: (folder: string) => beamish.Storage | Promise<beamish.Storage>,
): Promise<void> {
  const [nodes, folder] = [await Nodes.open(), mkdtempSync(join(tmpdir(), 'beamish-release-'))];
  onTestFinished(() => nodes.close().then(() => rmSync(folder, { recursive: true })));
  unpack(release, backend, folder);
  const storage = await open(folder);
  const reader = new Reader(release, folder, storage, expect);
  await reader.start(nodes, storage);

  const { format } = release;
  const checks = [checkValues, checkAlarms, checkChart, checkFeeds];
  if (format >= 3) checks.push(checkReceipts, checkOrders, checkJobs);
  if (format >= 6) checks.push(checkShops, checkLimiters, checkCrashLoops);
  if (format >= 7 && backend === 'postgres') checks.push(checkSendsFromSql);
  for (const check of checks) await check(reader);
  reader.expectNoOtherEffects();
  await checkTomorrow(reader);
  await reader.node.stop();
  reader.expectNoOtherEffects();
  expect(nodes.log.filter(({ level, code }) => level === 'error' && code !== 'CRASH_LOOP_STUCK')).toEqual([]);
  if (format < 3) return;

  checkIdempotencyKeys(reader);
  await sweep(storage, hostAt(RECORDED_MS + 3 * DAY_MS));
  expect(await receiptsOf(storage, 'order/plain')).toEqual([]);
  await storage.close?.();
}
