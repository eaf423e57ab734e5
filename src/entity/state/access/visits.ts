/**
 * Notices changes of the state that no handler has made. The state is no proxy, so that takes comparisons,
 * and an ordinary call must not pay for them.
 *
 * A *visit* opens when code that is no handler gets `self.state`. It closes with one comparison, as soon as
 * somebody else uses the key, or after a moment. A change in that time is the visitor's.
 *
 * A reference that is kept for longer is noticed by a comparison before the next handler. That is made only
 * where one is likely: after a visit or a failed handler, if the setup has read the state, with `strict`, and
 * in a simulation. Such a change is committed. After a handler that has read the state and failed, it is
 * undone, because `self.state.total += await price()` keeps a reference. If the setup has one too, or another
 * handler has run since, nothing speaks for that.
 *
 * While a handler awaits, such a change shares its fate. It is logged if that handler has not used
 * `self.state` until then. Otherwise it looks like the handler's own `self.state.total += await price()`.
 */
import { messageOf } from '../../../errors.ts';
import { queueMicrotask } from '../../../platform/microtasks.ts';
import { undoneReason } from '../../../process/index.ts';
import { currentOrigin, type Origin } from '../../key/origins.ts';
import { here, type Site, warn } from '../../key/warnings.ts';
import type { Output } from '../gate.ts';
import { capture, isSame, type Shadow } from '../shadow.ts';
import type { AccessOwner } from './rules.ts';

type Visit = { readonly origin: Origin | undefined; readonly site: Site } & (
  | { readonly kind: 'between handlers'; readonly isAfterFailure: boolean; readonly outputs: Output[] }
  // `before` is undefined if the state could not be stored then. Such a visit counts as a change.
  | { readonly kind: 'during a handler'; readonly before: Shadow | undefined; changed(site: Site): void }
);

const USE_COMMIT = 'Use self.commit(() => …) there';
const LET_IT_WAIT = 'If a failed handler has started that work, let it wait, as with Promise.allSettled()';
const WAIT_OR_COMMIT = `${USE_COMMIT}. ${LET_IT_WAIT}`;
const KEPT_CURES =
  "If that code is independent of the handler, use self.commit(() => …) there. If it is the handler's own, write self.state there";
export const AFTER_FAILURE = 'in work that a failed handler had started';
export const AFTER_FAILURE_CURES = {
  cure: 'Let the handler wait for that work, as with Promise.allSettled(). If it is independent of the handler, use self.commit(() => …) there',
  rarerCures: "If it is a later handler's own callback, wrap it in AsyncResource.bind() in that handler",
};

/** For so long after a handler has awaited and failed, each call pays for a comparison. */
const WATCH_AFTER_FAILURE_MS = 60_000;
/** To compare a state of this size takes some microseconds. */
const QUICK_BYTES = 16_384;

export class Visits {
  readonly #owner: AccessOwner;
  #visit: Visit | undefined;
  #hasSetupRead = false;
  /** Who may have kept a reference since the last handler began. */
  #keeper: 'visitor' | 'failed handler' | undefined;
  #watchedUntilMs: number | undefined;
  /** Whether the running handler has awaited, and has not used `self.state` so far. */
  #awaitsUnread = false;

  constructor(owner: AccessOwner) {
    this.#owner = owner;
  }

  /** Whether a handler of this key has started the running code, and has failed. */
  get isAfterFailure(): boolean {
    const origin = currentOrigin();
    return origin?.hasFailed === true && origin.pid === this.#owner.life.process.pid;
  }

  /** Returns the visit of the running code, and closes any other. */
  #own(): Visit | undefined {
    if (this.#visit?.origin !== currentOrigin()) this.close();
    return this.#visit;
  }

  // ---- Between handlers ----

  /**
   * A change is logged, and committed by itself. A loop that awaits in each round pays for one comparison.
   */
  watchBetweenHandlers(): void {
    if (this.#own() !== undefined) return;
    if (this.#keeper === 'failed handler') this.#resolveKept();
    const { isAfterFailure } = this;
    const visit: Visit = {
      kind: 'between handlers',
      origin: currentOrigin(),
      site: here(),
      isAfterFailure,
      outputs: [],
    };
    this.#visit = visit;
    this.#owner.life.process.system.clock.setImmediate(() => this.#expire(visit));
  }

  /**
   * An output may show a change of its visit, so it waits for the comparison. Returns false without a visit.
   */
  hold(output: Output): boolean {
    const visit = this.#own();
    if (visit?.kind !== 'between handlers') return false;
    if (visit.outputs.push(output) === 1) queueMicrotask(() => this.#expire(visit));
    return true;
  }

  passHeld(): void {
    if (this.#visit?.kind === 'between handlers' && this.#visit.outputs.length > 0) this.close();
  }

  /** Logs a change that no handler has made. */
  report(what: string, site: Site | undefined, isKept: boolean): void {
    const { life } = this.#owner;
    if (isKept) {
      const cure = this.#isWatched && !site ? WAIT_OR_COMMIT : USE_COMMIT;
      warn(life, {
        code: 'CHANGE_OUTSIDE_HANDLER',
        what: `${what} outside of a handler`,
        cure,
        site,
        isFault: true,
      });
    } else
      warn(life, {
        code: 'CHANGE_AFTER_ROLLBACK',
        what: `${what} ${AFTER_FAILURE}, so that is undone, like all later changes of that work`,
        ...AFTER_FAILURE_CURES,
        site,
        isFault: true,
      });
  }

  /** Logs a change of the state, if there is one, and commits or undoes it. Returns false after an undo. */
  #resolveChange(site: Site | undefined, isKept: boolean): boolean {
    const { life, transaction, handlers } = this.#owner;
    if (handlers.phase !== 'idle' || !transaction.isDirty()) return true;
    this.report(
      `has changed ${site ? 'self.state' : `${this.#changedField()} through a kept reference`}`,
      site,
      isKept,
    );
    try {
      if (isKept) handlers.commitAlone();
      else transaction.undo();
      return isKept;
    } catch (error) {
      warn(life, {
        code: 'CHANGE_OUTSIDE_HANDLER_LOST',
        what: `has lost that change: ${messageOf(error)}`,
        cure: 'Store only plain data',
      });
      return false;
    }
  }

  #changedField(): string {
    const { shadow, value } = this.#owner.transaction;
    const field = shadow.keys.find((key, at) => {
      const inner = shadow.inner?.[at];
      return (
        !Object.is(value[key as keyof object], shadow.values[at]) || (inner !== undefined && !isSame(inner))
      );
    });
    return field === undefined ? 'self.state' : `self.state.${field}`;
  }

  // ---- During a handler ----

  /**
   * A change becomes a part of the handler. That may go on in the next microtask, so the visit ends there.
   */
  watchDuringHandler(changed: (site: Site) => void): void {
    if (this.#own() !== undefined) return;
    const before = this.snapshot();
    const visit: Visit = { kind: 'during a handler', origin: currentOrigin(), site: here(), before, changed };
    this.#visit = visit;
    queueMicrotask(() => this.#expire(visit));
  }

  snapshot(): Shadow | undefined {
    const { transaction } = this.#owner;
    try {
      return capture(transaction.value, transaction.shadow, 'self.state');
    } catch {
      // In the middle of a handler, the state need not be storable.
      return undefined;
    }
  }

  // ---- The end of a visit ----

  /** @param how - `saving`: a change stays although a failed handler has started the visitor */
  close(how?: 'saving'): void {
    const visit = this.#visit;
    if (visit === undefined) return;
    this.#visit = undefined;
    const { transaction, gate } = this.#owner;
    if (visit.kind === 'during a handler') {
      if (visit.before === undefined || transaction.isDirty(visit.before)) visit.changed(visit.site);
      return;
    }
    const stays = this.#resolveChange(
      visit.site,
      !visit.isAfterFailure || (how === 'saving' && visit.origin === currentOrigin()),
    );
    for (const output of visit.outputs)
      if (stays) gate.pass(output);
      else output.drop?.(undoneReason(new Error('the change before this answer was undone')));
  }

  #expire(visit: Visit): void {
    if (this.#visit === visit) this.close();
    this.#keeper ??= 'visitor';
  }

  // ---- Kept references ----

  /** A setup often keeps a reference for its listeners. */
  setupReads(): void {
    this.#hasSetupRead = true;
  }

  /** What the handler has started may go on. */
  readerFailed(hasAwaited: boolean): void {
    this.#keeper = 'failed handler';
    if (hasAwaited) this.#watchedUntilMs = this.#nowMs() + WATCH_AFTER_FAILURE_MS;
  }

  /** Called when a handler that has not used `self.state` begins to await. */
  awaitsUnread(): void {
    const { handlers, transaction } = this.#owner;
    const { kind = 'call' } = handlers.running!;
    if (kind !== 'call' || !(this.#hasSetupRead || this.#isWatched)) return;
    // A change until now is the handler's own. For a large state, a needless warning is the lesser cost.
    this.#awaitsUnread = transaction.shadow.bytes > QUICK_BYTES || !transaction.isDirty();
  }

  /**
   * Called when that handler first uses `self.state`, or ends. A change until then came through a kept
   * reference, which may be its own or that of other code. The log says so where the result differs.
   */
  endUnread(how: 'goes on' | 'fails'): void {
    if (!this.#awaitsUnread) return;
    this.#awaitsUnread = false;
    const { life, transaction } = this.#owner;
    // The listeners of a setup may use its references, and their changes stay unless the handler fails.
    if (this.#hasSetupRead !== (how === 'fails')) return;
    if (transaction.value !== transaction.shadow.object || !transaction.isDirty()) return;
    const what = `has changed ${this.#changedField()} through a kept reference while a handler awaited`;
    if (how === 'fails')
      warn(life, {
        code: 'KEPT_REFERENCE_CHANGE_UNDONE',
        what: `${what} that then failed, and that is undone`,
        cure: KEPT_CURES,
      });
    else
      warn(life, {
        code: 'KEPT_REFERENCE_CHANGED',
        what: `${what}, which takes that over`,
        cure: `${KEPT_CURES}. ${LET_IT_WAIT}`,
      });
  }

  get #isWatched(): boolean {
    return this.#watchedUntilMs !== undefined && this.#nowMs() < this.#watchedUntilMs;
  }

  #nowMs(): number {
    return this.#owner.life.process.system.clock.nowMs();
  }

  beforeHandler(alwaysCompares: boolean): void {
    this.close();
    if (alwaysCompares || this.#hasSetupRead || this.#keeper !== undefined || this.#isWatched)
      this.#resolveKept();
    this.#keeper = undefined;
  }

  #resolveKept(): void {
    this.#resolveChange(undefined, this.#keeper !== 'failed handler' || this.#hasSetupRead);
  }
}
