/** Runs the manual's fragments about presence. */
import { expect, it, vi } from 'vitest';
import { topic } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('a user is on the list until the loop ends', async () => {
  const { Room } = runFragment('self.presence()');
  const { cluster, node } = await simulate({ entities: [Room] });
  const room = node.client(Room('tea'));
  const show = vi.fn();

  runFragment(".join('Ada')", { node, Room, show }).catch(() => {});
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
  const { Page } = runFragment('self.subscribe(topic(');
  const { cluster, node } = await simulate({ entities: [Page] });
  const page = node.client(Page('42'));

  await cluster.run(page.point(1));
  const next = page.cursors()[Symbol.asyncIterator]().next();
  await cluster.advance(100);
  await cluster.run(page.point(7));

  expect((await cluster.run(next)).value).toBe(7);
});

it('a cache starts afresh when its subscription has missed a value', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const [node, other] = [await cluster.start('a'), await cluster.start('b')];
  await cluster.advance(10_000);
  const cache = new Set(['x', 'y', 'z']);
  void runFragment('stale.missed', { node, cache });

  node.publish(topic('stale'), 'x');
  await cluster.advance(100);
  expect([...cache]).toEqual(['y', 'z']);
  cluster.reset(node.name, other.name);
  await cluster.advance(1_000);
  node.publish(topic('stale'), 'y');
  await cluster.advance(100);
  expect([...cache]).toEqual([]);
});
