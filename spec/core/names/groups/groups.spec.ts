import { describe, expect, it } from 'vitest';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import {
  atom,
  Down,
  EncodeError,
  ExitError,
  float,
  NameTakenError,
  type Node,
  NodeUp,
  OptionsError,
  type Pid,
  type Ref,
  type Self,
  type Tuple,
  tuple,
} from '../../../../src/index.ts';
import { converged, SimCluster } from '../../../../src/testing/index.ts';
import { collector, once, useNodes } from '../../../support/nodes.ts';
import { startEach } from '../../../support/simulated.ts';

const nodes = useNodes();

const visible = { hidden: false };
const idle = (node: Node): Pid => node.spawn(async (self: Self) => void (await self.receive()));
const end = (node: Node, pid: Pid) => node.exit(pid, 'kill');

async function hasMembers(
  scope: Node['groups'] | ReturnType<Node['groups']['scope']>,
  group: unknown,
  size: number,
) {
  if (scope.members(group).length === size) return;
  await new Promise<void>((resolve) => {
    const watch = scope.monitor(group, () => {
      if (scope.members(group).length !== size) return;
      watch.stop();
      resolve();
    });
  });
}

const sorted = (pids: readonly Pid[]) => pids.map(String).sort();

describe('groups on one node', () => {
  it('contain a process as often as it joined, until it leaves or ends', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const [one, two] = [idle(node), idle(node)];
    expect(groups.members('room')).toEqual([]);
    await groups.join('room', one);
    await groups.join('room', [one, two]);
    await groups.join('other', two);
    expect(sorted(groups.members('room'))).toEqual(sorted([one, one, two]));
    expect(groups.localMembers('room')).toHaveLength(3);
    expect(groups.which().sort()).toEqual(['other', 'room']);
    expect(groups.whichLocal().sort()).toEqual(['other', 'room']);

    expect(await groups.leave('room', one)).toBe(true);
    expect(sorted(groups.members('room'))).toEqual(sorted([one, two]));
    expect(await groups.leave('room', [one, one])).toBe(true);
    expect(await groups.leave('room', one)).toBe(false);
    expect(await groups.leave('nowhere', one)).toBe(false);

    end(node, two);
    expect(groups.members('room')).toEqual([]);
    expect(groups.which()).toEqual([]);
  });

  it('can have any term as a name, and equal terms name the same group', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const pid = idle(node);
    await groups.join(tuple(atom('room'), 7, { a: 1, b: [2] }), pid);
    expect(
      groups.members(
        tuple(
          atom('room'),
          7n,
          new Map<string, unknown>([
            ['b', [2]],
            ['a', 1],
          ]),
        ),
      ),
    ).toEqual([pid]);
    await groups.join('text', pid);
    expect(groups.members(Buffer.from('text'))).toEqual([pid]);
    expect(groups.members(atom('text'))).toEqual([]);
    await groups.join(1, pid);
    expect(groups.members(float(1))).toEqual([]);
    for (const group of [() => 1, [new Set()], '\ud800'])
      await expect(groups.join(group, pid)).rejects.toThrow(EncodeError);
  });

  it('accept only processes of this node', async () => {
    const [a, b] = await nodes.pair(visible);
    await expect(a.groups.join('room', [idle(a), idle(b)])).rejects.toThrow(OptionsError);
    await expect(a.groups.join('room', 'name' as never)).rejects.toThrow(
      /pids: expected processes of a-.*, got .*name/,
    );
    await expect(a.groups.leave('room', idle(b))).rejects.toThrow(OptionsError);
    expect(a.groups.which()).toEqual([]);
    // A process that has ended leaves at once.
    const dead = idle(a);
    end(a, dead);
    await a.groups.join('room', dead);
    expect(a.groups.members('room')).toEqual([]);
    await a.groups.join('room', []);
    expect(a.groups.which()).toEqual([]);
  });

  it('call listeners when processes join and leave', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const pid = idle(node);
    const changes: unknown[] = [];
    const stops = (['join', 'leave'] as const).map((event) =>
      groups.on(event, (group, pids) => changes.push([event, group, pids])),
    );
    groups.on('join', () => {
      throw new Error('a listener that fails');
    });
    groups.on('join', async () => {
      throw new Error('a listener that fails');
    });
    await groups.join('room', pid);
    const watch = groups.monitor('room', (event) => changes.push(event));
    expect(watch.members).toEqual([pid]);
    await groups.join('elsewhere', pid);
    await groups.leave('room', pid);
    end(node, pid);
    expect(groups.which()).toEqual([]);
    expect(changes).toEqual([
      ['join', 'room', [pid]],
      ['join', 'elsewhere', [pid]],
      ['leave', 'room', [pid]],
      expect.objectContaining({ change: 'leave', group: 'room', pids: [pid] }),
      ['leave', 'elsewhere', [pid]],
    ]);
    const failures = nodes.log.filter(({ message }) => message.includes('a listener that fails'));
    expect(failures.map(({ code }) => code)).toEqual(Array(4).fill('NODE_LISTENER_FAILED'));
    watch.stop();
    for (const stop of stops) stop();
    await groups.join('room', idle(node));
    expect(changes).toHaveLength(5);
    expect(() => groups.on('joined' as never, () => {})).toThrow(OptionsError);
  });

  it('report changes in their order if a listener changes the group', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const changes: string[] = [];
    groups.on('join', (group, pids) => groups.leave(group, pids));
    groups.monitor('room', ({ change }) => changes.push(change));
    await groups.join('room', idle(node));
    expect(changes).toEqual(['join', 'leave']);
  });

  it('report the join of an ended process before its leave, if a listener reads the members', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const pid = idle(node);
    end(node, pid);
    const changes: string[] = [];
    groups.monitor('room', () => groups.members('room'));
    groups.monitor('room', ({ change }) => changes.push(change));
    await groups.join('room', pid);
    expect(changes).toEqual(['join', 'leave']);
  });

  it('report only later changes to a monitor that a listener starts', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const pid = idle(node);
    const seen: unknown[] = [];
    groups.on('join', (group) => seen.push(groups.monitor(group, ({ change }) => seen.push(change)).members));
    await groups.join('room', pid);
    await groups.leave('room', pid);
    expect(seen).toEqual([[pid], 'leave']);
  });

  it('are separate in each scope', async () => {
    const node = await nodes.start(visible);
    const pid = idle(node);
    const chat = node.groups.scope('chat');
    expect(node.groups.scope('chat')).toBe(chat);
    expect(node.groups.scope('pg')).toBe(node.groups);
    await chat.join('room', pid);
    expect(chat.members('room')).toEqual([pid]);
    expect(node.groups.members('room')).toEqual([]);
    expect(node.registered()).toEqual(expect.arrayContaining(['pg', 'chat']));
    expect(() => node.groups.scope('')).toThrow(OptionsError);
    expect(() => node.groups.scope(7 as never)).toThrow(OptionsError);
    node.register('taken', pid);
    expect(() => node.groups.scope('taken')).toThrow(NameTakenError);
  });

  it('reject a join if another process has taken the name of the scope', async () => {
    const node = await nodes.start(visible);
    const scope = node.groups.scope('mine');
    const joined = scope.join('room', idle(node));
    node.register('mine', idle(node));
    await expect(joined).rejects.toThrow(ExitError);
  });

  it('keep their members when the scope process restarts', async () => {
    const node = await nodes.start(visible);
    const { groups } = node;
    const [one, two] = [idle(node), idle(node)];
    await groups.join('room', [one, two, two]);
    const changes: unknown[] = [];
    groups.on('leave', (group, pids) => changes.push([group, pids]));
    end(node, node.whereis('pg')!);
    expect(sorted(groups.members('room'))).toEqual(sorted([one, two, two]));
    end(node, two);
    const three = idle(node);
    await groups.join('room', three);
    expect(sorted(groups.members('room'))).toEqual(sorted([one, three]));
    expect(changes).toEqual([
      ['room', [two]],
      ['room', [two]],
    ]);
    end(node, node.whereis('pg_scopes')!);
    await groups.join('room', three);
    end(node, three);
    expect(groups.members('room')).toEqual([one]);
  });

  it('cannot be changed after the node has stopped, and do not exist with registry: false', async () => {
    const node = await nodes.start(visible);
    const pid = idle(node);
    const { groups } = node;
    await node.stop();
    await expect(groups.join('room', pid)).rejects.toThrow(/has stopped/);
    await expect(groups.scope('late').join('room', pid)).rejects.toThrow(/has stopped/);

    const without = await nodes.start({ registry: false });
    expect(() => without.groups).toThrow(/registry: false/);
    expect(without.registered()).not.toContain('pg');
  });
});

describe('groups on several nodes', () => {
  it('have the same members on all connected nodes when processes join, leave or end, and when nodes disconnect', async () => {
    const [a, b] = await nodes.pair(visible);
    const [early, late] = [idle(a), idle(a)];
    await a.groups.join('room', early);
    await b.connect(a.name);
    await hasMembers(b.groups, 'room', 1);
    await a.groups.join('room', [late, late]);
    await hasMembers(b.groups, 'room', 3);
    expect(sorted(b.groups.members('room'))).toEqual(sorted([early, late, late]));
    expect(b.groups.localMembers('room')).toEqual([]);
    expect(b.groups.whichLocal()).toEqual([]);

    await a.groups.leave('room', late);
    await hasMembers(b.groups, 'room', 2);
    const mine = idle(b);
    await b.groups.join('room', mine);
    await hasMembers(a.groups, 'room', 3);
    end(a, early);
    await hasMembers(b.groups, 'room', 2);
    expect(sorted(b.groups.members('room'))).toEqual(sorted([late, mine]));

    const changes: unknown[] = [];
    b.groups.on('leave', (group, pids) => changes.push([group, pids]));
    b.disconnect(a.name);
    await hasMembers(b.groups, 'room', 1);
    await hasMembers(a.groups, 'room', 1);
    expect(changes).toEqual([['room', [late]]]);
    await a.connect(b.name);
    await hasMembers(b.groups, 'room', 2);
    await hasMembers(a.groups, 'room', 2);
    expect(a.inspect().counters['groups.ignored.malformed']).toBe(undefined);
  });

  it('are also shared if a scope starts after the nodes have connected, or restarts', async () => {
    const [a, b] = await nodes.pair(visible);
    await a.connect(b.name);
    const [one, two] = [idle(a), idle(b)];
    await a.groups.scope('chat').join('room', one);
    const there = b.groups.scope('chat');
    await hasMembers(there, 'room', 1);
    await there.join('room', two);
    await hasMembers(a.groups.scope('chat'), 'room', 2);
    end(a, a.whereis('chat')!);
    await hasMembers(there, 'room', 1);
    await hasMembers(there, 'room', 2);
    await hasMembers(a.groups.scope('chat'), 'room', 2);
    expect(sorted(there.members('room'))).toEqual(sorted([one, two]));
  });

  it('cause no warning of Node.js about a memory leak when a dozen nodes connect', {
    tags: 'slow',
  }, async () => {
    const warnings: string[] = [];
    const warned = ({ message }: Error) => void warnings.push(message);
    process.on('warning', warned);
    try {
      await using cluster = new SimCluster({ seed: 3 });
      const names = Array.from({ length: 12 }, (_, at) => `n${at + 1}@sim`);
      await startEach(cluster, names);
      await cluster.until(converged, { withinMs: 60_000 });
      // Node.js emits warnings in a later tick.
      await new Promise((resolve) => setImmediate(resolve));
    } finally {
      process.off('warning', warned);
    }
    expect(warnings).toEqual([]);
  });

  it('are not shared with hidden nodes', async () => {
    const a = await nodes.start(visible);
    const hidden = await nodes.named('h', { hidden: true });
    await a.groups.join('room', idle(a));
    await hidden.groups.join('room', idle(hidden));
    await hidden.connect(a.name);
    expect(await hidden.ping(a.name)).toBe('pong');
    expect(await a.ping(hidden.name)).toBe('pong');
    expect(a.groups.members('room')).toHaveLength(1);
    expect(hidden.groups.members('room')).toHaveLength(1);
  });

  it('list a new member on each other node before that node gets any message that was sent after the join', async () => {
    const [a, b] = await nodes.pair(visible);
    const answers = collector(a, 'answers');
    b.spawn(
      async (self: Self) => {
        for await (const message of self) {
          const [group, to] = message as [unknown, Pid];
          self.send(to, b.groups.members(group).length);
        }
      },
      [],
      { name: 'looker' },
    );
    const up = once(a, 'nodeup', b.name);
    const mine = idle(a);
    // One message about so many members would be sent in fragments, and later small messages could overtake it.
    const many = Array.from({ length: 6_000 }, () => mine);
    await a.groups.join('before', many);
    void a.connect(b.name);
    await up;
    const looker = b.whereis('looker')!;
    // Waits for the answer before the next join. Otherwise a slow process could also count later members.
    const found = async (group: string): Promise<unknown> => {
      a.send(looker, [group, answers.pid]);
      return (await answers.take(1))[0];
    };
    for (const [group, pids, count] of [
      ['first', many.slice(0, 1), 1],
      ['before', many.slice(0, 2), 6_002],
      ['many', many, 6_000],
      ['first', many.slice(0, 5), 6],
    ] as const) {
      await a.groups.join(group, pids);
      expect(await found(group)).toBe(count);
    }
    await a.groups.leave('before', many);
    expect(await found('before')).toBe(2);
  });

  it('list a new member on each other node before that node gets any later message, even if the receiver is busy', async () => {
    const [a, b] = await nodes.pair(visible);
    await a.connect(b.name);
    const answers = collector(b, 'answers');
    const looker = b.spawn(async (self: Self) => {
      for await (const message of self) b.send(answers.pid, b.groups.members(message).length);
    });
    for (let i = 0; i < 300; i += 1) {
      await a.groups.join(`g${i}`, answers.pid.node === a.name ? answers.pid : idle(a));
      a.send(looker, `g${i}`);
    }
    expect(new Set(await answers.take(300))).toEqual(new Set([1]));
  });

  it('stay the same after malformed messages, which are counted', async () => {
    const [a, b] = await nodes.pair(visible);
    await a.connect(b.name);
    await a.groups.join('room', idle(a));
    await hasMembers(b.groups, 'room', 1);
    const scope = b.whereis('pg')!;
    const unknown = idle(a);
    const hostile: unknown[] = [
      'text',
      atom('discover'),
      tuple(atom('discover')),
      tuple(atom('discover'), 'nobody'),
      tuple(atom('join'), unknown, 'room'),
      tuple(atom('join'), unknown, 'room', [unknown, 7]),
      tuple(atom('join'), unknown, 'room', idle(b)),
      tuple(atom('leave'), unknown, unknown, 'room'),
      tuple(atom('update'), unknown, [tuple('room', unknown)]),
      tuple(atom('$gen_cast'), tuple(atom('sync'), unknown, [['room', []]])),
      tuple(atom('$gen_cast'), tuple(atom('sync'), unknown, 'x')),
      tuple(atom('$gen_cast'), tuple(atom('local_data'), unknown, 1, [])),
    ];
    for (const message of hostile) a.send(scope, message);
    // The first sender is on a node that is not connected (b itself). The second sender is not a known scope process.
    a.send(scope, tuple(atom('discover'), idle(b)));
    a.send(scope, tuple(atom('join'), unknown, 'room', unknown));
    a.send(scope, tuple(atom('$gen_cast'), atom('who')));
    await a.groups.join('room', idle(a));
    await hasMembers(b.groups, 'room', 2);
    const { counters } = b.inspect();
    expect(counters['groups.ignored.malformed']).toBe(hostile.length);
    expect(counters['groups.ignored.unknown_peer']).toBe(2);
    expect(b.whereis('pg')).toBe(scope);
  });

  it('report a join to a newly discovered scope before any later message arrives', async () => {
    const [a, b] = await nodes.pair(visible);
    await a.connect(b.name);
    const peer = collector(b, 'peer');
    const scope = a.groups.scope('late');
    await scope.join('warm', idle(a));
    // Many messages wait before the message discover. So the scope process has not handled it yet when the join starts.
    for (let i = 0; i < 20_000; i++) a.send(a.whereis('late')!, 'noise');
    a.send(a.whereis('late')!, tuple(atom('discover'), peer.pid));
    const member = idle(a);
    await scope.join('room', member);
    a.send(peer.pid, 'after');
    await expect.poll(() => peer.got).toContain('after');
    const before = peer.got.slice(0, peer.got.indexOf('after'));
    expect(before).toContainEqual(tuple(atom('join'), a.whereis('late'), 'room', member));
  });

  it('monitor their members until they leave', async () => {
    const a = await nodes.named('a', { exports: { erlang: true } });
    const pid = idle(a);
    const watchers = async () => {
      const answer = await a.rpc(a.name, 'erlang', 'process_info', [pid, atom('monitored_by')]);
      return ((answer as Tuple).at(1) as Pid[]).filter((one) => one === a.whereis('pg')).length;
    };
    await a.groups.join('room', [pid, pid]);
    expect(await watchers()).toBe(1);
    await a.groups.leave('room', pid);
    expect(await watchers()).toBe(1);
    await a.groups.leave('room', pid);
    expect(await watchers()).toBe(0);
  });

  it('ignore events about unknown monitors and disconnected nodes', { tags: 'slow' }, async () => {
    const a = await nodes.start(visible);
    const pid = idle(a);
    await a.groups.join('room', pid);
    const scope = a.whereis('pg')!;
    const ref = await new Promise<Ref>((resolve) => {
      a.spawn((self: Self) => resolve(self.monitor(pid)));
    });
    a.send(scope, new Down(ref, pid, atom('killed')));
    a.send(scope, new NodeUp('nobody@127.0.0.1', {}));
    a.send(scope, tuple(atom('discover'), internPid('nobody@127.0.0.1', 1, 0, 1)));
    expect(a.groups.members('room')).toEqual([pid]);
    await a.groups.join('room', idle(a));
    // If the scope had tried to connect, its messages would be dropped when this attempt fails.
    await expect(a.connect('nobody@127.0.0.1')).rejects.toThrow();
    const { counters } = a.inspect();
    expect(counters['groups.ignored.unknown_peer']).toBe(1);
    expect(counters['connection.dropped.unreachable']).toBeUndefined();
  });
});
