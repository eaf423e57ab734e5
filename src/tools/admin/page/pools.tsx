import type { PoolState, Snapshot } from '../dashboard/messages.ts';
import { NodeName } from './node-name.tsx';
import { countText, plural, timeText } from './text.ts';

/**
 * Each pool with its workers and its queue. The live data of the page has these numbers, so this view asks no
 * questions of its own.
 */
export function Pools({ snapshot }: { readonly snapshot: Snapshot | undefined }) {
  if (snapshot === undefined) return <p class="card empty">Asking the nodes…</p>;
  const { pools, poolCount } = snapshot;
  if (poolCount === 0)
    return <p class="card empty">No node of this cluster has a pool. Start one with node.pool().</p>;
  return (
    <section class="card">
      <header>
        <h2>{plural(poolCount, 'pool')}</h2>
        <p>
          {pools.length < poolCount
            ? `The ${pools.length} pools with the longest queues`
            : 'The longest queue is the first'}
        </p>
      </header>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Pool</th>
              <th class="wide">Node</th>
              <th>Busy</th>
              <th class="number">Waiting</th>
              <th class="number wide">Longest wait</th>
              <th class="number wide">Finished</th>
              <th class="number wide">Failed</th>
              <th class="number">Crashes</th>
            </tr>
          </thead>
          <tbody>
            {pools.map((pool) => (
              <Row key={`${pool.node} ${pool.id}`} pool={pool} />
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

const perSecond = (value: number | undefined): string =>
  value === undefined
    ? '–'
    : `${value > 0 && value < 10 ? value.toFixed(1) : countText(Math.round(value))}/s`;

function Row({ pool }: { readonly pool: PoolState }) {
  const { node, module, size, ready, busy, running, waiting, longestWaitMs } = pool;
  const { finishedPerSecond, failedPerSecond, crashes, recentCrashes, lastError } = pool;
  return (
    <tr>
      <td>
        <b>{module}</b>
        <span class="narrow">{node}</span>
        {recentCrashes > 0 && <p class="why">{lastError}</p>}
      </td>
      <td class="wide">
        <NodeName name={node} />
      </td>
      <td title={`${plural(running, 'task')} ${running === 1 ? 'runs' : 'run'}`}>
        <span class="name">
          <meter class="wider" aria-label="Busy workers" max={size} value={busy} />
          {busy} of {size}
          {ready < size && ready < busy + waiting && <span class="tag">{ready} ready</span>}
        </span>
      </td>
      <td
        class={`number ${waiting > size && (pool.moreWaitingPerSecond ?? 0) > 0 ? 'warn' : waiting === 0 ? 'soft' : ''}`}
      >
        {countText(waiting)}
      </td>
      <td class="number wide">{waiting === 0 ? '–' : timeText(longestWaitMs)}</td>
      <td class="number wide">{perSecond(finishedPerSecond)}</td>
      <td class={`number wide ${failedPerSecond ? 'warn' : 'soft'}`}>{perSecond(failedPerSecond)}</td>
      <td class={`number ${recentCrashes > 0 ? 'bad' : crashes === 0 ? 'soft' : ''}`}>
        {countText(crashes)}
      </td>
    </tr>
  );
}
