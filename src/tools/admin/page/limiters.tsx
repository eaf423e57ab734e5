/** The table of limiters, and the button that pauses or resumes one key. */
import { useState } from 'preact/hooks';
import type { LimiterList, LimiterLoad } from '../dashboard/messages.ts';
import { Changes } from './changes.tsx';
import { change, usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { limiterFacts } from './task-numbers.ts';
import { clipped, countText } from './text.ts';

const addressOf = ({ name, key }: LimiterLoad): string => `${name}/${key}`;

export function Pause({ load }: { readonly load: LimiterLoad }) {
  const { isPaused } = load;
  const address = addressOf(load);
  const run = async (): Promise<string> => {
    await change('pause-limiter', { key: address, pause: !isPaused });
    return 'Done.';
  };
  const label = isPaused ? 'Resume' : 'Pause';
  const warning = isPaused
    ? `The waiting steps of ${clipped(address)} begin, as fast as the limits allow.`
    : `No further steps of ${clipped(address)} begin until you resume. Running steps finish.`;
  // The question goes if another operator makes the same change first.
  return <Changes changes={[{ label, warning, run, subject: `${label} ${address}` }]} />;
}

const UNUSED = { key: '', isPaused: false, permits: 0, waiters: 0, longestWaitMs: 0 };

export function Limiters({ canWrite, hasLoss }: { readonly canWrite: boolean; readonly hasLoss: boolean }) {
  const { data, error } = usePolled<LimiterList>('limiters');
  const { limiters = [], total = 0, idle = [], names = [], failed = [] } = data ?? {};
  const problem = error ?? failed[0]?.error;
  if (names.length === 0 && failed.length === 0) return null;
  const loads = [...limiters, ...idle];
  const hasKeys = (name: string): boolean =>
    limiters.length < total || loads.some((one) => one.name === name);
  return (
    <section class="card">
      <header>
        <h2>Limiters</h2>
        {limiters.length < total && <p>{`${limiters.length} of ${countText(total)} keys`}</p>}
      </header>
      {problem !== undefined && <p class="error">Limiters may be missing: {problem}</p>}
      {names.length > 0 && (
        <div class="scroll">
          <table class="limiters" aria-label="Limiters">
            <thead>
              <tr>
                <th>Key</th>
                {limiterFacts({ name: '', ...UNUSED }).map(([title]) => (
                  <th key={title} class="number">
                    {title}
                  </th>
                ))}
                {canWrite && <th class="change">Change</th>}
              </tr>
            </thead>
            <tbody>
              {loads.map((load) => (
                <KeyRow key={addressOf(load)} load={load} canWrite={canWrite} />
              ))}
              {names
                .filter((name) => canWrite || !hasKeys(name))
                .map((name) => (
                  <OtherKeys key={name} name={name} hasKeys={hasKeys(name)} canWrite={canWrite} />
                ))}
            </tbody>
          </table>
        </div>
      )}
      {hasLoss && loads.some(({ permits }) => permits > 0) && (
        <p class="note">A step of a lost node counts as running for up to 30 s, until its permit returns.</p>
      )}
    </section>
  );
}

const KeyRow = ({ load, canWrite }: { readonly load: LimiterLoad; readonly canWrite: boolean }) => (
  <tr>
    <td>
      <KeyLink address={addressOf(load)} />
    </td>
    {limiterFacts(load).map(([title, text]) => (
      <td key={title} class={text === 'paused' ? 'number warn' : 'number'}>
        {text}
      </td>
    ))}
    {canWrite && (
      <td class="change">
        <Pause load={load} />
      </td>
    )}
  </tr>
);

/** A key exists only while it is in use, so the operator types the one to pause. */
function OtherKeys(props: { readonly name: string; readonly hasKeys: boolean; readonly canWrite: boolean }) {
  const { name, hasKeys, canWrite } = props;
  const [key, setKey] = useState('');
  return (
    <tr>
      <td class="other-key" colSpan={4}>
        {name}
        {canWrite && (
          <>
            /
            <input
              aria-label={`Key of ${name}`}
              placeholder={hasKeys ? 'another key' : 'key'}
              autocomplete="off"
              autocapitalize="off"
              value={key}
              onInput={(event) => setKey(event.currentTarget.value)}
            />
          </>
        )}
      </td>
      <td class="number">{!hasKeys && 'idle'}</td>
      {canWrite && (
        <td class="change">
          <fieldset disabled={key === ''}>
            <Pause load={{ ...UNUSED, name, key }} />
          </fieldset>
        </td>
      )}
    </tr>
  );
}
