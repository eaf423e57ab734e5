/**
 * One attempt to take a lock of the program, and its life if that succeeds. The lock is set on the nodes
 * (`lock-holders.ts`), and then in the storage if that has rows for locks. Both are renewed until the lock is
 * released. If that fails for too long (`lease.ts`), or a rival turns up, the lock is lost.
 */

import { ExitError, messageOf, NameTakenError } from '../../errors.ts';
import { type TimerHandle, upkeepOf } from '../../platform/clock.ts';
import type { LockRow, LockRows } from '../../platform/lock-rows.ts';
import { delay, within } from '../../platform/wait.ts';
import { NOCONNECTION, NOPROC, type Process } from '../../process/index.ts';
import { Pid } from '../../term/identifiers.ts';
import { showTerm } from '../../term/value-text.ts';
import { Lease } from './lease.ts';
import { type HoldersOptions, LockHolders } from './lock-holders.ts';
import { GLOBAL_NAME_SERVER, type Lock } from './messages.ts';

const RENEW_MS = 4_000;
/** The one voter of the lease of a row. */
const DATABASE = ['the database'] as const;

export interface HeldLockOptions extends HoldersOptions {
  readonly netTickTimeMs: number;
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
}

export interface Wanted {
  readonly lock: Lock;
  /** Undefined: all nodes, also those that come later. */
  readonly nodes: readonly string[] | undefined;
  readonly stored: { readonly rows: LockRows; readonly row: LockRow } | undefined;
}

/** Why an attempt has failed, as a clause. A refusal counts as a retry, and a wait for a node does not. */
export interface Failure {
  readonly why: string;
  readonly counts: boolean;
}

interface Loss {
  readonly reason: Error;
  readonly voters: readonly string[];
}

export const TAKEN: Failure = { why: 'another process has the lock', counts: true };
const FAILURES = {
  refused: TAKEN,
  wait: { why: 'another node waits for a silent one, which may have the lock', counts: false },
  late: { why: 'the nodes have answered too slowly', counts: false },
} as const satisfies Record<string, Failure>;

export class HeldLock {
  /** Without a listener, a lock that was lost is set again. */
  onLost: ((reason: Error) => void) | undefined;
  readonly #o: HeldLockOptions;
  readonly #wanted: Wanted;
  readonly #holders: LockHolders;
  readonly #leaseMs: number;
  /** This node's name server, which forgets its locks if it ends. */
  readonly #server: Process | undefined;
  /** The nodes, and the database, whose answer to the last renewal is on its way, and since when. */
  readonly #askedMs = new Map<string, number>();
  /** The nodes that have freed the lock, because they were disconnected on purpose. */
  readonly #parted = new Set<string>();
  readonly #releasedOn = new Set<string>();
  #onNodes!: Lease;
  #inRow: Lease | undefined;
  /** `broken`: the row has expired, and another requester may have had it. */
  #row: 'none' | 'asked' | 'broken' = 'none';
  #loss: Loss | undefined;
  /** The first loss of a lock without a listener. */
  #doubt: Loss | undefined;
  /** Whether such a lock was free or had a rival. The nodes no longer show that once it is set again. */
  #wasFreed = false;
  #timer: TimerHandle | undefined;
  #released: Promise<void> | undefined;

  constructor(options: HeldLockOptions, wanted: Wanted) {
    this.#o = options;
    this.#wanted = wanted;
    this.#server = options.processes.named(GLOBAL_NAME_SERVER);
    this.#holders = new LockHolders(options, wanted.lock);
    this.#leaseMs = Math.round((2 / 3) * options.netTickTimeMs);
  }

  get isReleased(): boolean {
    return this.#released !== undefined;
  }

  /** Whether a lock without a listener may have been lost, so that `confirm` must decide. */
  isInDoubt(): boolean {
    this.check();
    return this.#doubt !== undefined && !this.isReleased;
  }

  get #pauseMs(): number {
    return Math.min(RENEW_MS, this.#o.netTickTimeMs / 10);
  }

  get #resource(): string {
    return showTerm(this.#wanted.lock.elements[0]);
  }

  /** The nodes on which the lock should be set now. */
  get #nodes(): readonly string[] {
    const { processes, net } = this.#o;
    const nodes = this.#wanted.nodes ?? [processes.node, ...net.visible()];
    return [...new Set(nodes)].filter((node) => !this.#releasedOn.has(node) && !net.watch.isSilent(node));
  }

  #isWanted(node: string): boolean {
    return (this.#wanted.nodes?.includes(node) ?? true) && !this.#releasedOn.has(node);
  }

  get #voters(): string[] {
    return this.#o.net.watch.voters.filter((node) => this.#isWanted(node));
  }

  // ---- taking

  /** Call `release` unless this returns undefined. */
  async take(signal: AbortSignal): Promise<Failure | undefined> {
    const { watch } = this.#o.net;
    const holders = this.#holders;
    const doubtful = (): Failure | undefined =>
      this.#waitFor((node) => watch.isDoubtful(node)) ?? this.#waitForParted();
    if (doubtful()) return doubtful();
    const nodes = this.#nodes;
    let askedMs = watch.nowMs();
    let refusal = nodes.length > 0 ? await holders.set(nodes, signal) : undefined;
    // A node that does not answer may have used up the lease.
    if (refusal === undefined && watch.nowMs() - askedMs > this.#leaseMs / 2 && holders.nodes.length > 0) {
      askedMs = watch.nowMs();
      refusal = await holders.set(holders.nodes, signal);
    }
    // The lock may belong to a node that has just been killed.
    if (refusal !== undefined) return doubtful() ?? FAILURES[refusal];
    const isUnset = (node: string): boolean => !holders.nodes.includes(node) && !holders.absent.has(node);
    const lost = this.#waitFor(isUnset) ?? this.#waitForParted();
    if (lost !== undefined) return lost;
    if (holders.nodes.length === 0) {
      const names = (this.#wanted.nodes ?? nodes).join(', ');
      throw new ExitError(
        NOCONNECTION,
        names,
        `cannot set the lock: no answer from ${names}. Check \`nodes\``,
      );
    }
    const failure = await this.#takeRow(signal);
    if (failure !== undefined) return failure;
    this.#onNodes = new Lease(askedMs, this.#leaseMs);
    if (this.#leftMs() <= 0) return FAILURES.late;
    if (!this.isReleased) this.#renewLater();
    return undefined;
  }

  /** A node that is still awaited may hold the lock. */
  #waitFor(isMissing: (node: string) => boolean): Failure | undefined {
    const { watch } = this.#o.net;
    const nodes = watch.peers.filter((one) => this.#isWanted(one) && watch.isAwaited(one) && isMissing(one));
    return nodes.length === 0 ? undefined : { why: `no answer from ${nodes.join(', ')}`, counts: false };
  }

  /** A majority from which this node was disconnected has told no holder. Only a row shows its locks. */
  #waitForParted(): Failure | undefined {
    const { nodes, stored } = this.#wanted;
    const parted = nodes || stored ? [] : this.#o.net.watch.partedMajority;
    if (parted.length === 0) return undefined;
    return { why: `it was disconnected from ${parted.join(', ')}, which may have the lock`, counts: false };
  }

  async #takeRow(signal: AbortSignal): Promise<Failure | undefined> {
    const { stored } = this.#wanted;
    if (stored === undefined || this.isReleased) return undefined;
    const askedMs = this.#o.net.watch.nowMs();
    this.#row = 'asked';
    try {
      const answer = await within([signal], () => stored.rows.keep(stored.row, this.#o.netTickTimeMs));
      this.#inRow = new Lease(askedMs, this.#leaseMs);
      if (answer !== 'refused') return undefined;
      this.#row = 'none';
      return TAKEN;
    } catch (error) {
      signal.throwIfAborted();
      this.#reportOutage('take', error);
      return { why: `the database has not granted the lock: ${messageOf(error)}`, counts: true };
    }
  }

  // ---- keeping

  /** Calls `onLost` if the lease has expired. After a pause, the program may go on before any timer. */
  check(): void {
    if (this.#timer === undefined || this.isReleased || this.#loss !== undefined) return;
    const { processes, net } = this.#o;
    for (const node of this.#holders.nodes) if (net.watch.hasParted(node)) this.#parted.add(node);
    for (const node of this.#parted) if (!net.watch.hasParted(node)) this.#parted.delete(node);
    const left = this.#voters.filter((node) => !this.#parted.has(node));
    const hasMostlyParted = this.#parted.size >= Math.max(1, left.length);
    if (this.#server?.alive === false && !processes.stopping && this.#isWanted(processes.node))
      this.#loseBy(NOPROC, 'its name server has ended');
    else if (hasMostlyParted && this.#row === 'none')
      this.#loseBy(NOCONNECTION, `it was disconnected from ${[...this.#parted].join(', ')}`);
    else if (this.#leftMs() <= 0) {
      const isRow = (this.#inRow?.leftMs(net.watch.nowMs()) ?? 1) <= 0;
      const who = isRow ? 'the database has not' : 'no majority of the nodes has';
      this.#loseBy(NOCONNECTION, `${who} confirmed it for ${this.#leaseMs} ms`);
    }
  }

  #leftMs(): number {
    const { processes, net } = this.#o;
    const nowMs = net.watch.nowMs();
    if (this.#voters.every((node) => node === processes.node)) this.#onNodes.alone(nowMs);
    return Math.min(this.#onNodes.leftMs(nowMs), this.#inRow?.leftMs(nowMs) ?? Number.POSITIVE_INFINITY);
  }

  #lose(reason: Error): void {
    if (this.#loss !== undefined || this.isReleased) return;
    if (this.onLost === undefined) {
      this.#o.processes.logger.report('LOCK_LOST', reason.message, { per: this.#resource });
      this.#doubt ??= { reason, voters: this.#voters };
      this.#wasFreed ||= reason instanceof NameTakenError || this.#parted.size > 0;
      return;
    }
    this.#loss = { reason, voters: this.#voters };
    this.onLost(reason);
  }

  #loseBy(reason: unknown, why: string): void {
    const lock = `lock ${this.#resource}`;
    this.#lose(new ExitError(reason, lock, `this node has lost the ${lock}: ${why}`));
  }

  #loseTo(where: string): void {
    const text = `this node has lost the lock ${this.#resource}: ${where} has given it to another process`;
    this.#lose(new NameTakenError(this.#wanted.lock.elements[0], text));
  }

  #renewLater(): void {
    const { processes, net } = this.#o;
    const pauseMs = this.#pauseMs;
    const leftMs = this.#leftMs();
    const renew = (): void => {
      this.check();
      if (this.isReleased) return;
      for (const node of this.#holders.nodes) {
        if (node === processes.node || net.isConnected(node) || net.watch.isWatched(node)) continue;
        this.#holders.end([node]);
        this.#onNodes.forget(node);
      }
      for (const node of this.#nodes) this.renewOn(node);
      this.#renewRow();
      this.#renewLater();
    };
    this.#timer = upkeepOf(processes.clock).setTimeout(
      renew,
      leftMs > 0 ? Math.min(pauseMs, leftMs) : pauseMs,
    );
  }

  /** A lost lock is not set again, because that would keep out its next holder. */
  renewOn(node: string): void {
    const { processes, net } = this.#o;
    if (this.#timer === undefined || !this.#isWanted(node)) return;
    this.check();
    if (this.#loss !== undefined || (node !== processes.node && !net.isConnected(node))) return;
    this.#renew(node, async (askedMs) => {
      const answer = await this.#holders.renew(node);
      if (answer === 'held' || answer === 'set') this.#onNodes.confirmed(node, askedMs, this.#voters);
      if (answer === 'set' && this.#doubt?.voters.includes(node)) this.#wasFreed = true;
      if (answer !== 'refused' && !(answer instanceof Pid)) return;
      if (this.#onNodes.refused(node, askedMs, answer) >= this.#pauseMs) this.#loseTo(node);
      // Until it has the lock, the node can help another one to a majority without it.
      else upkeepOf(processes.clock).setTimeout(() => this.renewOn(node), net.watch.checkMs / 4);
    });
  }

  /** The row of a lost lock is still renewed, which keeps rivals out until the function has ended. */
  #renewRow(): void {
    if (this.#row === 'none' || (this.#row === 'broken' && this.onLost !== undefined)) return;
    this.#renew(DATABASE[0], async (askedMs) => {
      if (await this.#keepRow()) this.#inRow!.confirmed(DATABASE[0], askedMs, DATABASE);
    });
  }

  /** A renewal does not wait for a late answer, or two round trips would have to fit into the lease. */
  #renew(voter: string, ask: (askedMs: number) => Promise<void>): void {
    const nowMs = this.#o.net.watch.nowMs();
    if (nowMs - (this.#askedMs.get(voter) ?? -Infinity) < this.#pauseMs / 2 || this.isReleased) return;
    this.#askedMs.set(voter, nowMs);
    void ask(nowMs).finally(() => this.#askedMs.get(voter) === nowMs && this.#askedMs.delete(voter));
  }

  /** Returns whether the database has had the row all the time. */
  async #keepRow(): Promise<boolean> {
    const { rows, row } = this.#wanted.stored!;
    const answer = await rows
      .keep(row, this.#o.netTickTimeMs)
      .catch((error) => this.#reportOutage('renew', error));
    if (answer === 'set' || answer === 'refused') {
      this.#row = 'broken';
      this.#loseTo(DATABASE[0]);
    }
    return answer === 'held' && this.#row !== 'broken';
  }

  #reportOutage(verb: string, error: unknown): void {
    if (this.isReleased) return;
    const line = `cannot ${verb} the lock ${this.#resource} in the database: ${messageOf(error)}`;
    this.#o.processes.logger.report('LOCK_DATABASE_FAILED', line);
  }

  /** @throws the reason of a loss, unless all voters confirm that they have never freed the lock */
  async confirm(): Promise<void> {
    this.check();
    const loss = this.#loss ?? this.#doubt;
    if (loss === undefined) return;
    const { reason, voters } = loss;
    const holders = this.#holders;
    const canAsk = voters.every((node) => holders.nodes.includes(node) && holders.answers(node));
    const isCertain =
      reason instanceof NameTakenError || this.#server?.alive === false || this.#parted.size > 0;
    if (isCertain || !canAsk || this.isReleased) throw reason;
    const answers = voters.map(async (node) => (await holders.renew(node)) === 'held');
    if (this.#row !== 'none') answers.push(this.#keepRow());
    if ((await Promise.all(answers)).includes(false) || this.#wasFreed) throw reason;
  }

  // ---- releasing

  /** Frees the lock on some of its nodes, and altogether if none is left. */
  async releaseOn(nodes: readonly string[]): Promise<void> {
    if (this.#holders.nodes.every((node) => nodes.includes(node))) return await this.release();
    for (const node of nodes) this.#releasedOn.add(node);
    await this.#holders.release(nodes);
  }

  /** Never rejects. @param signal - ends the wait for answers */
  release(signal?: AbortSignal): Promise<void> {
    this.#released ??= this.#release(signal);
    return this.#released;
  }

  /** The row goes first, so that the next holder finds it free. */
  async #release(signal: AbortSignal | undefined): Promise<void> {
    upkeepOf(this.#o.processes.clock).clearTimeout(this.#timer);
    if (this.#row !== 'none') {
      const { rows, row } = this.#wanted.stored!;
      const deleted = rows.release(row).catch(() => void this.#deleteRowLater().catch(() => {}));
      await within([signal], () => deleted).catch(() => {});
    }
    await this.#holders.release(this.#holders.nodes, signal);
  }

  /** Tries until the row has expired. @throws if the node stops */
  async #deleteRowLater(): Promise<void> {
    const { processes, netTickTimeMs, stopping } = this.#o;
    const { rows, row } = this.#wanted.stored!;
    for (let leftMs = netTickTimeMs, isDone = false; leftMs > 0 && !isDone; leftMs -= this.#pauseMs) {
      await delay(processes.clock, this.#pauseMs, stopping);
      isDone = await rows.release(row).then(
        () => true,
        () => false,
      );
    }
  }

  /** Frees the lock without waiting for any node. */
  drop(): void {
    this.#holders.end(this.#holders.nodes);
    void this.release();
  }
}
