import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  at,
  atom,
  CallTimeoutError,
  type Down,
  type EntitySelf,
  ExitError,
  entity,
  entityAt,
  memory,
  type Node,
  OptionsError,
  type Storage,
  singleton,
  startNode,
  tuple,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { onlyInMajority, SimCluster, type SimNodeOptions } from '../../../src/testing/index.ts';
import { startAll } from '../../support/simulated.ts';

interface RoomState {
  readonly members: readonly string[];
}

let events: string[] = [];

const Room = entity('room', (self: EntitySelf<RoomState>, key: string, saved?: RoomState) => {
  const members = [...(saved?.members ?? [])];
  self.onSave(() => ({ members }));
  self.onStop((why) => events.push(`${key} ${String(why)}`));
  self.onMessage((message) => members.push(String(message)));
  return {
    join: (who: string) => members.push(who),
    members: () => members,
    where: () => self.node,
    slow: async (ms: number, what: string) => {
      await new Promise<void>((resolve) => clock(ms, resolve));
      events.push(what);
      return what;
    },
    crash: () => {
      throw new Error('broken');
    },
  };
});

const Queue = singleton('queue', (self) => {
  events.push(`queue on ${self.node}`);
  return { submit: (job: string) => `${job} on ${self.node}` };
});

let cluster: SimCluster;
const clock = (ms: number, then: () => void): unknown => cluster.clock.setTimeout(then, ms);

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;

beforeEach(() => {
  events = [];
  cluster = new SimCluster({ seed: 7, latencyMs: [1, 3] });
});
afterEach(() => cluster.dispose());

const rooms = { entities: [Room, Queue] };

const whereIs = (node: Node, key: string): Promise<string> => cluster.run(node.call(Room(key), 'where'));

async function keyOn(node: Node, wanted: string): Promise<string> {
  for (let i = 0; ; i++) if ((await whereIs(node, `k${i}`)) === wanted) return `k${i}`;
}

describe('an entity', () => {
  it('has one process per key, which all nodes can call', async () => {
    const nodes = await startAll(cluster, [A, B, C], rooms);
    for (const [i, node] of nodes.entries())
      expect(await cluster.run(node.call(Room('42'), 'join', `m${i}`))).toBe(i + 1);
    const other = entityAt<typeof Room>('room', '42');
    expect(await cluster.run(nodes[1]!.client(other).members())).toEqual(['m0', 'm1', 'm2']);
  });

  it('can be called by nodes that do not host it', async () => {
    await startAll(cluster, [A, B], rooms);
    const caller = await cluster.start(C);
    expect(await cluster.run(caller.call(Room('1'), 'join', 'ada'))).toBe(1);
    caller.cast(Room('1'), 'join', 'bob');
    caller.send(Room('1'), 'eve');
    await cluster.advance(100);
    expect(await cluster.run(caller.call(Room('1'), 'members'))).toEqual(['ada', 'bob', 'eve']);
  });

  it('can be monitored by its key: the process that called monitor() gets a Down when the process of the key ends', async () => {
    const [a] = await startAll(cluster, [A, B], rooms);
    for (const key of [await keyOn(a!, A), await keyOn(a!, B)]) {
      const down = a!.spawn(async (self) => {
        self.monitor(Room(key));
        events.push(`${key} ${String((await self.receive<Down>()).reason)}`);
      });
      await cluster.advance(100);
      await cluster.run(a!.call(Room(key), 'crash')).catch(() => {});
      await cluster.advance(100);
      expect(a!.isAlive(down)).toBe(false);
      expect(events.join()).toContain('broken');
    }
  });

  it('runs its keys on all hosts, and a new host gets its share of the keys with their states', async () => {
    const [a] = await startAll(cluster, [A, B], rooms);
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(a!.call(Room(key), 'join', 'ada'));
    await startAll(cluster, [C], rooms);
    await cluster.advance(5_000);
    const owners = await Promise.all(keys.map((key) => cluster.run(a!.call(Room(key), 'where'))));
    for (const name of [A, B, C]) expect(owners.filter((one) => one === name).length).toBeGreaterThan(5);
    for (const key of keys) expect(await cluster.run(a!.call(Room(key), 'members'))).toEqual(['ada']);
  });

  it('does not move the same keys each time a node joins', { tags: 'slow' }, async () => {
    const keys = Array.from({ length: 60 }, (_, i) => `k${i}`);
    const [a] = await startAll(cluster, [A, B], rooms);
    const moved: string[][] = [];
    for (const name of [C, D]) {
      const [joined] = await startAll(cluster, [name], rooms);
      await cluster.advance(5_000);
      const owners = await Promise.all(keys.map((key) => whereIs(a!, key)));
      moved.push(keys.filter((_, i) => owners[i] === name));
      await cluster.run(joined!.stop({ drain: 5_000 }));
    }
    const [first, second] = moved;
    expect(second!.filter((key) => first!.includes(key)).length).toBeLessThan(0.8 * first!.length);
  });

  it('moves when its node stops with drain: no call fails, and calls stay in order', async () => {
    const [a, b] = await startAll(cluster, [A, B, C], rooms);
    const key = await keyOn(a!, B);
    const calls = ['1', '2', '3'].map((what) => a!.call(Room(key), 'slow', 300, what));
    await cluster.advance(100);
    const stopped = b!.stop({ drain: 10_000 });
    for (let i = 4; i < 8; i++) {
      calls.push(a!.call(Room(key), 'slow', 10, String(i)));
      await cluster.advance(50);
    }
    expect(await cluster.run(Promise.all(calls))).toEqual(['1', '2', '3', '4', '5', '6', '7']);
    expect(events.filter((event) => !event.startsWith('queue'))).toEqual([
      '1',
      `${key} moved`,
      '2',
      '3',
      '4',
      '5',
      '6',
      '7',
    ]);
    await cluster.run(stopped);
    expect([A, C]).toContain(await whereIs(a!, key));
  });

  it('moves with its state if its node stops with drain at the moment when another node joins', async () => {
    cluster = new SimCluster({ seed: 8, latencyMs: [1, 200] });
    const [a, c] = await startAll(cluster, [A, C], rooms);
    await cluster.advance(15_000);
    const key = await keyOn(a!, C);
    await cluster.run(a!.call(Room(key), 'join', 'ada'));
    await startAll(cluster, [D], rooms);
    const startedMs = cluster.nowMs;
    await cluster.run(c!.stop({ drain: 20_000 }));
    expect(cluster.nowMs - startedMs).toBeLessThan(10_000);
    expect(await cluster.run(a!.call(Room(key), 'members'))).toEqual(['ada']);
  });

  it('handles the first calls of a new cluster in their order', { tags: 'slow' }, async () => {
    const seeds = [1, 2, 3, 4, 5, 6, 7, 8];
    for (const seed of seeds) {
      cluster = new SimCluster({ seed, latencyMs: [1, 200] });
      const [a] = await startAll(cluster, [A, C], rooms);
      const calls: Promise<unknown>[] = [];
      for (let i = 0; i < 60; i++) {
        calls.push(a!.call(Room(`k${i % 3}`), 'join', String(100 + i)));
        await cluster.advance(20);
      }
      await cluster.run(Promise.all(calls));
      for (const key of ['k0', 'k1', 'k2']) {
        const members = await cluster.run(a!.call(Room(key), 'members'));
        expect(members).toEqual([...members].sort());
      }
      cluster.dispose();
    }
  });

  it('fails the running call and the queued calls when it crashes, and starts again with the next call', async () => {
    const [a] = await startAll(cluster, [A, B], rooms);
    for (const host of [A, B]) {
      const key = await keyOn(a!, host);
      await cluster.run(a!.call(Room(key), 'join', 'ada'));
      const calls = [a!.call(Room(key), 'crash'), a!.call(Room(key), 'join', 'bob')];
      const results = await cluster.run(Promise.allSettled(calls));
      for (const result of results) {
        expect(result.status).toBe('rejected');
        expect((result as PromiseRejectedResult).reason).toBeInstanceOf(ExitError);
        expect((result as PromiseRejectedResult).reason.message).toContain('broken');
      }
      expect(await cluster.run(a!.call(Room(key), 'join', 'eve'))).toBe(1);
    }
  });

  it('answers calls of Erlang to its name on each host, whichever host runs the key', async () => {
    const [a] = await startAll(cluster, [A, B], rooms);
    const key = await keyOn(a!, B);
    for (const name of [A, B]) {
      const request = tuple(key, tuple(atom('join'), 'ada'));
      expect(await cluster.run(a!.request(at(name, 'room'), request))).toEqual(expect.any(Number));
    }
    expect(await cluster.run(a!.call(Room(key), 'members'))).toEqual(['ada', 'ada']);
  });

  it('cannot be called without a key, and the error says how to give one', async () => {
    const [a] = await startAll(cluster, [A], rooms);
    await expect(a!.call(Room as never, 'join' as never)).rejects.toThrow(/Room\('42'\)|room\('/i);
    expect(() => Room('')).toThrow(OptionsError);
  });

  it('refuses a path in place of a storage at the start', async () => {
    const Cart = entity('cart', { state: {} }, () => ({}));
    const starting = startNode({ entities: [Cart], storage: 'data' as never });
    await expect(starting).rejects.toThrow(OptionsError);
    await expect(starting).rejects.toThrow(/^storage: expected an object with the methods .*, got "data"$/);
  });

  it('waits up to 2 s for other nodes before it starts, and starts at once without discovery', async () => {
    const startsAfter = async (name: string, options: SimNodeOptions): Promise<number> => {
      const [node] = await startAll(cluster, [name], { ...rooms, ...options });
      const startedMs = cluster.nowMs;
      await cluster.run(node!.call(Room('1'), 'where'));
      cluster.crash(name, { silently: false });
      return cluster.nowMs - startedMs;
    };
    expect(await startsAfter(A, {})).toBeGreaterThan(1_500);
    expect(await startsAfter(B, { discovery: {} })).toBeLessThan(100);
  });

  it('is available within 2 s after one of its nodes was killed', async () => {
    for (const killed of [C, A]) {
      const [a, b, c] = await startAll(cluster, killed === C ? [A, B, C] : [C], rooms);
      const caller = killed === C ? a! : cluster.node(B);
      void [b, c];
      const key = await keyOn(caller, killed);
      cluster.crash(killed, { silently: false });
      const startedMs = cluster.nowMs;
      // This call fails, because the connection breaks before the reply.
      await whereIs(caller, key).catch(() => {});
      expect(await whereIs(caller, key)).not.toBe(killed);
      expect(cluster.nowMs - startedMs).toBeLessThan(2_000);
    }
  });

  it('is available within 2 s even if the killed node was the port mapper of its machine', async () => {
    const [first, second, third] = ['a@m.sim', 'b@m.sim', 'c@m.sim'] as const;
    await startAll(cluster, [first], rooms);
    const [caller] = await startAll(cluster, [second, third], rooms);
    const key = await keyOn(caller!, first);
    cluster.crash(first, { silently: false });
    const startedMs = cluster.nowMs;
    await whereIs(caller!, key).catch(() => {});
    expect(await whereIs(caller!, key)).not.toBe(first);
    expect(cluster.nowMs - startedMs).toBeLessThan(2_000);
  });

  it('is available within 15 s after one of its machines has lost its power or was suspended', async () => {
    const [a] = await startAll(cluster, [A, B, C, D], { ...rooms, netTickTime: 3_600_000 });
    for (const fault of [() => cluster.crash(B), () => cluster.pause(C)]) {
      const lost = cluster.names().find((name) => name !== A && cluster.isRunning(name))!;
      const key = await keyOn(a!, lost);
      fault();
      const startedMs = cluster.nowMs;
      let answered = '';
      while (answered === '') answered = await whereIs(a!, key).catch(() => '');
      expect(cluster.nowMs - startedMs).toBeLessThan(15_000);
    }
  });
});

describe('an entity with onPartition: stop', () => {
  const Ledger = entity(
    'ledger',
    (self, key: string) => {
      self.onStop((why) => events.push(`${key} ${String(why)} on ${self.node}`));
      return { where: () => self.node };
    },
    { onPartition: 'stop', members: 3 },
  );

  it('runs only in the part of a split cluster that has more than half of its hosts', async () => {
    const [a, , c] = await startAll(cluster, [A, B, C], { entities: [Ledger] });
    cluster.always(onlyInMajority(Ledger));
    const keys = Array.from({ length: 12 }, (_, i) => `k${i}`);
    const askAll = (node: Node): Promise<PromiseSettledResult<string>[]> =>
      cluster.run(Promise.allSettled(keys.map((key) => node.call(Ledger(key), 'where'))));
    await askAll(a!);
    cluster.partition(A, [B, C]);
    await cluster.advance(30_000);
    expect(events.length).toBeGreaterThan(0);
    for (const event of events) expect(event).toMatch(/^k\d+ partition on a@a\.sim$/);
    expect((await askAll(c!)).every(({ status }) => status === 'fulfilled')).toBe(true);
    expect((await askAll(a!)).every(({ status }) => status === 'rejected')).toBe(true);
  });
});

describe('a node that drains', () => {
  it('refuses calls to its actors while its entities move, and no group gets new members there', async () => {
    const [a, b] = await startAll(cluster, [A, B], rooms);
    const Clerk = actor('clerk', () => ({ ask: () => 'served' }));
    const clerk = a!.spawn(Clerk, []);
    await cluster.advance(3_000);
    expect(await cluster.run(b!.call(clerk, 'ask'))).toBe('served');
    const stopped = a!.stop({ drain: 10_000 });
    a!.groups.join('clerks', clerk);
    const refused = expect(b!.call(clerk, 'ask')).rejects.toMatchObject({ reason: atom('draining') });
    await cluster.run(Promise.all([refused, stopped]));
    expect(b!.groups.members('clerks')).toEqual([]);
  });

  it('lets another node answer a call that arrives too late', async () => {
    let moved: unknown;
    const Desk = entity('desk', (self) => ({
      ask: () => {
        const reason = moved;
        moved = undefined;
        return reason === undefined ? self.node : self.exit(reason);
      },
    }));
    await cluster.start(A, { entities: [Desk] });
    const [b, c] = [await cluster.start(B), await cluster.start(C)];
    expect(await cluster.run(b.call(Desk('1'), 'ask'))).toBe(A);
    const busy = c.spawn(() => new Promise<void>((resolve) => clock(5_000, resolve)));
    for (const drains of [false, true]) {
      const stopped = drains ? c.stop({ drain: 10_000 }) : undefined;
      // The former node of the key answers as if the key had moved to C, where no process has the name of the entity.
      moved = tuple(atom('moved'), C);
      expect(await cluster.run(b.call(Desk('1'), 'ask'))).toBe(A);
      expect(c.isAlive(busy)).toBe(true);
      await cluster.run(Promise.resolve(stopped));
    }
  });
});

describe('a singleton', () => {
  it('starts on one node without a call, and starts on another node when the first node is gone', async () => {
    const [a] = await startAll(cluster, [A, B, C], rooms);
    await cluster.advance(2_000);
    expect(events).toEqual([expect.stringMatching(/^queue on/)]);
    const first = events[0]!.slice('queue on '.length);
    const caller = first === A ? cluster.node(B) : a!;
    expect(await cluster.run(caller.call(Queue(), 'submit', 'x'))).toBe(`x on ${first}`);
    cluster.crash(first, { silently: false });
    await cluster.advance(2_000);
    expect(events).toHaveLength(2);
    expect(await cluster.run(caller.call(Queue(), 'submit', 'y'))).not.toContain(first);
  });
});

describe('a saved entity', () => {
  const storage = memory();
  const Account = entity(
    'account',
    (self: EntitySelf<number>, key: string, saved = 0) => {
      let balance = saved;
      self.onSave(() => balance);
      self.onStop((why) => events.push(`${key} ${String(why)}`));
      self.onAlarm(async (name) => {
        balance += 1_000;
        events.push(`${key} ${name}`);
        if (name === 'end') await self.remove();
      });
      return {
        add: async (amount: number, save = true) => {
          balance += amount;
          if (save) await self.save();
          return balance;
        },
        crash: () => {
          throw new Error('broken');
        },
        later: (ms: number, name = 'interest') => self.alarm(cluster.clock.wallMs() + ms, name),
        remove: () => self.remove(),
      };
    },
    { storage, idleTimeout: 10_000 },
  );
  const options = { entities: [Account] };

  it('continues after a crash from its last save', async () => {
    const [a] = await startAll(cluster, [A], options);
    expect(await cluster.run(a!.call(Account('x'), 'add', 5))).toBe(5);
    expect(await cluster.run(a!.call(Account('x'), 'add', 5, false))).toBe(10);
    await cluster.run(a!.call(Account('x'), 'crash')).catch(() => {});
    expect(await cluster.run(a!.call(Account('x'), 'add', 1))).toBe(6);
  });

  it('saves its state when the last node stops with drain', async () => {
    const [a] = await startAll(cluster, [A], options);
    expect(await cluster.run(a!.call(Account('w'), 'add', 5, false))).toBe(5);
    await cluster.run(a!.stop({ drain: 10_000 }));
    expect(events).toEqual(['w shutdown']);
    await startAll(cluster, [B], options);
    expect(await cluster.run(cluster.node(B).call(Account('w'), 'add', 1))).toBe(6);
  });

  it('saves its state at every clean end of its node, as when it is idle', async () => {
    for (const [index, stop] of [{}, { drain: 0 }, { drain: 5_000 }, undefined].entries()) {
      const [node] = await startAll(cluster, [[A, B, C, D][index]!], options);
      expect(await cluster.run(node!.call(Account('u'), 'add', 1, false))).toBe(index + 1);
      if (stop === undefined) await cluster.stopAll();
      else await cluster.run(node!.stop(stop));
      expect(events.pop()).toBe('u shutdown');
    }
  });

  for (const slow of ['storage', 'setup'])
    it(`loses no answered call if its node stops while it waits for its ${slow}`, async () => {
      const sleep = (ms: number) => new Promise<void>((resolve) => clock(ms, resolve));
      const states = memory();
      const open = (key: string) => sleep(slow === 'storage' ? 50 : 0).then(() => states.open(key));
      const setup = async (self: EntitySelf<number>, _key: string, count = 0) => {
        if (slow === 'setup') await sleep(50);
        self.onSave(() => count);
        self.onStop(() => sleep(100));
        return { add: (more: number) => (count += more) };
      };
      const Counter = entity('counter', setup, { storage: { ...states, open } });
      const [a] = await startAll(cluster, [A], { entities: [Counter] });
      // This key delays the stop, so that the other one gets ready meanwhile.
      await cluster.run(a!.call(Counter('running'), 'add', 1));
      const answer = a!.call(Counter('starting'), 'add', 1).catch(() => 0);
      await cluster.advance(10);
      await cluster.stop(A);
      const [b] = await startAll(cluster, [B], { entities: [Counter] });
      expect(await cluster.run(b!.call(Counter('starting'), 'add', 0))).toBe(await answer);
      expect(cluster.timeline.toString()).not.toContain('was not saved');
    });

  it('lets its node stop after 5 s, and the log names its key, if its storage or its method hangs', async () => {
    const hanging: Storage = { ...storage, save: () => new Promise(() => {}) };
    const [node] = await startAll(cluster, [A], { entities: [Account.with({ storage: hanging })] });
    for (const key of ['t1', 't2']) await cluster.run(node!.call(Account(key), 'add', 1, false));
    const startedMs = cluster.nowMs;
    await cluster.run(node!.stop(), { withinMs: 20_000 });
    expect(cluster.nowMs - startedMs).toBeLessThan(6_000);
    expect(cluster.timeline.toString()).toMatch(/account\/t1, account\/t2 .*\[STATE_NOT_SAVED\]/);
    await cluster.advance(60_000);
    expect(cluster.timeline.toString().split('was not saved').length - 1).toBe(1);
  });

  it('stops when it is idle, continues with the next call, and can be removed', async () => {
    const [a] = await startAll(cluster, [A], options);
    expect(await cluster.run(a!.call(Account('y'), 'add', 5, false))).toBe(5);
    await cluster.advance(12_000);
    expect(events).toEqual(['y idle']);
    expect(await cluster.run(a!.call(Account('y'), 'add', 1))).toBe(6);
    await cluster.run(a!.call(Account('y'), 'remove'));
    await cluster.advance(10);
    expect(await cluster.run(a!.call(Account('y'), 'add', 1))).toBe(1);
  });

  it('can be removed by the handler of its alarm', async () => {
    const [a] = await startAll(cluster, [A], options);
    await cluster.run(a!.call(Account('v'), 'later', 1_000, 'end'));
    await cluster.advance(2_000);
    expect(events).toEqual(['v end', 'v removed']);
    expect(await cluster.run(a!.call(Account('v'), 'add', 1))).toBe(1);
  });

  it('starts again for its alarm, even if all nodes have stopped and only another node has started since', async () => {
    const [a] = await startAll(cluster, [A, B], options);
    await cluster.run(a!.call(Account('z'), 'later', 60_000));
    await cluster.advance(20_000);
    expect(events).toEqual(['z idle']);
    await cluster.stopAll();
    await startAll(cluster, [C], options);
    await cluster.advance(90_000);
    expect(events).toContain('z interest');
    expect(await cluster.run(cluster.node(C).call(Account('z'), 'add', 1))).toBe(1_001);
  });

  it('starts in time for its alarm if the storage has failed for some seconds before', async () => {
    const [a] = await startAll(cluster, [A], options);
    await cluster.run(a!.call(Account('u'), 'later', 30_000));
    await cluster.stopAll();
    let failures = 3;
    const due: Storage['due'] = async (shard, until) => {
      failures -= 1;
      if (failures >= 0) throw new Error('no connection');
      return storage.due(shard, until);
    };
    await startAll(cluster, [B], { entities: [Account.with({ storage: { ...storage, due } })] });
    await cluster.advance(40_000);
    expect(events).toContain('u interest');
  });
});

describe('entities that call each other', () => {
  const other = (key: string) => entityAt<{ ask(o: string, ms: number): string }>('pair', key);
  const Pair = entity('pair', (self, key: string) => ({
    ask: async (to: string, timeout: number): Promise<string> =>
      await self.client(other(to), { timeout }).ask(key, timeout),
  }));

  it.each([
    ['before the timeout', 5_000],
    ['also without a timeout', Number.POSITIVE_INFINITY],
  ])('get an error that names both entities if they wait for each other, %s', async (_when, timeout) => {
    const [a] = await startAll(cluster, [A, B, C], { entities: [Pair] });
    const calls = [['x', 'y'] as const, ['y', 'x'] as const].map(([one, other]) =>
      a!.client(Pair(one), { timeout: 30_000 }).ask(other, timeout),
    );
    const [one, two] = await cluster.run(Promise.allSettled(calls));
    const text = [one, two].map((result) => String((result as PromiseRejectedResult).reason)).join();
    expect(text).toContain('pair/x waits for pair/y, which waits for pair/x');
    expect(text).not.toContain(CallTimeoutError.name);
  });

  it('get the same error if they use the methods of their nodes, and not those of self', async () => {
    const Same = entity('pair', (self, key: string) => ({
      ask: async (to: string): Promise<unknown> =>
        await cluster.node(self.pid.node).call(other(to), 'ask', key, 0),
    }));
    const [a] = await startAll(cluster, [A, B, C], { entities: [Same] });
    const keys = ['x', 'y', 'z'];
    const calls = keys.map((key, i) => a!.call(Same(key), 'ask', keys[(i + 1) % 3]!));
    const results = await cluster.run(Promise.allSettled(calls));
    expect(results.map((result) => String((result as PromiseRejectedResult).reason)).join()).toContain(
      'pair/x waits for pair/y, which waits for pair/z, which waits for pair/x',
    );
  });

  it('may call themselves with node during a long method, if they do not wait for the answer', async () => {
    let note: Promise<string> | undefined;
    let finish = (): void => {};
    const Long = entity('long', (self, key: string) => ({
      work: (): Promise<void> => {
        note = cluster.node(self.pid.node).call(entityAt<{ note(): string }>('long', key), 'note');
        return new Promise((resolve) => {
          finish = resolve;
        });
      },
      note: () => 'noted',
    }));
    const [a] = await startAll(cluster, [A], { entities: [Long] });
    const work = a!.call(Long('x'), 'work');
    await cluster.advance(4_000);
    finish();
    await cluster.run(work);
    expect(await cluster.run(note!)).toBe('noted');
  });
});

it("Erlang's process_info shows a waiting call without its key", async () => {
  const [node] = await startAll(cluster, [A], { entities: [Room], exports: { erlang: true } });
  const [caller] = await startAll(cluster, [B], { entities: [] });
  await cluster.advance(3_000);
  const room = caller!.client(Room('k'));
  const calls = [room.slow(1_000, 'first'), room.join('ada')];
  await cluster.advance(500);
  const { pid } = runtimeOf(node!).entities.router.find(Room('k'));
  const info = await cluster.run(node!.rpc(node!.name, 'erlang', 'process_info', [pid, atom('messages')]));
  expect(info.at(1).map((message) => message.at(2))).toEqual([tuple(atom('join'), 'ada')]);
  await cluster.run(Promise.all(calls));
});

it('a call that waits while a handler receives a message keeps its method and arguments', async () => {
  const Waiter = entity('waiter', (self) => ({
    wait: () => self.receive(() => false, { timeout: 100 }).catch(() => 'waited'),
    echo: (text: string) => text,
  }));
  const [node] = await startAll(cluster, [A], { entities: [Waiter] });
  const waiter = node!.client(Waiter('k'));
  expect(await cluster.run(Promise.all([waiter.wait(), waiter.echo('hi')]))).toEqual(['waited', 'hi']);
});
