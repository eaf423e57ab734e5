import { describe, expect, it } from 'vitest';
import { type EntitySelf, entity, entityAt, memory, type Node, singleton } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { startAll, useCluster } from '../../../support/simulated.ts';

const storage = memory();
const Room = entity(
  'room',
  (self: EntitySelf<string>, _key, saved = '') => {
    let text = saved;
    self.onSave(() => text);
    return {
      write: async (added: string) => {
        text += added;
        await self.save();
      },
      wakeAt: (date: number) => self.alarm(date, 'wake'),
    };
  },
  { storage },
);
const Ledger = entity(
  'ledger',
  (self: EntitySelf<string>, key) => {
    self.onSave(() => key);
    return { read: () => key };
  },
  { onPartition: 'stop', members: 3 },
);
const Note = entity('note', (self: EntitySelf<string>, key) => {
  self.onSave(() => key);
  return { read: () => key };
});
const Queue = singleton('queue', () => ({ length: () => 0 }));

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;
const cluster = useCluster({ seed: 3 });

const host = { entities: [Room, Ledger, Note, Queue] };

async function connected(): Promise<readonly [Node, Node, Node]> {
  const nodes = await startAll(cluster, [A, B, C], host);
  await cluster.advance(5_000);
  return nodes as unknown as readonly [Node, Node, Node];
}

const logged = (text: string): string[] =>
  cluster.timeline.events.flatMap(({ event, detail }) =>
    event === 'log' && detail.includes(text) ? [detail] : [],
  );

describe('node.inspect().entities', () => {
  it('has the coordinator, and for each entity the numbers of shards, running keys and keys with alarms', async () => {
    const nodes = await connected();
    for (let i = 0; i < 30; i++) await cluster.run(nodes[0].call(Room(`k${i}`), 'write', 'x'));
    await cluster.run(nodes[0].call(Room('k7'), 'wakeAt', cluster.clock.wallMs() + 3_600_000));
    const all = nodes.map((node) => node.inspect().entities);
    expect(all.map(({ coordinator }) => coordinator)).toEqual([A, A, A]);
    const sum = (name: string, what: 'shards' | 'runningKeys' | 'keysWithAlarms'): number =>
      all.reduce((total, { hosted }) => total + hosted[name]![what], 0);
    expect([sum('room', 'shards'), sum('queue', 'shards')]).toEqual([1_024, 1]);
    expect([sum('room', 'runningKeys'), sum('queue', 'runningKeys')]).toEqual([30, 1]);
    expect([sum('room', 'keysWithAlarms'), sum('queue', 'keysWithAlarms')]).toEqual([1, 0]);
    expect(all[1]!.hosted.room).toMatchObject({ isSingleton: false, movingShards: 0, hasLease: true });
  });
});

describe('node.locate()', () => {
  it('finds keys with and without a running process, also from a node that hosts no entities', async () => {
    const [a] = await connected();
    const caller = await cluster.start(D);
    await cluster.advance(2_000);
    const before = await cluster.run(caller.locate(Note('42')));
    expect(before).toMatchObject({
      isRunning: false,
      since: undefined,
      unavailable: undefined,
      coordinator: A,
    });
    const calledMs = cluster.clock.wallMs();
    await cluster.run(a.call(Note('42'), 'read'));
    const after = await cluster.run(caller.locate(Note('42')));
    expect(after).toEqual({ ...before, isRunning: true, since: expect.any(Number) });
    expect(after.since).toBeGreaterThanOrEqual(calledMs);
    expect(await cluster.run(caller.locate(Queue()))).toMatchObject({ shard: 0, isRunning: true });
  });

  it('says that no node hosts the entity', async () => {
    const [a] = await connected();
    expect(await cluster.run(a.locate(entityAt('shed', '1')))).toMatchObject({
      node: undefined,
      unavailable: expect.stringMatching(naming('no connected node', 'shed', 'option entities')),
    });
  });

  it('says that the node that owns the key does not answer', async () => {
    const [a] = await connected();
    let key = 0;
    while ((await cluster.run(a.locate(Note(`${key}`)))).node !== C) key += 1;
    cluster.pause(C);
    expect(await cluster.run(a.locate(Note(`${key}`)))).toMatchObject({
      node: C,
      isRunning: false,
      unavailable: expect.stringMatching(naming(`${C} owns`, 'not answer')),
    });
  });

  it('says that too few hosts are connected, and the log has a warning', async () => {
    const [a] = await connected();
    cluster.partition([A], [B, C]);
    await cluster.advance(40_000);
    expect(await cluster.run(a.locate(Ledger('1')))).toMatchObject({
      unavailable: expect.stringContaining('fewer than 2 of its 3 hosts are connected'),
    });
    expect(await cluster.run(a.locate(Note('1')))).toMatchObject({ node: A, unavailable: undefined });
    expect(logged('[QUORUM_MISSING]')).toEqual([expect.stringMatching(/ledger .*2 of its 3 hosts/)]);
  });

  it('throws an error if its argument is not the address of a key', async () => {
    const [a] = await connected();
    await expect(a.locate(Room as never)).rejects.toThrow(naming('address', "Room('42')"));
  });
});

describe('node.entityKeys()', () => {
  it('returns the saved keys, and rejects with the reason if the entity cannot have saved keys', async () => {
    const [a] = await connected();
    await cluster.run(a.call(Room('saved'), 'write', 'x'));
    expect(await a.entityKeys(Room)).toContain('saved');
    await expect(a.entityKeys(Note)).rejects.toThrow('note has no storage');
    await expect(a.entityKeys(Queue)).rejects.toThrow('queue is a singleton');
    await expect(a.entityKeys('room' as never)).rejects.toThrow('expected the result of entity()');
  });
});

it('a node counts the keys that have moved and the calls that it has sent again', async () => {
  const [a] = await connected();
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
  const callAll = (): Promise<unknown> =>
    cluster.run(Promise.all(keys.map((key) => a.call(Note(key), 'read'))));
  await callAll();
  await startAll(cluster, [D], host);
  // The new node gets its share of the keys, while the other nodes still send calls to the old owners.
  for (let i = 0; i < 50; i++) {
    await callAll();
    await cluster.advance(50);
  }
  const total = (counter: string): number =>
    cluster.nodes().reduce((sum, node) => sum + (node.inspect().counters[counter] ?? 0), 0);
  expect(total('entity.moved.note')).toBeGreaterThan(0);
  expect(total('entity.started.note')).toBe(keys.length + total('entity.moved.note'));
  expect(total('entity.resent.note')).toBeGreaterThan(0);
});

describe('the latest moves', () => {
  it('say how many shards moved from which node to which, and the log has one line for all that moved together', async () => {
    const [a] = await connected();
    await cluster.run(a.call(Note('42'), 'read'));
    expect(logged('(groups of keys) moved')).toEqual([]);
    await startAll(cluster, [D], { entities: [Note] });
    await cluster.advance(10_000);
    const { moves, hosted } = cluster.node(D)!.inspect().entities;
    expect(moves.map(({ from }) => from).sort()).toEqual([A, B, C]);
    expect(moves[0]).toMatchObject({ entity: 'note', to: D, atMs: expect.any(Number), conflicts: 0 });
    expect(moves.reduce((sum, { shards }) => sum + shards, 0)).toBe(hosted.note!.shards);
    expect(logged('(groups of keys) moved')).toEqual([
      expect.stringMatching(/note: 256 shards \(groups of keys\) moved from 3 nodes to d@d.sim in \d\.\d s$/),
    ]);
  });

  it('include the shards of a lost node, and say which of the moved keys had a running process', async () => {
    const [a, b] = await connected();
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    for (const key of keys) await cluster.run(a.call(Note(key), 'read'));
    const running = b.inspect().entities.hosted.note!.runningKeys;
    void b.stop({ drain: 5_000 });
    await cluster.advance(5_000);
    const moved = [A, C].flatMap((name) => cluster.node(name)!.inspect().entities.moves);
    const notes = moved.filter(({ entity, from }) => entity === 'note' && from === B);
    expect(notes.reduce((sum, { runningKeys }) => sum + runningKeys, 0)).toBe(running);
    expect(keys).toEqual(expect.arrayContaining(notes.flatMap(({ someKeys }) => someKeys)));
    cluster.crash(C);
    await cluster.advance(30_000);
    expect(a.inspect().entities.moves).toContainEqual(
      expect.objectContaining({ entity: 'note', from: undefined, to: A }),
    );
    expect(logged('note: ').at(-1)).toMatch(
      /shards \(groups of keys\) moved from the lost node c@c.sim to a@a.sim/,
    );
  });
});

describe('a conflict after a split', () => {
  it('is counted, and a warning says which state is dropped', async () => {
    const [a, b] = await connected();
    cluster.partition([A], [B, C]);
    await cluster.advance(40_000);
    await cluster.run(Promise.all([a.call(Note('both'), 'read'), b.call(Note('both'), 'read')]));
    cluster.heal();
    await cluster.advance(40_000);
    const conflicts = cluster.nodes().map((node) => node.inspect().counters['entity.conflicts.note'] ?? 0);
    expect(conflicts.reduce((total, count) => total + count)).toBe(1);
    expect(logged('[STATE_DROPPED_AFTER_PARTITION]')).toEqual([expect.stringContaining('note/both')]);
  });
});
