/** A user's unit tests, for Jest and for Vitest. `fakes` is `jest` or `vi`. */
import { mkdtempSync } from 'node:fs';
import { entity, limiter, local, memory, startNode } from 'beamish';

const Quota = limiter('quota', { concurrency: 1 });
const Cart = entity('cart', { state: { count: 0, value: null } }, (self) => {
  const rows = self.table('rows');
  const pay = self.task('pay', async ({ step, call }) => {
    await step('charge', async () => new Date(), { limiter: Quota('all') });
    return call('count', Cart('shop')).add();
  });
  const wait = self.task('wait', ({ sleep }) => sleep('nap', 3_000));
  return {
    add: () => ++self.state.count,
    keep: (value) => (self.state.value = structuredClone(value)),
    touch: () => (self.state.value = new Date()),
    put: (key) => void rows.set(key, 1),
    get: (key) => rows.get(key),
    tell: (key) => void self.outbox(Cart(key)).add(),
    counts: () => self.latest((state) => state.count),
    pay: () => pay.run(),
    wait: () => wait.run(),
    fail() {
      throw new Error('a bug');
    },
    remove: () => void self.remove(),
  };
});

export function cases({ test, expect, afterEach }, fakes) {
  let node;
  const start = async (storage) =>
    (node = await startNode({ entities: [Cart, Quota], storage, log: 'silent' }));
  const cart = (key = 'ada') => node.client(Cart(key), { timeout: 600_000 });
  afterEach(async () => {
    await node.stop();
    fakes.useRealTimers();
  });

  for (const [name, storage] of Object.entries({ memory, local: () => local(mkdtempSync('data-')) }))
    for (const when of ['before', 'after'])
      test(`calls answer with ${name}() if fake timers begin ${when} the start`, async () => {
        if (when === 'before') fakes.useFakeTimers();
        await start(storage());
        if (when === 'after') fakes.useFakeTimers();
        for (let count = 1; count <= 20; count++) expect(await cart().add()).toBe(count);
        expect(+(await cart().touch())).toBe(Date.now());
        await cart().put(new Date(5));
        expect(await cart().get(structuredClone(new Date(5)))).toBe(1);
        expect(await cart().pay()).toBe(1);
        expect(await cart().pay()).toBe(2);
        await cart().tell('ben');
        for await (const count of cart('ben').counts()) if (count === 1) break;
      });

  for (const [name, disturb] of Object.entries({
    'an hour has passed at once': () => fakes.advanceTimersByTime(3_600_000),
    'the date has jumped ahead': () => fakes.setSystemTime(Date.now() + 86_400_000),
    'the date has jumped back': () => fakes.setSystemTime(0),
    'the fake timers have ended': () => fakes.useRealTimers(),
    'the timers were cleared': () => fakes.clearAllTimers(),
    'handlers have failed': () => Promise.allSettled([1, 2, 3].map(() => cart().fail())),
    'a removal': () => cart().remove(),
    'many keys have started': () => Promise.all(Array.from({ length: 300 }, (_, at) => cart(`${at}`).add())),
  }))
    for (const when of ['before', 'after'])
      test(`calls answer after ${name}, if fake timers begin ${when} the start`, async () => {
        if (when === 'before') fakes.useFakeTimers();
        await start(memory());
        await cart().pay();
        if (when === 'after') fakes.useFakeTimers();
        await disturb();
        expect([await cart().add(), await cart('ben').add(), await cart().pay()]).toEqual([1, 1, 2]);
      });

  test('a sleep follows the fake time', async () => {
    fakes.useFakeTimers();
    await start(memory());
    const begin = Date.now();
    let isOver = false;
    void cart()
      .wait()
      .then(() => (isOver = true));
    while (!isOver) await fakes.advanceTimersByTimeAsync(100);
    expect(Date.now() - begin).toBeGreaterThanOrEqual(3_000);
  });

  test('the state takes what structuredClone returns', async () => {
    await start(memory());
    const value = [new Date(5), new Map([[1, new Set([2])]])];
    expect(await cart().keep(value)).toEqual(value);
  });
}
