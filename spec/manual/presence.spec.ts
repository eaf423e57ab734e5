/** Runs the fragments of docs/concepts/presence.md. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { entity, memory, topic } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';

function simulate() {
  const cluster = new SimCluster({ seed: 1 });
  onTestFinished(() => cluster.dispose());
  return cluster;
}

it('a user is on the list until the loop ends', async () => {
  const Room = entity('room', { state: {} }, (self) => {
    const people = self.presence();
    return {
      join: (user) => people.enter(user),
      online: () => people.list(),
    };
  });
  const cluster = simulate();
  const node = await cluster.start('chat', { entities: [Room], storage: memory() });
  const room = node.client(Room('tea'));
  const show = vi.fn();
  const stay = async () => {
    for await (const users of node.client(Room('tea')).join('Ada')) show(users);
  };

  stay().catch(() => {});
  await cluster.advance(1_000);
  const ben = room.join('Ben')[Symbol.asyncIterator]();
  await cluster.run(ben.next());
  await cluster.advance(1_000);
  await cluster.run(ben.return());
  await cluster.advance(1_000);

  expect(show.mock.calls).toEqual([[['Ada']], [['Ada', 'Ben']], [['Ada']]]);
  expect(await cluster.run(room.online())).toEqual(['Ada']);
});

it('a subscriber gets only the values that are published after it has subscribed', async () => {
  const Page = entity('page', { state: {} }, (self, id) => ({
    point: (line) => self.publish(topic(`cursors/${id}`), line),
    cursors: () => self.subscribe(topic(`cursors/${id}`)),
  }));
  const cluster = simulate();
  const node = await cluster.start('editor', { entities: [Page], storage: memory() });
  const page = node.client(Page('42'));

  await cluster.run(page.point(1));
  const next = page.cursors()[Symbol.asyncIterator]().next();
  await cluster.advance(100);
  await cluster.run(page.point(7));

  expect((await cluster.run(next)).value).toBe(7);
});

it('a cache starts afresh when its subscription has missed a value', async () => {
  const cluster = simulate();
  const [node, other] = [await cluster.start('a'), await cluster.start('b')];
  await cluster.advance(10_000);
  const cache = new Set(['x', 'y', 'z']);
  void (async () => {
    const stale = node.subscribe(topic('stale'));
    let missed = 0;
    for await (const key of stale) {
      if (stale.missed > missed) cache.clear();
      missed = stale.missed;
      cache.delete(key);
    }
  })();

  node.publish(topic('stale'), 'x');
  await cluster.advance(100);
  expect([...cache]).toEqual(['y', 'z']);
  cluster.reset(node.name, other.name);
  await cluster.advance(1_000);
  node.publish(topic('stale'), 'y');
  await cluster.advance(100);
  expect([...cache]).toEqual([]);
});
