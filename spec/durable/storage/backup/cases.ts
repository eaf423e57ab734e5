/** What backups do with both kinds of folder. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Siblings } from '../../../../src/durable/entity/host/sharing/siblings.ts';
import { statesIn } from '../../../../src/durable/entity/operations/states/index.ts';
import { entity, files, local, memory, sqlite, states } from '../../../../src/index.ts';
import { Nodes, openNodes } from '../../../support/nodes.ts';
import { freePort } from '../../../support/ports.ts';
import { slowIf } from '../../../support/slow.ts';
import { CLI, commandsOf, newFolder, newShell } from './manual.ts';

type Kind = 'files' | 'SQLite';

export const Cart = entity('cart', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
export const OLD = { 'cart/ada': { count: 1 }, 'cart/ben': { count: 1 } };
export const PRESENT = { 'cart/ada': { count: 2 }, 'order/1': 'new' };

export async function contentOf(folder: string): Promise<Record<string, unknown>> {
  const saved = states(local(folder));
  const content: Record<string, unknown> = {};
  // `show` refuses the empty key of the golden folders.
  for (const key of await saved.list()) content[key] = key.endsWith('/') || (await saved.show(key))?.state;
  return content;
}

/** The backup has `OLD`, and the data `PRESENT`. */
export async function prepared(kind: Kind, top = newFolder()) {
  const [data, backup] = [join(top, 'data'), join(top, 'backup')];
  fs.mkdirSync(data);
  const first = states(kind === 'files' ? files(data) : sqlite(join(data, 'keys')));
  for (const [key, state] of Object.entries({ ...OLD, 'cart/removed': 1 })) await first.put(key, state);
  await first.remove('cart/removed');
  const saved = states(local(data));
  await saved.backup(backup);
  for (const [key, state] of Object.entries(PRESENT)) await saved.put(key, state);
  await saved.remove('cart/ben');
  return { top, data, backup, saved };
}

export async function startHost(folder: string, backend = local) {
  const nodes = await openNodes();
  return await nodes.start({ entities: [Cart], storage: backend(folder) });
}

/** Runs `beamish states`, with a fault in place of one of its renames. */
async function withFault(fault: string, at: number, ...args: string[]) {
  const hook = `import fs from 'node:fs'; import module from 'node:module';
    const rename = fs.renameSync; let count = 0;
    fs.renameSync = (...paths) => { if (++count === ${at}) ${fault}; rename(...paths); };
    module.syncBuiltinESMExports();`;
  const command = [`--import=data:text/javascript,${encodeURIComponent(hook)}`, CLI, 'states', ...args];
  return spawnSync(process.execPath, [...command, '--epmd-port', String(await freePort())], {
    encoding: 'utf8',
  });
}
const KILL = "process.kill(process.pid, 'SIGKILL')";

export function backupCases(kind: Kind, rounds: number): void {
  const fileIn = (folder: string): string => join(folder, kind === 'files' ? 'keys/cart/ada' : 'keys');

  it(
    "a busy bank has its exact total after each of the manual's backups and restores",
    slowIf(kind === 'files'),
    async () => {
      const { cwd, run, startBank, audit } = await newShell();
      const kill = await startBank(kind === 'files' ? 'files:data' : 'local:data');
      expect(fs.statSync(join(cwd, 'data/keys')).isDirectory()).toBe(kind === 'files');
      const names = Array.from({ length: rounds }, (_, at) => `day-${at}`);
      const follow = (heading: string, name = names[0]!) => run(commandsOf(heading).replace('monday', name));
      for (const name of names) expect(await follow('Back up a folder', name)).toMatch(/20 keys of .*data/);
      await expect(states(local(join(cwd, 'new'))).restore(join(cwd, 'data'))).rejects.toThrow(
        'live data of',
      );
      await expect(follow('Restore a folder')).rejects.toThrow(/process \d+ on .* hosts account/);
      expect(await follow('A restore drill')).toMatch(/into the new storage .*drill.*account +20/s);
      await kill();
      const swapped = states(local(join(cwd, 'backups/day-0'))).restore(join(cwd, 'data'));
      await expect(swapped).rejects.toThrow('is itself a backup');
      const entries = [];
      for (const name of names) {
        expect(await follow('Restore a folder', name)).toMatch(/20 keys into .*data/);
        entries.push(await audit('local:data'));
      }
      if (rounds > 1) expect(entries.at(-1)).toBeGreaterThan(entries[0]!);
    },
  );

  it('a backup opens as a storage, and a restore undoes changes, additions and removals', async () => {
    const { data, backup, saved } = await prepared(kind);
    expect(await contentOf(backup)).toEqual(OLD);
    await saved.restore(backup);
    expect(fs.readdirSync(data)).toEqual(['keys']);
    expect(await contentOf(data)).toEqual(OLD);
    await states(local(backup)).put('cart/eve', 5);
    await saved.restore(backup);
    expect(await saved.list()).toContain('cart/eve');
  });

  it('a backup carries the record of fields, so an earlier release of the app starts after a restore', async () => {
    const { data } = await prepared(kind);
    const [backup, restored] = [`${data}-backup`, `${data}-restored`];
    const deploy = async (folder: string, state: object): Promise<void> => {
      const nodes = await Nodes.open();
      const entities = [entity('cart', { state }, () => ({}))];
      await nodes.start({ entities, storage: local(folder) }).finally(() => nodes.close());
    };
    for (const state of [{ count: 0 }, { count: 0, sum: 0 }, { sum: 0 }]) await deploy(data, state);
    await states(local(data)).backup(backup);
    await states(local(restored)).restore(backup);
    expect(await contentOf(restored)).toEqual(PRESENT);
    await deploy(restored, { sum: 0 });
    await expect(deploy(restored, { total: 0 })).rejects.toThrow('sum and gained total');
    await deploy(restored, { count: 0 });
  });

  it('a restore replaces a backup only after a node has used it', async () => {
    const { data, backup } = await prepared(kind);
    const restore = () => states(local(backup)).restore(data);
    await expect(restore()).rejects.toThrow('is itself a backup');
    expect(await contentOf(backup)).toEqual(OLD);
    // A node that stops at once may not have touched the folder yet.
    const host = await startHost(backup);
    await host.client(Cart('ada')).add();
    await host.stop();
    await restore();
    await restore();
    expect(await contentOf(backup)).toEqual(PRESENT);
  });

  it('a drill is as private as its backup, and can be repeated', async () => {
    const { top, backup } = await prepared(kind);
    const drill = join(top, 'drill');
    await states(local(drill)).restore(backup);
    fs.writeFileSync(join(drill, 'backup.json'), '"of the user"');
    await states(local(drill)).restore(backup);
    expect(fs.readdirSync(drill)).toEqual(['backup.json', 'keys']);
    for (const path of [drill, fileIn(drill)]) expect(fs.statSync(path).mode & 0o077).toBe(0);
  });

  it('the storage of a node that has saved nothing is backed up and restored', async () => {
    const { top, saved } = await prepared(kind);
    const [empty, backup] = [join(top, 'empty'), join(top, 'next')];
    const backend = kind === 'files' ? files : local;
    const node = await startHost(empty, backend);
    // The node makes its storage in the background, with its first search for alarms.
    await expect.poll(() => fs.existsSync(join(empty, 'keys'))).toBe(true);
    await node.stop();
    await states(backend(empty)).backup(backup);
    await saved.restore(backup);
    expect(await saved.list()).toEqual([]);
  });

  it('a backup takes an empty folder, but no used path, no path in the storage, and no missing storage', async () => {
    const { top, data, backup, saved } = await prepared(kind);
    await saved.backup(newFolder());
    for (const path of [backup, data]) await expect(saved.backup(path)).rejects.toThrow('exists already');
    fs.symlinkSync(data, join(top, 'link'));
    await expect(saved.backup(join(top, 'link/keys/copy'))).rejects.toThrow('inside the storage');
    await expect(saved.restore(data)).rejects.toThrow('inside the storage');
    await expect(saved.backup('')).rejects.toThrow('the path of a backup');
    await expect(states(local(join(top, 'typo'))).backup(join(top, 'b'))).rejects.toThrow('there is no');
    expect(fs.readdirSync(top)).toEqual(['backup', 'data', 'link']);
    expect(await contentOf(backup)).toEqual(OLD);
  });

  it("a backup beside the states in the storage's folder survives a restore, and enters no later backup", async () => {
    const { data, saved } = await prepared(kind);
    const [first, second] = [join(data, 'backups/first'), join(data, 'second')];
    await saved.backup(first);
    await saved.put('cart/eve', 5);
    await saved.backup(second);
    expect(fs.readdirSync(second)).not.toContain('backups');
    await saved.restore(first);
    for (const folder of [data, first]) expect(await contentOf(folder)).toEqual(PRESENT);
    expect(await contentOf(second)).toEqual({ ...PRESENT, 'cart/eve': 5 });
  });

  it.each<[string, (file: string) => void]>([
    ['missing', (file) => fs.rmSync(file)],
    ['empty', (file) => fs.truncateSync(file)],
    ['one byte short', (file) => fs.truncateSync(file, fs.statSync(file).size - 1)],
    [
      'half overwritten',
      (file) => fs.writeFileSync(file, fs.readFileSync(file).fill(7, fs.statSync(file).size >> 1)),
    ],
  ])('a backup with a file that is %s leaves the present data', async (_, damage) => {
    const { data, backup, saved } = await prepared(kind);
    const before = fs.readdirSync(data, { recursive: true });
    damage(fileIn(backup));
    await expect(saved.restore(backup)).rejects.toThrow(backup);
    expect(fs.readdirSync(data, { recursive: true })).toEqual(before);
    expect(await contentOf(data)).toEqual(PRESENT);
  });

  it('damaged data gives no backup, and a restore replaces it', async () => {
    const { top, data, backup, saved } = await prepared(kind);
    fs.writeFileSync(fileIn(data), 'x'.repeat(4_096));
    await expect(saved.backup(join(top, 'next'))).rejects.toThrow(/damaged|not a database/);
    expect(fs.readdirSync(top)).toEqual(['backup', 'data']);
    await saved.restore(backup);
    expect(await contentOf(data)).toEqual(OLD);
  });

  it('a restore asks about the entities of both sides, and yields to a host that starts meanwhile', async () => {
    const { top, data, backup, saved } = await prepared(kind);
    const checkNodes = async (_: unknown, entities: readonly string[]) => {
      expect(entities.toSorted()).toEqual(['cart', 'order']);
      await startHost(data);
    };
    await expect(statesIn(local(data), { checkNodes }).restore(backup)).rejects.toThrow('hosts cart');
    await saved.backup(join(top, 'next'));
    expect(fs.readdirSync(join(top, 'next'))).not.toContain('.keys-hosts');
    expect(await contentOf(join(top, 'next'))).toEqual(PRESENT);
  });

  it('a host does not start if a restore begins just before the host is listed', async () => {
    const { data, backup, saved } = await prepared(kind);
    const { add } = Siblings.prototype;
    const spy = vi.spyOn(Siblings.prototype, 'add').mockImplementation(function (this: Siblings, ...args) {
      fs.writeFileSync(join(data, '.keys-restoring'), '');
      add.apply(this, args);
    });
    onTestFinished(() => spy.mockRestore());
    await expect(startHost(data)).rejects.toThrow('has not finished');
    await saved.restore(backup);
    expect(await contentOf(data)).toEqual(OLD);
  });

  it('no tool copies or changes the states of an unfinished restore', async () => {
    const { data, backup, saved } = await prepared(kind);
    fs.writeFileSync(join(data, '.keys-restoring'), '');
    await expect(saved.copy(memory())).rejects.toThrow('has not finished');
    await expect(states(local(backup)).copy(local(data))).rejects.toThrow('has not finished');
    await expect(saved.put('cart/eve', 1)).rejects.toThrow('has not finished');
  });

  it('a backup is private, and a restore keeps the link, owner and permissions of the data', async () => {
    const { top, data, backup, saved } = await prepared(kind);
    const volume = join(top, 'volume');
    fs.renameSync(join(data, 'keys'), volume);
    fs.symlinkSync(volume, join(data, 'keys'));
    fs.chmodSync(volume, 0o770);
    if (process.getuid!() === 0) fs.chownSync(volume, 65_534, 65_534);
    const { uid } = fs.statSync(volume);
    await saved.restore(backup);
    expect(fs.readlinkSync(join(data, 'keys'))).toBe(volume);
    expect(fs.statSync(fileIn(data))).toMatchObject({ uid, mode: 0o100660 });
    expect(fs.statSync(backup).mode & 0o077).toBe(0);
    expect(await contentOf(data)).toEqual(OLD);
  });

  it('a killed backup does not appear, and the next one deletes its remains', { tags: 'slow' }, async () => {
    const { top, data, saved } = await prepared(kind);
    await withFault(KILL, 1, 'backup', `local:${data}`, join(top, 'killed'));
    expect(fs.readdirSync(top)).toEqual([expect.stringMatching(/^\.beamish-partial/), 'backup', 'data']);
    await saved.backup(join(top, 'next'));
    expect(fs.readdirSync(top)).toEqual(['backup', 'data', 'next']);
  });

  it('at each rename of a restore, an error is undone, and a kill keeps hosts away', {
    tags: 'slow',
  }, async () => {
    for (let at = 1; ; at += 1) {
      const { data, backup, saved } = await prepared(kind);
      const args = ['restore', `local:${data}`, backup];
      const { status, stderr } = await withFault("throw new Error('EIO')", at, ...args);
      if (status === 0) return expect(at).toBeGreaterThan(1);
      expect(stderr).toContain('EIO');
      expect(await contentOf(data)).toEqual(PRESENT);
      await withFault(KILL, at, ...args);
      await expect(startHost(data)).rejects.toThrow('run "beamish states restore" again');
      await expect(saved.backup(newFolder())).rejects.toThrow('has not finished');
      await saved.restore(backup);
      expect(fs.readdirSync(data)).toEqual(['keys']);
      expect(await contentOf(data)).toEqual(OLD);
    }
  });

  it('a restore into a new folder keeps hosts away from its beginning, unless it fails', async () => {
    const { top, backup } = await prepared(kind);
    const data = join(top, 'new');
    const checkNodes = async () => {
      await expect(startHost(data)).rejects.toThrow('has not finished');
      throw new Error('enough');
    };
    await expect(statesIn(local(data), { checkNodes }).restore(backup)).rejects.toThrow(/: enough$/);
    expect(fs.readdirSync(data)).toEqual([]);
  });

  it('a write that the disk refuses leaves no backup, and the present data', { tags: 'slow' }, async () => {
    const { cwd, run } = await newShell();
    const { data, backup } = await prepared(kind, cwd);
    await states(local(backup)).put('cart/large', 'x'.repeat(500_000));
    for (const args of ['backup local:backup next', 'restore local:data backup'])
      await expect(run(`ulimit -f 200; npx beamish states ${args}`)).rejects.toThrow(/EFBIG|I\/O error/);
    expect(fs.readdirSync(cwd)).toEqual(['backup', 'data']);
    expect(await contentOf(data)).toEqual(PRESENT);
  });
}
