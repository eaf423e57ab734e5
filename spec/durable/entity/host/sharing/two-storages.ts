/**
 * Production and a copy of its storage, whose nodes start and connect in a random order. No node that has run
 * a key stops, and no call through production reaches the copy, also not from a node that only calls. Hosts
 * that start while their storage is down run their other entities.
 */
import { expect } from 'vitest';
import { entity, type Node, type NodeOptions, type Storage } from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { SeededRandom } from '../../../../../src/testing/index.ts';

export interface World {
  start(name: string, options: NodeOptions): Promise<Node>;
  run<T>(promise: Promise<T>): Promise<T>;
  pause(ms: number): Promise<void>;
  production(): Storage;
  /** Copies production's storage, while no node runs. */
  copy(): Promise<() => Storage>;
}

const KEYS = Array.from({ length: 12 }, (_, at) => `k${at}`);

export const hasStopped = (node: Node): boolean => runtimeOf(node).stopped !== undefined;

export async function expectApart(world: World, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const haveRun = new Set<string>();
  const Account = entity('account', { state: { balance: 0 } }, (self) => {
    haveRun.add(self.node);
    return {
      deposit: (amount: number) => {
        self.state.balance += amount;
        return { balance: self.state.balance, host: self.node };
      },
    };
  });
  const Room = entity('room', () => ({}));
  const Chat = entity('chat', (self) => ({ host: () => self.node }));
  const deposit = (node: Node, amount: number) =>
    world.run(Promise.all(KEYS.map((key) => node.client(Account(key), { timeout: 60_000 }).deposit(amount))));
  const host = (name: string, storage: Storage) =>
    world.start(name, { entities: [Account], storage, entityWeight: 1 });

  const founder = await host('founder', world.production());
  await deposit(founder, 100);
  await world.run(founder.stop());
  const copy = await world.copy();

  // The smallest name coordinates.
  let names = 0;
  const nameOf = (side: string): string => `n${random.u32() % 10}${side}${names++}`;
  const production = [await host(nameOf('prod'), world.production())];
  /** The nodes of production that do not host the accounts. */
  const callers: Node[] = [];
  const copies: Node[] = [];
  let balance = 100;
  const checkProduction = async (): Promise<void> => {
    for (const node of production) {
      balance += 1;
      const answers = await deposit(node, 1);
      expect(answers.filter((one) => one.balance !== balance || !one.host.includes('prod'))).toEqual([]);
    }
  };
  await checkProduction();
  await world.pause(100);

  const any = <T>(list: readonly T[]): T => list[random.u32() % list.length]!;
  const connect = (one: Node, other: Node) =>
    world.run((random.u32() % 2 ? one.connect(other.name) : other.connect(one.name)).catch(() => {}));
  const addCaller = async (options: NodeOptions): Promise<void> => {
    // Without a registry, a node meets no further nodes, so the first storage that it sees is production.
    const node = await world.start(nameOf('prod'), { ...options, registry: false });
    for (const other of production) await connect(node, other);
    await deposit(node, 0);
    callers.push(node);
    production.push(node);
  };
  const addCopy = async (): Promise<void> => {
    const node = await host(nameOf('copy'), copy());
    if (copies.length === 0 && random.u32() % 3 > 0) await deposit(node, 1_000);
    for (const other of copies) if (!hasStopped(other)) await connect(node, other);
    copies.push(node);
  };
  const addHost = async (): Promise<void> => {
    const node = await host(nameOf('prod'), world.production());
    const others = [...production, ...copies.filter((one) => !hasStopped(one))];
    for (const other of shuffled(others, random)) await connect(node, other);
    production.push(node);
  };
  const cross = async (): Promise<void> => {
    if (copies.length === 0) await addCopy();
    const live = copies.filter((one) => !hasStopped(one));
    if (live.length > 0) await connect(any(production), any(live));
  };
  const restartProduction = async (): Promise<void> => {
    const old = production.filter((node) => !callers.includes(node));
    for (const node of old) await world.run(node.stop({ drain: 20_000 }));
    // A backup lacks the last writes of production, which come from a host that meets only the callers.
    const backup = await world.copy();
    const last = await host(nameOf('prod'), world.production());
    for (const caller of callers) await connect(last, caller);
    production.splice(0, production.length, last, ...callers);
    await checkProduction();
    await world.run(last.stop(random.u32() % 2 ? { drain: 20_000 } : {}));
    // A host of that backup that has run a key arrives in the gap.
    const laptop = await world.start(nameOf('copy'), {
      entities: [Account],
      storage: backup(),
      registry: false,
    });
    await deposit(laptop, 1_000);
    for (const caller of callers) await connect(laptop, caller);
    await world.pause(any([0, 300, 1_500]));
    for (const caller of callers)
      await expect(world.run(caller.client(Account('k0'), { timeout: 300 }).deposit(0))).rejects.toThrow();
    const hosts: Node[] = [];
    for (const _ of old) {
      const node = await host(nameOf('prod'), world.production());
      for (const other of [...hosts, ...callers]) await connect(node, other);
      await deposit(node, 0);
      hosts.push(node);
      // Of two hosts that have started alone in the same moment, either may keep the shards.
      await world.pause(100);
    }
    production.splice(0, production.length, ...hosts, ...callers);
    expect(hasStopped(laptop)).toBe(false);
  };
  const addHostsInOutage = async (): Promise<void> => {
    const disk = { isDown: true };
    const nodes: Node[] = [];
    const sides = any([['prod'], ['copy'], ['prod', 'prod'], ['prod', 'copy']]);
    for (const side of sides) {
      const storage = breakable(side === 'prod' ? world.production() : copy(), disk);
      const node = await world.start(nameOf(side), {
        entities: [Account.with({ storage }), Chat],
      });
      for (const other of shuffled([...production, ...nodes], random)) await connect(node, other);
      nodes.push(node);
    }
    const hosts = nodes.map((node) => node.client(Chat('lobby'), { timeout: 30_000 }).host());
    const lobbies = await world.run(Promise.all(hosts));
    // A host of the copy may find the other hosts of its folder, and join those.
    const hasCopyCluster = !copies.every(hasStopped);
    expect(new Set(lobbies.filter((_, at) => sides[at] === sides[0] || !hasCopyCluster)).size).toBe(1);
    await checkProduction();
    // These calls would change the balances if they reached production.
    for (const node of nodes.filter((_, at) => sides[at] === 'copy'))
      for (const key of KEYS)
        node
          .client(Account(key), { timeout: 60_000 })
          .deposit(1_000)
          .catch(() => {});
    disk.isDown = false;
    for (const [at, node] of nodes.entries()) if (sides[at] === 'prod') production.push(node);
    await checkProduction();
    await world.pause(any([0, 1_500, 5_000]));
    await checkProduction();
    for (const [at, node] of nodes.entries()) if (sides[at] === 'copy') await world.run(node.stop());
  };
  const steps = [
    () => addCaller({}),
    () => addCaller({ entities: [Room] }),
    addHost,
    addHostsInOutage,
    addCopy,
    cross,
    cross,
    restartProduction,
  ];
  for (const step of [...shuffled(steps, random), cross]) {
    await step();
    await world.pause(any([0, 10, 300, 1_500]));
    await checkProduction();
  }
  await world.pause(3_000);
  await checkProduction();

  // In a drain, the keys go to the other host of production.
  await world.run(production.shift()!.stop({ drain: 20_000 }));
  await checkProduction();
  expect([...production, ...copies].filter((node) => haveRun.has(node.name) && hasStopped(node))).toEqual([]);
}

/** Returns the storage with methods that fail while the disk is down. */
function breakable(storage: Storage, disk: { readonly isDown: boolean }): Storage {
  const check = async (): Promise<void> => {
    if (disk.isDown) throw new Error('the disk is gone');
  };
  return {
    ...storage,
    open: (...args) => check().then(() => storage.open(...args)),
    save: (...args) => check().then(() => storage.save(...args)),
  };
}

const shuffled = <T>(list: readonly T[], random: SeededRandom): T[] =>
  list
    .map((item) => ({ item, order: random.u32() }))
    .sort((one, other) => one.order - other.order)
    .map(({ item }) => item);
