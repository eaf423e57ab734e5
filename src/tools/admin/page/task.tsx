/** The panel with the timeline of one task. */
import { useEffect, useState } from 'preact/hooks';
import {
  durationText,
  hasEnded,
  isOtherSends,
  nextText,
  statusText,
  tookText,
} from '../../inspect/task-text.ts';
import type { RunRow } from '../../inspect/tasks.ts';
import type { StepRow, TaskAnswer, TaskDetails } from '../dashboard/messages.ts';
import { type Change, Changes } from './changes.tsx';
import { change, usePolled } from './data.ts';
import { Panel } from './panel.tsx';
import type { OpenProcess } from './process.tsx';
import { clipped, countText, plural } from './text.ts';
import { Value } from './value.tsx';

/** The panel first shows the fewest of the latest steps, and more on request. */
const LIMITS = [100, 1_000, 10_000] as const;
/** A longer result is folded. */
const INLINE_CHARACTERS = 60;

export interface Chosen {
  readonly address: string;
  /** Without it, the server chooses one. */
  readonly task?: string;
}

export type Choose = (chosen: Chosen | undefined) => void;

interface Props extends Chosen {
  readonly choose: Choose;
  readonly open: OpenProcess;
  readonly canWrite: boolean;
}

export function TaskLink({
  to,
  choose,
  text = to.address,
}: {
  readonly to: Chosen;
  readonly choose: Choose;
  readonly text?: string;
}) {
  return (
    <button type="button" class="link" onClick={() => choose(to)}>
      {clipped(text)}
    </button>
  );
}

export function TaskPanel({ address, task = '', choose, open, canWrite }: Props) {
  const [limit, setLimit] = useState<number>(LIMITS[0]);
  const { data, error } = usePolled<TaskDetails>('task', { key: address, task, limit: String(limit) });
  useEffect(() => {
    if (task === '' && data !== undefined) choose({ address, task: data.task });
  }, [address, task, data, choose]);
  // Sends that no longer fail have no record.
  const isGone = data?.isOutbox && error !== undefined;
  const more = LIMITS.find((next) => next > limit);
  const { endedRuns = [], endedRunCount = 0 } = data ?? {};
  return (
    <Panel
      id="task"
      title={(data?.task ?? task) || 'Tasks'}
      subtitle={address}
      error={error}
      closed={() => choose(undefined)}
    >
      {data !== undefined && (
        <div key={data.task}>
          {!isGone && <Facts task={data} />}
          {data.parent !== undefined && (
            <p>
              A child of <TaskLink to={data.parent} choose={choose} />
            </p>
          )}
          {canWrite && <Changes changes={isGone ? [] : changesOf(data)} />}
          {!isGone && data.error !== undefined && (
            <section>
              <h3>Last error</h3>
              <pre>{data.error}</pre>
            </section>
          )}
          {!isGone && data.args !== undefined && data.args !== '[]' && (
            <section>
              <h3>Arguments</h3>
              <Value text={data.args} />
            </section>
          )}
          {!isGone && !data.isAlarm && !hasEnded(data) && !isOtherSends(data) && (
            <section>
              <h3>
                {data.steps.length < data.stepCount
                  ? `${countText(data.steps.length)} of ${plural(data.stepCount, 'step')}`
                  : plural(data.stepCount, 'step')}
                {data.steps.length > 1 && ', the latest first'}
              </h3>
              <Steps run={data} nowMs={data.atMs} choose={choose} />
              {data.steps.length < data.stepCount && more !== undefined && (
                <button type="button" class="link" onClick={() => setLimit(more)}>
                  Show earlier steps
                </button>
              )}
            </section>
          )}
          {endedRuns.length > 0 && (
            <section>
              <h3>{plural(endedRunCount, 'ended run')}</h3>
              {endedRuns.map((run) => (
                <EndedRun key={run.run} run={run} isCurrent={run.run === data.run} choose={choose} />
              ))}
              {endedRuns.length < endedRunCount && more !== undefined && (
                <button type="button" class="link" onClick={() => setLimit(more)}>
                  Show earlier runs
                </button>
              )}
            </section>
          )}
          {data.otherTasks.length > 0 && (
            <section>
              <h3>Other tasks of this key</h3>
              {data.otherTasks.map((other) => (
                <p key={other}>
                  <TaskLink to={{ address, task: other }} text={other} choose={choose} />
                </p>
              ))}
            </section>
          )}
          <button type="button" class="link" onClick={() => open({ node: '', pid: address })}>
            Open the process of this key
          </button>
        </div>
      )}
    </Panel>
  );
}

function Facts({ task }: { readonly task: TaskDetails }) {
  const { status, startedAt, stoppedAt, atMs } = task;
  const ago = (ms: number): string => `${durationText(atMs - ms)} ago`;
  const facts = Object.entries({
    Status: statusText(task),
    [task.isAlarm ? 'Due' : 'Started']: ago(Math.min(startedAt, atMs)),
    [hasEnded(task) ? 'Ended' : 'Became stuck']: stoppedAt === undefined ? '' : ago(stoppedAt),
    Next: clipped(nextText(task, atMs)),
  }).filter(([, text]) => text !== '');
  return (
    <dl class="facts">
      {facts.map(([title, text]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd class={title === 'Status' && status === 'stuck' ? 'bad' : ''}>{text}</dd>
        </div>
      ))}
    </dl>
  );
}

const MOMENT = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

function EndedRun({
  run,
  isCurrent,
  choose,
}: {
  readonly run: RunRow;
  readonly isCurrent: boolean;
  readonly choose: Choose;
}) {
  const { status, startedAt, stoppedAt, error, steps, stepCount } = run;
  const [isOpen, setOpen] = useState(isCurrent);
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {MOMENT.format(startedAt)}: {status} after {durationText(stoppedAt - startedAt)},{' '}
        {steps.length < stepCount && `the last ${steps.length} of `}
        {plural(stepCount, 'step')}
      </summary>
      {error !== undefined && <p class="clipped bad">{error}</p>}
      {isOpen && <Steps run={run} nowMs={stoppedAt} choose={choose} />}
    </details>
  );
}

interface StepProps {
  readonly nowMs: number;
  readonly choose: Choose;
}

function Steps({ run, ...props }: StepProps & { readonly run: Pick<RunRow, 'run' | 'steps'> }) {
  return (
    <ul class="timeline" aria-label="Steps">
      {run.steps.toReversed().map((step) => (
        <Step key={`${run.run} ${step.number}`} step={step} {...props} />
      ))}
    </ul>
  );
}

function Step({ step: { to, ...step }, nowMs, choose }: StepProps & { readonly step: StepRow }) {
  const { number, kind, status, startedAt, attempts, error, result } = step;
  const [isOpen, setOpen] = useState(false);
  const took = tookText(step);
  const notes = [
    step.awaits ? '' : took === '' ? status : `${status} after ${took}`,
    attempts > 0 ? plural(attempts, 'failed attempt') : '',
    nextText(step, nowMs),
  ];
  return (
    <li class={`is-${status}`}>
      <p>
        <span>
          <span class="soft">{number}.</span> <b>{clipped(step.step)}</b>{' '}
          {kind !== 'step' && <span class="tag">{kind}</span>}{' '}
          {to !== undefined && <TaskLink to={{ address: to }} choose={choose} />}
        </span>
        <time>{MOMENT.format(startedAt)}</time>
      </p>
      <p class="soft">{notes.filter((note) => note !== '').join(', ')}</p>
      {error !== undefined && <p class={`clipped ${status === 'done' ? 'soft' : 'bad'}`}>{error}</p>}
      {result !== undefined &&
        (result.length <= INLINE_CHARACTERS ? (
          <code>{result}</code>
        ) : (
          <details onToggle={(event) => setOpen(event.currentTarget.open)}>
            <summary>Result</summary>
            {isOpen && <Value text={result} />}
          </details>
        ))}
    </li>
  );
}

function changesOf(details: TaskDetails): readonly Change[] {
  const { entity, key, task, status, kind, dueAt, isCancelled } = details;
  if (hasEnded(details)) return [];
  const send = (action: string, more?: object) => async (): Promise<string> =>
    (await change<TaskAnswer>(action, { entity, key, task, ...more })).outcome;
  if (details.isAlarm)
    return [
      {
        label: 'Retry',
        warning: 'The alarm fires again, and may end its OS process again.',
        run: send('retry-task'),
      },
      {
        label: 'Skip the alarm',
        warning: 'Its handler does not run. A cron schedule goes on at its next time.',
        run: send('cancel-task', { force: false }),
      },
    ].map((one) => ({ ...one, refusal: 'No' }));
  const canRetry = status === 'stuck' || ((kind === 'step' || kind === 'call') && dueAt !== undefined);
  if (details.isOutbox) {
    const warning = isOtherSends(details)
      ? 'All failed sends of this key are sent again now.'
      : 'The first send is sent again now. If its receiver may have committed it long ago, look there first.';
    const drop = {
      label: 'Drop the send',
      warning: 'The first send is deleted, and not sent again. The later ones go on.',
      run: send('cancel-task', { force: false }),
    };
    return [
      ...(canRetry ? [{ label: 'Retry', warning, run: send('retry-task') }] : []),
      ...(isOtherSends(details) ? [] : [drop]),
    ].map((one) => ({ ...one, refusal: 'No' }));
  }
  const retry: Change = {
    label: 'Retry',
    warning: 'The task goes on now. The step that has failed runs again, with the same idempotency key.',
    run: send('retry-task'),
  };
  const cancel: Change = {
    label: 'Cancel the task',
    warning: 'The task gets a TaskCancelledError. Its later steps still run, so it can compensate.',
    run: send('cancel-task', { force: false }),
  };
  const end: Change = {
    label: 'Force it to end',
    warning: 'The run fails at once. No more of its code runs, so it cannot compensate for its steps.',
    run: send('cancel-task', { force: true }),
  };
  return [...(canRetry ? [retry] : []), ...(isCancelled ? [] : [cancel]), end].map((one) => ({
    ...one,
    refusal: 'No',
  }));
}
