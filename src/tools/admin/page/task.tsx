/** The tasks in the panel of a key, each with its steps and its ended runs. */

import { useState } from 'preact/hooks';
import type { RunRow, Timeline } from '../../../durable/entity/operations/cluster-tasks.ts';
import {
  durationText,
  hasEnded,
  nextText,
  scopeNamer,
  statusText,
  stepNextText,
  stepStatusText,
  tookText,
} from '../../../durable/entity/operations/task-text.ts';
import type { KeyTasks, RerunQuestion, StepRow, TaskAnswer } from '../dashboard/messages.ts';
import { useField } from './address.ts';
import { type Change, Changes, type DescribedChange } from './changes.tsx';
import { change, LostAnswer, usePolled } from './data.ts';
import { useFold } from './fold.ts';
import { KeyLink } from './key-link.tsx';
import { clipped, countText, dateText, plural } from './text.ts';
import { Folded, Value } from './value.tsx';

/** The panel first shows the fewest of the latest steps, and more on request. */
const LIMITS = [100, 1_000, 10_000] as const;

interface Props {
  readonly address: string;
  /** The task that a person has clicked on. */
  readonly chosen: string | undefined;
  readonly canWrite: boolean;
}

export function TasksOfKey({ address, chosen, ...props }: Props) {
  const [steps, setSteps] = useField('key/steps', 'replace');
  const limit = LIMITS.find((one) => String(one) === steps) ?? LIMITS[0];
  const { data, error } = usePolled<KeyTasks>('key-tasks', { key: address, limit: String(limit) });
  const more = LIMITS.find((next) => next > limit);
  // Sends and alarms that no longer fail have no record. They stay, with the outcome of a click.
  const [seen] = useState(new Map<string, Timeline>());
  for (const task of data?.tasks ?? []) seen.set(task.task, task);
  const tasks = [...seen.values()].sort(
    (one, other) => Number(other.task === chosen) - Number(one.task === chosen),
  );
  return (
    <>
      {error !== undefined && <p class="bad">Cannot show the tasks: {error}</p>}
      {data?.problem !== undefined && <p class="bad">{data.problem}</p>}
      {tasks.map((task) => (
        <Task
          key={task.task}
          task={task}
          nowMs={data!.atMs}
          isGone={!data!.tasks.includes(task)}
          isPartial={data!.problem !== undefined}
          isWanted={
            chosen === undefined ? tasks.length === 1 || task.status !== 'done' : task.task === chosen
          }
          showMore={more && (() => setSteps(String(more)))}
          {...props}
        />
      ))}
    </>
  );
}

interface TaskProps extends Pick<Props, 'canWrite'> {
  readonly task: Timeline;
  readonly nowMs: number;
  readonly isGone: boolean;
  /** Whether a node has not answered, so a task that is gone may still exist. */
  readonly isPartial: boolean;
  readonly isWanted: boolean;
  readonly showMore: (() => void) | undefined;
}

function Task({ task, nowMs, isGone, isPartial, isWanted, showMore, canWrite }: TaskProps) {
  const [isOpen, fold] = useFold(`key/tasks/${task.task}`, isWanted);
  const { status, parent } = task;
  return (
    <details class="part" {...fold}>
      <summary>
        <h3>
          {task.kind === 'run' && 'Task '}
          {clipped(task.task)}
        </h3>{' '}
        {!isOpen && !isGone && <span class={isBad(task) ? 'bad' : 'soft'}>{status}</span>}
      </summary>
      {isOpen && (
        <section>
          {isGone ? (
            <p class="soft">{isPartial ? 'Its status is unknown.' : 'It is no longer stored.'}</p>
          ) : (
            <Facts task={task} atMs={nowMs} />
          )}
          {parent !== undefined && !hasEnded(task) && (
            <p>
              A child of <KeyLink {...parent} />
            </p>
          )}
          {canWrite && <Changes changes={isGone ? [] : changesOf(task)} refusal="No" />}
          {!isGone && <Runs {...{ task, nowMs, showMore, canWrite }} />}
        </section>
      )}
    </details>
  );
}

const isBad = ({ status }: Timeline): boolean => status === 'stuck' || status === 'failed';

function Runs({ task, nowMs, showMore, canWrite }: Omit<TaskProps, `is${string}`>) {
  const { error, args, steps, stepCount, endedRuns = [], endedRunCount = 0 } = task;
  const more = (text: string) =>
    showMore && (
      <button type="button" class="link" onClick={showMore}>
        {text}
      </button>
    );
  return (
    <>
      {error !== undefined && (
        <>
          <h4>Last error{task.step !== undefined && `, at ${clipped(task.step)}`}</h4>
          <pre>{error}</pre>
        </>
      )}
      {args !== undefined && args !== '[]' && (
        <>
          <h4>Arguments</h4>
          <Value text={args} />
        </>
      )}
      {(task.kind === 'run' || task.kind === 'sends') && !hasEnded(task) && (
        <>
          <h4>
            {steps.length < stepCount && `${countText(steps.length)} of `}
            {plural(stepCount, 'step')}
            {steps.length > 1 && ', the latest first'}
          </h4>
          <Steps run={task} nowMs={nowMs} />
          {steps.length < stepCount && more('Show earlier steps')}
        </>
      )}
      {endedRuns.length > 0 && <h4>{plural(endedRunCount, 'ended run')}</h4>}
      {endedRuns.map((run) => (
        <EndedRun key={run.run} {...{ task, run, canWrite }} />
      ))}
      {endedRuns.length < endedRunCount && more('Show earlier runs')}
    </>
  );
}

function Facts({ task, atMs }: { readonly task: Timeline; readonly atMs: number }) {
  const { startedAt, stoppedAt } = task;
  const ago = (ms: number): string => `${durationText(atMs - ms)} ago`;
  const facts = Object.entries({
    Status: statusText(task),
    [task.kind === 'alarm' ? 'Due' : 'Started']: ago(Math.min(startedAt, atMs)),
    [hasEnded(task) ? 'Ended' : 'Became stuck']: stoppedAt === undefined ? '' : ago(stoppedAt),
    Next: clipped(nextText(task, atMs)),
  }).filter(([, text]) => text !== '');
  return (
    <dl class="facts">
      {facts.map(([title, text]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd class={title === 'Status' && isBad(task) ? 'bad' : ''}>{text}</dd>
        </div>
      ))}
    </dl>
  );
}

function EndedRun(props: Pick<TaskProps, 'task' | 'canWrite'> & { readonly run: RunRow }) {
  const { task, run, canWrite } = props;
  const { status, startedAt, stoppedAt, error, code, stack, args, rerunAs, steps, stepCount, parent } = run;
  const [isOpen, fold] = useFold(`key/runs/${run.run}`, run.run === task.run);
  return (
    <details {...fold}>
      <summary>
        {dateText(startedAt)}: {status} after {durationText(stoppedAt - startedAt)},{' '}
        {steps.length < stepCount && `the last ${steps.length} of `}
        {plural(stepCount, 'step')} {rerunAs !== undefined && <span class="tag">was rerun</span>}
      </summary>
      {isOpen && error !== undefined && (
        <section class="failed-run">
          <p class="clipped bad">
            {code !== undefined && <span class="tag">{code}</span>} {error}
          </p>
          {stack !== undefined && <pre class="soft">{stack}</pre>}
          {args === undefined ? (
            <p class="soft">
              This run has no kept input, which a rerun needs. See the task option keepInput.
            </p>
          ) : (
            <>
              <h4>Input</h4>
              <Value text={args} />
              {canWrite && (
                <Changes changes={rerunAs === undefined ? [rerunOf(task, run)] : []} refusal="No" />
              )}
            </>
          )}
        </section>
      )}
      {parent !== undefined && (
        <p>
          A child of <KeyLink address={parent} />
        </p>
      )}
      {isOpen && <Steps run={run} nowMs={stoppedAt} />}
    </details>
  );
}

interface StepProps {
  readonly nowMs: number;
}

function Steps({ run, ...props }: StepProps & { readonly run: Pick<RunRow, 'run' | 'steps'> }) {
  const scopeOf = scopeNamer(run.steps);
  return (
    <ul class="timeline" aria-label="Steps">
      {run.steps.toReversed().map((step) => (
        <Step key={`${run.run} ${step.number}`} step={step} scope={scopeOf(step)} {...props} />
      ))}
    </ul>
  );
}

function Step({
  step: { to, ...step },
  scope,
  nowMs,
}: StepProps & { readonly step: StepRow; readonly scope: string | undefined }) {
  const { number, kind, status, startedAt, attempts, error, stack, result } = step;
  const took = tookText(step);
  const notes = [
    step.awaits ? '' : took === '' ? stepStatusText(step) : `${status} after ${took}`,
    attempts > 0 ? plural(attempts, 'failed attempt') : '',
    clipped(stepNextText(step, nowMs)),
  ];
  return (
    <li class={`is-${status}`}>
      <p>
        <span>
          <span class="soft">{number}.</span> <b>{clipped(step.step)}</b>{' '}
          {kind !== 'step' && <span class="tag">{kind}</span>} {to !== undefined && <KeyLink address={to} />}
          {scope !== undefined && <span class="soft"> in {clipped(scope)}</span>}
        </span>
        <time>{dateText(startedAt)}</time>
      </p>
      <p class="soft">{notes.filter((note) => note !== '').join(', ')}</p>
      {error !== undefined && <p class={`clipped ${status === 'done' ? 'soft' : 'bad'}`}>{error}</p>}
      {stack !== undefined && <pre class="soft">{stack}</pre>}
      {result !== undefined && <Folded text={result} />}
    </li>
  );
}

const rerunOf = ({ entity, key, task }: Timeline, { run }: RunRow): DescribedChange => ({
  label: 'Rerun',
  describe: async () => {
    const id = { entity, key, task, run };
    const { seen, ...question } = await change<RerunQuestion>('describe-rerun', id).catch((error) => {
      throw error instanceof LostAnswer
        ? new Error('The server has not described the rerun. Try again.')
        : error;
    });
    return {
      ...question,
      run: async () => (await change<TaskAnswer>('rerun-task', { ...id, seen })).outcome,
    };
  },
});

/** @param more - the fields of the request beside those that name the work */
function changeOf(work: Timeline, label: string, action: string, warning: string, more?: object): Change {
  const { entity, key, task, run } = work;
  const wish = { entity, key, task, run, ...more };
  return { label, warning, run: async () => (await change<TaskAnswer>(action, wish)).outcome };
}

function changesOf(work: Timeline): readonly Change[] {
  const isStuck = work.status === 'stuck';
  const retry = (warning: string): Change => changeOf(work, 'Retry', 'retry-task', warning);
  const cancel = (label: string, warning: string, force = false): Change =>
    changeOf(work, label, 'cancel-task', warning, { force });
  switch (work.kind) {
    case 'alarm':
      return [
        retry('The alarm fires again, and may end its OS process again.'),
        cancel('Skip the alarm', 'Its handler does not run. A cron schedule goes on at its next time.'),
      ];
    case 'receipts': {
      const warning = 'If their sender returns after idempotencyTtl, its messages can commit twice.';
      return [cancel('Release the receipts', warning, true)];
    }
    case 'other sends':
      return isStuck ? [retry('All failed sends of this key are sent again now.')] : [];
    case 'sends':
      return [
        ...(isStuck || work.dueAt !== undefined ? [retry('The first send is sent again now.')] : []),
        ...(isStuck ? afterCheck(work, 'It is not sent again.') : []),
        cancel('Drop the send', 'The first send is deleted, and not sent again. The later ones go on.'),
      ];
    case 'run': {
      if (hasEnded(work)) return [];
      const { stepKind, dueAt, isCancelled } = work;
      const canRetry = isStuck || ((stepKind === 'step' || stepKind === 'call') && dueAt !== undefined);
      const isAtCall = isStuck && stepKind === 'call';
      return [
        ...(canRetry ? [retry(RETRY_RUN)] : []),
        ...(isAtCall ? afterCheck(work, 'It is not sent again, and the call returns undefined.') : []),
        ...(isCancelled ? [] : [cancel('Cancel the task', CANCEL_RUN)]),
        cancel('Force it to end', END_RUN, true),
      ];
    }
  }
}

const RETRY_RUN = 'The task goes on now. The step that has failed runs again, with the same idempotency key.';
const CANCEL_RUN = 'The task gets a TaskCancelledError. Its body goes on, so it can compensate.';
const END_RUN = 'The run fails at once. No more of its code runs, so it cannot compensate for its steps.';

/** The two ways on from a stuck message that its receiver may have committed. */
function afterCheck(work: Timeline, ifCommitted: string): Change[] {
  const confirm = `Check that the receiver has committed the message. ${ifCommitted}`;
  const repeat = 'Check that the receiver has not committed the message. Otherwise it commits twice.';
  return [
    changeOf(work, 'Mark as committed', 'confirm-task', confirm),
    changeOf(work, 'Force a retry', 'repeat-task', repeat),
  ].map((one) => ({ ...one, subject: `${work.run} ${work.step}` }));
}
