import { actor, entity } from '../../../src/index.ts';
import { converged, SimCluster, type SimClusterOptions } from '../../../src/testing/index.ts';
import { recordedRun } from '../../../src/testing/simulation/report.ts';
import type { RecordedRun } from '../../../src/tools/admin/dashboard/recorded-run.ts';
import { Run } from '../../../src/tools/admin/page/run.ts';

export const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
export const Till = actor('till', () => ({
  money: 0,
  add(amount: number) {
    this.money += amount;
    return this.money;
  },
}));
export const Room = entity('room', (_self, key) => ({ name: () => key }));

export async function three(options: SimClusterOptions = {}): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 1, ...options });
  await Promise.all(NAMES.map((name) => cluster.start(name, { netTickTime: 8_000, entities: [Room] })));
  await cluster.until(converged, { withinMs: 30_000 });
  return cluster;
}

/** Reads the recording as the page does, after it was written as JSON. */
export const runOf = (cluster: SimCluster): Run =>
  new Run(JSON.parse(JSON.stringify(recordedRun(cluster))) as RecordedRun);

export function ask<T>(run: Run, path: string, query: Readonly<Record<string, string>> = {}): T | undefined {
  let answer: unknown;
  run.watch(path, query, (data) => {
    answer = data;
  })();
  return answer as T | undefined;
}
