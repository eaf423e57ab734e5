/**
 * Locks that the user's program sets, as in Erlang with `global:set_lock/3`, `del_lock/2` and `trans/4`.
 * Each lock has an owner, a process whose end frees it. `held-lock.ts` takes and keeps one lock.
 */

import { checkNumber, checkOptions, show, wrongOption } from '../../checks.ts';
import { ExitError, NameTakenError } from '../../errors.ts';
import type { LockRows } from '../../platform/lock-rows.ts';
import { limitWait, waitFor } from '../../platform/wait.ts';
import type { LockOptions } from '../../process/global-registry.ts';
import {
  deadError,
  describePid,
  NOCONNECTION,
  NORMAL,
  type Process,
  type ProcessSystem,
  STOP_MS,
  stoppedError,
} from '../../process/index.ts';
import { Pid } from '../../term/identifiers.ts';
import { copyTerm } from '../../term/index.ts';
import { TermMap, textOf } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import type { Deadlines } from './deadlines.ts';
import { type Failure, HeldLock, type HeldLockOptions, TAKEN, type Wanted } from './held-lock.ts';
import { hold, retryPauseMs } from './locks.ts';
import type { Lock } from './messages.ts';

const LOCK_OPTIONS = ['nodes', 'retries', 'timeout', 'signal', 'holder'] as const;

interface UserLocksOptions extends Omit<HeldLockOptions, 'stopping'> {
  readonly deadlines: Deadlines;
  /** Resolves when a starting node has joined its cluster. Returns undefined after that. */
  readonly started: (signal: AbortSignal) => Promise<void> | undefined;
  /** Set if the node's storage has rows for locks. */
  readonly openRows: (() => LockRows) | undefined;
}

export class UserLocks {
  readonly #o: UserLocksOptions & HeldLockOptions;
  readonly #processes: ProcessSystem;
  /** The owner of locks without the option `holder`. */
  #defaultOwner: Process | undefined;
  /** The locks of `set`, by owner. */
  readonly #byOwner = new WeakMap<Process, TermMap<HeldLock[]>>();
  /** Each lock that is held or being taken, with the function that ends the watch on its owner. */
  readonly #locks = new Map<HeldLock, () => void>();
  /** For each call of `trans`, a process that lives as long, and the source of the function's signal. */
  readonly #running = new Map<Process, AbortController>();
  readonly #stopping = new AbortController();
  /** `run` tells this node from an earlier one with the same pids. */
  #stored: { readonly rows: LockRows; readonly run: string; last: number } | undefined;

  constructor(options: UserLocksOptions) {
    this.#o = { ...options, stopping: this.#stopping.signal };
    this.#processes = options.processes;
  }

  /** Returns false if the lock is still refused at the last retry. */
  async set(id: unknown, options: LockOptions): Promise<boolean> {
    checkOptions('', options, LOCK_OPTIONS);
    const kept = copyTerm(id);
    const owner = this.#owner(options.holder);
    const lock = lockOf(kept, owner.pid);
    const held = await this.#acquire(lock, owner, options, lock !== kept);
    if (!(held instanceof HeldLock)) return false;
    await this.#free(lock, owner, options.nodes, held);
    return true;
  }

  async delete(id: unknown, options: LockOptions): Promise<void> {
    checkOptions('', options, LOCK_OPTIONS);
    const kept = copyTerm(id);
    const nodes = options.nodes === undefined ? undefined : checkNodes(options.nodes, 1);
    const owner = this.#owner(options.holder);
    await this.#free(lockOf(kept, owner.pid), owner, nodes);
  }

  /**
   * Frees what `set` has set on these nodes.
   * @param next - takes its place
   * @throws the reason of a loss, after the lock is freed, unless there is a `next`
   */
  async #free(lock: Lock, owner: Process, nodes: LockOptions['nodes'], next?: HeldLock): Promise<void> {
    const locks = this.#byOwner.getOrInsertComputed(owner, () => new TermMap());
    const earlier = locks.get(lock) ?? [];
    const freed = earlier.map(async (one) => {
      try {
        if (next === undefined && one.isInDoubt()) await one.confirm();
      } finally {
        await (nodes === undefined ? one.release() : one.releaseOn(nodes));
        if (one.isReleased) this.#forget(one);
      }
    });
    const left = nodes === undefined ? [] : earlier.filter(({ isReleased }) => !isReleased);
    if (next !== undefined) left.push(next);
    if (left.length > 0) locks.set(lock, left);
    else locks.delete(lock);
    await Promise.all(freed);
  }

  async trans<T>(id: unknown, fn: (signal: AbortSignal) => T | Promise<T>, options: LockOptions): Promise<T> {
    checkOptions('', options, LOCK_OPTIONS);
    if (typeof fn !== 'function') throw wrongOption('fn', 'a function', show(fn));
    const kept = copyTerm(id);
    const processes = this.#processes;
    const given = options.holder === undefined ? undefined : this.#owner(options.holder);
    this.#stopping.signal.throwIfAborted();
    const own = processes.start(hold, []);
    const owner = given ?? own;
    const lock = lockOf(kept, owner.pid);
    const told = new AbortController();
    this.#running.set(own, told);
    try {
      const held = await this.#acquire(lock, owner, options, lock !== kept);
      if (!(held instanceof HeldLock)) {
        const text = `cannot lock ${showTerm(lock.elements[0])}: ${held.why}, after ${options.retries} retries`;
        throw held === TAKEN
          ? new NameTakenError(id, text)
          : new ExitError(NOCONNECTION, 'the database', text);
      }
      // A drain waits for processes that still owe an answer.
      own.extra.deferredReplies = 1;
      return await this.#run(held, owner, told, fn);
    } finally {
      this.#running.delete(own);
      processes.end(own, NORMAL, undefined);
    }
  }

  async #run<T>(
    held: HeldLock,
    owner: Process,
    told: AbortController,
    fn: (signal: AbortSignal) => T | Promise<T>,
  ): Promise<T> {
    held.onLost = (reason) => told.abort(reason);
    const unwatch = this.#processes.whenEnded(owner, () =>
      told.abort(new Error(`the holder of the lock, ${describePid(owner.pid)}, has ended`)),
    );
    try {
      if (!owner.alive) throw deadError(owner);
      this.#stopping.signal.throwIfAborted();
      const result = await fn(checking(told.signal, () => held.check()));
      if (held.isReleased) this.#stopping.signal.throwIfAborted();
      await held.confirm();
      return result;
    } finally {
      unwatch();
      await held.release();
      this.#forget(held);
    }
  }

  /** A node that connects gets each lock at once, which also finds rivals. */
  nodeUp(node: string): void {
    for (const held of this.#locks.keys()) held.renewOn(node);
  }

  /** Tells the holders whose lock is lost. */
  check(): void {
    for (const held of this.#locks.keys()) held.check();
  }

  /** Refuses new locks, and tells the functions that hold one. */
  beginStop(): void {
    const reason = stoppedError(this.#processes);
    // Otherwise the node would end them with the processes of the program.
    for (const own of this.#running.keys()) own.supervised = true;
    for (const told of [this.#stopping, ...this.#running.values()]) told.abort(reason);
  }

  /** Waits for the functions, and frees all locks. */
  async finishStop(): Promise<void> {
    const processes = this.#processes;
    const { stopTime } = processes;
    const ended = [...this.#running.keys()].map(({ pid }) => processes.ended(pid));
    if (ended.length > 0) await stopTime.wait(Promise.all(ended), STOP_MS.processes);
    for (const own of this.#running.keys()) processes.end(own, NORMAL, undefined);
    for (const held of this.#locks.keys()) held.drop();
    if (this.#stored !== undefined) await stopTime.wait(this.#stored.rows.close(), STOP_MS.discovery);
  }

  /** @param isOwners - whether the owner is the requester, because the program has named none */
  #acquire(lock: Lock, owner: Process, options: LockOptions, isOwners: boolean): Promise<HeldLock | Failure> {
    let last: Failure = { why: 'the nodes have not answered yet', counts: false };
    const attempt = async (nodes: Wanted['nodes'], signal: AbortSignal): Promise<HeldLock | Failure> => {
      const held = new HeldLock(this.#o, {
        lock,
        nodes,
        stored: nodes ? undefined : this.#rowOf(lock, isOwners),
      });
      const failure = await this.#take(held, owner, signal);
      last = failure ?? last;
      return failure ?? held;
    };
    return this.#o.deadlines.run(
      options,
      () => [`lock ${showTerm(lock.elements[0])}`, `${last.why}. Retry later, or give a longer timeout`],
      async (signal) => {
        const over = new AbortController();
        const unlink = limitWait([signal, this.#stopping.signal], (reason) => over.abort(reason));
        try {
          return await this.#tryRepeatedly(attempt, owner, options, over.signal);
        } finally {
          unlink();
        }
      },
    );
  }

  async #tryRepeatedly(
    attempt: (nodes: Wanted['nodes'], signal: AbortSignal) => Promise<HeldLock | Failure>,
    owner: Process,
    options: LockOptions,
    signal: AbortSignal,
  ): Promise<HeldLock | Failure> {
    const { retries = Number.POSITIVE_INFINITY } = options;
    checkNumber('retries', retries, 0, Number.POSITIVE_INFINITY);
    const nodes = options.nodes === undefined ? undefined : checkNodes(options.nodes, 1);
    this.#stopping.signal.throwIfAborted();
    const started = nodes === undefined ? this.#o.started(signal) : undefined;
    if (started !== undefined) await started;
    for (let tries = 1, refusals = 0; ; tries++) {
      signal.throwIfAborted();
      if (!owner.alive) throw deadError(owner);
      const outcome = await attempt(nodes, signal);
      if (outcome instanceof HeldLock || (outcome.counts && refusals++ >= retries)) return outcome;
      await this.#pause(tries, owner, signal);
    }
  }

  async #take(held: HeldLock, owner: Process, signal: AbortSignal): Promise<Failure | undefined> {
    const ownerEnded = (): void => {
      this.#locks.delete(held);
      held.drop();
    };
    this.#locks.set(held, this.#processes.whenEnded(owner, ownerEnded));
    try {
      const failure = await held.take(signal);
      signal.throwIfAborted();
      if (!owner.alive) throw deadError(owner);
      if (failure !== undefined) await this.#abandon(held, signal);
      return failure;
    } catch (error) {
      await this.#abandon(held, signal);
      throw owner.alive ? error : deadError(owner);
    }
  }

  async #abandon(held: HeldLock, signal: AbortSignal): Promise<void> {
    await held.release(signal);
    held.drop();
    this.#forget(held);
  }

  #forget(held: HeldLock): void {
    this.#locks.get(held)?.();
    this.#locks.delete(held);
  }

  #rowOf({ elements: [resource, requester] }: Lock, isOwners: boolean): Wanted['stored'] {
    const { openRows, processes } = this.#o;
    if (openRows === undefined) return undefined;
    this.#stored ??= {
      rows: openRows(),
      run: Buffer.from(processes.random.bytes(12)).toString('hex'),
      last: 0,
    };
    const { rows, run } = this.#stored;
    const holder = `${run} ${++this.#stored.last}`;
    return {
      rows,
      row: {
        resource: textOf(resource),
        requester: (isOwners ? run : '') + textOf(requester),
        holder,
      },
    };
  }

  #pause(refusals: number, owner: Process, signal: AbortSignal | undefined): Promise<void> {
    const { clock, random } = this.#processes;
    return waitFor<void>([signal], (resolve) => {
      const timer = clock.setTimeout(resolve, retryPauseMs(refusals, random));
      const unwatch = this.#processes.whenEnded(owner, () => resolve());
      return () => {
        clock.clearTimeout(timer);
        unwatch();
      };
    });
  }

  #owner(pid: Pid | undefined): Process {
    if (pid === undefined) {
      if (this.#defaultOwner?.alive !== true) this.#defaultOwner = this.#processes.start(hold, []);
      return this.#defaultOwner;
    }
    const process = pid instanceof Pid ? this.#processes.lookup(pid) : undefined;
    if (process === undefined)
      throw wrongOption(
        'holder',
        `a live process of ${this.#processes.node}`,
        pid instanceof Pid ? showTerm(pid) : show(pid),
      );
    return process;
  }
}

/** Makes the signal call `check` before it says whether it is aborted. */
function checking(signal: AbortSignal, check: () => void): AbortSignal {
  const isAborted = (): boolean => {
    check();
    return Reflect.get(AbortSignal.prototype, 'aborted', signal);
  };
  const throwIfAborted = (): void => {
    if (isAborted()) throw signal.reason;
  };
  return Object.defineProperties(signal, {
    aborted: { get: isAborted },
    throwIfAborted: { value: throwIfAborted },
  });
}

/** A pair is a whole lock: resource and requester. Any other term is a resource, requested by `holder`. */
function lockOf(id: unknown, holder: Pid): Lock {
  return id instanceof Tuple && id.length === 2 ? (id as Lock) : tuple(id, holder);
}

export function checkNodes(nodes: unknown, least: 0 | 1): readonly string[] {
  if (Array.isArray(nodes) && nodes.length >= least && nodes.every((one) => typeof one === 'string'))
    return nodes;
  throw wrongOption('nodes', `names of nodes${least === 0 ? '' : ', at least one'}`, show(nodes));
}
