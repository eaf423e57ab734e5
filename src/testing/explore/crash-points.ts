/**
 * Tries the points of a run one by one: crashes at each write, and the faults of each answer that a step
 * gets. A run without faults lists them for a seed. The same seed gives the same run up to each of them, so
 * one more run for each fault covers a point.
 */
import type { AnswerPoint, StepAnswer } from './answers.ts';
import { LoggedErrors } from './logged-errors.ts';
import type { Progress } from './progress.ts';
import type { Outcome, Plan } from './run.ts';
import { NO_FAULTS, type Runner } from './runner.ts';
import { entityOf, POINT_FAULTS, type Write } from './watch.ts';

/** What `explore` has reached. */
export interface Explored {
  /** The runs without faults and with crash points. Those for answers and random faults come in addition. */
  readonly runs: number;
  /**
   * The steps of tasks, as `order.fulfil: charge`, except those that only random faults have led to. A step
   * that is missing here was not tested.
   */
  readonly steps: readonly string[];
  /**
   * The writes before and after which a node has crashed, by their entity and what they store, as
   * `order: charge ended, webhook began`. With `deploy`, the next release was also deployed after each.
   */
  readonly crashPoints: readonly string[];
  /** The answers that were lost and late, as `order.fulfil: charge, the answer of charge()`. */
  readonly answers: readonly string[];
  /** Those of them that were also held back until the client had cancelled their task. */
  readonly cancellations: readonly string[];
  /**
   * The runs of tasks that have ended as failed, also by a cancellation or with random faults, as
   * `order.fulfil at charge: the card was declined (first with seed 3)`. That alone fails no test.
   */
  readonly failedRuns: readonly string[];
}

/** The seeds whose points are tried. Other seeds take other branches. */
const MAX_SEEDS = 10;
/**
 * Points with the same name are tried with this many different histories of their key. Without a limit, a
 * loop of a thousand steps would cost thousands of runs.
 */
const MAX_HISTORIES = { writes: 4, answers: 2 };
/**
 * A client may itself wait for the step before it cancels. The recommended timeout of its calls is longer.
 */
const MAX_CANCEL_MS = 300_000;
/** The client may cancel a little later than in the run without faults. */
const CANCEL_SLACK_MS = 5_000;
/** Longer lists are cut in the text. */
const SHOWN = 30;

/** The histories of keys as a tree: each edge is the name of a point. */
type History = Map<string, History>;

/** Chooses the points of one kind that are worth trying. */
class Choice<One extends { readonly key: string }> {
  /** With how many histories each name was tried. */
  readonly tried = new Map<string, number>();
  readonly #histories: History = new Map();
  readonly #nameOf: (one: One) => string;
  readonly #most: number;

  constructor(nameOf: (one: One) => string, most: number) {
    this.#nameOf = nameOf;
    this.#most = most;
  }

  /** Returns their positions. */
  *among(all: readonly One[], isWanted = (_: One): boolean => true): Generator<number> {
    const ofKeys = new Map<string, History>();
    for (const [at, one] of all.entries()) {
      if (!isWanted(one)) continue;
      const name = this.#nameOf(one);
      const before = ofKeys.get(one.key) ?? this.#histories;
      const isNew = !before.has(name);
      if (isNew) before.set(name, new Map());
      ofKeys.set(one.key, before.get(name)!);
      const tried = this.tried.get(name) ?? 0;
      if (!isNew || tried >= this.#most) continue;
      this.tried.set(name, tried + 1);
      yield at;
    }
  }
}

const nameOfWrite = ({ key, content }: Write): string => `${entityOf(key)}: ${content}`;
const nameOfAnswer = ({ key, task, step, name }: StepAnswer): string =>
  `${entityOf(key)}.${task}: ${step}, ${name}`;
const isCancelledSoon = ({ cancelledAfterMs = Infinity }: StepAnswer): boolean =>
  cancelledAfterMs <= MAX_CANCEL_MS;

export class CrashPoints {
  readonly errors = new LoggedErrors();
  /** By their text: the first run in which each has failed. */
  readonly #failedRuns = new Map<string, string>();
  readonly #runner: Runner;
  readonly #triesAnswers: boolean;
  readonly #steps = new Set<string>();
  readonly #writes = new Choice(nameOfWrite, MAX_HISTORIES.writes);
  readonly #answers = new Choice(nameOfAnswer, MAX_HISTORIES.answers);
  readonly #cancellations = new Choice(nameOfAnswer, MAX_HISTORIES.answers);
  /** A client that waits for a step before it cancels never meets that step. */
  readonly #metByCancel = new Set<string>();
  #runs = 0;

  constructor(runner: Runner, triesAnswers: boolean) {
    this.#runner = runner;
    this.#triesAnswers = triesAnswers;
  }

  /** Returns the first run that fails. */
  async search(seeds: number, progress: Progress): Promise<Outcome | undefined> {
    for (let seed = 1; seed <= Math.min(seeds, MAX_SEEDS); seed++) {
      const calm = await this.#run(seed);
      if (calm.failure !== undefined) return calm;
      for (const point of this.#pointsOf(calm)) {
        progress.line(`${this.#runs} runs, ${this.#writes.tried.size} crash points, seed ${seed}`);
        const outcome = await this.#run(seed, point);
        if (outcome.failure !== undefined) return outcome;
        if (outcome.point === undefined) return { ...outcome, failure: { error: notReached(point) } };
      }
    }
    return undefined;
  }

  *#pointsOf({ seen: { writes, answers }, hasDeploy }: Outcome): Generator<Plan['point']> {
    for (const write of this.#writes.among(writes))
      for (const fault of hasDeploy ? POINT_FAULTS : POINT_FAULTS.slice(0, 2)) yield { fault, write };
    if (!this.#triesAnswers) return;
    for (const answer of this.#answers.among(answers))
      for (const fault of ['lostAnswer', 'lateAnswer'] as const) yield { fault, answer };
    for (const answer of this.#cancellations.among(answers, isCancelledSoon))
      for (const fault of ['lostAfterCancel', 'lateAfterCancel'] satisfies AnswerPoint['fault'][])
        yield { fault, answer, waitsMs: answers[answer]!.cancelledAfterMs! + CANCEL_SLACK_MS };
  }

  async #run(seed: number, point?: Plan['point']): Promise<Outcome> {
    const outcome = await this.#runner.run({
      seed,
      plan: point ? { link: {}, steps: [], point } : NO_FAULTS,
    });
    if (point === undefined || 'write' in point) this.#runs += 1;
    else if (point.waitsMs !== undefined) {
      const held = outcome.seen.answers[point.answer];
      if ((held?.cancelledAfterMs ?? Infinity) < point.waitsMs) this.#metByCancel.add(nameOfAnswer(held!));
    }
    for (const step of outcome.seen.steps) this.#steps.add(step);
    const when = point ? `first when ${outcome.point}` : 'without any fault';
    this.noteFailed(outcome.seen.failedRuns, when);
    this.errors.note(outcome.seen.errors, when);
    return outcome;
  }

  noteFailed(runs: readonly string[], when: string): void {
    for (const run of runs) if (!this.#failedRuns.has(run)) this.#failedRuns.set(run, when);
  }

  get explored(): Explored {
    const explored = {
      runs: this.#runs,
      steps: [...this.#steps],
      crashPoints: [...this.#writes.tried.keys()],
      answers: [...this.#answers.tried.keys()],
      cancellations: [...this.#metByCancel],
      failedRuns: Array.from(this.#failedRuns, ([run, when]) => `${run} (${when})`),
    };
    // A test may compare the whole result with the fields that 0.1.0 has.
    for (const name of ['answers', 'cancellations', 'failedRuns'] as const)
      Object.defineProperty(explored, name, { enumerable: explored[name].length > 0 });
    return explored;
  }
}

const notReached = (point: Plan['point']): string =>
  `this seed had ${'write' in point! ? 'a write' : 'an answer'} in one run and not in the next, so something is not simulated or stays from run to run`;

const list = (title: string, all: readonly string[]): string[] => [
  `  ${title}: ${all.length}`,
  ...all.slice(0, SHOWN).map((one) => `    ${one}`),
  ...(all.length > SHOWN ? [`    and ${all.length - SHOWN} more`] : []),
];

const listIfAny = (title: string, all: readonly string[]): string[] =>
  all.length > 0 ? list(title, all) : [];

/** Returns undefined if there is nothing to say. */
export function describeExplored({ explored, errors }: CrashPoints): string | undefined {
  const { runs, steps, crashPoints, answers, cancellations, failedRuns } = explored;
  const failed = [
    ...listIfAny('runs of tasks that ended as failed', failedRuns),
    ...listIfAny('errors and warnings that nodes have logged', errors.lines),
  ];
  if (runs === 0) return failed.length === 0 ? undefined : ['with random faults:', ...failed].join('\n');
  return [
    `reached in ${runs} ${runs === 1 ? 'run' : 'runs'}:`,
    ...list('steps', steps),
    ...list('crash points', crashPoints),
    ...listIfAny('answers that further runs have lost and delayed', answers),
    ...listIfAny('answers that waited for a cancellation', cancellations),
    ...failed,
  ].join('\n');
}
