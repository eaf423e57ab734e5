/** What each kind of wrapper keeps of the abilities of each built-in storage. */
import { describe, expect, it, vi } from 'vitest';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import {
  copies,
  entity,
  files,
  local,
  memory,
  type Storage,
  sqlite,
  startNode,
  states,
} from '../../../../src/index.ts';
import { openCluster } from '../../../support/simulated.ts';

/** None of them touches the disk or the network before its first use. */
const STORAGES: Record<string, [make: () => Storage, inherited: string[]]> = {
  memory: [memory, ['isVolatile']],
  copies: [copies, ['onNode']],
  files: [() => files('unused'), ['realName', 'health', 'onDisk']],
  local: [() => local('unused'), ['realName', 'prepare', 'takeWarning', 'health', 'onDisk']],
  postgres: [
    () => postgres('postgres://app@127.0.0.1/unused'),
    ['realName', 'takeWarning', 'arbiter', 'hostRows', 'locks', 'keyWithSend'],
  ],
  sqlite: [() => sqlite('unused.db'), ['realName', 'takeWarning', 'health', 'onDisk']],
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

describe.each(WRAPPERS)('%s', (_name, keeps, wrap) => {
  it.each(Object.keys(STORAGES))(`keeps ${keeps} abilities of %s()`, (name) => {
    const [make, inherited] = STORAGES[name]!;
    const wrapper = wrap(make(), async () => {});
    // The nodes have the sweepers of `copies()`.
    const exclusive = name === 'copies' ? EXCLUSIVE : [...EXCLUSIVE, 'sweeper'];
    const kept = { all: ['format', ...inherited, ...exclusive], inherited: ['format', ...inherited], no: [] }[
      keeps
    ];
    expect(namesIn(abilitiesOf(wrapper))).toEqual(kept);
  });

  it(`gets ${keeps === 'all' ? 'only the new events' : 'whole values'} in its save`, async () => {
    const Room = entity('room', { state: {} }, (self) => {
      const lines = self.feed<string>('lines');
      return { say: (line: string) => void lines.push(line) };
    });
    const inner = memory();
    const save = vi.fn(inner.save);
    const cluster = openCluster({ seed: 1 });
    const node = await cluster.start('a@a.sim', { entities: [Room], storage: wrap(inner, save) });
    for (const line of ['one', 'two', 'three']) await cluster.run(node.client(Room('1')).say(line));
    expect(save.mock.lastCall![1].events).toHaveLength(keeps === 'all' ? 1 : 3);
  });
});

it('a second copy of the package sees the same abilities', async () => {
  vi.resetModules();
  const second = await import('../../../../src/durable/storage/contract/abilities.ts');
  expect(second.abilitiesOf).not.toBe(abilitiesOf);
  for (const storage of Object.values(STORAGES).map(([make]) => make()))
    expect(second.abilitiesOf(storage)).toEqual(abilitiesOf(storage));
});

it('a node, an entity and states() refuse a storage that another release has made', async () => {
  // 0.3.0 declares its abilities under the same symbols, and names no format.
  const { open, save, remove, due, keys } = memory();
  const storage = { open, save, remove, due, keys, [Symbol.for('beamish.storage.appends')]: true };
  const refusal = 'storage was made by another release of Beamish';
  await expect(startNode({ storage })).rejects.toThrow(refusal);
  expect(() => entity('room', { state: {}, storage }, () => ({}))).toThrow(refusal);
  expect(() => states(storage)).toThrow(refusal);
});
