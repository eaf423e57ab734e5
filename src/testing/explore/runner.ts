/**
 * Does the runs of the first process of `explore`: those of its seeds, the crash points, and the shrinking.
 * That process cannot be replaced. So when it has grown large, it hands each run over to a deputy, which can.
 */
import { stackOf } from '../../errors.ts';
import type { Deputy } from './processes.ts';
import { beginsAtWrite, type RandomFaults, randomPlan } from './random-faults.ts';
import { type Outcome, type Plan, run, type Script, wholeMessageOf } from './run.ts';
import type { Write } from './watch.ts';

/** One run. It can travel as JSON. */
export interface Order {
  readonly seed: number;
  /** Undefined: the random faults of the seed. */
  readonly plan?: Omit<Plan, 'seed' | 'nodes'> | undefined;
  /** The file for the page of the run. */
  readonly report?: string | undefined;
}

export const NO_FAULTS: Order['plan'] = { link: {}, steps: [] };

export class Runner {
  readonly script: Script;
  readonly #faults: RandomFaults;
  #deputy: Deputy | undefined;
  #isLarge = (): boolean => false;
  #handsOver = false;
  /** The writes of seed 1, with its random faults and without any. */
  readonly #writes: { random?: readonly Write[]; calm?: readonly Write[] } = {};

  constructor(script: Script, faults: RandomFaults) {
    this.script = script;
    this.#faults = faults;
  }

  handOver(deputy: Deputy, isLarge: () => boolean): void {
    this.#deputy = deputy;
    this.#isLarge = isLarge;
  }

  async run(order: Order): Promise<Outcome> {
    const { seed, plan } = order;
    this.#handsOver ||= this.#isLarge();
    const answer = this.#handsOver ? await this.#deputy!.ask(JSON.stringify(order)) : undefined;
    const outcome = answer === undefined ? await this.#runHere(order) : fromText(answer);
    if (seed === 1 && plan === undefined) this.#writes.random = outcome.seen.writes;
    if (seed === 1 && plan === NO_FAULTS) this.#writes.calm = outcome.seen.writes;
    return outcome;
  }

  async #runHere({ seed, plan, report }: Order): Promise<Outcome> {
    const writes = plan === undefined && beginsAtWrite(seed, this.#faults) ? await this.#calmWrites() : [];
    return await run({ ...this.script, report }, seed, (world) =>
      plan === undefined ? randomPlan(seed, world, this.#faults, writes) : { ...plan, nodes: world.names },
    );
  }

  /** Each process finds the same ones. Programs that write no entity need no run for that. */
  async #calmWrites(): Promise<readonly Write[]> {
    if (this.#writes.random === undefined) await this.run({ seed: 1 });
    if (this.#writes.random!.length === 0) return [];
    if (this.#writes.calm === undefined) await this.run({ seed: 1, plan: NO_FAULTS });
    return this.#writes.calm!;
  }

  /** In a deputy. */
  async answer(question: string): Promise<string> {
    const { failure, ...rest } = await this.run(JSON.parse(question) as Order);
    return JSON.stringify({
      ...rest,
      failure: failure && {
        hint: failure.hint,
        message: wholeMessageOf(failure.error),
        stack: stackOf(failure.error),
      },
    });
  }
}

function fromText(text: string): Outcome {
  const { failure, ...rest } = JSON.parse(text);
  const error = failure && Object.assign(new Error(failure.message), { stack: failure.stack });
  return { ...rest, failure: failure && { error, hint: failure.hint } };
}
