import { expect } from 'vitest';
import type { Action } from '../../../../src/core/names/global/actions.ts';
import { type GlobalEvent, GlobalMachine } from '../../../../src/core/names/global/machine.ts';
import { exchange, initConnect, lockSet, resolved } from '../../../../src/core/names/global/messages.ts';
import { NameTable } from '../../../../src/core/names/global/names.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { inspectTerm } from '../../../../src/core/term/print.ts';
import { type Tuple, tuple } from '../../../../src/core/term/tuple.ts';
import { SeededRandom } from '../../../../src/testing/simulation/seeded-random.ts';
import { RANDOM_EXIT } from './world.ts';

export const pid = (id: number) => internPid('a@h', id, 0, 1);

/** One name server. The test answers its calls and lets its timers end. */
export class SingleServer {
  isBeamish = (_node: string): boolean => true;
  readonly table = new NameTable();
  readonly #machine = new GlobalMachine({
    self: 'a@h',
    pids: { server: pid(1), locker: pid(2) },
    startHolder: () => pid(3),
    table: this.table,
    random: new SeededRandom(1),
    isBeamish: (node) => this.isBeamish(node),
    isAlive: () => true,
    preventOverlappingPartitions: true,
    joinLimitMs: 30_000,
    incarnation: 1,
  });
  #calls: Extract<Action, { type: 'call' }>[] = [];
  #timers: { readonly timer: number; readonly delayMs: number }[] = [];

  constructor(...members: readonly string[]) {
    this.#join(members[0]!);
    this.addMembers(members[0]!, members.slice(1));
    for (const node of members.slice(1)) this.step({ type: 'nodeup', node });
    for (const node of members) this.inSync(node);
    expect(this.#machine.known).toEqual(members);
  }

  #join(node: string): void {
    const locker = internPid(node, 2, 0, 1);
    const receive = (message: Tuple) => this.step({ type: 'message', message });
    this.step({ type: 'nodeup', node });
    receive(initConnect(-1, node, [], locker));
    receive(lockSet(locker, true, [], 1));
    receive(exchange(node, [], 1));
    receive(resolved(node, [], [], 8, [], 1));
    while (this.#calls.length > 0) this.answer();
  }

  /** The member confirms that it knows this node. */
  inSync(node: string): void {
    this.step({ type: 'message', message: tuple(atom('in_sync'), atom(node), true) });
  }

  addMembers(node: string, members: readonly string[]): void {
    const added = members.map((one) => tuple(atom(one), 8));
    this.step({ type: 'message', message: tuple(atom('new_nodes'), atom(node), [], [], added, []) });
  }

  step(event: GlobalEvent): void {
    for (const action of this.#machine.step(event)) {
      if (action.type === 'call') this.#calls.push(action);
      else if (action.type === 'start_timer') this.#timers.push(action);
      else if (action.type === 'stop_timer')
        this.#timers = this.#timers.filter(({ timer }) => timer !== action.timer);
      else if (action.type === 'settle') this.settled = action.outcome.done;
      else if (action.type === 'cast' || action.type === 'send') {
        this.#sent.push(`${inspectTerm(action.message.at(0))} to ${action.node}`);
        this.messages.push(action.message);
      } else if (action.type === 'connect' || action.type === 'disconnect')
        this.#sent.push(`${action.type} ${action.node}`);
    }
  }

  serve(...request: unknown[]): unknown {
    return this.serveFrom(internPid('b@h', 3, 0, 1), ...request);
  }

  serveFrom(from: Pid, ...request: unknown[]): unknown {
    return this.#machine.serve(tuple(...request), from).reply;
  }

  get known(): string[] {
    return this.#machine.known;
  }

  settled: boolean | undefined = undefined;
  readonly messages: Tuple[] = [];
  #sent: string[] = [];

  /** Returns the types of the sent messages, and the nodes to connect or disconnect, since the last call. */
  sent(): string[] {
    return this.#sent.splice(0);
  }

  register(name: string): void {
    const change = { kind: 'register', name, pid: pid(9), resolver: RANDOM_EXIT } as const;
    this.step({ type: 'change', request: 1, change });
  }

  /** Returns the oldest call of the name server without an answer: its type, and the called nodes. */
  call(): string {
    const call = this.#calls[0];
    const [what] = call?.request.elements ?? [];
    return call === undefined ? 'nothing' : `${inspectTerm(what)} on ${call.nodes.join()}`;
  }

  answer(): void {
    const { id, nodes } = this.#calls.shift()!;
    this.step({ type: 'replies', id, replies: nodes.map((node) => [node, true]) });
  }

  wait(longestMs = 10_000): void {
    const due = this.#timers.filter(({ delayMs }) => delayMs <= longestMs);
    this.#timers = this.#timers.filter((one) => !due.includes(one));
    for (const { timer } of due) this.step({ type: 'timeout', timer });
  }
}
