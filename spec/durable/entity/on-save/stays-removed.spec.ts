/** After `self.remove()`, only the same handler can create the key again. */
import { describe, expect, it } from 'vitest';
import { type EntityOptions, type EntitySelf, entity, memory, type Node } from '../../../../src/index.ts';
import { useCluster } from '../../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const WRITE_MS = 20;

const cluster = useCluster({ seed: 7, latencyMs: [1, 3] });

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function slow() {
  const states = memory();
  const storage: typeof states = {
    ...states,
    save: (...args) => sleep(WRITE_MS).then(() => states.save(...args)),
    remove: (...args) => sleep(WRITE_MS).then(() => states.remove(...args)),
  };
  return storage;
}

type Self = EntitySelf<string>;
type Code = (self: Self) => unknown;

/** Its method `erase` runs the given code. */
function customer(erase: Code, options: EntityOptions, setup?: (self: Self, saved: string) => unknown) {
  return entity(
    'customer',
    async (self: Self, _key: string, saved = 'nothing') => {
      let card = saved;
      self.onSave(() => card);
      self.onAlarm(() => {});
      await setup?.(self, saved);
      return {
        set: (value: string) => {
          card = value;
          return self.save();
        },
        card: () => card,
        where: () => self.node,
        erase: async () => void (await erase(self)),
        async *follow() {
          const signal = self.callSignal;
          try {
            yield card;
            await new Promise((resolve) => signal.addEventListener('abort', resolve));
          } finally {
            await self.save();
          }
        },
      };
    },
    { idleTimeout: 2_000, ...options },
  );
}
type Customer = ReturnType<typeof customer>;

async function nodeWithAda(Customer: Customer) {
  const node = await cluster.start(A, { entities: [Customer] });
  const ada = node.client(Customer('ada'));
  await cluster.run(ada.set('4111'));
  return { node, ada };
}

async function expectRemoved(node: Node, Customer: Customer, keys = ['ada']) {
  await cluster.advance(5_000);
  expect(await cluster.run(node.entityKeys(Customer))).toEqual([]);
  for (const key of keys) expect(await cluster.run(node.call(Customer(key), 'card'))).toBe('nothing');
}

const inStop = (self: Self, code: () => unknown) => {
  self.onStop(code);
  return self.remove();
};
const saveIn = (self: Self, ms: number) => setTimeout(() => void self.save(), ms);

const REMOVES: Record<string, Code> = {
  'a save in onStop': (self) => inStop(self, () => self.save()),
  'an alarm in onStop': (self) => inStop(self, () => self.alarm({ in: 100 })),
  'a cancelled alarm': (self) => self.remove().then(() => self.alarm(undefined)),
  'a cancelled named alarm': (self) => Promise.all([self.remove(), self.alarm(undefined, 'reminder')]),
  'earlier saves that are not awaited': (self) => {
    void self.save();
    void self.alarm({ in: 100 });
    void self.remove();
  },
  'a timer that saves during the removal': (self) => {
    saveIn(self, WRITE_MS / 2);
    return self.remove();
  },
  'a timer that saves while the handler goes on': async (self) => {
    const timer = setInterval(() => void self.save(), 7);
    self.onStop(() => clearInterval(timer));
    await self.remove();
    await sleep(500);
  },
  'a timer that saves during onStop': (self) => inStop(self, () => saveIn(self, 1) && sleep(100)),
  'a save between two removals': (self) => Promise.all([self.remove(), self.save(), self.remove()]),
};

describe.each(Object.entries(REMOVES))('after %s', (_, erase) => {
  it('the key stays removed', async () => {
    const Customer = customer(erase, { storage: slow() });
    const { node, ada } = await nodeWithAda(Customer);
    await cluster.run(ada.erase());
    await expectRemoved(node, Customer);
  });

  it.each([
    ['a storage', () => ({ storage: slow() })],
    ['no storage', () => ({})],
  ])('a waiting call sees a new key, with %s', async (_, options) => {
    const { ada } = await nodeWithAda(customer(erase, options()));
    expect(await cluster.run(Promise.all([ada.erase(), ada.card()]))).toEqual([undefined, 'nothing']);
  });
});

it.each<[string, Code]>([
  ['saves at once', (self) => self.remove().then(() => self.save())],
  ['saves after other work', (self) => self.remove().then(() => sleep(3_000).then(() => self.save()))],
  ['does not await its save', (self) => self.remove().then(() => void self.save())],
  ['awaits nothing', (self) => void [self.remove(), self.save()]],
  ['saves during the removal', (self) => Promise.all([self.remove(), sleep(1).then(() => self.save())])],
  ['sets an alarm', (self) => Promise.all([self.remove(), self.alarm({ in: 60_000 })])],
])('the key exists again if the removing handler %s', async (_, erase) => {
  const { ada } = await nodeWithAda(customer(erase, { storage: slow() }));
  expect(await cluster.run(Promise.all([ada.erase(), ada.card()]))).toEqual([undefined, '4111']);
  const node = await cluster.restart(A);
  expect(await cluster.run(node.call(customer(erase, {})('ada'), 'card'))).toBe('4111');
});

describe('while the removing handler does slow work', () => {
  const autosaves = (self: Self) => {
    const timer = setInterval(() => void self.save(), 300);
    self.onStop(() => clearInterval(timer));
  };
  const wipe = async (self: Self) => {
    await sleep(10);
    await self.remove();
  };
  const inline = (end: Code) =>
    entity(
      'customer',
      (self: Self, _key: string, saved = 'nothing') => {
        let card = saved;
        self.onSave(() => card);
        if (card === 'nothing') card = '4111';
        const wipe = async () => {
          await sleep(10);
          await self.remove();
        };
        return {
          set: () => void autosaves(self),
          erase: async () => {
            await wipe();
            await sleep(3_000);
            await end(self);
          },
        };
      },
      { storage: slow() },
    ) as unknown as Customer;
  const slowly = (erase: Code) =>
    customer(
      async (self) => {
        await erase(self);
        await sleep(3_000);
      },
      { storage: slow() },
      (self, saved) => saved === 'nothing' && autosaves(self),
    );
  const keysAfter = async (Customer: Customer) => {
    const { node, ada } = await nodeWithAda(Customer);
    await cluster.run(ada.erase());
    await cluster.advance(5_000);
    return cluster.run(node.entityKeys(Customer));
  };

  it('a timer does not restore a key that the handler has removed at once', async () => {
    expect(await keysAfter(slowly((self) => self.remove()))).toEqual([]);
  });

  it('a timer does not restore a key that the entity has removed after an await', async () => {
    expect(await keysAfter(inline(() => {}))).toEqual([]);
  });

  it('a timer does not restore a key that a function elsewhere has removed after an await', async () => {
    expect(await keysAfter(slowly(wipe))).toEqual([]);
  });

  it("the handler's own save creates the key, also if a function has removed it", async () => {
    expect(await keysAfter(inline((self) => self.save()))).toEqual(['ada']);
  });

  it("the handler's own save creates the key, also if a function elsewhere has removed it", async () => {
    const erase = (self: Self) => wipe(self).then(() => self.save());
    expect(await keysAfter(customer(erase, { storage: slow() }))).toEqual(['ada']);
  });

  it('a save that may be a callback of the handler stores nothing, and is logged', async () => {
    const warnings: string[] = [];
    const log = { debug() {}, info() {}, error() {}, warn: (line: unknown) => warnings.push(String(line)) };
    const keys: Self[] = [];
    const Customer = customer((self) => keys.push(self) && self.remove().then(() => sleep(5_000)), {
      storage: slow(),
    });
    const node = await cluster.start(A, { entities: [Customer], log });
    const erased = node.client(Customer('ada'), { timeout: 9_000 }).erase();
    await cluster.until(() => keys.length > 0, { withinMs: 5_000 });
    await cluster.run(keys[0]!.save().then(() => erased));
    await expectRemoved(node, Customer);
    expect(warnings).toContainEqual(expect.stringMatching(/AsyncResource\.bind.*\[SAVE_AFTER_REMOVAL\]/));
  });

  it("the handler's own save does not wait", async () => {
    const erase = async (self: Self) => {
      await self.remove();
      await sleep(100);
      await self.save();
    };
    const { node } = await nodeWithAda(customer(erase, { storage: slow() }));
    const ada = node.client(customer(erase, {})('ada'), { timeout: 500 });
    expect(await cluster.run(ada.erase().then(() => ada.card()))).toBe('4111');
  });
});

it('a deferred method that removes its key and then saves does not report success', async () => {
  const Deferring = entity(
    'customer',
    (self) => ({
      reset: () => {
        const reply = self.deferReply();
        self.remove().then(() => self.save().then(reply.reply, reply.fail));
        return reply;
      },
    }),
    { storage: slow() },
  );
  const node = await cluster.start(A, { entities: [Deferring] });
  await expect(cluster.run(node.call(Deferring('ada'), 'reset'))).rejects.toThrow();
});

it('a save in onStop does not fail if a method has removed the key while a feed is open', async () => {
  const erase = (self: Self) => void self.remove();
  const stopped: string[] = [];
  const Room = entity('room', (self: Self) => {
    const feed = self.feed();
    self.onStop(() => self.save().then(() => stopped.push('saved')));
    return { events: () => feed.since(), erase: () => erase(self) };
  });
  const room = (await cluster.start(A, { entities: [Room] })).client(Room('tea'));
  await cluster.run(room.events());
  await cluster.run(room.erase());
  await cluster.advance(100);
  expect(stopped).toEqual(['saved']);
});

it('a handler of another key can commit after it has called remove() through a listener', async () => {
  const listeners: (() => unknown)[] = [];
  const Session = entity('session', (self) => ({ open: () => listeners.push(() => self.remove()) }));
  const User = entity('user', { state: { logouts: 0 } }, (self) => ({
    async logOut() {
      for (const listener of listeners) listener();
      await sleep(1);
      return await self.commit(() => ++self.state.logouts);
    },
  }));
  const node = await cluster.start(A, { entities: [Session, User], storage: memory() });
  await cluster.run(node.client(Session('ada')).open());
  expect(await cluster.run(node.client(User('ada')).logOut())).toBe(1);
});

describe('a key stays removed', () => {
  it('if a deferred method removes it while another call runs and saves', async () => {
    const Deferring = entity(
      'customer',
      (self) => {
        self.onSave(() => 'card');
        return {
          erase: () => {
            const reply = self.deferReply();
            sleep(30).then(() => self.remove().then(reply.reply));
            return reply;
          },
          touch: () => sleep(100).then(() => self.save()),
        };
      },
      { storage: slow() },
    );
    const node = await cluster.start(A, { entities: [Deferring] });
    const ada = node.client(Deferring('ada'));
    await cluster.run(Promise.all([ada.erase(), ada.touch()]));
    expect(await cluster.run(node.entityKeys(Deferring))).toEqual([]);
  });

  it('if its handler wakes other code that saves', async () => {
    let wake: (value: unknown) => void;
    const saves = (self: Self, saved: string) =>
      void (saved === 'nothing' && new Promise((resolve) => (wake = resolve)).then(() => self.save()));
    const Customer = customer((self) => self.remove().then(wake), { storage: slow() }, saves);
    const { node, ada } = await nodeWithAda(Customer);
    await cluster.run(ada.erase());
    await expectRemoved(node, Customer);
  });

  it.each<[string, Code]>([
    ['a timer removes it and saves', (self) => setTimeout(() => self.remove().then(() => self.save()), 10)],
    [
      'its handler fails afterwards, and onStop saves',
      (self) => inStop(self, () => self.save()).then(() => Promise.reject(new Error('broken'))),
    ],
    [
      'an alarm removes it without await',
      (self) => {
        self.onAlarm(() => void self.remove());
        return self.alarm({ in: 100 });
      },
    ],
    [
      'one handler of onStop removes it, and the next one saves',
      (self) => {
        self.onStop(() => self.save());
        self.onStop(() => self.remove());
      },
    ],
  ])('if %s', async (_, erase) => {
    const Customer = customer(erase, { storage: slow() });
    const { node, ada } = await nodeWithAda(Customer);
    await cluster.run(Promise.allSettled([ada.erase()]));
    await expectRemoved(node, Customer);
  });

  it('if its setup removes it, and onStop saves', async () => {
    const setup = (self: Self, saved: string) => saved === '4111' && inStop(self, () => self.save());
    const { ada } = await nodeWithAda(customer(() => {}, { storage: slow() }, setup));
    await cluster.advance(5_000);
    expect(await cluster.run(ada.card())).toBe('nothing');
  });

  it('if a generator saves in its finally', async () => {
    const Customer = customer((self) => self.remove(), { storage: slow() });
    const { node, ada } = await nodeWithAda(Customer);
    await cluster.run(ada.follow()[Symbol.asyncIterator]().next());
    await cluster.run(ada.erase());
    await expectRemoved(node, Customer);
  });

  it('if its node stops during the removal', async () => {
    const Customer = customer((self) => void inStop(self, () => self.save()), { storage: slow() });
    await cluster.run((await nodeWithAda(Customer)).ada.erase());
    await cluster.stop(A);
    await expectRemoved(await cluster.start(B, { entities: [Customer] }), Customer);
  });

  it('if onStop removes it during a move without a storage', async () => {
    const Customer = customer(
      () => {},
      { idleTimeout: 60_000 },
      (self) => self.onStop(() => self.remove()),
    );
    const { node } = await nodeWithAda(Customer);
    const b = await cluster.start(B, { entities: [Customer] });
    await cluster.run(b.joined());
    await cluster.run(node.stop({ drain: 10_000 }));
    expect(await cluster.run(b.call(Customer('ada'), 'card'))).toBe('nothing');
  });

  it.each([3_000, 4_000])('if it moves while a handler removes it after %i ms', async (ms) => {
    const Customer = customer((self) => sleep(ms).then(() => self.remove()), {
      storage: slow(),
      idleTimeout: 4_000,
    });
    const { node, ada } = await nodeWithAda(Customer);
    const erased = ada.erase();
    const b = await cluster.start(B, { entities: [Customer] });
    await cluster.run(b.joined());
    await cluster.run(Promise.all([erased, node.stop({ drain: 10_000 })]));
    await cluster.advance(5_000);
    await expectRemoved(b, Customer);
  });

  it('if the storage has just named it as due', async () => {
    const states = memory();
    let isNamed = false;
    const due: typeof states.due = async (...args) => {
      const keys = await states.due(...args);
      isNamed ||= keys.length > 0;
      if (keys.length > 0) await sleep(1_000);
      return keys;
    };
    const Customer = customer(
      (self) => self.remove(),
      { storage: { ...states, due } },
      (self, saved) => (saved === 'nothing' ? self.alarm({ in: 30_000 }) : undefined),
    );
    await nodeWithAda(Customer);
    isNamed = false;
    const node = await cluster.restart(A);
    await cluster.until(() => isNamed, { withinMs: 10_000 });
    await cluster.run(node.call(Customer('ada'), 'erase'));
    await expectRemoved(node, Customer);
  });

  it.each([
    ['a shared storage', () => ({ storage: memory() })],
    ['a shared storage and merge', () => ({ storage: memory(), merge: (mine: unknown) => mine })],
  ])('if the other part of a split cluster still ran it, with %s', async (_, options) => {
    const Customer = customer((self) => self.remove(), options()).with({ idleTimeout: 600_000 });
    const entities = [Customer];
    const nodes = [await cluster.start(A, { entities }), await cluster.start(B, { entities })];
    await cluster.advance(10_000);
    const keys = ['0', '1', '2', '3', '4', '5'];
    for (const key of keys) await cluster.run(nodes[0]!.call(Customer(key), 'set', '4111'));
    const owners = await cluster.run(Promise.all(keys.map((key) => nodes[0]!.call(Customer(key), 'where'))));
    cluster.partition([A], [B]);
    await cluster.advance(20_000);
    for (const [index, key] of keys.entries())
      await cluster.run(nodes[owners[index] === A ? 1 : 0]!.call(Customer(key), 'erase'));
    cluster.heal();
    await cluster.advance(20_000);
    for (const key of keys) expect(await cluster.run(nodes[0]!.call(Customer(key), 'card'))).toBe('nothing');
  });
});

it('a key whose removal fails keeps its state, and saves again', async () => {
  const storage = { ...slow(), remove: () => sleep(WRITE_MS).then(() => Promise.reject(new Error('down'))) };
  const { ada } = await nodeWithAda(customer((self) => self.remove().catch(() => {}), { storage }));
  expect(await cluster.run(Promise.all([ada.erase(), ada.card()]))).toEqual([undefined, '4111']);
  await cluster.run(ada.set('5500'));
  await cluster.advance(5_000);
  expect(await cluster.run(ada.card())).toBe('5500');
});
