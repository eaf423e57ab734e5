/** Limits how often the log repeats a line, in bounded memory. */

/** Beyond this many subjects that are paused at a time, all further subjects of a topic share one limit. */
const MAX_SUBJECTS = 1_000;
/** While the table is full, it is searched for ended pauses at most this often. */
const SWEEP_MS = 1_000;

interface Pause {
  readonly untilMs: number;
  dropped: number;
}

export class LogRates {
  /** By topic and subject. Topics are constants of the source, so there are few of them. */
  readonly #pauses = new Map<string, Pause>();
  #nextSweepMs = Number.NEGATIVE_INFINITY;

  /** How many pauses are in memory. */
  get size(): number {
    return this.#pauses.size;
  }

  /**
   * Returns undefined if the line must be dropped. Otherwise returns how many lines were dropped since the
   * last one, and begins a new pause.
   */
  admit(topic: string, subject: string, pauseMs: number, nowMs: number): number | undefined {
    const own = `${topic} ${subject}`;
    const name = this.#pauses.has(own) || this.#hasRoom(nowMs) ? own : topic;
    const last = this.#pauses.get(name);
    if (last !== undefined && nowMs < last.untilMs) {
      last.dropped += 1;
      return undefined;
    }
    this.#pauses.set(name, { untilMs: nowMs + pauseMs, dropped: 0 });
    return last?.dropped ?? 0;
  }

  #hasRoom(nowMs: number): boolean {
    if (this.#pauses.size >= MAX_SUBJECTS && nowMs >= this.#nextSweepMs) {
      this.#nextSweepMs = nowMs + SWEEP_MS;
      for (const [name, { untilMs }] of this.#pauses) if (untilMs <= nowMs) this.#pauses.delete(name);
    }
    return this.#pauses.size < MAX_SUBJECTS;
  }
}
