/** The view with the tasks whose last run has failed, the latest first. */

import { addressText, durationText, whyNoBulkRerun } from '../../../durable/entity/operations/task-text.ts';
import type { FailureList } from '../dashboard/messages.ts';
import { field, go } from './address.ts';
import { type BulkChange, BulkChanges } from './bulk.tsx';
import { usePolled, useSettled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Pager, usePages } from './pager.tsx';
import { changeSelected, useSelection } from './selection.tsx';
import { EntityChoice, ListProblems } from './tasks.tsx';
import { clipped, countText, dateText, plural } from './text.ts';
import { TimeField } from './time-field.tsx';

const REST_OF_MINUTE_MS = 59_999;
const WARNING =
  'Each run starts again with its input. A step whose outcome is unknown keeps its idempotency key. Runs that could have an effect twice are skipped, and named afterwards.';

export function Failures({ canWrite }: { readonly canWrite: boolean }) {
  const [pages, turn] = usePages();
  const typed = field('match');
  const filter = {
    entity: field('entity'),
    match: useSettled(typed),
    since: field('since'),
    until: field('until'),
  };
  const { data, error, isOld } = usePolled<FailureList>('failures', { ...filter, after: pages.at(-1)! });
  const isCurrent = !isOld && filter.match === typed;
  const tasks = (isCurrent && data?.tasks) || [];
  const selection = useSelection(canWrite ? tasks.filter((row) => !whyNoBulkRerun(row)) : []);
  if (data === undefined) return <p class="card empty">{error ?? 'Asking the nodes…'}</p>;
  const { selected } = selection;
  const rerunAll: BulkChange = {
    // Only the owner of a key knows whether a rerun needs force, so the count of all is an upper bound.
    label: data.cutOff.length > 0 ? 'Rerun all' : `Rerun all (up to ${countText(data.rerunnable)})`,
    warning:
      data.cutOff.length > 0 ? `This also reruns the matching runs that the list lacks. ${WARNING}` : WARNING,
    subject: JSON.stringify(filter),
    action: 'rerun-tasks',
    // Runs that fail while the question is open are not included.
    wish: { filter: { ...filter, until: String(data.latestAt) } },
  };
  // The count of all lacks the runs of an entity that could not be listed.
  const canRerunAll = isCurrent && data.failed.length === 0 && data.rerunnable + data.cutOff.length > 0;
  const leftOut = canWrite && isCurrent ? data.total - data.rerunnable : 0;
  const changes =
    selected.length === 0 && canRerunAll ? [rerunAll] : changeSelected('Rerun', selected, WARNING);
  return (
    <section class="card" aria-label="Failures">
      <div class="tools">
        <EntityChoice entities={data.entities} />
        <label class="grow">
          Key, task, code or error contains
          <input
            type="search"
            value={typed}
            onInput={(event) => go({ match: event.currentTarget.value, page: '' }, 'type')}
          />
        </label>
        <TimeField name="since" title="From" laterMs={0} />
        <TimeField name="until" title="Until" laterMs={REST_OF_MINUTE_MS} />
        {canWrite && <BulkChanges changes={changes} />}
      </div>
      <ListProblems problem={error ?? data.problem} failed={data.failed} />
      {data.cutOff.map((entity) => (
        <p key={entity} class="error">
          This list is cut off: only the first {countText(data.scanned)} failed keys of {entity} were read, so
          even the latest failures may be missing. To read more, use beamish tasks failures --scan.
        </p>
      ))}
      <p class="note">
        {isCurrent ? `${plural(data.total, 'failed run')}, the latest first.` : 'Asking the nodes…'} Only the
        last run of each task counts. The page of a key also has its earlier runs.
        {leftOut > 0 && <b> "Rerun all" leaves out {countText(leftOut)} (cancelled, or no input kept).</b>}
      </p>
      {tasks.length > 0 && (
        <div class="scroll">
          <table class="tasks" aria-label="Failures">
            <thead>
              <tr>
                {canWrite && <th class="pick">{selection.all}</th>}
                <th class="key">Key</th>
                <th class="next">Failed</th>
                <th class="wide">Task</th>
                <th class="wide">Step</th>
                <th class="next wide">Code</th>
                <th class="wide">Error</th>
              </tr>
            </thead>
            <tbody>
              {tasks.map((row) => (
                <tr key={JSON.stringify([row.entity, row.key, row.task])}>
                  {canWrite && <td class="pick">{selection.one(row)}</td>}
                  <td>
                    <KeyLink address={addressText(row)} task={row.task} />
                    <p class="narrow clipped">
                      {[clipped(row.task), row.code, row.error].filter(Boolean).join(': ')}
                    </p>
                  </td>
                  <td class="wrap">
                    {durationText(data.atMs - row.stoppedAt!)} ago
                    <p class="when soft">{dateText(row.stoppedAt!)}</p>
                  </td>
                  <td class="wide">
                    {clipped(row.task)}
                    <p class="when soft">{whyNoBulkRerun(row)}</p>
                  </td>
                  <td class="wide">{row.step}</td>
                  <td class="wide">{row.code}</td>
                  <td class="wide">
                    <p class="clipped">{row.error}</p>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
    </section>
  );
}
