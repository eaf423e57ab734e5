import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { storageCases } from '../../examples/postgres/storage-cases.ts';
import { CopyKeeper, holderOf } from '../../src/entity/storage/copy-keeper.ts';
import { StateCodec } from '../../src/entity/storage/state-codec.ts';
import { copies, files, memory, OptionsError, sqlite } from '../../src/index.ts';
import { expectKillsLoseNothing } from './storage-kills.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-storage-'));
afterAll(() => rmSync(folder, { recursive: true }));

describe('memory()', () => {
  const storage = memory();
  storageCases(() => storage, 200);
});

describe('files()', () => {
  storageCases(() => files(join(folder, 'files')), 10);

  it('needs the path of a folder', () => {
    expect(() => files('')).toThrow(OptionsError);
  });

  it('says which folder it cannot create', async () => {
    const root = join(folder, 'blocked');
    mkdirSync(root);
    writeFileSync(join(root, 'keys'), '');
    await expect(files(root).open('room/1')).rejects.toThrow(/cannot create the folder .*keys: EEXIST/);
  });
});

it('files() loses no acknowledged save of several programs that are killed', () =>
  expectKillsLoseNothing('files', join(folder, 'programs')));

it('sqlite() says which version of Node.js it needs', () => {
  const asked = vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined);
  onTestFinished(() => asked.mockRestore());
  expect(() => sqlite('x.db')).toThrow(/Node\.js 22\.13 or later, and this is v/);
});

describe('copies()', () => {
  function cluster(names: readonly string[]): Map<string, CopyKeeper> {
    const keepers = new Map<string, CopyKeeper>();
    const others = (node: string) => names.filter((name) => name !== node);
    for (const node of names)
      keepers.set(
        node,
        new CopyKeeper({
          codec: new StateCodec(),
          clock: {
            wallMs: Date.now,
            nowMs: () => performance.now(),
            setTimeout: (fn, ms) => setTimeout(fn, ms),
            clearTimeout: (handle) => clearTimeout(handle as NodeJS.Timeout),
            setImmediate: (fn) => void setImmediate(fn),
          },
          node,
          creation: 1,
          isHost: true,
          connected: () => others(node),
          hosts: () => others(node).map((other) => holderOf(other, 1)),
          heardLately: () => others(node),
          isAnyUnknown: () => false,
          hasLease: () => true,
          call: async (to, method, args) => {
            await new Promise((resolve) => setTimeout(resolve, Math.random() * 2));
            return structuredClone(keepers.get(to)!.answer(method, structuredClone(args)));
          },
        }),
      );
    return keepers;
  }
  const keepers = [...cluster(['a', 'b', 'c']).values()];
  let turn = 0;
  storageCases(() => {
    turn += 1;
    return keepers[turn % keepers.length]!.storage(2, undefined);
  }, 20);

  it('needs a started node, and at least one copy', async () => {
    expect(() => copies(0)).toThrow(OptionsError);
    await expect(copies().keys('room')).rejects.toThrow(/first start a node/);
  });
});
