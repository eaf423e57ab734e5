import { describe, expect, it } from 'vitest';
import {
  cancelConnect,
  exchange,
  lostConnection,
  newNodes,
  readMessage,
  resolved,
} from '../../../../src/core/names/global/messages.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { pid, SingleServer } from './single-server.ts';
import { RANDOM_EXIT } from './world.ts';

const locker = (node: string) => internPid(node, 2, 0, 1);
const initConnect = (node: string, tag: number) =>
  tuple(atom('init_connect'), tuple(8, tag), atom(node), tuple(atom('locker'), 0, 0, locker(node)));

/**
 * When two nodes connect, their name servers join: they exchange their names. Each side chooses a number for this join, its tag.
 * Returns the name server of a@h, which already shares names with b@h and has begun to join with n@h. The tag of a@h is 2, and that
 * of n@h is -7.
 */
function joining(): SingleServer {
  const a = new SingleServer('b@h');
  a.sent();
  a.step({ type: 'nodeup', node: 'n@h' });
  a.step({ type: 'message', message: initConnect('n@h', -7) });
  expect(a.sent()).toEqual(['init_connect to n@h', 'init_connect_ack to n@h']);
  return a;
}

/** The changes in the last message `resolved` that the name server has sent. */
function decisionsOf(server: SingleServer) {
  const messages = server.messages.map((message) => readMessage(message, () => {}));
  return messages.findLast((message) => message?.type === 'resolved')?.ops;
}

describe('a name server that joins with a node', () => {
  it('starts again if the answer of the node has the tag of another join', () => {
    const a = joining();
    const ack = (myTag: number, peerTag: number) =>
      tuple(atom('init_connect_ack'), atom('n@h'), myTag, peerTag);
    a.step({ type: 'message', message: ack(1, -6) });
    expect(a.sent()).toEqual([]);
    a.step({ type: 'message', message: ack(2, -7) });
    expect(a.sent()).toEqual([]);
    a.step({ type: 'message', message: ack(2, -6) });
    expect(a.sent()).toEqual(['cancel_connect to n@h', 'cancel_connect to n@h', 'init_connect to n@h']);
  });

  it('disconnects and connects again if the node starts a new join after both nodes have set the lock', () => {
    const a = joining();
    a.wait();
    expect(a.call()).toBe('set_lock on b@h');
    a.answer();
    expect(a.call()).toBe('set_lock on n@h');
    a.answer();
    expect(a.sent()).toEqual(['lock_set to n@h']);
    a.step({ type: 'message', message: tuple(atom('lock_set'), locker('n@h'), true, [], 2) });
    expect(a.sent()).toEqual(['exchange to n@h']);
    a.step({ type: 'message', message: initConnect('n@h', -8) });
    expect(a.sent()).toEqual(['disconnect n@h']);
    a.step({ type: 'nodedown', node: 'n@h' });
    expect(a.sent()).toContain('connect n@h');
  });

  it('pauses if the node cancels the join a second time, and then answers only its last init_connect', () => {
    const a = joining();
    for (const tag of [2, 3]) a.step({ type: 'message', message: cancelConnect('n@h', tag) });
    for (const tag of [-8, -9]) a.step({ type: 'message', message: initConnect('n@h', tag) });
    expect(a.sent()).toEqual(['init_connect to n@h']);
    a.wait();
    expect(a.sent()).toEqual(['init_connect to n@h', 'init_connect_ack to n@h']);
    expect(a.messages.at(-1)).toEqual(tuple(atom('init_connect_ack'), atom('a@h'), -9, 4));
  });

  it('repeats the message init_connect if no answer arrives, but only a few times', () => {
    const a = new SingleServer('b@h');
    a.sent();
    a.step({ type: 'nodeup', node: 'n@h' });
    for (let i = 0; i < 10; i++) a.wait(100_000);
    expect(a.sent()).toEqual(new Array(6).fill('init_connect to n@h'));
    a.step({ type: 'message', message: initConnect('n@h', -7) });
    expect(a.sent()).toEqual(['init_connect_ack to n@h']);
  });

  it('disconnects if the join takes too long, and tells the other members that it has lost the node', () => {
    const a = joining();
    a.wait(60_000);
    expect(a.sent()).toEqual([]);
    a.wait(100_000);
    expect(a.sent()).toEqual(['disconnect n@h']);
    a.step({ type: 'nodedown', node: 'n@h' });
    expect(a.sent()).toContain('lost_connection to b@h');
  });
});

// An Erlang node would keep such a name. When the lost member joins that node later, both have the name, so no other member hears of it.
describe('a name of a member that is lost while two nodes exchange their names', () => {
  const entry = (name: string, node: string) => ({
    name,
    pid: internPid(node, 9, 0, 1),
    resolver: RANDOM_EXIT,
  });

  /** Returns the name server of a@h, which has sent its names, and has then lost the member b@h. */
  function afterLoss(...entries: ReturnType<typeof entry>[]): SingleServer {
    const a = joining();
    a.isBeamish = () => false;
    for (const one of entries) a.table.add(one);
    a.wait();
    a.answer();
    a.answer();
    a.step({ type: 'message', message: tuple(atom('lock_set'), locker('n@h'), true, [], 2) });
    expect(a.sent().at(-1)).toBe('exchange to n@h');
    a.step({ type: 'nodedown', node: 'b@h' });
    return a;
  }

  it('is taken back, unlike the names of this node and of a hidden node, which other members may still have', () => {
    const hidden = entry('of hidden', 'hidden@h');
    const a = afterLoss(entry('of a', 'a@h'), entry('of b', 'b@h'), hidden);
    a.step({ type: 'down', pid: hidden.pid });
    a.step({ type: 'message', message: exchange('n@h', [], 2) });
    a.step({ type: 'message', message: resolved('n@h', [], [], 8, [], 2) });
    expect(decisionsOf(a)).toEqual([{ name: 'of b' }]);
    expect(a.table.get('of b')).toBeUndefined();
  });

  it.each([false, true])(
    "stays, and returns to this node, if the member belongs to the peer's partition (Beamish peer: %s)",
    (isBeamish) => {
      const live = entry('of b', 'b@h');
      const a = afterLoss(live);
      a.isBeamish = () => isBeamish;
      a.step({ type: 'message', message: exchange('n@h', [], 2) });
      a.step({ type: 'message', message: resolved('n@h', [], [['b@h', 8]], 8, [], 2) });
      expect(decisionsOf(a)).toEqual([]);
      expect(a.table.get('of b')).toEqual(live);
    },
  );

  it('is not taken back from a Beamish node, which may itself be waiting for `resolved`', () => {
    const a = afterLoss(entry('of b', 'b@h'));
    a.isBeamish = () => true;
    a.sent();
    a.step({ type: 'message', message: exchange('n@h', [], 2) });
    expect([a.sent(), decisionsOf(a)]).toEqual([['resolved to n@h'], []]);
  });

  it.each([
    ['the same process', 'a@h'],
    ['another process', 'lost@h'],
  ])("stays with a member of the peer's partition that has it, and all get it again (%s)", (_, node) => {
    const a = new SingleServer('b@h');
    const live = entry('leader', 'a@h');
    a.table.add(live);
    const lock = tuple(atom('global'), [locker('b@h'), locker('n@h')]);
    a.serve(atom('set_lock'), lock);
    const ops = [{ name: 'leader', insert: entry('leader', node) }, { name: 'leader' }];
    a.step({ type: 'message', message: newNodes('b@h', ops, [], [], 8, lock, 8) });
    expect(a.table.get('leader')).toEqual(live);
    a.serve(atom('del_lock'), lock);
    a.wait();
    a.answer();
    a.answer();
    expect(a.call()).toBe('register on b@h');
  });

  it.each(['n@h', 'b@h'])('is not taken back if the peer has it too, for a process on %s', (node) => {
    const a = afterLoss(entry('leader', 'b@h'));
    a.step({ type: 'message', message: exchange('n@h', [entry('leader', node)], 2) });
    expect(decisionsOf(a)).toEqual([]);
  });
});

// The node with the smaller name decides a conflict from the names that the other node has sent. If it says nothing about the name, as
// Erlang nodes do when the other node's process wins, the other node must not take the loser.
describe('a name whose process ends while two nodes exchange their names', () => {
  /** Returns the name server of a@h, which has sent `peer` the name `leader` of its process 9. */
  function exchanging(peer: string): SingleServer {
    const a = new SingleServer('b@h');
    a.table.add({ name: 'leader', pid: pid(9), resolver: RANDOM_EXIT });
    a.step({ type: 'nodeup', node: peer });
    a.step({ type: 'message', message: initConnect(peer, -7) });
    a.wait();
    a.answer();
    a.answer();
    a.step({ type: 'message', message: tuple(atom('lock_set'), locker(peer), true, [], 2) });
    expect(a.sent().at(-1)).toBe(`exchange to ${peer}`);
    return a;
  }
  const leaderOn = (node: string) => ({
    name: 'leader',
    pid: internPid(node, 9, 0, 1),
    resolver: RANDOM_EXIT,
  });

  it.each([
    ['stays free if the peer has decided for that process', false],
    ["goes to the peer's process if the peer has decided for it", true],
  ])('%s', (_, hasPeerWon) => {
    const a = exchanging('A@h');
    const theirs = leaderOn('A@h');
    a.step({ type: 'down', pid: pid(9) });
    a.step({ type: 'message', message: exchange('A@h', [theirs], 2) });
    const ops = hasPeerWon ? [{ name: 'leader', insert: theirs }] : [];
    a.step({ type: 'message', message: resolved('A@h', ops, [], 8, [], 2) });
    expect(a.known).toContain('A@h');
    expect(a.table.get('leader')?.pid).toBe(hasPeerWon ? theirs.pid : undefined);
  });

  it("goes to the peer's process without a conflict if this node decides", () => {
    const a = exchanging('n@h');
    a.step({ type: 'down', pid: pid(9) });
    a.step({ type: 'message', message: exchange('n@h', [leaderOn('n@h')], 2) });
    a.step({ type: 'message', message: resolved('n@h', [], [], 8, [], 2) });
    expect(a.table.get('leader')).toEqual(leaderOn('n@h'));
  });

  it('is not left to the loser on an Erlang node, because this node also says when the process of the peer wins', () => {
    const a = exchanging('n@h');
    const { name, ...insert } = leaderOn('n@h');
    a.step({ type: 'message', message: exchange('n@h', [leaderOn('n@h')], 2) });
    a.step({ type: 'clashes_resolved', node: 'n@h', tag: 2, answers: [insert.pid] });
    expect(readMessage(a.messages.at(-1), () => {})).toMatchObject({
      type: 'resolved',
      ops: [{ name, insert }],
    });
  });
});

describe('a name server', () => {
  it('joins again with a member that asks to join, unless it is soon in sync. If it is an Erlang node, they disconnect first', () => {
    for (const [isInSync, isBeamish, sent] of [
      [true, true, ['in_sync to z@h']],
      [true, false, []],
      [false, true, ['init_connect to z@h', 'init_connect_ack to z@h']],
      [false, false, ['disconnect z@h']],
    ] as const) {
      const a = new SingleServer('b@h', 'z@h');
      a.isBeamish = () => isBeamish;
      a.sent();
      a.step({ type: 'message', message: initConnect('z@h', -7) });
      if (isInSync) a.step({ type: 'message', message: tuple(atom('in_sync'), atom('z@h'), true) });
      a.wait();
      expect(a.sent()).toEqual(sent);
    }
  });

  it('joins with a node that already counts this node as a member, unless another member soon reports that node as a member', () => {
    for (const [isMember, isReported, isBeamish, sent] of [
      [true, false, true, ['init_connect to z@h']],
      [true, false, false, ['disconnect z@h']],
      [true, true, true, ['in_sync to z@h']],
      [false, false, true, []],
    ] as const) {
      const a = new SingleServer('b@h');
      a.isBeamish = () => isBeamish;
      a.step({ type: 'nodeup', node: 'z@h' });
      a.sent();
      a.step({ type: 'message', message: tuple(atom('in_sync'), atom('z@h'), isMember) });
      if (isReported) a.addMembers('b@h', ['z@h']);
      a.wait();
      expect(a.sent()).toEqual(sent);
    }
  });

  it('reconnects to an Erlang node that counts it as a member only after it has waited for joins with Beamish nodes', () => {
    const a = new SingleServer('b@h');
    a.isBeamish = (node) => node !== 'z@h';
    for (const node of ['z@h', 'n@h']) a.step({ type: 'nodeup', node });
    a.inSync('z@h');
    a.wait(5_000);
    // The waiting begins again with each message.
    a.inSync('z@h');
    const disconnects = Array.from({ length: 4 }, () => {
      a.wait(5_000);
      return a.sent().includes('disconnect z@h');
    });
    expect(disconnects).toEqual([false, false, false, true]);
  });

  it('keeps a lock until the last of its holders frees it', () => {
    const a = new SingleServer('b@h');
    const lock = tuple(atom('global'), [locker('b@h'), pid(2)]);
    const other = tuple(atom('global'), pid(99));
    expect(a.serve(atom('set_lock'), lock)).toBe(true);
    expect(a.serveFrom(locker('z@h'), atom('set_lock'), lock)).toBe(true);
    a.serve(atom('del_lock'), lock);
    expect(a.serve(atom('set_lock'), other)).toBe(false);
    a.serveFrom(locker('z@h'), atom('del_lock'), lock);
    expect(a.serve(atom('set_lock'), other)).toBe(true);
  });
});

describe('the loss of a member', () => {
  it('is reported to the other members, even if an attempt to connect to it failed before', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.step({ type: 'unreachable', node: 'z@h', why: 'no answer' });
    expect(a.known).toEqual(['b@h', 'z@h']);
    a.sent();
    a.step({ type: 'nodedown', node: 'z@h' });
    expect(a.known).toEqual(['b@h']);
    expect(a.sent()).toEqual(['lost_connection to b@h']);
  });

  it('is not reported if a new connection has replaced the old one', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.sent();
    a.step({ type: 'nodedown', node: 'z@h', replaced: true });
    expect([a.known, a.sent()]).toEqual([['b@h'], []]);
  });

  it('is passed on once, also if reports from before and after a restart of the reporting node arrive in turn', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.sent();
    const report = (incarnation: number, counter: number): string[] => {
      a.step({
        type: 'message',
        message: tuple(atom('lost_connection'), atom('y@h'), incarnation, counter, atom('x@h')),
      });
      return a.sent();
    };
    const passedOn = ['lost_connection to b@h', 'lost_connection to z@h'];
    expect([report(1, 5), report(2, 1)]).toEqual([passedOn, passedOn]);
    expect([report(1, 5), report(2, 1), report(1, 4)]).toEqual([[], [], []]);
    expect(report(2, 2)).toEqual(passedOn);
  });

  it('is followed by a new connection if a late copy of the report has removed a node that had joined again', () => {
    const a = new SingleServer('b@h');
    const report = { type: 'message', message: lostConnection('b@h', 1, 1, 'z@h') } as const;
    a.step(report);
    a.step({ type: 'nodeup', node: 'z@h' });
    a.addMembers('b@h', ['z@h']);
    a.step(report);
    a.step({ type: 'nodedown', node: 'z@h' });
    a.sent();
    a.wait();
    expect(a.sent()).toEqual(['connect z@h']);
  });

  it('is reported even if this node asked the member to disconnect before they were connected', () => {
    const a = new SingleServer('b@h');
    a.addMembers('b@h', ['z@h']);
    const lost = tuple(atom('lost_connection'), atom('b@h'), 1, 1, atom('z@h'));
    a.step({ type: 'message', message: lost });
    expect(a.known).toEqual(['b@h']);
    a.step({ type: 'nodeup', node: 'z@h' });
    a.addMembers('b@h', ['z@h']);
    a.sent();
    a.step({ type: 'nodedown', node: 'z@h' });
    expect(a.sent()).toEqual(['lost_connection to b@h']);
  });

  it('is reported even if this node asked the member to disconnect, but the member joined again before the connection ended', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.step({ type: 'message', message: tuple(atom('lost_connection'), atom('z@h'), 1, 1, atom('a@h')) });
    expect(a.known).toEqual(['b@h']);
    a.addMembers('b@h', ['z@h']);
    a.sent();
    a.step({ type: 'nodedown', node: 'z@h' });
    expect(a.sent()).toEqual(['lost_connection to b@h']);
  });
});

// n@h has heard of a@h from before its restart. So it sends `in_sync`, although it has never seen the names of a@h.
describe('a name server that another node counts as a member by mistake', () => {
  function mistaken(): SingleServer {
    const a = new SingleServer('b@h');
    a.table.add({ name: 'mine', pid: pid(9), resolver: RANDOM_EXIT });
    a.table.add({ name: 'ours', pid: internPid('b@h', 9, 0, 1), resolver: RANDOM_EXIT });
    a.step({ type: 'nodeup', node: 'n@h' });
    a.inSync('n@h');
    a.sent();
    return a;
  }
  const holders = (a: SingleServer) => ['mine', 'ours'].map((name) => a.table.get(name)?.pid.node);

  function change(a: SingleServer, node: string, kind: 'register' | 'unregister'): void {
    const from = internPid(node, 3, 0, 1);
    const args = kind === 'register' ? [internPid(node, 8, 0, 1), RANDOM_EXIT] : [];
    expect(a.serveFrom(from, atom('set_lock'), tuple(atom('global'), from))).toBe(true);
    for (const name of ['mine', 'ours']) a.serveFrom(from, atom(kind), name, ...args);
  }

  it('takes no new members from that node, and exchanges names with both', () => {
    const a = mistaken();
    a.step({ type: 'nodeup', node: 'z@h' });
    a.sent();
    a.addMembers('n@h', ['z@h']);
    a.inSync('z@h');
    expect(a.known).toEqual(['b@h']);
    expect(a.sent()).toEqual([]);
    a.wait();
    expect(a.sent()).toEqual(['init_connect to n@h', 'init_connect to z@h']);
  });

  it.each(['register', 'unregister'] as const)(
    'keeps the names of its partition if that node sends %s',
    (kind) => {
      const a = mistaken();
      change(a, 'n@h', kind);
      expect(holders(a)).toEqual(['a@h', 'b@h']);
    },
  );

  it('still lets a member give these names to another process', () => {
    const a = mistaken();
    change(a, 'b@h', 'register');
    expect(holders(a)).toEqual(['b@h', 'b@h']);
  });
});
