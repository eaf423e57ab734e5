import { hosts } from '../../src/index.ts';
import { all, converged, namesAgree } from '../../src/testing/index.ts';
import { assert, names, randomOf, simulate, strategyOf } from './common.ts';

/**
 * Nodes start at random times, often at the same moment, and each takes one lock and one name at once. On a healthy network, the lock
 * and the name never have a second holder, and no process is killed.
 */
export async function startingNodesRespectNames(seed: number): Promise<void> {
  const random = randomOf(seed, 'starts');
  const pick = (values: readonly number[]): number => values[random.between(0, values.length - 1)]!;
  using cluster = simulate(seed, { latencyMs: [1, pick([1, 5, 30])] });
  const members = names(random.between(2, 6));
  const discovery = random.chance(0.25) ? hosts(members) : strategyOf(seed);
  const faults: string[] = [];
  const owners: string[] = [];
  const inside = new Set<string>();
  let finished = 0;

  const boot = async (name: string, workMs: number): Promise<() => boolean> => {
    const node = await cluster.start(name, { discovery });
    const pid = node.spawn((self) => self.receive());
    node.global.on('conflict', () => faults.push(`${name} has seen a name conflict`));
    const locked = node.global.trans('migration', async () => {
      if (inside.add(name).size > 1) faults.push(`${[...inside]} hold the lock together`);
      await new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, workMs));
      inside.delete(name);
    });
    const named = node.global
      .register('leader', pid, { ifTaken: 'false' })
      .then((isOurs) => isOurs && owners.push(name));
    Promise.all([locked, named])
      .catch((error: unknown) => faults.push(`${name}: ${error}`))
      .finally(() => finished++);
    return () => node.isAlive(pid);
  };

  const lives: (() => boolean)[] = [];
  const left = [...members];
  while (left.length > 0) {
    const [name] = left.splice(random.between(0, left.length - 1), 1);
    lives.push(await boot(name!, random.between(100, 3_000)));
    // A node that finds nobody goes on alone after two seconds.
    const pauseMs = pick([
      0,
      0,
      random.between(1, 300),
      random.between(1_800, 2_200),
      random.between(1, 5_000),
    ]);
    if (pauseMs > 0) await cluster.advance(pauseMs);
  }
  await cluster.until(
    all(() => finished === members.length, converged, namesAgree),
    { withinMs: 90_000 },
  );
  assert(faults.length === 0, () => faults.join('\n'));
  assert(owners.length === 1, () => `the name went to [${owners}]`);
  assert(
    lives.every((isAlive) => isAlive()),
    () => 'a process was killed',
  );
}
