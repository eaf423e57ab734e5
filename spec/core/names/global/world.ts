/**
 * A simulated cluster of name servers, without processes and sockets. Each connection is a list of packets. In every
 * step, the world delivers one packet of a random connection, or lets the next timer end if no packet is waiting. The
 * seed decides the order.
 */

import type { Action, Outcome } from '../../../../src/core/names/global/actions.ts';
import { NO_ANSWER } from '../../../../src/core/names/global/exchange.ts';
import { type GlobalEvent, GlobalMachine } from '../../../../src/core/names/global/machine.ts';
import { NameTable } from '../../../../src/core/names/global/names.ts';
import type { Change } from '../../../../src/core/names/global/registrar.ts';
import { MALFORMED } from '../../../../src/core/names/global/requests.ts';
import type { GlobalConflict } from '../../../../src/core/process/global-registry.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { ExternalFun } from '../../../../src/core/term/fun.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { inspectTerm } from '../../../../src/core/term/print.ts';
import type { Tuple } from '../../../../src/core/term/tuple.ts';
import { SeededRandom } from '../../../../src/testing/simulation/seeded-random.ts';

export const RANDOM_EXIT = new ExternalFun(atom('global'), atom('random_exit_name'), 3);
export const NOTIFY_ALL = new ExternalFun(atom('global'), atom('notify_all_name'), 3);

/** A function for conflicts (resolver) on a node that does not answer. */
export const SILENT = new ExternalFun(atom('silent'), atom('resolve'), 3);

type Packet =
  | { readonly kind: 'message'; readonly message: unknown }
  | { readonly kind: 'call'; readonly id: number; readonly from: Pid; readonly request: Tuple }
  | { readonly kind: 'reply'; readonly id: number; readonly reply: unknown }
  | { readonly kind: 'down' | 'kill'; readonly pid: Pid };

interface Call {
  readonly replies: [string, unknown][];
  readonly left: Set<string>;
}

interface Attempt {
  readonly from: Member;
  readonly creation: number;
  readonly to: string;
  readonly then: (isConnected: boolean) => void;
  /** Whether the attempt ends only when nothing else is left to do. */
  readonly hangs: boolean;
}

export class Member {
  readonly name: string;
  readonly table = new NameTable();
  machine!: GlobalMachine;
  creation = 0;
  readonly calls = new Map<number, Call>();
  timers: { readonly timer: number; readonly atMs: number }[] = [];
  readonly monitors = new Set<Pid>();
  readonly outcomes = new Map<number, Outcome>();
  readonly conflicts: GlobalConflict[] = [];
  readonly events: string[] = [];
  readonly counters: Record<string, number> = {};
  readonly warnings: string[] = [];
  /** A suspended member handles nothing. What it has received waits, even if the connection has ended. */
  suspended = false;
  readonly inbox: (() => void)[] = [];

  get isBehind(): boolean {
    return this.suspended || this.inbox.length > 0;
  }

  constructor(name: string) {
    this.name = name;
  }

  holders(): string[] {
    return [...this.table.all()].map(({ name, pid }) => `${inspectTerm(name)} ${pid}`).sort();
  }
}

interface WorldOptions {
  readonly preventOverlappingPartitions?: boolean;
  /** Whether attempts to connect can take very long before they fail or succeed. @default false */
  readonly attemptsHang?: boolean;
}

export class World {
  readonly random: SeededRandom;
  readonly members = new Map<string, Member>();
  readonly #connections = new Map<string, Packet[]>();
  readonly #cut = new Set<string>();
  #attempts: Attempt[] = [];
  readonly #stalled = new Set<string>();
  readonly #dead = new Set<Pid>();
  readonly #options: WorldOptions;
  nowMs = 0;
  #lastPid = 100;
  #lastRequest = 0;
  readonly delivered: string[] = [];

  constructor(seed: number, options: WorldOptions = {}) {
    this.random = new SeededRandom(seed);
    this.#options = options;
  }

  start(...names: string[]): Member[] {
    return names.map((name) => {
      const member = this.members.get(name) ?? new Member(name);
      this.members.set(name, member);
      member.creation += 1;
      const pid = (id: number) => internPid(name, id, 0, member.creation);
      member.machine = new GlobalMachine({
        self: name,
        pids: { server: pid(1), locker: pid(2) },
        startHolder: () => this.spawn(name),
        table: member.table,
        random: this.random,
        isBeamish: () => true,
        isAlive: (one) => !this.#dead.has(one),
        preventOverlappingPartitions: this.#options.preventOverlappingPartitions ?? true,
        incarnation: member.creation,
        joinLimitMs: 30_000,
      });
      return member;
    });
  }

  restart(name: string): void {
    const member = this.members.get(name)!;
    for (const other of this.members.keys()) this.disconnect(name, other);
    for (const { pid } of [...member.table.all()]) if (pid.node === name) this.#dead.add(pid);
    for (const { name: taken } of [...member.table.all()]) member.table.delete(taken);
    member.calls.clear();
    member.inbox.length = 0;
    member.timers = [];
    member.monitors.clear();
    this.start(name);
  }

  spawn(node: string): Pid {
    this.#lastPid += 1;
    return internPid(node, this.#lastPid, 0, this.members.get(node)!.creation);
  }

  kill(pid: Pid): void {
    if (this.#dead.has(pid)) return;
    this.#dead.add(pid);
    for (const member of this.members.values()) {
      if (!member.monitors.has(pid)) continue;
      if (member.name !== pid.node) this.#send(pid.node, member.name, { kind: 'down', pid });
      else if (member.monitors.delete(pid)) this.notify(member, { type: 'down', pid });
    }
  }

  isAlive(pid: Pid): boolean {
    return !this.#dead.has(pid);
  }

  // ---- connections

  isConnected(one: string, other: string): boolean {
    return this.#connections.has(`${one} ${other}`);
  }

  #reach(from: Member, to: string, then: (isConnected: boolean) => void): void {
    if (this.isConnected(from.name, to)) {
      then(true);
      return;
    }
    const same = this.#attempts.find((one) => one.from === from && one.to === to);
    const hangs = same?.hangs ?? (this.#options.attemptsHang === true && this.random.between(0, 3) === 0);
    this.#attempts.push({ from, creation: from.creation, to, then, hangs });
  }

  /** Returns false if the nodes cannot reach each other. */
  connect(one: string, other: string, attempt?: Attempt): boolean {
    if (one === other || this.isConnected(one, other)) return true;
    if (this.#cut.has(`${one} ${other}`) || !this.members.has(other)) return false;
    this.#connections.set(`${one} ${other}`, []);
    this.#connections.set(`${other} ${one}`, []);
    // Messages that waited for this connection are sent first.
    attempt?.then(true);
    const isFor = ({ from, to }: Attempt): boolean =>
      (from.name === one && to === other) || (from.name === other && to === one);
    const waiting = this.#attempts.filter(isFor);
    this.#attempts = this.#attempts.filter((waits) => !isFor(waits));
    for (const { from, creation, then } of waiting) if (creation === from.creation) then(true);
    this.notify(this.members.get(one)!, { type: 'nodeup', node: other });
    this.notify(this.members.get(other)!, { type: 'nodeup', node: one });
    return true;
  }

  disconnect(one: string, other: string): void {
    if (!this.isConnected(one, other)) return;
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      const member = this.members.get(to)!;
      if (!member.isBehind) continue;
      for (const packet of this.#connections.get(`${from} ${to}`)!)
        member.inbox.push(() => this.#arrive(from, member, packet));
    }
    this.#connections.delete(`${one} ${other}`);
    this.#connections.delete(`${other} ${one}`);
    this.#lost(one, other);
    this.#lost(other, one);
  }

  /** Reports the end of a connection to one side. The events have the same order as in a real node. */
  #lost(name: string, other: string): void {
    const member = this.members.get(name)!;
    for (const pid of [...member.monitors])
      if (pid.node === other && member.monitors.delete(pid)) this.notify(member, { type: 'down', pid });
    for (const [id, call] of [...member.calls]) if (call.left.has(other)) this.#answered(member, id, other);
    this.notify(member, { type: 'nodedown', node: other });
  }

  cut(groupA: readonly string[], groupB: readonly string[]): void {
    for (const one of groupA)
      for (const other of groupB) {
        this.#cut.add(`${one} ${other}`);
        this.#cut.add(`${other} ${one}`);
        this.disconnect(one, other);
      }
  }

  heal(): void {
    this.#cut.clear();
  }

  /** While two nodes are stalled, their attempts to connect to each other neither succeed nor fail. */
  stall(one: string, other: string, isStalled: boolean): void {
    for (const pair of [`${one} ${other}`, `${other} ${one}`])
      if (isStalled) this.#stalled.add(pair);
      else this.#stalled.delete(pair);
  }

  // ---- requests of programs

  change(node: string, change: Change): number {
    this.#lastRequest += 1;
    this.notify(this.members.get(node)!, { type: 'change', request: this.#lastRequest, change });
    return this.#lastRequest;
  }

  register(node: string, name: unknown, pid = this.spawn(node), resolver: unknown = RANDOM_EXIT): Pid {
    this.change(node, { kind: 'register', name, pid, resolver });
    return pid;
  }

  // ---- time

  /** Returns false if nothing is left to do. */
  step(): boolean {
    const waiting = [...this.#connections].filter(
      ([pair, queue]) => queue.length > 0 && !this.members.get(pair.split(' ')[1]!)!.isBehind,
    );
    const behind = [...this.members.values()].find(({ suspended, isBehind }) => isBehind && !suspended);
    if (behind !== undefined && this.random.between(0, 1) === 0) {
      behind.inbox.shift()!();
      return true;
    }
    const isSuspended = ({ to }: Attempt): boolean => this.members.get(to)?.suspended === true;
    // A suspended member does not answer, so the attempt fails.
    const failing = waiting.length > 0 ? -1 : this.#attempts.findIndex(isSuspended);
    if (failing >= 0) {
      this.#attempts.splice(failing, 1)[0]!.then(false);
      return true;
    }
    const canEnd = (one: Attempt): boolean =>
      !isSuspended(one) && !this.#stalled.has(`${one.from.name} ${one.to}`);
    const ready = this.#attempts.findIndex((one) => !one.hangs && canEnd(one));
    const at = ready < 0 && waiting.length === 0 ? this.#attempts.findIndex(canEnd) : ready;
    if (at >= 0 && (waiting.length === 0 || this.random.between(0, 2) === 0)) {
      const attempt = this.#attempts.splice(at, 1)[0]!;
      const { from, to, creation, then } = attempt;
      if (creation !== from.creation) return true;
      if (!this.isConnected(from.name, to) && this.connect(from.name, to, attempt)) return true;
      then(this.isConnected(from.name, to));
      return true;
    }
    if (waiting.length > 0) {
      const [pair, queue] = waiting[this.random.between(0, waiting.length - 1)]!;
      const [from, to] = pair.split(' ') as [string, string];
      this.#arrive(from, this.members.get(to)!, queue.shift()!);
      return true;
    }
    if (behind !== undefined) {
      behind.inbox.shift()!();
      return true;
    }
    let next: { readonly member: Member; readonly timer: number; readonly atMs: number } | undefined;
    for (const member of this.members.values())
      for (const one of member.timers)
        if (!member.suspended && (next === undefined || one.atMs < next.atMs)) next = { member, ...one };
    if (next === undefined) return false;
    this.nowMs = next.atMs;
    const { member, timer } = next;
    member.timers = member.timers.filter((one) => one.timer !== timer);
    this.notify(member, { type: 'timeout', timer });
    return true;
  }

  settle(most = 100_000): void {
    for (let i = 0; i < most; i++) if (!this.step()) return;
    throw new Error(`still busy after ${most} steps\n${this.delivered.slice(-40).join('\n')}`);
  }

  run(steps: number): void {
    for (let i = 0; i < steps && this.step(); i++);
  }

  // ---- events and actions

  notify(member: Member, event: GlobalEvent): void {
    if (member.isBehind) member.inbox.push(() => this.#handle(member, event));
    else this.#handle(member, event);
  }

  #handle(member: Member, event: GlobalEvent): void {
    this.#perform(member, member.machine.step(event));
  }

  #send(from: string, to: string, packet: Packet): void {
    this.#connections.get(`${from} ${to}`)?.push(packet);
  }

  #arrive(from: string, member: Member, packet: Packet): void {
    switch (packet.kind) {
      case 'message':
        this.delivered.push(`${from} -> ${member.name} ${inspectTerm(packet.message)}`);
        this.#handle(member, { type: 'message', message: packet.message });
        return;
      case 'call': {
        this.delivered.push(`${from} -> ${member.name} call ${inspectTerm(packet.request)}`);
        const { reply, actions } = member.machine.serve(packet.request, packet.from);
        this.#send(member.name, from, {
          kind: 'reply',
          id: packet.id,
          reply: reply === MALFORMED ? undefined : reply,
        });
        this.#perform(member, actions);
        return;
      }
      case 'reply':
        member.calls.get(packet.id)?.replies.push([from, packet.reply]);
        this.#answered(member, packet.id, from);
        return;
      case 'down':
        this.#handle(member, { type: 'down', pid: packet.pid });
        return;
      case 'kill':
        this.kill(packet.pid);
    }
  }

  #answered(member: Member, id: number, node: string): void {
    const call = member.calls.get(id);
    if (call === undefined || !call.left.delete(node) || call.left.size > 0) return;
    member.calls.delete(id);
    this.notify(member, { type: 'replies', id, replies: call.replies });
  }

  #perform(member: Member, actions: readonly Action[]): void {
    for (const action of actions) this.#performOne(member, action);
  }

  #performOne(member: Member, action: Action): void {
    const { name } = member;
    switch (action.type) {
      case 'cast':
      case 'send':
        this.#send(name, action.node, { kind: 'message', message: action.message });
        return;
      case 'send_pid':
        this.#send(name, action.to.node, { kind: 'message', message: action.message });
        return;
      case 'call': {
        const { id, from, nodes, request } = action;
        member.calls.set(id, { replies: [], left: new Set(nodes) });
        const unanswered: string[] = [];
        for (const node of nodes)
          if (this.isConnected(name, node)) this.#send(name, node, { kind: 'call', id, from, request });
          else unanswered.push(node);
        for (const node of unanswered) this.#answered(member, id, node);
        return;
      }
      case 'end_holder':
        this.kill(action.pid);
        return;
      case 'start_timer':
        member.timers.push({ timer: action.timer, atMs: this.nowMs + action.delayMs });
        return;
      case 'stop_timer':
        member.timers = member.timers.filter(({ timer }) => timer !== action.timer);
        return;
      case 'monitor':
        member.monitors.add(action.pid);
        if (action.pid.node === name) this.#watch(member, action.pid);
        else this.#reach(member, action.pid.node, () => this.#watch(member, action.pid));
        return;
      case 'demonitor':
        member.monitors.delete(action.pid);
        return;
      case 'connect':
        this.#reach(member, action.node, (isConnected) => {
          if (!isConnected) this.notify(member, { type: 'unreachable', node: action.node, why: 'no answer' });
        });
        return;
      case 'disconnect':
        this.disconnect(name, action.node);
        return;
      // This world has no witnesses to ask.
      case 'inquire':
      case 'expelled':
        return;
      case 'resolve': {
        const answers = action.clashes.map(({ ours, theirs, ourResolver }) => {
          if (ourResolver === NOTIFY_ALL) return atom('none');
          if (ourResolver === SILENT) return NO_ANSWER;
          const [kept, lost] = ours.node < theirs.node ? [ours, theirs] : [theirs, ours];
          if (lost.node === name) this.kill(lost);
          else this.#send(name, lost.node, { kind: 'kill', pid: lost });
          return kept;
        });
        this.notify(member, { type: 'clashes_resolved', node: action.node, tag: action.tag, answers });
        return;
      }
      case 'settle':
        member.outcomes.set(action.request, action.outcome);
        return;
      case 'registered':
      case 'unregistered':
        member.events.push(`${action.type} ${inspectTerm(action.name)} ${action.pid}`);
        return;
      case 'conflict':
        member.conflicts.push({ name: action.name, pids: action.pids, winner: action.winner });
        return;
      case 'count':
        member.counters[action.counter] = (member.counters[action.counter] ?? 0) + 1;
        return;
      case 'info':
      case 'warn':
        member.warnings.push(action.text);
        return;
      default:
        action satisfies never;
    }
  }

  /** A new monitor reports at once if the process has ended or its node is not connected. */
  #watch(member: Member, pid: Pid): void {
    const isOwn = pid.node === member.name;
    if (!this.#isGone(pid) && (isOwn || this.isConnected(member.name, pid.node))) return;
    if (!isOwn && this.isConnected(member.name, pid.node))
      this.#send(pid.node, member.name, { kind: 'down', pid });
    else if (member.monitors.delete(pid)) this.notify(member, { type: 'down', pid });
  }

  #isGone(pid: Pid): boolean {
    return this.#dead.has(pid) || pid.creation !== this.members.get(pid.node)?.creation;
  }

  // ---- checks

  /** Groups of nodes that are connected to each other, directly or through others. */
  components(): string[][] {
    const left = new Set(this.members.keys());
    const components: string[][] = [];
    for (const first of left) {
      const component = [first];
      left.delete(first);
      for (const one of component)
        for (const other of left)
          if (this.isConnected(one, other)) {
            left.delete(other);
            component.push(other);
          }
      components.push(component);
    }
    return components;
  }

  /** Checks a cluster in which nothing is left to do. Returns the first problem, or undefined. */
  wrong(): string | undefined {
    for (const component of this.components()) {
      const [first, ...others] = component.map((name) => this.members.get(name)!);
      const names = first!.holders().join('; ');
      for (const other of others)
        if (other.holders().join('; ') !== names)
          return `${first!.name} has ${names}, ${other.name} has ${other.holders().join('; ')}`;
      for (const { name, pid } of first!.table.all()) {
        if (this.#isGone(pid)) return `${inspectTerm(name)} belongs to ${pid}, which has ended`;
        if (!component.includes(pid.node))
          return `${inspectTerm(name)} belongs to ${pid}, whose node is not connected`;
      }
      for (const name of component) {
        const { machine } = this.members.get(name)!;
        const others = component.filter((other) => other !== name && this.isConnected(name, other)).sort();
        if (machine.known.sort().join() !== others.join())
          return `${name} knows ${machine.known}, is connected to ${others}`;
        if (!machine.isQuiet) return `${name} is busy`;
        if (machine.unsynced.length > 0) return `${name} is not in sync with ${machine.unsynced}`;
      }
    }
    return undefined;
  }
}
