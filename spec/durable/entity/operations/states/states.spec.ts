import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { changeCopyMark } from '../../../../../src/durable/storage/contract/reserved-keys/copy-marks.ts';
import { MARK } from '../../../../../src/durable/storage/formats/appended.ts';
import {
  copies,
  EncodeError,
  files,
  memory,
  OptionsError,
  type Storage,
  states,
} from '../../../../../src/index.ts';
import { converged, SimCluster } from '../../../../../src/testing/index.ts';
import { naming } from '../../../../support/messages.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import {
  ADA,
  Cart,
  done,
  expectRepair,
  fill,
  LONG_KEY,
  RICH,
  shop,
  statesCases,
  Till,
  withNode,
} from './cases.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-states-'));
afterAll(() => rmSync(top, { recursive: true }));
const newFolder = (): string => mkdtempSync(join(top, 'files-'));
const tree = (folder: string) => readdirSync(folder, { recursive: true }).sort();

async function many(count: number): Promise<Storage> {
  const storage = memory();
  for (let i = 0; i < count; i += 1)
    await storage.save(`n/${i}`, i, (await storage.open(`n/${i}`)).token, { shard: 0, alarm: undefined });
  return storage;
}

describe('memory()', () => {
  statesCases(memory);

  it('can be changed after a simulated node has crashed', async () => {
    await using cluster = new SimCluster();
    const storage = memory();
    await cluster.start('a@a.sim', { entities: [Cart], storage });
    await expect(states(storage).put('cart/ada', {})).rejects.toThrow('a@a.sim hosts cart');
    cluster.crash('a@a.sim');
    await cluster.advance(20_000);
    await states(storage).put('cart/ada', {});
    expect(await states(storage).list()).toEqual(['cart/ada']);
  });
});

describe('files()', () => {
  statesCases(() => files(newFolder()));

  it('a damaged file is reported, and can be replaced or removed', () => {
    const root = newFolder();
    return expectRepair(files(root), () => writeFileSync(join(root, 'keys/cart/ada'), 'junk'));
  });

  it('a damaged file whose name is a hash is reported by its path', async () => {
    const root = newFolder();
    await states(await shop()).copy(files(root));
    const file = join(
      root,
      'keys/cart',
      readdirSync(join(root, 'keys/cart')).find((name) => name[0] === '~')!,
    );
    writeFileSync(file, '');
    expect(await states(files(root)).copy(memory())).toMatchObject({ copied: 3, failed: [{ key: file }] });
  });

  it('long keys are found in a folder that was renamed by hand', async () => {
    const root = newFolder();
    await states(await shop()).copy(files(root));
    renameSync(join(root, 'keys/cart'), join(root, 'keys/bag'));
    expect(await states(files(root)).list('bag')).toEqual(['bag/ada', `bag/${LONG_KEY}`]);
  });

  it.each([1, 2, 3])('format %i is copied whole, and its folder stays as it is', async (format) => {
    const root = newFolder();
    const golden = JSON.parse(
      readFileSync(join(import.meta.dirname, `../../../../golden/files-${format}.json`), 'utf8'),
    );
    for (const [path, content] of Object.entries<string | null>(golden.files)) {
      mkdirSync(join(root, content === null ? path : dirname(path)), { recursive: true });
      if (content !== null) writeFileSync(join(root, path), Buffer.from(content, 'base64'));
    }
    const [before, target] = [tree(root), memory()];
    expect(await states(files(root)).copy(target)).toMatchObject({ conflicts: [], failed: [] });
    expect(await states(files(root)).show('room/unknown')).toBeUndefined();
    expect(tree(root)).toEqual(before);
    const keys = await states(target).list();
    expect(keys).not.toEqual([]);
    expect(keys).toEqual(expect.arrayContaining((golden.keys ?? []).map(([key]: string[]) => key)));
    // Opening converts the keys of format 1.
    expect(await states(target).copy(files(root))).toMatchObject({ copied: 0, conflicts: [], failed: [] });
  });

  it('a mistyped folder is an error, and is not created', async () => {
    const root = join(top, 'mistyped');
    const saved = states(files(root));
    for (const read of [
      saved.list,
      () => saved.show('a/b'),
      () => saved.remove('a/b'),
      () => saved.copy(memory()),
    ])
      await expect(read()).rejects.toThrow(`there is no folder ${root}`);
    expect(existsSync(root)).toBe(false);
  });

  it('a node is found that has got the same folder from another call', async () => {
    const root = newFolder();
    await withNode(files(root), [Cart], () =>
      expect(states(files(root)).put('cart/a', {})).rejects.toThrow('hosts cart'),
    );
  });
});

describe("a user's storage", () => {
  statesCases(jsonStorage, { isBuiltIn: false });

  it('needs the name of the entity', async () => {
    await expect(states(jsonStorage()).list()).rejects.toThrow('name the entity');
  });

  it('a value that it changes is reported', async () => {
    const source = memory();
    await states(source).put('a/date', { at: new Date(0) });
    const { failed } = await states(source).copy(jsonStorage());
    expect(failed).toEqual([{ key: 'a/date', error: expect.stringContaining('returns another value') }]);
  });

  it('a wrapper of a built-in storage is read through its own functions', async () => {
    const [inner, opened, target] = [memory(), [] as string[], memory()];
    await states(await shop()).copy(inner);
    const wrapper: Storage = {
      ...inner,
      open: (key) => {
        opened.push(key);
        return inner.open(key);
      },
    };
    expect(await states(wrapper).show('cart/unknown')).toBeUndefined();
    expect(await states(wrapper).copy(target, { entities: ['cart'] })).toEqual(done(3));
    expect(opened).toEqual(['beamish.place.beamish.stamps', 'cart/ada', 'cart/gone', `cart/${LONG_KEY}`]);
  });
});

describe('copies()', () => {
  it('is read through a node without disturbing it, and cannot be changed', async () => {
    await using cluster = new SimCluster();
    const [storage, target] = [copies(1), memory()];
    await expect(states(storage).list()).rejects.toThrow('first start a node');
    const node = await cluster.start('a@a.sim', { entities: [Cart, Till], storage });
    await cluster.start('b@b.sim', { entities: [Cart, Till], storage });
    await cluster.until(converged, { withinMs: 30_000 });
    await cluster.advance(10_000);
    await cluster.run(fill(node));
    const pid = await cluster.run(node.call(Cart('ada'), 'pid'));
    expect(await cluster.run(states(storage).list())).toEqual(['cart/ada', `cart/${LONG_KEY}`, 'till']);
    expect(await cluster.run(states(storage).copy(target))).toEqual(done(4));
    expect(await states(target).show('cart/ada')).toEqual(ADA);
    expect(await cluster.run(node.call(Cart('ada'), 'add', 1))).toBe(4);
    expect(await cluster.run(node.call(Cart('ada'), 'pid'))).toBe(pid);
    await expect(states(storage).put('other/a', 1)).rejects.toThrow('only their methods can change them');
    expect(await target.keys('beamish.copy')).toEqual([]);
    const late = memory();
    const save: Storage['save'] = async (key, ...rest) => {
      if (key === 'cart/ada') await node.call(Cart('ada'), 'add', 2);
      return await late.save(key, ...rest);
    };
    await cluster.run(states(storage).copy({ ...late, save }));
    expect(await late.keys('beamish.copy')).toEqual(['cart']);
  });
});

describe('copy', () => {
  it('of a source in use leaves a target alone that has keys of the same entity', async () => {
    const [source, target] = [files(newFolder()), memory()];
    await states(await shop()).copy(source);
    await states(target).put('cart/own', {});
    // A copy passes the marks of its source on, also for an entity without keys.
    await changeCopyMark(source, 'other', () => ({ source: 'elsewhere' }));
    await withNode(source, [Cart], () =>
      expect(states(source).copy(target)).rejects.toThrow('has keys of cart already'),
    );
    expect([await states(target).list('cart'), await target.keys('beamish.copy')]).toEqual([
      ['cart/own'],
      [],
    ]);
    expect(await states(source).copy(target)).toEqual(done(4, 0));
    expect(await states(target).list('cart')).toContain('cart/own');
  });

  it.each([false, true])(
    'after one in which a key has failed brings no removed key back (a copy in use between: %s)',
    async (isInUse) => {
      const [source, target] = [files(newFolder()), memory()];
      await states(await shop()).copy(source);
      await states(source).put('cart/ben', { items: [] });
      const save: Storage['save'] = (key, ...rest) =>
        key === 'cart/ada' ? Promise.reject(new Error('no room')) : target.save(key, ...rest);
      await states(source).copy({ ...target, save });
      if (isInUse) await withNode(source, [Cart], () => states(source).copy(target));
      await states(source).remove('cart/ben');
      expect((await states(source).copy(target)).conflicts).toEqual(['cart/ben']);
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
      await states(source).copy(target, { overwrite: true });
      expect(await states(target).list()).toEqual(await states(source).list());
      expect(await target.keys('beamish.copy')).toEqual([]);
    },
  );

  it.each([
    ['files()', () => files(newFolder())],
    ["a user's storage", () => ({ ...memory() })],
  ])(
    'into %s finishes the entities whose last key the source has removed, and no others',
    async (_, make) => {
      const [source, target] = [files(newFolder()), make()];
      for (const key of ['cart/ada', 'job/1', 'till']) await states(source).put(key, {});
      const onProgress = ({ done }) => {
        if (done === 3) throw new Error('enough');
      };
      await expect(states(source).copy(target, { onProgress })).rejects.toThrow('enough');
      await states(target).put('other/1', {});
      await changeCopyMark(target, 'other', () => ({ source: 'elsewhere', isFresh: true }));
      for (const key of ['job/1', 'till']) await states(source).remove(key);
      expect((await states(source).copy(target)).conflicts).toEqual(['job/1', 'till']);
      await states(source).copy(target, { overwrite: true });
      const left = await Promise.all(
        ['cart/ada', 'job/1', 'till', 'other/1'].map((key) => states(target).show(key)),
      );
      expect(left.map(Boolean)).toEqual([true, false, false, true]);
      expect(await target.keys('beamish.copy')).toEqual(['other']);
    },
  );

  describe('after an interruption', () => {
    /** Copies all the keys, but does not finish. Then the source removes some. */
    async function interrupted(source: Storage, target: Storage, kept: string[], removed: string[]) {
      for (const key of [...kept, ...removed]) await states(source).put(key, {});
      const onProgress = ({ done, total }) => {
        if (done === total) throw new Error('enough');
      };
      await expect(states(source).copy(target, { onProgress })).rejects.toThrow('enough');
      for (const key of removed) await states(source).remove(key);
    }

    it('keeps the mark of an emptied entity that a node hosts in the source', async () => {
      const [source, target] = [files(newFolder()), memory()];
      await interrupted(source, target, ['job/1'], ['cart/ada']);
      await withNode(source, [Cart], () => states(source).copy(target, { overwrite: true }));
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
    });

    it('keeps the mark of an entity whose only file has lost its key', async () => {
      const [folder, target] = [newFolder(), memory()];
      await interrupted(files(folder), target, ['job/1', `cart/${LONG_KEY}`], []);
      const carts = readdirSync(join(folder, 'keys/cart'), { recursive: true, withFileTypes: true });
      const file = carts.find((entry) => entry.isFile())!;
      writeFileSync(join(file.parentPath, file.name), 'junk');
      expect((await states(files(folder)).copy(target)).failed).toHaveLength(1);
      expect((await target.keys('beamish.copy')).sort()).toEqual(['cart', 'job']);
    });

    it("opens no singleton in a user's storage for an entity that has keys", async () => {
      const [source, inner] = [files(newFolder()), memory()];
      const open: Storage['open'] = (key) =>
        key === 'cart' ? Promise.reject(new Error('no such key')) : inner.open(key);
      await interrupted(source, { ...inner, open }, ['cart/ada'], ['cart/ben']);
      await states(source).copy({ ...inner, open }, { overwrite: true });
      expect([await inner.keys('cart'), await inner.keys('beamish.copy')]).toEqual([['ada'], []]);
    });

    it('deletes both a removed singleton and a removed key of its name', async () => {
      const [source, target] = [files(newFolder()), files(newFolder())];
      await interrupted(source, target, ['till/2'], ['till', 'till/1']);
      await states(source).copy(target, { overwrite: true });
      expect(await states(target).list()).toEqual(['till/2']);
    });

    it('refuses a source in use if the target has keys of its own, and keeps the mark', async () => {
      const [source, target] = [files(newFolder()), memory()];
      await states(target).put('cart/own', {});
      await interrupted(source, target, ['cart/ada'], []);
      await withNode(source, [Cart], () =>
        expect(states(source).copy(target, { overwrite: true })).rejects.toThrow('has keys of cart already'),
      );
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
    });
  });

  it.each([false, true])(
    'of a second source waits until the first is whole (own keys: %s)',
    async (hasOwn) => {
      const [first, second, target] = [files(newFolder()), files(newFolder()), memory()];
      if (hasOwn) await states(target).put('cart/own', {});
      for (const key of ['cart/a1', 'cart/a2']) await states(first).put(key, {});
      for (const key of ['cart/b1', 'job/b2']) await states(second).put(key, {});
      const save: Storage['save'] = (key, ...rest) =>
        key === 'cart/a2' ? Promise.reject(new Error('no room')) : target.save(key, ...rest);
      await states(first).copy({ ...target, save });
      await expect(states(second).copy(target, { overwrite: true })).rejects.toThrow(
        naming('cart', first.place!, 'beamish.copy/cart'),
      );
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
      expect(await states(first).copy(target)).toEqual(done(1, 1));
      expect(await states(second).copy(target, { overwrite: true })).toEqual(done(2));
      expect(await states(target).list()).toHaveLength(hasOwn ? 5 : 4);
      expect(await target.keys('beamish.copy')).toEqual([]);
    },
  );

  describe('after a copy of a source in use', () => {
    async function trial() {
      const [source, target] = [files(newFolder()), files(newFolder())];
      await states(await shop()).copy(source);
      await withNode(source, [Cart], () => states(source).copy(target));
      return { source, target };
    }

    it('keeps what has been written to the target since', async () => {
      const { source, target } = await trial();
      await states(target).put('cart/ada', { items: ['later'] });
      await states(target).put('cart/new', { items: [] });
      expect((await states(source).copy(target)).conflicts).toEqual(['cart/ada', 'cart/new']);
      expect(await states(target).show('cart/ada')).toMatchObject({ state: { items: ['later'] } });
      expect(await states(target).list('cart')).toContain('cart/new');
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
    });

    it('from another source keeps the keys, and the mark', async () => {
      const [{ target }, other] = [await trial(), memory()];
      await states(other).put('cart/new', { items: [] });
      await expect(states(other).copy(target)).rejects.toThrow('has not finished');
      expect(await states(target).list('cart')).toContain('cart/ada');
      expect(await target.keys('beamish.copy')).toEqual(['cart']);
    });

    it('under a new name deletes with overwrite only what the source has removed', async () => {
      const storage = files(newFolder());
      await states(await shop()).copy(storage);
      await states(storage).put('cart/old', { items: [] });
      const rename = (overwrite) =>
        states(storage).copy(storage, { entities: ['cart'], as: 'basket', overwrite });
      await withNode(storage, [Cart], () => rename(false));
      await states(storage).remove('cart/old');
      expect(await rename(true)).toEqual(done(0, 3));
      expect(await states(storage).list('basket')).toEqual(['basket/ada', `basket/${LONG_KEY}`]);
      expect(await storage.keys('beamish.copy')).toEqual([]);
    });
  });

  it('of a memory() is complete, also beside its node', async () => {
    const [source, target] = [memory(), memory()];
    await withNode(source, [Cart, Till], (node) => fill(node).then(() => states(source).copy(target)));
    await withNode(target, [Till], async (node) => expect(await node.call(Till(), 'add')).toBe(2));
  });

  it('goes on after an interruption, reports progress, and works on few keys at a time', {
    tags: 'slow',
  }, async () => {
    const [source, inner, stop] = [states(await many(2_000)), memory(), new AbortController()];
    let [running, most] = [0, 0];
    const target: Storage = {
      ...inner,
      save: async (...args) => {
        most = Math.max(most, ++running);
        await new Promise(setImmediate);
        running -= 1;
        return inner.save(...args);
      },
    };
    const onProgress = ({ done }: { done: number }) => void (done === 500 && stop.abort(new Error('enough')));
    await expect(source.copy(target, { signal: stop.signal, onProgress })).rejects.toThrow('enough');
    const { length } = await states(inner).list();
    expect([running, length < 1_000]).toEqual([0, true]);
    const steps: unknown[] = [];
    const report = await source.copy(target, { onProgress: (progress) => steps.push(progress) });
    expect([report, steps.at(-1)]).toEqual([done(2_000 - length, length), { done: 2_000, total: 2_000 }]);
    expect(most).toBe(128);
  });

  it('stops when the target fails for all keys', async () => {
    const target = { ...memory(), save: () => Promise.reject(new Error('the disk is full')) };
    await expect(states(await many(3_000)).copy(target)).rejects.toThrow(/1000 keys in a row.*disk is full/);
  });

  it('stops when a node of this program begins to host the entity', async () => {
    const inner = memory();
    const { promise, resolve } = withResolvers();
    const target: Storage = { ...inner, save: (...args) => promise.then(() => inner.save(...args)) };
    const copying = states(await many(300)).copy(target, { entities: ['n'], as: 'cart' });
    await withNode(target, [Cart], async (node) => {
      resolve();
      await expect(copying).rejects.toThrow('hosts cart');
      await expect(node.call(Cart('299'), 'items')).rejects.toThrow(
        'beamish states remove STORAGE beamish.copy/cart',
      );
    });
    expect(await states(inner).remove('beamish.copy/cart')).toBe(1);
    await withNode(target, [Cart], async (node) => expect(await node.call(Cart('new'), 'items')).toEqual([]));
  });

  it('refuses a value of a newer release by its key', async () => {
    const source = await many(1);
    await source.save('n/new', { [MARK]: 9 }, (await source.open('n/new')).token, {
      shard: 0,
      alarm: undefined,
    });
    const failed = [{ key: 'n/new', error: expect.stringContaining('newer release') }];
    expect(await states(source).copy(memory())).toEqual({ ...done(1), failed });
  });
});

function withResolvers() {
  let resolve!: () => void;
  const promise = new Promise<void>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}

it('wrong arguments are refused before anything changes', async () => {
  const [storage, target] = [await many(1), memory()];
  const saved = states(storage);
  const wrong: readonly (readonly [() => Promise<unknown>, string])[] = [
    [() => saved.show('n/'), 'key: expected'],
    [() => saved.list('n/0'), 'entity: expected'],
    [() => saved.put('n/0', undefined), 'use remove'],
    [() => saved.put('n/0', RICH, { version: 0 }), 'version: expected'],
    [() => saved.remove('n/0', { all: true }), 'the name of an entity'],
    [() => saved.copy(storage), 'are the same'],
    [() => saved.copy(target, { as: 'm' }), 'the one entity'],
    [() => saved.copy(target, { entities: [] }), 'at least one name'],
    [() => saved.copy(target, { entities: ['n', 'typo'] }), 'no states of typo'],
    [() => saved.copy(target, { force: true } as never), 'unknown option force'],
    [async () => states('data' as never), 'storage: expected'],
  ];
  for (const [call, text] of wrong) {
    await expect(call()).rejects.toThrow(text);
    await expect(call()).rejects.toThrow(OptionsError);
  }
  await expect(saved.put('n/0', () => {})).rejects.toThrow(EncodeError);
  expect([(await saved.show('n/0'))?.state, await states(target).list()]).toEqual([0, []]);
});
