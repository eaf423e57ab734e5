/** States that the first release has saved, and messages that its `copies()` has sent. Every later release must be able to read them. */
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { CopyKeeper } from '../../src/entity/storage/copy-keeper.ts';
import { StateCodec } from '../../src/entity/storage/state-codec.ts';
import { sqlite } from '../../src/index.ts';
import { needsSqlite } from '../support/needs.ts';

const golden = (name: string): string => join(import.meta.dirname, '../golden', name);
const folder = mkdtempSync(join(tmpdir(), 'beamish-golden-'));
afterAll(() => rmSync(folder, { recursive: true }));

const envelope = (state: unknown, alarms = {}) => ({ 'beamish.envelope': 1, state, version: 2, alarms });
const LATE = 4_102_444_800_000;

it('sqlite() opens a database of format 1 whole, and can save in it', needsSqlite, async () => {
  const file = join(folder, 'states.db');
  copyFileSync(golden('sqlite-format-1.db'), file);
  const storage = sqlite(file);
  const nested = {
    map: new Map([[1, 'one']]),
    date: new Date(Date.UTC(2026, 0, 1)),
    bytes: new Uint8Array([1, 2, 3]),
    big: 2n ** 70n,
    set: new Set([1]),
  };
  const states: Record<string, unknown> = {
    ada: envelope(['tea', 'milk']),
    'a/b': envelope({ nested }),
    'käse "x"\0\ud83d': envelope(0.1),
    alarm: envelope(7, { reminder: LATE }),
    nothing: envelope(null),
  };
  expect([...(await storage.keys('note'))].sort()).toEqual(Object.keys(states).sort());
  expect(await storage.due(4, LATE + 1)).toEqual(['note/alarm']);
  for (const [key, state] of Object.entries(states)) {
    const opened = await storage.open(`note/${key}`);
    expect(opened.state).toEqual(state);
    await storage.save(`note/${key}`, [state], opened.token, { shard: 1, alarm: undefined });
    expect((await storage.open(`note/${key}`)).state).toEqual([state]);
  }
});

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
      heardByOthers: none,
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
