/** Hosts count each other only once they have proven that they share the storage. */
import { describe, expect, it } from 'vitest';
import { copies, entity, hosts, memory, type Node, type Storage, states } from '../../../../../src/index.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';
import { naming } from '../../../../support/messages.ts';
import { seedsFor } from '../../../../support/seeds.ts';
import { startAll, startEach, useCluster } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import { outcome } from '../../controlled.ts';
import { expectApart, hasStopped } from './two-storages.ts';

const cluster = useCluster({ seed: 5, latencyMs: [1, 3] });

const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);
const counter = (name: string) =>
  entity(name, { state: { count: 0 } }, (self) => ({
    add: () => ++self.state.count,
    host: () => self.node.split('@')[0],
  }));
const [Stock, Cart] = [counter('stock'), counter('cart')];
const Room = entity('room', (self) => ({ host: () => self.node }));
const Cache = counter('cache').with({ storage: copies(2) });

const full = (name: string): string => `${name}@${name}.sim`;
const at = (place: string): Storage => ({ ...jsonStorage(), place });
/** The node finds the nodes `peers`, and no others. */
const optionsFor = (storage: Storage | undefined, peers: string[] = [], options = {}) => ({
  entities: storage ? [Stock] : [],
  storage,
  discovery: peers.length > 0 ? hosts(peers.map(full)) : {},
  ...options,
});
const addAll = async (node: Node) =>
  new Set(await cluster.run(Promise.all(KEYS.map((key) => node.client(Stock(key)).add()))));
const hostsOf = async (node: Node) =>
  [...new Set(await cluster.run(Promise.all(KEYS.map((key) => node.client(Stock(key)).host()))))].sort();
const logged = (text: string): string[] =>
  cluster.timeline
    .toString()
    .split('\n')
    .filter((line) => line.includes(text));

/** A user's backend that can fail or be slow, and shows which marks it has. */
function watched(inner = memory()) {
  const disk = { isDown: false, delayMs: 0, marks: new Set<string>(), writes: 0 };
  const wait = async (): Promise<void> => {
    if (disk.delayMs > 0) await new Promise<void>((go) => void cluster.clock.setTimeout(go, disk.delayMs));
    if (disk.isDown) throw new Error('the disk is gone');
  };
  const storage: Storage = {
    ...inner,
    open: (key) => wait().then(() => inner.open(key)),
    save: async (key, ...rest) => {
      await wait().then(() => inner.save(key, ...rest));
      if (!key.startsWith('beamish.place.')) return;
      disk.marks.add(key);
      disk.writes += 1;
    },
    remove: async (key, token) => {
      await wait().then(() => inner.remove(key, token));
      disk.marks.delete(key);
    },
  };
  return Object.assign(disk, { storage });
}

describe('a starting node', () => {
  it('stops if it reaches only hosts of another storage, and says what to do', async () => {
    const old = await cluster.start('b', optionsFor(at('/srv/one')));
    await addAll(old);
    const newcomer = await cluster.start('a', optionsFor(at('/srv/two'), ['b']));
    const call = outcome(newcomer.client(Stock('k0')).add());
    await cluster.advance(5_000);
    expect([hasStopped(old), hasStopped(newcomer)]).toEqual([false, true]);
    const text = naming(
      'a@a.sim stops',
      'stock',
      '/srv/two on a@a.sim',
      '/srv/one on b@b.sim',
      'one storage',
    );
    expect(`${call.error}`).toMatch(text);
    expect(`${call.error}`).toContain('the same memory() object');
    expect(`${call.error}`).toContain(
      'If a@a.sim has the right storage, stop b@b.sim, and start a@a.sim again',
    );
    expect(logged('STORAGE_MISMATCH').filter((line) => text.test(line))).toHaveLength(1);
    expect(logged('a@a.sim is refused as a host, because stock has two')).toHaveLength(1);
    expect(await addAll(old)).toEqual(new Set([2]));
  });

  it('gives the reason of its stop to all that the program asks of it later', async () => {
    await addAll(await cluster.start('a', optionsFor(at('/srv/one'))));
    const newcomer = await cluster.start('b', optionsFor(at('/srv/two'), ['a']));
    const waiting = outcome(newcomer.joined({ nodes: 5 }));
    await cluster.advance(5_000);
    const reason = '/srv/two on b@b.sim, and /srv/one on a@a.sim';
    expect(`${waiting.error}`).toContain(reason);
    await expect(addAll(newcomer)).rejects.toThrow(reason);
    await expect(cluster.run(newcomer.joined())).rejects.toThrow(reason);
    await expect(cluster.run(newcomer.global.trans('lock', () => 1))).rejects.toThrow(reason);
    expect(() => newcomer.spawn(async () => {})).toThrow(reason);
  });

  it('is no longer one after a minute with its shards, even without a call', async () => {
    const idle = await cluster.start('b', optionsFor(memory()));
    await cluster.advance(70_000);
    const laptop = await cluster.start('a', optionsFor(memory()));
    await addAll(laptop);
    await cluster.run(laptop.connect(idle.name));
    await cluster.advance(20_000);
    expect([await hostsOf(idle), await hostsOf(laptop)]).toEqual([['b'], ['a']]);
    expect(logged('is refused as a host')).toHaveLength(2);
  });

  it('does not bind a node without entities to its storage if it stops', async () => {
    const options = { registry: false };
    const production = await cluster.start('a', optionsFor(at('/srv/one'), [], options));
    await addAll(production);
    const wrong = await cluster.start('b', optionsFor(at('/srv/two'), [], options));
    const web = await cluster.start('web', optionsFor(undefined, ['b'], options));
    await cluster.advance(3_000);
    await cluster.run(wrong.connect(production.name));
    await cluster.advance(5_000);
    await cluster.run(web.connect(production.name));
    expect(await addAll(web)).toEqual(new Set([2]));
  });

  it('runs no key of the shards that it took before connect()', async () => {
    await addAll(await cluster.start('a', optionsFor(memory())));
    const newcomer = await cluster.start('b', optionsFor(memory()));
    await cluster.advance(2_000);
    await cluster.run(newcomer.connect(full('a')));
    await expect(addAll(newcomer)).rejects.toThrow('two different storages');
  });

  it('goes on beside a host of another storage if it also reaches one of its own', async () => {
    const storage = memory();
    const [own, foreign] = [
      await cluster.start('c', optionsFor(storage)),
      await cluster.start('a', optionsFor(memory())),
    ];
    for (const node of [own, own, foreign]) await addAll(node);
    const newcomer = await cluster.start('b', optionsFor(storage, ['a', 'c']));
    await cluster.advance(20_000);
    expect(await addAll(newcomer)).toEqual(new Set([3]));
    expect(await hostsOf(newcomer)).toEqual(['b', 'c']);
  });

  it.each([
    ['a', 'b'],
    ['b', 'a'],
  ])('stops if it reaches only an earlier starting node, which goes on: %s, then %s', async (one, other) => {
    const earlier = await cluster.start(one, optionsFor(memory(), [other]));
    await cluster.advance(10);
    const later = await cluster.start(other, optionsFor(memory(), [one]));
    await cluster.advance(10_000);
    expect([hasStopped(earlier), hasStopped(later)]).toEqual([false, true]);
    expect(await addAll(earlier)).toEqual(new Set([1]));
  });

  it('stops if only one of its two storages differs', async () => {
    const storage = memory();
    const options = () => ({ entities: [Stock, Cart.with({ storage: jsonStorage() })] });
    await addAll(await cluster.start('a', optionsFor(storage, [], options())));
    const newcomer = await cluster.start('b', optionsFor(storage, ['a'], options()));
    await cluster.advance(5_000);
    expect(hasStopped(newcomer)).toBe(true);
    expect(logged('b@b.sim stops, because cart has two')).toHaveLength(1);
  });

  it('stops on a copy that contains the marks of other proofs', async () => {
    const [inner, copy] = [memory(), memory()];
    const save: Storage['save'] = async (key, state, token, details) => {
      await inner.save(key, state, token, details);
      if (isCopying) await copy.save(key, state, (await copy.open(key)).token, details);
    };
    let isCopying = true;
    await addAll(await cluster.start('a', optionsFor({ ...inner, save })));
    const twin = await cluster.start('b', optionsFor({ ...inner, save }, ['a']));
    await cluster.advance(3_000);
    await cluster.drain(twin.name);
    isCopying = false;
    const again = await cluster.start('b', optionsFor(copy, ['a']));
    await cluster.advance(5_000);
    expect(hasStopped(again)).toBe(true);
  });
});

describe('an open proof', () => {
  it.each(['a', 'b'])('keeps the newcomer from keys while the storage of %s is down', async (name) => {
    const inner = memory();
    const disks = { a: watched(inner), b: watched(inner) };
    const old = await cluster.start('b', optionsFor(disks.b.storage));
    await addAll(old);
    disks[name as 'a' | 'b'].isDown = true;
    const newcomer = await cluster.start('a', optionsFor(disks.a.storage, ['b']));
    await cluster.advance(30_000);
    await expect(addAll(newcomer)).rejects.toThrow(/b@b.sim has not yet proven .*the disk is gone/);
    expect(logged('STORAGE_JOIN_FAILED')).toEqual([
      expect.stringContaining(`Repair the storage of ${full(name)}, or stop ${full(name)}`),
    ]);
    disks[name as 'a' | 'b'].isDown = false;
    await cluster.advance(20_000);
    expect(await hostsOf(newcomer)).toEqual(['a', 'b']);
    expect(logged('STORAGE_MISMATCH')).toEqual([]);
  });

  it('ends on a slow storage, and no key runs twice meanwhile', async () => {
    const disk = watched();
    const old = await cluster.start('b', optionsFor(disk.storage));
    await addAll(old);
    disk.delayMs = 10_000;
    const newcomer = await cluster.start('a', optionsFor(disk.storage, ['b']));
    const calls = KEYS.map((key) => newcomer.client(Stock(key), { timeout: 200_000 }).add());
    await cluster.advance(25_000);
    expect(await hostsOf(old)).toEqual(['b']);
    disk.delayMs = 0;
    expect(new Set(await cluster.run(Promise.all(calls)))).toEqual(new Set([2]));
    expect(logged('STORAGE_MISMATCH')).toEqual([]);
    expect(logged('while the nodes were not connected')).toEqual([]);
  });

  it('with a starting node whose storage is down holds up no other starting node', async () => {
    const inner = memory();
    const broken = Object.assign(watched(inner), { isDown: true });
    const [, able] = [
      await cluster.start('a', optionsFor(broken.storage, ['b'])),
      await cluster.start('b', optionsFor(inner, ['a'])),
    ];
    await cluster.advance(15_000);
    expect(await hostsOf(able)).toEqual(['b']);
  });

  it('refuses nobody for a mark that the storage has lost', async () => {
    const inner = memory();
    let losses = 2;
    const save: Storage['save'] = async (key, ...rest) =>
      key.startsWith('beamish.place.') && losses-- > 0 ? undefined : await inner.save(key, ...rest);
    await addAll(await cluster.start('a', optionsFor({ ...inner, save })));
    const newcomer = await cluster.start('b', optionsFor({ ...inner, save }, ['a']));
    await cluster.advance(20_000);
    expect(await hostsOf(newcomer)).toEqual(['a', 'b']);
  });
});

slowExcept(describe, 0).each(['fails', 'hangs'] as const)('while a storage %s', (how) => {
  const mixed = (storage: Storage, peers: string[]) =>
    optionsFor(undefined, peers, { entities: [Stock.with({ storage }), Room, Cache] });
  const brokenDisk = (inner: Storage) =>
    Object.assign(watched(inner), how === 'fails' ? { isDown: true } : { delayMs: 25_000, isDown: true });
  const repair = (disk: object) => Object.assign(disk, { isDown: false, delayMs: 0 });
  const roomsOf = (node: Node) => cluster.run(Promise.all(KEYS.map((key) => node.client(Room(key)).host())));
  const addToCache = async (node: Node) =>
    new Set(await cluster.run(Promise.all(KEYS.map((key) => node.client(Cache(key)).add()))));

  it('hosts that start together share their other entities, and the stored ones when it is back', async () => {
    const disk = brokenDisk(memory());
    const names = [...'abc'];
    const nodes = await startAll(cluster, names, () => mixed(disk.storage, names));
    nodes.push(await cluster.start('web', optionsFor(undefined, names)));
    await cluster.advance(8_000);
    const rooms = await roomsOf(nodes[0]!);
    expect(new Set(rooms).size).toBe(3);
    for (const [at, node] of nodes.entries()) {
      expect(await roomsOf(node)).toEqual(rooms);
      expect(await addToCache(node)).toEqual(new Set([at + 1]));
    }
    await expect(addAll(nodes[0]!)).rejects.toThrow();
    repair(disk);
    await cluster.advance(70_000);
    expect(await hostsOf(nodes[3]!)).toEqual(names);
    expect(await roomsOf(nodes[1]!)).toEqual(rooms);
    expect(await addToCache(nodes[2]!)).toEqual(new Set([5]));
    expect(logged('STORAGE_MISMATCH')).toEqual([]);
  });

  it('the entities of a second storage run', async () => {
    const disk = brokenDisk(memory());
    const entities = [Stock, Cart.with({ storage: jsonStorage() })];
    const nodes = await startAll(cluster, ['a', 'b'], () =>
      optionsFor(disk.storage, ['a', 'b'], { entities }),
    );
    await cluster.advance(8_000);
    for (const [at, node] of nodes.entries())
      expect(await cluster.run(node.client(Cart('k')).add())).toBe(at + 1);
  });

  it('a newcomer on a copy shares the other entities, and never touches the stored ones', async () => {
    const production = await cluster.start('b', mixed(at('/srv/one'), []));
    await addAll(production);
    const disk = brokenDisk(at('/srv/two'));
    const newcomer = await cluster.start('a', mixed(disk.storage, ['b']));
    await cluster.advance(20_000);
    const rooms = await roomsOf(newcomer);
    expect(new Set(rooms).size).toBe(2);
    await expect(addAll(newcomer)).rejects.toThrow('has not yet proven');
    const waiting = outcome(newcomer.client(Stock('k0'), { timeout: 60_000 }).add());
    repair(disk);
    for (let count = 2; count < 70; count += 1) {
      expect(await addAll(production)).toEqual(new Set([count]));
      await cluster.advance(1_000);
    }
    expect([waiting.error === undefined, hasStopped(newcomer)]).toEqual([false, false]);
    await expect(addAll(newcomer)).rejects.toThrow('two different storages');
    expect(logged('this node gets no keys of stock, because stock has two')).toHaveLength(1);
    expect([await roomsOf(production), await roomsOf(newcomer)]).toEqual([rooms, rooms]);
  });

  it('a newcomer on a copy that has run no key stops when it is back', async () => {
    await addAll(await cluster.start('b', optionsFor(at('/srv/one'))));
    const disk = brokenDisk(at('/srv/two'));
    const newcomer = await cluster.start('a', optionsFor(disk.storage, ['b']));
    await cluster.advance(100_000);
    repair(disk);
    await cluster.advance(40_000);
    expect(hasStopped(newcomer)).toBe(true);
  });

  it('only one of two starting hosts with different storages ever runs the stored entities', async () => {
    const disks = [brokenDisk(at('/srv/one')), brokenDisk(at('/srv/two'))];
    const nodes = await startAll(cluster, ['a', 'b'], (_, at) => mixed(disks[at]!.storage, ['a', 'b']));
    await cluster.advance(8_000);
    await roomsOf(nodes[0]!);
    const calls = nodes.map((node) => outcome(node.client(Stock('k0'), { timeout: 90_000 }).add()));
    disks.forEach(repair);
    await cluster.advance(100_000);
    expect(calls.filter(({ error }) => error === undefined)).toHaveLength(1);
    expect(nodes.filter(hasStopped)).toEqual([]);
  });

  it('a node without entities reaches the other entities of a host that has restarted', async () => {
    const disk = watched(jsonStorage());
    const old = await cluster.start('a', mixed(disk.storage, []));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.run(old.stop());
    const broken = brokenDisk(disk.storage);
    await cluster.start('b', mixed(broken.storage, ['web']));
    await cluster.advance(5_000);
    expect(new Set(await roomsOf(web))).toEqual(new Set([full('b')]));
    repair(broken);
    await cluster.advance(30_000);
    expect(await addAll(web)).toEqual(new Set([2]));
  });

  it('a node without entities does not call a copy when that is back', async () => {
    const old = await cluster.start('a', mixed(at('/data'), []));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.run(old.stop());
    const broken = brokenDisk(at('/data'));
    const laptop = await cluster.start('b', mixed(broken.storage, ['web']));
    await cluster.advance(5_000);
    await roomsOf(web);
    const calls = KEYS.map((key) => outcome(web.client(Stock(key), { timeout: 60_000 }).add()));
    repair(broken);
    await cluster.advance(70_000);
    expect(await addAll(laptop)).toEqual(new Set([1]));
    expect(calls.filter(({ error }) => error === undefined)).toEqual([]);
  });
});

it('a host that was with a copy during its outage does not lead production there', async () => {
  const apart = { registry: false };
  const disk = watched(at('/srv/one'));
  const production = await cluster.start('p', optionsFor(disk.storage, [], apart));
  const web = await cluster.start('web', optionsFor(undefined, ['p'], { ...apart, entities: [Room] }));
  await addAll(web);
  await addAll(await cluster.start('a', optionsFor(at('/srv/two'), [], apart)));
  const broken = Object.assign(watched(disk.storage), { isDown: true });
  const entities = [Stock.with({ storage: broken.storage }), Room];
  const late = await cluster.start('q', optionsFor(undefined, ['a'], { ...apart, entities }));
  await cluster.advance(8_000);
  await cluster.run(Promise.all([late.connect(production.name), late.connect(web.name)]));
  await cluster.advance(2_000);
  broken.isDown = false;
  for (let count = 2; count < 40; count += 1) {
    expect(await addAll(web)).toEqual(new Set([count]));
    expect(await hostsOf(web)).not.toContain('a');
    await cluster.advance(250);
  }
  expect(logged('a@a.sim now decides').filter((line) => /(p|web)\.sim +log/.test(line))).toEqual([]);
});

describe('a node without entities, after all hosts have ended,', () => {
  /** Returns a backend, and a function that copies it, with its stamps. */
  function copyable() {
    const inner = at('/data');
    const saved = new Map<string, unknown>();
    const save: Storage['save'] = async (key, state, ...rest) => {
      await inner.save(key, state, ...rest);
      saved.set(key, structuredClone(state));
    };
    const copy = async (place: string): Promise<Storage> => {
      const target = at(place);
      for (const [key, state] of [...saved])
        await target.save(key, state, (await target.open(key)).token, { shard: 0, alarm: undefined });
      return target;
    };
    return { storage: { ...inner, save }, copy };
  }

  it.each(['stop', 'drain', 'crash'])('refuses an earlier copy at the same path: %s', async (end) => {
    const { storage, copy } = copyable();
    const production = await cluster.start('a', optionsFor(storage));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.advance(5_000);
    const backup = await copy('/data');
    await addAll(web);
    if (end === 'crash') {
      await cluster.advance(1_100);
      cluster.crash(production.name);
    } else await cluster.run(production.stop(end === 'drain' ? { drain: 5_000 } : {}));
    const restored = await cluster.start('b', optionsFor(backup, ['web']));
    await addAll(restored);
    await cluster.advance(20_000);
    await expect(addAll(web)).rejects.toThrow(naming('refused', '/data on b@b.sim', 'writes of a@a.sim'));
    expect(logged('STORAGE_MISMATCH')).toEqual([
      expect.stringMatching(naming('backup', 'restart web@web.sim')),
    ]);
    await cluster.stop(web.name);
    expect(await addAll(await cluster.start('web', optionsFor(undefined, ['b'])))).toEqual(new Set([3]));
  });

  it('goes on with a storage that has moved to another address', async () => {
    const { storage, copy } = copyable();
    const production = await cluster.start('a', optionsFor(storage));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.run(production.stop());
    await cluster.start('b', optionsFor(await copy('db2.example:5432'), ['web']));
    expect(await addAll(web)).toEqual(new Set([2]));
    expect(logged('STORAGE_MISMATCH')).toEqual([]);
  });

  it('goes on after states copy', async () => {
    const [source, target] = [at('/data'), at('db.example:5432')];
    const production = await cluster.start('a', optionsFor(source));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.run(production.stop());
    await states(source).copy(target, { entities: ['stock'] });
    await cluster.start('b', optionsFor(target, ['web']));
    expect(await addAll(web)).toEqual(new Set([2]));
  });

  it('goes on if two objects stand for one storage', async () => {
    const storage = jsonStorage();
    const entities = [Stock.with({ storage: watched(storage).storage }), Cart];
    const old = await cluster.start('a', optionsFor(storage, [], { entities }));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await cluster.run(Promise.all([Stock, Cart].map((Counter) => web.client(Counter('k')).add())));
    await cluster.run(old.stop());
    await cluster.start('b', optionsFor(storage, ['web'], { entities }));
    expect(await cluster.run(web.client(Cart('k')).add())).toBe(2);
  });

  it('goes on if the hosts of other entities have restarted 100 times beside an idle host', async () => {
    const storage = jsonStorage();
    const old = await cluster.start('a', optionsFor(storage));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.advance(2_000);
    const stamps = Array.from({ length: 100 }, (_, creation) => `1 worker@worker.sim ${creation} 0`);
    const key = 'beamish.place.beamish.stamps';
    await storage.save(key, stamps.join('\n'), (await storage.open(key)).token, {
      shard: 0,
      alarm: undefined,
    });
    await cluster.run(old.stop());
    await cluster.start('b', optionsFor(storage, ['web']));
    expect(await addAll(web)).toEqual(new Set([2]));
  });

  it('goes on with the new memory() of a host that has restarted', async () => {
    const old = await cluster.start('a', optionsFor(memory()));
    const web = await cluster.start('web', optionsFor(undefined, ['a']));
    await addAll(web);
    await cluster.run(old.stop());
    await cluster.start('b', optionsFor(memory(), ['web']));
    expect(await addAll(web)).toEqual(new Set([1]));
  });
});

describe('nodes that have run keys', () => {
  it('refuse each other, and keep their keys even in a drain', async () => {
    const [one, other] = await startEach(cluster, ['a', 'b'], () => optionsFor(memory()));
    for (const node of [one, other, other]) await addAll(node);
    await cluster.run(one.connect(other.name));
    await cluster.advance(30_000);
    expect([await addAll(one), await addAll(other)]).toEqual([new Set([2]), new Set([3])]);
    expect(logged('is refused as a host')).toHaveLength(2);
    await cluster.run(other.stop({ drain: 5_000 }));
    expect(await addAll(one)).toEqual(new Set([3]));
  });

  it('keep a node without entities, also while production restarts', async () => {
    const storage = memory();
    const [production, laptop] = [
      await cluster.start('b', optionsFor(storage)),
      await cluster.start('a', optionsFor(memory())),
    ];
    const web = await cluster.start('web', optionsFor(undefined, ['b']));
    for (const node of [web, laptop]) await addAll(node);
    await cluster.run(laptop.connect(web.name));
    await cluster.advance(10_000);
    expect(await hostsOf(web)).toEqual(['b']);
    await cluster.run(production.stop({ drain: 5_000 }));
    await cluster.advance(20_000);
    await expect(addAll(web)).rejects.toThrow();
  });

  it('keep a node without entities that meets another storage while no host of production runs', async () => {
    const [storage, options] = [at('/srv/one'), { registry: false }];
    const production = await cluster.start('b', optionsFor(storage, [], options));
    const laptop = await cluster.start('a', optionsFor(at('/home/ada'), [], options));
    const web = await cluster.start('web', optionsFor(undefined, ['b'], options));
    for (const node of [web, web, laptop]) await addAll(node);
    await cluster.run(production.stop({ drain: 5_000 }));
    await cluster.run(laptop.connect(web.name));
    await cluster.advance(2_000);
    await expect(addAll(web)).rejects.toThrow();
    expect(logged('STORAGE_MISMATCH')).toEqual([
      expect.stringMatching(/a@a.sim is refused .*\/home\/ada.*writes of b@b.sim.*restart web@web.sim/),
    ]);
    await cluster.start('c', optionsFor(storage, ['web'], options));
    await cluster.advance(5_000);
    expect(await addAll(web)).toEqual(new Set([3]));
  });

  it('are not united by two hosts of a third entity', async () => {
    const [production, staging] = await startEach(cluster, ['d', 'a'], () => optionsFor(memory()));
    const rooms = { entities: [Room], registry: false };
    const [ours, theirs] = await startEach(cluster, ['c', 'b'], optionsFor(undefined, [], rooms));
    await cluster.run(Promise.all([ours.connect(production.name), theirs.connect(staging.name)]));
    for (const node of [ours, theirs]) await addAll(node);
    await cluster.run(ours.connect(theirs.name));
    await cluster.advance(30_000);
    for (const node of [ours, production]) expect(await hostsOf(node)).toEqual(['d']);
    expect(await hostsOf(staging)).toEqual(['a']);
  });
});

describe('hosts of one storage', () => {
  it('prove it at the same time, and leave no mark', async () => {
    const disk = Object.assign(watched(jsonStorage()), { delayMs: 5 });
    const names = [...'abcdef'];
    const nodes = await startAll(cluster, names, () => optionsFor(disk.storage, names));
    expect(await addAll(nodes[0]!)).toEqual(new Set([1]));
    await cluster.advance(5_000);
    expect(disk.marks.size).toBe(0);
    expect(disk.writes).toBeLessThanOrEqual(names.length * (names.length - 1));
    expect(logged('STORAGE_')).toEqual([]);
  });

  it('need one mark each for many entities, and none for a node without entities', async () => {
    const disk = watched();
    const entities = [Stock, Cart, counter('third')];
    await startEach(cluster, ['a', 'b'], () => optionsFor(disk.storage, ['a', 'b'], { entities }));
    await cluster.advance(5_000);
    await addAll(await cluster.start('web', optionsFor(undefined, ['a', 'b'])));
    expect(disk.writes).toBe(2);
  });

  it('write stamps only for a node without their entities, and only after other writes', async () => {
    const disk = watched(jsonStorage());
    const host = await cluster.start('a', optionsFor(disk.storage));
    await addAll(host);
    await cluster.advance(5_000);
    expect(disk.writes).toBe(0);
    await cluster.start('web', optionsFor(undefined, ['a']));
    await cluster.advance(30_000);
    expect(disk.writes).toBe(1);
    await addAll(host);
    await cluster.advance(30_000);
    expect([disk.writes, disk.marks.size]).toEqual([2, 1]);
  });

  it('write no stamp after they have closed a slow storage, which would open it again', async () => {
    const disk = watched(jsonStorage());
    const host = await cluster.start('a', optionsFor(disk.storage));
    await addAll(await cluster.start('web', optionsFor(undefined, ['a'])));
    disk.delayMs = 10_000;
    await cluster.run(host.stop());
    const { writes } = disk;
    await cluster.advance(60_000);
    expect(disk.writes).toBe(writes);
  });

  it('have nothing to compare with copies()', async () => {
    await addAll(await cluster.start('a', optionsFor(copies(2))));
    const newcomer = await cluster.start('b', optionsFor(copies(2), ['a']));
    await cluster.advance(20_000);
    expect(await hostsOf(newcomer)).toEqual(['a', 'b']);
  });
});

slowExcept(describe, 0).each([memory, jsonStorage])(
  'production stays apart from a copy in random orders: %o',
  (create) => {
    it.each(seedsFor(15, [7_113, 7_184, 7_150, 517_746_645, 517_746_712, 517_746_686]))(
      'seed %i',
      async (seed) => {
        await using sim = new SimCluster({ seed, latencyMs: [1, 20] });
        // Without its abilities, `memory()` stands for a storage that outlasts its hosts.
        const lasting = (): Storage => ({
          ...(Object.fromEntries(Object.entries(create())) as Storage),
          place: '/data',
        });
        const storage = lasting();
        const world = {
          start: (name: string, options: object) => sim.start(full(name), { ...options, discovery: {} }),
          run: <T>(promise: Promise<T>) => sim.run(promise),
          pause: (ms: number) => sim.advance(ms),
          production: () => storage,
          copy: async () => {
            const copy = lasting();
            const accounts = (await storage.keys('account')).map((one) => `account/${one}`);
            for (const key of [...accounts, 'beamish.place.beamish.stamps']) {
              const [{ state }, { token }] = [await storage.open(key), await copy.open(key)];
              if (state !== undefined) await copy.save(key, state, token, { shard: 0, alarm: undefined });
            }
            return () => copy;
          },
        };
        await expectApart(world, seed);
      },
    );
  },
);
