import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type ScopeAction, ScopeMachine } from '../../../../src/core/names/groups/scope-machine.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { Pid } from '../../../../src/core/term/identifiers.ts';
import { inspectTerm } from '../../../../src/core/term/print.ts';
import { Tuple, tuple } from '../../../../src/core/term/tuple.ts';
import { Otp25Scope } from './otp-scope.ts';

const A = 'a@h';
const B = 'b@h';
const pid = (node: string, number: number) => new Pid(node, number, 0, 1);
const discover = (peer: Pid) => tuple(atom('discover'), peer);
const sync = (peer: Pid, ...groups: readonly [unknown, Pid[]][]) =>
  tuple(
    atom('sync'),
    peer,
    groups.map((group) => tuple(...group)),
  );

function started(nodes: readonly string[] = []): ScopeMachine {
  const machine = new ScopeMachine();
  machine.step({ type: 'start', self: pid(A, 1), nodes });
  return machine;
}

const text = (actions: readonly ScopeAction[]) =>
  actions.map((action) => {
    switch (action.type) {
      case 'send':
        return `${action.to} ! ${inspectTerm(action.message)}`;
      case 'notify':
        return `${action.change} ${inspectTerm(action.group)} ${action.pids.join(' ')}`;
      case 'start_timer':
        return `timer ${action.node} ${action.delayMs}`;
      case 'ignore':
        return `ignore ${action.why}`;
      default:
        return `${action.type} ${action.pid}`;
    }
  });
const receive = (machine: ScopeMachine, message: unknown) => text(machine.step({ type: 'message', message }));

/**
 * In these tests, a scope is the process that manages the groups of one node. Scopes on different nodes find each other with the message
 * `discover`, and send each other the members of their groups with `sync`.
 */
describe('a scope', () => {
  it('sends the message discover to the connected nodes when it starts, and to each new node', () => {
    const machine = new ScopeMachine();
    expect(text(machine.step({ type: 'start', self: pid(A, 1), nodes: [B] }))).toEqual([
      'b@h ! {discover,#Pid<a@h.1.0>}',
      'timer b@h 5000',
    ]);
    expect(text(machine.step({ type: 'nodeup', node: 'c@h' }))).toEqual([
      'c@h ! {discover,#Pid<a@h.1.0>}',
      'timer c@h 5000',
    ]);
  });

  it('answers the message discover with sync, and sends discover back to an unknown scope', () => {
    const machine = started();
    machine.step({ type: 'join', group: 'g', pids: [pid(A, 7)] });
    const answer = [
      '#Pid<b@h.1.0> ! {\'$gen_cast\',{sync,#Pid<a@h.1.0>,[{<<"g">>,[#Pid<a@h.7.0>]}]}}',
      'monitor #Pid<b@h.1.0>',
      '#Pid<b@h.1.0> ! {discover,#Pid<a@h.1.0>}',
    ];
    expect(receive(machine, tuple(atom('discover'), pid(B, 1), 1))).toEqual(answer);
    const known = machine.peers()[0]!;
    expect(receive(machine, discover(known))).toEqual(answer.slice(0, 1));
  });

  it('sends the message sync to a peer before it reports any change of its groups', () => {
    const machine = started();
    const peer = pid(B, 1);
    const [one, two] = [pid(A, 7), pid(A, 8)];
    machine.step({ type: 'join', group: 'g', pids: [one] });
    // This peer has sent its message sync, but has not received ours yet. On an Erlang node, the message leave would now crash the scope.
    expect(receive(machine, sync(peer))).toEqual(['monitor #Pid<b@h.1.0>']);
    machine.step({ type: 'join', group: 'h', pids: [two] });
    expect(text(machine.step({ type: 'leave', group: 'g', pids: [one] })).at(1)).toBe(
      '#Pid<b@h.1.0> ! {leave,#Pid<a@h.1.0>,#Pid<a@h.7.0>,[<<"g">>]}',
    );
    const other = started();
    receive(other, sync(peer));
    other.step({ type: 'join', group: 'g', pids: [one, two] });
    expect(text(other.step({ type: 'leave', group: 'g', pids: [two] }))).toContain(
      '#Pid<b@h.1.0> ! {leave,#Pid<a@h.1.0>,#Pid<a@h.8.0>,[<<"g">>]}',
    );
  });

  it('sends sync and later changes to a node that has not answered yet, but only for some seconds', () => {
    const machine = started([B]);
    const lines = (event: Parameters<ScopeMachine['step']>[0]) =>
      text(machine.step(event)).filter((line) => line.includes('!'));
    const one = pid(A, 7);
    expect(lines({ type: 'join', group: 'g', pids: [one] })).toEqual([
      'b@h ! {\'$gen_cast\',{sync,#Pid<a@h.1.0>,[{<<"g">>,[#Pid<a@h.7.0>]}]}}',
    ]);
    expect(lines({ type: 'join', group: 'h', pids: [one] })).toEqual([
      'b@h ! {join,#Pid<a@h.1.0>,<<"h">>,#Pid<a@h.7.0>}',
    ]);
    machine.step({ type: 'timeout', node: B });
    expect(lines({ type: 'leave', group: 'h', pids: [one] })).toEqual([]);

    const gone = started([B]);
    gone.step({ type: 'nodedown', node: B });
    expect(text(gone.step({ type: 'join', group: 'g', pids: [one] })).join()).not.toContain('!');
  });

  it('sends long lists of members in several messages, but in one to a peer that has them already, so that it drops none', () => {
    const machine = started();
    const many = Array.from({ length: 2_500 }, (_, i) => pid(A, i + 2));
    machine.step({ type: 'join', group: 'g', pids: many.slice(0, 1_500) });
    machine.step({ type: 'join', group: 'h', pids: many.slice(1_500) });
    const sizes = (actions: readonly ScopeAction[]) =>
      actions.flatMap((action): (string | number)[] => {
        if (action.type !== 'send') return [];
        const [kind, first, ...rest] = action.message.elements;
        if (kind !== atom('$gen_cast')) return kind === atom('join') ? [(rest[1] as Pid[]).length] : [];
        return [
          `sync ${((first as Tuple).elements[2] as Tuple[]).map((g) => (g.elements[1] as Pid[]).length)}`,
        ];
      });
    const peer = pid(B, 1);
    const ask = () => machine.step({ type: 'message', message: discover(peer) });
    expect(sizes(ask())).toEqual(['sync 1000', 500, 1000]);
    expect(sizes(ask())).toEqual(['sync 1500,1000']);
    expect(sizes(machine.step({ type: 'join', group: 'i', pids: many }))).toEqual([1000, 1000, 500]);
  });

  it('replaces the members of a peer after a sync, and reports the differences', () => {
    const machine = started();
    const peer = pid(B, 1);
    const [x, y] = [pid(B, 2), pid(B, 3)];
    receive(machine, discover(peer));
    expect(receive(machine, sync(peer, ['g', [x, x, y]], ['h', [x]], ['empty', []]))).toEqual([
      'join <<"g">> #Pid<b@h.2.0> #Pid<b@h.2.0> #Pid<b@h.3.0>',
      'join <<"h">> #Pid<b@h.2.0>',
    ]);
    expect(receive(machine, sync(peer, ['g', [y, x, x]], ['h', [x]]))).toEqual([]);
    expect(receive(machine, sync(peer, ['g', [x, y, y]], ['i', [y]]))).toEqual([
      'leave <<"h">> #Pid<b@h.2.0>',
      'leave <<"g">> #Pid<b@h.2.0>',
      'join <<"g">> #Pid<b@h.3.0>',
      'join <<"i">> #Pid<b@h.3.0>',
    ]);
    expect(machine.which()).toEqual(['g', 'i']);
    expect(receive(machine, sync(peer, ['g', [pid(B, 9)]]))).toHaveLength(3);
    expect(machine.members('g').map(String)).toEqual(['#Pid<b@h.9.0>']);
  });

  it('drops the members of a peer that ends, and keeps its own members when it ends itself', () => {
    const machine = started([B]);
    const peer = pid(B, 1);
    const [mine, theirs] = [pid(A, 7), pid(B, 2)];
    machine.step({ type: 'join', group: 'g', pids: [mine, mine] });
    receive(machine, sync(peer, ['g', [theirs]]));
    expect(text(machine.step({ type: 'down', pid: peer }))).toEqual(['leave <<"g">> #Pid<b@h.2.0>']);
    expect(receive(machine, tuple(atom('join'), peer, 'g', theirs))).toEqual(['ignore unknown_peer']);
    receive(machine, sync(peer, ['g', [theirs]]));
    expect(text(machine.step({ type: 'stop' }))).toEqual(['leave <<"g">> #Pid<b@h.2.0>']);
    expect(machine.members('g')).toEqual([mine, mine]);
    expect(text(machine.step({ type: 'start', self: pid(A, 2), nodes: [] }))).toEqual([
      'monitor #Pid<a@h.7.0>',
    ]);
    expect(receive(machine, discover(peer))[0]).toBe(
      '#Pid<b@h.1.0> ! {\'$gen_cast\',{sync,#Pid<a@h.2.0>,[{<<"g">>,[#Pid<a@h.7.0>,#Pid<a@h.7.0>]}]}}',
    );
    expect(text(machine.step({ type: 'down', pid: mine }))).toEqual([
      '#Pid<b@h.1.0> ! {leave,#Pid<a@h.2.0>,#Pid<a@h.7.0>,[<<"g">>,<<"g">>]}',
      'leave <<"g">> #Pid<a@h.7.0>',
      'leave <<"g">> #Pid<a@h.7.0>',
    ]);
  });

  it('ignores malformed messages and groups that are not terms', () => {
    const machine = started();
    for (const message of [
      discover(pid(A, 9)),
      tuple(atom('discover'), pid(B, 1), 1, 2),
      sync(pid(B, 1), ['g', [pid('c@h', 2)]]),
      sync(pid(B, 1), [new Set(), [pid(B, 2)]]),
      tuple(atom('update'), pid(B, 1), [tuple([() => 1], [], [pid(B, 2)])]),
      'text',
    ])
      expect(receive(machine, message)).toEqual(['ignore malformed']);
    expect(machine.peers()).toEqual([]);
  });
});

// ---- random sequences of events

/** A scope of Beamish or of OTP. */
interface TestScope {
  readonly self: Pid;
  members(group: string): string[];
  join(group: string, member: Pid): void;
  leave(group: string, member: Pid): void;
  receive(message: unknown): void;
  down(member: Pid): void;
  nodeUp(node: string): void;
  /** Returns the messages that it has sent since the last call. */
  take(): { readonly to: Pid | string; readonly message: unknown }[];
  monitors(peer: Pid): boolean;
}

const names = (pids: readonly Pid[]) => pids.map(String).sort();

function ours(self: Pid, nodes: readonly string[]): TestScope {
  const machine = new ScopeMachine();
  const monitored = new Set<Pid>();
  const sent: { to: Pid | string; message: unknown }[] = [];
  const step = (event: Parameters<ScopeMachine['step']>[0]): void => {
    for (const action of machine.step(event)) {
      if (action.type === 'send') sent.push(action);
      if (action.type === 'monitor') monitored.add(action.pid);
      if (action.type === 'demonitor') monitored.delete(action.pid);
      if (action.type === 'ignore') expect(action.why).toBe('unknown_peer');
    }
  };
  step({ type: 'start', self, nodes });
  return {
    self,
    members: (group) => names(machine.members(group)),
    join: (group, member) => step({ type: 'join', group, pids: [member] }),
    leave: (group, member) => step({ type: 'leave', group, pids: [member] }),
    receive: (message) => {
      const isCast = message instanceof Tuple && message.elements[0] === atom('$gen_cast');
      step({ type: 'message', message: isCast ? message.elements[1] : message });
    },
    down: (member) => {
      monitored.delete(member);
      step({ type: 'down', pid: member });
    },
    nodeUp: (node) => step({ type: 'nodeup', node }),
    take: () => sent.splice(0),
    monitors: (peer) => monitored.has(peer),
  };
}

function otp(self: Pid, nodes: readonly string[]): TestScope {
  const scope = new Otp25Scope(self, nodes);
  return {
    self,
    members: (group) => names(scope.members(group)),
    join: (group, member) => scope.join(group, member),
    leave: (group, member) => scope.leave(group, member),
    receive: (message) => scope.receive(message),
    down: (member) => {
      scope.monitored.delete(member);
      scope.down(member);
    },
    nodeUp: (node) => scope.nodeUp(node),
    take: () => scope.sent.splice(0),
    monitors: (peer) => scope.monitored.has(peer),
  };
}

const NODES = ['a@h', 'b@h', 'c@h', 'd@h'] as const;
const GROUPS = ['g', 'h'] as const;

/** Nodes with one scope each. Their connections keep the order of messages. */
class Cluster {
  readonly scopes = new Map<string, TestScope>();
  readonly connections = new Map<
    string,
    { readonly from: string; readonly to: string; readonly queue: (() => void)[] }
  >();
  /** The processes of each node that are in groups. All connected scopes should know them. */
  readonly members = new Map<string, { readonly group: string; readonly member: Pid }[]>();
  #numbers = 100;

  isConnected(from: string, to: string): boolean {
    return this.connections.has(`${from} ${to}`);
  }

  connect(a: string, b: string): void {
    if (a === b || this.isConnected(a, b)) return;
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const)
      this.connections.set(`${from} ${to}`, { from, to, queue: [] });
    this.scopes.get(a)?.nodeUp(b);
    this.flush(a);
    this.scopes.get(b)?.nodeUp(a);
    this.flush(b);
  }

  disconnect(a: string, b: string): void {
    if (!this.isConnected(a, b)) return;
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      this.connections.delete(`${from} ${to}`);
      this.downOf(from, (peer) => peer.node === to);
    }
  }

  downOf(node: string, ended: (peer: Pid) => boolean): void {
    const scope = this.scopes.get(node);
    for (const peer of this.allScopes) if (ended(peer) && scope?.monitors(peer)) scope.down(peer);
    this.flush(node);
  }

  readonly allScopes: Pid[] = [];

  start(node: string, make: typeof ours): void {
    if (this.scopes.has(node)) return;
    this.#numbers += 1;
    const self = pid(node, this.#numbers);
    this.allScopes.push(self);
    this.scopes.set(
      node,
      make(
        self,
        NODES.filter((other) => this.isConnected(node, other)),
      ),
    );
    this.members.set(node, []);
    this.flush(node);
  }

  /** The last messages of the scope still arrive. */
  kill(node: string): void {
    const scope = this.scopes.get(node);
    if (scope === undefined) return;
    this.scopes.delete(node);
    this.members.delete(node);
    for (const other of NODES)
      this.connections
        .get(`${node} ${other}`)
        ?.queue.push(() => this.downOf(other, (peer) => peer === scope.self));
  }

  join(node: string, group: string, fresh: boolean): void {
    const scope = this.scopes.get(node);
    const known = this.members.get(node)?.at(-1)?.member;
    if (scope === undefined) return;
    this.#numbers += 1;
    const member = fresh || known === undefined ? pid(node, this.#numbers) : known;
    this.members.get(node)!.push({ group, member });
    scope.join(group, member);
    this.flush(node);
  }

  leave(node: string, index: number): void {
    const list = this.members.get(node);
    if (list === undefined || list.length === 0) return;
    const [{ group, member }] = list.splice(index % list.length, 1) as [{ group: string; member: Pid }];
    this.scopes.get(node)!.leave(group, member);
    this.flush(node);
  }

  exit(node: string, index: number): void {
    const list = this.members.get(node);
    if (list === undefined || list.length === 0) return;
    const { member } = list[index % list.length]!;
    this.members.set(
      node,
      list.filter((one) => one.member !== member),
    );
    this.scopes.get(node)!.down(member);
    this.flush(node);
  }

  flush(node: string): void {
    for (const { to, message } of this.scopes.get(node)?.take() ?? []) {
      const target = to instanceof Pid ? to.node : to;
      this.connections.get(`${node} ${target}`)?.queue.push(() => {
        const scope = this.scopes.get(target);
        if (scope === undefined || (to instanceof Pid && to !== scope.self)) return;
        scope.receive(message);
        this.flush(target);
        // A new monitor reports at once if its process has ended.
        for (const peer of this.allScopes)
          if (
            scope.monitors(peer) &&
            this.scopes.get(peer.node)?.self !== peer &&
            this.isConnected(target, peer.node)
          )
            this.connections
              .get(`${peer.node} ${target}`)
              ?.queue.push(() => this.downOf(target, (one) => one === peer));
      });
    }
  }

  deliver(index: number): boolean {
    const busy = [...this.connections.values()].filter(({ queue }) => queue.length > 0);
    if (busy.length === 0) return false;
    busy[index % busy.length]!.queue.shift()!();
    return true;
  }

  settle(): void {
    let rounds = 0;
    while (this.deliver(rounds)) {
      rounds += 1;
      if (rounds > 20_000) throw new Error('the scopes do not stop sending messages');
    }
  }

  check(): void {
    for (const [node, scope] of this.scopes)
      for (const group of GROUPS) {
        const seen = [...this.members].flatMap(([other, list]) =>
          other === node || this.isConnected(node, other) ? list.filter((one) => one.group === group) : [],
        );
        expect([node, group, scope.members(group)]).toEqual([
          node,
          group,
          names(seen.map(({ member }) => member)),
        ]);
      }
  }
}

const index = fc.nat(NODES.length - 1);
const command = fc.oneof(
  { weight: 3, arbitrary: fc.record({ do: fc.constant('connect' as const), a: index, b: index }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('disconnect' as const), a: index, b: index }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('kill' as const), a: index }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('start' as const), a: index }) },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('join' as const),
      a: index,
      group: fc.nat(1),
      fresh: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('leave' as const), a: index, at: fc.nat(9) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('exit' as const), a: index, at: fc.nat(9) }) },
  {
    weight: 8,
    arbitrary: fc.record({
      do: fc.constant('deliver' as const),
      at: fc.nat(20),
      times: fc.integer({ min: 1, max: 4 }),
    }),
  },
);

describe('scopes of Beamish and of OTP 25, after any sequence of events', () => {
  it.each([
    ['four of Beamish', [ours, ours, ours, ours]],
    ['two of Beamish and two of OTP', [ours, otp, ours, otp]],
    ['one of Beamish and three of OTP', [ours, otp, otp, otp]],
  ] as const)('have the same members, and none crashes: %s', async (_, kinds) => {
    await fc.assert(
      fc.property(fc.array(command, { minLength: 5, maxLength: 60 }), (commands) => {
        const cluster = new Cluster();
        for (const [i, node] of NODES.entries()) cluster.start(node, kinds[i]!);
        for (const one of commands) {
          const node = 'a' in one ? NODES[one.a]! : NODES[0];
          if (one.do === 'connect') cluster.connect(node, NODES[one.b]!);
          else if (one.do === 'disconnect') cluster.disconnect(node, NODES[one.b]!);
          else if (one.do === 'kill') cluster.kill(node);
          else if (one.do === 'start') cluster.start(node, kinds[one.a]!);
          else if (one.do === 'join') cluster.join(node, GROUPS[one.group]!, one.fresh);
          else if (one.do === 'leave') cluster.leave(node, one.at);
          else if (one.do === 'exit') cluster.exit(node, one.at);
          else for (let i = 0; i < one.times; i += 1) cluster.deliver(one.at + i);
        }
        cluster.settle();
        cluster.check();
      }),
      { numRuns: 300 },
    );
  });
});
