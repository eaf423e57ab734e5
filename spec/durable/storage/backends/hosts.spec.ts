/** The list of hosts beside the data. Pid files are known to fail in most of these situations. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { livingHosts, OwnEntry } from '../../../../src/durable/storage/backends/hosts/index.ts';
import { HostList } from '../../../../src/durable/storage/backends/hosts/list.ts';

let root: string;
let path: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'beamish-hosts-'));
  path = join(root, 'data', 'keys');
  return () => rmSync(root, { recursive: true });
});

const NODE = { node: 'a@127.0.0.1', creation: 1, port: 1, entities: ['till'], storages: [], join: true };
const enter = () => new OwnEntry({ backend: 'files', path, join: true }, NODE);

/** Lists this process, and then changes its entry. */
function listedAs(changes: object | string) {
  const entry = enter();
  const file = join(entry.list.folder, entry.list.ids()[0]);
  const changed = () => JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...changes });
  writeFileSync(file, typeof changes === 'string' ? changes : changed());
  return entry;
}

async function expectDead(changes: object | string) {
  const { list } = listedAs(changes);
  expect(list.examine(list.ids())).toEqual([]);
  expect(readdirSync(list.folder)).toEqual([]);
}

describe('an entry is deleted without a wait', () => {
  it('if its process has ended', () => expectDead({ pid: spawnSync(process.execPath, ['-v']).pid }));

  it.each(['', '\0\0', 'null', '{"pid":0}'])('if its file contains %j', (text) => expectDead(text));

  if (process.platform !== 'linux') return;

  it('if we have its pid now', () => expectDead({ startTime: '1' }));

  it('if another program has its pid now', () => expectDead({ pid: process.ppid, startTime: '1' }));

  it('if its process is a zombie', async () => {
    const parent = spawn('sh', ['-c', 'sleep 300 & echo $!; exec sleep 300']);
    onTestFinished(() => void parent.kill());
    const pid = Number((await once(parent.stdout, 'data'))[0]);
    await expect.poll(() => readFileSync(`/proc/${parent.pid}/comm`, 'utf8')).toBe('sleep\n');
    process.kill(pid);
    await expect.poll(() => readFileSync(`/proc/${pid}/stat`, 'utf8')).toContain(') Z');
    await expectDead({ pid, startTime: undefined });
  });
});

it('a host lives on when its machine gets another name, or its release adds fields', async () => {
  listedAs({ machine: 'before', boot: undefined, more: 1 });
  expect(await livingHosts(path)).toMatchObject([{ ...NODE, pid: process.pid }]);
});

it('a copy of the folder has no hosts', async () => {
  enter();
  cpSync(join(root, 'data'), join(root, 'copy'), { recursive: true });
  expect(await livingHosts(join(root, 'copy', 'keys'))).toEqual([]);
  expect(await livingHosts(path)).toHaveLength(1);
});

it('each host comes after all earlier ones, also beyond the ninth', async () => {
  const entries = Array.from({ length: 12 }, enter);
  await Promise.all(entries.map((entry) => entry.refresh()));
  expect(entries.map(({ earlier }) => earlier.length)).toEqual([...entries.keys()]);
});

it.each([
  ['container', { pidNamespace: 'another' }],
  ['machine', { boot: 'another', machine: 'another', isOnNetwork: true }],
  ['sandbox of the same name', { boot: 'another' }],
  ['sandbox with its own device numbers', { boot: 'another', folder: '1 1' }],
  ['sandbox with its own locks', { boot: 'another', hasLock: true }],
])('a host in another %s, whose lock is hidden, lives while it answers all knocks', async (_, changes) => {
  const now = vi.spyOn(performance, 'now');
  onTestFinished(() => now.mockRestore());
  const entry = listedAs(changes);
  rmSync(join(entry.list.folder, `${entry.list.ids()[0]}.lock`), { force: true });
  const readers = [new HostList(path), new HostList(path)];
  const livesAt = (ms: number) => {
    now.mockReturnValue(ms);
    return readers.map((list) => list.examine(list.ids())[0]?.life);
  };
  expect(livesAt(0)).toEqual(['unproven', 'unproven']);
  await entry.refresh();
  expect(livesAt(10_000)).toEqual(['alive', 'alive']);
  expect(livesAt(12_499)).toEqual(['alive', 'alive']);
  expect(livesAt(12_500)).toEqual([undefined, undefined]);
  expect(readdirSync(entry.list.folder)).toEqual([]);
});

it.runIf(process.platform === 'linux').each([
  ['container', { pidNamespace: 'another' }, 'alive'],
  ['container on a network volume', { pidNamespace: 'another', isOnNetwork: true }, 'alive'],
  ['mount of a network volume', { folder: '1 1', isOnNetwork: true }, 'alive'],
  ['machine', { boot: 'another', isOnNetwork: true }, 'unproven'],
])('by its lock, a frozen host of files in another %s (%j) is %s', (_, changes, life) => {
  const { list } = listedAs(changes);
  expect(list.examine(list.ids())).toMatchObject([{ life }]);
});

it.runIf(process.platform === 'linux')(
  'a pid proves nothing if a permission model hides its namespace',
  () => {
    listedAs({ pidNamespace: undefined, hasWeakLock: false, pid: spawnSync(process.execPath, ['-v']).pid });
    const list = new HostList(path);
    Object.assign(list.process, { pidNamespace: undefined });
    expect(list.examine(list.ids())).toMatchObject([{ life: 'unproven', livesByPid: false }]);
  },
);

it.runIf(process.platform === 'linux')('a host whose weak lock has failed takes it later', async () => {
  const entry = enter();
  onTestFinished(() => entry.close());
  const file = join(entry.list.folder, entry.list.ids()[0]);
  // Reading the file drops the lock, and a folder in its place fails the next attempt.
  readFileSync(`${file}.lock`);
  rmSync(file);
  rmSync(`${file}.lock`);
  mkdirSync(`${file}.lock`);
  await entry.refresh();
  expect(JSON.parse(readFileSync(file, 'utf8')).hasWeakLock).toBe(false);
  rmSync(`${file}.lock`, { recursive: true });
  await entry.refresh();
  expect(JSON.parse(readFileSync(file, 'utf8')).hasWeakLock).toBe(true);
});

it('no knock has the name of an answered one, which a network volume may still cache', async () => {
  const entry = listedAs({ boot: 'another', machine: 'another', isOnNetwork: true });
  const list = new HostList(path);
  const knock = () => {
    list.examine(list.ids());
    return readdirSync(list.folder).find((name) => name.includes('.knock'));
  };
  const first = knock();
  await entry.refresh();
  expect([first, undefined]).not.toContain(knock());
});

it('a host that the folder lists is not taken for dead if its entry cannot be found', () => {
  const { list } = enter();
  const file = join(list.folder, list.ids()[0]);
  rmSync(file);
  symlinkSync('nowhere', file);
  expect(() => list.examine(list.ids())).toThrow('ENOENT');
});

it('an idle host writes nothing, and does not create a deleted folder again', async () => {
  const entry = enter();
  const inode = () => statSync(join(entry.list.folder, entry.list.ids()[0])).ino;
  const before = inode();
  await entry.refresh();
  expect(inode()).toBe(before);
  rmSync(join(root, 'data'), { recursive: true });
  await entry.refresh();
  expect([existsSync(join(root, 'data')), entry.failure]).toEqual([false, undefined]);
});

it('a host whose write has failed recovers when its old entry is back', async () => {
  const entry = enter();
  const file = join(entry.list.folder, entry.list.ids()[0]);
  const content = readFileSync(file);
  rmSync(file);
  mkdirSync(`${file}.new`);
  await entry.refresh();
  expect(entry.failure).toBeDefined();
  rmSync(`${file}.new`, { recursive: true });
  writeFileSync(file, content);
  await entry.refresh();
  expect(entry.failure).toBeUndefined();
});

it('the list has the permissions of the folder around it', () => {
  enter().close();
  chmodSync(join(root, 'data'), 0o770);
  expect(statSync(enter().list.folder).mode).toBe(statSync(join(root, 'data')).mode);
});
