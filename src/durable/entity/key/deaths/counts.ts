/**
 * The marks of the steps and alarms of one key, in one process. `key-deaths.ts` and the tasks call this
 * class. `../../outbox/inbox-trials.ts` makes one for each send from SQL, and stores its only list of marks.
 *
 * A trial follows one piece of work from `ask`, through `begin`, to `clear`, `withdraw` or the end of its
 * minute (`CLEARED_MS`). In each phase but `waiting`, the last mark of the work is that of its trial. A
 * suspect waits for its turn in `watch.turns`, which serves the whole OS process.
 */
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import type { StoredDeaths } from '../../../storage/formats/envelope.ts';
import { CLEARED_MS, FATAL_DEATHS, LAST_RANK, rankOf, SOME_NODE } from './rules.ts';
import type { Blame, Candidate, DeathWatch } from './watch.ts';
import { idOf, packed, unpacked, type Work } from './work.ts';

/**
 * - `waiting`: for its turn. It has no mark.
 * - `marking`: for the write of its mark.
 * - `ready`: it may begin, but its key may be busy. The timer limits its turn.
 * - `running`: it has begun, and may begin again after a failure. The timer ends its minute.
 */
type Phase = 'waiting' | 'marking' | 'ready' | 'running';

/** Work that this node has been asked to begin. Only `#end` ends a trial. */
interface Trial extends Candidate {
  readonly id: string;
  phase: Phase;
  /** Called when it becomes ready after a wait. */
  resume: () => void;
  timer: TimerHandle | undefined;
}

/**
 * What the end of a trial does with the marks of its work.
 * - `delete all`: the work has succeeded or is gone, so its earlier deaths are forgotten too.
 * - `take back`: this trial was no death. Its mark is deleted, and earlier marks stay.
 * - `keep`: the code of the work goes on, and may still cause a death.
 *
 * If that code has thrown an uncaught error, `take back` and `keep` turn the trial's mark into a death.
 */
type Outcome = 'delete all' | 'take back' | 'keep';

/** Whether the work may not begin yet. */
const isHeld = ({ phase }: Trial): boolean => phase === 'waiting' || phase === 'marking';

export class DeathCounts {
  readonly #watch: DeathWatch;
  readonly #fullKey: string;
  readonly #store: () => Promise<unknown>;
  /** The marks of each piece of work by its id, the oldest first. No list is empty or changed in place. */
  readonly #marks = new Map<string, readonly string[]>();
  /** By the id of the work. */
  readonly #trials = new Map<string, Trial>();
  /** Set by `close` and `ended`. No trial opens afterwards. */
  #isClosed = false;

  /**
   * @param store - writes `stored()`, also while a handler runs. It never rejects
   * @param isOfProcess - false for the counts of a send from SQL, which are apart from those of its key
   */
  constructor(
    watch: DeathWatch,
    fullKey: string,
    store: () => Promise<unknown>,
    stored: StoredDeaths = [],
    isOfProcess = true,
  ) {
    this.#watch = watch;
    this.#fullKey = fullKey;
    this.#store = store;
    // If the key's last process has crashed on this node, `ended` has left its counts here, because its work
    // may still run. Take over each trial whose mark is still the last stored one, and end the others.
    const earlier = isOfProcess ? (watch.crashed.get(fullKey) as DeathCounts | undefined) : undefined;
    for (const [id, marks] of unpacked(stored)) {
      if (earlier !== undefined && marks.at(-1) === watch.mark && earlier.#trials.has(id))
        this.#takeOver(earlier, id, marks);
      else this.#set(id, watch.loaded(marks));
    }
    earlier?.close();
  }

  /** Moves a running trial of the crashed process here, with all its marks and the rest of its minute. */
  #takeOver(earlier: DeathCounts, id: string, marks: readonly string[]): void {
    const trial = earlier.#trials.get(id)!;
    this.#set(id, marks);
    earlier.#trials.delete(id);
    this.#trials.set(id, trial);
    this.#setTimer(trial, Math.max(0, trial.blame.countsUntilMs - this.#watch.system.clock.nowMs()));
  }

  // ---- Marks ----

  stored(): StoredDeaths | undefined {
    return this.#marks.size === 0 ? undefined : packed(this.#marks);
  }

  #marksOf(id: string): readonly string[] {
    return this.#marks.get(id) ?? [];
  }

  #set(id: string, marks: readonly string[]): void {
    if (marks.length === 0) this.#marks.delete(id);
    else this.#marks.set(id, marks);
  }

  /** Counts a first death for work that may have begun elsewhere without a mark. */
  inherit(work: Work): void {
    if (!this.has(work)) this.#set(idOf(work), [SOME_NODE]);
  }

  has(work: Work): boolean {
    const id = idOf(work);
    return this.#marks.has(id) || this.#trials.has(id);
  }

  /** A last trial has `FATAL_DEATHS` marks too, but its own mark is not a death yet. */
  #isStuck(id: string): boolean {
    return !this.#trials.has(id) && this.#marksOf(id).length >= FATAL_DEATHS;
  }

  /** Returns the ids of the work that is stuck. */
  stuck(): string[] {
    return [...this.#marks.keys()].filter((id) => this.#isStuck(id));
  }

  /** Whether the work must not run now, and `ask` would change nothing. */
  holds(work: Work): boolean {
    const id = idOf(work);
    const trial = this.#trials.get(id);
    return trial === undefined ? this.#isStuck(id) : isHeld(trial);
  }

  get hasTrials(): boolean {
    return this.#trials.size > 0;
  }

  /** Whether any work waits, for its turn or for the write of its mark. */
  get isWaiting(): boolean {
    return [...this.#trials.values()].some(isHeld);
  }

  /** Returns the ids of the work that waits for its turn. */
  queued(): string[] {
    return [...this.#trials.values()].flatMap(({ id, phase }) => (phase === 'waiting' ? id : []));
  }

  // ---- The start of a trial ----

  /**
   * Asks whether the work may run, and opens its trial if it has none. Call it before each attempt.
   * @param resume - called after the answer `waits`, when the work may run. Never called after `close`
   * @param isCommitting - whether the caller is about to write, and lets the work wait for that write. If
   * not, this class writes the mark itself, and the work waits for that
   */
  ask(work: Work, resume: () => void, isCommitting: boolean): 'runs' | 'waits' | 'stuck' {
    const id = idOf(work);
    if (this.#isStuck(id)) return 'stuck';
    if (this.#isClosed) return 'waits';
    const trial = this.#trials.get(id) ?? this.#open(id, work, resume, isCommitting);
    trial.resume = resume;
    return isHeld(trial) ? 'waits' : 'runs';
  }

  #open(id: string, work: Work, resume: () => void, isCommitting: boolean): Trial {
    const marks = this.#marksOf(id);
    const deaths = this.#watch.deathsAmong(marks).length;
    const trial: Trial = {
      id,
      blame: this.#watch.newBlame(this.#fullKey, work),
      deaths,
      rank: rankOf(deaths, marks.length),
      phase: 'waiting',
      resume,
      timer: undefined,
      admit: () => this.#admit(trial),
    };
    this.#trials.set(id, trial);
    const mayBeginNow = this.#watch.turns.arrive(trial);
    // Otherwise `watch.turns` calls `trial.admit` when the work has its turn.
    if (!mayBeginNow) return trial;
    if (isCommitting) {
      this.#mark(trial);
      this.#ready(trial);
    } else this.#admit(trial);
    return trial;
  }

  #isOpen(trial: Trial): boolean {
    return this.#trials.get(trial.id) === trial;
  }

  /**
   * Stores the mark, and then lets the work begin. The trial may have ended already, because `watch.turns`
   * learns that a little later.
   */
  #admit(trial: Trial): void {
    if (!this.#isOpen(trial)) return;
    this.#mark(trial);
    void this.#store().then(() => {
      if (!this.#isOpen(trial)) return;
      this.#ready(trial);
      trial.resume();
    });
  }

  #advance(trial: Trial, from: Phase, to: Phase): void {
    if (trial.phase !== from) throw new Error(`the trial of ${trial.id} is ${trial.phase}, and not ${from}`);
    trial.phase = to;
  }

  #mark(trial: Trial): void {
    const marks = [...this.#marksOf(trial.id), this.#watch.mark];
    if (marks.length >= FATAL_DEATHS && trial.rank !== LAST_RANK)
      throw new Error(`${trial.id} gets its last mark, but does not run alone`);
    this.#advance(trial, 'waiting', 'marking');
    this.#set(trial.id, marks);
  }

  /** Lets the work begin, and limits its turn. */
  #ready(trial: Trial): void {
    this.#advance(trial, 'marking', 'ready');
    this.#setTimer(trial, CLEARED_MS);
  }

  /**
   * Call it when the code of the work begins, after the answer `runs`. Returns what an uncaught error of that
   * code is blamed on, or undefined if the work has no trial.
   */
  begin(work: Work): Blame | undefined {
    const trial = this.#trials.get(idOf(work));
    if (trial === undefined || trial.phase === 'running') return trial?.blame;
    this.#advance(trial, 'ready', 'running');
    // The timer of `#ready` goes on, and `#endIfCleared` adds the difference.
    trial.blame.countsUntilMs = this.#watch.system.clock.nowMs() + CLEARED_MS;
    if (trial.timer === undefined) this.#setTimer(trial, CLEARED_MS);
    return trial.blame;
  }

  #setTimer(trial: Trial, ms: number): void {
    const { clock } = this.#watch.system;
    clock.clearTimeout(trial.timer);
    trial.timer = clock.setTimeout(() => this.#onTimer(trial), ms);
  }

  #onTimer(trial: Trial): void {
    trial.timer = undefined;
    if (trial.phase === 'running') this.#endIfCleared(trial);
    else this.#giveUpTurn(trial);
  }

  /**
   * Deletes all marks of work that has been alive for a minute. If the process has crashed, and no new one
   * has taken the trial over, nothing can be written. `close` then frees the turns and `watch.crashed`.
   */
  #endIfCleared(trial: Trial): void {
    const leftMs = trial.blame.countsUntilMs - this.#watch.system.clock.nowMs();
    if (leftMs > 0) this.#setTimer(trial, leftMs);
    else if (this.#isClosed) this.close();
    else {
      this.#end(trial, 'delete all');
      void this.#store();
    }
  }

  /**
   * For work that has not begun after a minute: a long handler of its key must not hold up the other
   * suspects. The work may still begin. But a last trial must run alone, so it ends instead, and needs a new
   * turn.
   */
  #giveUpTurn(trial: Trial): void {
    if (trial.rank !== LAST_RANK) this.#watch.turns.leave(trial);
    else {
      this.#end(trial, 'take back');
      void this.#store();
    }
  }

  // ---- The end of a trial. After a public method, the caller must write `stored()` ----

  #end(trial: Trial, outcome: Outcome): void {
    const { id, phase, blame } = trial;
    const { mark, system, turns } = this.#watch;
    const marks = this.#marksOf(id);
    const hasMark = phase !== 'waiting';
    if (!this.#isOpen(trial) || (hasMark && marks.at(-1) !== mark))
      throw new Error(`the trial of ${id} has ended already, or has lost its mark`);
    this.#trials.delete(id);
    system.clock.clearTimeout(trial.timer);
    if (outcome === 'delete all') {
      this.#marks.delete(id);
      blame.countsUntilMs = Number.NEGATIVE_INFINITY;
    } else if (blame.isGuilty) {
      // The work has thrown an uncaught error. That is a death, even if the program then stops gracefully.
      // Only running work can be guilty, so the last mark is that of this trial.
      this.#set(id, marks.with(-1, SOME_NODE));
    } else if (outcome === 'take back' && hasMark) this.#set(id, marks.slice(0, -1));
    // `leave` may admit other work, which starts a write. So it never runs in the middle of the caller.
    const leave = (): void => turns.leave(trial);
    const isClearedSuspect = outcome === 'delete all' && hasMark && trial.rank !== undefined;
    // The next suspect may end the OS process. So it must wait until the storage has lost this one's mark.
    if (isClearedSuspect) void this.#store().then(leave);
    else queueMicrotask(leave);
  }

  /** Call it after a success. A failure clears nothing, because the code of a failed attempt may go on. */
  clear(work: Work): void {
    this.#clear(idOf(work));
  }

  /** Deletes the marks of work that is gone, or that an operator has retried. */
  forget(isOver: (id: string) => boolean): void {
    // Work that waits for its turn may have no mark.
    for (const id of [...this.#marks.keys(), ...this.queued()]) if (isOver(id)) this.#clear(id);
  }

  #clear(id: string): void {
    const trial = this.#trials.get(id);
    if (trial === undefined) this.#marks.delete(id);
    else this.#end(trial, 'delete all');
  }

  /** For work that will not begin now after all. This does nothing if the work has begun. */
  withdraw(work: Work): void {
    const trial = this.#trials.get(idOf(work));
    if (trial !== undefined && trial.phase !== 'running') this.#end(trial, 'take back');
  }

  /**
   * Ends all trials without a death, because the process ends gracefully. Returns whether the storage has
   * marks of this process, so that the caller should write.
   * @param nodeStays - whether the key moves away while the code of its work goes on here, and may still end
   * the OS process
   */
  close(nodeStays = false): boolean {
    const trials = [...this.#trials.values()];
    this.#isClosed = true;
    for (const trial of trials) {
      // Only running work that has died before is suspected enough. A kept mark also counts if this node
      // later stops gracefully, so it must never be the last one, which makes the work stuck.
      const keeps = nodeStays && trial.phase === 'running' && trial.deaths > 0 && trial.rank !== LAST_RANK;
      this.#end(trial, keeps ? 'keep' : 'take back');
    }
    if (this.#watch.crashed.get(this.#fullKey) === this) this.#watch.crashed.delete(this.#fullKey);
    return trials.some(({ phase }) => phase !== 'waiting');
  }

  /**
   * Call it when the process has ended, in any way. After a crash, its marks stay in the storage, and the
   * code of its work may go on. So the key's next process on this node takes over the running trials.
   */
  ended(): void {
    for (const { blame } of this.#trials.values()) this.withdraw(blame.work);
    this.#isClosed = true;
    if (!this.hasTrials) return;
    // Only running trials are left. `crashed` has one entry for each key, so an older one must end first.
    this.#watch.crashed.get(this.#fullKey)?.close();
    this.#watch.crashed.set(this.#fullKey, this);
  }
}
