/**
 * Decides what each use of `self` does, by whose code makes it. Only the origin of the code and the phase of
 * the handlers count: no source text and no timer. Each row has a file with its `Rules`.
 *
 * | whose code | `self.state` | a feed, a table, a task, `save()` | a message, an alarm |
 * |---|---|---|---|
 * | `handler-code.ts`: the running handler | live | its change | waits for its commit point |
 * | `other-code.ts`: unknown, while a handler awaits | live, and joins it | joins it | at once, unless joined |
 * | `independent-code.ts`: a step, or between handlers | committed | a handler of its own | at once |
 *
 * While the function of a handler is on the stack, all code but a step is the handler's. During a turn of a
 * task, all code but the turn is independent. The body of a task must not use `self` at all. `commits.ts` has
 * `self.commit()`, and `visits.ts` finds the changes of the state that no handler has made.
 *
 * A *visit* is a time in which code that is no handler holds `self.state`. A handler is *unread* while it
 * awaits and has not used `self.state` yet. Both end with a comparison, which must come before the handler's
 * own changes, so that a difference can only be the other code's.
 */
import type { AlarmTime } from '../../key/alarms.ts';
import { currentOrigin } from '../../key/origins.ts';
import { strictChecksOf } from '../../key/strict-hooks.ts';
import type { Site } from '../../key/warnings.ts';
import { warn } from '../../key/warnings.ts';
import type { Output } from '../gate.ts';
import type { HandlerWatcher } from '../handlers.ts';
import { StepScope, TaskBodyScope } from '../scopes.ts';
import { Commits } from './commits.ts';
import { HandlerCode } from './handler-code.ts';
import { IndependentCode, type IndependentParts } from './independent-code.ts';
import { OtherCode } from './other-code.ts';
import type { AccessOwner, Rules } from './rules.ts';
import { Visits } from './visits.ts';

const USE_UPDATE = 'Write update(name, (state) => …)';
const USE_STEP = 'Write await step(name, () => …)';
const OWN_COMMIT_CURES =
  'If that is meant, let the handler call self.save() first. If this self.commit() is independent of the handler, as in a listener, wrap that listener in AsyncResource.bind() in the setup';

/**
 * For a refused use whose result or effect the body would rely on. Its task is stuck, so it must not go on.
 */
const never = (): Promise<never> => new Promise(() => {});

export class Access implements HandlerWatcher, IndependentParts {
  readonly owner: AccessOwner;
  readonly handler: HandlerCode;
  /** Most keys never need these three. The last one belongs to the running handler. */
  #visits: Visits | undefined;
  #commits: Commits | undefined;
  #others: OtherCode | undefined;
  /** Whether any code has read the state since the last handler began. */
  #hasRead = false;

  constructor(owner: AccessOwner) {
    this.owner = owner;
    this.handler = new HandlerCode(owner);
    owner.handlers.watch(this);
  }

  get visits(): Visits {
    this.#visits ??= new Visits(this.owner);
    return this.#visits;
  }

  get commits(): Commits {
    this.#commits ??= new Commits(this.owner, (site: Site) =>
      this.#otherCode.beforeCommit(site, OWN_COMMIT_CURES),
    );
    return this.#commits;
  }

  get #otherCode(): OtherCode {
    this.#others ??= new OtherCode(this.owner, this.handler, this.visits);
    return this.#others;
  }

  // ---- Whose code is it? ----

  #rules(): Rules {
    const { phase, origin, running } = this.owner.handlers;
    if (origin?.isCurrent) {
      // The handler goes on after an `await`, so a visit of other code ends here.
      if (phase === 'awaiting') this.#visits?.close();
      return this.handler;
    }
    const step = this.#step();
    // The running handler has called this code, perhaps a listener that is bound to another origin.
    if (step === undefined && phase === 'running') return this.handler;
    // A turn of a task awaits no callback of the user.
    if (step === undefined && phase === 'awaiting' && running!.kind !== 'turn') return this.#otherCode;
    return new IndependentCode(this, step);
  }

  /** The running step, stream or body of this key. Those of other keys, and ended ones, are ordinary code. */
  #scope(): StepScope | TaskBodyScope | undefined {
    const origin = currentOrigin();
    const isScope = origin instanceof StepScope || origin instanceof TaskBodyScope;
    return isScope && origin.pid === this.owner.life.process.pid && origin.lasts ? origin : undefined;
  }

  #step(): StepScope | undefined {
    const scope = this.#scope();
    return scope instanceof StepScope ? scope : undefined;
  }

  /** Makes the task stuck if its body runs. Returns whether it does. */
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

  // ---- The uses of `self`. `rules.ts` describes them ----

  state(): object {
    if (this.refuses('uses self.state')) return this.owner.transaction.committedState();
    if (this.owner.handlers.running?.kind === 'setup') this.visits.setupReads();
    this.#hasRead = true;
    this.#visits?.endUnread('goes on');
    const { process } = this.owner.life;
    strictChecksOf(process.system)?.usesState(process);
    return this.#rules().state();
  }

  /** Returns whether the code sees the changes that are not committed. */
  reads(): boolean {
    const rules = this.#rules();
    rules.reads?.();
    return !(rules instanceof IndependentCode);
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

  change(what: string, change: () => void): void {
    this.owner.views?.refuseInSelect();
    if (!this.refuses(what)) this.#rules().change(what, change);
  }

  output(output: Output): void {
    if (this.refuses('sends a message or an answer')) output.drop?.(undefined);
    else this.#rules().output(output);
  }

  /** Returns false if the call must not be made. */
  calls(to: unknown): boolean {
    if (this.#refusesAtOnce('makes a call')) return false;
    this.#rules().calls(to);
    return true;
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    return this.refuses('sets an alarm') ? Promise.resolve() : this.#rules().alarm(name, at);
  }

  remove(): Promise<void> {
    return this.refuses('removes the key') ? Promise.resolve() : this.#rules().remove();
  }

  save(): Promise<void> {
    return this.#refusesAtOnce('calls self.save()') ? never() : this.#rules().save();
  }

  commit<T>(change: () => T): Promise<T> {
    return this.#refusesAtOnce('calls self.commit()') ? never() : this.commits.add(change, this.#step());
  }

  // ---- Each run of a handler ----

  beforeHandler(): void {
    const { system } = this.owner.life.process;
    const isSimulated = system.calls.pending.listener !== undefined;
    const alwaysCompares = isSimulated || system.isStrict;
    (alwaysCompares ? this.visits : this.#visits)?.beforeHandler(alwaysCompares);
    this.#hasRead = false;
  }

  awaits(): void {
    if (!this.#hasRead) this.#visits?.awaitsUnread();
  }

  beforeEnd(hasReturned: boolean): void {
    this.#visits?.close();
    this.#visits?.endUnread(hasReturned ? 'goes on' : 'fails');
    if (hasReturned) this.#others?.returned();
    const { life, transaction, handlers } = this.owner;
    if (
      hasReturned &&
      transaction.isRemoved &&
      handlers.running?.kind !== 'onStop' &&
      transaction.hasUnstored()
    )
      warn(life, {
        code: 'CHANGE_AFTER_REMOVAL',
        what: 'was removed in self.commit(), so the later changes of that handler are not stored',
        cure: 'Call self.remove() outside of self.commit(), or last',
      });
  }

  beforeUndo(): void {
    this.#visits?.close();
    if (this.#hasRead) this.visits.readerFailed(this.owner.handlers.origin!.hasAwaited);
    this.#others?.failed();
  }

  afterHandler(): void {
    this.#others = undefined;
    this.#commits?.serve();
  }
}
