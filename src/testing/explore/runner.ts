/**
 * Does the runs of the first process of `explore`: those of its seeds, the crash points, and the shrinking.
 * That process cannot be replaced. So when it has grown large, it hands each run over to a deputy, which can.
 */
import { messageOf, stackOf } from '../../errors.ts';
import type { Deputy } from './processes.ts';
import { type Outcome, type Plan, run, type Script } from './run.ts';

/** One run. It can travel as JSON. */
export interface Order {
  readonly seed: number;
  /** Undefined: the random faults of the seed. */
  readonly plan?: Omit<Plan, 'seed' | 'nodes'> | undefined;
  /** The file for the page of the run. */
  readonly report?: string | undefined;
}

type RandomPlan = (seed: number, programs: readonly string[]) => Omit<Plan, 'seed'>;

export class Runner {
  readonly script: Script;
  readonly #randomPlan: RandomPlan;
  #deputy: Deputy | undefined;
  #isLarge = (): boolean => false;
  #handsOver = false;

  constructor(script: Script, randomPlan: RandomPlan) {
    this.script = script;
    this.#randomPlan = randomPlan;
  }

  handOver(deputy: Deputy, isLarge: () => boolean): void {
    this.#deputy = deputy;
    this.#isLarge = isLarge;
  }

  async run(order: Order): Promise<Outcome> {
    this.#handsOver ||= this.#isLarge();
    const answer = this.#handsOver ? await this.#deputy!.ask(JSON.stringify(order)) : undefined;
    if (answer !== undefined) return fromText(answer);
    const { seed, plan, report } = order;
    return await run({ ...this.script, report }, seed, (nodes) =>
      plan === undefined ? this.#randomPlan(seed, nodes) : { ...plan, nodes },
    );
  }

  /** In a deputy. */
  async answer(question: string): Promise<string> {
    const { failure, seen, ...rest } = await this.run(JSON.parse(question) as Order);
    return JSON.stringify({
      ...rest,
      failure: failure && {
        hint: failure.hint,
        message: messageOf(failure.error),
        stack: stackOf(failure.error),
      },
      seen: { ...seen, steps: [...seen.steps] },
    });
  }
}

function fromText(text: string): Outcome {
  const { failure, seen, ...rest } = JSON.parse(text);
  const error = failure && Object.assign(new Error(failure.message), { stack: failure.stack });
  return {
    ...rest,
    failure: failure && { error, hint: failure.hint },
    seen: { ...seen, steps: new Set(seen.steps) },
  };
}
