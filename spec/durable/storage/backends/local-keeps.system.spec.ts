/** A storage on disk keeps what was written, and nothing else. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { load, recognizerOf } from '../../../../src/durable/storage/backends/sqlite/file.ts';
import { WriteAheadLog } from '../../../../src/durable/storage/backends/sqlite/write-ahead-log.ts';
import { writeBackup } from '../../../../src/durable/storage/backup/index.ts';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { BLANK_MS } from '../../../../src/durable/storage/contract/sweeper.ts';
import { entity, files, local, type Storage, sqlite, states } from '../../../../src/index.ts';
import { openNodes } from '../../../support/nodes.ts';

const SHARD = { shard: 1, alarm: undefined };

const Customer = entity('customer', { state: { address: '' }, index: ['address'] }, (self) => {
  const notes = self.table<string, string>('notes');
  const visits = self.feed<string>('visits');
  return {
    set: (address: string) => (self.state.address = address),
    get: () => self.state.address,
    note: (text: string) => void notes.set('first', text),
    clearNotes: () => notes.clear(),
    erase: () => self.remove(),
    readNote: () => notes.get('first'),
    visit: (text: string) => void visits.push(text),
    echo: (text: string) => {
      self.state.address += '.';
      return text.toUpperCase();
    },
  };
});

function newRoot(): string {
  const parent = mkdtempSync(join(tmpdir(), 'beamish-keeps-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return join(parent, 'data');
}

async function customersOn(storage: Storage) {
  const nodes = await openNodes();
  const node = await nodes.start({ entities: [Customer], storage });
  return { node, ada: node.client(Customer('ada')), ben: node.client(Customer('ben')) };
}

async function save(storage: Storage, key: string, state: unknown): Promise<unknown> {
  const { token } = await storage.open(key);
  await storage.save(key, state, token, SHARD);
  return token;
}

const filesWith = (root: string, text: string): string[] =>
  readdirSync(root, { recursive: true, encoding: 'utf8' })
    .map((name) => join(root, name))
    .filter((path) => statSync(path).isFile() && readFileSync(path).includes(text));

function flip(file: string, text: string): void {
  const bytes = readFileSync(file);
  expect(bytes.includes(text)).toBe(true);
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at)) bytes[at]! ^= 1;
  writeFileSync(file, bytes);
}

function change(file: string, sql: string): void {
  const database = new (load().DatabaseSync)(file);
  database.exec(sql);
  database.close();
}

describe.each([
  ['local()', local],
  ['files()', files],
])('a folder of %s', (_, storageAt) => {
  it('is not created again while it is away, and works when it is back', async () => {
    const root = newRoot();
    const storage = storageAt(root);
    onTestFinished(() => storage.close!());
    const token = await save(storage, 'account/ada', 100);
    const blank = await storage.open('order/1');
    renameSync(root, `${root}.away`);
    const uses = [
      () => storage.open('account/ada'),
      () => storage.save('account/ada', 1, token, { shard: 1, alarm: 5 }),
      () => storage.save('order/1', 1, blank.token, SHARD),
      () => storage.remove('account/ada', token),
      () => storage.due(1, 10),
      () => storage.keys('account'),
      () => abilitiesOf(storage).health!().check(),
    ];
    for (const use of uses) await expect(use()).rejects.toThrow();
    await storage.close!();
    await expect(storage.open('account/ada')).rejects.toThrow(/keys.* has been deleted.* restore a backup/);
    expect(existsSync(root)).toBe(false);
    renameSync(`${root}.away`, root);
    expect((await storage.open('account/ada')).state).toBe(100);
  });

  it.each(['moved', 'deleted'])('that was %s is not confused with a new one of its name', async (how) => {
    const root = newRoot();
    const storage = storageAt(root);
    onTestFinished(() => storage.close!());
    await save(storage, 'account/ada', 100);
    if (how === 'moved') renameSync(root, `${root}.away`);
    else rmSync(root, { recursive: true });
    await expect(storage.open('account/ada')).rejects.toThrow();
    await states(storageAt(root)).put('account/ben', 1);
    await expect(storage.open('account/ada')).rejects.toThrow('another one has its name');
    await expect(abilitiesOf(storage).health!().check()).rejects.toThrow('another one has its name');
    if (how === 'deleted') return;
    rmSync(root, { recursive: true });
    renameSync(`${root}.away`, root);
    expect((await storage.open('account/ada')).state).toBe(100);
  });

  it('may be moved while no node runs', async () => {
    const root = newRoot();
    const { node, ada } = await customersOn(storageAt(root));
    await ada.set('Baker Street');
    await node.stop();
    renameSync(root, `${root}.moved`);
    expect(await (await customersOn(storageAt(`${root}.moved`))).ada.get()).toBe('Baker Street');
  });

  it('has no overwritten state or row when the node has stopped', async () => {
    const root = newRoot();
    const { node, ada } = await customersOn(storageAt(root));
    await ada.note('old note');
    await ada.set('old address');
    await ada.note('new note');
    await ada.set('new address');
    await node.stop();
    expect([...filesWith(root, 'old note'), ...filesWith(root, 'old address')]).toEqual([]);
    const again = await customersOn(storageAt(root));
    expect([await again.ada.get(), await again.ada.readNote()]).toEqual(['new address', 'new note']);
  });

  it.each(['erase', 'clearNotes'])('has no rows after %s() and a stop, nor has a backup', async (method) => {
    const [root, backup] = [newRoot(), newRoot()];
    const storage = storageAt(root);
    const { node, ada, ben } = await customersOn(storage);
    await Promise.all([ada.note('note of Ada'), ben.note('note of Ben')]);
    await ada[method]();
    await writeBackup(abilitiesOf(storage).onDisk, backup);
    await node.stop();
    expect([...filesWith(root, 'note of Ada'), ...filesWith(join(backup, '..'), 'note of Ada')]).toEqual([]);
    expect(filesWith(root, 'note of Ben')).toHaveLength(1);
    expect(filesWith(join(backup, '..'), 'note of Ben')).toHaveLength(1);
  });

  it('has no rows of a key that states() has removed', async () => {
    const root = newRoot();
    const { node, ada, ben } = await customersOn(storageAt(root));
    await Promise.all([ada.note('note of Ada'), ben.note('note of Ben')]);
    await node.stop();
    await states(storageAt(root)).remove('customer/ada');
    expect(filesWith(root, 'note of Ada')).toEqual([]);
    expect(filesWith(root, 'note of Ben')).toHaveLength(1);
  });
});

it('the sweep of files() erases what a crash has left, and what a quiet process has overwritten', async () => {
  const root = newRoot();
  const { node, ada } = await customersOn(files(root));
  await ada.note('old note');
  await ada.note('new note');
  const file = join(root, 'keys/customer/ada');
  const appended = readFileSync(file);
  await node.stop();
  const sweep = async (storage: Storage, holder: { token?: unknown }) => {
    const slowestClock = async () => ({ ms: Date.now(), hosts: 1 });
    const host = { nowMs: Date.now, slowestClock, holderOf: () => holder };
    for await (const _ of abilitiesOf(storage).sweeper!.sweep(host));
    return filesWith(root, 'old note');
  };

  writeFileSync(file, appended);
  expect(await sweep(files(root), {})).toEqual([]);

  writeFileSync(file, appended);
  const storage = files(root);
  const { token } = await storage.open('customer/ada');
  expect(await sweep(storage, { token })).toEqual([file]);
  const yesterday = new Date(Date.now() - BLANK_MS - 1_000);
  utimesSync(file, yesterday, yesterday);
  expect(await sweep(storage, { token })).toEqual([]);
  expect(filesWith(root, 'new note')).toEqual([file]);
});

it('the compaction of files() after a stop leaves a key alone that another process has opened', async () => {
  const root = newRoot();
  const { node, ada } = await customersOn(files(root));
  await ada.note('old note');
  await ada.note('new note');
  await save(files(root), 'customer/ada', 'of the next process');
  await node.stop();
  expect((await files(root).open('customer/ada')).state).toBe('of the next process');
});

describe('an empty database', () => {
  it('fails the start with local(), and a restore repairs it', async () => {
    const root = newRoot();
    await states(local(root)).put('customer/ada', { address: 'Baker Street' });
    await states(local(root)).backup(`${root}.backup`);
    truncateSync(join(root, 'keys'));
    writeFileSync(join(root, 'keys-wal'), 'the last saves');
    await expect(customersOn(local(root))).rejects.toThrow(/keys is empty. Restore a backup/);
    await expect(states(local(root)).list()).rejects.toThrow('is empty');
    expect(readFileSync(join(root, 'keys-wal'), 'utf8')).toBe('the last saves');
    await states(local(root)).restore(`${root}.backup`);
    expect(await (await customersOn(local(root))).ada.get()).toBe('Baker Street');
  });

  it('that was copied without the log with its tables fails the calls of local()', async () => {
    const root = newRoot();
    mkdirSync(root);
    change(join(root, 'keys'), 'PRAGMA journal_mode = WAL');
    await expect(local(root).open('customer/ada')).rejects.toThrow('emptied');
  });

  it('that a crash has left during its creation is a new one', async () => {
    const root = newRoot();
    abilitiesOf(local(root)).prepare!();
    expect(statSync(join(root, 'keys')).size).toBe(0);
    await states(local(root)).put('customer/ada', {});
    expect(readdirSync(root)).toEqual(['keys']);
  });

  it('is a new one for sqlite(), but only at its first use', async () => {
    const file = newRoot();
    writeFileSync(file, '');
    const storage = sqlite(file);
    await save(storage, 'account/ada', 100);
    await storage.close!();
    truncateSync(file);
    await expect(storage.open('account/ada')).rejects.toThrow('emptied');
    rmSync(file);
    await expect(storage.open('account/ada')).rejects.toThrow('deleted');
    expect(existsSync(file)).toBe(false);
  });
});

describe('a flipped bit in SQLite', () => {
  async function damaged(text: string) {
    const root = newRoot();
    const { node, ada, ben } = await customersOn(local(root));
    const echo = (on: typeof node) => on.client(Customer('ada'), { idempotencyKey: 'once' }).echo('a reply');
    await ada.note('a row');
    await ada.visit('an event');
    await echo(node);
    await Promise.all([ada.set('a state'), ben.set('Baker Street')]);
    await node.stop();
    // An open without a write keeps the checksum.
    const storage = local(root);
    await storage.open('customer/ada');
    await storage.close!();
    flip(join(root, 'keys'), text);
    return { root, echo };
  }

  it.each(['a state', 'an event', 'a row', 'A REPLY'])(
    'in %s fails only its key, until a repair',
    async (text) => {
      const { root, echo } = await damaged(text);
      const error = /customer\/ada in .* does not match its checksum. Restore a backup/;
      const { node, ada, ben } = await customersOn(local(root));
      await expect(text === 'A REPLY' ? echo(node) : ada.readNote()).rejects.toThrow(error);
      expect(await ben.get()).toBe('Baker Street');
      await node.stop();

      const stored = states(local(root));
      expect(await stored.list()).toEqual(['customer/ada', 'customer/ben']);
      // `show` only counts the rows.
      if (text !== 'a row') await expect(stored.show('customer/ada')).rejects.toThrow(error);
      await expect(stored.backup(`${root}.backup`)).rejects.toThrow(error);
      if (text === 'a row') await stored.remove('customer/ada');
      await stored.put('customer/ada', { address: 'repaired' }, { repair: true });
      await stored.backup(`${root}.backup`);
      expect(await (await customersOn(local(root))).ada.get()).toBe('repaired');
    },
  );

  it('fails a query that may need its key, and keeps that key out of the reach of a write', async () => {
    const { root } = await damaged('a state');
    await expect(states(local(root)).put('customer/ada', {})).rejects.toThrow('checksum');
    await states(local(root)).reindex('customer');
    const { node, ada } = await customersOn(local(root));
    await expect(ada.set('')).rejects.toThrow('checksum');
    for (const address of ['` state', 'Baker Street'])
      await expect(node.entityKeys(Customer, { where: { address } })).rejects.toThrow(
        /stopped at customer\/ada.*checksum/,
      );
    await node.stop();
    expect(filesWith(root, '` state')).toHaveLength(1);
  });

  it('in the chain of a large value fails none of the keys that load at the same time', async () => {
    const file = newRoot();
    const storage = sqlite(file);
    onTestFinished(() => storage.close!());
    await save(storage, 'note/ada', 'x'.repeat(20_000));
    await save(storage, 'note/ben', 'tea');
    await storage.close!();
    const bytes = readFileSync(file);
    // Each page of a large value begins with the number of the next one.
    bytes[bytes.indexOf('x'.repeat(4_092)) - 4]! ^= 1;
    writeFileSync(file, bytes);
    expect(await Promise.allSettled([storage.open('note/ada'), storage.open('note/ben')])).toMatchObject([
      { reason: { message: expect.stringContaining('malformed') } },
      { value: { state: 'tea' } },
    ]);
  });

  it('is not seen in a state that a writer without checksums has replaced', async () => {
    const file = newRoot();
    const storage = sqlite(file);
    onTestFinished(() => storage.close!());
    await save(storage, 'account/ada', 100);
    change(file, "UPDATE entities SET token = randomblob(16), state = x'c165'");
    expect((await storage.open('account/ada')).state).toBe(101);
  });

  it('in a name in the index lets no key look new', async () => {
    const file = newRoot();
    const keys = Array.from({ length: 300 }, (_, at) => `account/${100 + at}x`);
    const storage = sqlite(file);
    await Promise.all(keys.map((key) => save(storage, key, 77)));
    await storage.close!();
    const sound = readFileSync(file);
    let failures = 0;
    for (const name of ['100x', '250x', '399x'])
      for (let at = sound.indexOf(name); at >= 0; at = sound.indexOf(name, at + 1))
        for (const offset of [0, 3]) {
          const bytes = Buffer.from(sound);
          bytes[at + offset]! ^= 1;
          writeFileSync(file, bytes);
          const results = await Promise.allSettled(keys.map((key) => storage.open(key)));
          await storage.close!();
          for (const result of results)
            if (result.status === 'fulfilled') expect(result.value.state).toBe(77);
            else {
              expect(result.reason.message).toMatch(/restore a backup/i);
              failures += 1;
            }
        }
    expect(failures).toBeGreaterThanOrEqual(6);
  });

  it('cannot give a key the state of another', async () => {
    const file = newRoot();
    const storage = sqlite(file);
    onTestFinished(() => storage.close!());
    await save(storage, 'account/ada', 100);
    change(file, "UPDATE entities SET key = 'account/ade'");
    await expect(storage.open('account/ade')).rejects.toThrow('checksum');
  });
});

describe('SQLite keeps no overwritten value', () => {
  it('in the unused parts of its pages, when the node has stopped', async () => {
    const root = newRoot();
    const storage = local(root);
    const { node } = await customersOn(storage);
    const keys = Array.from({ length: 1_500 }, (_, at) => `note/${at}`);
    for (const [round, text] of ['secret', 'secret', 'secret', 'public'].entries())
      await Promise.all(
        keys.map((_, at) =>
          save(storage, keys[(at * 611) % keys.length]!, text.repeat(((at * (round + 7)) % 53) + 1)),
        ),
      );
    await node.stop();
    expect(filesWith(root, 'secret')).toEqual([]);
  });

  it('after a run in which only the sweep has deleted', async () => {
    const file = newRoot();
    const storage = sqlite(file);
    await storage.open(`note/${'x'.repeat(50_000)}`);
    await storage.close!();
    const { sweeper } = abilitiesOf(storage);
    const ms = Date.now() + 2 * BLANK_MS;
    const host = { nowMs: () => ms, slowestClock: async () => ({ ms, hosts: 1 }), holderOf: () => ({}) };
    for await (const _ of sweeper!.sweep(host));
    await sweeper!.finish!();
    await storage.close!();
    expect(filesWith(join(file, '..'), 'xxxxxxxx')).toEqual([]);
    const database = new (load().DatabaseSync)(file);
    onTestFinished(() => database.close());
    expect(database.prepare('SELECT ms FROM beamish_rewrites').get()!.ms).toBeLessThanOrEqual(Date.now());
  });

  it('in a log that is never idle', () => {
    const file = newRoot();
    const database = new (load().DatabaseSync)(file);
    database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; CREATE TABLE notes (text)');
    const log = WriteAheadLog.of(database, true)!;
    const sizes = Array.from({ length: 60 }, () => {
      database.exec("INSERT INTO notes VALUES ('x')");
      log.checkpointIfIdle();
      return statSync(`${file}-wal`).size;
    });
    log.stopWatching();
    database.close();
    expect(sizes.indexOf(0)).toBe(59);
  });
});

it("a database that gets the app's own tables and id stays the same database", () => {
  const file = newRoot();
  const database = new (load().DatabaseSync)(file);
  onTestFinished(() => database.close());
  const isSame = recognizerOf(database, file);
  database.exec('CREATE TABLE orders (id); PRAGMA application_id = 7');
  expect(isSame(database)).toBe(true);
});
