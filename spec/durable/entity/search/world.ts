/**
 * A small world for `search.ts`: three hosts and one key. Each host runs the real `Driver` with all its machines. The network, the
 * storage, the arbiter (`database.ts`) and the process (`process.ts`) are short models of the rest, without clocks or randomness.
 */
import {
  type Action,
  Driver,
  NOT_TAKEN,
  type Taken,
  type Transfer,
} from '../../../../src/durable/entity/host/driver.ts';
import type { KeyAction, KeyEvent, Sending } from '../../../../src/durable/entity/key/key-machine.ts';
import { Keys, type Moment } from '../../../../src/durable/entity/key/keys.ts';
import { survivor } from '../../../../src/durable/entity/key/survivor.ts';
import { Arbitration, type ArbitrationEvent } from '../../../../src/durable/entity/placement/arbitration.ts';
import {
  ANSWER_MS,
  BEAT_MS,
  type Beat,
  LEASE_MS,
} from '../../../../src/durable/entity/placement/failure-detector.ts';
import { Holdings } from '../../../../src/durable/entity/placement/holdings.ts';
import type {
  Around,
  Group,
  HostEvent,
  MissingHost,
} from '../../../../src/durable/entity/placement/host-events.ts';
import { HostMachine } from '../../../../src/durable/entity/placement/host-machine.ts';
import type { PeerState } from '../../../../src/durable/entity/placement/peer-states.ts';
import type { Reply, Report } from '../../../../src/durable/entity/placement/reports.ts';
import type { Envelope } from '../../../../src/durable/storage/formats/envelope.ts';
import { Database } from './database.ts';
import { type Call, newRun, RULES, type Run, type Stored, work } from './process.ts';

export const NAMES = ['a', 'b', 'c'] as const;
type Name = (typeof NAMES)[number];
const ENTITY = 'entity';
const KEY = 'key';
/** Far from 0, so that `search.ts` can tell times from other numbers. */
const START_MS = 1_000_000_000;
/** A host that has found no other one by then starts alone. */
const FOUND_MS = 2_000;

/** A move that waits for the answer of the other host. */
interface Offer {
  readonly group: Group;
  readonly keys: readonly string[];
}

type Message =
  | { readonly type: 'beat'; readonly beat: Beat }
  | { readonly type: 'declare'; readonly state: PeerState }
  | { readonly type: 'report now' | 'left' | 'is late' | 'confirmed' }
  | { readonly type: 'report'; readonly report: Report; readonly hops: number; readonly id: number }
  | { readonly type: 'reply'; readonly reply: Reply | undefined; readonly id: number }
  | { readonly type: 'take'; readonly offer: Offer; readonly transfer: Transfer }
  | { readonly type: 'taken'; readonly offer: Offer; readonly taken: Taken }
  | { readonly type: 'state'; readonly state: Envelope | undefined }
  | { readonly type: 'will send'; readonly answer: Sending }
  | { readonly type: 'call'; readonly call: Call }
  | { readonly type: 'moved'; readonly call: Call; readonly to: Name | undefined }
  | { readonly type: 'answer'; readonly call: Call };

interface Packet {
  readonly atMs: number;
  readonly from: Name;
  readonly to: Name;
  readonly message: Message;
}

interface Host {
  readonly name: Name;
  readonly creation: number;
  readonly holdings: Holdings;
  readonly machine: HostMachine;
  readonly keys: Keys<Run>;
  readonly driver: Driver;
  readonly arbitration: Arbitration | undefined;
  readonly connected: Name[];
  readonly startedMs: number;
  tickMs: number;
  settleMs: number;
  isPaused: boolean;
  /** The state that it sends each second, until the new owner confirms it. */
  sent?: { readonly to: string; readonly state: Envelope | undefined } | undefined;
  owner: Name | undefined;
  waiting: Call[];
  /** Questions to other hosts that are not answered yet. */
  asked: { readonly to: string; readonly untilMs: number; readonly about: number | Offer }[];
  /** Where the answers to other hosts' reports go, by the numbers that this host has given them. */
  readonly passed: Map<number, { readonly to: Name; readonly id: number }>;
  reports: number;
}

const port = (): number => 1;
const machineOf = ({ keys }: Host) => keys.machines.get(KEY);
const runOf = (host: Host): Run | undefined => machineOf(host)?.process;

export class World {
  nowMs = START_MS;
  readonly latencyMs: number;
  readonly hasStorage: boolean;
  hosts: Host[] = [];
  packets: Packet[] = [];
  /** The host that is cut off from the others. */
  cut: Name | undefined;
  /** `deafen`: what it sends still arrives. `reject`: a firewall refuses connections, as if the other side had ended. */
  cutHow = 'cut';
  /** After the step `stall`, these connections deliver nothing even when the cut is over, as while TCP backs off. */
  readonly stalled = new Set<string>();
  readonly database: Database | undefined;
  /** Until then, these two hosts may both run the key, because a cut or a pause has kept them apart. */
  readonly excusedMs = new Map<string, number>();
  readonly storage: Stored = { state: undefined, token: 0 };
  calls = 0;
  starts = 0;
  /** The numbers of answered calls that must never be lost. */
  kept: number[] = [];
  readonly answered: number[] = [];
  problem: string | undefined;

  constructor(latencyMs: number, hasStorage: boolean, hasArbiter = false) {
    this.database = hasArbiter ? new Database() : undefined;
    this.latencyMs = latencyMs;
    this.hasStorage = hasStorage;
  }

  // ---- What can happen ----

  /** The names of all steps that are possible now. `do` takes one of them. */
  steps(): string[] {
    const steps = ['wait 1500', 'wait 12000'];
    for (const name of NAMES) {
      const host = this.host(name);
      if (host === undefined) steps.push(`start ${name}`);
      else if (host.isPaused) steps.push(`resume ${name}`);
      else steps.push(`call ${name}`, `pause ${name}`, `kill ${name}`, `drain ${name}`);
      if (this.cut === undefined) steps.push(`cut ${name}`);
    }
    if (this.cut !== undefined) steps.push('heal');
    else if (this.database)
      steps.push(...this.hosts.flatMap(({ name }) => [`deafen ${name}`, `reject ${name}`]));
    if (this.database?.lostBy !== undefined) steps.push('regain');
    else if (this.database) steps.push('lose all', ...this.hosts.map(({ name }) => `lose ${name}`));
    // These faults matter only in the middle of a move, which a long method prolongs.
    if (this.hosts.some((host) => runOf(host)?.isBlocked))
      for (const host of this.hosts.filter(({ isPaused }) => !isPaused)) {
        steps.push(`reset ${host.name}`);
        if (runOf(host) !== undefined) steps.push(`crash ${host.name}`);
        if (runOf(host)?.isBlocked) steps.push(`unblock ${host.name}`);
      }
    return steps;
  }

  do(step: string): void {
    const [what, whom] = step.split(' ') as [string, Name];
    const host = this.host(whom);
    if (what === 'wait') this.advance(Number(whom));
    else if (what === 'start') this.start(whom);
    else if (['cut', 'deafen', 'reject', 'stall'].includes(what)) this.separate(whom, what);
    else if (what === 'lose' || what === 'regain') this.database!.lostBy = whom;
    else if (what === 'heal') this.heal();
    else if (what === 'call') this.call(host!);
    else if (what === 'kill') this.kill(host!);
    else if (what === 'drain') this.drain(host!);
    else if (what === 'leave') this.step(host!, { type: 'leave' });
    else if (what === 'block' || what === 'unblock') runOf(host!)!.isBlocked = what === 'block';
    else if (what === 'crash') this.crash(host!);
    else if (what === 'reset') this.reset(host!);
    else if (what === 'pause') {
      host!.isPaused = true;
      this.excuse(whom, Number.POSITIVE_INFINITY);
    } else if (what === 'resume') {
      host!.isPaused = false;
      if (this.cut !== whom) this.excuse(whom, this.nowMs + LEASE_MS);
    } else throw new Error(`unknown step: ${step}`);
    if (what !== 'wait') this.advance(3 * this.latencyMs);
  }

  private start(name: Name): void {
    this.starts += 1;
    const holdings = new Holdings({ shards: 1, version: 1, members: undefined }, this.database !== undefined);
    const arbitration = this.database && new Arbitration(`${name}${this.starts}`, this.nowMs);
    arbitration?.entities.set(ENTITY, holdings);
    const options = { node: name, creation: this.starts, weight: 1, nowMs: this.nowMs, port };
    const machine = new HostMachine({ ...options, entities: new Map([[ENTITY, holdings]]) });
    const keys = new Keys<Run>(ENTITY, holdings, {
      storage: this.hasStorage ? 'shared' : 'none',
      merges: false,
    });
    this.hosts.push({
      name,
      creation: this.starts,
      holdings,
      machine,
      keys,
      driver: new Driver(machine, new Map([[ENTITY, keys]]), arbitration && [arbitration]),
      arbitration,
      connected: [],
      startedMs: this.nowMs,
      tickMs: Number.POSITIVE_INFINITY,
      settleMs: Number.POSITIVE_INFINITY,
      isPaused: false,
      owner: undefined,
      waiting: [],
      asked: [],
      passed: new Map(),
      reports: 0,
    });
    if (this.cut === name) this.excuse(name, Number.POSITIVE_INFINITY);
    if (arbitration !== undefined) this.arbitrate(this.host(name)!, { type: 'timer' });
  }

  private separate(name: Name, how: string): void {
    this.cut = name;
    this.cutHow = how;
    if (how === 'stall')
      for (const other of this.host(name)!.connected) this.stalled.add([name, other].sort().join());
    if (how === 'reject')
      for (const [one, other] of this.hosts.flatMap((one) =>
        this.hosts.map((other) => [one, other] as const),
      ))
        if (!this.canReach(one.name, other.name)) this.disconnect(one, other.name);
    if (this.host(name) !== undefined) this.excuse(name, Number.POSITIVE_INFINITY);
  }

  private heal(): void {
    const name = this.cut!;
    this.cut = undefined;
    this.cutHow = 'cut';
    if (this.host(name)?.isPaused === false) this.excuse(name, this.nowMs + LEASE_MS);
  }

  /** Without a storage, a host that was a member of the cluster can lose states now. */
  private excuse(name: Name, untilMs: number): void {
    if (this.database !== undefined) return;
    for (const other of NAMES) {
      const isApart = !this.canReach(name, other) || this.host(other)?.isPaused === true;
      if (other !== name)
        this.excusedMs.set([name, other].sort().join(), isApart ? Number.POSITIVE_INFINITY : untilMs);
    }
    if (!this.hasStorage && (this.host(name)?.connected.length ?? 0) > 0) this.kept = [];
  }

  private kill(host: Host): void {
    this.hosts = this.hosts.filter((one) => one !== host);
    const isMoving = this.packets.some(({ from, message }) => from === host.name && message.type === 'state');
    if (!this.hasStorage && (machineOf(host) !== undefined || isMoving)) this.kept = [];
    for (const other of this.hosts) this.disconnect(other, host.name);
  }

  private crash(host: Host): void {
    if (!this.hasStorage && runOf(host)!.state !== undefined) this.kept = [];
    this.stepKey(host, { type: 'crashed' });
  }

  /** The host loses its connections, and makes new ones within a second. */
  private reset(host: Host): void {
    for (const other of this.hosts) {
      this.disconnect(host, other.name);
      this.disconnect(other, host.name);
    }
  }

  private drain(host: Host): void {
    if (runOf(host)?.isBlocked) this.do(`unblock ${host.name}`);
    const hadOthers = host.connected.length > 0;
    this.step(host, { type: 'leave' });
    for (let i = 0; i < 40 && (host.holdings.owned.size > 0 || machineOf(host) !== undefined); i += 1)
      this.advance(500);
    // The last host takes its states with it.
    if (!this.hasStorage && !hadOthers) this.kept = [];
    for (const to of host.connected) this.send(host, to, { type: 'left' });
    this.advance(2 * this.latencyMs);
    if (this.database?.lostBy === undefined) this.database?.table.delete(host.arbitration!.run);
    if (this.hosts.includes(host)) this.kill(host);
  }

  private call(host: Host): void {
    this.calls += 1;
    this.route(host, { number: this.calls, from: host.name });
  }

  // ---- Time and network ----

  private host(name: Name): Host | undefined {
    return this.hosts.find((host) => host.name === name);
  }

  private canReach(one: Name, other: Name): boolean {
    return this.cut !== one && this.cut !== other;
  }

  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.problem === undefined) {
      const awake = this.hosts.filter((host) => !host.isPaused);
      for (const host of awake) this.work(host);
      let atMs = endMs;
      for (const { tickMs, settleMs, arbitration } of awake)
        atMs = Math.min(atMs, tickMs, settleMs, arbitration?.wakeMs ?? atMs);
      const isPaused = (name: string) => this.host(name as Name)?.isPaused === true;
      const packet = this.packets.find(
        ({ from, to }) =>
          (this.canReach(from, to) || (this.cutHow === 'deafen' && from === this.cut)) &&
          !this.isStalled(from, to) &&
          !isPaused(to),
      );
      const request = this.database?.next(isPaused);
      if (request !== undefined && request.atMs <= Math.min(atMs, packet?.atMs ?? atMs)) {
        this.nowMs = Math.max(this.nowMs, request.atMs);
        const host = this.host(request.node as Name);
        if (this.database!.advance(request, ENTITY) && host?.creation === request.creation)
          this.arbitrate(host, { type: 'answered', answer: request.answer! });
      } else if (packet !== undefined && packet.atMs <= atMs) {
        this.packets.splice(this.packets.indexOf(packet), 1);
        this.nowMs = Math.max(this.nowMs, packet.atMs);
        const to = this.host(packet.to);
        if (to?.connected.includes(packet.from) === true) this.receive(to, packet.from, packet.message);
      } else {
        this.nowMs = Math.max(this.nowMs, atMs);
        for (const host of awake) this.checkTime(host);
        if (atMs >= endMs) return;
      }
      this.check();
    }
  }

  private checkTime(host: Host): void {
    if (this.nowMs >= (host.arbitration?.wakeMs ?? Number.NaN)) this.arbitrate(host, { type: 'timer' });
    if (!host.machine.isOpen) this.find(host);
    if (this.nowMs >= host.settleMs) {
      host.settleMs = Number.POSITIVE_INFINITY;
      this.step(host, { type: 'report all' });
    }
    if (this.nowMs < host.tickMs) return;
    host.tickMs = this.nowMs + (host.machine.isOpen ? BEAT_MS : this.latencyMs);
    this.connect(host);
    if (!host.machine.isOpen) return;
    for (const question of host.asked) if (this.nowMs >= question.untilMs) this.fail(host, question);
    this.step(host, { type: 'tick' });
    for (const from of host.keys.late(this.nowMs).keys()) {
      this.stepKey(host, { type: 'answered', from, answer: 'no answer' });
      this.send(host, from, { type: 'is late' });
    }
    if (host.sent !== undefined) this.send(host, host.sent.to, { type: 'state', state: host.sent.state });
    this.step(host, { type: 'report' });
    this.retry(host);
  }

  /** Discovery: a new host sends a datagram, and gets answers after twice the latency. */
  private find(host: Host): void {
    if (host.tickMs === Number.POSITIVE_INFINITY) host.tickMs = this.nowMs;
    const ageMs = this.nowMs - host.startedMs;
    const hasFound = ageMs >= 2 * this.latencyMs && this.missing(host).length + host.connected.length > 0;
    const isOver = hasFound || ageMs >= FOUND_MS;
    this.step(host, { type: isOver ? 'open' : 'awake' });
    if (isOver) host.tickMs = this.nowMs;
  }

  /** To connect takes three times the latency. */
  private connect(host: Host): void {
    for (const other of this.hosts) {
      const youngestMs = Math.max(host.startedMs, other.startedMs);
      if (other === host || host.connected.includes(other.name) || other.isPaused) continue;
      if (!this.canReach(host.name, other.name) || this.nowMs - youngestMs < 3 * this.latencyMs) continue;
      for (const [one, two] of [
        [host, other],
        [other, host],
      ] as const) {
        one.connected.push(two.name);
        this.step(one, { type: 'nodeup', node: two.name, creation: two.creation, state: two.machine.role });
      }
    }
  }

  private isStalled(one: string, other: string): boolean {
    return this.stalled.has([one, other].sort().join());
  }

  private close(host: Host, node: Name): void {
    const other = this.host(node);
    this.disconnect(host, node);
    if (other !== undefined) this.disconnect(other, host.name);
  }

  private disconnect(host: Host, node: Name): void {
    const at = host.connected.indexOf(node);
    if (at < 0) return;
    host.connected.splice(at, 1);
    this.stalled.delete([host.name, node].sort().join());
    this.packets = this.packets.filter(
      ({ from, to }) => !(from === node && to === host.name) && !(from === host.name && to === node),
    );
    this.step(host, { type: 'nodedown', node });
    for (const question of host.asked) if (question.to === node) this.fail(host, question);
  }

  private ask(host: Host, to: string, about: number | Offer): void {
    host.asked.push({ to, untilMs: this.nowMs + ANSWER_MS, about });
  }

  /** Returns false if the answer comes too late. */
  private isAsked(host: Host, about: number | Offer): boolean {
    const { length } = host.asked;
    host.asked = host.asked.filter((question) => question.about !== about);
    return host.asked.length < length;
  }

  private fail(host: Host, { about }: Host['asked'][number]): void {
    if (!this.isAsked(host, about)) return;
    if (typeof about === 'number') this.step(host, { type: 'replied', reply: undefined });
    else this.moved(host, about, NOT_TAKEN);
  }

  private missing(host: Host): MissingHost[] {
    return this.hosts.flatMap(({ name }) =>
      name === host.name || host.connected.includes(name) || !this.canReach(host.name, name)
        ? []
        : [{ name, isAlive: true, isConnecting: true }],
    );
  }

  private send(from: Host, to: string, message: Message): void {
    const packet = { atMs: this.nowMs + this.latencyMs, from: from.name, to: to as Name, message };
    this.packets.push(packet);
  }

  private around(host: Host): Around & Moment {
    return {
      isStopping: false,
      nowMs: this.nowMs,
      wallMs: this.nowMs,
      peers: () => [...host.connected],
      hasDiscovery: true,
      missing: () => this.missing(host),
      table: () => '',
    };
  }

  // ---- The actions of a host ----

  private step(host: Host, event: HostEvent): readonly Action[] {
    const actions = host.driver.step(event, this.around(host));
    for (const action of actions) this.perform(host, action);
    return actions;
  }

  private arbitrate(host: Host, event: ArbitrationEvent): void {
    for (const action of host.driver.arbitrate(host.arbitration!, event, this.around(host)))
      this.perform(host, action);
  }

  private stepKey(host: Host, event: KeyEvent): void {
    for (const action of host.keys.step(KEY, event, this.around(host))) this.perform(host, action);
  }

  private perform(host: Host, action: Action): void {
    switch (action.type) {
      case 'key':
        this.performForKey(host, action.action);
        break;
      case 'beat':
        for (const to of action.to) this.send(host, to, { type: 'beat', beat: action.beat });
        break;
      case 'report now':
        for (const to of action.to) this.send(host, to, { type: 'report now' });
        break;
      case 'declare':
        for (const to of action.to) this.send(host, to, { type: 'declare', state: action.state });
        break;
      case 'probe': {
        const { node, creation } = action;
        const other = this.host(node as Name);
        const hasEnded = this.canReach(host.name, node as Name)
          ? other?.creation !== creation
          : this.cutHow === 'reject';
        this.step(host, { type: 'probed', node, creation, hasEnded });
        break;
      }
      case 'renew connection':
        // The next tick connects again. A connection that is not stalled delivers what was sent meanwhile.
        if (this.isStalled(host.name, action.node) && this.canReach(host.name, action.node as Name))
          this.close(host, action.node as Name);
        break;
      case 'close connection':
        this.close(host, action.node as Name);
        break;
      case 'send report': {
        const { to, report, hops, id } = action;
        // A negative number means our own report.
        if (id === undefined) this.ask(host, to, -report.number);
        this.send(host, to, { type: 'report', report, hops, id: id ?? -report.number });
        break;
      }
      case 'answer': {
        const back = host.passed.get(action.id)!;
        host.passed.delete(action.id);
        this.send(host, back.to, { type: 'reply', reply: action.reply, id: back.id });
        break;
      }
      case 'settle':
        host.settleMs = this.nowMs + action.afterMs;
        break;
      case 'order moves': {
        const actions = this.step(host, { type: 'move', orders: action.orders });
        if (actions.length === 0) this.step(host, { type: 'moves over', hasMoved: true });
        break;
      }
      case 'give': {
        const { group } = action;
        const heardMs = host.machine.detector.lastBeat(group.to)?.sentMs ?? 0;
        const offer = { group, keys: host.keys.live() };
        const waiting = host.keys.waitingFor(group.to, offer.keys);
        const transfer = { ...group, from: host.name, keys: offer.keys, waiting, heardMs };
        this.ask(host, group.to, offer);
        this.send(host, group.to, { type: 'take', offer, transfer });
        break;
      }
      case 'table': {
        const { hosts, owners } = action.table.entities[ENTITY]!;
        host.owner = hosts[owners[0]!] as Name | undefined;
        break;
      }
      case 'drop owner':
        if (host.owner === action.node) host.owner = undefined;
        break;
      case 'retry messages':
      case 'got':
        this.retry(host);
        break;
      case 'renew':
        this.database!.send(host.name, host.creation, action.renewal, this.nowMs);
        break;
      case 'wake':
      case 'claimed':
      case 'run ends':
      case 'evicted':
      case 'taken':
      case 'states lost':
      case 'lease':
      case 'check states':
      case 'check end':
      case 'stop processes':
      case 'too few':
      case 'coordinator':
        break;
      default:
        action satisfies never;
    }
  }

  private receive(host: Host, from: Name, message: Message): void {
    switch (message.type) {
      case 'beat':
        this.step(host, { type: 'beat', beat: message.beat });
        break;
      case 'report now':
        this.step(host, { type: 'report' });
        break;
      case 'declare':
        this.step(host, { type: 'declared', node: from, state: message.state, port: port() });
        break;
      case 'report': {
        host.reports += 1;
        host.passed.set(host.reports, { to: from, id: message.id });
        const { report, hops } = message;
        this.step(host, { type: 'reported', report, hops, id: host.reports });
        break;
      }
      case 'reply':
        if (message.id < 0) {
          if (this.isAsked(host, message.id)) this.step(host, { type: 'replied', reply: message.reply });
        } else if (host.passed.has(message.id)) {
          const back = host.passed.get(message.id)!;
          host.passed.delete(message.id);
          this.send(host, back.to, { ...message, id: back.id });
        }
        break;
      case 'take':
        this.take(host, from, message);
        break;
      case 'taken':
        if (this.isAsked(host, message.offer)) this.moved(host, message.offer, message.taken);
        break;
      case 'state':
        this.stepKey(host, { type: 'arrived', from, state: message.state });
        this.send(host, from, { type: 'confirmed' });
        break;
      case 'confirmed':
        host.sent = undefined;
        this.stepKey(host, { type: 'sent', to: from });
        break;
      case 'is late':
        this.send(host, from, { type: 'will send', answer: machineOf(host)?.sends(from) ?? 'none' });
        break;
      case 'will send':
        this.stepKey(host, { type: 'answered', from, answer: message.answer });
        break;
      case 'left':
        this.step(host, { type: 'left', node: from });
        break;
      case 'call':
        this.route(host, message.call);
        break;
      case 'moved':
        host.owner = message.to;
        host.waiting.push(message.call);
        break;
      case 'answer':
        this.answer(message.call);
        break;
      default:
        message satisfies never;
    }
  }

  private take(host: Host, from: Name, { offer, transfer }: Extract<Message, { type: 'take' }>): void {
    const { taken, actions } = host.driver.take(transfer, this.around(host));
    for (const action of actions) this.perform(host, action);
    this.send(host, from, { type: 'taken', offer, taken });
    if (taken.shards.length > 0) host.owner = host.name;
  }

  private moved(host: Host, { group, keys }: Offer, taken: Taken): void {
    const { actions } = host.driver.gave(group, keys, taken, this.around(host));
    if (taken.shards.length > 0) host.owner = group.to as Name;
    for (const action of actions) this.perform(host, action);
    this.step(host, { type: 'moves over', hasMoved: true });
  }

  // ---- The key ----

  private performForKey(host: Host, action: KeyAction): void {
    if (action.type === 'start') machineOf(host)!.process = newRun();
    else if (action.type === 'open') runOf(host)!.states = action.states;
    else if (action.type === 'check' || action.type === 'resume')
      runOf(host)!.mustCheck = this.database === undefined;
    else if (action.type === 'send') {
      host.sent = { to: action.to, state: survivor(action.states, RULES) };
      this.send(host, action.to, { type: 'state', state: host.sent.state });
    }
  }

  private work(host: Host): void {
    if (runOf(host) === undefined) return;
    const around = {
      storage: this.hasStorage ? this.storage : undefined,
      hasLease: this.nowMs < host.holdings.leaseMs,
      step: (event: KeyEvent) => this.stepKey(host, event),
      answer: (call: Call) =>
        call.from === host.name ? this.answer(call) : this.send(host, call.from, { type: 'answer', call }),
      redeliver: (call: Call) => this.route(host, call),
    };
    while (runOf(host) !== undefined && work(machineOf(host)!, around));
  }

  private route(host: Host, call: Call): void {
    const { holdings, owner } = host;
    if (runOf(host) === undefined && holdings.owned.size > 0) this.stepKey(host, { type: 'needed' });
    const run = runOf(host);
    if (run !== undefined) run.mailbox.push(call);
    else if (call.from !== host.name)
      this.send(host, call.from, { type: 'moved', call, to: owner === host.name ? undefined : owner });
    else if (owner === undefined || owner === host.name || host.machine.contacts.isCutOff(owner, this.nowMs))
      host.waiting.push(call);
    else this.send(host, owner, { type: 'call', call });
  }

  private answer({ number }: Call): void {
    this.answered.push(number);
    // Without a storage, a split can cost what was answered during it.
    if (this.hasStorage || [...this.excusedMs.values()].every((ms) => ms < this.nowMs))
      this.kept.push(number);
  }

  private retry(host: Host): void {
    const { waiting } = host;
    host.waiting = [];
    for (const call of waiting) this.route(host, call);
  }

  // ---- Promises ----

  private check(): void {
    const running = this.hosts.filter(
      (host) => machineOf(host)?.phase === 'running' && !host.isPaused && this.nowMs < host.holdings.leaseMs,
    );
    for (const { name, holdings } of running)
      if (holdings.owned.size + holdings.giving.size === 0)
        this.problem ??= `the key runs on ${name}, which has given it away`;
    for (const host of this.database === undefined ? [] : running)
      if (runOf(host)!.state?.length !== (this.storage.state?.length ?? 0))
        this.problem ??= `a read on ${host.name} is stale`;
    for (const one of running)
      for (const other of running)
        if (one.name < other.name && (this.excusedMs.get(`${one.name},${other.name}`) ?? 0) < this.nowMs)
          this.problem ??= `the key runs on ${one.name} and ${other.name}`;
  }

  /** While a host is alone, it cannot know what the others have saved. */
  private findOldStates(): void {
    if (!this.hasStorage || this.hosts.length < 2) return;
    for (const host of this.hosts)
      if (this.kept.some((number) => runOf(host)?.state?.includes(number) === false))
        this.problem ??= `a read on ${host.name} gives an old state`;
  }

  /** With an arbiter, two hosts that reach it and each other must answer while the third has its faults. */
  private findStalls(): void {
    const lostBy = this.database?.lostBy;
    const healthy = this.hosts.filter(
      ({ name, isPaused }) => !isPaused && name !== this.cut && name !== lostBy,
    );
    const isBusy = this.hosts.some((host) => runOf(host)?.isBlocked || host.machine.isLeaving);
    if (this.database === undefined || lostBy === 'all' || healthy.length < 2 || isBusy) return;
    this.advance(30_000);
    const { length } = this.answered;
    this.call(healthy[0]!);
    this.advance(8_000);
    if (this.answered.length === length)
      this.problem ??= `a call from ${healthy[0]!.name} waits for the end of a fault`;
  }

  /** All faults end. Then a call from each host must be answered, and no state may be lost. */
  finish(): void {
    this.findStalls();
    if (this.cut !== undefined) this.do('heal');
    if (this.database?.lostBy !== undefined) this.do('regain');
    for (const { name, isPaused } of this.hosts) if (isPaused) this.do(`resume ${name}`);
    for (const host of this.hosts) if (runOf(host)?.isBlocked) this.do(`unblock ${host.name}`);
    for (const host of this.hosts.filter(({ machine }) => machine.isLeaving)) {
      // Lost connections are made again.
      this.advance(3_000);
      this.drain(host);
    }
    if (this.hosts.length === 0) return;
    this.advance(30_000);
    this.findOldStates();
    for (const host of this.hosts) {
      const { length } = this.answered;
      // After a split, the first call to an old process fails, if another process has saved a newer state.
      for (let tries = 0; tries < 2 && this.answered.length === length; tries += 1) {
        this.call(host);
        this.advance(8_000);
      }
      if (this.answered.length === length) this.problem ??= `a call from ${host.name} is not answered`;
    }
    const [run] = this.hosts.flatMap((host) => runOf(host) ?? []);
    const lost = this.kept.filter((number) => run?.state?.includes(number) !== true);
    if (lost.length > 0) this.problem ??= `the answered calls ${lost.join()} are lost`;
  }
}
