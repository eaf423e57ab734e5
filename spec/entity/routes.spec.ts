import { expect, it } from 'vitest';
import { Routes } from '../../src/entity/routing/routes.ts';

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
