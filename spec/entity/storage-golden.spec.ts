/** What earlier releases have sent and stored. Every later release must be able to read it. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CopyKeeper } from '../../src/entity/storage/copy-keeper.ts';
import { StateCodec } from '../../src/entity/storage/state-codec.ts';
import { files } from '../../src/index.ts';
import { expectGoldenRooms } from './storage-appends.ts';
import { copiesInTurn, copyKeepers } from './storage-backends.ts';

const golden = (name: string): string => join(import.meta.dirname, '../golden', name);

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
      connected: none,
      hosts: none,
      heardLately: none,
      isAnyUnknown: () => false,
      hasLease: () => true,
      call: async () => undefined,
    });
  // The other nodes have also saved states of their own, so only the node c gives the same answers without them.
  const keeper = make();
  const received = rows.filter(({ to }) => to === 'c@c.sim');
  expect(received.length).toBeGreaterThan(5);
  for (const { method, args, answer } of received)
    expect(keeper.answer(method, decode(args) as unknown[])).toEqual(decode(answer));

  const heir = make();
  const kept = rows.find(({ method }) => method === 'keep')!;
  expect(heir.answer('keep', decode(kept.args) as unknown[])).toBe('stored');
  expect(heir.answer('keys', ['note/'])).not.toEqual([]);
  const dropped = rows.find(({ method }) => method === 'drop')!;
  expect(heir.answer('drop', decode(dropped.args) as unknown[])).toBeUndefined();
});

it('copies() takes the messages of format 3, and opens their keys whole', async () => {
  const { messages } = JSON.parse(readFileSync(golden('copies-format-3.json'), 'utf8')) as {
    readonly messages: readonly { readonly method: 'open' | 'put' | 'append'; readonly args: string }[];
  };
  expect(messages.map(({ method }) => method)).toContain('append');
  const keepers = copyKeepers(['b']);
  for (const { method, args } of messages) {
    const answer = keepers[0]!.answer(method, new StateCodec().decode(Buffer.from(args, 'hex')) as unknown[]);
    if (method !== 'open') expect(answer).toBe('stored');
  }
  await expectGoldenRooms(copiesInTurn(keepers)());
});

it('files() opens a folder of format 3 whole', async () => {
  const root = mkdtempSync(join(tmpdir(), 'beamish-golden-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const contents: Record<string, string | null> = JSON.parse(
    readFileSync(golden('files-3.json'), 'utf8'),
  ).files;
  for (const [path, content] of Object.entries(contents)) {
    mkdirSync(join(root, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) writeFileSync(join(root, path), Buffer.from(content, 'base64'));
  }
  await expectGoldenRooms(files(root));
});
