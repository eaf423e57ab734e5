/**
 * The registrar changes global names on all members. It locks the names on all of them, checks the change,
 * sends it to each member, and frees the lock. Requests that arrive meanwhile use the same lock.
 *
 * The lock has no queue: whoever asks while it is free gets it. So a registrar that is busy for long leaves
 * it free for a moment after each turn, and one that was refused asks again when it sees the lock freed.
 *
 * While this node awaits a node that it has lost, the registrar waits without the lock, so that it holds up
 * no other member. After that, it asks the members before it gives out a name, because they may reach that
 * node.
 *
 * @see OTP, global.erl, trans_all_known/1
 */
import type { Random } from '../../platform/index.ts';
import { Pid } from '../../term/identifiers.ts';
import { tuple } from '../../term/tuple.ts';
import type { Outcome, Replies } from './actions.ts';
import { LockGate } from './lock-gate.ts';
import { bossOf, ClusterLock, type LockContext, retryPauseMs } from './locks.ts';
import { GLOBAL, type Lock, type NameEntry, register, unregister, whoHolds } from './messages.ts';
import type { NameTable } from './names.ts';
import type { Members } from './partitions.ts';

/** `repair` waits for a random time, so that members that send the same name do so one after the other. */
const REPAIR_DELAY_MS = [20, 200] as const;
/** How often a postponed repair looks whether the lost nodes are back or given up. */
const LOOK_AGAIN_MS = 1_000;
const BATCH_SIZE = 256;
/** The pause before this node asks again for a name whose holder it knows only from another member. */
const ASK_AGAIN_MS = 250;
/** How many batches can share one lock. */
const MAX_BATCHES = 33;
/** How long this node may change names without a pause, and how long the other nodes then have to begin. */
const TURN_MS = 500;
const TURN_PAUSE_MS = 32;
/**
 * How long changes wait for the connection to a new member. It allows for three attempts without an answer
 * and the start of a fourth.
 */
const CONNECT_WAIT_MS = 25_000;

/** A change that this node's program asks for. */
export type Change =
  | {
      readonly kind: 'register' | 're_register';
      readonly name: unknown;
      readonly pid: Pid;
      readonly resolver: unknown;
    }
  | { readonly kind: 'unregister'; readonly name: unknown };

interface Repair {
  readonly kind: 'repair';
  readonly isPassedOn: boolean;
  readonly name: unknown;
  readonly entry: NameEntry | undefined;
}

interface Waiting {
  readonly request: number;
  readonly change: Change | Repair;
}

interface RegistrarOptions extends LockContext {
  readonly members: Members;
  readonly table: NameTable;
  readonly requester: Pid;
  readonly random: Random;
  readonly isAlive: (pid: Pid) => boolean;
  readonly joinLimitMs: () => number;
  readonly giveUp: (node: string, why: string) => void;
}

export class Registrar {
  readonly #gate: LockGate;
  readonly #o: RegistrarOptions;
  readonly #lock: Lock;
  /** The nodes on which the lock is set. A node lost meanwhile gets no changes, even if it is back. */
  #locked = new Set<string>();
  #waiting: Waiting[] = [];
  readonly #postponed = new Set<Waiting>();
  /** Set while changes wait for `awaited`. */
  #awaitTimer: number | undefined;
  #isBusy = false;
  #refusals = 0;
  /** Set during the pause after a refusal. */
  #retryTimer: number | undefined;
  /** Whether another node had the lock after the last event. */
  #wasTaken = false;
  /** Set from the first lock of a turn on, until the turn is over. */
  #turnTimer: number | undefined;

  constructor(options: RegistrarOptions) {
    this.#o = options;
    this.#lock = tuple(GLOBAL, options.requester);
    this.#gate = new LockGate({
      ...options,
      // Until its `in_sync`, a member may not know this node, and so register names without telling it. This
      // node would take them for free, and overwrite them.
      isReady: (node) => options.members.synced.has(node),
      limitMs: CONNECT_WAIT_MS,
      isWanted: () => this.#waiting.length > 0,
      resume: () => this.#next(),
    });
  }

  /** The lost and the doubtful nodes for which changes wait. */
  get awaited(): string[] {
    const { members } = this.#o;
    const { watched, connected } = members;
    const doubtful = [...members.known.keys()].filter((one) => connected.has(one) && watched.isDoubtful(one));
    return [...new Set([...members.awaited, ...doubtful])];
  }

  /** Must be called after each event. */
  check(): void {
    this.#gate.check();
    this.retryIfFreed();
    if (this.#awaitTimer === undefined || this.awaited.length > 0) return;
    this.#o.actions.stopTimer(this.#awaitTimer);
    this.#awaitTimer = undefined;
    this.#next();
  }

  /** @param request - the number of the `settle` action that will report the outcome */
  change(request: number, change: Change): void {
    // A name that is taken in this node's table is taken everywhere, so it is refused without a lock.
    const holder = change.kind === 'register' ? this.#holderOf(change.name) : undefined;
    if (holder !== undefined) this.#settle(request, { done: false, holder });
    else {
      this.#waiting.push({ request, change });
      this.#next();
    }
  }

  /**
   * Sends a name to all members again, because the process that changed it ended before all members had the
   * change. Nothing is sent if the name has changed again meanwhile.
   *
   * @param isPassedOn - whether this node has just got the change from a member that has lost another one
   */
  repair(name: unknown, entry: NameEntry | undefined, isPassedOn = false): void {
    if (this.#o.members.known.size === 0) return;
    // After the delay, this node also knows which other members are lost.
    this.#o.actions.startTimer(this.#o.random.between(...REPAIR_DELAY_MS), () => {
      this.#waiting.push({ request: 0, change: { kind: 'repair', name, entry, isPassedOn } });
      this.#next();
    });
  }

  withdraw(request: number): void {
    this.#waiting = this.#waiting.filter((one) => one.request !== request);
    for (const one of this.#postponed) if (one.request === request) this.#postponed.delete(one);
  }

  forget(node: string): void {
    this.#locked.delete(node);
  }

  #holderOf(name: unknown): Pid | undefined {
    const pid = this.#o.table.get(name)?.pid;
    return pid?.node === this.#o.self && !this.#o.isAlive(pid) ? undefined : pid;
  }

  #next(): void {
    if (this.#isBusy || this.#waiting.length === 0 || this.#mustAwait() || !this.#gate.pass()) return;
    this.#isBusy = true;
    const { self, members, actions } = this.#o;
    const known = [...members.known.keys()];
    const nodes = [self, ...known];
    this.#locked = new Set(nodes);
    const lock = new ClusterLock(this.#o, this.#lock);
    const wait = members.watched.beginWait(nodes);
    const timer = wait && actions.startTimer(wait.limitMs, () => lock.releaseAtOnce());
    const mayGoOn = (isSet: boolean): boolean => isSet && !lock.isReleased && this.awaited.length === 0;
    const end = (isSet: boolean): void => {
      actions.stopTimer(timer);
      wait?.end();
      const hasNewMember = [...members.known.keys()].some((node) => !known.includes(node));
      if (!mayGoOn(isSet) || hasNewMember) this.#retry(lock);
      else {
        this.#refusals = 0;
        this.#turnTimer ??= actions.startTimer(TURN_MS, () => (this.#turnTimer = undefined));
        this.#perform(lock, 1);
      }
    };
    lock.set([bossOf(nodes)], (isBossSet) => (mayGoOn(isBossSet) ? lock.set(nodes, end) : end(false)));
  }

  #mustAwait(): boolean {
    const { members, actions, joinLimitMs } = this.#o;
    if (this.awaited.length === 0) return false;
    this.#awaitTimer ??= actions.startTimer(joinLimitMs(), () => {
      // Such a node is heard, but its name server does not join.
      for (const node of members.awaited) if (!members.watched.isDoubtful(node)) members.missed.delete(node);
      this.#awaitTimer = undefined;
      this.#next();
    });
    return true;
  }

  #retry(lock: ClusterLock): void {
    lock.release();
    this.#refusals += 1;
    this.#endTurn();
    this.#retryAfter(this.#refusals);
  }

  #retryAfter(refusals: number): void {
    const { actions, random } = this.#o;
    actions.stopTimer(this.#retryTimer);
    this.#retryTimer = actions.startTimer(retryPauseMs(refusals, random), () => this.#continue());
  }

  /** Must be called after each request to this node's server. */
  retryIfFreed(): void {
    const { locks, self } = this.#o;
    const holder = locks.holderOf(GLOBAL);
    if (holder === undefined && this.#wasTaken && this.#retryTimer !== undefined) this.#retryAfter(1);
    this.#wasTaken = holder !== undefined && holder.node !== self;
  }

  #endTurn(): void {
    this.#o.actions.stopTimer(this.#turnTimer);
    this.#turnTimer = undefined;
  }

  #release(lock: ClusterLock): void {
    lock.release(() => {
      if (this.#waiting.length === 0) this.#endTurn();
      else if (this.#turnTimer === undefined && this.#locked.size > 1) {
        this.#o.actions.startTimer(TURN_PAUSE_MS, () => this.#continue());
        return;
      }
      this.#continue();
    });
  }

  #continue(): void {
    this.#retryTimer = undefined;
    this.#isBusy = false;
    this.#next();
  }

  /** @param round - the number of this batch under the same lock, from 1 */
  #perform(lock: ClusterLock, round: number): void {
    const batch = this.#o.members.awaited.length > 0 ? [] : this.#waiting.splice(0, BATCH_SIZE);
    let left = batch.length;
    if (left === 0) {
      this.#release(lock);
      return;
    }
    const done = (): void => {
      left -= 1;
      if (left > 0) return;
      // A program that registers many names in a row sends its next request as soon as it has the answer. The
      // same lock can serve that request too.
      if (round === MAX_BATCHES || this.#turnTimer === undefined) this.#release(lock);
      else this.#o.actions.startTimer(0, () => this.#perform(lock, round + 1));
    };
    const send = (replies: Replies): void => {
      for (const [at, one] of batch.entries()) {
        const { request, change } = one;
        const other = change.kind === 'register' ? this.#otherHolder(replies, at) : undefined;
        if (change.kind === 'repair') this.#sendRepair(lock, change, done);
        else if (other === undefined) this.#sendChange(lock, request, change, done);
        else {
          this.#refuseOrPostpone(one, other);
          done();
        }
      }
    };
    const { self, members, actions } = this.#o;
    const locked = [...this.#locked];
    const others = locked.filter((node) => node !== self && members.watched.isWatched(node));
    if (!locked.some(members.watched.isIncomplete)) send([]);
    else actions.call(lock.holder, others, whoHolds(batch.map(({ change }) => change.name)), send);
  }

  /** A member knows best whether one of its own processes has a name. */
  #otherHolder(replies: Replies, at: number): Pid | undefined {
    for (const [node, holders] of replies) {
      const pid: unknown = Array.isArray(holders) ? holders[at] : undefined;
      if (pid instanceof Pid && (pid.node === node || !this.#locked.has(pid.node))) return pid;
    }
    return undefined;
  }

  /** The member may only be late with giving up the holder's node. So witnesses must confirm the holder. */
  #refuseOrPostpone(one: Waiting, holder: Pid): void {
    const { members, actions } = this.#o;
    if (members.watched.whereis(one.change.name) === holder) {
      this.#settle(one.request, { done: false, holder });
      return;
    }
    this.#postponed.add(one);
    if (!members.known.has(holder.node)) actions.add({ type: 'inquire', node: holder.node });
    actions.startTimer(ASK_AGAIN_MS, () => {
      if (this.#postponed.delete(one)) this.#waiting.push(one);
      this.#next();
    });
  }

  #sendChange(lock: ClusterLock, request: number, change: Change, done: () => void): void {
    const { kind, name } = change;
    const kept = kind === 'register' ? undefined : this.#o.members.watched.whereis(name);
    const holder = this.#holderOf(name) ?? (kept?.node === this.#o.self ? undefined : kept);
    const isRefused =
      kind === 'register' ? holder !== undefined : kind === 'unregister' && holder === undefined;
    if (isRefused) {
      this.#settle(request, { done: false, holder });
      done();
      return;
    }
    const message = kind === 'unregister' ? unregister(name) : register(name, change.pid, change.resolver);
    this.#o.actions.call(lock.holder, [...this.#locked], message, () => {
      this.#settle(request, { done: true, holder });
      done();
    });
  }

  #sendRepair(lock: ClusterLock, { name, entry, isPassedOn }: Repair, done: () => void): void {
    const { table, members, actions, self } = this.#o;
    // A name that the table lacks may have got its holder from a lost node, which other members still reach.
    const mustWait = entry === undefined && !isPassedOn && members.watched.missesLiveNode();
    if (mustWait) this.#postponeDeletion(name);
    if (mustWait || table.get(name) !== entry) {
      done();
      return;
    }
    const message = entry === undefined ? unregister(name) : register(name, entry.pid, entry.resolver);
    const others = [...this.#locked].filter((node) => node !== self);
    actions.call(lock.holder, others, message, done);
  }

  #postponeDeletion(name: unknown): void {
    const { table, members, actions } = this.#o;
    actions.startTimer(LOOK_AGAIN_MS, () => {
      if (table.get(name) !== undefined) return;
      if (members.watched.missesLiveNode()) this.#postponeDeletion(name);
      else this.repair(name, undefined);
    });
  }

  #settle(request: number, outcome: Outcome): void {
    this.#o.actions.add({ type: 'settle', request, outcome });
  }
}
