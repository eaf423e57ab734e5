import { expect, it, onTestFinished, vi } from 'vitest';
import { Routes } from '../../../../../src/durable/entity/host/routing/routes.ts';
import { entity } from '../../../../../src/index.ts';
import { names, simulate } from '../../../../properties/common.ts';
import { startAll } from '../../../../support/simulated.ts';

const ownedBy = (host: string) => ({ version: host, entities: { room: { hosts: [host], owners: [0] } } });

it('old news sends no call to a node that has left, because it may close its connection at any time', () => {
  const routes = new Routes();
  routes.load(ownedBy('a'));
  routes.replace('a', ownedBy('b'));
  expect(routes.ownerOf('room', '1')).toBe('b');
  routes.load(ownedBy('a'));
  expect(routes.ownerOf('room', '1')).toBeUndefined();
  routes.setKey('room', '1', 'a');
  expect(routes.ownerOf('room', '1')).toBeUndefined();
  routes.forgetLeaving('a');
  expect(routes.ownerOf('room', '1')).toBe('a');
});

it('a node that leaves gets the calls for keys that no other node has taken', () => {
  const routes = new Routes();
  routes.load(ownedBy('a'));
  routes.replace('a', ownedBy('a'));
  expect(routes.ownerOf('room', '1')).toBe('a');
});

it('a node whose messages wait asks for the whole table at most once in 10 s', () => {
  const routes = new Routes();
  const asksAt = (nowMs: number): boolean => {
    routes.load(ownedBy('a'));
    routes.doubt(nowMs);
    return routes.trustedVersion === '';
  };
  expect([0, 1_000, 9_999, 10_000].map(asksAt)).toEqual([true, false, false, true]);
});

it.each([
  ['lacks the entity', {}],
  ['lacks its hosts', { room: { hosts: [], owners: [0] } }],
  ['names no owner', { room: { hosts: ['a@a.sim'], owners: [-1] } }],
])('a node replaces a table that has the current version, but %s', async (_, entities) => {
  const Room = entity('room', (_self, key: string) => ({ key: () => key }));
  using cluster = simulate(1);
  const { load } = Routes.prototype;
  const damage = vi.spyOn(Routes.prototype, 'load').mockImplementation(function (this: Routes, { version }) {
    load.call(this, { version, entities });
  });
  onTestFinished(() => damage.mockRestore());
  const nodes = await startAll(cluster, names(2), { entities: [Room] });
  await cluster.advance(30_000);
  damage.mockRestore();
  const calls = nodes.map((node) => node.call(Room('1'), 'key'));
  expect(await cluster.run(Promise.all(calls))).toEqual(['1', '1']);
});
