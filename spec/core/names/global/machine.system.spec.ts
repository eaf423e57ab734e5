import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { lostConnection } from '../../../../src/core/names/global/messages.ts';
import { MALFORMED as MALFORMED_CALL } from '../../../../src/core/names/global/requests.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { ImproperList } from '../../../../src/core/term/list.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { runs } from '../../../support/seeds.ts';
import { NOTIFY_ALL, SILENT, World } from './world.ts';

const SEEDS = Array.from({ length: 20 }, (_, seed) => seed);

function itInAnyOrder(title: string, test: (world: World) => void): void {
  it(title, () => {
    for (const seed of SEEDS) {
      try {
        test(new World(seed));
      } catch (error) {
        (error as Error).message = `seed ${seed}: ${(error as Error).message}`;
        throw error;
      }
    }
  });
}

const settle = (world: World): void => {
  world.settle();
  expect(world.wrong()).toBeUndefined();
};

/**
 * Nodes with the same global names are members of one partition. When nodes of two partitions connect, their name servers join the
 * partitions: they lock all names, send them to each other, and tell all other members.
 */
describe('two name servers that connect', () => {
  itInAnyOrder('have the names of both nodes afterwards', (world) => {
    const [a, b] = world.start('a@h', 'b@h');
    const x = world.register('a@h', 'x');
    const y = world.register('b@h', 'y');
    world.connect('a@h', 'b@h');
    settle(world);
    for (const member of [a!, b!]) {
      expect(member.table.get('x')?.pid).toBe(x);
      expect(member.table.get('y')?.pid).toBe(y);
      expect(member.conflicts).toEqual([]);
    }
    expect(a!.machine.synced).toEqual(['b@h']);
  });

  itInAnyOrder(
    'agree which process keeps a name that both nodes have for different processes, and both report the conflict',
    (world) => {
      const [a, b] = world.start('a@h', 'b@h');
      const [winner, loser] = [world.register('a@h', 'x'), world.register('b@h', 'x')];
      world.connect('b@h', 'a@h');
      settle(world);
      for (const member of [a!, b!]) expect(member.table.get('x')?.pid).toBe(winner);
      expect(world.isAlive(loser)).toBe(false);
      expect(a!.conflicts).toEqual([{ name: 'x', pids: [winner, loser], winner }]);
      expect(b!.conflicts).toEqual([{ name: 'x', pids: [loser, winner], winner }]);
    },
  );

  for (const [side, one, other] of [
    ['that decides the conflict', ['a@h', 'b@h', 'c@h'], ['d@h', 'e@h']],
    ['that does not decide the conflict', ['d@h', 'a@h', 'e@h'], ['b@h', 'c@h']],
  ] as const)
    itInAnyOrder(
      `tell all members which process keeps a name, even a member that has lost the name (in the partition ${side})`,
      (world) => {
        world.start(...one, ...other);
        for (const [first, ...others] of [one, other]) for (const node of others) world.connect(first, node);
        world.settle();
        const [, holder, forgetful] = one;
        const kept = world.register(holder, 'x');
        world.register(other[1], 'x');
        world.settle();
        const { table } = world.members.get(forgetful)!;
        table.delete('x');
        world.connect(one[0], other[0]);
        settle(world);
        expect(table.get('x')?.pid).toBe(kept);
      },
    );

  itInAnyOrder(
    'tell all members about names that both partitions have for the same process, because a member may have lost them',
    (world) => {
      const sides = [
        ['a@h', 'b@h', 'c@h'],
        ['d@h', 'e@h'],
      ] as const;
      world.start(...sides.flat());
      for (const [first, ...others] of sides) for (const node of others) world.connect(first, node);
      world.settle();
      const pid = world.register('b@h', 'x');
      world.settle();
      const table = (node: string) => world.members.get(node)!.table;
      table('d@h').add(table('a@h').get('x')!);
      table('c@h').delete('x');
      world.connect('a@h', 'd@h');
      settle(world);
      for (const node of sides.flat()) expect(table(node).get('x')?.pid).toBe(pid);
    },
  );

  itInAnyOrder(
    'give a name that both have to the process of the other node if the node that should run `resolve` does not answer',
    (world) => {
      const [a, b] = world.start('a@h', 'b@h');
      world.register('a@h', 'x', world.spawn('a@h'), SILENT);
      const other = world.register('b@h', 'x');
      world.connect('a@h', 'b@h');
      settle(world);
      for (const member of [a!, b!]) expect(member.table.get('x')?.pid).toBe(other);
    },
  );

  itInAnyOrder('join without a deadlock when several pairs connect at once', (world) => {
    const all = world.start('a@h', 'b@h', 'c@h', 'd@h', 'e@h');
    world.connect('a@h', 'b@h');
    world.connect('c@h', 'd@h');
    world.settle();
    for (const [one, other] of ['ac', 'bd', 'ae']) world.connect(`${one}@h`, `${other}@h`);
    const startMs = world.nowMs;
    // Each time that a node has asked for a lock, all members register a name.
    for (let count = 0; world.step();)
      if (count < 50 && world.delivered.at(-1)?.includes('call {set_lock'))
        for (const { name } of all) world.register(name, `${name} ${count++}`);
    settle(world);
    expect(world.components()).toHaveLength(1);
    expect(all.map(({ counters }) => counters['global.given_up'])).toEqual(all.map(() => undefined));
    expect(world.nowMs - startMs).toBeLessThan(20_000);
  });

  itInAnyOrder('free a name if the function for conflicts gives it to neither process', (world) => {
    const [a, b] = world.start('a@h', 'b@h');
    for (const node of ['a@h', 'b@h']) world.register(node, 'x', world.spawn(node), NOTIFY_ALL);
    world.connect('a@h', 'b@h');
    settle(world);
    for (const member of [a!, b!]) {
      expect(member.table.get('x')).toBeUndefined();
      expect(member.conflicts).toMatchObject([{ name: 'x', winner: undefined }]);
    }
  });

  itInAnyOrder('both know a name that one of them registers for a process of the other one', (world) => {
    const [a, b] = world.start('a@h', 'b@h');
    const pid = world.spawn('a@h');
    world.connect('a@h', 'b@h');
    settle(world);
    world.register('b@h', 'x', pid);
    settle(world);
    expect([a!, b!].map(({ table }) => table.get('x')?.pid)).toEqual([pid, pid]);
  });

  itInAnyOrder('free all locks if they disconnect during the join', (world) => {
    world.start('a@h', 'b@h', 'c@h');
    world.connect('a@h', 'c@h');
    world.settle();
    for (let steps = 1; steps < 40; steps += 3) {
      world.connect('a@h', 'b@h');
      world.run(steps);
      world.disconnect('a@h', 'b@h');
      settle(world);
      expect(world.members.get('a@h')!.machine.isQuiet).toBe(true);
    }
    const pid = world.register('c@h', 'x');
    settle(world);
    expect(world.members.get('c@h')!.table.get('x')?.pid).toBe(pid);
  });
});

describe('partitions that connect', () => {
  const names = ['a@h', 'b@h', 'c@h', 'd@h', 'e@h'];

  itInAnyOrder('become one partition, in which all members have all names', (world) => {
    const members = world.start(...names);
    const pids = names.map((node) => world.register(node, node));
    world.connect('a@h', 'b@h');
    world.connect('d@h', 'e@h');
    world.settle();
    world.connect('b@h', 'c@h');
    world.connect('a@h', 'e@h');
    settle(world);
    expect(world.components()).toHaveLength(1);
    for (const member of members) expect(names.map((name) => member.table.get(name)?.pid)).toEqual(pids);
  });

  itInAnyOrder('become one partition if all nodes connect at once', (world) => {
    const members = world.start(...names);
    for (const node of names) world.register(node, 'x');
    for (const one of names) for (const other of names) if (one < other) world.connect(one, other);
    settle(world);
    expect(new Set(members.map(({ table }) => table.get('x')?.pid)).size).toBe(1);
    expect(members[0]!.table.get('x')).toBeDefined();
  });

  itInAnyOrder('drop both nodes that lose the connection to each other, until they reconnect', (world) => {
    world.start(...names);
    for (const name of names) world.connect('a@h', name);
    settle(world);
    world.disconnect('b@h', 'c@h');
    settle(world);
    expect(
      world
        .components()
        .map((part) => part.sort().join())
        .sort(),
    ).toEqual(['a@h,d@h,e@h', 'b@h', 'c@h']);
    world.connect('b@h', 'a@h');
    world.connect('c@h', 'a@h');
    settle(world);
    expect(world.components()).toHaveLength(1);
  });
});

describe('a report of a loss that arrives after the lost node has joined again', () => {
  for (const [receiver, what] of [
    ['c@h', 'a member'],
    ['b@h', 'the lost node'],
  ] as const)
    itInAnyOrder(`leaves one partition if ${what} has not seen it before`, (world) => {
      const nodes = ['a@h', 'b@h', 'c@h', 'd@h'];
      world.start(...nodes);
      const report = { type: 'message', message: lostConnection('a@h', 1, 1, 'b@h') } as const;
      for (const member of world.members.values()) if (member.name !== receiver) world.notify(member, report);
      for (const node of nodes) world.connect('a@h', node);
      const pids = nodes.map((node) => world.register(node, node));
      settle(world);
      world.notify(world.members.get(receiver)!, report);
      settle(world);
      for (const { machine, table } of world.members.values()) {
        expect(machine.known).toHaveLength(3);
        expect(nodes.map((name) => table.get(name)?.pid)).toEqual(pids);
      }
    });
});

describe('two nodes that join through a third node', () => {
  itInAnyOrder(
    'stay connected and get the same names, even if the third node is lost before it has told both of them about each other',
    (world) => {
      const nodes = ['a@h', 'c@h'] as const;
      world.start(...nodes, 'b@h');
      world.connect('b@h', 'c@h');
      world.settle();
      const pids = nodes.map((node) => world.register(node, node));
      for (const other of ['b@h', 'c@h']) world.connect('a@h', other);
      const known = (node: string): readonly string[] => world.members.get(node)!.machine.known;
      while (!known('a@h').includes('c@h')) world.step();
      world.cut(['b@h'], nodes);
      const disconnect = vi.spyOn(world, 'disconnect');
      world.settle();
      expect(disconnect).not.toHaveBeenCalled();
      for (const node of nodes) {
        const { table } = world.members.get(node)!;
        expect(nodes.map((name) => table.get(name)?.pid)).toEqual(pids);
      }
    },
  );
});

describe('a member that is not connected yet when the network is cut', () => {
  /** The nodes a and b have joined with c and d, but a could not connect to c. Then the network separates a and b from c and d. */
  const halfConnected = (world: World): Pid => {
    world.start('a@h', 'b@h', 'c@h', 'd@h');
    world.stall('a@h', 'c@h', true);
    world.connect('a@h', 'b@h');
    world.connect('c@h', 'd@h');
    const pid = world.register('c@h', 'x');
    world.settle();
    world.connect('a@h', 'd@h');
    world.settle();
    const a = world.members.get('a@h')!;
    expect(a.machine.known).toContain('c@h');
    expect(a.table.get('x')?.pid).toBe(pid);
    expect(world.isConnected('a@h', 'c@h')).toBe(false);
    world.cut(['a@h', 'b@h'], ['c@h', 'd@h']);
    world.settle();
    expect(a.machine.known).toEqual(['b@h']);
    return pid;
  };

  itInAnyOrder('is removed with its names, so that all members get them when it joins again', (world) => {
    const pid = halfConnected(world);
    expect(world.members.get('a@h')!.table.get('x')).toBeUndefined();
    world.heal();
    world.connect('a@h', 'd@h');
    world.settle();
    for (const { table } of world.members.values()) expect(table.get('x')?.pid).toBe(pid);
  });

  itInAnyOrder('gets no message in_sync after it was removed, but joins again', (world) => {
    const pid = halfConnected(world);
    world.delivered.length = 0;
    world.heal();
    world.stall('a@h', 'c@h', false);
    world.connect('a@h', 'c@h');
    world.run(2);
    expect(world.delivered.filter((line) => /[ac]@h -> [ac]@h /.test(line)).join()).not.toContain('in_sync');
    settle(world);
    for (const { table } of world.members.values()) expect(table.get('x')?.pid).toBe(pid);
  });
});

describe('a global name', () => {
  itInAnyOrder('goes to one process if a thousand want it at once', (world) => {
    const nodes = Array.from({ length: 10 }, (_, i) => `n${i}@h`);
    const members = world.start(...nodes);
    for (const node of nodes) world.connect('n0@h', node);
    settle(world);
    for (let i = 0; i < 100; i++) for (const node of nodes) world.register(node, 'wanted');
    settle(world);
    const outcomes = members.flatMap((member) => [...member.outcomes.values()]);
    expect(outcomes).toHaveLength(1_000);
    expect(outcomes.filter(({ done }) => done)).toHaveLength(1);
    for (const { done, holder } of outcomes)
      if (!done) expect(holder).toBe(members[0]!.table.get('wanted')?.pid);
  });

  itInAnyOrder('is known to every member when its registration is confirmed', (world) => {
    const members = world.start('a@h', 'b@h', 'c@h');
    for (const node of ['b@h', 'c@h']) world.connect('a@h', node);
    settle(world);
    for (const node of ['a@h', 'b@h', 'c@h']) {
      const pid = world.spawn(node);
      const request = world.change(node, { kind: 'register', name: node, pid, resolver: 0 });
      const member = world.members.get(node)!;
      while (!member.outcomes.has(request)) expect(world.step()).toBe(true);
      for (const one of members) expect(one.table.get(node)?.pid).toBe(pid);
    }
  });

  itInAnyOrder('is freed on every member when its process or its node ends', (world) => {
    const members = world.start('a@h', 'b@h', 'c@h');
    for (const node of ['b@h', 'c@h']) world.connect('a@h', node);
    settle(world);
    const pid = world.register('a@h', 'x');
    world.register('b@h', 'y', world.spawn('c@h'));
    settle(world);
    world.kill(pid);
    settle(world);
    for (const { table } of members) expect([...table.all()].map(({ name }) => name)).toEqual(['y']);
    world.restart('c@h');
    settle(world);
    for (const { table } of members) expect(table.size).toBe(0);
  });

  itInAnyOrder('is known to all members or to none after the registering node was killed', (world) => {
    world.start('a@h', 'b@h', 'c@h', 'd@h');
    for (const node of ['b@h', 'c@h', 'd@h']) world.connect('a@h', node);
    settle(world);
    for (let steps = 1; steps < 30; steps += 2) {
      world.register('d@h', `x${steps}`, world.spawn('b@h'));
      world.run(steps);
      world.restart('d@h');
      settle(world);
      world.connect('d@h', 'a@h');
      settle(world);
    }
    // This registration works only if no lock has been left behind.
    const pid = world.register('a@h', 'last');
    settle(world);
    expect(world.members.get('d@h')!.table.get('last')?.pid).toBe(pid);
  });
});

/**
 * Suspends a member while its connections break. Then it handles the messages that it had received before.
 *
 * @param before - steps until the connections break
 * @param after - steps of the other members until the suspended member resumes
 */
function suspend(world: World, name: string, before: number, after: number): void {
  const member = world.members.get(name)!;
  member.suspended = true;
  world.run(before);
  for (const other of world.members.keys()) world.disconnect(name, other);
  world.run(after);
  member.suspended = false;
}

describe('a suspended member', () => {
  itInAnyOrder('keeps no lock that was requested before its connections broke', (world) => {
    const [a, b] = world.start('a@h', 'b@h', 'c@h');
    for (const node of ['b@h', 'c@h']) world.connect('a@h', node);
    world.settle();
    for (let steps = 1; steps < 20; steps++) {
      for (const node of ['a@h', 'c@h']) world.register(node, `${node} ${steps}`);
      suspend(world, 'b@h', steps, 1_000);
      settle(world);
      world.connect('a@h', 'b@h');
      world.connect('a@h', 'c@h');
      settle(world);
      expect(b!.holders()).toEqual(a!.holders());
      expect(world.components()).toHaveLength(1);
    }
    // If b had kept a lock, the other members would have disconnected from it and increased this counter.
    for (const { counters } of world.members.values()) expect(counters['global.given_up']).toBeUndefined();
  });

  itInAnyOrder('is disconnected if it blocks a join, and the others go on', (world) => {
    const [a] = world.start('a@h', 'b@h', 'c@h');
    world.connect('a@h', 'c@h');
    world.settle();
    world.connect('a@h', 'b@h');
    const b = world.members.get('b@h')!;
    while (a!.machine.isQuiet || !world.delivered.some((line) => line.startsWith('b@h -> a@h {init_connect')))
      world.step();
    b.suspended = true;
    const pid = world.register('c@h', 'x');
    for (let i = 0; i < 2_000 && world.isConnected('a@h', 'b@h'); i++) world.step();
    // If b has a lock, the name server of a disconnects b. Otherwise this event tells the name server that b does not answer.
    if (world.isConnected('a@h', 'b@h')) world.notify(a!, { type: 'no_reply', nodes: ['b@h'] });
    world.settle();
    expect(world.isConnected('a@h', 'b@h')).toBe(false);
    expect(a!.table.get('x')?.pid).toBe(pid);
    expect(a!.counters['global.given_up']).toBe(1);
    expect(a!.warnings.join()).toContain('b@h');
  });
});

describe('a malformed message', () => {
  const pid = internPid('b@h', 9, 0, 1);
  const unknown = internPid('x@h', 9, 0, 1);
  const node = atom('b@h');
  const MALFORMED: readonly unknown[] = [
    'text',
    42,
    [],
    tuple(),
    tuple('init_connect'),
    tuple(atom('init_connect')),
    tuple(atom('init_connect'), 8, node, tuple(atom('locker'), 0, 0, pid)),
    tuple(atom('init_connect'), tuple(8, 'tag'), node, tuple(atom('locker'), 0, 0, pid)),
    tuple(atom('init_connect'), tuple(4, 1), node, tuple(atom('locker'), 0, 0, pid)),
    tuple(atom('init_connect'), tuple(8, 1), node, tuple(atom('locker'), 0, 0, atom('pid'))),
    tuple(atom('init_connect'), tuple(8, 1), node, tuple(atom('locker'), 0, 0, unknown)),
    tuple(atom('init_connect'), tuple(8, 1), atom('x@h'), tuple(atom('locker'), 0, 0, unknown)),
    tuple(atom('exchange'), node, 'names', [], 1),
    tuple(atom('exchange'), node, [], [], 'tag'),
    tuple(atom('resolved'), node, [], 'known', 0, [], 1),
    tuple(atom('resolved'), node, 7, [], 0, [], 1),
    tuple(atom('resolved'), node, [], [tuple(atom('no node'), 8)], 0, [], 1),
    tuple(atom('new_nodes'), node, [], [], [tuple(atom('c@h'), -1)], []),
    tuple(atom('new_nodes'), atom('x@h'), [], [], [], []),
    tuple(atom('new_nodes'), node, 'ops', [], [], []),
    tuple(atom('in_sync'), 'b@h', true),
    tuple(atom('in_sync'), atom('x@h'), true),
    tuple(atom('lock_set'), atom('b@h'), true, [], 1),
    tuple(atom('lock_set'), pid, 'true', [], 1),
    tuple(atom('lock_set'), unknown, true, [], 1),
    tuple(atom('lock_is_set'), node, 1, 1),
    tuple(atom('exchange_ops'), node, 1, [], []),
    tuple(atom('init_connect_ack'), node, 'a', 'b'),
    tuple(atom('cancel_connect'), node, 'a'),
    tuple(atom('lost_connection'), node, 'a', 1, atom('c@h')),
    tuple(atom('lost_connection'), node, 1, 1, 'c@h'),
    tuple(atom('remove_connection'), atom('x@h')),
  ];
  const CALLS: readonly unknown[] = [
    'text',
    atom('unknown'),
    tuple(atom('register'), 'x', 'pid', 0),
    tuple(atom('register'), 'x'),
    tuple(atom('unregister')),
    tuple(atom('set_lock'), 'lock'),
    tuple(atom('set_lock'), tuple(1, 2, 3)),
    tuple(atom('del_lock'), 'lock'),
    tuple(atom('register_ext'), 'x', pid, 0, 'node'),
    // A Beamish node can also send values that are not Erlang terms.
    ...[new Date(0), new Set([1]), new ImproperList([1], new Date(0)), tuple([new Date(0)])].flatMap(
      (none) => [
        tuple(atom('register'), none, pid, 0),
        tuple(atom('register'), 'x', pid, none),
        tuple(atom('register_ext'), none, pid, 0, node),
        tuple(atom('unregister'), none),
        tuple(atom('set_lock'), tuple(none, pid)),
        tuple(atom('set_lock'), tuple(atom('global'), none)),
        tuple(atom('del_lock'), tuple(atom('global'), none)),
      ],
    ),
  ];

  it('is counted and changes nothing', () => {
    const world = new World(1);
    const [a] = world.start('a@h', 'b@h');
    world.connect('a@h', 'b@h');
    world.register('b@h', 'x');
    settle(world);
    const before = a!.holders();
    for (const message of MALFORMED) world.notify(a!, { type: 'message', message });
    for (const request of CALLS) expect(a!.machine.serve(request, pid).reply).toBe(MALFORMED_CALL);
    world.notify(a!, { type: 'timeout', timer: 0 });
    settle(world);
    expect(a!.holders()).toEqual(before);
    expect(a!.counters['global.ignored.malformed']).toBe(MALFORMED.length);
    expect(a!.machine.serve('x', pid).actions).toEqual([
      { type: 'count', counter: 'global.ignored.malformed' },
    ]);
  });

  it('is still used if only some entries of its list are malformed', () => {
    const world = new World(1);
    const [a, b] = world.start('a@h', 'b@h');
    world.connect('a@h', 'b@h');
    settle(world);
    const good = tuple(atom('insert'), tuple('good', pid, 0));
    const bad = [
      tuple(atom('insert'), tuple('bad', 'pid', 0)),
      tuple(atom('delete')),
      5,
      tuple(atom('insert'), 'x'),
      tuple(atom('insert'), tuple(new Date(0), pid, 0)),
      tuple(atom('insert'), tuple('bad', pid, new Date(0))),
      tuple(atom('delete'), new Set()),
    ];
    const ops = [...bad, good];
    world.notify(a!, { type: 'message', message: tuple(atom('new_nodes'), atom('b@h'), ops, [], [], []) });
    expect(a!.table.get('good')?.pid).toBe(pid);
    expect(a!.table.size).toBe(1);
    expect(a!.counters['global.ignored.malformed']).toBe(bad.length);
    expect(b!.table.size).toBe(0);
  });

  it('does not stop a join', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.array(fc.tuple(fc.nat(30), fc.constantFrom(...MALFORMED))), (seed, noise) => {
        const world = new World(seed);
        const [a] = world.start('a@h', 'b@h', 'c@h');
        world.register('a@h', 'x');
        world.register('b@h', 'y');
        world.connect('a@h', 'b@h');
        world.connect('c@h', 'b@h');
        for (const [steps, message] of noise) {
          world.run(steps);
          world.notify(a!, { type: 'message', message });
        }
        settle(world);
        expect(world.components()).toHaveLength(1);
      }),
      { numRuns: runs(200) },
    );
  });
});

describe('a cluster after any sequence of events', () => {
  const nodes = ['a@h', 'b@h', 'c@h', 'd@h', 'e@h'];
  const node = fc.nat(nodes.length - 1);
  const command = fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({ do: fc.constant('register' as const), node, name: fc.nat(3), on: node }),
    },
    {
      weight: 2,
      arbitrary: fc.record({ do: fc.constant('re_register' as const), node, name: fc.nat(3), on: node }),
    },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('unregister' as const), node, name: fc.nat(3) }) },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('kill' as const), nth: fc.nat() }) },
    {
      weight: 2,
      arbitrary: fc.record({
        do: fc.constant('split' as const),
        parts: fc.array(fc.boolean(), { minLength: 5, maxLength: 5 }),
      }),
    },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('heal' as const) }) },
    { weight: 4, arbitrary: fc.record({ do: fc.constant('connect' as const), node, on: node }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant('disconnect' as const), node, on: node }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant('restart' as const), node }) },
    {
      weight: 2,
      arbitrary: fc.record({
        do: fc.constant('suspend' as const),
        node,
        before: fc.nat(30),
        after: fc.nat(100),
      }),
    },
    { weight: 6, arbitrary: fc.record({ do: fc.constant('run' as const), steps: fc.nat(30) }) },
  );

  /** Inputs that once failed. */
  const FOUND: [number, (typeof command extends fc.Arbitrary<infer Command> ? Command : never)[]][] = [
    // A node tells another about the name of a third node's process, and then loses that third node.
    [
      7,
      [
        { do: 'register', node: 0, name: 0, on: 4 },
        { do: 'run', steps: 21 },
        { do: 'disconnect', node: 4, on: 0 },
      ],
    ],
    // A node begins a new join with a member, and a third node ends it.
    [
      29,
      [
        { do: 'connect', node: 3, on: 4 },
        { do: 'suspend', node: 1, before: 1, after: 59 },
        { do: 'disconnect', node: 0, on: 4 },
      ],
    ],
    // A node dies when it has told only one member about a join, and two others join again.
    [
      262824008,
      [
        { do: 'register', node: 2, name: 0, on: 4 },
        { do: 'suspend', node: 1, before: 14, after: 56 },
        { do: 'restart', node: 0 },
      ],
    ],
    // Only one side has finished a join, and it registers a name with a member of the other side.
    [
      1315877682,
      [
        { do: 'split', parts: [false, true, false, false, false] },
        { do: 'run', steps: 29 },
        { do: 're_register', node: 4, name: 0, on: 2 },
        { do: 'suspend', node: 4, before: 2, after: 0 },
      ],
    ],
    // A member hears that a node is lost before it hears that the node has joined.
    [
      1928368315,
      [
        { do: 'run', steps: 27 },
        { do: 're_register', node: 4, name: 0, on: 3 },
        { do: 'register', node: 2, name: 0, on: 1 },
        { do: 'kill', nth: 1 },
        { do: 'run', steps: 22 },
        { do: 'disconnect', node: 0, on: 1 },
      ],
    ],
    // A join brings a name for the process of an old member, and only that member hears of the join.
    [
      175397924,
      [
        { do: 'connect', node: 1, on: 2 },
        { do: 'register', node: 3, name: 0, on: 1 },
        { do: 'suspend', node: 4, before: 0, after: 58 },
        { do: 'run', steps: 9 },
        { do: 'split', parts: [false, true, true, false, false] },
      ],
    ],
    // A resumed node passes on an old report of a loss, after the lost node has joined again.
    [
      516461447,
      [
        { do: 'register', node: 0, name: 0, on: 3 },
        { do: 'suspend', node: 2, before: 22, after: 45 },
        { do: 'restart', node: 3 },
        { do: 'connect', node: 0, on: 3 },
        { do: 'connect', node: 2, on: 1 },
        { do: 'suspend', node: 4, before: 16, after: 28 },
        { do: 'register', node: 3, name: 0, on: 0 },
      ],
    ],
  ];

  it('has equal tables of names, live processes for them, and no lock', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.array(command, { maxLength: 40 }), (seed, commands) => {
        const world = new World(seed, { attemptsHang: seed % 2 === 0 });
        world.start(...nodes);
        for (const one of nodes) world.connect('a@h', one);
        const pids: Pid[] = [];
        for (const one of commands) {
          switch (one.do) {
            case 'register':
            case 're_register': {
              const pid = world.spawn(nodes[one.on]!);
              pids.push(pid);
              world.change(nodes[one.node]!, { kind: one.do, name: one.name, pid, resolver: 0 });
              break;
            }
            case 'unregister':
              world.change(nodes[one.node]!, { kind: 'unregister', name: one.name });
              break;
            case 'kill':
              if (pids.length > 0) world.kill(pids[one.nth % pids.length]!);
              break;
            case 'split':
              world.cut(
                nodes.filter((_, index) => one.parts[index]),
                nodes.filter((_, index) => !one.parts[index]),
              );
              break;
            case 'heal':
              world.heal();
              break;
            case 'connect':
              world.connect(nodes[one.node]!, nodes[one.on]!);
              break;
            case 'disconnect':
              world.disconnect(nodes[one.node]!, nodes[one.on]!);
              break;
            case 'restart':
              world.restart(nodes[one.node]!);
              break;
            case 'suspend':
              suspend(world, nodes[one.node]!, one.before, one.after);
              break;
            case 'run':
              world.run(one.steps);
              break;
            default:
              one satisfies never;
          }
        }
        settle(world);
        world.heal();
        for (let i = 0; i < 10 && world.components().length > 1; i++) {
          for (const one of nodes) world.connect('a@h', one);
          settle(world);
        }
        expect(world.components()).toHaveLength(1);
      }),
      { numRuns: runs(400), examples: FOUND },
    );
  });
});
