/**
 * Whether several OS processes can share one database. They need memory that all of them map, which a network
 * volume does not give them, and an SQLite without the "WAL-reset bug" (sqlite.org/wal.html), which loses
 * commits. `local()` asks before it uses SQLite, and `sqlite()` warns (`other-writers.ts`). Node.js
 * brings a safe SQLite, but some builds of it, and other runtimes, use that of the operating system.
 */
import { existsSync, realpathSync, statfsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { messageOf } from '../../../../core/errors.ts';

export type Sqlite = typeof import('node:sqlite');

/** Nothing imports the module, because Bun 1.3 lacks it, and a flag of Node.js can switch it off. */
export const findSqlite = (): Sqlite | undefined => globalThis.process.getBuiltinModule('node:sqlite');

/**
 * File systems of Linux whose files another kernel may have open, by their numbers in statfs(2). SQLite
 * reports no error on most of them, and damages the database. FUSE includes virtiofs, SSHFS and buckets.
 */
const NETWORK_VOLUMES: Readonly<Record<string, readonly number[]>> = {
  NFS: [0x6969],
  SMB: [0x517b, 0xff534d42, 0xfe534d42],
  FUSE: [0x65735546],
  '9P': [0x01021997],
  Ceph: [0x00c36400],
  AFS: [0x5346414f, 0x6b414653],
  'a cluster file system': [
    0x0bd00bd0, 0x47504653, 0x01161970, 0x7461636f, 0x19830326, 0xaad7aaea, 0x20030528, 0x18031977,
  ],
  'a folder that a virtual machine shares': [0x6a656a63, 0x786f4256, 0xbacbacbc, 0x7c7c6673, 0x53464846],
};

/**
 * Returns undefined if OS processes can share a database at this path, which need not exist. `local()`
 * refuses an existing database for each reason too, so a new reason can lock users out.
 */
export function whyNotShared(file: string): string | undefined {
  const tooOld = (version: string | undefined): string | undefined =>
    version !== undefined && losesCommits(version)
      ? `this runtime has SQLite ${version}, and OS processes can share a database only from 3.51.3 on`
      : undefined;
  const obstacle = tooOld(globalThis.process.versions.sqlite) ?? whyNotLocal(file);
  if (obstacle !== undefined) return obstacle;
  const sqlite = findSqlite();
  if (sqlite === undefined) return 'this runtime has no node:sqlite';
  const database = new sqlite.DatabaseSync(':memory:');
  const version = versionOf(database);
  database.close();
  return tooOld(version);
}

/** Returns undefined if only this kernel can have the file open. */
export function whyNotLocal(file: string): string | undefined {
  let path = file;
  try {
    while (!existsSync(path) && path !== dirname(path)) path = dirname(path);
    const volume = networkVolumeAt(path);
    return volume && `it is on ${volume}, where SQLite is not safe`;
  } catch (error) {
    return `the type of its volume is not known (${messageOf(error)})`;
  }
}

function networkVolumeAt(path: string): string | undefined {
  const { platform } = globalThis.process;
  // This also resolves the letter of a network drive.
  if (platform === 'win32')
    return realpathSync.native(path).startsWith('\\\\') ? 'a network share' : undefined;
  // Some systems extend the sign of the 32 bits.
  const typeOf = (at: string) => Number(BigInt.asUintN(32, BigInt(statfsSync(at, { bigint: true }).type)));
  const type = typeOf(path);
  // macOS numbers its file systems as it loads them.
  if (platform !== 'linux')
    return type === typeOf('/') ? undefined : 'another type of volume than the system';
  return Object.keys(NETWORK_VOLUMES).find((name) => NETWORK_VOLUMES[name]!.includes(type));
}

/**
 * Creates an empty database if nothing has this name. `node:fs` must not open the file: when it closes it,
 * each connection of this OS process loses its locks.
 */
export function createDatabase(file: string): void {
  new (findSqlite()!.DatabaseSync)(file).close();
}

export const versionOf = (database: DatabaseSync): string =>
  String(database.prepare('SELECT sqlite_version() AS version').get()!.version);

export function losesCommits(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major !== 3) return major < 3;
  // Two older lines have the fix too.
  const firstFixed = { 44: 6, 50: 7, 51: 3 }[minor];
  return firstFixed === undefined ? minor < 51 : patch < firstFixed;
}
