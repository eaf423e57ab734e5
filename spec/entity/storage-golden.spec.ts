/** Messages that `copies()` of the first release has sent. Every later release must be able to read them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CopyKeeper } from '../../src/entity/storage/copy-keeper.ts';
import { StateCodec } from '../../src/entity/storage/state-codec.ts';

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
