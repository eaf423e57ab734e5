/**
 * A lock is `{Resource, Requester}`: while one requester has a resource, all others are refused. The
 * requester is any term, and several processes can hold a lock for the same requester. The resource is free
 * when the last of them has freed its lock or ended. The resource `global` protects all names.
 */

import { actor } from '../../actor/actor.ts';
import type { Random } from '../../platform/index.ts';
import { backoffMs } from '../../platform/wait.ts';
import type { AnyActor } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { ByPid } from '../../term/by-pid.ts';
import type { Pid } from '../../term/identifiers.ts';
import { compareTerms, equalTerms } from '../../term/order.ts';
import { TermMap } from '../../term/term-map.ts';
import { tuple } from '../../term/tuple.ts';
import type { Actions } from './actions.ts';
import { delLock, GLOBAL, type Lock, setLock } from './messages.ts';

/** OTP waits 125 ms first, and up to 8 s later. With shorter pauses, a node gets a free lock sooner. */
const FIRST_RETRY_MS = 16;
const LONGEST_RETRY_MS = 1_000;

interface Held {
  readonly resource: unknown;
  readonly requester: unknown;
  readonly holders: Set<Pid>;
}

/** The permission to change names: a process that holds the lock on names, or the lock of a join. */
export type Authority = Pid | { readonly lock: Lock | undefined };

export class LockTable {
  readonly #locks = new TermMap<Held>();
  readonly #byPid = new ByPid<Held>();
  /** Whether the last holder of the lock on names ended without freeing it. */
  #globalHolderEnded = false;

  canSet(lock: Lock): boolean {
    const held = this.#locks.get(lock.elements[0]);
    return held === undefined || equalTerms(held.requester, lock.elements[1]);
  }

  /** Returns `held` if `pid` had the lock already, and `refused` if another requester has it. */
  set(lock: Lock, pid: Pid): 'set' | 'held' | 'refused' {
    if (!this.canSet(lock)) return 'refused';
    const [resource, requester] = lock.elements;
    let held = this.#locks.get(resource);
    if (held === undefined) {
      held = { resource, requester, holders: new Set() };
      this.#locks.set(resource, held);
    }
    if (held.holders.has(pid)) return 'held';
    held.holders.add(pid);
    this.#byPid.add(pid, held);
    return 'set';
  }

  delete(lock: Lock, pid: Pid): boolean {
    const held = this.#locks.get(lock.elements[0]);
    if (held === undefined || !equalTerms(held.requester, lock.elements[1])) return false;
    return this.#release(held, pid, false);
  }

  processEnded(pid: Pid): void {
    for (const held of [...this.#byPid.of(pid)]) this.#release(held, pid, true);
  }

  #release(held: Held, pid: Pid, hasEnded: boolean): boolean {
    if (!held.holders.delete(pid)) return false;
    this.#byPid.remove(pid, held);
    if (held.holders.size > 0) return true;
    this.#locks.delete(held.resource);
    if (held.resource === GLOBAL) this.#globalHolderEnded = hasEnded;
    return true;
  }

  /** Whether names are being changed or exchanged right now. */
  get isGlobalSet(): boolean {
    return this.#locks.has(GLOBAL);
  }

  /** The process of a Beamish node holds at most one lock. */
  userLockOf(pid: Pid): Lock | undefined {
    const held = this.#byPid.of(pid).find(({ resource }) => resource !== GLOBAL);
    return held && tuple(held.resource, held.requester);
  }

  holderOf(resource: unknown): Pid | undefined {
    return this.#locks.get(resource)?.holders.values().next().value;
  }

  holdsGlobal(pid: Pid): boolean {
    return this.#locks.get(GLOBAL)?.holders.has(pid) ?? false;
  }

  /**
   * Whether the lock that permits a change of names is still set. A change can arrive after its lock is gone,
   * because the sender was suspended or its connection broke. Such a change must be ignored, because no later
   * message would correct it.
   */
  covers(by: Authority): boolean {
    if (!('lock' in by)) return this.holdsGlobal(by);
    const held = this.#locks.get(GLOBAL);
    // The join may have set no lock on this node, or freed it already. Then the change is valid. But if the
    // last holder of the lock ended without freeing it, the change may be late.
    if (held === undefined) return !this.#globalHolderEnded;
    return by.lock !== undefined && equalTerms(held.requester, by.lock.elements[1]);
  }
}

/**
 * The node with the greatest name, which OTP calls the boss. Every node locks the boss first. So of several
 * nodes that want the same lock, only one continues with the other nodes.
 */
export function bossOf(nodes: readonly string[]): string;
export function bossOf(nodes: Iterable<string>): string | undefined;
export function bossOf(nodes: Iterable<string>): string | undefined {
  let boss: string | undefined;
  for (const node of nodes) if (boss === undefined || compareTerms(atom(node), atom(boss)) > 0) boss = node;
  return boss;
}

/** The pause is random, so that nodes that want the same lock do not try again at the same moment. */
export function retryPauseMs(refusals: number, random: Random): number {
  return random.between(1, backoffMs(refusals, FIRST_RETRY_MS, LONGEST_RETRY_MS));
}

/** A process that only lives. It is an actor, because the end of a process in `receive()` costs an error. */
export const hold: AnyActor = actor('hold', (self) => {
  self.onMessage(() => {});
  return {};
});

export interface LockContext {
  readonly self: string;
  readonly locks: LockTable;
  readonly actions: Actions;
  readonly startHolder: () => Pid;
}

/**
 * One lock on several nodes. Each `ClusterLock` has a holder process of its own, which ends when the lock is
 * freed. This is necessary for nodes that were suspended: such a node can handle `set_lock` long after its
 * connection broke, when `del_lock` no longer arrives. It then monitors the holder, learns that this process
 * has ended, and frees the lock.
 */
export class ClusterLock {
  readonly lock: Lock;
  readonly holder: Pid;
  isReleased = false;
  readonly #context: LockContext;
  /** The nodes on which the lock may be set. */
  readonly #nodes = new Set<string>();

  constructor(context: LockContext, lock: Lock) {
    this.#context = context;
    this.lock = lock;
    this.holder = context.startHolder();
  }

  /** `isSet` is false if a node refused the lock. Nodes that do not answer are ignored. */
  set(nodes: readonly string[], then: (isSet: boolean) => void): void {
    const { self, locks, actions } = this.#context;
    if (nodes.length > 1 && nodes.includes(self) && !locks.canSet(this.lock)) {
      then(false);
      return;
    }
    for (const node of nodes) this.#nodes.add(node);
    actions.call(this.holder, nodes, setLock(this.lock), (replies) => {
      const refused = replies.filter(([, reply]) => reply !== true);
      for (const [node] of refused) this.#nodes.delete(node);
      then(refused.length === 0);
    });
  }

  /** Does not wait for a node before it frees the next one. Call `release` when `set` has ended. */
  releaseAtOnce(): void {
    this.isReleased = true;
    this.#context.actions.call(this.holder, [...this.#nodes], delLock(this.lock), () => {});
    this.#nodes.clear();
  }

  /** Frees the boss last. So the next node that gets the lock on the boss also gets it on all other nodes. */
  release(then: () => void = () => {}): void {
    const { actions } = this.#context;
    const boss = bossOf(this.#nodes);
    const others = [...this.#nodes].filter((node) => node !== boss);
    const free = (nodes: readonly string[], next: () => void): void =>
      actions.call(this.holder, nodes, delLock(this.lock), next);
    free(others, () =>
      free(boss === undefined ? [] : [boss], () => {
        actions.add({ type: 'end_holder', pid: this.holder });
        then();
      }),
    );
  }
}
