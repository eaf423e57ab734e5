/** Mistakes in an entity or in its storage cause a clear error, and do not disturb other keys. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import {
  actor,
  type EntitySelf,
  entity,
  entityAt,
  files,
  memory,
  type Storage,
  singleton,
  startNode,
} from '../../../src/index.ts';
import { errorNaming, naming } from '../../support/messages.ts';
import { startAll, useCluster } from '../../support/simulated.ts';
import { slowExcept } from '../../support/slow.ts';

const cluster = useCluster({ seed: 5, latencyMs: [1, 3] });

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const logged = (text: string): boolean => cluster.timeline.toString().includes(text);

const listWith = (merge: (mine: string[], theirs: string[]) => string[]) =>
  entity(
    'list',
    (self: EntitySelf<string[]>, _key: string, saved: string[] = []) => {
      const list = [...saved];
      self.onSave(() => list);
      return { add: (what: string) => list.push(what), read: () => list };
    },
    { merge },
  );

describe('the option merge', () => {
  slowExcept(it, 0).each([
    ['returns nothing', (mine: string[], theirs: string[]) => void mine.push(...theirs), 'returned nothing'],
    ['is asynchronous', async (mine: string[]) => mine, 'returned a promise, and not a state'],
    [
      'throws',
      () => {
        throw new Error('broken merge');
      },
      'failed: broken merge',
    ],
  ])('loses only one state and logs an error if it %s', async (_how, merge, text) => {
    const List = listWith(merge as never);
    const [a, b] = await startAll(cluster, [A, B], { entities: [List] });
    await cluster.advance(5_000);
    cluster.partition([A], [B]);
    await cluster.advance(30_000);
    await cluster.run(Promise.all([a!.call(List('x'), 'add', 'a'), b!.call(List('x'), 'add', 'b')]));
    cluster.heal();
    await cluster.advance(60_000);
    expect((await cluster.run(a!.call(List('x'), 'read'))).length).toBeGreaterThan(0);
    expect(logged(`merge ${text} for list/x`) && logged('[MERGE_FAILED]')).toBe(true);
  });
});

describe('the option upgrade', () => {
  it.each([
    ['returns nothing', (saved: string[]) => void saved.push('new'), 'returned nothing'],
    ['is asynchronous', async (saved: string[]) => saved, 'returned a promise, and not a state'],
  ])('leaves the saved state as it is if it %s', async (_what, upgrade, text) => {
    const List = listWith((mine) => mine).with({ storage: memory() });
    const a = await cluster.start(A, { entities: [List] });
    await cluster.run(a.call(List('x'), 'add', 'old'));
    await cluster.run(a.stop());
    const b = await cluster.start(B, { entities: [List.with({ version: 2, upgrade: upgrade as never })] });
    await expect(cluster.run(b.call(List('x'), 'read'))).rejects.toThrow(
      `the option upgrade ${text} for list/x`,
    );
    await cluster.run(b.stop());
    const c = await cluster.start('c@c.sim', { entities: [List] });
    expect(await cluster.run(c.call(List('x'), 'read'))).toEqual(['old']);
  });
});

describe('a storage', () => {
  const hanging = (method: keyof Storage, hangs: { on: boolean }): Storage => {
    const storage = memory();
    const call = storage[method] as (...args: unknown[]) => Promise<unknown>;
    return {
      ...storage,
      [method]: (...args: unknown[]) => (hangs.on ? new Promise(() => {}) : call(...args)),
    };
  };
  const counterIn = (storage: Storage) =>
    entity(
      'counter',
      (self: EntitySelf<number>, _key, saved = 0) => {
        let count = saved;
        self.onSave(() => count);
        return {
          add: async () => {
            count += 1;
            await self.save();
            return count;
          },
          later: () => {
            count += 1;
          },
        };
      },
      { storage },
    );

  it.each(['open', 'save'] as const)(
    'blocks a key for at most 30 s if `%s` does not return',
    async (method) => {
      const hangs = { on: true };
      const Counter = counterIn(hanging(method, hangs));
      const a = await cluster.start(A, { entities: [Counter] });
      const first = expect(a.client(Counter('x'), { timeout: 60_000 }).add()).rejects.toThrow(
        naming('storage', 'not answered', '30 s'),
      );
      await cluster.advance(10_000);
      hangs.on = false;
      expect(await cluster.run(a.call(Counter('y'), 'add'))).toBe(1);
      await cluster.run(first, { withinMs: 40_000 });
      expect(await cluster.run(a.call(Counter('x'), 'add'))).toBe(1);
    },
  );

  it('causes a log line with the key if it does not save a state before the node stops', async () => {
    const hangs = { on: true };
    const Counter = counterIn(hanging('save', hangs));
    const a = await cluster.start(A, { entities: [Counter] });
    await cluster.run(a.call(Counter('x'), 'later'));
    await cluster.run(a.stop({ drain: 1_000 }), { withinMs: 20_000 });
    expect(logged('the state of counter/x was not saved')).toBe(true);
  });
});

describe('an entity with a storage on the real disk', () => {
  const Stock = entity(
    'stock',
    (self: EntitySelf<number>, _product, saved = 0) => {
      let count = saved;
      self.onSave(() => count);
      return {
        add: async (more: number) => {
          count += more;
          await self.save();
          return count;
        },
      };
    },
    { storage: files('never-made') },
  );

  it('is refused by a simulation', async () => {
    await expect(cluster.start(A, { entities: [Stock] })).rejects.toThrow(
      errorNaming('OptionsError', 'entities:', 'stock', 'files()', 'memory()'),
    );
  });

  it('can be tested with another storage', async () => {
    const storage = memory();
    const a = await cluster.start(A, { entities: [Stock.with({ storage })] });
    expect(await cluster.run(a.call(Stock('tea'), 'add', 2))).toBe(2);
    expect(await storage.keys('stock')).toEqual(['tea']);
    expect(() => Stock.with({ store: storage } as never)).toThrow(/store/);
  });
});

describe('a call to an entity that no node hosts', () => {
  const Room = entity('room', () => ({ name: () => 'room' }));

  it('fails with this reason, also if a node hosts other entities', async () => {
    const reason = errorNaming(
      'CallTimeoutError',
      '5000 ms',
      'no connected node',
      'shed',
      /option entities$/,
    );
    const a = await cluster.start(A);
    await expect(cluster.run(a.call(entityAt('shed', '1'), 'name'))).rejects.toThrow(reason);
    await cluster.start(B, { entities: [Room] });
    await cluster.run(a.call(Room('1'), 'name'));
    await expect(cluster.run(a.call(entityAt('shed', '1'), 'name'))).rejects.toThrow(reason);
  });

  it('waits for a host that starts meanwhile', async () => {
    const a = await cluster.start(A);
    const name = a.call(Room('1'), 'name');
    await cluster.start(B, { entities: [Room] });
    expect(await cluster.run(name)).toBe('room');
  });
});

describe('an entity', () => {
  it('has its name in its type, so `entityAt` accepts no other name', () => {
    const Room = entity('room', () => ({}));
    // @ts-expect-error the name is wrong
    entityAt<typeof Room>('rom', '42');
    expect(entityAt<typeof Room>('room', '42')).toEqual(Room('42'));
  });

  it('is refused if an option makes its node unreachable, and the error names this option', async () => {
    const options = { cookie: 'mistakes', entities: [entity('room', () => ({}))] };
    await expect(startNode({ ...options, listen: false })).rejects.toThrow(/a node with listen: false/);
    await expect(startNode({ ...options, hidden: true })).rejects.toThrow(/a node with hidden: true/);
  });

  it('gets an error that names its key if its state cannot be saved', async () => {
    const Wrong = entity(
      'wrong',
      (self: EntitySelf<unknown>) => {
        self.onSave(() => () => 1);
        return { keep: () => self.save(), onSave: (what: never) => self.onSave(what) };
      },
      { storage: memory() },
    );
    const a = await cluster.start(A, { entities: [Wrong] });
    await expect(cluster.run(a.call(Wrong('x'), 'keep'))).rejects.toThrow(
      /the state of wrong\/x cannot be saved/,
    );
    await expect(cluster.run(a.call(Wrong('x'), 'onSave', 5 as never))).rejects.toThrow(
      /onSave: expected a function/,
    );
  });

  it('refuses an alarm without a valid time, and logs an error if no handler gets its alarm', async () => {
    const Clock = entity('clock', (self: EntitySelf) => ({ set: (at: never) => self.alarm(at) }));
    const a = await cluster.start(A, { entities: [Clock] });
    for (const at of [Number.NaN, new Date('31.12.2026'), 'tomorrow', null])
      await expect(cluster.run(a.call(Clock('x'), 'set', at as never))).rejects.toThrow(
        /at: expected a valid Date/,
      );
    await cluster.run(a.call(Clock('x'), 'set', (cluster.clock.wallMs() + 100) as never));
    await cluster.advance(1_000);
    expect(`${cluster.timeline}`).toMatch(/clock\/x .*"alarm".*self\.onAlarm.*\[ALARM_FAILED\]/);
  });

  it('with onSave keeps its process while an alarm without a handler is retried', async () => {
    let starts = 0;
    const Clock = entity('clock', { idleTimeout: 600_000 }, (self: EntitySelf) => {
      starts += 1;
      self.onSave(() => null);
      return { plan: () => self.alarm({ in: 100 }) };
    });
    const storage = memory();
    const a = await cluster.start(A, { entities: [Clock], storage });
    await cluster.run(a.call(Clock('x'), 'plan'));
    await cluster.advance(20_000);
    expect(starts).toBe(1);
    expect(`${cluster.timeline}`).toMatch(/clock\/x .*self\.onAlarm.*\[ALARM_FAILED\]/);

    await cluster.run(a.stop());
    const rung: string[] = [];
    const Fixed = entity('clock', (self: EntitySelf) => {
      self.onAlarm((name) => void rung.push(name));
      return {};
    });
    await cluster.start(B, { entities: [Fixed], storage });
    await cluster.advance(120_000);
    expect(rung).toEqual(['alarm']);
  });

  it.each(['user', 'logger', 'pg'])(
    'can be called %s, although each node has a process of this name',
    async (name) => {
      const Named = entity(name, (_self, key) => ({ hi: () => `hi ${key}` }));
      await cluster.start(A, { entities: [Named] });
      const caller = await cluster.start('caller@caller.sim');
      expect(await cluster.run(caller.call(Named('ada'), 'hi'))).toBe('hi ada');
    },
  );

  it('cannot have the name of another process that belongs to the node itself', async () => {
    await expect(cluster.start(A, { entities: [entity('net_kernel', () => ({}))] })).rejects.toThrow(
      errorNaming('OptionsError', 'entities:', 'the node itself'),
    );
  });

  it('causes an error in the log if another node has a singleton of the same name', async () => {
    await cluster.start(A, { entities: [entity('queue', () => ({}))] });
    await cluster.start(B, { entities: [singleton('queue', () => ({}))] });
    await cluster.advance(10_000);
    expect(`${cluster.timeline}`).toMatch(/queue .*singleton.*\[ENTITY_KIND_MISMATCH\]/);
  });

  it('cannot have the name of a property that every object has, or the option `members` without `onPartition`', () => {
    for (const name of ['__proto__', 'constructor'])
      expect(() => entity(name, () => ({}))).toThrow(/name: expected/);
    expect(() => entity('lock', () => ({}), { members: 3 })).toThrow(/members: expected/);
  });
});

it('two programs that are one cluster by accident learn why calls to entities of the same name fail', async () => {
  const Chat = entity('room', () => ({ join: () => 'joined' }));
  const Hotel = entity('room', () => ({ book: () => 'booked' }));
  const [chat, hotel] = await Promise.all([
    cluster.start(A, { entities: [Chat] }),
    cluster.start(B, { entities: [Hotel] }),
  ]);
  await cluster.advance(5_000);
  const keys = Array.from({ length: 40 }, (_, index) => String(index));
  const calls = keys.flatMap((key) => [chat.call(Chat(key), 'join'), hotel.call(Hotel(key), 'book')]);
  const failed = (await cluster.run(Promise.allSettled(calls))).filter(({ status }) => status === 'rejected');
  expect(failed).toHaveLength(keys.length);
  for (const { reason } of failed as PromiseRejectedResult[])
    expect(reason.message).toMatch(naming('no such method', 'another program', 'BEAMISH_COOKIE'));
});

it('the option state gives its type to self.state, upgrade and merge', () => {
  type Cart = { items: string[]; status: 'new' | 'paid' };
  const state = { items: [], status: 'new' } as Cart;
  entity(
    'a',
    { state, upgrade: () => ({ items: [] }), merge: (a, b) => ({ ...a, status: b.status }) },
    (self) => {
      expectTypeOf(self.state).toEqualTypeOf<Cart>();
    },
  );
  // @ts-expect-error: the name of the option is wrong
  expect(() => entity('a', { state, idleTimout: 5 }, () => {})).toThrow(/idleTimout/);
});

describe('in plain JavaScript', () => {
  const state = { n: 0 };
  const Account = entity('account', { state }, () => ({ add: (n: number) => n }));
  const Queue = singleton('queue', { state }, () => ({ add: (n: number) => n }));
  const Counter = actor('counter', () => ({ add: (n: number) => n }));

  // biome-ignore lint/suspicious/noExplicitAny: the compiler refuses these mistakes
  type Untyped = any;
  const USES: Record<string, (sender: Untyped, to: unknown) => unknown> = {
    client: (sender, to) => sender.client(to).add(1),
    'client with options': (sender, to) => sender.client(to, { timeout: 9 }).add(1),
    'client with retry': (sender, to) => sender.client(to, { retry: true }).add(1),
    call: (sender, to) => sender.call(to, 'add', 1),
    cast: (sender, to) => sender.cast(to, 'add', 1),
    send: (sender, to) => sender.send(to, 1),
    request: (sender, to) => sender.request(to, 1),
    watch: (sender, to) => sender.watch(to).next(),
    monitor: (sender, to) => sender.monitor(to),
  };

  it.each(Object.keys(USES))('%s says how to get the address of an entity or an actor', async (name) => {
    const errorsOf = async (sender: unknown): Promise<string[]> => {
      const errors: string[] = [];
      for (const to of [Account, Queue, Counter])
        try {
          await USES[name]!(sender, to);
        } catch (error) {
          errors.push(String(error));
        }
      return errors;
    };
    const Sender = entity('sender', { state }, (self) => ({ errors: () => errorsOf(self) }));
    const Plain = actor('plain', (self) => ({ errors: () => errorsOf(self) }));
    const node = await cluster.start(A, { entities: [Account, Queue, Sender], storage: memory() });
    const expected = [
      "add the key: account('42')",
      'For a singleton, call it: queue()',
      'the actor counter. Spawn it, and use its pid',
    ].map((text) => expect.stringContaining(text));
    if (name !== 'monitor') expect(await cluster.run(errorsOf(node))).toEqual(expected);
    expect(await cluster.run(node.call(Sender('a'), 'errors'))).toEqual(expected);
    expect(await cluster.run(node.call(node.spawn(Plain), 'errors'))).toEqual(expected);
  });

  it('a client still takes an entity in front of its address', async () => {
    const node: Untyped = await cluster.start(A, { entities: [Account], storage: memory() });
    expect(await cluster.run(node.client(Account, Account('ada')).add(2))).toBe(2);
  });

  it.each(Object.entries({ entity, singleton }))(
    'options with state after the setup get the right order: %s',
    (name, define: Untyped) => {
      expect(() => define('a', () => ({}), { state })).toThrow(`as in ${name}('cart', { state }, (self)`);
    },
  );
});
