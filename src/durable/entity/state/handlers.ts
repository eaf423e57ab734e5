/**
 * Runs the handlers of one key, one at a time. Each gets a new origin, and ends with a commit point, or with
 * an undo if it throws. The actor, alarms, tasks and `self.commit()` call `run`, and only between handlers.
 */
import { strict as assert } from 'node:assert';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import { asStorageWait, isOwnExit } from '../../../core/process/index.ts';
import type { Life } from '../key/life.ts';
import { Origin } from '../key/origins.ts';
import { strictChecksOf } from '../key/strict-hooks.ts';
import type { Gate } from './gate.ts';
import type { ReceiptMaker, Transaction } from './transaction.ts';

/**
 * - `idle`: no handler runs.
 * - `running`: the function of a handler, or its end, is on the stack. No other code can run.
 * - `awaiting`: a handler has returned a promise. Its code and other code take turns.
 * - `closed`: the process ends, and nothing commits any more.
 */
type HandlersPhase = 'idle' | 'running' | 'awaiting' | 'closed';

/** What happens at the end of one run of a handler. */
export interface Handler {
  /**
   * - `call`: a call, a cast or a message.
   * - `cron`: an alarm with a schedule.
   * - `turn`: a task goes on. A turn awaits no code of the user, and has only one commit point.
   */
  readonly kind?: 'setup' | 'call' | 'cron' | 'turn' | 'onStop' | undefined;
  /** Whether its code is that of Beamish, and leaves the state alone. */
  readonly isBuiltIn?: boolean;
  /** Must make the commit point. If it throws, the handler counts as failed. */
  returned(value: unknown): unknown;
  /** Called after the undo. */
  thrown(error: unknown): unknown;
  /** For a commit point in the middle of the handler. */
  readonly begun?: ReceiptMaker | undefined;
  /** The step or the stream whose `self.commit()` this handler is. */
  readonly step?: Origin | undefined;
  /** Names the stored work that has led to the code that runs now, if any: see `ids.ts`. */
  cause?(): string | undefined;
  /** Called when a method awaits `task.run()`. From then on, it must change nothing. */
  seal?(): void;
  /** Throws after `seal`. @param what - continues "the method cannot" */
  checkChange?(what: string): void;
  /** Throws `resumeError` if a call that only resumes a stream has a change or an output, or has had one. */
  checkResume?(hasChanged: boolean): void;
  /** The call fails with it, so a save or a commit that it rejects need not be awaited. */
  readonly resumeError?: Error | undefined;
}

/** Is told of each run, in this order. */
export interface HandlerWatcher {
  beforeHandler(): void;
  /** Called only if the handler has returned. If this throws, the handler counts as failed. */
  beforeCommit(): void;
  beforeUndo(): void;
  /** The phase is `idle` or `closed`. */
  afterHandler(): void;
}

/** With more outputs at the gate, the next handler waits for the storage. Meanwhile, the mailbox fills. */
const MAX_OUTPUTS = 20_000;
/** When the log says that other code waits for a handler. It decides nothing else. */
export const LONG_WAIT_MS = 5_000;

export class Handlers {
  readonly #life: Life;
  readonly #transaction: Transaction;
  readonly #gate: Gate;
  #phase: HandlersPhase = 'idle';
  /** These three belong to the running handler. */
  #handler: Handler | undefined;
  #origin: Origin | undefined;
  #waits: Map<string, TimerHandle> | undefined;
  #watcher: HandlerWatcher | undefined;
  /** Of the handler code that goes on in the phase `closed`. */
  #lastOrigin: Origin | undefined;

  constructor(life: Life, transaction: Transaction, gate: Gate) {
    this.#life = life;
    this.#transaction = transaction;
    this.#gate = gate;
  }

  get phase(): HandlersPhase {
    return this.#phase;
  }

  get running(): Handler | undefined {
    return this.#handler;
  }

  get origin(): Origin | undefined {
    return this.#origin;
  }

  /** Whether the code belongs to the running handler, or to one that the end of the process has cut off. */
  get isOwnCode(): boolean {
    return (this.#origin ?? this.#lastOrigin)?.isCurrent === true;
  }

  /** There is room for one watcher, and `Access` takes it. */
  watch(watcher: HandlerWatcher): void {
    this.#watcher = watcher;
  }

  /** Returns a handler whose result and errors go to the code that runs it. */
  plain(kind?: Handler['kind']): Handler {
    return {
      kind,
      returned: (value) => {
        this.#transaction.commit();
        return value;
      },
      thrown: (error) => {
        if (kind === 'setup') this.close();
        throw error;
      },
    };
  }

  /** Runs a handler that `isBuiltIn`. Without `work`, it only makes a commit point. */
  runOwn(work: () => void = () => {}): unknown {
    return this.run(work, { ...this.plain(), isBuiltIn: true });
  }

  /**
   * Returns the result of `returned` or `thrown`. If that is a promise, the next message must wait for it.
   * After `close`, it runs nothing.
   */
  run(work: () => unknown, handler: Handler = this.plain()): unknown {
    this.#watcher?.beforeHandler();
    if (this.#phase === 'closed') return undefined;
    let result: unknown;
    const origin = this.#begin(handler);
    try {
      if (handler.kind === 'call') strictChecksOf(this.#life.system)?.beforeHandler(this.#life.process);
      result = origin.run(work);
    } catch (error) {
      return this.#end(handler, false, error);
    }
    if (!isPromise(result)) return this.#end(handler, true, result);
    if (this.#handler === handler) this.#phase = 'awaiting';
    return result.then(
      (value) => this.#end(handler, true, value),
      (error) => this.#end(handler, false, error),
    );
  }

  #begin(handler: Handler): Origin {
    assert(this.#phase === 'idle', 'a handler begins only when no other one runs');
    assert(this.#gate.held === 0, 'no output is held between handlers');
    this.#phase = 'running';
    this.#handler = handler;
    this.#transaction.isUntouched = handler.isBuiltIn === true;
    this.#origin = new Origin(this.#life.process.pid);
    return this.#origin;
  }

  #end(handler: Handler, hasReturned: boolean, outcome: unknown): unknown {
    if (this.#handler !== handler) {
      assert(this.#phase === 'closed', 'only the end of the process interrupts a handler');
      return undefined;
    }
    this.#phase = 'running';
    let result: unknown;
    try {
      result = this.#settle(handler, hasReturned, outcome);
    } finally {
      // The updates of a turn have made their own copies.
      this.#transaction.detach(handler.kind !== 'turn');
      this.#leave();
      this.#watcher?.afterHandler();
    }
    return this.#gate.length > MAX_OUTPUTS
      ? asStorageWait(this.#life.process, this.#gate.emptied()).then(() => result)
      : result;
  }

  #settle(handler: Handler, hasReturned: boolean, outcome: unknown): unknown {
    let error = outcome;
    try {
      if (hasReturned && handler.kind === 'call')
        strictChecksOf(this.#life.system)?.handlerReturned(this.#life.process);
      if (hasReturned) {
        this.#watcher?.beforeCommit();
        return handler.returned(outcome);
      }
    } catch (thrown) {
      error = thrown;
    }
    this.undo();
    if (isOwnExit(this.#life.process, error)) throw error;
    return handler.thrown(error);
  }

  #leave(): void {
    if (this.#phase !== 'closed') this.#phase = 'idle';
    this.#handler = this.#origin = undefined;
    for (const timer of this.#waits?.values() ?? []) this.#life.clock.clearTimeout(timer);
    this.#waits = undefined;
  }

  // ---- While a handler runs ----

  /** Undoes the handler since its last commit point. It may go on, as when middleware catches its error. */
  undo(): void {
    if (this.#phase === 'closed') return;
    assert(this.#origin !== undefined, 'only a running handler can fail');
    this.#watcher?.beforeUndo();
    this.#transaction.undo();
  }

  /** Makes a commit point in the middle of the handler. @throws EncodeError, or TypeError after a removal */
  commitSoFar(): void {
    assert(this.#handler !== undefined && this.#handler.kind !== 'turn', 'a turn commits only at its end');
    this.#transaction.refuseIfRemoving('save or commit');
    this.#transaction.commit(this.#handler.begun);
  }

  /** Runs code as a part of the handler. */
  inside<T>(code: () => T): T {
    assert(this.#origin !== undefined, 'code can only join a running handler');
    return this.#origin.run(code);
  }

  /** Calls `warn` if the handler still runs after a long time, once for each kind of wait. */
  ifItLasts(wait: string, warn: () => void): void {
    assert(this.#handler !== undefined, 'code waits only for a running handler');
    this.#waits ??= new Map();
    if (!this.#waits.has(wait)) this.#waits.set(wait, this.#life.clock.setTimeout(warn, LONG_WAIT_MS));
  }

  // ---- The end of the process ----

  /** Undoes the running handler. Its code may go on, so nothing commits afterwards. */
  interrupt(): void {
    if (this.#handler === undefined) return;
    this.undo();
    this.close();
  }

  /** Runs `onStop` after `close`. It may use the key as a handler does, but nothing commits. */
  afterClose<T>(code: () => T): T {
    this.#lastOrigin ??= new Origin(this.#life.process.pid);
    return this.#lastOrigin.run(code);
  }

  close(): void {
    this.#phase = 'closed';
    this.#lastOrigin ??= this.#origin;
    this.#leave();
    this.#watcher?.afterHandler();
  }
}
