/**
 * Tries the crash points one by one. A run without faults lists the writes of a seed. The same seed gives the
 * same run up to each of them, so one more run for each fault covers a write.
 */
import type { Progress } from './progress.ts';
import type { Outcome } from './run.ts';
import type { Runner } from './runner.ts';
import { entityOf, POINT_FAULTS, type Point, type Write } from './watch.ts';

/** What `explore` has reached in its runs without faults and with crash points. */
export interface Explored {
  /** How many runs these were. The runs with random faults come in addition. */
  readonly runs: number;
  /** The steps of tasks, as `order.fulfil: charge`. A step that is missing here was not tested. */
  readonly steps: readonly string[];
  /**
   * The writes before and after which a node has crashed, by their entity and what they store, as
   * `order: charge ended, webhook began`. With `deploy`, the next release was also deployed after each.
   */
  readonly crashPoints: readonly string[];
}

/** The seeds whose writes are tried. Other seeds take other branches. */
const MAX_SEEDS = 10;
/**
 * Writes with the same content are tried with this many different histories of their key. Without a limit, a
 * loop of a thousand steps would cost thousands of runs.
 */
const MAX_HISTORIES = 4;
/** Longer lists are cut in the text. */
const SHOWN = 30;

/** The histories of keys as a tree: each edge is the name of a write. */
type History = Map<string, History>;

export class CrashPoints {
  readonly #runner: Runner;
  readonly #steps = new Set<string>();
  /** With how many histories each write was tried. */
  readonly #tried = new Map<string, number>();
  readonly #histories: History = new Map();
  #runs = 0;

  constructor(runner: Runner) {
    this.#runner = runner;
  }

  /** Returns the first run that fails. */
  async search(seeds: number, progress: Progress): Promise<Outcome | undefined> {
    for (let seed = 1; seed <= Math.min(seeds, MAX_SEEDS); seed++) {
      const calm = await this.#run(seed);
      if (calm.failure !== undefined) return calm;
      const faults = calm.hasDeploy ? POINT_FAULTS : POINT_FAULTS.slice(0, 2);
      for (const write of this.#newAmong(calm.seen.writes))
        for (const fault of faults) {
          progress.line(`${this.#runs} runs, ${this.#tried.size} crash points, seed ${seed}`);
          const outcome = await this.#run(seed, { fault, write });
          if (outcome.failure !== undefined) return outcome;
          if (outcome.crashPoint === undefined) return { ...outcome, failure: { error: NOT_REACHED } };
        }
    }
    return undefined;
  }

  async #run(seed: number, point?: Point): Promise<Outcome> {
    const outcome = await this.#runner.run({ seed, plan: { link: {}, steps: [], point } });
    this.#runs += 1;
    for (const step of outcome.seen.steps) this.#steps.add(step);
    return outcome;
  }

  /** Returns the positions of the writes that are worth trying. */
  *#newAmong(writes: readonly Write[]): Generator<number> {
    const ofKeys = new Map<string, History>();
    for (const [at, { key, content }] of writes.entries()) {
      const name = `${entityOf(key)}: ${content}`;
      const before = ofKeys.get(key) ?? this.#histories;
      const isNew = !before.has(name);
      if (isNew) before.set(name, new Map());
      ofKeys.set(key, before.get(name)!);
      const tried = this.#tried.get(name) ?? 0;
      if (!isNew || tried >= MAX_HISTORIES) continue;
      this.#tried.set(name, tried + 1);
      yield at;
    }
  }

  get explored(): Explored {
    return { runs: this.#runs, steps: [...this.#steps], crashPoints: [...this.#tried.keys()] };
  }
}

const NOT_REACHED =
  'this seed had a write in one run and not in the next, so something is not simulated or stays from run to run';

export function describeExplored({ runs, steps, crashPoints }: Explored): string {
  const list = (title: string, all: readonly string[]): string[] => [
    `  ${title}: ${all.length}`,
    ...all.slice(0, SHOWN).map((one) => `    ${one}`),
    ...(all.length > SHOWN ? [`    and ${all.length - SHOWN} more`] : []),
  ];
  return [
    `reached in ${runs} ${runs === 1 ? 'run' : 'runs'}:`,
    ...list('steps', steps),
    ...list('crash points', crashPoints),
  ].join('\n');
}
