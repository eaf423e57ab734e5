/**
 * The output gate of one process: it holds back what would show a change that is not durable yet, or may be
 * out of date. It does no I/O and reads no clock.
 *
 * The outputs of the running handler are *held* until its next commit point, and dropped if it is undone.
 * From there, or directly if they belong to no handler, outputs *pass* into a queue, and leave it in order.
 */
import { strict as assert } from 'node:assert';
import { Mailbox } from '../../../core/process/index.ts';
import type { Lease } from '../key/life.ts';

export interface Output {
  /** Called just before it enters the queue. It may add to the commit point that the output waits for. */
  atCommit?(): void;
  /** Must not throw: the writer sends the whole queue in one loop, and catches nothing. */
  send(): void;
  /** Called instead of `send`, with the reason of the failure. After an undo, there is none. */
  drop?(reason: unknown): void;
  /** The receiver of a message. An outgoing call may take messages along before their handler has ended. */
  readonly to?: unknown;
}

/**
 * - `open`: all commit points are durable, and nothing waits. An output leaves at once if the lease holds.
 * - `writing`: the storage lacks a commit point. Outputs wait for those that came before them.
 * - `emptying`: all commit points are durable, and outputs still wait, for the lease or for each other.
 * - `failed`: no commit point will become durable any more. Outputs are dropped. It never ends.
 */
type GatePhase = 'open' | 'writing' | 'emptying' | 'failed';

export class Gate {
  #committed = 0;
  #durable = 0;
  #failure: { readonly reason: unknown } | undefined;
  /** An idle key has neither of these two. */
  #held: Output[] | undefined;
  #queue: Mailbox<{ readonly output: Output; readonly waitsFor: number }> | undefined;
  readonly #lease: Lease | undefined;
  #leased: Promise<void> | undefined;

  constructor(lease?: Lease) {
    this.#lease = lease;
  }

  get phase(): GatePhase {
    if (this.#failure !== undefined) return 'failed';
    if (this.#durable < this.#committed) return 'writing';
    return this.length === 0 ? 'open' : 'emptying';
  }

  /** Whether an output that passes now leaves at once. */
  get isOpen(): boolean {
    return this.phase === 'open' && this.#lease?.hasLease !== false;
  }

  /** Why it has failed. */
  get reason(): unknown {
    return this.#failure?.reason;
  }

  /** The number of the last commit point that has changed something. */
  get committed(): number {
    return this.#committed;
  }

  /** Whether the storage has a commit point of this process. */
  get hasWritten(): boolean {
    return this.#durable > 0;
  }

  /** How many outputs wait in the queue. */
  get length(): number {
    return this.#queue?.length ?? 0;
  }

  // ---- The outputs of the running handler ----

  hold(output: Output): void {
    this.#held ??= [];
    this.#held.push(output);
  }

  get held(): number {
    return this.#held?.length ?? 0;
  }

  /** Passes the held messages, or those among some outputs, so that a call cannot overtake them. */
  passMessages(among?: ReadonlySet<Output>): void {
    const held = this.#held;
    if (held === undefined) return;
    const leaves = (output: Output): boolean => output.to !== undefined && (among?.has(output) ?? true);
    this.#held = held.filter((output) => !leaves(output));
    for (const output of held) if (leaves(output)) this.pass(output);
  }

  /** Called at a commit point, after `addCommit` if it has changed something. */
  passHeld(): void {
    const held = this.#held;
    this.#held = undefined;
    if (held !== undefined) for (const output of held) this.pass(output);
  }

  /** Drops the held outputs, apart from the first `kept` ones. */
  undo(kept = 0): void {
    for (const output of this.#held?.splice(kept) ?? []) output.drop?.(undefined);
  }

  // ---- The queue ----

  /** For an output that waits only for the earlier commit points. */
  pass(output: Output): void {
    output.atCommit?.();
    const { phase } = this;
    if (phase === 'open' && this.#lease?.hasLease !== false) output.send();
    else if (phase === 'failed') output.drop?.(this.reason);
    else {
      if (phase === 'open') this.#awaitLease();
      this.#queue ??= new Mailbox();
      this.#queue.push({ output, waitsFor: this.#committed });
    }
  }

  /** Resolves when all that has passed so far has left, with false if it was dropped. */
  emptied(): Promise<boolean> {
    if (this.phase === 'open') return Promise.resolve(true);
    return new Promise((resolve) => this.pass({ send: () => resolve(true), drop: () => resolve(false) }));
  }

  /** Counts a commit point that has changed something. Ask the writer for its write afterwards. */
  addCommit(): void {
    this.#committed += 1;
  }

  /** The storage has the commit point with this number. */
  written(number: number): void {
    assert(this.phase === 'writing', 'the gate learns of a write only while it waits for one');
    assert(number > this.#durable && number <= this.#committed, 'commit points become durable in order');
    this.#durable = number;
    this.#release();
  }

  /**
   * Drops the queue. The held outputs stay until their commit point or undo, because the `drop` of a
   * `sendAfter()` cancels a timer that the running handler may await.
   */
  fail(reason: unknown): void {
    this.#failure ??= { reason };
    while (this.#queue?.length) this.#queue.shift().output.drop?.(reason);
  }

  #release(): void {
    const queue = this.#queue;
    if (this.#lease?.hasLease === false) this.#awaitLease();
    else while (queue?.length && queue.at(0).waitsFor <= this.#durable) queue.shift().output.send();
    if (this.phase === 'open') this.#queue = undefined;
  }

  /** If the run of the host ends instead, the gate fails. */
  #awaitLease(): void {
    this.#leased ??= this.#lease!.leased().then((hasLease) => {
      this.#leased = undefined;
      if (hasLease) this.#release();
    });
  }
}
