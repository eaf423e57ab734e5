/**
 * Compares what the code stores with what earlier code has stored. One simulated run shows the entities and
 * their steps. `shape.ts` reduces values to types, `changes.ts` finds the breaks, and `file.ts` keeps the
 * shapes for the next check.
 */
import { fileURLToPath } from 'node:url';
import {
  checkBoolean,
  checkMs,
  checkOptions,
  checkText,
  isPlain,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { OptionsError } from '../../core/errors.ts';
import { isLimiter } from '../../durable/entity/limiters/limiter.ts';
import { isUnstored, kindOf, type StepRecord } from '../../durable/storage/formats/stored-tasks.ts';
import { runtimeOf } from '../../node.ts';
import { type ExploreOptions, FOR_ENTITIES, FOR_PROGRAMS, RECOVER_MS } from '../explore/index.ts';
import { messageOfFailure, run, type Script } from '../explore/run.ts';
import {
  type EntityExploration,
  type Exploration,
  type World,
  worldOfEntities,
  worldsOfPrograms,
} from '../explore/worlds.ts';
import type { SimCluster } from '../simulation/cluster.ts';
import { callersFile } from '../simulation/replay.ts';
import { breaks, type EntityShapes, type StepShape, updated } from './changes.ts';
import { readShapes, writeShapes } from './file.ts';
import { addValue } from './shape.ts';

/**
 * Fails if stored states or open runs would no longer fit the code. It runs a scenario of `explore` once,
 * without faults, and keeps each entity's version, the shape of its default state, the names of its steps and
 * scopes, and the shapes of their results in a JSON file. Commit that file. If the file is missing, it is
 * written, and the check passes.
 *
 * These changes fail the check:
 *
 * - A field of the state is removed, retyped or added below the top level, without a higher `version` and an
 *   `upgrade`. For example, `address: { city }` gains `zip`.
 * - `version` goes down, as after a reverted commit, or goes up without an `upgrade`.
 * - An entity, step or scope disappears, as when `'charge'` becomes `'pay'`.
 * - A result gains a field or changes its type, as when `40` becomes `{ price: 40 }`.
 * - A run repeats a name more or less often, as when a loop with `step('mail', send)` gets a third item.
 *
 * Other changes update the file. To accept a break, delete its entry. A changed scenario, or a step with an
 * empty function, can report a false break. Before you accept the break of such a step, check that the body
 * never used its result.
 *
 * It sees values, not types, so it misses a renamed field inside a default of `null` or `[]`. It does not
 * check the rows of tables, the events of feeds, or the arguments of tasks. So let new code handle their old
 * shapes too.
 *
 * @param file - a path or a `file:` URL. Give each scenario a file of its own
 * @param scenario - the first argument of `explore`. Only the steps that it reaches are checked
 * @param options - as in `explore`
 * @throws Error with all breaks, or if the scenario fails; OptionsError for an invalid argument or file
 */
export async function checkShapes<Result>(
  file: string | URL,
  scenario: (() => EntityExploration<Result> | Promise<EntityExploration<Result>>) | Exploration<Result>,
  options: Pick<ExploreOptions, 'allowStuck' | 'withinMs'> = {},
): Promise<void> {
  const path = file instanceof URL ? fileURLToPath(file) : checkText('file', file, 'the name of a file');
  const isOfEntities = typeof scenario === 'function';
  if (!isOfEntities && !(isPlain(scenario) && !('entities' in scenario)))
    throw wrongOption('scenario', 'a function, as in () => ({ entities, client })', show(scenario));
  const defaults = isOfEntities ? FOR_ENTITIES : FOR_PROGRAMS;
  const { allowStuck = false, withinMs = defaults.withinMs } = checkOptions('', options, [
    'allowStuck',
    'withinMs',
  ]);
  const world = isOfEntities ? async () => worldOfEntities(await scenario()) : worldsOfPrograms(scenario);
  const seen = new SeenShapes();
  const script: Script = {
    world: async () => seen.watch(await world()),
    file: callersFile(),
    cluster: {},
    withinMs: checkMs('withinMs', withinMs),
    recoverMs: RECOVER_MS,
    allowStuck: checkBoolean('allowStuck', allowStuck),
  };
  const before = readShapes(path);
  const { failure } = await run(script, 1, ({ names }) => ({ nodes: names, link: {}, steps: [] }));
  if (failure !== undefined)
    throw new Error(`the scenario of checkShapes has failed: ${messageOfFailure(failure)}`, {
      cause: failure.error,
    });
  if (seen.entities.size === 0)
    throw new OptionsError(
      'scenario',
      'scenario: no node hosts an entity. Give startNode() the option entities',
    );
  const found = Array.from(breaks(before, seen.entities), (text) => `- ${text}.\n`).join('');
  if (found !== '')
    throw new Error(
      `stored data would no longer fit the code:\n${found}If the code handles a change, or no such data exists, delete that entry in ${path}`,
    );
  writeShapes(
    path,
    before,
    new Map(Array.from(seen.entities, ([name, now]) => [name, updated(before.get(name), now)])),
  );
}

/** Collects the shapes of one run. */
class SeenShapes {
  readonly entities = new Map<string, EntityShapes>();
  readonly #steps = new Map<string, Record<string, Required<StepShape>>>();

  watch(world: World): World {
    return {
      ...world,
      start: (cluster) => {
        cluster.network.story.recorded = (entity, task, step) =>
          this.#addStep(entity, task, step as StepRecord);
        return world.start(cluster);
      },
      check: (cluster, result, withinMs) => {
        this.#addEntities(cluster);
        return world.check(cluster, result, withinMs);
      },
    };
  }

  #addEntities(cluster: SimCluster): void {
    for (const definition of cluster.nodes().flatMap((node) => runtimeOf(node).options.entities)) {
      const { name, options } = definition;
      // The state of a limiter belongs to Beamish, so the user could not upgrade it.
      const isOfUser = options.state !== undefined && !isLimiter(definition);
      const state = isOfUser ? addValue({}, 'state', options.state) : {};
      const { version = 1, upgrade } = options;
      this.entities.set(name, {
        version,
        lacksUpgrade: upgrade === undefined,
        state,
        steps: this.#stepsOf(name),
      });
    }
  }

  #addStep(entity: string, task: string, step: StepRecord): void {
    const steps = this.#stepsOf(entity);
    const name = `${task}: ${kindOf(step)} ${step.name}`;
    const { times = 0, returns = {} } = steps[name] ?? {};
    if (step.end?.outcome === 'value') {
      // For the body, a result that could not be stored is as good as none.
      addValue(returns, 'result', isUnstored(step) ? undefined : step.end.value);
    }
    steps[name] = { times: Math.max(times, step.count), returns };
  }

  #stepsOf(entity: string): Record<string, Required<StepShape>> {
    return this.#steps.getOrInsert(entity, {});
  }
}
