/**
 * Decides what each use of `self` does. There is one rule: **only the running handler changes the key.** Its
 * code is known by its origin (`../../key/origins.ts`). All other code, such as a timer, a listener, a step
 * or a stream, gets in through `self.commit()` (`commits.ts`).
 *
 * | use | in the handler | in other code |
 * |---|---|---|
 * | `self.state` | the objects themselves | a view that throws at each change (`read-only.ts`) |
 * | a change of a feed, a table, a task or the outbox | joins its next commit point | throws |
 * | `save()`, `alarm()`, `remove()` | the same | runs in a `self.commit()` |
 * | a message or an answer | waits for that commit point | waits only if it may show the handler's changes |
 *
 * A step or a stream reads what is committed. Any other code also reads the changes of a handler that awaits,
 * because it may be that handler's own callback in a pool. The body of a task must not use `self` at all.
 */
import type { AlarmTime } from '../../key/alarms.ts';
import { asHandlerWait, currentOrigin, type Origin } from '../../key/origins.ts';
import { strictChecksOf } from '../../key/strict-hooks.ts';
import { here, warn } from '../../key/warnings.ts';
import type { Output } from '../gate.ts';
import { type HandlerWatcher, LONG_WAIT_MS } from '../handlers.ts';
import { causedId } from '../ids.ts';
import { StepScope, TaskBodyScope } from '../scopes.ts';
import { Commits } from './commits.ts';
import type { AccessOwner } from './owner.ts';
import { ReadOnlyError, ReadOnlyViews } from './read-only.ts';

const USE_UPDATE = 'Write update(name, (state) => …)';
const USE_STEP = 'Write await step(name, () => …)';
const USE_COMMIT = 'self.commit(() => …), and use self.state inside that function';
const USE_BIND = `If the running handler awaits this code, as it awaits the callback of a pool, wrap the callback in AsyncResource.bind() in that handler. Otherwise write ${USE_COMMIT}`;

/** For a refused use on which the body of a task would rely. The task is stuck, so it must not go on. */
const never = (): Promise<never> => new Promise(() => {});

export class Access implements HandlerWatcher {
  readonly owner: AccessOwner;
  /** Most keys never need these two, so they are made at their first use. */
  #commits: Commits | undefined;
  #readOnly: ReadOnlyViews | undefined;
  /** By origin: other code that has read the running handler's changes, and its outputs held since then. */
  #readers: Map<Origin | undefined, Set<Output>> | undefined;
  /** `got`: the last handler has got the state's objects. `failed`: it was undone afterwards. */
  #stateUse: 'none' | 'got' | 'failed' = 'none';

  constructor(owner: AccessOwner) {
    this.owner = owner;
    owner.handlers.watch(this);
  }

  // ---- Whose code is it? ----

  /** A function that the handler calls directly counts too, even if it is bound to another origin. */
  get isHandler(): boolean {
    const { handlers } = this.owner;
    return handlers.isOwnCode || (handlers.phase === 'running' && this.#scope() === undefined);
  }

  /** The running step, stream or body of this key. Those of other keys, and ended ones, are ordinary code. */
  #scope(): StepScope | TaskBodyScope | undefined {
    const origin = currentOrigin();
    const isScope = origin instanceof StepScope || origin instanceof TaskBodyScope;
    return isScope && origin.pid === this.owner.life.process.pid && origin.lasts ? origin : undefined;
  }

  #stepScope(): StepScope | undefined {
    const scope = this.#scope();
    return scope instanceof StepScope ? scope : undefined;
  }

  /** Returns whether the body of a task is the running code, and then makes that task stuck. */
  refuses(what: string, cure = USE_UPDATE): boolean {
    const scope = this.#scope();
    if (scope instanceof TaskBodyScope) scope.refuse(what, cure);
    return scope instanceof TaskBodyScope;
  }

  /** As `refuses`, for what does not wait for the commit point. @throws Error in the update of a task */
  #refusesAtOnce(what: string): boolean {
    const { running, origin } = this.owner.handlers;
    if (running?.kind === 'turn' && origin!.isCurrent) throw new Error(`it ${what}. ${USE_STEP}`);
    return this.refuses(what, USE_STEP);
  }

  /** Whether the running code is a handler whose changes can still commit. */
  get #isInOpenHandler(): boolean {
    return this.owner.handlers.running !== undefined && this.isHandler;
  }

  // ---- Reads ----

  state(): object {
    const { life, transaction, handlers } = this.owner;
    if (this.refuses('uses self.state')) return transaction.committedState();
    if (this.isHandler) {
      strictChecksOf(life.system)?.usesState(life.process);
      this.#stateUse = 'got';
      transaction.isUntouched = false;
      this.#readOnly?.outdate();
      return transaction.value;
    }
    this.#readOnly ??= this.#makeReadOnly();
    return handlers.running === undefined || this.reads()
      ? this.#readOnly.of(transaction.value)
      : this.#readOnly.ofCommitted(transaction.shadow);
  }

  #makeReadOnly(): ReadOnlyViews {
    const { life, handlers } = this.owner;
    return new ReadOnlyViews({
      mayChange: () => handlers.running !== undefined && this.#stateUse !== 'none',
      waysIn: () => this.#waysIn(),
      bytesWritten: () =>
        warn(life, {
          code: 'CHANGE_OUTSIDE_HANDLER',
          what: 'has written to bytes of self.state outside of a handler. They are a copy there, so that is not stored',
          cure: this.#waysIn(),
          isFault: true,
        }),
    });
  }

  /** A handler that awaits a commit of its pool's callback would wait for ever. */
  #waysIn(): string {
    return this.owner.handlers.phase === 'awaiting' ? USE_BIND : `Write ${USE_COMMIT}`;
  }

  /** Notes a read. Returns whether the code sees the changes that are not committed. */
  reads(): boolean {
    if (this.isHandler) return true;
    const { running } = this.owner.handlers;
    // A turn of a task awaits no callback of the user.
    if (running === undefined || running.kind === 'turn' || this.#stepScope() !== undefined) return false;
    this.#readers ??= new Map();
    if (!this.#readers.has(currentOrigin())) this.#readers.set(currentOrigin(), new Set());
    return true;
  }

  /** For a read that may need the storage. */
  read<T>(what: string, read: (isLive: boolean) => Promise<T>): Promise<T> {
    this.owner.views?.refuseInSelect(
      `cannot read ${what}, because it is synchronous. Let the handlers copy what it shows into self.state`,
    );
    const { handlers, transaction } = this.owner;
    // The promise would count as a result, and as true.
    if (transaction.isCommitting || (handlers.running?.kind === 'turn' && handlers.origin!.isCurrent))
      throw new Error(
        `it cannot read ${what}, because it is synchronous. Read in a step, or let the handlers copy what it needs into self.state`,
      );
    if (this.refuses(`reads ${what}`, USE_STEP)) return never();
    const result = read(this.reads());
    // The end of the process is no fault of code that awaits something else first.
    result.catch(() => {});
    return result;
  }

  // ---- Changes ----

  /** @param what - for the error, as in `start the task "ship"` */
  change(what: string, change: () => void): void {
    const { life, handlers, views } = this.owner;
    views?.refuseInSelect();
    if (this.isHandler) {
      handlers.running?.checkChange?.(what);
      if (handlers.phase !== 'closed') change();
    } else if (!this.refuses(`tries to ${what}`))
      throw new ReadOnlyError(
        `${life.fullKey} cannot ${what} here, because only a handler may. ${this.#waysIn()}`,
      );
  }

  commit<T>(change: () => T): Promise<T> {
    if (this.#refusesAtOnce('calls self.commit()')) return never();
    this.#commits ??= new Commits(this.owner);
    const work = (): T =>
      this.#readOnly === undefined
        ? change()
        : this.#readOnly.inCommit(this.owner.transaction.shadow, change);
    return this.#commits.add(work, this.#stepScope());
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    if (this.refuses('sets an alarm')) return Promise.resolve();
    if (!this.#isInOpenHandler) return this.commit(() => void this.alarm(name, at));
    const { transaction, handlers, alarmChanges } = this.owner;
    this.#checkNotRemoved();
    handlers.running!.checkChange?.('set an alarm');
    if (at !== undefined) transaction.refuseIfRemoving('set an alarm');
    const id = at === undefined ? undefined : causedId(this.owner, 'self.alarm()', [name]);
    transaction.grows(alarmChanges.growthBy(name, at));
    alarmChanges.set(name, at, handlers.running!.kind === 'setup', id);
    return Promise.resolve();
  }

  remove(): Promise<void> {
    if (this.refuses('removes the key')) return Promise.resolve();
    if (!this.#isInOpenHandler) return this.commit(() => void this.remove());
    const { transaction, handlers } = this.owner;
    this.#checkNotRemoved();
    handlers.running!.checkChange?.('remove its key');
    // The next setup would do the same, without end.
    if (handlers.running!.kind !== 'setup' || transaction.existence !== 'new') transaction.remove();
    return Promise.resolve();
  }

  save(): Promise<void> {
    if (this.#refusesAtOnce('calls self.save()')) return never();
    if (!this.#isInOpenHandler) return this.commit(() => {});
    // This throws, because a handler that does not await its save must fail too.
    this.owner.transaction.refuseIfRemoving('save');
    try {
      this.#checkNotRemoved();
      this.owner.handlers.commitSoFar();
    } catch (error) {
      const refused = Promise.reject(error);
      if (error === this.owner.handlers.running!.resumeError) refused.catch(() => {});
      return refused;
    }
    const { life, handlers, gate } = this.owner;
    const durable = asHandlerWait(life, handlers.origin, gate.emptied()).then((isWritten) => {
      if (!isWritten) throw this.owner.lostError();
    });
    // Nobody needs to await a failed save, because the calls at the gate fail too.
    durable.catch(() => {});
    return durable;
  }

  /** Only `self.commit()` can commit a removal in the middle of a handler, whose caller must learn of it. */
  #checkNotRemoved(): void {
    const { life, transaction, handlers } = this.owner;
    if (transaction.isRemoved && handlers.running!.kind !== 'onStop')
      throw new Error(
        `${life.fullKey} was removed in self.commit(), so this handler cannot store anything more`,
      );
  }

  // ---- Messages and calls ----

  output(output: Output): void {
    const { gate, handlers, transaction } = this.owner;
    if (this.refuses('sends a message or an answer')) output.drop?.(undefined);
    else if (this.#isInOpenHandler) gate.hold(output);
    else if (this.#readers?.has(currentOrigin()) && transaction.hasChanges()) this.#holdForReader(output);
    else if (handlers.phase !== 'closed') gate.pass(output);
  }

  /** The output may show a change of the running handler, so it shares the fate of that change. */
  #holdForReader(output: Output): void {
    const { life, gate, handlers } = this.owner;
    const site = here();
    const cure = USE_BIND;
    const what = `has sent a message that has waited ${LONG_WAIT_MS / 1_000} s for a running handler`;
    handlers.ifItLasts(
      'message',
      () => gate.held > 0 && warn(life, { code: 'COMMIT_BLOCKED', what, site, cure }),
    );
    const drop = (reason: unknown): void => {
      const what = 'has dropped a message, because its sender had read changes that were then undone';
      if (reason === undefined) warn(life, { code: 'MESSAGE_DROPPED', what, site, cure });
      output.drop?.(reason);
    };
    const held = { ...output, drop };
    this.#readers!.get(currentOrigin())!.add(held);
    gate.hold(held);
  }

  /**
   * Returns false if a call must not be made. A call does not wait for the commit point, which may need its
   * answer. It takes the held messages along, so that it overtakes none of its sender's. A call of other
   * code leaves those of the handler, which may still fail.
   */
  calls(): boolean {
    if (this.#refusesAtOnce('makes a call')) return false;
    const own = this.#readers?.get(currentOrigin());
    if (this.isHandler) {
      this.owner.handlers.running?.checkResume?.(false);
      this.owner.gate.passMessages();
    } else if (own !== undefined) this.owner.gate.passMessages(own);
    return true;
  }

  // ---- Each run of a handler ----

  /**
   * Undoes a change through a reference that has outlived its handler. To find one takes a comparison of the
   * whole state. So only tests always look, and other nodes after a failure, which may have cut off a
   * `self.state.total += await price()`.
   */
  beforeHandler(): void {
    const { life, transaction, handlers } = this.owner;
    const { system } = life;
    const isSimulated = system.calls.pending.listener !== undefined;
    const looks = this.#stateUse === 'failed' || system.isStrict || isSimulated;
    this.#stateUse = 'none';
    transaction.originals?.forgetChanged(transaction.shadow);
    if (!looks || handlers.phase !== 'idle' || !transaction.isDirty()) return;
    transaction.undo();
    warn(life, {
      code: 'CHANGE_OUTSIDE_HANDLER',
      what: 'has changed self.state through a reference that has outlived its handler, and that is undone',
      cure: 'Write self.commit(() => …), and use self.state inside that function. If a failed handler has started that work, let it wait, as with Promise.allSettled()',
      isFault: true,
    });
  }

  beforeCommit(): void {
    const { transaction } = this.owner;
    transaction.originals?.check(() => transaction.savepoint().shadow);
    if (transaction.isRemoved && transaction.hasUnstored()) this.#checkNotRemoved();
  }

  beforeUndo(): void {
    if (this.#stateUse === 'got') this.#stateUse = 'failed';
    this.#commits?.handlerFailed();
  }

  afterHandler(): void {
    this.#readers = undefined;
    this.#readOnly?.outdate();
    this.#commits?.handlerEnded();
  }
}
