/** Decides, without I/O, when each suspect of a crash loop has its turn. `watch.ts` drives this machine. */

/** Work that has been alive for this time has not caused the earlier deaths. */
export const CLEARED_MS = 60_000;
/** The docstring of `self.task()` spells out these counts and the minute, and log lines the minute. */
export const FATAL_DEATHS = 5;
const SUSPECT_DEATHS = 2;

/**
 * The keys of a new host load one by one, and the size of a group depends on the number of suspects. So the
 * first turn waits until no suspect has arrived for `GATHER_MS`, but at most `MAX_GATHERINGS` times.
 */
const GATHER_MS = 200;
const MAX_GATHERINGS = 25;

/** A mark that names no node, and so always counts as a death. It is stored. */
export const SOME_NODE = '';

/** The rank of the trial whose death makes the work stuck. */
export const LAST_RANK = FATAL_DEATHS - SUSPECT_DEATHS - 1;

/**
 * Returns the *rank* of work that is about to begin: the queue in which it waits. Lower ranks go first.
 *
 * `marks` counts the stored marks of the work, and `deaths` those of them whose node is gone, so
 * `deaths <= marks`. The other marks may still become deaths. That is why `marks` decides on the last trial.
 *
 * | marks | deaths | rank | the work begins |
 * |---|---|---|---|
 * | up to 3 | 0 or 1 | undefined | at once: it is not a suspect |
 * | up to 3 | 2 | 0 | in a group |
 * | 3 | 3 | 1 | singly, beside work that is not a suspect |
 * | 4 | any | 2, `LAST_RANK` | alone |
 * | 5 or more | any | throws | never: it is stuck |
 */
export function rankOf(deaths: number, marks: number): number | undefined {
  if (marks >= FATAL_DEATHS) throw new Error(`work with ${marks} marks is stuck, and has no rank`);
  if (marks === FATAL_DEATHS - 1) return LAST_RANK;
  return deaths >= SUSPECT_DEATHS ? deaths - SUSPECT_DEATHS : undefined;
}

export type SuspectEvent<Work> =
  /** Work without a rank may begin at once, unless `holdsOthers` is true. Other work waits for `admit`. */
  | { readonly type: 'arrived'; readonly work: Work; readonly rank: number | undefined }
  /** The mark of the work is no longer stored, or its process has ended. This event may come twice. */
  | { readonly type: 'gone'; readonly work: Work }
  | { readonly type: 'timer' };

type SuspectAction<Work> =
  /** For the log: these suspects have the next turn, and `waiting` others are still queued. */
  | { readonly type: 'announce'; readonly group: readonly Work[]; readonly waiting: number }
  /** This work may begin now. The group may be empty. */
  | { readonly type: 'admit'; readonly group: readonly Work[] }
  | { readonly type: 'set timer'; readonly ms: number }
  | { readonly type: 'clear timer' };

/** A state machine that gives turns to the suspects of one OS process. The caller performs its actions. */
export class Suspects<Work> {
  /**
   * - `idle`: there are no suspects.
   * - `gathering`: the timer runs, while more suspects may arrive.
   * - `trying`: a group or one suspect has its turn.
   * - `draining`: a last trial has its turn, and waits until no other work has a mark.
   * - `alone`: that trial runs.
   */
  phase: 'idle' | 'gathering' | 'trying' | 'draining' | 'alone' = 'idle';
  /** The suspects that wait, with one queue for each rank from 0 to `LAST_RANK`. */
  readonly #queues = Array.from({ length: LAST_RANK + 1 }, () => new Set<Work>());
  /** The suspects whose turn it is. */
  readonly #turn = new Set<Work>();
  /** Work that is not a suspect, and may run. A last trial waits until this set is empty. */
  readonly #others = new Set<Work>();
  /** Work that is not a suspect, and waits for the end of a last trial. */
  readonly #held = new Set<Work>();
  /** The n of √n: the most suspects that have waited for a group since the phase `idle`. */
  #mostQueued = 0;
  /** How often the timer was set since the phase `idle`. */
  #gatherings = 0;
  /** Whether a suspect has arrived since the timer was last set. */
  #hasNewSuspects = false;

  get #waiting(): number {
    return this.#queues.reduce((sum, { size }) => sum + size, 0);
  }

  /** Whether even work that is not a suspect must wait. */
  get holdsOthers(): boolean {
    return this.phase === 'draining' || this.phase === 'alone';
  }

  step(event: SuspectEvent<Work>): SuspectAction<Work>[] {
    switch (event.type) {
      case 'arrived':
        return this.#arrived(event.work, event.rank);
      case 'gone':
        return this.#gone(event.work);
      case 'timer':
        if (this.phase !== 'gathering') throw new Error(`a timer of suspects in the phase ${this.phase}`);
        return this.#hasNewSuspects && this.#gatherings < MAX_GATHERINGS ? this.#gather() : this.#nextTurn();
    }
  }

  #arrived(work: Work, rank: number | undefined): SuspectAction<Work>[] {
    if (rank === undefined) {
      (this.holdsOthers ? this.#held : this.#others).add(work);
      return [];
    }
    this.#queues[rank]!.add(work);
    this.#mostQueued = Math.max(this.#mostQueued, this.#queues[0]!.size);
    this.#hasNewSuspects = true;
    return this.phase === 'idle' ? this.#gather() : [];
  }

  #gone(work: Work): SuspectAction<Work>[] {
    this.#others.delete(work);
    // In this phase, all other sets are empty.
    if (this.phase === 'idle') return [];
    for (const waiting of [...this.#queues, this.#held]) waiting.delete(work);
    const hadTurn = this.#turn.delete(work);
    // The held work joins `#others` first, so that the next last trial waits for it.
    if (hadTurn && this.#turn.size === 0) return [this.#admitHeld(), ...this.#nextTurn()];
    if (this.phase === 'draining') return this.#drain();
    return this.phase === 'gathering' && this.#waiting === 0 ? this.#becomeIdle() : [];
  }

  /**
   * Admits the held work, even between two last trials. So that work waits for two minutes at most: one in
   * the phase `draining`, and one in `alone`.
   */
  #admitHeld(): SuspectAction<Work> {
    const group = [...this.#held];
    this.#held.clear();
    for (const work of group) this.#others.add(work);
    return { type: 'admit', group };
  }

  /** Admits the last trial if no other work is left, and otherwise goes on waiting. */
  #drain(): SuspectAction<Work>[] {
    this.phase = this.#others.size > 0 ? 'draining' : 'alone';
    return this.phase === 'alone' ? [{ type: 'admit', group: [...this.#turn] }] : [];
  }

  #gather(): SuspectAction<Work>[] {
    this.phase = 'gathering';
    this.#gatherings += 1;
    this.#hasNewSuspects = false;
    return [{ type: 'set timer', ms: GATHER_MS }];
  }

  /** Gives the turn to suspects of the lowest rank. Call this only when `#turn` is empty. */
  #nextTurn(): SuspectAction<Work>[] {
    const queue = this.#queues.find(({ size }) => size > 0);
    if (queue === undefined) return this.#becomeIdle();
    const size = queue === this.#queues[0] ? Math.ceil(Math.sqrt(this.#mostQueued)) : 1;
    for (const work of queue) {
      queue.delete(work);
      this.#turn.add(work);
      if (this.#turn.size === size) break;
    }
    const group = [...this.#turn];
    const announce = { type: 'announce', group, waiting: this.#waiting } as const;
    if (queue === this.#queues[LAST_RANK]) return [announce, ...this.#drain()];
    this.phase = 'trying';
    return [announce, { type: 'admit', group }];
  }

  #becomeIdle(): SuspectAction<Work>[] {
    this.phase = 'idle';
    this.#mostQueued = 0;
    this.#gatherings = 0;
    return [{ type: 'clear timer' }];
  }
}
