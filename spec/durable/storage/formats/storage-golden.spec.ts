/** What earlier releases have sent and stored. Every later release must be able to read it. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CopyKeeper } from '../../../../src/durable/storage/backends/copies/keeper.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import * as beamish from '../../../../src/index.ts';
import { files, local } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import { contextJob } from '../../entity/tasks/context-job.ts';
import { goldenJob } from '../../entity/tasks/golden-job.ts';
import { expectGoldenRooms } from '../storage-appends.ts';
import { copiesInTurn, copyKeepers } from '../storage-backends.ts';
import { expectGoldenShelf } from './golden-shelf.ts';
import { expectGoldenShops } from './golden-shop.ts';

const golden = (name: string): string => join(import.meta.dirname, '../../../golden', name);

it('copies() answers each message of format 1 as the first release did', () => {
  const codec = new StateCodec();
  const decode = (hex: string): unknown => codec.decode(Buffer.from(hex, 'hex'));
  const rows = JSON.parse(readFileSync(golden('copies-format-1.json'), 'utf8')) as {
    readonly to: string;
    readonly method: never;
    readonly args: string;
    readonly answer: string;
  }[];
  const none = (): never[] => [];
  const clock = { wallMs: () => 0, nowMs: () => 0, setTimeout, clearTimeout, setImmediate } as never;
  const make = () =>
    new CopyKeeper({
      codec: new StateCodec(),
      clock,
      node: 'c@c.sim',
      creation: 1,
      isHost: true,
      setupMs: 7_000,
      connected: none,
      hosts: none,
      heardLately: none,
      isAnyUnknown: () => false,
      hasLease: () => true,
      hasJoined: () => true,
      call: async () => undefined,
    });
  // The other nodes have also saved states of their own, so only the node c gives the same answers without them.
  const keeper = make();
  const received = rows.filter(({ to }) => to === 'c@c.sim');
  expect(received.length).toBeGreaterThan(5);
  for (const { method, args, answer } of received)
    expect(keeper.answer(method, decode(args) as unknown[])).toEqual(decode(answer));

  const receiver = make();
  const kept = rows.find(({ method }) => method === 'keep')!;
  expect(receiver.answer('keep', decode(kept.args) as unknown[])).toBe('stored');
  expect(receiver.answer('keys', ['note/'])).not.toEqual([]);
  const dropped = rows.find(({ method }) => method === 'drop')!;
  expect(receiver.answer('drop', decode(dropped.args) as unknown[])).toBeUndefined();
});

it.each([3, 5, 6])('copies() takes the messages of format %i, and opens their keys whole', async (format) => {
  const { messages } = JSON.parse(readFileSync(golden(`copies-format-${format}.json`), 'utf8')) as {
    readonly messages: readonly { readonly method: 'open' | 'put' | 'append'; readonly args: string }[];
  };
  expect(messages.map(({ method }) => method)).toContain('append');
  const keepers = copyKeepers(['b']);
  for (const { method, args } of messages) {
    const answer = keepers[0]!.answer(method, new StateCodec().decode(Buffer.from(args, 'hex')) as unknown[]);
    if (method !== 'open') expect(answer).toBe('stored');
  }
  await { 3: expectGoldenRooms, 5: expectGoldenShelf, 6: expectGoldenShops }[format]!(
    copiesInTurn(keepers)(),
  );
});

function folderOf(contents: Record<string, string | null>): string {
  const root = mkdtempSync(join(tmpdir(), 'beamish-golden-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, content] of Object.entries(contents)) {
    mkdirSync(join(root, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) writeFileSync(join(root, path), Buffer.from(content, 'base64'));
  }
  return root;
}

const readGolden = (name: string) => JSON.parse(readFileSync(golden(name), 'utf8'));

it.each([files, local])('$name() opens a folder of format 3 whole', async (storageAt) => {
  await expectGoldenRooms(storageAt(folderOf(readGolden('files-3.json').files)));
});

it('tasks and schedules of format 3 go on where they were', async () => {
  const { files: contents, idempotencyKeys } = readGolden('files-3-tasks.json');
  const steps: string[][] = [];
  const Job = goldenJob((...step) => {
    steps.push(step);
    return 'new';
  });
  const nodes = await Nodes.open();
  const storage = files(folderOf(contents));
  onTestFinished(() => nodes.close());
  const node = await nodes.start({ entities: [Job], storage });
  await expect.poll(() => steps.toSorted()).toEqual(idempotencyKeys.map((key) => ['last', key]).sort());

  await node.call(Job('waiting'), 'pay');
  const ends = { done: 'old', waiting: 'new', stuck: 'new', cancelled: 'cancelled,new' };
  for (const [key, end] of Object.entries(ends))
    await expect
      .poll(() => node.call(Job(key), 'look'))
      .toMatchObject({ status: 'done', outcome: `${key},0,1,2,3,4,5,6,7,8,9,declined,${end}` });
  expect(steps).toHaveLength(3);
  await expect
    .poll(async () => (await node.call(Job('cron'), 'look')).rings, { timeout: 10_000 })
    .toBeGreaterThan(1);
});

it('a run of format 4 goes on with its context, and with the code of its error', async () => {
  const nodes = await Nodes.open();
  const storage = files(folderOf(readGolden('files-4.json').files));
  onTestFinished(() => nodes.close());
  const Job = contextJob(beamish, { context: true });
  const node = await nodes.start({ entities: [Job], storage });
  await node.call(Job('ada'), 'go');
  await expect.poll(() => node.call(Job('ada'), 'outcome')).toBe('Declined DECLINED 3 ada');
});

it('files() opens a folder of format 5 whole', async () => {
  await expectGoldenShelf(files(folderOf(readGolden('files-5.json').files)));
});

it('files() opens a folder of format 6, and its work goes on', async () => {
  await expectGoldenShops(files(folderOf(readGolden('files-6.json').files)));
});
