/**
 * `self.latest()`: live views of a part of the state.
 *
 * The shadow of a commit point, with the statuses of the tasks, reaches the views through the output gate, so
 * they see only durable states. A view keeps no queue. When its reader wants a value, it runs `select` on the
 * newest of these states.
 *
 * All views share one frozen copy of that state. Maps, sets, dates and bytes cannot be frozen, so one
 * comparison after each *round* of views shows whether a `select` has changed them. If so, each view runs
 * again with a copy of its own, which finds the one that is at fault.
 *
 * The position of a view is a hash of its last value. So an equal value is not sent again, not even by the
 * next process of the key.
 */
import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { EncodeError, ReplyError } from '../../../core/errors.ts';
import { isLatest, LATEST } from '../../../core/inbox.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import { describeThrown, Follower, RESUMES, type Resumable } from '../../../core/process/index.ts';
import { copyAgain } from '../../../core/term/copy.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import { storable } from '../../storage/formats/storable.ts';
import type { RunStatus } from '../../storage/formats/stored-tasks.ts';
import type { Life } from '../key/life.ts';
import type { Gate } from './gate.ts';
import { capture, copyFrom, isSame, type Shadow } from './shadow.ts';

/** With more views, a pause follows each change that they get, so that they leave time for the handlers. */
const MAX_UNPACED_VIEWS = 50;
const PAUSE_MS_PER_VIEW = 0.1;
/** Large values take longer. Then the pause is so many times the time that the views have taken. */
const PAUSE_PER_WORK = 4;
const LONGEST_PAUSE_MS = 1_000;

const codec = new StateCodec();

/** A wrong use of `select`. Its text has no data of the state, so readers may get it. */
class Misuse extends Error {}
const CHANGES_STATE = 'must not change the state. Copy what it changes, as in [...state.list].sort()';

const NEXT_VALUE = {
  what: 'the next value of its own self.latest()',
  cure: 'Return self.latest() for the caller to loop over, or answer later with self.deferReply()',
};

/** What views see of a commit point. */
interface Viewed {
  readonly shadow: Shadow;
  readonly tasks:
    | ReadonlyMap<string, { readonly status: RunStatus | 'idle'; readonly error: string | undefined }>
    | undefined;
}

type Select = (state: never) => unknown;
type Selected = { readonly value: unknown; readonly position: string };
type Outcome = Selected | { readonly error: unknown };

function freeze({ object, kind, inner }: Shadow): void {
  if (kind !== 'bytes' && kind !== 'other') Object.freeze(object);
  if (inner !== undefined) for (const one of inner) if (one !== undefined) freeze(one);
}

/** A copy of a durable state. */
class Snapshot {
  readonly source: Shadow;
  readonly state: object;
  readonly #shadow: Shadow;
  /** Many views select the same object or number. */
  readonly #results = new Map<unknown, Selected>();

  constructor(source: Shadow, isFrozen: boolean) {
    this.source = source;
    this.state = copyFrom(source) as object;
    this.#shadow = capture(this.state, undefined, 'state');
    if (isFrozen) freeze(this.#shadow);
  }

  get isIntact(): boolean {
    return isSame(this.#shadow);
  }

  forgetResults(): void {
    this.#results.clear();
  }

  /** @throws Misuse if the result is no data */
  selected(result: unknown): Selected {
    if (isPromise(result)) {
      result.then(undefined, () => {});
      throw new Misuse('has returned a promise. Await in the method, and select synchronously');
    }
    try {
      let selected = this.#results.get(result);
      if (selected !== undefined) return selected;
      const value = storable(result, 'value');
      const hash = createHash('sha256').update(codec.encode(value)).digest('hex');
      selected = { value, position: LATEST + hash.slice(0, 24) };
      if (Object.isFrozen(result)) this.#results.set(result, selected);
      return selected;
    } catch (error) {
      if (!(error instanceof EncodeError)) throw error;
      throw new Misuse(`has returned what cannot be sent: ${error.message}`);
    }
  }
}

/** The views that have run on the shared snapshot since its last check. */
interface Round {
  readonly views: View[];
  /** Undefined until the check. */
  isIntact?: boolean;
}

type SharedRun = { readonly outcome: Outcome; readonly round: Round };

/** The views of one process. Its key calls `changed`, and each `View` calls `runShared`, then `settle`. */
export class Views {
  /** The newest durable state. Undefined without views, and until it has passed the gate. */
  durable: Viewed | undefined;
  /** What `self.state` is while a `select` runs. */
  selecting: object | undefined;
  /** The tasks that belong to that state. */
  tasks: Viewed['tasks'];
  readonly life: Life;
  readonly #gate: Gate;
  readonly #committed: () => Viewed | undefined;
  /** The last one that has entered the gate. */
  #passed: Viewed | undefined;
  readonly #open = new Set<View>();
  #snapshot: Snapshot | undefined;
  #round: Round | undefined;
  #pause: TimerHandle;

  /** @param committed - returns the last commit point, or undefined if that removes the key */
  constructor(life: Life, gate: Gate, committed: () => Viewed | undefined) {
    this.life = life;
    this.#gate = gate;
    this.#committed = committed;
  }

  make(select: Select): AsyncIterableIterator<unknown> {
    return new View(this, select);
  }

  add(view: View): void {
    if (this.#open.has(view)) return;
    if (this.#open.add(view).size > 1) return;
    this.durable = this.#passed = undefined;
    this.changed();
  }

  delete(view: View): void {
    if (!this.#open.delete(view) || this.#open.size > 0) return;
    this.life.clock.clearTimeout(this.#pause);
    this.#pause = this.#snapshot = this.durable = this.#passed = undefined;
  }

  /** Ends the loops inside the process. The streams of callers have ended before. */
  close(): void {
    for (const view of this.#open) view.close();
  }

  /** Called at a commit point that has changed something. */
  changed(): void {
    const viewed = this.#open.size > 0 ? this.#committed() : undefined;
    const last = this.#passed;
    if (viewed === undefined) return;
    if (viewed.shadow === last?.shadow && isDeepStrictEqual(viewed.tasks, last.tasks)) return;
    this.#passed = viewed;
    this.#gate.pass({ send: () => this.#show(viewed) });
  }

  /** Runs the views again, because something else that they have read has a new durable value. */
  refresh(): void {
    if (this.durable !== undefined) this.#show({ ...this.durable });
  }

  #show(viewed: Viewed): void {
    this.durable = viewed;
    if (this.#pause === undefined) this.#wake();
  }

  #wake(): void {
    const { durable } = this;
    for (const view of this.#open) view.wake();
    if (this.#open.size <= MAX_UNPACED_VIEWS) return;
    const { clock } = this.life;
    const startMs = clock.nowMs();
    const resume = (): void => {
      this.#pause = undefined;
      if (this.durable !== durable) this.#wake();
    };
    // The views run before this timer.
    this.#pause = clock.setTimeout(() => {
      const workMs = clock.nowMs() - startMs;
      const pauseMs = Math.max(this.#open.size * PAUSE_MS_PER_VIEW, workMs * PAUSE_PER_WORK);
      this.#pause = clock.setTimeout(resume, Math.min(pauseMs, LONGEST_PAUSE_MS));
    }, 0);
  }

  /** Runs `select` on the shared snapshot. The view is woken when the round tells whether that counts. */
  runShared(view: View, select: Select): SharedRun {
    if (this.#snapshot?.source !== this.durable!.shadow) {
      this.#snapshot = new Snapshot(this.durable!.shadow, true);
      this.#round = undefined;
    }
    const snapshot = this.#snapshot!;
    if (this.#round === undefined) {
      const round: Round = { views: [] };
      this.#round = round;
      void Promise.resolve().then(() => this.#check(round, snapshot));
    }
    this.#round.views.push(view);
    return { round: this.#round, outcome: this.#run(select, snapshot, this.durable!) };
  }

  #check(round: Round, snapshot: Snapshot): void {
    round.isIntact = snapshot.isIntact;
    snapshot.forgetResults();
    if (this.#round === round) this.#round = undefined;
    if (this.#snapshot === snapshot && !round.isIntact) this.#snapshot = undefined;
    for (const view of round.views) view.wake();
  }

  /** Returns what counts of a run on the shared snapshot. A write to a frozen object is a `TypeError`. */
  settle(select: Select, viewed: Viewed, { outcome, round }: SharedRun): Outcome {
    const mayHaveWritten = 'error' in outcome && (outcome.error as Error | undefined)?.name === 'TypeError';
    if (round.isIntact && !mayHaveWritten) return outcome;
    const snapshot = new Snapshot(viewed.shadow, false);
    const alone = this.#run(select, snapshot, viewed);
    const hasWritten = !snapshot.isIntact || (round.isIntact && !('error' in alone));
    return hasWritten ? { error: new Misuse(CHANGES_STATE) } : alone;
  }

  refuseInSelect(why = CHANGES_STATE): void {
    if (this.selecting !== undefined) throw new Misuse(why);
  }

  #run(select: Select, snapshot: Snapshot, { tasks }: Viewed): Outcome {
    this.selecting = snapshot.state;
    this.tasks = tasks;
    try {
      return snapshot.selected(select(snapshot.state as never));
    } catch (error) {
      return { error };
    } finally {
      this.selecting = undefined;
    }
  }

  /** After any other error than a `ReplyError`, a browser would repeat its call and meet the same state. */
  answerFor(error: unknown): ReplyError {
    if (error instanceof ReplyError) return error;
    const what = `the function of self.latest() in ${this.life.fullKey}`;
    const line = `${what} ${error instanceof Misuse ? error.message : `has failed: ${describeThrown(error)}`}`;
    this.life.report('LATEST_FUNCTION_FAILED', line, { thrown: error });
    if (error instanceof Misuse) return new ReplyError(line);
    return new ReplyError(`${what} has failed: the log of the server says why`, { cause: error });
  }
}

class View extends Follower<unknown> implements Resumable {
  readonly [RESUMES]: string;
  readonly outlivesRemoval = true;
  position = LATEST;
  readonly #views: Views;
  readonly #select: Select;
  /** The state that `select` has seen last. */
  #seen: Viewed | undefined;
  #pending: SharedRun | undefined;

  constructor(views: Views, select: Select) {
    super();
    this[RESUMES] = views.life.fullKey;
    this.#views = views;
    this.#select = select;
  }

  seek(position: unknown): void {
    if (isLatest(position)) this.position = position;
  }

  override get isStarved(): boolean {
    return super.isStarved && this.#pending === undefined && this.#views.durable === this.#seen;
  }

  override guard<R>(next: Promise<R>): Promise<R> {
    return this.#views.life.waits.guard(next, this, NEXT_VALUE);
  }

  protected take(): IteratorResult<unknown> | undefined {
    const views = this.#views;
    views.add(this);
    if (this.#pending !== undefined) {
      if (this.#pending.round.isIntact === undefined) return undefined;
      const outcome = views.settle(this.#select, this.#seen!, this.#pending);
      this.#pending = undefined;
      if ('error' in outcome) {
        this.close();
        throw views.answerFor(outcome.error);
      }
      if (outcome.position !== this.position) {
        this.position = outcome.position;
        return { done: false, value: copyAgain(outcome.value) };
      }
    }
    if (views.durable === undefined || views.durable === this.#seen) return undefined;
    this.#seen = views.durable;
    this.#pending = views.runShared(this, this.#select);
    return undefined;
  }

  protected closed(): void {
    this.#views.delete(this);
  }
}
