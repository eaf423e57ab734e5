/** The work of an ordinary day, for rolling deploys in simulations and on real nodes. No step looks at its signal. */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as beamish from '../../../src/index.ts';

export interface JobPlan {
  /** The durations of the steps, which run one after the other. */
  readonly steps: readonly number[];
  readonly hasLimiter: boolean;
  /** For each child, the durations of its steps. The children run side by side, after the steps. */
  readonly children: readonly (readonly number[])[];
}

/** Returns a job whose steps take between `longestMs / 20` and `longestMs`. */
export function planOf(random: () => number, longestMs: number): JobPlan {
  const times = (most: number) =>
    Array.from({ length: 1 + Math.floor(random() * most) }, () =>
      Math.round(longestMs * (0.05 + 0.95 * random())),
    );
  return {
    steps: times(3),
    hasLimiter: random() < 0.3,
    children: random() < 0.3 ? [times(2), times(2)] : [],
  };
}

/** @param begun - called with a name that is unique for each step */
export function steadyJobs(
  { entity, limiter }: Pick<typeof beamish, 'entity' | 'limiter'>,
  begun: (step: string) => void,
  pause: (ms: number) => Promise<unknown> = sleep,
) {
  const Quota = limiter('quota', { concurrency: 25 });
  const chain = async (step, name: string, times: readonly number[], options = {}) => {
    const work = (at: number, ms: number) => async () => {
      begun(`${name} ${at}`);
      await pause(ms);
    };
    for (const [at, ms] of times.entries()) await step(`step ${at}`, work(at, ms), options);
  };
  const Part = entity('part', { state: {} }, (self, key) => {
    const work = self.task('work', ({ step }, times: readonly number[]) => chain(step, `part/${key}`, times));
    return { work: (times: readonly number[]) => work.run(times) };
  });
  const Job = entity('job', { state: {} }, (self, key) => {
    const work = self.task('work', async ({ step, call }, { steps, hasLimiter, children }: JobPlan) => {
      await chain(step, `job/${key}`, steps, hasLimiter ? { limiter: Quota('all') } : {});
      await Promise.all(children.map((times, at) => call(`part ${at}`, Part(`${key}.${at}`)).work(times)));
    });
    return {
      start: (plan: JobPlan) => work.start(plan),
      run: (plan: JobPlan) => work.run(plan),
      status: () => work.status,
    };
  });
  // The timeout, 5 s by default, covers the whole wait of this handler.
  const Desk = entity('desk', { state: {} }, (self, key) => ({
    async ask(options: beamish.CallOptions = {}) {
      await self
        .client(Job(`for ${key}`), options)
        .run({ steps: [100, 100, 100], hasLimiter: false, children: [[100, 100]] });
      return key;
    },
  }));
  return { entities: [Quota, Part, Job, Desk], Job, Desk };
}
