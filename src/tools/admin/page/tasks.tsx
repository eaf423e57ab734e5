/** The view with the tasks of all entities. */
import { useState } from 'preact/hooks';
import {
  addressText,
  childText,
  deadlineText,
  isRun,
  nextText,
  pathText,
  statusText,
} from '../../../entity/operations/task-text.ts';
import type { RetryReport, TaskCounts, TaskList, TaskRow } from '../dashboard/messages.ts';
import { type Change, Changes } from './changes.tsx';
import { change, usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Limiters } from './limiters.tsx';
import { Pager } from './pager.tsx';
import type { OpenProcess } from './process.tsx';
import { bulkChange, type Selection, useSelection } from './selection.tsx';
import { clipped, countText, dateText, plural } from './text.ts';

const STATUSES = {
  '': 'Not ended',
  stuck: 'Stuck',
  running: 'Running',
  waiting: 'Waiting',
  failed: 'Last run failed',
} as const;
const COUNTED = ['stuck', 'running', 'waiting'] as const;

interface Filter {
  readonly entity: string;
  readonly status: string;
  /** Where each page so far begins. The last one is shown. */
  readonly pages: readonly string[];
}

interface Props {
  readonly counts: readonly TaskCounts[];
  readonly canWrite: boolean;
  readonly open: OpenProcess;
}

const canCancel = (row: TaskRow): boolean => isRun(row) && row.status !== 'failed' && !row.isCancelled;

export function Tasks({ counts, canWrite, open }: Props) {
  const [{ entity, status, pages }, setFilter] = useState<Filter>({ entity: '', status: '', pages: [''] });
  const filter = (entity: string, status: string): void => setFilter({ entity, status, pages: [''] });
  const turn = (pages: readonly string[]): void => setFilter({ entity, status, pages });
  const { data, error, isOld } = usePolled<TaskList>('tasks', { entity, status, after: pages.at(-1)! });
  const selection = useSelection(isOld ? [] : (data?.tasks.filter(canCancel) ?? []));
  if (data === undefined) return <p class="card empty">{error ?? 'Asking the nodes…'}</p>;
  const problem = error ?? data.problem;
  if (data.entities.length === 0 && problem === undefined)
    return (
      <p class="card empty">
        No entity of this cluster can have tasks. Give one the option state, and define a task with
        self.task().
      </p>
    );
  const { tasks, failed } = isOld ? { tasks: [], failed: [] } : data;
  return (
    <>
      {counts.length > 0 && <Counts counts={counts} filter={filter} />}
      <Limiters canWrite={canWrite} open={open} />
      <section class="card" aria-label="Tasks">
        <div class="tools">
          <EntityChoice entities={data.entities} entity={entity} choose={(name) => filter(name, status)} />
          <label>
            Status
            <select value={status} onChange={(event) => filter(entity, event.currentTarget.value)}>
              {Object.entries(STATUSES).map(([value, text]) => (
                <option key={value} value={value}>
                  {text}
                </option>
              ))}
            </select>
          </label>
          <form
            onSubmit={(event) => {
              event.preventDefault();
              open({ node: '', pid: String(new FormData(event.currentTarget).get('key')).trim() });
            }}
          >
            <label>
              Runs of a key
              <input type="search" name="key" placeholder="order/42, then Enter" required />
            </label>
          </form>
          {canWrite && (
            <Changes
              key={entity}
              refusal="No"
              changes={[
                ...(entity !== '' && ['', 'stuck'].includes(status) ? [retryAll(entity)] : []),
                ...(selection.runs.length > 0 ? [cancelSelected(selection)] : []),
              ]}
            />
          )}
        </div>
        <ListProblems problem={problem} failed={failed} />
        {status === 'failed' && (
          <p class="note">
            Only the last run of each task counts here, so a new run hides a failed one. The page of a key
            also has its earlier runs.
          </p>
        )}
        {tasks.length > 0 && <Rows list={data} selection={canWrite ? selection : undefined} open={open} />}
        {tasks.length + failed.length === 0 && problem === undefined && (
          <p class="empty">{isOld ? 'Asking the nodes…' : 'No such tasks.'}</p>
        )}
        <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
      </section>
    </>
  );
}

export function EntityChoice(props: {
  readonly entities: readonly string[];
  readonly entity: string;
  readonly choose: (entity: string) => void;
}) {
  return (
    <label>
      Entity
      <select value={props.entity} onChange={(event) => props.choose(event.currentTarget.value)}>
        <option value="">All entities</option>
        {props.entities.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}

export const ListProblems = ({ problem, failed }: Pick<TaskList, 'problem' | 'failed'>) => (
  <>
    {problem !== undefined && <p class="error">{problem}</p>}
    {failed.map((one) => (
      <p key={one.entity} class="error">
        Cannot list the tasks of {one.entity}: {one.error}
      </p>
    ))}
  </>
);

const cancelSelected = ({ runs }: Selection): Change =>
  bulkChange(
    'cancel',
    `${runs.length} selected`,
    'Each of these runs gets a TaskCancelledError. Its body goes on, so it can compensate.',
    { runs },
  );

const retryAll = (entity: string): Change => ({
  label: 'Retry all stuck',
  warning: `Each stuck task of ${entity} goes on, also those on other pages. The steps and sends that have failed run again.`,
  run: async () => {
    const { retried, failed } = await change<RetryReport>('retry-tasks', { entity });
    const text = `Retried ${plural(retried, 'task')}.`;
    if (failed.length === 0) return text;
    throw new Error(
      `${text} ${plural(failed.length, 'retry', 'retries')} failed. The first: ${failed[0]!.error}`,
    );
  },
});

function Counts(props: {
  readonly counts: readonly TaskCounts[];
  readonly filter: (entity: string, status: string) => void;
}) {
  const { counts, filter } = props;
  return (
    <section class="card scroll">
      <table aria-label="Numbers of tasks">
        <thead>
          <tr>
            <th>Entity</th>
            {COUNTED.map((status) => (
              <th key={status} class="number">
                {STATUSES[status]}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {counts.map((one) => (
            <tr key={one.entity}>
              <td>
                <button type="button" class="link" onClick={() => filter(one.entity, '')}>
                  {one.entity}
                </button>
              </td>
              {COUNTED.map((status) => (
                <td key={status} class={`number ${status === 'stuck' && one.stuck > 0 ? 'bad' : ''}`}>
                  {countText(one[status])}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Rows(props: {
  readonly list: TaskList;
  readonly selection: Selection | undefined;
  readonly open: OpenProcess;
}) {
  const { list, selection, open } = props;
  return (
    <div class="scroll">
      <table class="tasks" aria-label="Tasks">
        <thead>
          <tr>
            {selection && <th class="pick">{selection.all}</th>}
            <th class="key">Key</th>
            <th class="wide">Task</th>
            <th>Status</th>
            <th class="wide">Step</th>
            <th class="number wider" title="Failed attempts of the step">
              Attempts
            </th>
            <th class="next wider">Next</th>
            <th class="wide">Last error</th>
          </tr>
        </thead>
        <tbody>
          {list.tasks.map((row) => (
            <tr key={JSON.stringify([row.entity, row.key, row.task])}>
              {selection && <td class="pick">{selection.one(row)}</td>}
              <td>
                <KeyLink address={addressText(row)} task={row.task} open={open} />
                <p class="narrow clipped">
                  {clipped(row.task)}
                  {row.step !== undefined && ` at ${clipped(row.step)}`}
                  {row.scopes && ` in ${clipped(pathText(row.scopes))}`}
                  {row.error !== undefined && `: ${row.error}`}
                </p>
              </td>
              <td class={row.isOutbox ? 'wide wrap' : 'wide'}>{clipped(row.task)}</td>
              <td class={`wrap ${row.status === 'stuck' ? 'bad' : row.error === undefined ? '' : 'warn'}`}>
                {statusText(row)}
                {row.status === 'failed' && row.stoppedAt !== undefined && (
                  <p class="when soft">{dateText(row.stoppedAt)}</p>
                )}
                <p class="narrower soft">{clipped(nextText(row, list.atMs))}</p>
              </td>
              <td class="wide">
                {row.step}
                {row.scopes && <p class="clipped soft">in {clipped(pathText(row.scopes))}</p>}
              </td>
              <td class="number wider">{row.attempts > 0 && countText(row.attempts)}</td>
              <td class={row.awaits || row.limiter || row.givesUp || row.scopes ? 'wider wrap' : 'wider'}>
                {row.awaits && !row.givesUp ? (
                  <>
                    waits for <KeyLink address={row.to!} open={open} />
                    {clipped(childText(row))}
                    {row.scopes && <p>{deadlineText(row, list.atMs)}</p>}
                  </>
                ) : (
                  clipped(nextText(row, list.atMs))
                )}
              </td>
              <td class="wide">
                <p class="clipped">{row.error}</p>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
