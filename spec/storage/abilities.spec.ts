/** What each kind of wrapper keeps of the abilities of each built-in storage. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { copies, entity, files, local, memory, type Storage, sqlite } from '../../src/index.ts';
import { abilitiesOf } from '../../src/storage/abilities.ts';
import { postgres } from '../../src/storage/postgres/index.ts';
import { SimCluster } from '../../src/testing/index.ts';

/** None of them touches the disk or the network before its first use. */
const STORAGES: Record<string, [make: () => Storage, inherited: string[]]> = {
  memory: [memory, []],
  copies: [copies, ['onNode']],
  files: [() => files('unused'), ['realName', 'format', 'health', 'onDisk']],
  local: [
    () => local('unused'),
    ['realName', 'format', 'prepare', 'takeCodedWarning', 'takeWarning', 'health', 'onDisk'],
  ],
  postgres: [
    () => postgres('postgres://app@127.0.0.1/unused'),
    ['realName', 'takeCodedWarning', 'takeWarning', 'arbiter', 'keyWithSend'],
  ],
  ...(process.getBuiltinModule?.('node:sqlite') && {
    sqlite: [() => sqlite('unused.db'), ['realName', 'takeCodedWarning', 'takeWarning', 'health', 'onDisk']],
  }),
};
const EXCLUSIVE = ['appends', 'inspection'];

function delegating(inner: Storage, save: Storage['save']): Storage {
  return new (class {
    open = (key) => inner.open(key);
    save = save;
    remove = (key, token) => inner.remove(key, token);
    due = (shard, until) => inner.due(shard, until);
    keys = (name) => inner.keys(name);
  })();
}

type Wrap = (inner: Storage, save: Storage['save']) => Storage;
const WRAPPERS: [name: string, keeps: 'all' | 'inherited' | 'no', wrap: Wrap][] = [
  ['a method replaced in place', 'all', (inner, save) => Object.assign(inner, { save })],
  [
    'a Proxy',
    'all',
    (inner, save) => new Proxy(inner, { get: (to, name) => (name === 'save' ? save : to[name]) }),
  ],
  ['a spread', 'inherited', (inner, save) => ({ ...inner, save })],
  ['Object.create', 'inherited', (inner, save) => Object.assign(Object.create(inner), { save })],
  ['a class that delegates', 'no', delegating],
];

const namesIn = (abilities: object) =>
  Object.entries(abilities).flatMap(([name, value]) => (value ? name : []));

/** How the releases up to 0.1.0 read a storage, and so how they write one. */
const asReleased = (storage) => ({
  realName: storage[Symbol.for('beamish.storage.real')],
  format: storage.format,
  takeWarning: storage.takeWarning,
  arbiter: storage[Symbol.for('beamish.storage.arbiter')],
  onNode: storage[Symbol.for('beamish.storage.onNode')],
  appends: Object.hasOwn(storage, Symbol.for('beamish.storage.appends')) || undefined,
  inspection: Object.getOwnPropertyDescriptor(storage, Symbol.for('beamish.storage.inspection'))?.value,
});

describe.each(WRAPPERS)('%s', (_name, keeps, wrap) => {
  it.each(Object.keys(STORAGES))(`keeps ${keeps} abilities of %s(), also for an earlier release`, (name) => {
    const [make, inherited] = STORAGES[name]!;
    const wrapper = wrap(make(), async () => {});
    // The nodes have the sweepers of `copies()`.
    const exclusive = name === 'copies' ? EXCLUSIVE : [...EXCLUSIVE, 'sweeper'];
    const kept = { all: [...inherited, ...exclusive], inherited, no: [] }[keeps];
    expect(namesIn(abilitiesOf(wrapper))).toEqual(kept);
    expect(abilitiesOf(wrapper)).toMatchObject(asReleased(wrapper));
  });

  it(`gets ${keeps === 'all' ? 'only the new events' : 'whole values'} in its save`, async () => {
    const Room = entity('room', { state: {} }, (self) => {
      const lines = self.feed<string>('lines');
      return { say: (line: string) => void lines.push(line) };
    });
    const inner = memory();
    const save = vi.fn(inner.save);
    const cluster = new SimCluster({ seed: 1 });
    onTestFinished(() => cluster.dispose());
    const node = await cluster.start('a@a.sim', { entities: [Room], storage: wrap(inner, save) });
    for (const line of ['one', 'two', 'three']) await cluster.run(node.client(Room('1')).say(line));
    expect(save.mock.lastCall![1].events).toHaveLength(keeps === 'all' ? 1 : 3);
  });
});

it('a second copy of the package sees the same abilities', async () => {
  vi.resetModules();
  const second = await import('../../src/storage/abilities.ts');
  expect(second.abilitiesOf).not.toBe(abilitiesOf);
  for (const storage of Object.values(STORAGES).map(([make]) => make()))
    expect(second.abilitiesOf(storage)).toEqual(abilitiesOf(storage));
});
