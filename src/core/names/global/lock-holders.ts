/**
 * One lock of the program on several nodes. It has a holder process for each node, which that node monitors.
 * So the node frees the lock even if `del_lock` does not arrive, or if it handles `set_lock` much too late.
 */
import { ExitError } from '../../errors.ts';
import { atMost, waitFor } from '../../platform/wait.ts';
import { NOPROC, NORMAL, type Process, type ProcessSystem } from '../../process/index.ts';
import { Pid } from '../../term/identifiers.ts';
import type { Tuple } from '../../term/tuple.ts';
import { bossOf, hold } from './locks.ts';
import { delLock, HELD, keepLock, type Lock, setLock, WAIT } from './messages.ts';
import { type Net, nameServerOf } from './net.ts';
import type { Patience } from './patience.ts';

/**
 * `held`: the node had the lock of this holder already. `absent`: it has no name server. A pid: that process
 * has the lock there.
 */
type Answer = 'held' | 'set' | 'refused' | 'wait' | 'absent' | 'silent' | Pid;

export interface HoldersOptions {
  readonly processes: ProcessSystem;
  readonly net: Net;
  /** How long a node may take to answer. After that, the lock is set without it. */
  readonly answerLimitMs: number;
  readonly patience: Patience;
}

/** Holders that have sent `del_lock`, and only wait for the answer. Witnesses report them as ended. */
export const releasing: WeakSet<Process> = new WeakSet();

export class LockHolders {
  readonly #o: HoldersOptions;
  readonly #lock: Lock;
  readonly #byNode = new Map<string, Process>();
  /** The nodes of the last `set` that have no name server. */
  readonly absent = new Set<string>();

  constructor(options: HoldersOptions, lock: Lock) {
    this.#o = options;
    this.#lock = lock;
  }

  get nodes(): string[] {
    return [...this.#byNode.keys()];
  }

  /**
   * Locks the boss first (see `bossOf`), then all other nodes at once. Returns the first refusal, if any.
   * Nodes that do not answer are left out. `late`: the lock was given back, see `patience.ts`.
   */
  async set(nodes: readonly string[], signal: AbortSignal): Promise<'refused' | 'wait' | 'late' | undefined> {
    const { processes, net, patience } = this.#o;
    const boss = bossOf(nodes);
    const refused = new AbortController();
    const connected = nodes.filter((node) => net.isConnected(node));
    const setOn = async (node: string): Promise<void> => {
      // The question would undo a `disconnect()`.
      if (connected.includes(node) && !net.isConnected(node)) return;
      const answer = await this.#ask(node, setLock(this.#lock), [signal, refused.signal]);
      if (answer === 'set') return;
      this.end([node]);
      if (answer === 'absent') this.absent.add(node);
      if (answer === 'refused' || answer === 'wait') refused.abort(answer);
    };
    let isLate = false;
    const wait = patience.begin(nodes);
    const giveBack = (): void => {
      isLate = true;
      void this.release(this.nodes);
    };
    const timer = wait && processes.clock.setTimeout(giveBack, wait.limitMs);
    try {
      await setOn(boss);
      if (!refused.signal.aborted && !isLate)
        await Promise.all(nodes.filter((one) => one !== boss).map(setOn));
    } finally {
      processes.clock.clearTimeout(timer);
    }
    signal.throwIfAborted();
    wait?.end();
    return isLate ? 'late' : refused.signal.reason;
  }

  /** Sets the lock again, in case that the node is new, or has freed it. */
  renew(node: string): Promise<Answer> {
    const { processes, net } = this.#o;
    const canTell = node === processes.node || net.watch.isWatched(node);
    return this.#ask(node, (canTell ? keepLock : setLock)(this.#lock), []).catch(() => 'silent');
  }

  /** After an abort, only the end of the holders frees the lock. So it does on nodes that do not answer. */
  async release(nodes: readonly string[], signal?: AbortSignal): Promise<void> {
    const asked = nodes.filter((node) => this.#byNode.get(node)?.alive && this.answers(node));
    // A node across a cut learns from a witness that the lock is free.
    for (const node of asked) releasing.add(this.#holderOn(node));
    let isFreed = false;
    const answers = asked.map((node) => this.#ask(node, delLock(this.#lock), [signal]));
    const freed = Promise.allSettled(answers).then(() => (isFreed = true));
    while (!isFreed && asked.every((node) => this.answers(node)))
      await atMost(this.#o.processes.clock, this.#o.net.watch.checkMs, freed);
    this.end(nodes);
  }

  end(nodes: readonly string[]): void {
    for (const node of nodes) {
      const holder = this.#byNode.get(node);
      this.#byNode.delete(node);
      if (holder !== undefined) this.#o.processes.end(holder, NORMAL, undefined);
    }
  }

  /** Whether an answer from the node can be expected. */
  answers(node: string): boolean {
    const { processes, net } = this.#o;
    return node === processes.node || (net.isConnected(node) && !net.watch.isDoubtful(node));
  }

  async #ask(node: string, request: Tuple, signals: readonly (AbortSignal | undefined)[]): Promise<Answer> {
    const { processes, net, answerLimitMs: timeout } = this.#o;
    const holder = this.#holderOn(node);
    // A signal for the call would slow each lock. If nobody waits any more, the call ends with the holder.
    const call = (resolve: (reply: unknown) => void, reject: (error: unknown) => void) => {
      processes.askTerm(nameServerOf(node), request, { timeout }, holder).then(resolve, reject);
      return () => {};
    };
    try {
      const reply = await waitFor([...signals, net.watch.signal(node)], call);
      if (reply instanceof Pid) return reply;
      if (reply === HELD || reply === WAIT) return reply === HELD ? 'held' : 'wait';
      return reply === true ? 'set' : 'refused';
    } catch (error) {
      // If this node's own name server has ended, its locks are lost.
      if (node === processes.node && !signals.some((signal) => signal?.aborted)) throw error;
      return error instanceof ExitError && error.reason === NOPROC ? 'absent' : 'silent';
    }
  }

  #holderOn(node: string): Process {
    let holder = this.#byNode.get(node);
    if (!holder?.alive) {
      holder = this.#o.processes.start(hold, []);
      // A node that stops ends it only after the function of the lock.
      holder.supervised = true;
      this.#byNode.set(node, holder);
    }
    return holder;
  }
}
