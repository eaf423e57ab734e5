/** A save that the storage finishes late never replaces a newer one. */
import { expect, it } from 'vitest';
import { type EntitySelf, entity, memory, type Storage } from '../../../src/index.ts';
import { naming } from '../../support/messages.ts';
import { useCluster } from '../../support/simulated.ts';

const cluster = useCluster({ seed: 5, latencyMs: [1, 3] });

/** The save of a list that ends with "milk" takes `stallMs`. Other saves take no time. */
function stalling(stallMs: number): Storage {
  const real = memory();
  return {
    ...real,
    save: async (key, state, ...rest) => {
      const written = structuredClone(state) as string[];
      if (written.at(-1) === 'milk')
        await new Promise((resolve) => void cluster.clock.setTimeout(resolve as () => void, stallMs));
      await real.save(key, written, ...rest);
    },
  };
}

const noteIn = (storage: Storage) =>
  entity(
    'note',
    (self: EntitySelf<string[]>, _key: string, saved: string[] = []) => {
      self.onSave(() => saved);
      return {
        add: async (what: string) => {
          saved.push(what);
          // Users catch the error of a failed save, and go on.
          return await self.save().then(
            () => 'saved',
            (error: Error) => error.message,
          );
        },
        read: () => saved,
        crash: () => {
          throw new Error('on purpose');
        },
      };
    },
    { storage },
  );

it('the next save waits until a save that took too long has ended', async () => {
  const Note = noteIn(stalling(31_000));
  const node = await cluster.start('a@a.sim', { entities: [Note], log: 'silent' });
  const note = node.client(Note('ada'), { timeout: 600_000 });
  expect(await cluster.run(note.add('milk'))).toContain('has not answered within 30 s');
  expect(await cluster.run(note.add('bread'))).toBe('saved');
  await cluster.advance(60_000);
  await cluster.run(note.crash().catch(() => {}));
  expect(await cluster.run(note.read())).toEqual(['milk', 'bread']);
});

it('a save that does not end blocks its key only until the next process has opened it', async () => {
  const Note = noteIn(stalling(300_000));
  const node = await cluster.start('a@a.sim', { entities: [Note], log: 'silent' });
  const note = node.client(Note('ada'), { timeout: 600_000 });
  expect(await cluster.run(note.add('tea'))).toBe('saved');
  expect(await cluster.run(note.add('milk'))).toContain('has not answered within 30 s');
  expect(await cluster.run(note.add('bread'))).toMatch(naming('earlier write', 'note/ada'));
  expect(await cluster.run(note.add('jam'))).toBe('saved');
  await cluster.advance(600_000);
  await cluster.run(note.crash().catch(() => {}));
  expect(await cluster.run(note.read())).toEqual(['tea', 'jam']);
});

it('a load whose time is up during the checks before it does not begin, because it would fence the key', async () => {
  const real = memory();
  const opened: string[] = [];
  // The check of fields makes several calls, and each of them is within the limit.
  const slow = () => new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 20_000));
  const storage: Storage = {
    remove: real.remove,
    due: real.due,
    keys: real.keys,
    open: async (key) => {
      if (key.startsWith('cart/')) opened.push(key);
      else await slow();
      return await real.open(key);
    },
    save: async (key, ...rest) => {
      if (!key.startsWith('cart/')) await slow();
      await real.save(key, ...rest);
    },
  };
  const Cart = entity('cart', { state: { items: 0 }, storage }, (self) => ({
    add: () => ++self.state.items,
  }));
  const node = await cluster.start('a@a.sim', { entities: [Cart], log: 'silent' });
  const cart = node.client(Cart('ada'), { timeout: 600_000 });
  await expect(cluster.run(cart.add())).rejects.toThrow('has not answered within 30 s');
  await cluster.advance(60_000);
  expect(opened).toEqual([]);
  expect(await cluster.run(cart.add())).toBe(1);
});
