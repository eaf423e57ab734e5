import { beforeEach, expect, it } from 'vitest';
import { actor, float, type Node } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

let a: Node;
let b: Node;
const nodes = useNodes();
beforeEach(async () => {
  [a, b] = await nodes.pair();
  await a.connect(b.name);
});

const Room = actor('room', () => ({}));

it('a global name stays the same when the program later changes the object that it used as the name', async () => {
  const [first, second] = [a.spawn(Room, []), a.spawn(Room, [])];
  const name = { room: 1, size: float(2) };
  await a.global.register(name, first);
  name.room = 2;
  await a.global.register(name, second);
  for (const node of [a, b]) {
    expect(node.global.whereis({ room: 1, size: float(2) })).toBe(first);
    expect(node.global.whereis({ room: 2, size: float(2) })).toBe(second);
  }
  name.room = 1;
  const freed = a.global.unregister(name);
  name.room = 2;
  expect(await freed).toBe(true);
  expect(a.global.whereis({ room: 1, size: float(2) })).toBeUndefined();
  expect(a.global.whereis({ room: 2, size: float(2) })).toBe(second);
});

it('the name of a group stays the same when the program later changes the object that it used as the name', async () => {
  const [first, second] = [a.spawn(Room, []), a.spawn(Room, [])];
  const group = { room: 1 };
  const changes: unknown[] = [];
  a.groups.monitor(group, (event) => changes.push(event));
  await a.groups.join(group, first);
  group.room = 2;
  await a.groups.join(group, second);
  expect(changes).toMatchObject([{ change: 'join', group: { room: 1 }, pids: [first] }]);
  expect(a.groups.members({ room: 1 })).toEqual([first]);
  expect(a.groups.members({ room: 2 })).toEqual([second]);
  await a.groups.leave({ room: 1 }, first);
  expect(a.groups.which()).toEqual([{ room: 2 }]);
});

it('a lock is freed although the program has changed the object that it used as the id of the lock', async () => {
  const id = { room: 1 };
  await a.global.trans(id, async () => {
    id.room = 2;
  });
  expect(await b.global.setLock({ room: 1 }, { retries: 0 })).toBe(true);
});
