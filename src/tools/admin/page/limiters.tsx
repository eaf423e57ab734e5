/** The table of limiters, and the button that pauses or resumes one key. */
import { durationText } from '../../../entity/operations/task-text.ts';
import type { LimiterList, LimiterLoad } from '../dashboard/messages.ts';
import { Changes } from './changes.tsx';
import { change, usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { countText } from './text.ts';

const addressOf = ({ name, key }: LimiterLoad): string => `${name}/${key}`;

export const limiterFacts = ({ waiters, permits, longestWaitMs, isPaused }: LimiterLoad) =>
  [
    ['Waiting steps', countText(waiters)],
    ['Running', countText(permits)],
    ['Oldest wait', waiters > 0 ? durationText(longestWaitMs) : '–'],
    ['Status', isPaused ? 'paused' : 'active'],
  ] as const;

export function Pause({ load }: { readonly load: LimiterLoad }) {
  const { isPaused } = load;
  const run = async (): Promise<string> => {
    await change('pause-limiter', { key: addressOf(load), pause: !isPaused });
    return 'Done.';
  };
  const warning = isPaused
    ? 'The waiting steps begin, as fast as the limits allow.'
    : 'No further steps begin until you resume. Running steps finish.';
  return <Changes changes={[{ label: isPaused ? 'Resume' : 'Pause', warning, run }]} />;
}

export function Limiters({ canWrite }: { readonly canWrite: boolean }) {
  const { data, error } = usePolled<LimiterList>('limiters');
  const { limiters = [], total = 0, failed = [] } = data ?? {};
  const problem = error ?? failed[0]?.error;
  if (total === 0 && failed.length === 0) return null;
  return (
    <section class="card">
      <header>
        <h2>Limiters</h2>
        {limiters.length < total && <p>{`${limiters.length} of ${countText(total)} keys`}</p>}
      </header>
      {problem !== undefined && <p class="error">Limiters may be missing: {problem}</p>}
      {total > 0 && (
        <div class="scroll">
          <table class="limiters" aria-label="Limiters">
            <thead>
              <tr>
                <th>Key</th>
                {limiterFacts(limiters[0]!).map(([title]) => (
                  <th key={title} class="number">
                    {title}
                  </th>
                ))}
                {canWrite && <th class="wide">Change</th>}
              </tr>
            </thead>
            <tbody>
              {limiters.map((load) => (
                <tr key={addressOf(load)}>
                  <td>
                    <KeyLink address={addressOf(load)} />
                  </td>
                  {limiterFacts(load).map(([title, text]) => (
                    <td key={title} class={text === 'paused' ? 'number warn' : 'number'}>
                      {text}
                    </td>
                  ))}
                  {canWrite && (
                    <td class="wide wrap">
                      <Pause load={load} />
                    </td>
                  )}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}
