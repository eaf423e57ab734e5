/**
 * The program of the dashboard, which runs in the browser. `../dashboard/messages.ts` has the types of what
 * the server sends.
 */

import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RecordedRun } from '../dashboard/recorded-run.ts';
import { answerFrom, useLive, useSettled } from './data.ts';
import { Failures } from './failures.tsx';
import { Entities, FoundKeys, Groups, Names } from './lists.tsx';
import { Methods } from './methods.tsx';
import { Overview } from './overview.tsx';
import { showPlainTexts } from './plain-texts.ts';
import { Player } from './player.tsx';
import { Pools } from './pools.tsx';
import { type OpenProcess, type ProcessId, ProcessPanel } from './process.tsx';
import { Processes } from './processes.tsx';
import { Run } from './run.ts';
import { Failure } from './run-failure.tsx';
import { RunHeader, RunOverview, useRun } from './run-overview.tsx';
import { Search } from './search.tsx';
import { Tasks } from './tasks.tsx';
import { clockText, plural } from './text.ts';

/** A recorded simulation has only these. */
const RECORDED = ['Overview', 'Processes', 'Names', 'Groups', 'Entities'] as const;
const VIEWS = [...RECORDED, 'Tasks', 'Failures', 'Pools', 'Calls'] as const;
type View = (typeof VIEWS)[number];
/** These views also show what the search has found. */
const LISTS: readonly View[] = ['Processes', 'Names', 'Groups'];

interface Address {
  readonly view: View;
  readonly search: string;
  /** What the panel shows. */
  readonly process: ProcessId | undefined;
}

/**
 * The address keeps the view, the search and an open key, so that a person can reload the page or send the
 * address to a colleague: `#groups?search=workers`, `#entities?key=order/42`.
 */
function readAddress(): Address {
  const [name, ...rest] = location.hash.slice(1).split('?');
  const query = new URLSearchParams(rest.join('?'));
  const key = query.get('key');
  return {
    view: VIEWS.find((view) => view.toLowerCase() === name) ?? 'Overview',
    search: query.get('search') ?? '',
    process: key ? { node: '', pid: key } : undefined,
  };
}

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
  const [{ view, search: text, process }, setAddress] = useState(readAddress);
  const settled = useSettled(text.trim());
  const search = text === '' ? '' : settled;
  const find = (text: string): void => setAddress((old) => ({ ...old, search: text }));
  const open: OpenProcess = (process) => setAddress((old) => ({ ...old, process }));
  const key = process?.node === '' ? process.pid : '';
  useEffect(() => {
    const follow = (): void => setAddress(readAddress());
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  useEffect(() => {
    const query = String(new URLSearchParams({ ...(search && { search }), ...(key && { key }) }));
    history.replaceState(null, '', `#${view.toLowerCase()}${query && `?${query}`}`);
  }, [view, search, key]);
  /** While a person searches, the page shows all lists instead of one view. */
  const shows = (name: View): boolean => (search === '' ? name === view : LISTS.includes(name));
  const { snapshot, isConnected, canWrite } = live;
  const problems = snapshot?.problems.length ?? 0;
  useEffect(() => {
    document.title = `${problems > 0 ? `(${problems}) ` : ''}${search === '' ? view : `Search: ${search}`} · Beamish`;
  }, [problems, view, search]);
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
        {shows('Overview') &&
          (run === undefined ? <Overview live={live} open={open} /> : <RunOverview run={run} open={open} />)}
        {search !== '' && <FoundKeys search={search} open={open} />}
        {shows('Groups') && <Groups search={search} open={open} />}
        {shows('Names') && <Names search={search} open={open} />}
        {shows('Processes') && (
          <Processes
            nodes={snapshot?.nodes.map(({ name }) => name) ?? []}
            search={search}
            find={find}
            open={open}
          />
        )}
        {shows('Entities') && <Entities open={open} />}
        {shows('Tasks') && <Tasks counts={snapshot?.tasks ?? []} canWrite={canWrite} open={open} />}
        {shows('Failures') && <Failures canWrite={canWrite} open={open} />}
        {shows('Pools') && <Pools snapshot={snapshot} />}
        {shows('Calls') && <Methods find={find} open={open} />}
      </main>
      {run !== undefined && <Player run={run} />}
      {process !== undefined && <ProcessPanel id={process} open={open} canWrite={canWrite} />}
    </>
  );
}

showPlainTexts();
render(<App />, document.body);
