/**
 * Runs the functions of `update()` for one body, and checks that the body changes the state nowhere else.
 * Each update is a part of a turn, and begins at a *savepoint*, to which a `ReplyError` undoes it.
 */
import { types } from 'node:util';
import { ReplyError } from '../../../../core/errors.ts';
import { isPromise } from '../../../../core/platform/listeners.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { countCausedIds } from '../../state/ids.ts';
import type { Savepoint } from '../../state/transaction.ts';
import type { TaskOwner } from '../owner.ts';
import { type Result, type RuleBreaker, refused, returned } from '../run/results.ts';
import { UpdateCopies } from './update-copies.ts';

const CHANGED_ORIGINAL =
  'the body changes an object through a reference that it has kept, but the state has a copy of it. Write update(name, (state) => …), or store the object again before the next await';

const CHANGED_STATE =
  'the body changes the state through a reference that it has kept, and would do so again after a restart. Write update(name, (state) => …)';

const asynchronous = (): Error =>
  new TypeError('its function must be synchronous. Await a step first, and then update with its result');

export class Updates {
  /** The update whose function is on the stack. The ids of what it sends or starts come from this step. */
  running: StepRecord | undefined;
  /** The last update whose `start()` of its own task was skipped, without an explicit `overlap`. */
  skippedStartIn: StepRecord | undefined;
  readonly #owner: TaskOwner;
  #copies: UpdateCopies | undefined;
  readonly #body: RuleBreaker;
  #cancellation: Error | undefined;
  /** The entity's data after the last update, or else at the start of the turn. Undefined between turns. */
  #savepoint: Savepoint | undefined;

  constructor(owner: TaskOwner, body: RuleBreaker) {
    this.#owner = owner;
    this.#body = body;
  }

  get isInTurn(): boolean {
    return this.#savepoint !== undefined;
  }

  /** Call this before code of the body runs. A second call in one turn does nothing. */
  beginTurn(): void {
    this.#savepoint ??= this.#owner.parts.transaction.savepoint();
  }

  endTurn(): void {
    // A turn that has run no code of the body has no savepoint.
    if (this.#savepoint === undefined) return;
    this.#checkStateUntouched();
    if (this.#copies?.hasChangedOriginal(this.#savepoint.shadow)) this.#body.fail(CHANGED_ORIGINAL);
    this.#savepoint = undefined;
  }

  close(): void {
    this.#copies?.close();
    this.#savepoint = undefined;
  }

  #checkStateUntouched(): void {
    if (this.#owner.parts.transaction.isDirty(this.#savepoint!.shadow)) this.#body.fail(CHANGED_STATE);
  }

  /** Call this only in a turn. */
  run(step: StepRecord, change: (state: object) => unknown): Result {
    this.#checkStateUntouched();
    this.#copies ??= new UpdateCopies(this.#owner.parts.transaction.originals);
    this.#copies.beforeUpdate();
    this.running = step;
    try {
      const result = this.#changeState(change);
      this.#savepoint = this.#owner.parts.transaction.savepoint(this.#savepoint);
      return result;
    } catch (error) {
      this.#body.fail(`the update "${labelOf(step)}" has thrown`, labelOf(step), error);
      // The run is stuck, and its turn is undone, so this result is never stored.
      return { outcome: 'skipped' };
    } finally {
      this.running = undefined;
    }
  }

  /** Other code of the key may start the task too, and then no update runs. */
  noteSkippedStart(): void {
    this.skippedStartIn = this.running;
  }

  /** Returns the error. If the running update throws it, that update is undone, and ends as `cancelled`. */
  cancel(error: Error): Error {
    this.#cancellation = error;
    return error;
  }

  /** Counts the messages, runs and alarms of this turn. Each stored one has an id from its update. */
  #countSent(): number {
    const { gate, handlers } = this.#owner.parts;
    return gate.held + countCausedIds(handlers.running!);
  }

  /** A `ReplyError` or the error of `cancel` undoes the update, and is its result. Other errors pass. */
  #changeState(change: (state: object) => unknown): Result {
    const { transaction, handlers } = this.#owner.parts;
    const sentBefore = this.#countSent();
    try {
      if (types.isAsyncFunction(change)) throw asynchronous();
      const value = handlers.inside(() => change(transaction.value));
      if (isPromise(value)) {
        value.then(undefined, () => {});
        throw asynchronous();
      }
      // `returned` and `refused` copy their argument. That must come first, because it may be a part of the
      // state, which `detach` and `undo` change. `detach` replaces the body's objects in the state by copies.
      const result = returned(value);
      transaction.value = this.#copies!.detach(transaction.value, this.#savepoint!.shadow);
      // By `hasSent`, `../recovery/repeats.ts` knows that this update may have undone a step.
      return this.#countSent() === sentBefore ? result : { ...result, hasSent: true };
    } catch (error) {
      const isCancelled = this.#cancellation !== undefined && error === this.#cancellation;
      if (!isCancelled && !(error instanceof ReplyError)) throw error;
      const result: Result = isCancelled ? { outcome: 'cancelled' } : refused(error as ReplyError);
      this.#savepoint!.undo();
      return result;
    }
  }
}
