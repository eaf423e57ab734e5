/**
 * When two nodes join, the locker of each node locks its own partition for the exchange of names.
 *
 * 1. Peers that want to join wait in a queue. After a short random time, a locker locks its partition for a
 *    join with one of them and tells that peer with `lock_set`.
 * 2. The peer locks its own partition and answers with `lock_set`, or with a refusal. After a refusal both
 *    try again later.
 * 3. When the join is over, both free their locks.
 *
 * Each lock has a requester, and a node that is locked for one requester refuses all others. Both lockers use
 * the same requester: the sorted list of their two pids. So they do not refuse each other on nodes that
 * belong to both partitions. The locker that starts also locks the peer's node, so that the peer cannot start
 * a join with a third node meanwhile. Otherwise several lockers could wait for each other in a circle.
 *
 * @see OTP, global.erl, loop_the_locker/1
 */

import type { Random } from '../../platform/index.ts';
import { backoffMs } from '../../platform/wait.ts';
import type { Pid } from '../../term/identifiers.ts';
import { compareTerms } from '../../term/order.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import { LockGate } from './lock-gate.ts';
import { bossOf, ClusterLock, type LockContext } from './locks.ts';
import { GLOBAL, type Lock, type LockSet, lockSet, PROXY_VSN, VERIFY_CONNECT_VSN } from './messages.ts';
import type { Members } from './partitions.ts';

/**
 * How long a locker waits before it locks its partition. The time is random, so that two lockers do not
 * always start at the same moment. OTP waits for 200 ms.
 */
const START_DELAY_MS = [5, 40] as const;
/** As in OTP. */
const LONGEST_DELAY_MS = 3_000;
/**
 * How long joins wait for the connection to a new member. The attempts to connect normally end sooner. Joins
 * do not cut them short, because joins always wait when many nodes start together.
 */
const CONNECT_WAIT_MS = 90_000;

interface Peer {
  readonly node: string;
  readonly locker: Pid;
  readonly vsn: number;
  readonly myTag: number;
  readonly peerTag: unknown;
}

/** Messages to name servers that must be sent before the lock is freed. */
type FinalMessages = readonly (readonly [node: string, message: Tuple])[];

type Phase =
  | { readonly kind: 'idle' }
  /** Nodes are being asked for the lock. `cancelled` is set if the join ends meanwhile. */
  | { readonly kind: 'locking'; readonly peer: Peer; cancelled: FinalMessages | undefined }
  /** Our partition is locked. The peer's `lock_set` has not arrived. */
  | { readonly kind: 'awaiting'; readonly peer: Peer; readonly lock: ClusterLock }
  /** Both partitions are locked. */
  | { readonly kind: 'locked'; readonly peer: Peer; readonly lock: ClusterLock }
  | { readonly kind: 'freeing' };

interface LockerOptions extends LockContext {
  readonly members: Members;
  readonly pid: Pid;
  readonly random: Random;
  readonly joinLimitMs: () => number;
  readonly locked: (node: string, myTag: number, lock: Lock) => void;
  /** Called when the join with `node` has kept the lock for too long. */
  readonly stuck: (node: string) => void;
  readonly giveUp: (node: string, why: string) => void;
}

const IDLE: Phase = { kind: 'idle' };

export class Locker {
  readonly gate: LockGate;
  readonly #o: LockerOptions;
  /** The other members of our partition. */
  readonly #known = new Set<string>();
  #queue: Peer[] = [];
  #phase: Phase = IDLE;
  /** Messages of other lockers that arrived while this locker was busy. */
  #deferred: LockSet[] = [];
  #startTimer: number | undefined;
  #limitTimer: number | undefined;
  #refusals = 0;
  #hasJustJoined = false;

  constructor(options: LockerOptions) {
    this.#o = options;
    this.gate = new LockGate({
      ...options,
      isReady: (node) => options.members.connected.has(node),
      limitMs: CONNECT_WAIT_MS,
      isWanted: () => this.#queue.length > 0,
      resume: () => this.#next(),
    });
  }

  get isIdle(): boolean {
    return this.#phase === IDLE && this.#queue.length === 0;
  }

  add(peer: Peer): void {
    this.#queue.push(peer);
    this.#next();
  }

  addKnown(nodes: Iterable<string>): void {
    for (const node of nodes) this.#known.add(node);
  }

  removeKnown(node: string): void {
    this.#known.delete(node);
  }

  joinEnded(node: string, myTag: number, messages: FinalMessages = []): void {
    this.#queue = this.#queue.filter((peer) => peer.node !== node || peer.myTag !== myTag);
    const phase = this.#phase;
    if (!('peer' in phase) || phase.peer.node !== node || phase.peer.myTag !== myTag) return;
    if (phase.kind === 'locking') {
      phase.cancelled = messages;
      return;
    }
    this.#sendAll(messages);
    if (phase.kind === 'locked') {
      this.#hasJustJoined = true;
      this.#refusals = 0;
    }
    this.#free(phase.lock);
  }

  lockSet(message: LockSet): void {
    const phase = this.#phase;
    const isOfPeer = 'peer' in phase && phase.peer.node === message.node;
    if (phase.kind === 'awaiting' && isOfPeer) {
      this.#answered(phase, message);
      return;
    }
    // A refusal matters only if it comes from the peer for which this locker sets its locks.
    if (!message.isSet && !(phase.kind === 'locking' && isOfPeer)) return;
    if (phase === IDLE) this.#respond(message);
    else this.#deferred.push(message);
  }

  #answered(phase: Extract<Phase, { kind: 'awaiting' }>, { isSet, myTag }: LockSet): void {
    const { peer, lock } = phase;
    if (myTag !== undefined && myTag !== peer.myTag) return;
    if (isSet) this.#locked(peer, lock);
    else {
      this.#refusals += 1;
      this.#free(lock);
    }
  }

  /** The peer has locked its partition, so we lock ours. */
  #respond({ node, locker, isSet, myTag }: LockSet): void {
    if (!isSet) return;
    const peer = this.#queue.find((one) => one.node === node && (myTag === undefined || myTag === one.myTag));
    if (peer === undefined) {
      const message = lockSet(this.#o.pid, false, [...this.#known]);
      this.#o.actions.add({ type: 'send_pid', from: 'locker', to: locker, message });
      return;
    }
    // The peer keeps its own partition locked until it has an answer.
    if (!this.gate.pass()) {
      this.#send(peer, false);
      return;
    }
    this.#lockFor(peer, false, (lock) => {
      this.#send(peer, true);
      this.#locked(peer, lock);
    });
  }

  #locked(peer: Peer, lock: ClusterLock): void {
    this.#phase = { kind: 'locked', peer, lock };
    this.#o.locked(peer.node, peer.myTag, lock.lock);
  }

  #next(): void {
    if (this.#phase !== IDLE) return;
    const message = this.#deferred.shift();
    if (message !== undefined) {
      this.#respond(message);
      this.#next();
      return;
    }
    if (this.#queue.length === 0 || this.#startTimer !== undefined) return;
    const delayMs = this.#hasJustJoined ? 0 : this.#startDelayMs();
    this.#hasJustJoined = false;
    this.#startTimer = this.#o.actions.startTimer(delayMs, () => {
      this.#startTimer = undefined;
      if (this.#phase !== IDLE) return;
      if (this.#o.locks.isGlobalSet) this.#next();
      else this.#start();
    });
  }

  #startDelayMs(): number {
    const [shortest, longest] = START_DELAY_MS;
    return this.#o.random.between(shortest, backoffMs(this.#refusals + 1, longest, LONGEST_DELAY_MS));
  }

  #start(): void {
    this.#queue = this.#queue.filter(({ node }) => !this.#known.has(node));
    if (this.#queue.length === 0 || !this.gate.pass()) return;
    const peer = this.#queue[this.#o.random.between(0, this.#queue.length - 1)]!;
    this.#lockFor(peer, true, (lock) => {
      const phase = { kind: 'awaiting', peer, lock } as const;
      this.#phase = phase;
      this.#send(peer, true);
      // The peer's answer may have arrived while we were locking.
      const answers = this.#deferred.filter(({ node }) => node === peer.node);
      this.#deferred = this.#deferred.filter(({ node }) => node !== peer.node);
      for (const message of answers) if (this.#phase === phase) this.#answered(phase, message);
    });
  }

  /**
   * @param isStarting - whether this node locks before the peer does. Then it also locks the peer's node, and
   * does not tell the peer if it cannot get all locks.
   * @param then - not called if a node refuses the lock or the join ends meanwhile
   */
  #lockFor(peer: Peer, isStarting: boolean, then: (lock: ClusterLock) => void): void {
    const { actions, pid, joinLimitMs, stuck } = this.#o;
    const lock = new ClusterLock(this.#o, tuple(GLOBAL, [pid, peer.locker].sort(compareTerms)));
    const phase: Phase = { kind: 'locking', peer, cancelled: undefined };
    this.#phase = phase;
    actions.stopTimer(this.#startTimer);
    this.#startTimer = undefined;
    this.#setInOrder(lock, isStarting ? [peer.node] : [], (isSet) => {
      if (isSet && phase.cancelled === undefined) {
        this.#limitTimer = actions.startTimer(joinLimitMs(), () => {
          this.#limitTimer = undefined;
          stuck(peer.node);
        });
        then(lock);
        return;
      }
      if (phase.cancelled === undefined) this.#refusals += 1;
      else this.#sendAll(phase.cancelled);
      if (!isStarting) this.#send(peer, false);
      this.#free(lock);
    });
  }

  /** Locks the boss (`bossOf`), then this node and `extra`, then the rest, as OTP's lock_nodes_safely/3. */
  #setInOrder(lock: ClusterLock, extra: readonly string[], then: (isSet: boolean) => void): void {
    const { self, locks } = this.#o;
    const known = [...this.#known];
    const boss = bossOf([self, ...known]);
    // If this node refuses, a lock on the boss would only delay other nodes.
    if (boss !== self && !locks.canSet(lock.lock)) {
      then(false);
      return;
    }
    const near = [self, ...extra].filter((node) => node !== boss);
    const others = known.filter((node) => node !== boss);
    const setNext = ([nodes, ...rest]: readonly (readonly string[])[]): void => {
      if (nodes === undefined) then(true);
      else lock.set(nodes, (isSet) => (isSet ? setNext(rest) : then(false)));
    };
    setNext([[boss], near, others]);
  }

  #free(lock: ClusterLock): void {
    this.#o.actions.stopTimer(this.#limitTimer);
    this.#limitTimer = undefined;
    this.#phase = { kind: 'freeing' };
    lock.release(() => {
      this.#phase = IDLE;
      this.#next();
    });
  }

  #send(peer: Peer, isSet: boolean): void {
    const { pid, actions } = this.#o;
    const tag = peer.vsn < VERIFY_CONNECT_VSN ? undefined : peer.peerTag;
    const message = lockSet(pid, isSet, [...this.#known], tag);
    if (peer.vsn < PROXY_VSN) actions.add({ type: 'send_pid', from: 'locker', to: peer.locker, message });
    else actions.cast('locker', peer.node, message);
  }

  #sendAll(messages: FinalMessages): void {
    for (const [node, message] of messages) this.#o.actions.cast('locker', node, message);
  }
}
