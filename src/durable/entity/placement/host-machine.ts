/**
 * Decides what one host does, so that each key has one process in the cluster. `../index.ts` tells the whole
 * protocol, and `../host/driver.ts` is the only caller.
 *
 * The machine works in rounds, one at a time. `report` begins a round, and `serve` takes the report towards
 * the coordinator. `replied` ends the round: it applies the reply to the holdings of the entities, and orders
 * moves. Call `report` whenever something has changed. During a round, it only asks for another.
 *
 * On the coordinator, a whole round runs inside `report`, so these three call each other. Set `reporting`
 * before you call one of them, and rely on nothing afterwards that you have read before.
 *
 * It does no I/O and reads no clock: `step` takes an event and returns actions. Keep all of its state in
 * plain fields, so that a test can copy it, and try every order of events
 * (`spec/durable/entity/search.deep.spec.ts`).
 */
import { strict as assert } from 'node:assert';
import { Contacts } from './contacts.ts';
import { Coordinator, SETTLE_MS } from './coordinator.ts';
import { BEAT_MS, type Beat, FailureDetector, isStale, LEASE_MS, type View } from './failure-detector.ts';
import { Hold } from './hold.ts';
import { type Holdings, isBarred } from './holdings.ts';
import type { Around, Group, HostAction, HostEvent } from './host-events.ts';
import { beginMoves, endMove } from './moves.ts';
import type { Reply, Report } from './reports.ts';
import { Voter } from './voter.ts';

/** Two parts of a cluster that meet have agreed on all shards after this time. */
const MEETING_MS = LEASE_MS;
/** Each host has reported again within this time. */
const REPORTED_MS = 2 * BEAT_MS;
/** A report that was passed on more often is dropped, because the nodes disagree on the coordinator. */
const MAX_HOPS = 8;

type Phase =
  /** Only follows the coordinator. A node without entities stays in this phase. */
  | 'watching'
  | 'running'
  /** Gives all shards to other hosts. */
  | 'leaving'
  | 'stopped';

/** The phase of the current round. */
type Reporting =
  | 'idle'
  | 'asked'
  /** Something has changed since the report was sent. */
  | 'must repeat'
  /** As `must repeat`, but the moves that the answer has ordered are still under way. */
  | 'repeats after moves';

/** Undefined: the report is dropped. */
type Served = Reply | undefined | 'passed on';

export class HostMachine {
  readonly contacts: Contacts;
  readonly detector: FailureDetector;
  /** Until then, this host may run processes. */
  leaseMs = Number.NEGATIVE_INFINITY;
  /** Entities that no other host can take over. */
  stay: readonly string[] = [];
  /**
   * Whether this host has got a table since its start, and since its last pause if it had other hosts then. A
   * new coordinator sends its first table only when it expects no further host.
   */
  hasJoined = false;
  /** See `Report.isStandby`. `../host/sharing/siblings.ts` sets it. */
  isStandby = false;
  private readonly node: string;
  private readonly creation: number;
  private readonly weight: number;
  private readonly port: () => number | undefined;
  private readonly entities: ReadonlyMap<string, Holdings>;
  private readonly voter: Voter;
  private readonly hold: Hold;
  private phase: Phase = 'watching';
  private reporting: Reporting = 'idle';
  private asked: { readonly report: Report; readonly atMs: number } | undefined;
  private reports = 0;
  private coordinator: Coordinator | undefined;
  private coordinatorName: string | undefined;
  private partSize = 1;
  /** The part of the cluster to which this host belongs, with its start on our clock. */
  private part: { readonly id: string; readonly startMs: number } | undefined;
  private declaredMs = Number.NEGATIVE_INFINITY;
  /** When this host last heard another one for the first time, or again after a silence. */
  private metMs = Number.NEGATIVE_INFINITY;
  /** When this host has begun to leave. */
  private leavesMs = Number.NEGATIVE_INFINITY;
  private actions: HostAction[] = [];

  constructor(options: {
    readonly node: string;
    readonly creation: number;
    readonly weight: number;
    readonly entities: ReadonlyMap<string, Holdings>;
    readonly nowMs: number;
    port(): number | undefined;
  }) {
    const { node, creation, weight, entities, nowMs, port } = options;
    this.node = node;
    this.creation = creation;
    this.weight = weight;
    this.port = port;
    this.entities = entities;
    this.voter = new Voter(entities, nowMs);
    this.hold = new Hold(entities);
    this.detector = new FailureDetector(node, creation, port);
    this.contacts = new Contacts(node, this.detector, nowMs);
  }

  get isHost(): boolean {
    return this.entities.size > 0;
  }

  get isOpen(): boolean {
    return this.phase !== 'watching';
  }

  /** Whether this host takes no new shards, because it will stop. */
  get isLeaving(): boolean {
    return this.phase === 'leaving' || this.phase === 'stopped';
  }

  get isCoordinator(): boolean {
    return this.coordinator !== undefined;
  }

  /** What this node declares in a handshake. */
  get role(): 'no host' | 'host' | 'leaving' {
    if (!this.isHost) return 'no host';
    return this.phase === 'stopped' ? 'leaving' : 'host';
  }

  step(event: HostEvent, around: Around): readonly HostAction[] {
    this.actions = [];
    this.handle(event, around);
    return this.actions;
  }

  private handle(event: HostEvent, around: Around): void {
    const { nowMs } = around;
    switch (event.type) {
      case 'awake':
        this.wake(around);
        if (nowMs - this.declaredMs < BEAT_MS) break;
        this.declaredMs = nowMs;
        this.declareState(around.peers());
        break;
      case 'open':
        assert(this.phase === 'watching', 'a host opens once, and not after it has begun to leave or stop');
        this.phase = 'running';
        this.contacts.opened(nowMs);
        this.part = { id: `${this.node} ${this.creation}`, startMs: nowMs };
        break;
      case 'tick':
        this.tick(around);
        break;
      case 'nodeup':
        this.contacts.peers.connected(event.node, event.creation, event.state, nowMs);
        if (this.isOpen) this.beat([event.node], nowMs);
        if (this.isHost) this.declareState([event.node]);
        break;
      case 'nodedown':
        this.lost(event.node, this.wake(around));
        break;
      case 'probed':
        this.probed(event.node, event.creation, event.hasEnded, around);
        break;
      case 'beat':
        this.heard(event.beat, around);
        break;
      case 'uncounted':
        this.contacts.peers.declared(event.node, event.isRefused ? 'caller' : 'starting', event.port, nowMs);
        if (!this.isHost) this.declareState([event.node]);
        break;
      case 'held back':
        this.hold.holdAll();
        break;
      case 'suspended':
        for (const entity of event.entities) {
          this.hold.suspend(entity);
          this.do({ type: 'stop processes', entity });
        }
        if (this.isOpen) this.report(around);
        break;
      case 'released':
        this.hold.release(event.except);
        this.resume(undefined, around);
        if (this.isOpen) this.report(around);
        break;
      case 'declared':
        this.contacts.peers.declared(event.node, event.state, event.port, nowMs);
        if (event.state === 'no host') this.report(around);
        break;
      case 'report':
        this.report(around);
        break;
      case 'report all':
        this.reportAll(around);
        break;
      case 'reported': {
        const { report, hops, id } = event;
        const reply = this.serve(report, hops, id, around);
        if (reply !== 'passed on') this.do({ type: 'answer', id, reply });
        break;
      }
      case 'replied':
        this.replied(event.reply, around);
        break;
      case 'move':
        for (const group of beginMoves(this.entities, event.orders)) this.do({ type: 'give', group });
        break;
      // The driver drops all actions of `moved`, and reads only the first action of `take`.
      case 'moved':
        endMove(this.entities, event.group, event.taken);
        break;
      case 'moves over':
        if (event.hasMoved || this.reporting === 'repeats after moves') this.report(around);
        break;
      case 'take':
        this.do({ type: 'taken', shards: this.take(event.group, event.heardMs, nowMs) });
        break;
      case 'left':
        this.contacts.left(event.node);
        if (!event.hasShards)
          this.voter.hasEnded(event.node, this.detector.lastBeat(event.node)?.creation, nowMs);
        this.forget(event.node, nowMs);
        if (this.isOpen) this.beat(around.peers(), nowMs);
        this.do({ type: 'retry messages' });
        this.report(around);
        break;
      case 'barred':
        this.entities.get(event.entity)!.standing = 'barred';
        this.do({ type: 'stop processes', entity: event.entity });
        break;
      case 'admitted':
        this.entities.get(event.entity)!.standing = undefined;
        if (this.isOpen) this.report(around);
        break;
      case 'leave':
        assert(this.phase !== 'stopped', 'a host that has stopped does not begin to leave');
        this.phase = 'leaving';
        this.leavesMs = nowMs;
        this.report(around);
        break;
      case 'stop':
        this.phase = 'stopped';
        this.declareState(around.peers().filter((node) => this.isHost || this.detector.knows(node)));
        break;
      default:
        event satisfies never;
    }
  }

  private do(action: HostAction): void {
    this.actions.push(action);
  }

  // ---- Heartbeats ----

  private tick(around: Around): void {
    const nowMs = this.wake(around);
    this.contacts.tick(around);
    if (this.isHost) this.beat(around.peers(), nowMs);
    for (const node of this.contacts.stalled(nowMs)) this.do({ type: 'renew connection', node });
    if (!this.isHost) return;
    for (const [entity, { leaseMs, claims }] of this.entities) {
      if (claims !== undefined) continue;
      // The coordinator has extended the lease of this node, but not the lease of the entity. That ends
      // before the next tick.
      const isRefused = leaseMs < this.leaseMs && nowMs < this.leaseMs;
      if (isRefused && nowMs + BEAT_MS >= leaseMs) this.do({ type: 'stop processes', entity });
    }
    this.actions.push(...this.contacts.lookForLost(nowMs));
  }

  /** After a pause of this program, other hosts may have taken over its keys. Returns the time. */
  private wake(around: Around): number {
    const pause = this.contacts.wake(around, this.isHost);
    if (pause !== undefined) this.coordinator = undefined;
    if (pause === 'among hosts') this.hasJoined = false;
    return around.nowMs;
  }

  private beat(to: readonly string[], nowMs: number): void {
    // A heartbeat makes the sender a candidate for coordinator.
    assert(this.isOpen, 'a host sends no heartbeat before it opens');
    const beat = { ...this.detector.beat(nowMs), ...this.contacts.backlogs.toBeat(nowMs) };
    this.do({ type: 'beat', to, beat });
  }

  /** Tells its state, if that is not what a heartbeat or the handshake of a node without entities says. */
  private declareState(to: readonly string[]): void {
    const isStopped = this.phase === 'stopped';
    if (this.isHost) {
      if (isStopped || !this.isOpen)
        this.do({ type: 'declare', to, state: isStopped ? 'leaving' : 'starting' });
    } else if (this.port() !== undefined)
      this.do({ type: 'declare', to, state: isStopped ? 'no host' : 'caller' });
  }

  private heard(beat: Beat, around: Around): void {
    // If this program was paused, a heartbeat may arrive before the tick that notices the pause.
    const nowMs = this.wake(around);
    const { isNew, wasCutOff, hasAnswered } = this.contacts.heard(beat, around);
    if (wasCutOff) this.do({ type: 'retry messages' });
    if (!this.isHost) this.declareState([beat.from]);
    if (!this.isOpen) return;
    if (isNew) {
      this.metMs = nowMs;
      // The answer tells the other node at once that its heartbeat has arrived.
      this.beat([beat.from], nowMs);
    }
    if (isNew || hasAnswered) this.report(around);
  }

  /** The connection is lost. The program may still run. */
  private lost(node: string, nowMs: number): void {
    const address = this.contacts.disconnected(node, nowMs);
    if (this.phase === 'stopped' || address?.port === undefined) return;
    this.do({ type: 'probe', node, creation: address.creation, port: address.port });
  }

  private probed(node: string, creation: number, hasEnded: boolean, around: Around): void {
    const isConnected = hasEnded && this.contacts.peers.ended(node, creation);
    if (hasEnded) this.voter.hasEnded(node, creation, around.nowMs);
    // The node may have started again meanwhile.
    const isSame = (this.detector.lastBeat(node)?.creation ?? creation) === creation;
    if (this.phase !== 'stopped' && isSame) {
      if (hasEnded) this.ended(node, around);
      // Sending the heartbeat connects the nodes again.
      else if (this.isOpen) this.beat([node], around.nowMs);
    }
    if (isConnected) this.do({ type: 'close connection', node });
  }

  private ended(node: string, around: Around): void {
    // Other hosts can take over its keys at once.
    this.forget(node, around.nowMs);
    this.do({ type: 'drop owner', node });
    // If the ended node was the coordinator, all hosts must learn at once which node coordinates now.
    if (this.isOpen) this.beat(around.peers(), around.nowMs);
    this.reportAll(around);
  }

  private forget(node: string, nowMs: number): void {
    this.contacts.forget(node, nowMs);
    this.coordinator?.forget(node, nowMs);
  }

  // ---- Reports ----

  /** Finds the coordinator. This host takes that role or gives it up here. */
  private view({ nowMs }: Around): View | undefined {
    const view = this.detector.view(nowMs, this.isOpen);
    const name = view?.coordinator;
    if (name !== undefined && name !== this.coordinatorName) {
      this.coordinatorName = name;
      this.do({ type: 'coordinator', name });
    }
    if (name !== this.node) this.coordinator = undefined;
    else if (this.coordinator === undefined) {
      this.coordinator = new Coordinator(`${this.node} ${this.creation} ${nowMs} ${this.reports}`, nowMs);
      this.do({ type: 'settle', afterMs: SETTLE_MS });
    }
    return view;
  }

  /** Reports because something has changed. The coordinator also asks all other hosts to report. */
  private reportAll(around: Around): void {
    this.report(around);
    if (this.coordinator !== undefined) this.do({ type: 'report now', to: this.detector.mutual() });
  }

  private report(around: Around): void {
    if (this.phase === 'stopped') return;
    this.stopLapsed(around.nowMs);
    const isInRound = this.reporting === 'asked' || this.reporting === 'must repeat';
    this.reporting = isInRound ? 'must repeat' : 'asked';
    if (isInRound) return;
    const report = this.nextReport(around);
    this.asked = { report, atMs: around.nowMs };
    const reply = this.serve(report, 0, undefined, around);
    if (reply !== 'passed on') this.replied(reply, around);
  }

  private nextReport(around: Around): Report {
    const { nowMs } = around;
    this.reports += 1;
    const { coordinator = '', coordinatorMs = 0 } = this.view(around) ?? {};
    const vote = this.voter.vote(coordinator, nowMs);
    return {
      host: this.node,
      creation: this.creation,
      coordinator,
      coordinatorMs,
      ...(vote && { vote }),
      number: this.reports,
      weight: this.weight,
      isLeaving: this.isLeaving,
      ...(this.isStandby && { isStandby: true }),
      isExpired: nowMs >= this.leaseMs && [...this.entities.values()].some(({ owned }) => owned.size > 0),
      partSize: this.partSize,
      part: this.part && { id: this.part.id, ageMs: nowMs - this.part.startMs },
      neighbours: this.detector.mutual(),
      entities: Object.fromEntries(
        [...this.entities].map(([name, holdings]) => [name, holdings.report(around.steps?.(name))]),
      ),
      table: this.hasJoined ? around.table() : '',
    };
  }

  private stopLapsed(nowMs: number): void {
    for (const entity of this.voter.lapse(nowMs)) this.do({ type: 'stop processes', entity });
  }

  /** The coordinator answers a report, and any other node passes it on. Our own report has no `id`. */
  private serve(report: Report, hops: number, id: number | undefined, around: Around): Served {
    const nowMs = this.wake(around);
    const view = this.view(around);
    if (view === undefined || hops > MAX_HOPS) return undefined;
    const { coordinator } = this;
    if (coordinator === undefined) {
      this.do({ type: 'send report', to: view.via, report, hops: hops + 1, id });
      return 'passed on';
    }
    assert(this.isOpen, 'a host does not coordinate before it opens');
    assert(view.coordinator === this.node, 'a host that follows another coordinator answers no report');
    if (report.coordinator !== this.node || isStale(report.coordinatorMs, nowMs)) return undefined;
    const { isSettled } = coordinator;
    const reply = coordinator.renew(report, {
      nowMs,
      heard: this.detector.mutual(),
      backlogged: this.contacts.backlogs.recent(nowMs),
      inheritable: (entity) => this.contacts.backlogs.inheritable(entity),
      lostAtMs: this.detector.lostAtMs,
      mayGrow:
        (this.hold.phase !== 'free' && !this.isLeaving) || this.contacts.expectsHosts(around, this.leavesMs),
    });
    // The reply is complete. For another host's report, whole rounds of this host may run from here on.
    if (coordinator.isSettled !== isSettled) this.reportAll(around);
    const due = coordinator.due(nowMs);
    if (due.length > 0) this.do({ type: 'report now', to: due.filter((name) => this.detector.hears(name)) });
    if (due.includes(this.node) || (this.hold.phase === 'resuming' && report.host !== this.node))
      this.report(around);
    return reply;
  }

  private replied(reply: Reply | undefined, around: Around): void {
    assert(
      this.asked !== undefined && (this.reporting === 'asked' || this.reporting === 'must repeat'),
      'each report of a host gets one reply',
    );
    const { report, atMs } = this.asked;
    assert(report.number === this.reports, 'a host has one report in flight at a time');
    this.reporting = this.reporting === 'must repeat' ? 'repeats after moves' : 'idle';
    if (this.phase === 'stopped') return;
    const isInTime = reply !== undefined && around.nowMs < atMs + LEASE_MS;
    if (isInTime) this.apply(reply, report, atMs, around.nowMs);
    if (isInTime) this.resume(reply, around);
    if (isInTime && reply.give.length > 0) {
      // The event `moves over` begins the next round, if one is due.
      this.do({ type: 'order moves', orders: reply.give });
      return;
    }
    if (isInTime) this.do({ type: 'check end' });
    if (this.reporting === 'repeats after moves') this.report(around);
  }

  /** Lets a released host take shards again, once its conflicts are settled (`hold.ts`). */
  private resume(reply: Reply | undefined, { nowMs }: Around): void {
    if (this.hold.phase !== 'resuming') return;
    const heard = this.detector.mutual();
    const others = new Set([...heard, ...this.contacts.peers.awaitedTakers(nowMs)]).size;
    // A host that only the neighbours know may run the shards of this one too.
    const isComplete = this.coordinator?.isComplete({ heard, nowMs }) !== false;
    // Shards that were moving between the others are missing from their first reports, and look undisputed.
    const mayLoseMore = this.hold.keepsRest && nowMs - this.metMs < REPORTED_MS;
    if (!this.hold.resume(isComplete && !mayLoseMore ? reply : undefined, others)) return;
    for (const entity of this.entities.keys()) this.do({ type: 'lease', entity, wasOver: false });
    // The coordinator must learn that this host takes shards again.
    if (reply !== undefined) this.reporting = 'repeats after moves';
  }

  private apply(reply: Reply, report: Report, askedMs: number, nowMs: number): void {
    assert(this.phase !== 'stopped', 'a host that has stopped takes no lease and no shard');
    assert(nowMs < askedMs + LEASE_MS, 'a reply is not applied after the end of the lease that it gives');
    this.stopLapsed(nowMs);
    this.voter.answered(report.coordinator, reply, nowMs);
    const all = [...this.entities.values()];
    // After a pause, other hosts may have taken over some keys. Our processes of those keys must end before
    // our other processes go on.
    const mustWait = all.some(
      ({ leaseMs, giving, claims }) => nowMs >= leaseMs && giving.size > 0 && claims === undefined,
    );
    if (reply.isAnswer && !mustWait) this.leaseMs = askedMs + LEASE_MS;
    // When two parts meet, some hosts report later than others. Until all have reported, each host speaks for
    // its former part, so that one part keeps all shards.
    if (nowMs - this.metMs >= MEETING_MS) {
      this.partSize = reply.partSize;
      if (reply.part !== undefined) this.part = { id: reply.part.id, startMs: askedMs - reply.part.ageMs };
    }
    this.stay = reply.stay;
    for (const [entity, holdings] of this.entities) {
      const reported = report.entities[entity];
      // The entity was added since the report.
      if (reported === undefined) continue;
      assert(
        holdings.given.length >= reported.given.length,
        'a host remembers an ended move until a report of it is answered',
      );
      holdings.given = holdings.given.slice(reported.given.length);
      // The host may have been barred since its report. With an arbiter, its claims would fail anyway.
      const isKeptOut = holdings.isHeldBack || (holdings.claims === undefined && isBarred(holdings.standing));
      const shards = isKeptOut ? [] : (reply.take[entity] ?? []);
      for (const shard of shards) holdings.owned.add(shard);
      this.do({ type: 'got', entity, shards });
      const leaseMs = reply.leases[entity];
      if (leaseMs !== undefined && !mustWait && holdings.claims === undefined) {
        const wasOver = holdings.leaseMs <= nowMs;
        holdings.leaseMs = Math.max(holdings.leaseMs, askedMs + leaseMs);
        this.do({ type: 'lease', entity, wasOver });
      }
      if (reply.evicted?.includes(entity)) this.do({ type: 'evicted', entity });
      if (this.voter.lacksQuorum(entity, reply, askedMs)) this.do({ type: 'too few', entity });
    }
    if (reply.table !== undefined) {
      // The report may be from before a pause.
      this.hasJoined ||= askedMs >= this.contacts.listensSince.atMs;
      this.contacts.backlogs.table(reply.table);
      this.do({ type: 'table', table: reply.table });
    }
    this.do({ type: 'retry messages' });
  }

  // ---- Moves ----

  /** Returns the shards that this host accepts. */
  private take(group: Omit<Group, 'to'>, heardMs: number, nowMs: number): readonly number[] {
    const { entity, shards, isConflict } = group;
    const holdings = this.entities.get(entity);
    if (holdings === undefined || this.phase === 'stopped' || isStale(heardMs, nowMs)) return [];
    // In a conflict, a host that leaves keeps its own processes, and then gives them to another host. It may
    // have given a shard to a third host since the coordinator noticed the conflict. That host must take it.
    if (isConflict) return shards.filter((shard) => holdings.owned.has(shard));
    if (this.phase === 'leaving' || isBarred(holdings.standing) || holdings.isHeldBack) return [];
    for (const shard of shards) holdings.owned.add(shard);
    return shards;
  }
}
