import {
  addressText,
  childText,
  deadlineText,
  durationText,
  nextText,
  pathText,
  statusText,
} from '../../../durable/entity/operations/task-text.ts';
import type { TaskCounts, TaskList, Work } from '../dashboard/messages.ts';
import { field, go, hrefWith } from './address.ts';
import { type BulkChange, BulkChanges } from './bulk.tsx';
import { usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Limiters } from './limiters.tsx';
import { Pager, usePages } from './pager.tsx';
import { changeSelected, type Selection, useSelection } from './selection.tsx';
import { otherWorkText, taskFacts } from './task-numbers.ts';
import { clipped, countText, dateText } from './text.ts';

const STATUSES = {
  '': 'Not ended',
  stuck: 'Stuck',
  running: 'Running',
  waiting: 'Waiting',
  failed: 'Last run failed',
} as const;

interface Props {
  /** Whether a node was lost lately. */
  readonly hasLoss: boolean;
  readonly counts: readonly TaskCounts[];
  readonly canWrite: boolean;
}

const canCancel = (row: Work): boolean => row.kind === 'run' && row.status !== 'failed' && !row.isCancelled;
const isStuck = (row: Work): boolean => row.status === 'stuck';

export function Tasks({ counts, hasLoss, canWrite }: Props) {
  const entity = field('entity');
  const status = field('status');
  const [pages, turn] = usePages();
  const { data, error, isOld } = usePolled<TaskList>('tasks', { entity, status, after: pages.at(-1)! });
  const selection = useSelection(
    isOld ? [] : (data?.tasks.filter((row) => canCancel(row) || isStuck(row)) ?? []),
  );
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
      {counts.length > 0 && <Counts counts={counts} />}
      <Limiters canWrite={canWrite} hasLoss={hasLoss} />
      <section class="card" aria-label="Tasks">
        <div class="tools">
          <EntityChoice entities={data.entities} />
          <label>
            Status
            <select value={status} onChange={(event) => go({ status: event.currentTarget.value, page: '' })}>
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
              go({ key: String(new FormData(event.currentTarget).get('key')).trim() });
            }}
          >
            <label>
              Runs of a key
              <input type="search" name="key" placeholder="order/42, then Enter" required />
            </label>
          </form>
          {canWrite && <BulkChanges changes={changesOf(entity, tasks, selection.selected)} />}
        </div>
        <ListProblems problem={problem} failed={failed} />
        {status === 'failed' && (
          <p class="note">
            Only the last run of each task counts here, so a new run hides a failed one. The page of a key
            also has its earlier runs.
          </p>
        )}
        {tasks.length > 0 && <Rows list={data} selection={canWrite ? selection : undefined} />}
        {tasks.length + failed.length === 0 && problem === undefined && (
          <p class="empty">{isOld ? 'Asking the nodes…' : 'No such tasks.'}</p>
        )}
        <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
      </section>
    </>
  );
}

export function EntityChoice({ entities }: { readonly entities: readonly string[] }) {
  const entity = field('entity');
  // The URL may name an entity that no node hosts now.
  const names = entity === '' || entities.includes(entity) ? entities : [...entities, entity];
  return (
    <label>
      Entity
      <select value={entity} onChange={(event) => go({ entity: event.currentTarget.value, page: '' })}>
        <option value="">All entities</option>
        {names.map((name) => (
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

const RETRY = 'The steps and sends that have failed run again, with the same idempotency keys.';
const CANCEL = 'Each of these runs gets a TaskCancelledError. Its body goes on, so it can compensate.';

function changesOf(entity: string, listed: readonly Work[], selected: readonly Work[]): BulkChange[] {
  if (selected.length > 0)
    return [
      ...changeSelected('Retry', selected.filter(isStuck), RETRY),
      ...changeSelected('Cancel', selected.filter(canCancel), CANCEL),
    ];
  if (!listed.some(isStuck)) return [];
  const warning = `Each stuck task of ${entity || 'all entities'} goes on, also those on other pages. ${RETRY}`;
  return [{ label: 'Retry all stuck', warning, subject: entity, action: 'retry-tasks', wish: { entity } }];
}

function Counts({ counts }: { readonly counts: readonly TaskCounts[] }) {
  return (
    <section class="card scroll">
      <table aria-label="Numbers of tasks">
        <thead>
          <tr>
            <th>Entity</th>
            {taskFacts(counts[0]!).map(([title]) => (
              <th key={title} class="number">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {counts.map((one) => (
            <tr key={one.entity}>
              <td>
                <a class="link" href={hrefWith({ entity: one.entity, status: '', page: '' })}>
                  {one.entity}
                </a>
                <p class="other-work soft">{otherWorkText(one)}</p>
                {one.ageMs && <b class="other-work warn">counted {durationText(one.ageMs)} ago</b>}
              </td>
              {taskFacts(one).map(([title, text]) => (
                <td key={title} class={`number ${title === 'Stuck' && one.stuck > 0 ? 'bad' : ''}`}>
                  {text}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Rows(props: { readonly list: TaskList; readonly selection: Selection | undefined }) {
  const { list, selection } = props;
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
                <KeyLink address={addressText(row)} task={row.task} />
                <p class="narrow clipped">
                  {clipped(row.task)}
                  {row.step !== undefined && ` at ${clipped(row.step)}`}
                  {row.kind === 'run' && row.scopes && ` in ${clipped(pathText(row.scopes))}`}
                  {row.error !== undefined && `: ${row.error}`}
                </p>
              </td>
              <td class={row.kind === 'run' ? 'wide' : 'wide wrap'}>{clipped(row.task)}</td>
              <td class={`wrap ${row.status === 'stuck' ? 'bad' : row.error === undefined ? '' : 'warn'}`}>
                {statusText(row)}
                {row.status === 'failed' && row.stoppedAt !== undefined && (
                  <p class="when soft">{dateText(row.stoppedAt)}</p>
                )}
                <p class="narrower soft">{clipped(nextText(row, list.atMs))}</p>
              </td>
              <td class="wide">
                {row.step}
                {row.kind === 'run' && row.scopes && (
                  <p class="clipped soft">in {clipped(pathText(row.scopes))}</p>
                )}
              </td>
              <td class="number wider">{row.attempts > 0 && countText(row.attempts)}</td>
              <Next work={row} nowMs={list.atMs} />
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

function Next({ work, nowMs }: { readonly work: Work; readonly nowMs: number }) {
  const text = clipped(nextText(work, nowMs));
  if (work.kind !== 'run') return <td class="wider">{text}</td>;
  const { awaits, limiter, givesUp, scopes } = work;
  if (!awaits || givesUp)
    return <td class={limiter || givesUp || scopes ? 'wider wrap' : 'wider'}>{text}</td>;
  return (
    <td class="wider wrap">
      waits for <KeyLink address={work.to!} />
      {clipped(childText(work))}
      {scopes && <p>{deadlineText(work, nowMs)}</p>}
    </td>
  );
}
