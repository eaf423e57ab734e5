/**
 * Finds the process for each message to an entity, on any node.
 *
 * If another node owns the key, the message goes to the `CallForwarder` of that node, the process that has
 * the name of the entity. If the key has moved on, that node refuses the call and names the new owner, and
 * this node sends the call again. No handler has begun, and the caller does not notice.
 *
 * The calls of one node to one key must arrive in order. So after a refusal, the calling node keeps later
 * calls until all earlier calls are answered or refused. The node that has refused a call also refuses the
 * calls that are still on their way to it, even if it becomes the owner again meanwhile. Later calls cannot
 * wait for a silent node that has lost the key, so the earlier ones fail, as if the connection were lost.
 *
 * A call with an idempotency key is also sent again if it may have run: when its host is lost, silent or
 * stopping, and when its process has left without an answer, as after a failed write.
 *
 * While sends from SQL are held back, a message first waits for those of its key
 * (`../../outbox/inbox-backlog.ts`).
 */

import { ConnectionError } from '../../../../core/errors.ts';
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import {
  type AddressRouter,
  At,
  type Caller,
  Cast,
  DRAINING,
  type EntityAddress,
  entranceOf,
  GEN_CAST,
  IDEMPOTENCY_UNSUPPORTED,
  isUnsendable,
  KILLED,
  NOPROC,
  PendingCall,
  type Process,
  type ProcessSystem,
  type Progress,
  SHUTDOWN,
} from '../../../../core/process/index.ts';
import type { CallFailure, CallOrigin } from '../../../../core/process/pending-calls.ts';
import {
  HEAP_FULL,
  isMoved,
  MAILBOX_FULL,
  movedReason,
  NOCONNECTION,
} from '../../../../core/process/reasons.ts';
import { atom } from '../../../../core/term/atom.ts';
import type { Pid } from '../../../../core/term/identifiers.ts';
import { type Tuple, tuple } from '../../../../core/term/tuple.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { currentOrigin, type Origin } from '../../key/origins.ts';
import { noHost } from '../../operations/entity-view.ts';
import { BEAT_MS } from '../../placement/failure-detector.ts';
import type { HostCore } from '../core.ts';
import type { HostedEntity } from '../hosted-entity.ts';
import { isLeaveReason } from '../keys/key-process.ts';
import { keyHeldBy } from './deadlocks.ts';
import { Followers } from './followers.ts';
import { type Held, KeyQueue } from './key-queue.ts';
import { OpenCalls } from './open-calls.ts';

/**
 * The first element of the messages that Beamish nodes send each other for entities, except calls:
 * `{beamish_entity, Key, Message, Hops}`.
 */
export const ENTITY_MESSAGE = atom('beamish_entity');
/**
 * The first element of the message that announces that a node sends its refused calls again:
 * `{beamish_entity_again, Node, Key}`.
 */
export const SENDS_AGAIN = atom('beamish_entity_again');
/**
 * A message that was passed on this often is not passed on again, because the nodes do not agree on its
 * owner.
 */
const MAX_HOPS = 8;

/** How long a message waits for an owner. A call waits until its own timeout. */
const HOLD_MS = 30_000;

/** Stands for the callers on another Beamish node. If a call is refused, that node sends it again. */
class Relay implements Caller {
  readonly pid: Pid;
  pendingCalls: PendingCall | undefined = undefined;
  /** The keys whose calls are refused until the node sends them again. */
  readonly refused = new Set<string>();

  constructor(pid: Pid) {
    this.pid = pid;
  }
}

export class Router implements AddressRouter {
  readonly #core: HostCore;
  readonly #needsRoutes: () => void;
  readonly #system: ProcessSystem;
  readonly #followers: Followers;
  readonly #queues = new Map<string, KeyQueue>();
  readonly #open: OpenCalls;
  /** The messages that need not wait for held-back sends any more. */
  readonly #passed = new WeakSet<PendingCall | Held>();
  #made = 0;
  #watch: TimerHandle | undefined;
  readonly #relays = new Map<string, Relay>();
  /**
   * Two programs with the same cookie and discovery are one cluster, so each of them runs some keys of an
   * entity that both have.
   */
  readonly noMethodAdvice: string =
    '. If its node belongs to another program, both have the same cookie and share the keys of their entities: ' +
    'set another BEAMISH_COOKIE for each program';

  /** @param needsRoutes - called when a message begins to wait for an owner */
  constructor(core: HostCore, needsRoutes: () => void) {
    this.#core = core;
    this.#system = core.system;
    this.#needsRoutes = needsRoutes;
    this.#open = new OpenCalls(core.system);
    this.#followers = new Followers(core, (node) => this.#isSilent(node), needsRoutes);
  }

  /** Whether heartbeats to or from a node have stopped, or do not count. Such a node gets no calls. */
  #isSilent(node: string): boolean {
    const { machine, upkeep, storageCheck } = this.#core;
    return machine.contacts.isCutOff(node, upkeep.nowMs()) || storageCheck.doubts(node);
  }

  find({ entity, key }: EntityAddress): Process | undefined {
    return this.#core.hosted.get(entity)?.processOf(key);
  }

  receiver(to: EntityAddress): Process | undefined {
    const hosted = this.#core.hosted.get(to.entity);
    return this.isHolding(to) || hosted?.backlog.isOn ? undefined : hosted?.receiver(to.key);
  }

  origin(): Origin | undefined {
    return currentOrigin();
  }

  isOfHandler(origin: CallOrigin | undefined): boolean | undefined {
    return origin === undefined ? undefined : keyHeldBy(this.#system, origin) !== undefined;
  }

  dispatch(call: PendingCall, to: EntityAddress): void {
    if (call.order === 0) call.order = ++this.#made;
    if (this.#queues.size === 0) this.#route(call, to);
    else this.#inOrder(to, this.#heldCall(call, to));
  }

  /** @param hops - how many nodes have passed the message on */
  send(to: EntityAddress, message: unknown, hops = 0): void {
    this.#inOrder(to, this.#heldMessage(to, message, hops));
  }

  #heldMessage(to: EntityAddress, message: unknown, hops: number): Held {
    const held: Held = {
      order: ++this.#made,
      call: undefined,
      sinceMs: this.#system.clock.nowMs(),
      send: () => this.#routeMessage(to, message, hops, held),
    };
    return held;
  }

  #heldCall(call: PendingCall, to: EntityAddress): Held {
    return { order: call.order, call, send: this.#route.bind(this, call, to) };
  }

  #inOrder(to: EntityAddress, held: Held): void {
    if (this.isHolding(to)) this.#hold(to, held);
    else held.send();
  }

  /** A call whose caller has ended is not cancelled, and still reaches a key of this node. */
  #route(call: PendingCall, to: EntityAddress): void {
    if (call.isCancelled) return;
    const { calls } = this.#system;
    call.routed = to;
    call.target = to;
    const relay = call.caller instanceof Relay ? call.caller : undefined;
    if (relay !== undefined && relay.refused.size > 0 && relay.refused.has(fullKey(to.entity, to.key))) {
      this.#refuse(call, relay, to);
      return;
    }
    const process = this.#ours(to, call);
    if (process === 'failed' || process === 'gated') return;
    if (process === 'waits') this.#awaitStart(to, this.#heldCall(call, to));
    else if (process === undefined) this.#routeAway(call, to, relay);
    else {
      call.target = process;
      if (call.once !== undefined && this.#core.hosted.get(to.entity)?.hasState !== true)
        calls.fail(call, 'refused', IDEMPOTENCY_UNSUPPORTED);
      else if (!this.#system.messages.post(process, call, call.caller.pid))
        calls.fail(call, 'refused', MAILBOX_FULL);
    }
  }

  #routeAway(call: PendingCall, to: EntityAddress, relay: Relay | undefined): void {
    if (call.settled) return;
    // The next owner measures it.
    call.timing = undefined;
    const { calls } = this.#system;
    const owner = this.#core.routes.ownerOf(to.entity, to.key);
    const isAway = this.#isAway(owner);
    // Beamish nodes send a refused call again. But if this node knows no owner, it may itself be the new
    // owner, and may not have been told yet. Then the call waits.
    if (relay !== undefined && (!isAway || this.#core.machine.isLeaving)) this.#refuse(call, relay, to);
    else if (isAway && this.#system.stopping) calls.fail(call, 'refused', SHUTDOWN);
    else if (isAway || this.#core.storageHold.waits(to.entity)) this.#hold(to, this.#heldCall(call, to));
    else {
      calls.transmit(call, entranceOf(to, owner));
      this.#open.sent(call);
      if (call.once !== undefined) this.#watchSilence();
    }
  }

  #refuse(call: PendingCall, relay: Relay, to: EntityAddress): void {
    call.timing = undefined;
    relay.refused.add(fullKey(to.entity, to.key));
    this.#system.calls.fail(call, 'refused', movedReason(this.#ownerOf(to)));
  }

  #ownerOf({ entity, key }: EntityAddress): string | undefined {
    const { routes, hosted } = this.#core;
    if (hosted.get(entity)?.owns(key) === true) return this.#system.node;
    const owner = routes.ownerOf(entity, key);
    return owner === this.#system.node ? undefined : owner;
  }

  relayOf(node: string): Caller {
    let relay = this.#relays.get(node);
    if (relay === undefined) {
      relay = new Relay(this.#system.outside.pid);
      this.#relays.set(node, relay);
    }
    return relay;
  }

  /** Called when a node announces that it sends its refused calls to this key again. */
  sendsAgain(node: string, to: EntityAddress): void {
    this.#relays.get(node)?.refused.delete(fullKey(to.entity, to.key));
  }

  nodeDown(node: string): void {
    this.#relays.delete(node);
  }

  /**
   * Whether a message must wait, because the owner is not known or is silent. A silent owner has ended, or it
   * is paused. After a pause, it must ask the coordinator which keys it still owns before it handles
   * messages.
   */
  #isAway(owner: string | undefined): owner is undefined {
    return owner === undefined || owner === this.#system.node || this.#isSilent(owner);
  }

  /** Starts the process if this node owns the key and none runs. */
  #ours(
    to: EntityAddress,
    call?: PendingCall,
    held?: Held,
  ): Process | 'failed' | 'gated' | 'waits' | undefined {
    const hosted = this.#core.hosted.get(to.entity);
    if (hosted?.backlog.isOn && this.#awaitsSends(hosted, to, held ?? this.#heldCall(call!, to)))
      return 'gated';
    const process = hosted?.receiver(to.key);
    if (process !== undefined || hosted?.owns(to.key) !== true) return process;
    // Other messages have no caller who could repeat them.
    if (call !== undefined && !hosted.idleStops.admits()) {
      this.#system.calls.fail(call, 'refused', HEAP_FULL);
      return 'failed';
    }
    const started = hosted.starts.start(hosted, to.key);
    if (started === undefined && call !== undefined) this.#system.calls.fail(call, 'refused', SHUTDOWN);
    return started ?? 'failed';
  }

  #awaitsSends(hosted: HostedEntity, to: EntityAddress, held: Held): boolean {
    const { backlog } = hosted;
    const message = held.call ?? held;
    if (this.#passed.has(message) || backlog.isOfInbox(held.call?.caller)) return false;
    if (!backlog.hasGate(to.key) && (!hosted.owns(to.key) || this.#system.stopping)) return false;
    this.#passed.add(message);
    backlog.afterSends(to.key, () => this.#sendLate(to, () => this.#inOrder(to, held)));
    return true;
  }

  #routeMessage(to: EntityAddress, message: unknown, hops: number, held: Held): void {
    const system = this.#system;
    const process = this.#ours(to, undefined, held);
    if (process === 'failed' || process === 'gated') return;
    if (process === 'waits') {
      this.#awaitStart(to, held);
      return;
    }
    if (process !== undefined) {
      system.messages.post(process, message, undefined);
      return;
    }
    const owner = this.#core.routes.ownerOf(to.entity, to.key);
    const isLate = system.clock.nowMs() - held.sinceMs! > HOLD_MS;
    const mustWait = this.#isAway(owner) || this.#core.storageHold.waits(to.entity);
    if (hops >= MAX_HOPS || (isLate && mustWait)) {
      system.telemetry.count('entity.undeliverable');
      return;
    }
    if (mustWait) {
      this.#hold(to, held);
      return;
    }
    const sent = message instanceof Cast ? tuple(GEN_CAST, message.toTerm()) : message;
    const wrapped = tuple(ENTITY_MESSAGE, to.key, sent, hops + 1);
    const context = message instanceof Cast ? message.context : system.answers.contextOf(message as Tuple);
    system.calls.sendWith(system.outside.pid, entranceOf(to, owner), wrapped, context);
  }

  #hold(to: EntityAddress, held: Held): void {
    const queue = this.#queueOf(to);
    queue.add(held);
    if (queue.awaitsStart) {
      this.#measureStart(to, held);
      const { definition, starts } = this.#core.hosted.get(to.entity)!;
      // Only a process can apply the option `mailbox`.
      if (queue.waiting.length > (definition.options.mailbox?.max ?? Infinity)) starts.hurry(queue);
    } else if (queue.waiting.length === 1) this.#needsRoutes();
  }

  /** The key has no queue, or the message would have joined that. */
  #awaitStart(to: EntityAddress, held: Held): void {
    const queue = this.#queueOf(to);
    const hosted = this.#core.hosted.get(to.entity)!;
    queue.add(held);
    queue.awaitsStart = true;
    this.#measureStart(to, held);
    hosted.starts.add(hosted, queue, () => {
      queue.awaitsStart = false;
      // They have had an owner so far.
      for (const one of queue.waiting) if (one.call === undefined) one.sinceMs = this.#system.clock.nowMs();
      this.#flush(queue);
    });
  }

  #measureStart({ entity, key }: EntityAddress, { call }: Held): void {
    if (call !== undefined) this.#system.meter?.awaitsStart(call, entity, fullKey(entity, key));
  }

  #queueOf(to: EntityAddress): KeyQueue {
    const name = fullKey(to.entity, to.key);
    if (!this.#queues.has(name)) this.#queues.set(name, new KeyQueue(to));
    return this.#queues.get(name)!;
  }

  get holds(): boolean {
    return this.#queues.size > 0 || this.#core.hosted.values().some(({ backlog }) => backlog.hasGates);
  }

  get awaitsStarts(): boolean {
    return this.#core.hosted.values().some(({ starts, backlog }) => !starts.isEmpty || backlog.hasGates);
  }

  /** Whether messages wait because this node has no table of owners yet. */
  get awaitsOwners(): boolean {
    return this.holds && this.#core.routes.version === '';
  }

  /** Must be called when owners have changed, and each second. */
  retry(): void {
    for (const queue of [...this.#queues.values()])
      if (queue.inFlight.size === 0) this.#flush(queue);
      else for (const call of [...queue.inFlight]) this.#reconsider(call, queue);
    // A queue may no longer await a call that is still open.
    this.#open.forget();
  }

  /** Decides whether later messages still wait for a call. The last call that settles flushes the queue. */
  #reconsider(call: PendingCall, { to, refusedBy, waiting }: KeyQueue): void {
    const owner = this.#ownerOf(to);
    const { node } = call.target as At;
    if (owner === node) {
      if (!refusedBy.has(node)) this.settled(call);
    } else if (owner !== undefined && waiting.length > 0 && this.#isStuck(call)) {
      const cause = new ConnectionError(`${node} has stopped answering, and ${owner} has taken the key over`);
      this.#system.calls.fail(call, 'unreachable', NOCONNECTION, cause);
    }
  }

  #isStuck({ target }: PendingCall): boolean {
    return target instanceof At && this.#isSilent(target.node);
  }

  #flush({ to, inFlight, refusedBy, waiting, awaitsStart }: KeyQueue): void {
    if (inFlight.size > 0 || awaitsStart) return;
    this.#queues.delete(fullKey(to.entity, to.key));
    const { node, outside, sink } = this.#system;
    for (const one of refusedBy)
      sink.sendName(outside.pid, one, entranceOf(to, one).name, tuple(SENDS_AGAIN, node, to.key));
    // If the first message must wait again, the other messages wait behind it.
    for (const held of waiting) this.#sendLate(to, () => this.#inOrder(to, held));
  }

  /** For a message whose sender has gone on long ago, and so cannot get an error. */
  #sendLate(to: EntityAddress, send: () => void): void {
    try {
      send();
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      const key = fullKey(to.entity, to.key);
      const text = `a message to ${key} is lost, because it cannot be sent: ${error.message}`;
      this.#system.logger.report('MESSAGE_NOT_SERIALIZABLE', text, { key });
    }
  }

  whyWaiting(to: EntityAddress): string {
    const { hosted, routes, options } = this.#core;
    const here = hosted.get(to.entity);
    const problem = here?.leases?.problem ?? here?.whyBarred;
    if (problem !== undefined) return `this node cannot run ${to.entity}, because ${problem}`;
    if (here?.backlog.hasGate(to.key)) return 'the sends from SQL that were held back for its key go first';
    // A call that the start queue is about to refuse has left its queue.
    const { awaitsStart = true } = this.#queues.get(fullKey(to.entity, to.key)) ?? {};
    if (awaitsStart && here?.owns(to.key)) return here.whyNotStarted(to.key);
    const refusal = here ? undefined : this.#core.storageCheck.whyRefused(to.entity);
    if (refusal !== undefined) return refusal;
    const owner = routes.ownerOf(to.entity, to.key);
    if (owner !== undefined && this.#isSilent(owner)) return silentOwner(owner);
    const unsettled = options.whyUnsettled();
    if (unsettled !== undefined) return `this node knows no owner of the key, because ${unsettled}`;
    return this.lacksHost(to)
      ? noHost(to.entity)
      : 'no connected node may run the process of this key now; node.locate() says why';
  }

  isHolding({ entity, key }: EntityAddress): boolean {
    return this.#queues.size > 0 && this.#queues.has(fullKey(entity, key));
  }

  get holdsReceipts(): boolean {
    return this.#core.options.holdsReceipts();
  }

  lacksHost({ entity }: EntityAddress): boolean {
    const { routes, hosted, machine, upkeep } = this.#core;
    const hasHosts = (): boolean => machine.detector.view(upkeep.nowMs(), machine.isHost) !== undefined;
    return !(hosted.has(entity) || routes.knows(entity) || (routes.version === '' && hasHosts()));
  }

  async whereis(to: EntityAddress): Promise<Pid | undefined> {
    const process = this.find(to);
    if (process !== undefined) return process.pid;
    const owner = this.#core.routes.ownerOf(to.entity, to.key);
    return owner === undefined || owner === this.#system.node
      ? undefined
      : ((await this.#core.peers.call(owner, 'whereis', [to.entity, to.key]).catch(() => undefined)) as
          | Pid
          | undefined);
  }

  async progressOf(to: EntityAddress): Promise<Progress | undefined> {
    const { hosted, routes, peers } = this.#core;
    const [here, owner] = [hosted.get(to.entity)?.progressOf(to.key), routes.ownerOf(to.entity, to.key)];
    if (here !== undefined || this.#isAway(owner)) return here;
    const answer = await peers.call(owner, 'keyHere', [to.entity, to.key]).catch(() => undefined);
    return (answer as { readonly progress?: Progress } | undefined)?.progress;
  }

  whenReplaced(to: EntityAddress, node: string, listener: () => void): () => void {
    return this.#followers.add(to, node, listener);
  }

  // ---- Calls that come back ----

  takesBack(call: PendingCall, how: CallFailure, reason: unknown): boolean {
    if (this.#mayRepeat(call) && this.#repeats(call, how, reason)) return true;
    if (!(call.target instanceof At)) return false;
    // When a node stops, its `CallForwarder` ends before the connections close. A call that arrives in
    // between has not begun.
    const hasStopped = how === 'exited' && (reason === DRAINING || reason === NOPROC);
    if (!hasStopped && !isMoved(reason)) return false;
    this.#system.calls.withdraw(call);
    const to = isMoved(reason) ? reason.elements[1] : undefined;
    this.#moved(call, typeof to === 'string' && to !== '' ? to : undefined);
    return true;
  }

  #mayRepeat({ once }: PendingCall): boolean {
    return once !== undefined && this.#system.clock.nowMs() < once.untilMs;
  }

  #repeats(call: PendingCall, how: CallFailure, reason: unknown): boolean {
    const { target } = call;
    // A node that stops kills the processes that take too long.
    const hasLeft = reason === KILLED || (how === 'exited' && isLeaveReason(reason));
    if (!hasLeft && !(target instanceof At && (how === 'unreachable' || reason === SHUTDOWN))) return false;
    this.#system.calls.withdraw(call);
    if (!(target instanceof At)) this.dispatch(call, call.routed!);
    else if (how === 'unreachable') this.unreachable(target.node, [call]);
    else this.#moved(call, undefined);
    return true;
  }

  /** The connection to a host whose machine has died closes only after `netTickTime`. */
  #watchSilence(): void {
    const { calls, clock, signals } = this.#system;
    if (this.#watch !== undefined || this.#system.stopping) return;
    this.#watch = clock.setTimeout(() => {
      this.#watch = undefined;
      const open = signals.callsToOthers().filter((call) => this.#mayRepeat(call));
      const stuck = open.filter((call) => this.#isStuck(call));
      for (const call of stuck) calls.withdraw(call);
      this.#sendAgain(stuck);
      if (open.length > stuck.length) this.#watchSilence();
    }, BEAT_MS);
  }

  stop(): void {
    this.#system.clock.clearTimeout(this.#watch);
    this.#open.forget();
    const lost = [...this.#queues.values()].flatMap(({ waiting }) =>
      waiting.filter(({ call }) => !call),
    ).length;
    const line = `at least ${lost} casts and messages to entities are lost, because they still wait for their keys. Give stop() a longer drain time`;
    if (lost > 0) this.#system.logger.report('MESSAGES_LOST_AT_SHUTDOWN', line);
  }

  /** @param to - the new owner of the key, if the node that has refused the call knows it */
  #moved(call: PendingCall, to: string | undefined): void {
    const address = call.routed!;
    const refusedBy = (call.target as At).node;
    this.#system.telemetry.count(`entity.resent.${address.entity}`);
    this.#core.routes.setKey(address.entity, address.key, to);
    const queue = this.#queueOf(address);
    queue.wasRefusedBy(refusedBy);
    // So that `settled` flushes the queue, if this call is the last.
    queue.awaits(call);
    this.#open.visit(address, (one) => this.#awaitIfRerouted(one));
    this.dispatch(call, address);
    this.settled(call);
  }

  /**
   * Called when the owner of these calls' keys could not be reached. So no handler has begun, and the calls
   * can be sent again.
   */
  unreachable(node: string, calls: readonly PendingCall[]): void {
    this.#core.routes.drop(node);
    this.#sendAgain(calls);
  }

  #sendAgain(calls: readonly PendingCall[]): void {
    for (const call of calls) {
      this.#system.telemetry.count(`entity.resent.${call.routed!.entity}`);
      this.dispatch(call, call.routed!);
    }
    for (const call of calls) this.settled(call);
  }

  /** Called when a call to another node is answered or has failed, or when its caller no longer waits. */
  settled(call: PendingCall): void {
    if (this.#queues.size === 0 || call.routed === undefined) return;
    const queue = this.#queues.get(fullKey(call.routed.entity, call.routed.key));
    if (queue?.inFlight.delete(call)) this.#flush(queue);
  }

  /** Sends the messages that have waited for an owner. */
  ownersChanged(): void {
    for (const call of this.#system.signals.callsToOthers()) this.#awaitIfRerouted(call);
    this.retry();
    this.#followers.ownersChanged();
  }

  /** Later calls to a key with a new owner wait until the previous owner has answered the earlier calls. */
  #awaitIfRerouted(call: PendingCall): boolean {
    const { routed: to, target } = call;
    if (to === undefined || !(target instanceof At)) return false;
    const isRefused = this.#queues.get(fullKey(to.entity, to.key))?.refusedBy.has(target.node) === true;
    if (!isRefused && this.#ownerOf(to) === target.node) return false;
    this.#queueOf(to).awaits(call);
    return true;
  }

  /**
   * Routes the rest of a mailbox anew. Nothing later has been routed while its process lived, and the calls
   * that the process had begun are repeated before. So these messages come last.
   */
  redeliver(to: EntityAddress, messages: readonly unknown[]): void {
    for (const message of messages)
      if (message instanceof PendingCall) {
        message.order = ++this.#made;
        this.#passed.add(message);
        this.dispatch(message, to);
      } else {
        const held = this.#heldMessage(to, message, 0);
        this.#passed.add(held);
        this.#sendLate(to, () => this.#inOrder(to, held));
      }
  }
}

const silentOwner = (owner: string): string =>
  `its node ${owner} has stopped answering; another node takes over within 15 seconds`;
