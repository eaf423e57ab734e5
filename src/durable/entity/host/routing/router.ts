/**
 * Finds the process for each message to an entity, on any node. `core/process` calls it as its
 * `AddressRouter`, so `dispatch` and `receiver` are on the path of each call.
 *
 * A message goes one of three ways. If this node owns the key, the message goes to the key's process, which
 * may have to start first (`../keys/start-queue.ts`). If another node owns the key, it goes to the
 * `CallForwarder` of that node. Otherwise it waits in the queue of its key (`key-queue.ts`).
 *
 * The messages of one node to one key must arrive in order. So while a key has a queue, each later message
 * joins that queue. `resends.ts` has the calls that come back, and tells how a refusal keeps their order.
 *
 * While sends from SQL are held back, a message first waits for those of its key
 * (`../../outbox/inbox-backlog.ts`).
 */

import {
  type AddressRouter,
  type Caller,
  Cast,
  type EntityAddress,
  entranceOf,
  GEN_CAST,
  IDEMPOTENCY_UNSUPPORTED,
  isUnsendable,
  PendingCall,
  type Process,
  type ProcessSystem,
  type Progress,
  SHUTDOWN,
} from '../../../../core/process/index.ts';
import type { CallFailure, CallOrigin } from '../../../../core/process/pending-calls.ts';
import { HEAP_FULL, MAILBOX_FULL, movedReason } from '../../../../core/process/reasons.ts';
import { atom } from '../../../../core/term/atom.ts';
import type { Pid } from '../../../../core/term/identifiers.ts';
import { type Tuple, tuple } from '../../../../core/term/tuple.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { currentOrigin, type Origin } from '../../key/origins.ts';
import type { HostCore } from '../core.ts';
import type { HostedEntity } from '../hosted-entity.ts';
import { keyHeldBy } from './deadlocks.ts';
import { Followers } from './followers.ts';
import { type Held, type KeyQueue, queueOf } from './key-queue.ts';
import { Resends } from './resends.ts';
import { lacksHost, whyWaiting } from './why-waiting.ts';

/** Begins each message to another Beamish node, except calls: `{beamish_entity, Key, Message, Hops}`. */
export const ENTITY_MESSAGE = atom('beamish_entity');
/** Announces that a node sends its refused calls again: `{beamish_entity_again, Node, Key}`. */
export const SENDS_AGAIN = atom('beamish_entity_again');
/** A message that was passed on this often is dropped, because the nodes do not agree on its owner. */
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
  readonly #resends: Resends;
  /** The messages that need not wait for held-back sends any more. */
  readonly #passed = new WeakSet<PendingCall | Held>();
  /** Numbers the messages in the order of their sending. */
  #made = 0;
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
    this.#resends = new Resends(core, this, this.#queues);
    this.#followers = new Followers(core, needsRoutes);
  }

  find({ entity, key }: EntityAddress): Process | undefined {
    return this.#core.hosted.get(entity)?.processOf(key);
  }

  /** A process returned here gets the message without `dispatch`, so each reason to wait belongs here too. */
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
      this.#resends.open.sent(call);
      if (call.once !== undefined) this.#resends.watchSilence();
    }
  }

  #refuse(call: PendingCall, relay: Relay, to: EntityAddress): void {
    call.timing = undefined;
    relay.refused.add(fullKey(to.entity, to.key));
    this.#system.calls.fail(call, 'refused', movedReason(this.#core.ownerOf(to)));
  }

  relayOf(node: string): Caller {
    return this.#relays.get(node) ?? this.#relays.getOrInsert(node, new Relay(this.#system.outside.pid));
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
    return owner === undefined || owner === this.#system.node || this.#core.isSilent(owner);
  }

  /**
   * Returns the process of the key, and starts one if this node owns the key. Undefined: it is not ours.
   * `failed`: the message is refused or dropped. `gated`: sends from SQL go first, and then the message is
   * routed again. `waits`: the caller must call `#awaitStart`.
   */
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
    const queue = queueOf(this.#queues, to);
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
    const queue = queueOf(this.#queues, to);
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
      else for (const call of [...queue.inFlight]) this.#resends.reconsider(call, queue);
    // A queue may no longer await a call that is still open.
    this.#resends.open.forget();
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
    return whyWaiting(this.#core, to, this.#queues.get(fullKey(to.entity, to.key)));
  }

  isHolding({ entity, key }: EntityAddress): boolean {
    return this.#queues.size > 0 && this.#queues.has(fullKey(entity, key));
  }

  get holdsReceipts(): boolean {
    return this.#core.options.holdsReceipts();
  }

  lacksHost({ entity }: EntityAddress): boolean {
    return lacksHost(this.#core, entity);
  }

  async whereis(to: EntityAddress): Promise<Pid | undefined> {
    const process = this.find(to);
    if (process !== undefined) return process.pid;
    const owner = this.#core.routes.ownerOf(to.entity, to.key);
    if (owner === undefined || owner === this.#system.node) return undefined;
    const answer = await this.#core.peers.call(owner, 'whereis', [to.entity, to.key]).catch(() => undefined);
    return answer as Pid | undefined;
  }

  async progressOf(to: EntityAddress): Promise<Progress | undefined> {
    const { hosted, routes, peers } = this.#core;
    const here = hosted.get(to.entity)?.progressOf(to.key);
    const owner = routes.ownerOf(to.entity, to.key);
    if (here !== undefined || this.#isAway(owner)) return here;
    const answer = await peers.call(owner, 'keyHere', [to.entity, to.key]).catch(() => undefined);
    return (answer as { readonly progress?: Progress } | undefined)?.progress;
  }

  whenReplaced(to: EntityAddress, node: string, listener: () => void): () => void {
    return this.#followers.add(to, node, listener);
  }

  // ---- Calls that come back ----

  takesBack(call: PendingCall, how: CallFailure, reason: unknown): boolean {
    return this.#resends.takesBack(call, how, reason);
  }

  unreachable(node: string, calls: readonly PendingCall[]): void {
    this.#resends.unreachable(node, calls);
  }

  /** Called when a call to another node is answered or has failed, or when its caller no longer waits. */
  settled(call: PendingCall): void {
    if (this.#queues.size === 0 || call.routed === undefined) return;
    const queue = this.#queues.get(fullKey(call.routed.entity, call.routed.key));
    if (queue?.inFlight.delete(call)) this.#flush(queue);
  }

  /** Sends the messages that have waited for an owner. */
  ownersChanged(): void {
    for (const call of this.#system.signals.callsToOthers()) this.#resends.awaitIfRerouted(call);
    this.retry();
    this.#followers.ownersChanged();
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

  stop(): void {
    this.#resends.stop();
    const lost = [...this.#queues.values()].flatMap(({ waiting }) => waiting.filter(({ call }) => !call));
    const line = `at least ${lost.length} casts and messages to entities are lost, because they still wait for their keys. Give stop() a longer drain time`;
    if (lost.length > 0) this.#system.logger.report('MESSAGES_LOST_AT_SHUTDOWN', line);
  }
}
