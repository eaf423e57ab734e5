/**
 * Does the runs of the first process of `explore`: those of its seeds, the crash points, and the shrinking.
 * That process cannot be replaced. So when it has grown large, it hands each run over to a deputy, which can.
 */
import { stackOf } from '../../core/errors.ts';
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
  /** Whether seed 1 writes an entity. Each process finds the same answer. */
  #hasWrites: boolean | undefined;
  /** By seed: the writes of the runs without faults that the search for crash points has done. */
  readonly #calmWrites = new Map<number, readonly Write[]>();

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
    if (seed === 1 && plan === undefined) this.#hasWrites = outcome.seen.writes.length > 0;
    if (plan === NO_FAULTS) this.#calmWrites.set(seed, outcome.seen.writes);
    return outcome;
  }

  async #runHere({ seed, plan, report }: Order): Promise<Outcome> {
    const writes = plan === undefined && beginsAtWrite(seed, this.#faults) ? await this.#writesOf(seed) : [];
    return await run({ ...this.script, report }, seed, (world) =>
      plan === undefined ? randomPlan(seed, world, this.#faults, writes) : { ...plan, nodes: world.names },
    );
  }

  /**
   * Returns the writes of the seed without faults. Another seed may take another branch, and never reach
   * them. Programs that write no entity need no run for that.
   */
  async #writesOf(seed: number): Promise<readonly Write[]> {
    if (this.#hasWrites === undefined) await this.run({ seed: 1 });
    if (!this.#hasWrites) return [];
    return this.#calmWrites.get(seed) ?? (await this.#runHere({ seed, plan: NO_FAULTS })).seen.writes;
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
