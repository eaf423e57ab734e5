/**
 * What the keys of one node share for crash-loop detection: the mark of the node, the turns of suspects, and
 * the log lines that name the work whose code ends the OS process. `counts.ts` and `key-deaths.ts` call it.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock, TimerHandle } from '../../../../core/platform/clock.ts';
import type { Endings } from '../../../../core/platform/index.ts';
import type { About } from '../../../../core/platform/logger.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { CLEARED_MS, FATAL_DEATHS, LAST_RANK, type SuspectEvent, Suspects } from './rules.ts';
import { describeWork, type Work } from './work.ts';

/**
 * Names the step or alarm that gets the blame if code in its async context throws an uncaught error. A socket
 * that the work has opened keeps this object in memory, so it must not refer to the key's state.
 */
export interface Blame {
  readonly watch: DeathWatch;
  readonly fullKey: string;
  readonly work: Work;
  /** Whether its code has thrown an uncaught error. */
  isGuilty: boolean;
  /** Until then, a death of the OS process counts against the work. In the past if the work has succeeded. */
  countsUntilMs: number;
}

/** Work that wants to begin. */
export interface Candidate {
  readonly blame: Blame;
  /** How many deaths the work has had so far. */
  readonly deaths: number;
  /** The queue in which a suspect waits. At `LAST_RANK` it runs alone. Undefined if it is not a suspect. */
  readonly rank: number | undefined;
  /** Called when work that had to wait may begin. */
  admit(): void;
}

/** How many suspects of a group its log line names. */
const NAMED_SUSPECTS = 3;
/** So many stuck steps and alarms get their own lines from one start of a node. */
const NAMED_STUCK = 100;
/** The two ends of a log line: a death does not count against the work, or it does. */
const UNCOUNTED =
  'It has succeeded or began over a minute ago, so such crashes never make it stuck. Fix that code';
const COUNTED = `After ${FATAL_DEATHS} crashes of the OS process, it is stuck until \`beamish tasks retry\``;
/** A node that starts cannot tell a crash from a deliberate kill. */
const OTHER_CAUSE =
  'A restart without node.stop() counts as a crash, as by Ctrl+C, kill -9 or process.exit(): use the option stopOnSignals';

const blames = new AsyncLocalStorage<Blame>();

const about = (work: Work, key: string): About =>
  'alarm' in work ? { key } : { key, task: work.task, step: work.step };

/** Decides when suspected work may begin, by driving `Suspects` with a timer. */
class Turns {
  readonly #clock: Clock;
  readonly #suspects = new Suspects<Candidate>();
  #timer: TimerHandle | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether no new step or alarm may begin, because a suspect at `LAST_RANK` has its turn. */
  get holdsOthers(): boolean {
    return this.#suspects.holdsOthers;
  }

  /** Returns true if the work may begin at once. Otherwise it gets `admit`, perhaps before this returns. */
  arrive(work: Candidate): boolean {
    this.#step({ type: 'arrived', work, rank: work.rank });
    return work.rank === undefined && !this.holdsOthers;
  }

  /** Ends the turn or the wait of the work. Call it at least once for all work that has arrived. */
  leave(work: Candidate): void {
    this.#step({ type: 'gone', work });
  }

  #step(event: SuspectEvent<Candidate>): void {
    for (const action of this.#suspects.step(event)) {
      if (action.type === 'announce') this.#announce(action.group, action.waiting);
      else if (action.type === 'admit') for (const work of action.group) work.admit();
      else if (action.type === 'clear timer') this.#clock.clearTimeout(this.#timer);
      else this.#timer = this.#clock.setTimeout(() => this.#step({ type: 'timer' }), action.ms);
    }
  }

  /**
   * Logs whose turn it is.
   * @param group - at least one suspect. All have the same rank and the same number of deaths
   * @param waiting - how many other suspects still wait
   */
  #announce(group: readonly Candidate[], waiting: number): void {
    const { blame, deaths, rank } = group[0]!;
    const names = group.slice(0, NAMED_SUSPECTS).map(({ blame }) => describeWork(blame.work, blame.fullKey));
    const more = group.length > NAMED_SUSPECTS ? ` and ${group.length - NAMED_SUSPECTS} more` : '';
    const others = waiting === 1 ? 'step or alarm waits' : 'steps and alarms wait';
    const rest = waiting > 0 ? `, and ${waiting} other ${others}` : '';
    const how =
      rank === LAST_RANK
        ? 'runs alone, so new steps and alarms wait for up to two minutes'
        : 'now begins again';
    const next = group.length === 1 ? `It ${how}${rest}. ${COUNTED}` : `They now begin as a group${rest}`;
    blame.watch.system.logger.report(
      'CRASH_LOOP_SUSPECTED',
      `the OS process has crashed ${deaths} times within a minute of the start of ${names.join(', ')}${more}. ${next}. ${OTHER_CAUSE}`,
      group.length === 1 ? about(blame.work, blame.fullKey) : {},
    );
  }
}

/** Nodes with the same clock are in the same OS process, so their suspects die together. */
const turnsByClock = new WeakMap<Clock, Turns>();

export class DeathWatch {
  readonly system: ProcessSystem;
  /** Names this start of the node. It is stored, and other nodes compare it with their `livePeers`. */
  readonly mark: string;
  readonly turns: Turns;
  /**
   * By full key: the crash counts of a process that has crashed while its work ran. The key's next process
   * takes them over. They stay for a minute at most. Only `counts.ts` adds and deletes entries, and each is
   * a `DeathCounts`.
   */
  readonly crashed = new Map<string, { close(): void }>();
  /** Whether the node drains or stops. */
  readonly isLeaving: () => boolean;
  readonly #livePeers: () => readonly string[];
  readonly #namedStuck = new Set<string>();
  /** Cleared by `stop`, so that `run` does not listen again. */
  #endings: Endings | undefined;
  #stopListening: (() => void) | undefined;

  /**
   * @param endings - reports uncaught errors and `process.exit()`. Without it, no work is blamed for them
   * @param livePeers - returns the marks of the other hosts that answer
   */
  constructor(
    system: ProcessSystem,
    endings: Endings | undefined,
    mark: string,
    livePeers: () => readonly string[],
    isLeaving: () => boolean,
  ) {
    const { clock } = system;
    this.system = system;
    this.mark = mark;
    this.#endings = endings;
    this.#livePeers = livePeers;
    this.isLeaving = isLeaving;
    if (!turnsByClock.has(clock)) turnsByClock.set(clock, new Turns(clock));
    this.turns = turnsByClock.get(clock)!;
  }

  /** Returns those of the stored marks that count as deaths. */
  deathsAmong(marks: readonly string[]): string[] {
    // In development, each saved file and each Ctrl+C ends the OS process.
    if (this.system.isStrict) return [];
    // `causesAllCrashes`: in a simulation in which only the test ends OS processes, no work is to blame.
    if (marks.length === 0 || this.system.calls.pending.listener?.causesAllCrashes) return [];
    const alive = [this.mark, ...this.#livePeers()];
    return marks.filter((mark) => !alive.includes(mark));
  }

  /**
   * Returns those stored marks of one piece of work that a new process keeps: none if there is no death among
   * them. Otherwise it keeps the deaths, and the marks of live peers, which may still become deaths. The
   * latter fill the list only to one below `FATAL_DEATHS`, so they never make work stuck. The marks of this
   * node, which earlier processes of the key have left, are dropped.
   */
  loaded(marks: readonly string[]): string[] {
    const deaths = this.deathsAmong(marks);
    if (deaths.length === 0) return [];
    const ofLivePeers = marks.filter((mark) => mark !== this.mark && !deaths.includes(mark));
    return [...deaths, ...ofLivePeers].slice(0, Math.max(deaths.length, FATAL_DEATHS - 1));
  }

  newBlame(fullKey: string, work: Work): Blame {
    const countsUntilMs = this.system.clock.nowMs() + CLEARED_MS;
    return { watch: this, fullKey, work, isGuilty: false, countsUntilMs };
  }

  /** Logs that deaths have made this work stuck. */
  logStuck(work: Work, fullKey: string, line: string): void {
    const { logger } = this.system;
    const name = describeWork(work, fullKey);
    if (this.#namedStuck.size < NAMED_STUCK) this.#namedStuck.add(name);
    // `per` gives each name its own rate limit in the log. That is safe, because there are few names.
    if (this.#namedStuck.has(name))
      return void logger.report('CRASH_LOOP_STUCK', line, { ...about(work, fullKey), per: name });
    const more = `more than ${NAMED_STUCK} steps and alarms are stuck because of crash loops. \`beamish tasks --status stuck\` lists all`;
    logger.report('CRASH_LOOP_STUCK', more);
  }

  /** Runs the code of a step or an alarm in an async context from which `#onUncaught` can read the blame. */
  run<T>(blame: Blame, code: () => T): T {
    if (this.#endings === undefined) return code();
    this.#stopListening ??= this.#endings.listen(this.#onUncaught);
    return blames.run(blame, code);
  }

  /** @param what - what the code has done, as in "has an uncaught error: …" */
  readonly #onUncaught = (what: string): void => {
    const blame = blames.getStore();
    // Each node of this OS process hears of the error. Only the work's own node logs it, and only once.
    if (blame?.watch !== this || blame.isGuilty) return;
    blame.isGuilty = true;
    const next = this.system.clock.nowMs() < blame.countsUntilMs ? COUNTED : UNCOUNTED;
    const line = `code that ${describeWork(blame.work, blame.fullKey)} has started ${what}. ${next}`;
    // A program that survives its uncaught errors may have many, so the logger limits the rate of this line.
    this.system.logger.report('CRASH_IN_STEP_OR_ALARM', line, about(blame.work, blame.fullKey));
  };

  stop(): void {
    this.#endings = undefined;
    this.#stopListening?.();
    for (const counts of this.crashed.values()) counts.close();
  }
}
