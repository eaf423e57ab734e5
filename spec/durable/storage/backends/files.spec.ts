/** The folder of `files()`: copies, foreign files, damage, and folders of earlier releases. */
import {
  cpSync,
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
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import {
  type EntitySelf,
  entity,
  FencedError,
  files,
  local,
  type Storage,
  singleton,
  startNode,
} from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';

const parent = mkdtempSync(join(tmpdir(), 'beamish-files-'));
afterAll(() => rmSync(parent, { recursive: true }));
const newRoot = (): string => mkdtempSync(join(parent, 'root-'));

const SHARD = { shard: 7, alarm: undefined };
const LATE = 4_102_444_800_000;

async function save(storage: Storage, key: string, state: unknown, alarm?: number): Promise<unknown> {
  const { token } = await storage.open(key);
  await storage.save(key, state, token, { shard: 7, alarm });
  return token;
}

const stateOf = async (root: string, key: string): Promise<unknown> => (await files(root).open(key)).state;

describe('a copy of the folder', () => {
  it('has the newest states, also if it was made over older copies', async () => {
    const [root, backup] = [newRoot(), newRoot()];
    const storage = files(root);
    for (const night of [1, 2, 3]) {
      for (const key of ['a', 'b', 'c']) await save(storage, `room/${key}`, night);
      if (night === 2) await storage.remove('room/c', (await storage.open('room/c')).token);
      if (night === 3) await storage.remove('room/b', (await storage.open('room/b')).token);
      cpSync(root, backup, { recursive: true });
    }
    const copy = files(backup);
    expect([...(await copy.keys('room'))].sort()).toEqual(['a', 'c']);
    expect((await copy.open('room/a')).state).toBe(3);
    expect((await copy.open('room/b')).state).toBeUndefined();
  });

  it.each(['replaced', 'deleted'])(
    'makes the next save fail if a file is %s under a process',
    async (how) => {
      const [root, backup] = [newRoot(), newRoot()];
      const storage = files(root);
      const token = await save(storage, 'room/1', 'old');
      cpSync(root, backup, { recursive: true });
      await storage.save('room/1', 'new', token, SHARD);
      const file = join(root, 'keys', 'room', '1');
      if (how === 'deleted') rmSync(file);
      else cpSync(backup, root, { recursive: true });
      const failed = storage.save('room/1', 'newer', token, SHARD);
      await expect(failed).rejects.toThrow(FencedError);
      await expect(failed).rejects.toThrow(`${file} was replaced or deleted while room/1 was running`);
      expect(
        readdirSync(dirname((token as { own: string }).own)).flatMap((name) =>
          readdirSync(join(root, 'open/room/1', name)),
        ),
      ).toEqual([]);
      expect((await storage.open('room/1')).state).toBe(how === 'deleted' ? undefined : 'old');
    },
  );

  it('has all alarms, also if only the states were copied', async () => {
    const [root, copy] = [newRoot(), newRoot()];
    const long = 'x'.repeat(300);
    for (const key of ['room/1', `room/${long}`, 'clock', `${long}/1`]) await save(files(root), key, 1, 5);
    await save(files(root), 'room/none', 1);
    cpSync(join(root, 'keys'), join(copy, 'keys'), { recursive: true });
    expect([...(await files(copy).due(7, 10))].sort()).toEqual([
      'clock',
      'room/1',
      `room/${long}`,
      `${long}/1`,
    ]);
    // After a restore, the index belongs to other states.
    const storage = files(copy);
    await storage.save('room/1', 1, (await storage.open('room/1')).token, SHARD);
    expect(await storage.due(7, 10)).toHaveLength(3);
    await files(root).due(7, 10);
    cpSync(join(root, 'keys'), join(copy, 'keys'), { recursive: true });
    expect(await storage.due(7, 10)).toHaveLength(4);
  });
});

describe('in the folder', () => {
  it('the list of removed keys is made again if it is missing or belongs to other states', async () => {
    const [root, backup] = [newRoot(), newRoot()];
    const storage = files(root);
    const names = async () => [...(await storage.keys('room'))].sort();
    for (const key of ['a', 'b', 'c', 'd\u2028', 'x'.repeat(300)]) await save(storage, `room/${key}`, 1);
    for (const key of ['b', 'c', 'd\u2028', 'x'.repeat(300)])
      await storage.remove(`room/${key}`, (await storage.open(`room/${key}`)).token);
    expect(await names()).toEqual(['a']);
    await storage.due(7, 10);
    expect(await names()).toEqual(['a']);
    cpSync(join(root, 'keys'), join(backup, 'keys'), { recursive: true });
    await save(storage, 'room/b', 2);
    expect(await names()).toEqual(['a', 'b']);

    rmSync(join(root, 'removed'), { recursive: true });
    for (const restored of [files(root), files(backup)]) {
      const left = (await restored.keys('room')).length;
      await restored.due(7, 10);
      expect(await restored.keys('room')).toHaveLength(left);
      expect(await restored.keys('room')).not.toContain('c');
    }
  });

  it('foreign files are ignored', async () => {
    const root = newRoot();
    await save(files(root), 'room/42', 1, 5);
    for (const folder of ['keys', 'keys/room', 'open/room', 'open/room/42', 'alarms', 'alarms/7']) {
      for (const name of ['.DS_Store', 'Thumbs.db', '42~', '42.bak', 'desktop.ini'])
        writeFileSync(join(root, folder, name), 'x');
      for (const name of ['lost+found', '@eaDir', '42 copy']) mkdirSync(join(root, folder, name));
    }
    expect(await files(root).keys('room')).toEqual(['42']);
    expect(await files(root).due(7, 10)).toEqual(['room/42']);
    const storage = files(root);
    const { state, token } = await storage.open('room/42');
    expect(state).toBe(1);
    await storage.remove('room/42', token);
    expect(await stateOf(root, 'room/42')).toBeUndefined();
  });

  it.each<[string, (file: string) => void]>([
    ['empty', (file) => truncateSync(file, 0)],
    ['cut off', (file) => truncateSync(file, statSync(file).size - 1)],
    ['replaced by other text', (file) => writeFileSync(file, 'rubbish')],
    ['changed', (file) => writeFileSync(file, Buffer.concat([readFileSync(file), Buffer.from('x')]))],
  ])('a file that is %s is named, and harms no other key', async (_, damage) => {
    const root = newRoot();
    await save(files(root), 'room/1', 'first', 5);
    await save(files(root), 'room/2', 'second', 5);
    const file = join(root, 'keys/room/1');
    damage(file);
    await expect(files(root).open('room/1')).rejects.toThrow(`${file} is damaged`);
    await expect(files(root).open('room/1')).rejects.toThrow(naming('backup', 'delete'));
    expect(await stateOf(root, 'room/2')).toBe('second');
    expect(await files(root).keys('room')).toContain('2');
    expect(await files(root).due(7, 10)).toContain('room/2');
    rmSync(file);
    expect(await stateOf(root, 'room/1')).toBeUndefined();
  });

  it('a state of a newer release is refused and stays', async () => {
    const root = newRoot();
    await save(files(root), 'room/1', 1);
    const file = join(root, 'keys/room/1');
    const newer = readFileSync(file, 'latin1').replace('beamish-files 2', 'beamish-files 3');
    writeFileSync(file, newer, 'latin1');
    await expect(files(root).open('room/1')).rejects.toThrow(/has format 3, .* Update Beamish/);
    expect(readFileSync(file, 'latin1')).toBe(newer);
  });

  it('the right of another program to a key is named in the error', async () => {
    const root = newRoot();
    const storage = files(root);
    const token = (await save(storage, 'room/1', 1)) as { own: string };
    rmSync(token.own, { recursive: true });
    mkdirSync(join(dirname(token.own), `9_${'0'.repeat(16)}_1_other%2ehost`));
    const failed = storage.save('room/1', 2, token, SHARD);
    await expect(failed).rejects.toThrow(FencedError);
    await expect(failed).rejects.toThrow(/another program \(process 1 on other\.host\) .* option discovery/);
  });
});

it('the short file of a removed key is deleted after 30 days, unless the key is used again', async () => {
  const root = newRoot();
  const storage = files(root);
  const remove = async (key: string) => storage.remove(key, await save(storage, key, 1));
  for (const key of ['room/old', 'room/used', 'room/saved', 'room/new']) await remove(key);
  const old = new Date('2020-01-01');
  for (const name of ['old', 'used', 'saved']) utimesSync(join(root, 'keys/room', name), old, old);
  await save(storage, 'room/saved', 2);
  const used = await storage.open('room/used');
  const [today] = readdirSync(join(root, 'removed'));
  renameSync(join(root, 'removed', today!), join(root, 'removed/2020-01-01_1_host'));
  // Each program looks for such files at its first removal of a day.
  const next = files(root);
  await next.remove('room/other', await save(next, 'room/other', 1));
  await expect.poll(() => readdirSync(join(root, 'removed'))).toEqual([today]);
  expect(readdirSync(join(root, 'keys/room')).sort()).toEqual(['new', 'other', 'saved', 'used']);
  await storage.save('room/used', 3, used.token, SHARD);
  expect(await stateOf(root, 'room/saved')).toBe(2);
});

it('a state that is on the disk already is not written again, but a replaced process still gets an error', async () => {
  const root = newRoot();
  const storage = files(root);
  const token = await save(storage, 'room/1', ['same']);
  const file = join(root, 'keys', 'room', '1');
  const { ino } = statSync(file);
  await storage.save('room/1', ['same'], token, SHARD);
  expect(statSync(file).ino).toBe(ino);
  await files(root).open('room/1');
  await expect(storage.save('room/1', ['same'], token, SHARD)).rejects.toThrow(FencedError);
});

it('a key is opened before most of the saves that were waiting', { tags: 'slow' }, async () => {
  const storage = files(newRoot());
  const keys = Array.from({ length: 100 }, (_, i) => `room/${i}`);
  const tokens = await Promise.all(keys.map((key) => save(storage, key, 0)));
  let saved = 0;
  const saves = keys.map(async (key, i) => {
    await storage.save(key, 1, tokens[i], SHARD);
    saved += 1;
  });
  await storage.open('room/new');
  expect(saved).toBeLessThan(50);
  await Promise.all(saves);
});

interface Golden {
  readonly keys: readonly (readonly [key: string, alarm: number | null])[];
  /** The content of each file in base64, or null for an empty folder. */
  readonly files: Readonly<Record<string, string | null>>;
}

const goldenOf = (format: number): Golden =>
  JSON.parse(readFileSync(new URL(`../../../golden/files-${format}.json`, import.meta.url), 'utf8'));

function unpack(format = 1): string {
  const root = newRoot();
  for (const [path, content] of Object.entries(goldenOf(format).files)) {
    mkdirSync(join(root, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) writeFileSync(join(root, path), Buffer.from(content, 'base64'));
  }
  return root;
}

const value = (key: string) => ({
  key: `${key.length}`,
  map: new Map([[1, new Set(['x'])]]),
  at: new Date(0),
  big: 2n ** 80n,
  bytes: new Uint8Array([0, 255]),
  list: [null, 'ä'],
});

describe.each([1, 2])('a folder of format %i', (format) => {
  const golden = goldenOf(format);
  const namesIn = (entityName: string) =>
    golden.keys.flatMap(([key]) =>
      key.startsWith(`${entityName}/`) ? [key.slice(entityName.length + 1)] : [],
    );
  const due = golden.keys.flatMap(([key, alarm]) => (alarm === null ? [] : [key])).sort();

  it('opens whole', async () => {
    const root = unpack(format);
    const storage = files(root);
    const check = async () => {
      expect([...(await files(root).keys('room'))].sort()).toEqual([...namesIn('room'), 'null'].sort());
      expect(await files(root).keys('Größe')).toEqual(['x']);
      expect(await files(root).keys('n'.repeat(210))).toEqual(['x']);
      expect([...(await files(root).due(7, LATE + 1))].sort()).toEqual(due);
    };
    await check();
    for (const [key] of golden.keys) {
      const { state, token } = await storage.open(key);
      expect(state).toEqual(value(key));
      if (key === 'room/42') await storage.save(key, state, token, SHARD);
    }
    expect((await storage.open('room/null')).state).toBeNull();
    for (const key of ['room/opened', 'room/removed']) {
      const { state, token } = await storage.open(key);
      expect(state).toBeUndefined();
      await storage.save(key, 1, token, SHARD);
      await storage.remove(key, token);
    }
    // Programs with format 1 expect a folder here, so they fail instead of starting with an empty state.
    expect(statSync(join(root, 'keys/room/42')).isFile()).toBe(true);
    await check();
    for (const [key] of golden.keys) expect(await stateOf(root, key)).toEqual(value(key));
  });

  it.each([files, local])('keeps the states and alarms of entities in $name()', async (storageAt) => {
    const storage = storageAt(unpack(format));
    const Account = entity(
      'account',
      (self: EntitySelf<number>, _key: string, saved = 0) => {
        self.onSave(() => saved);
        return { read: () => saved };
      },
      { storage },
    );
    const Clock = singleton(
      'clock',
      (self: EntitySelf<number>, saved = 0) => {
        self.onSave(() => saved);
        return { read: () => saved };
      },
      { storage },
    );
    const node = await startNode({ entities: [Account, Clock] });
    expect(await node.call(Account('ada'), 'read')).toBe(25);
    expect(await node.call(Account('ben'), 'read')).toBe(7);
    expect(await node.call(Clock(), 'read')).toBe(1);
    expect([...(await node.entityKeys(Account))].sort()).toEqual(['ada', 'ben']);
    await node.stop();
  });
});

describe('a key of format 1', () => {
  const outer = 'keys/room/42';
  const innerOf = (root: string): string => join(root, outer, readdirSync(join(root, outer))[0]!);

  it('is migrated to the end if a program was killed meanwhile', async () => {
    const done = unpack();
    await files(done).open('room/42');
    const file = readFileSync(join(done, outer));
    const steps: ((root: string) => void)[] = [
      () => {},
      (root) => rmSync(join(innerOf(root), readdirSync(innerOf(root))[0]!)),
      (root) => rmSync(innerOf(root), { recursive: true }),
      (root) => renameSync(join(root, outer), join(root, `${outer}.old`)),
    ];
    for (const step of steps) {
      const root = unpack();
      mkdirSync(join(root, 'migrating/room'), { recursive: true });
      writeFileSync(join(root, 'migrating/room/42'), file);
      step(root);
      expect(await stateOf(root, 'room/42')).toEqual(value('room/42'));
      expect(existsSync(join(root, 'migrating/room/42'))).toBe(false);
      expect(await stateOf(root, 'room/42')).toEqual(value('room/42'));
    }
  });

  it('with copies of several days in one folder names them, and changes nothing', async () => {
    const root = unpack();
    const inner = innerOf(root);
    const copy = inner.replace(/[^/]*$/, (name) => `${'0'.repeat(24)}${name.slice(24)}`);
    cpSync(inner, copy, { recursive: true });
    await expect(files(root).open('room/42')).rejects.toThrow(
      /contains 2 states of room\/42.*Keep the right one/,
    );
    expect(existsSync(inner) && existsSync(copy)).toBe(true);
    rmSync(copy, { recursive: true });
    // A copy that somebody has given another name stays beside the new file.
    cpSync(inner, `${inner} copy`, { recursive: true });
    expect(await stateOf(root, 'room/42')).toEqual(value('room/42'));
    expect(readdirSync(join(root, `${outer}.old`))).toHaveLength(1);
  });

  it('names a damaged state, and keeps the folder', async () => {
    const root = unpack();
    const inner = innerOf(root);
    truncateSync(join(inner, readdirSync(inner)[0]!), 0);
    await expect(files(root).open('room/42')).rejects.toThrow(/keys\/room\/42\/.* is damaged/);
    expect(statSync(join(root, outer)).isDirectory()).toBe(true);
  });
});
