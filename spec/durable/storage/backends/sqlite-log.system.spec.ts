/** What `sqlite()` does for its write-ahead log: checkpoints, and the repair of lost locks and files. */

import { execFileSync, spawnSync } from 'node:child_process';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Connection } from '../../../../src/durable/storage/backends/sqlite/connection.ts';
import { load } from '../../../../src/durable/storage/backends/sqlite/file.ts';
import { openLockWatch } from '../../../../src/durable/storage/backends/sqlite/locks.ts';
import { Transactions } from '../../../../src/durable/storage/backends/sqlite/transactions.ts';
import { abilitiesOf, inspectionOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { type Storage, sqlite } from '../../../../src/index.ts';
import { wholeValue } from '../whole-value.ts';

const onLinux = { skip: process.platform !== 'linux' };

function newFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, 'keys');
}

const save = async (storage: Storage, key: string, state: unknown = 1): Promise<void> =>
  storage.save(key, state, (await storage.open(key)).token, { shard: 1, alarm: undefined });

/** Returns a storage that has the key `n/first`. */
async function started(file = newFile()) {
  const storage = sqlite(file);
  const errors: string[] = [];
  const health = abilitiesOf(storage).health!();
  health.onError!((message) => errors.push(message));
  onTestFinished(() => storage.close!());
  await save(storage, 'n/first');
  return { file, storage, errors, health };
}

function inOtherProcess(file: string, code: string): string {
  const program = `const db = new (require('node:sqlite').DatabaseSync)(process.argv[1]); ${code}`;
  return spawnSync(process.execPath, ['-e', program, file], { encoding: 'utf8' }).stdout.trim();
}

/** What a restart after a crash would find. The reader deletes the log if nobody else has locks. */
const keysOnDisk = (file: string): string =>
  inOtherProcess(
    file,
    `console.log(...db.prepare('SELECT key FROM entities WHERE state NOT NULL ORDER BY 1').all().map((row) => row.key)); db.close()`,
  );

const copyInsideApp = (file: string): void => cpSync(dirname(file), dirname(newFile()), { recursive: true });
const logBytes = (file: string): number => statSync(`${file}-wal`).size;

function userConnection(file: string, sql = 'SELECT 1 FROM entities') {
  const database = new (load().DatabaseSync)(file);
  database.exec(sql);
  return database;
}

function transactionsOn(file: string): Transactions {
  const connection = new Connection(file, {
    acceptsAppLocks: true,
    mayCreate: () => true,
    connected: () => {},
    endangered: () => {},
  });
  onTestFinished(() => connection.close());
  return new Transactions(file, connection, { began: () => {}, rolledBack: () => {} });
}

describe('the log of sqlite()', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
  afterEach(() => void vi.useRealTimers());

  it('moves into the database when nobody writes, and then no file changes', async () => {
    const { file, storage, health } = await started();
    vi.advanceTimersByTime(2_000);
    const copy = newFile();
    execFileSync('cp', [file, copy]);
    expect(keysOnDisk(copy)).toBe('n/first');
    const times = () => ['', '-wal', '-shm'].map((end) => statSync(file + end).mtimeMs);
    const before = times();
    await storage.dueShards!(Date.now());
    await health.check();
    vi.advanceTimersByTime(60_000);
    expect(times()).toEqual(before);
    await storage.close!();
    expect(vi.getTimerCount()).toBe(0);
  });

  it.each(['idle', 'busy'])('shrinks after a long reader, while the storage is %s', async (load) => {
    const { file, storage } = await started();
    const reader = userConnection(file, 'BEGIN; SELECT 1 FROM entities');
    for (let i = 0; i < 40; i++) await save(storage, `n/${i}`, 'x'.repeat(1e6));
    vi.advanceTimersByTime(5_000);
    expect(logBytes(file)).toBeGreaterThan(4e7);
    reader.close();
    if (load === 'idle') vi.advanceTimersByTime(1_000);
    else await save(storage, 'n/next');
    expect(logBytes(file)).toBeLessThanOrEqual(load === 'idle' ? 0 : 32_768_000);
  });

  it('reports nothing while other connections come and go, also behind a symbolic link', async () => {
    const first = await started();
    const link = newFile();
    symlinkSync(first.file, link);
    const { storage, errors } = await started(link);
    await first.storage.close!();
    userConnection(link).close();
    keysOnDisk(link);
    await save(storage, 'n/next');
    vi.advanceTimersByTime(5_000);
    expect([...first.errors, ...errors]).toEqual([]);
  });

  it.each([['-wal'], ['-shm'], ['-wal', '-shm']])(
    'loses nothing when %s is deleted (%#)',
    async (...ends) => {
      const { file, storage, errors } = await started();
      const other = await started(file);
      const { token } = await storage.open('n/next');
      for (const end of ends) rmSync(file + end);
      await storage.save('n/next', 1, token, { shard: 1, alarm: undefined });
      await save(other.storage, 'n/other');
      expect(keysOnDisk(file)).toBe('n/first n/next n/other');
      expect(errors).toEqual([expect.stringContaining(`${file}${ends[0]} was deleted`)]);
    },
  );

  it.each(['the timer', 'close()', 'a new storage'])('is saved after its deletion by %s', async (who) => {
    const { file, storage, errors } = await started();
    rmSync(`${file}-wal`);
    if (who === 'the timer') vi.advanceTimersByTime(1_000);
    else await (who === 'close()' ? storage.close!() : started(file));
    expect(keysOnDisk(file)).toBe('n/first');
    await expect.poll(() => errors).toHaveLength(1);
  });

  it('is saved before the answer if it is deleted during a transaction', async () => {
    const file = newFile();
    await transactionsOn(file).run((database) => {
      database.exec("INSERT INTO entities (key, state) VALUES ('n/late', 1)");
      rmSync(`${file}-wal`);
    });
    expect(keysOnDisk(file)).toBe('n/late');
  });

  it('gets no write if it is deleted just before a transaction has the write lock', async () => {
    const file = newFile();
    const needsSync = vi
      .fn(() => true)
      .mockImplementationOnce(() => {
        rmSync(`${file}-wal`);
        return true;
      });
    expect(await transactionsOn(file).run(() => existsSync(`${file}-wal`), needsSync)).toBe(true);
  });

  it('acknowledges no commit during which its index was deleted', async () => {
    const file = newFile();
    const written = transactionsOn(file).run((database) => {
      database.exec("INSERT INTO entities (key, state) VALUES ('n/late', 1)");
      rmSync(`${file}-shm`);
    });
    await expect(written).rejects.toThrow('-shm was deleted during a write');
  });

  it('stays open after its deletion until a reader lets the checkpoint pass', async () => {
    const { file, storage, health, errors } = await started();
    const reader = userConnection(file, 'BEGIN; SELECT 1 FROM entities');
    await save(storage, 'n/next');
    rmSync(`${file}-wal`);
    const saved = save(storage, 'n/waiting');
    await expect(health.check()).rejects.toThrow('prevents the repair');
    reader.close();
    await saved;
    expect(keysOnDisk(file)).toBe('n/first n/next n/waiting');
    expect(errors).toHaveLength(1);
  });

  it.each(['folder', '', '-shm'])('gets its locks back after the app has read "%s"', onLinux, async (end) => {
    const { file, storage, errors } = await started();
    await started(file);
    for (const count of [1, 2]) {
      if (end === 'folder') copyInsideApp(file);
      else readFileSync(file + end);
      await save(storage, 'n/next');
      expect(errors).toEqual(Array(count).fill(expect.stringMatching(/lost SQLite's locks.*states backup/)));
    }
    expect(keysOnDisk(file)).toBe('n/first n/next');
    expect(existsSync(`${file}-wal`)).toBe(true);
  });

  it.each([true, false])(
    'counts the locks of another descriptor only if the app shares the file: %s',
    onLinux,
    (acceptsAppLocks) => {
      const file = newFile();
      const first = userConnection(file, 'PRAGMA journal_mode = WAL; CREATE TABLE users (name)');
      const watch = openLockWatch([file, `${file}-shm`], acceptsAppLocks);
      onTestFinished(() => watch.close());
      first.close();
      // These files take the numbers of the closed descriptors.
      const others = [1, 2, 3].map(() => openSync(process.execPath, 'r'));
      const second = userConnection(file, 'SELECT * FROM users');
      expect(watch.hasLocks()).toBe(acceptsAppLocks);
      second.close();
      expect(watch.hasLocks()).toBe(false);
      for (const descriptor of others) closeSync(descriptor);
    },
  );

  it('keeps the commits of a process that has begun a new log, and has crashed', async () => {
    const { file, storage } = await started();
    copyInsideApp(file);
    keysOnDisk(file);
    inOtherProcess(
      file,
      `db.exec("INSERT INTO entities (key, state) VALUES ('n/crashed', 1)"); process.kill(process.pid, 'SIGKILL')`,
    );
    await save(storage, 'n/next');
    expect(keysOnDisk(file)).toBe('n/crashed n/first n/next');
  });

  it(
    'is emptied after each commit while an open reader keeps the locks from returning',
    onLinux,
    async () => {
      const { file, storage, errors } = await started();
      const reader = inspectionOf(storage)!.reader();
      await wholeValue(reader, 'n/first');
      copyInsideApp(file);
      await save(storage, 'n/next', 2);
      expect(logBytes(file)).toBe(0);
      expect(await wholeValue(reader, 'n/next')).toBe(2);
      await reader.close!();
      vi.advanceTimersByTime(1_000);
      await save(storage, 'n/next');
      keysOnDisk(file);
      expect(logBytes(file)).toBeGreaterThan(0);
      expect(errors).toHaveLength(1);
    },
  );

  it.each(['a copy', 'rm'])(
    "gets no write while the app's connection uses a log lost by %s",
    onLinux,
    async (cause) => {
      const { file, storage, health } = await started();
      const own = userConnection(file);
      if (cause === 'rm') rmSync(`${file}-wal`);
      else {
        copyInsideApp(file);
        keysOnDisk(file);
      }
      const saved = save(storage, 'n/next');
      await expect(health.check()).rejects.toThrow('Close that connection');
      own.close();
      await saved;
      expect(keysOnDisk(file)).toBe('n/first n/next');
    },
  );

  it('gets no write if it was deleted between a repair and the next connection', onLinux, async () => {
    const { file, health } = await started();
    const own = userConnection(file);
    copyInsideApp(file);
    vi.advanceTimersByTime(1_000);
    keysOnDisk(file);
    await expect(health.check()).rejects.toThrow('Close that connection');
    own.close();
    await health.check();
  });
});
