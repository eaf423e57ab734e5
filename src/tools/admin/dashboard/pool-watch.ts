import type { PoolRow } from '../../inspect/index.ts';
import type { PoolState } from './messages.ts';

/** Tasks per second are an average over this time, because a task can take several seconds. */
const RATE_MS = 10_000;

interface Measured extends Pick<PoolRow, 'finished' | 'failed' | 'waiting'> {
  readonly atMs: number;
}

/** Compares the numbers of the pools with earlier ones, to say how many tasks they finish each second. */
export class PoolWatch {
  #measured = new Map<string, readonly Measured[]>();

  update(atMs: number, pools: readonly (PoolRow & { readonly node: string })[]): readonly PoolState[] {
    const measured = new Map<string, readonly Measured[]>();
    const states = pools.map((pool): PoolState => {
      const { url, finished, failed, lastError, ...rest } = pool;
      const key = `${pool.node} ${pool.id}`;
      const earlier = (this.#measured.get(key) ?? []).filter((one) => atMs - one.atMs <= RATE_MS);
      measured.set(key, [...earlier, { atMs, finished, failed, waiting: pool.waiting }]);
      const [first] = earlier;
      const perSecond = (name: 'finished' | 'failed' | 'waiting'): number | undefined =>
        first && ((pool[name] - first[name]) * 1_000) / (atMs - first.atMs);
      return {
        ...rest,
        module: url.replace(/.*\//, ''),
        finishedPerSecond: perSecond('finished'),
        failedPerSecond: perSecond('failed'),
        moreWaitingPerSecond: perSecond('waiting'),
        lastError: lastError?.split('\n', 1)[0]?.slice(0, 300),
      };
    });
    this.#measured = measured;
    return states;
  }
}
