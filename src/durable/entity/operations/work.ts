/**
 * The kinds of work that `node.tasks()`, `beamish tasks` and the dashboard list. Times are milliseconds since
 * 1970. No row has arguments or results, which may be secret.
 *
 * Keys store all kinds in the form of a task, and hosts send them in that form, as a `TaskRow`. Only `kindOf`
 * tells them apart. The tools switch on `kind`.
 */

import { INBOX_TASK } from '../../storage/contract/inbox.ts';
import { kindOfEntry } from '../../storage/formats/stored-sends.ts';
import type { RunStatus, StepKind } from '../../storage/formats/stored-tasks.ts';
import type { TaskCommanded } from '../key/task-commands.ts';

export type ListedStatus = Exclude<RunStatus, 'done'>;

export type Work = Run | StuckAlarm | WaitingSends | OtherSends | HeldReceipts;

/** The columns that all kinds have in a list. */
interface Row {
  readonly entity: string;
  /** Empty for a singleton. */
  readonly key: string;
  /** The name by which a command finds the work. */
  readonly task: string;
  /** The id of the run, or of a send. Empty for system messages and receipts, and absent for alarms. */
  readonly run?: string;
  readonly status: RunStatus;
  readonly isCancelled: boolean;
  readonly startedAt: number;
  /** When it has ended, or became stuck. */
  readonly stoppedAt: number | undefined;
  /**
   * Of several open steps, the one that has failed most often. A scope only if the run is stuck at it. Of
   * sends, the method of the first.
   */
  readonly step: string | undefined;
  /** How many attempts of the step have failed. */
  readonly attempts: number;
  readonly error: string | undefined;
  /** The next attempt of the step, the end of the sleep, or the timeout of the condition. */
  readonly dueAt: number | undefined;
  /** How many runs, sends or receipts wait behind this one. Sends from SQL are counted up to 1,000. */
  readonly queued?: number;
}

/** The current or last run of a task. */
export interface Run extends Row {
  readonly kind: 'run';
  readonly stepKind: StepKind | undefined;
  /** Of the error with which the run has failed. */
  readonly code?: string;
  /** Set if the run has failed, and its input is kept for a rerun. */
  readonly hasInput?: true;
  /** Set if a step waits for a slot of the option `perNode`. */
  readonly awaitsSlot?: true;
  /** Set by the tools if a step waits for its turn in a crash loop. The status is `running`. */
  readonly isQueued?: true;
  /** The receiver, if the step is a `call`. */
  readonly to?: string;
  /** Set if the step waits for a child there. */
  readonly awaits?: true;
  /** Set while the step waits for a permit of this limiter. */
  readonly limiter?: string;
  /** Set if the `call` has no retries left, and waits for its receiver to say whether it has committed. */
  readonly givesUp?: true;
  /** The open scopes around the step, the outermost first. Absent if there are none. */
  readonly scopes?: readonly ScopeRow[];
}

/** `alarm:NAME`: an alarm that keeps ending its OS process. `startedAt` is the time at which it was due. */
export interface StuckAlarm extends Row {
  readonly kind: 'alarm';
}

/** `outbox:ENTITY/KEY` or `inbox:sql`: a send that has failed, and the later ones to the same receiver. */
interface WaitingSends extends Row {
  readonly kind: 'sends';
  readonly source: 'outbox' | 'sql';
}

/** `outbox:*`: the sends of a key that are under way, and the failed ones that have no row of their own. */
interface OtherSends extends Row {
  readonly kind: 'other sends';
}

/** `receipts:SENDER`: the receipts that a key has held for one sender for over an hour. */
export interface HeldReceipts extends Row {
  readonly kind: 'receipts';
}

/** What an open scope does to the steps inside. */
export interface ScopeState {
  /** When the scope cancels them. */
  readonly timeoutAt?: number;
  /** Set if no outer cancellation or timeout reaches them. */
  readonly isShield?: true;
  /** Set if the scope has cancelled them, and waits for their end. */
  readonly isCancelling?: true;
}

export interface ScopeRow extends ScopeState {
  readonly name: string;
}

/** How a host marks work that is no run, in a row and in the answer to a command. */
interface Marks {
  readonly isAlarm?: true | undefined;
  readonly isOutbox?: true | undefined;
}

/** Work of any kind, as hosts of all releases send it, so keep each field. `kind` is that of the step. */
export interface TaskRow extends Omit<Run, 'kind' | 'stepKind'>, Marks {
  readonly kind: StepKind | undefined;
}

/** What a command has done, and to which kind of work. */
export interface Commanded extends Omit<TaskCommanded, keyof Marks> {
  readonly kind: Work['kind'];
}

const kindOf = (task: string, { isAlarm, isOutbox }: Marks): Work['kind'] =>
  isAlarm ? 'alarm' : kindOfEntry(task, isOutbox);

export function workOf(sent: TaskRow): Work {
  const { kind: stepKind, isAlarm, isOutbox, ...row } = sent;
  const kind = kindOf(row.task, { isAlarm, isOutbox });
  switch (kind) {
    case 'run':
      return { kind, ...row, stepKind };
    case 'sends':
      return { kind, ...row, source: row.task === INBOX_TASK ? 'sql' : 'outbox' };
    default:
      return { kind, ...row };
  }
}

export function commandedOf(task: string, { isAlarm, isOutbox, ...result }: TaskCommanded): Commanded {
  return { kind: kindOf(task, { isAlarm, isOutbox }), ...result };
}

/** Each row counts in at most one field, and each run that has begun and not ended in exactly one. */
export interface Counts {
  /** These two count only runs. */
  running: number;
  waiting: number;
  /** Runs, alarms and sends. */
  stuck: number;
  /** Sends that have failed, and are retried by themselves. This and the next fields are absent if 0. */
  failingSends?: number;
  /** Sends from SQL that wait until their jobs can get slots. */
  heldBack?: number;
  /** Rows of `HeldReceipts`: one for each key and sender. */
  receipts?: number;
}

export interface TaskCounts extends Readonly<Counts> {
  readonly entity: string;
  /** How long ago the counting began. Absent if that was only a few seconds ago. */
  readonly ageMs?: number;
}

/** Returns one sum for each entity. A sum is as old as its oldest part. */
export function sumCounts(
  parts: readonly (Partial<TaskCounts> & { readonly entity: string })[],
): TaskCounts[] {
  const sums = new Map<string, Counts & { ageMs?: number }>();
  for (const { entity, ageMs = 0, ...part } of parts) {
    const sum = sums.get(entity) ?? { running: 0, waiting: 0, stuck: 0 };
    sums.set(entity, sum);
    if (ageMs > (sum.ageMs ?? 0)) sum.ageMs = ageMs;
    for (const [field, count] of Object.entries(part) as [keyof Counts, number][])
      if (count > 0) sum[field] = (sum[field] ?? 0) + count;
  }
  return Array.from(sums, ([entity, sum]) => ({ entity, ...sum }));
}
