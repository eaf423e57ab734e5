/**
 * The last ended runs of a task, without arguments and results. They are the events of a *feed*, a stored
 * list of the key that keeps only its latest entries.
 */
import { type EndedRun, historyOf, kindOf, labelOf, type PastStep } from '../../storage/stored-tasks.ts';
import type { Feeds } from '../state/feeds.ts';
import type { PastRun } from './interface.ts';
import type { Run } from './run.ts';
import type { Head } from './run-machine.ts';
import { hasAttempts } from './step-machine.ts';

/** The history has the last steps of each run, up to this many. */
const KEPT_STEPS = 50;

/**
 * Adds a run to the history. Call this only during a commit.
 * @param finished - the run's status and times after its end
 * @param keep - how many runs the history keeps
 */
export function remember(feeds: Feeds, { head, steps }: Run, finished: Head, keep: number): void {
  const { name, run, startedMs, error, step: thrownBy } = finished;
  const end = {
    stoppedMs: finished.stoppedMs!,
    ...(error !== undefined && { error }),
    ...(thrownBy && { step: thrownBy }),
  };
  const past = steps.slice(-KEPT_STEPS).map((step): PastStep => {
    const [kind, { beganMs, failures = 0, end: stepEnd }] = [kindOf(step), step];
    // `failures` lacks the attempt that has ended the step.
    const hasLast = stepEnd?.outcome === 'value' || stepEnd?.outcome === 'error';
    const attempts = hasAttempts(kind) ? failures + Number(hasLast) : 0;
    const outcome = kind === 'until' && stepEnd?.value === false ? 'timeout' : (stepEnd?.outcome ?? 'open');
    const times = [beganMs, stepEnd?.atMs ?? end.stoppedMs] as const;
    const record = [labelOf(step), kind, ...times, attempts, outcome] as const;
    return step.to === undefined ? record : [...record, step.to];
  });
  const parent = head.caller?.parent && { parent: head.caller.parent.address };
  const ended: EndedRun = { run, startedMs, ...end, stepCount: steps.length, past, ...parent };
  if (keep === 0) feeds.clear(historyOf(name));
  else feeds.append(historyOf(name), ended, keep);
}

/** For `task.runs()`. */
export function pastRuns(feeds: Feeds, task: string, keep: number): PastRun[] {
  const runs = keep === 0 ? [] : (feeds.eventsOf(historyOf(task)).slice(-keep) as EndedRun[]);
  return runs.map(({ run, startedMs, stoppedMs, error, past }) => ({
    id: run,
    status: error === undefined ? 'done' : 'failed',
    startedAt: startedMs,
    endedAt: stoppedMs,
    error,
    steps: past.map(([name, , startedAt, endedAt, attempts]) => ({ name, startedAt, endedAt, attempts })),
  }));
}
