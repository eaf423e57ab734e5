/** The dashboard's program in the browser. `../dashboard/messages.ts` has the types of the server's data. */

import { render } from 'preact';
import { useEffect } from 'preact/hooks';
import type { RecordedRun } from '../dashboard/recorded-run.ts';
import { useField, useView } from './address.ts';
import { answerFrom, useLive, useSettled } from './data.ts';
import { Failures } from './failures.tsx';
import { openPanel } from './key-link.tsx';
import { Entities, FoundKeys, Groups, Names } from './lists.tsx';
import { Methods } from './methods.tsx';
import { Overview } from './overview.tsx';
import { showPlainTexts } from './plain-texts.ts';
import { Player } from './player.tsx';
import { Pools } from './pools.tsx';
import { ProcessPanel } from './process.tsx';
import { Processes } from './processes.tsx';
import { ReadOnly } from './read-only.tsx';
import { Run } from './run.ts';
import { Failure } from './run-failure.tsx';
import { RunHeader, RunOverview, useRun } from './run-overview.tsx';
import { Search } from './search.tsx';
import { Tasks } from './tasks.tsx';
import { clockText, plural } from './text.ts';
import { FirstProblem } from './verdict.tsx';

/** A recorded simulation has only these. */
const RECORDED = ['Overview', 'Processes', 'Names', 'Groups', 'Entities'] as const;
const VIEWS = [...RECORDED, 'Tasks', 'Failures', 'Pools', 'Calls'] as const;
type View = (typeof VIEWS)[number];
/** These views also show what the search has found. */
const LISTS: readonly View[] = ['Processes', 'Names', 'Groups'];

/** The file of a recorded simulation contains its data. Then the page needs no server. */
function recordedRun(): Run | undefined {
  const data = document.getElementById('run')?.textContent;
  if (data === undefined) return undefined;
  const run = new Run(JSON.parse(data) as RecordedRun);
  answerFrom(run);
  return run;
}

const run = recordedRun();
const useSnapshot = run === undefined ? useLive : () => useRun(run);

function App() {
  const live = useSnapshot();
  const viewName = useView();
  const view = VIEWS.find((name) => name.toLowerCase() === viewName) ?? 'Overview';
  const [text, find] = useField('search', 'type');
  const process = openPanel();
  const settled = useSettled(text.trim());
  const search = text === '' ? '' : settled;
  /** While a person searches, the page shows all lists instead of one view. */
  const shows = (name: View): boolean => (search === '' ? name === view : LISTS.includes(name));
  const { snapshot, isConnected, canWrite } = live;
  const isReadOnly = run === undefined && snapshot !== undefined && !canWrite;
  const problems = snapshot?.problems.length ?? 0;
  useEffect(() => {
    document.title = `${problems > 0 ? `(${problems}) ` : ''}${search === '' ? view : `Search: ${search}`} · Beamish`;
  }, [problems, view, search]);
  if (live.isRefused && snapshot === undefined) return <NoToken />;
  return (
    <>
      <header class="head">
        <div>
          <h1 class="brand">
            <svg viewBox="0 0 32 32" aria-hidden="true">
              <path d="M16 8 7 23h18z" fill="none" stroke-width="3" />
              <circle cx="16" cy="8" r="4" />
              <circle cx="7" cy="23" r="4" />
              <circle cx="25" cy="23" r="4" />
            </svg>
            Beamish
          </h1>
          <nav class="tabs" aria-label="Views">
            {(run === undefined ? VIEWS : RECORDED).map((name) => (
              <a
                key={name}
                href={`#${name.toLowerCase()}`}
                aria-current={search === '' && name === view ? 'page' : undefined}
              >
                {name}
              </a>
            ))}
          </nav>
          <Search text={text} change={find} />
          {run === undefined ? (
            <p class="live" role="status">
              <span class={`dot ${isConnected ? '' : 'bad'}`} />
              {isConnected ? 'live' : snapshot === undefined ? 'connecting' : 'not connected'}
              {isReadOnly && <span class="tag">read-only</span>}
            </p>
          ) : (
            <p class="live">recorded</p>
          )}
        </div>
      </header>
      <p class="hidden-text" role="status">
        {problems > 0 && plural(problems, 'problem')}
      </p>
      <main>
        {run === undefined && !shows('Overview') && <FirstProblem problems={snapshot?.problems ?? []} />}
        {shows('Overview') && run?.recorded.failure && <Failure run={run} failure={run.recorded.failure} />}
        {run !== undefined && <RunHeader run={run} />}
        {snapshot !== undefined && !isConnected && (
          <section class="card lost" role="alert">
            <h2>The connection is lost</h2>
            <p>
              {live.isRefused
                ? 'The server of this page has restarted, so its address has changed. Open the new address: it is in node.adminUrl, or beamish dashboard prints it.'
                : 'The server of this page does not answer. The page tries again every few seconds.'}{' '}
              What you see is from {clockText(snapshot.atMs)}.
            </p>
          </section>
        )}
        {shows('Overview') && (run === undefined ? <Overview live={live} /> : <RunOverview run={run} />)}
        {search !== '' && <FoundKeys search={search} canWrite={canWrite} />}
        {shows('Groups') && <Groups search={search} />}
        {shows('Names') && <Names search={search} />}
        {shows('Processes') && (
          <Processes nodes={snapshot?.nodes.map(({ name }) => name) ?? []} search={search} />
        )}
        {shows('Entities') && <Entities />}
        {shows('Tasks') && (
          <Tasks
            counts={snapshot?.tasks ?? []}
            hasLoss={snapshot?.hasFreshLoss === true}
            canWrite={canWrite}
          />
        )}
        {shows('Failures') && <Failures canWrite={canWrite} />}
        {shows('Pools') && <Pools snapshot={snapshot} />}
        {shows('Calls') && <Methods />}
        {isReadOnly && <ReadOnly />}
      </main>
      {run !== undefined && <Player run={run} />}
      {process !== undefined && <ProcessPanel id={process} canWrite={canWrite} />}
    </>
  );
}

const NoToken = () => (
  <main>
    <section class="card lost" role="alert">
      <h2>This page needs a token</h2>
      <p>
        Open the address in node.adminUrl, or the one that beamish dashboard prints, and then this link again.
        The token changes with each start.
      </p>
    </section>
  </main>
);

showPlainTexts();
render(<App />, document.body);
