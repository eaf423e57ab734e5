/** `local()` on volumes and with versions of SQLite that this file imitates. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { local, states } from '../../../../src/index.ts';

/** The types of mount points, as statfs(2) returns them. */
const mounts = vi.hoisted(() => new Map<string, bigint | Error>());

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const statfsSync = (path: string) => {
    const point = [...mounts.keys()].findLast((one) => fs.realpathSync(path).startsWith(one));
    const type = mounts.get(point!) ?? 0xef53n;
    if (type instanceof Error) throw type;
    return { type };
  };
  return { ...fs, statfsSync };
});

const parent = realpathSync(mkdtempSync(join(tmpdir(), 'beamish-volumes-')));
afterAll(() => rmSync(parent, { recursive: true }));
afterEach(() => mounts.clear());

function mount(type: bigint | Error, at = mkdtempSync(join(parent, 'volume-'))): string {
  mkdirSync(at, { recursive: true });
  mounts.set(at, type);
  return at;
}

function pretend(object: object, name: string, value: unknown): void {
  const before = Object.getOwnPropertyDescriptor(object, name)!;
  Object.defineProperty(object, name, { value, configurable: true });
  onTestFinished(() => void Object.defineProperty(object, name, before));
}

const choiceAt = (folder: string) => abilitiesOf(local(folder)).prepare!();
const [EXT4, NFS, FUSE] = [0xef53n, 0x6969n, 0x65735546n];

describe('local()', () => {
  it.each([
    ['a home folder on NFS', NFS, 'NFS'],
    ['Azure Files', 0xfe534d42n, 'SMB'],
    ['CIFS, where the sign is extended', 0xffffffffff534d42n, 'SMB'],
    ['virtiofs of Podman or Docker Desktop, or a bucket', FUSE, 'FUSE'],
    ['a drive of Windows in WSL 2', 0x01021997n, '9P'],
    ['WSL 1', 0x53464846n, 'a folder that a virtual machine shares'],
    ['a bind mount of Docker Desktop', 0x6a656a63n, 'a folder that a virtual machine shares'],
    ['Lustre', 0x0bd00bd0n, 'a cluster file system'],
  ])('uses files on %s', (_title, type, name) => {
    const root = join(mount(type), 'not', 'there', 'yet');
    expect(choiceAt(root)).toContain(`uses files, because it is on ${name}`);
    expect(statSync(join(root, 'keys')).isDirectory()).toBe(true);
  });

  it.each([EXT4, 0x58465342n, 0x9123683en, 0x794c7630n])('uses SQLite on the local type %s', (type) => {
    expect(choiceAt(mount(type))).toContain('uses SQLite');
  });

  it('uses SQLite on a named volume inside a bind mount', () => {
    expect(choiceAt(mount(EXT4, join(mount(FUSE), 'data')))).toContain('uses SQLite');
  });

  it('follows a link to a network volume', () => {
    const link = join(mount(EXT4), 'data');
    symlinkSync(mount(NFS), link);
    expect(choiceAt(link)).toContain('it is on NFS');
  });

  it('uses files if it cannot know the volume', () => {
    expect(choiceAt(mount(new Error('ENOSYS')))).toMatch(/uses files, .* is not known \(ENOSYS\)/);
  });

  it('trusts only the type of the system volume on macOS', () => {
    pretend(process, 'platform', 'darwin');
    expect(choiceAt(mount(EXT4))).toContain('uses SQLite');
    expect(choiceAt(mount(30n))).toContain('uses files');
  });

  it('uses files on a network drive of Windows', () => {
    const [drive, disk] = [mount(EXT4), mount(EXT4)];
    pretend(process, 'platform', 'win32');
    pretend(realpathSync, 'native', (path: string) => (path === drive ? '\\\\server\\share' : 'C:\\data'));
    expect(choiceAt(drive)).toContain('it is on a network share');
    expect(choiceAt(disk)).toContain('uses SQLite');
  });

  it('uses files with an SQLite that loses commits', () => {
    pretend(process.versions, 'sqlite', '3.51.2');
    expect(choiceAt(mount(EXT4))).toContain('uses files, because this runtime has SQLite 3.51.2');
  });

  it.each([
    ['has moved to a shared volume', (root) => mount(FUSE, root), 'it is on FUSE'],
    ['meets an older SQLite', () => pretend(process.versions, 'sqlite', '3.47.2'), 'has SQLite 3.47.2'],
    ['meets no SQLite', () => pretend(process, 'getBuiltinModule', () => undefined), 'has no node:sqlite'],
  ])('refuses a database that %s', async (_title, change, why) => {
    const root = mount(EXT4);
    await states(local(root)).put('order/1', 1);
    change(root);
    expect(() => choiceAt(root)).toThrow(why);
    await expect(local(root).open('order/1')).rejects.toThrow(why);
    await expect(local(root).keys('order')).rejects.toThrow(why);
    await expect(states(local(root)).list()).rejects.toThrow(why);
  });
});
