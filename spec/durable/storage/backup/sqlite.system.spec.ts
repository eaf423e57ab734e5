import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { load } from '../../../../src/durable/storage/backends/sqlite/file.ts';
import { files, local, sqlite, states } from '../../../../src/index.ts';
import { runs } from '../../../support/seeds.ts';
import { backupCases, Cart, contentOf, OLD, PRESENT, prepared, startHost } from './cases.ts';

describe('with SQLite', () => {
  backupCases('SQLite', runs(8, 1));

  it('the backup of sqlite() is one file, which local() restores too', async () => {
    const { top, data, backup, saved } = await prepared('SQLite');
    const file = join(top, 'new/shop.db');
    await states(sqlite(join(backup, 'keys'))).backup(file);
    await expect(states(sqlite(file)).restore(data)).rejects.toThrow('is itself a backup');
    await expect(states(sqlite(top)).restore(file)).rejects.toThrow('Give the path of a database file');
    fs.chmodSync(top, 0o755);
    await states(sqlite(join(top, 'drill.db'))).restore(file);
    expect(fs.statSync(join(top, 'drill.db')).mode & 0o777).toBe(0o600);
    await saved.restore(file);
    expect(fs.readdirSync(join(top, 'new'))).toEqual(['shop.db']);
    expect(await contentOf(data)).toEqual(OLD);
  });

  it("another program's database is not backed up or replaced, and an empty file is only replaced", async () => {
    const { top, backup } = await prepared('SQLite');
    const file = join(top, 'users.db');
    const saved = states(sqlite(file));
    const database = new (load().DatabaseSync)(file);
    database.exec('CREATE TABLE users (name)');
    await expect(saved.backup(join(top, 'next'))).rejects.toThrow('not a storage of Beamish');
    await expect(saved.restore(backup)).rejects.toThrow('tables of another program');
    database.exec('CREATE TABLE entities (key)');
    database.close();
    await expect(saved.restore(backup)).rejects.toThrow('tables of another program');
    fs.truncateSync(file);
    await expect(saved.backup(join(top, 'next'))).rejects.toThrow('not a storage of Beamish');
    await saved.restore(backup);
    expect(await saved.list()).toEqual(Object.keys(OLD));
  });

  it("a restore loses neither the user's newer table nor a file that is no database", async () => {
    const { top, data, backup, saved } = await prepared('SQLite');
    const database = new (load().DatabaseSync)(join(data, 'keys'));
    database.exec('CREATE TABLE users (name)');
    database.close();
    await expect(saved.restore(backup)).rejects.toThrow('the backup lacks: ["users"]');
    fs.writeFileSync(join(top, 'notes.txt'), 'my notes');
    await states(sqlite(join(top, 'notes.txt'))).restore(backup);
    const kept = fs.readdirSync(top).find((name) => name.startsWith('notes.txt.damaged-'));
    expect(fs.readFileSync(join(top, kept), 'utf8')).toBe('my notes');
  });

  it("a backup has the commits in a crashed program's log, and leaves that log as it is", async () => {
    const { top, data } = await prepared('SQLite');
    await (await startHost(data)).client(Cart('ada')).add();
    const crashed = join(top, 'crashed');
    execFileSync('cp', ['-r', data, crashed]);
    const log = fs.readFileSync(join(crashed, 'keys-wal'));
    await states(local(crashed)).backup(join(top, 'next'));
    expect(fs.readFileSync(join(crashed, 'keys-wal')).equals(log)).toBe(true);
    expect(await contentOf(join(top, 'next'))).toMatchObject({ 'cart/ada': { count: 3 } });
  });

  it.each(['keys/id_rsa', 'keys/prod/tls', 'alarms/rules.yml', 'open/todo.md'])(
    'a restore of files does not delete %s',
    async (name) => {
      const { top, backup } = await prepared('files');
      const file = join(top, 'app', name);
      fs.mkdirSync(dirname(file), { recursive: true });
      fs.writeFileSync(file, 'mine\n');
      await expect(states(local(join(top, 'app'))).restore(backup)).rejects.toThrow(
        'not a storage of Beamish',
      );
      expect(fs.readFileSync(file, 'utf8')).toBe('mine\n');
    },
  );

  it('a restore of files replaces a folder whose states were deleted', async () => {
    const { data, backup, saved } = await prepared('files');
    for (const paths of [['keys'], ['keys/cart/ada', 'keys/cart/ben']]) {
      for (const path of paths) fs.rmSync(join(data, path), { recursive: true });
      await saved.restore(backup);
      expect(await contentOf(data)).toEqual(OLD);
    }
  });

  it('a backup inside the app has the writes in the log, and keeps the locks of the app', async () => {
    const { top, data, saved } = await prepared('SQLite');
    await (await startHost(data)).client(Cart('ada')).add();
    await saved.backup(join(top, 'next'));
    if (process.platform === 'linux')
      expect(fs.readFileSync('/proc/locks', 'utf8')).toContain(`:${fs.statSync(join(data, 'keys')).ino} `);
    expect(await contentOf(join(top, 'next'))).toMatchObject({ 'cart/ada': { count: 3 } });
  });

  it('the log of a lost database is not applied to the restored one', async () => {
    const { top, data, backup } = await prepared('SQLite');
    await (await startHost(data)).client(Cart('ada')).add();
    const lost = join(top, 'lost');
    fs.cpSync(join(data, 'keys-wal'), join(lost, 'keys-wal'));
    await states(local(lost)).restore(backup);
    expect(await contentOf(lost)).toEqual(OLD);
  });

  it('a backup of the other kind is restored only into a new folder', async () => {
    const [one, other] = [await prepared('SQLite'), await prepared('files')];
    await expect(one.saved.restore(other.backup)).rejects.toThrow('into a new folder');
    await expect(other.saved.restore(one.backup)).rejects.toThrow('into a new folder');
    const next = join(one.top, 'next');
    await expect(states(files(next)).restore(one.backup)).rejects.toThrow('files() cannot use');
    await expect(states(sqlite(next)).restore(other.backup)).rejects.toThrow('sqlite() cannot use');
    await states(local(next)).restore(other.backup);
    expect(await Promise.all([one.data, other.data, next].map(contentOf))).toEqual([PRESENT, PRESENT, OLD]);
  });
});
