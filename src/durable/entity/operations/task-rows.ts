/** `node.tasks()`: the list of `cluster-tasks.ts` in pages of rows, whose methods send its commands. */
import { checkBoolean, checkInteger, checkOneOf, checkOptions, checkText } from '../../../core/checks.ts';
import { OptionsError, ReplyError } from '../../../core/errors.ts';
import type { TaskCommand } from '../key/task-commands.ts';
import { type ClusterTasks, STATUSES, UNFINISHED } from './cluster-tasks.ts';
import { unescaped } from './escapes.ts';
import { addressText, needsForceText, rerunText } from './task-text.ts';
import type { ListedStatus, Work } from './work.ts';

const DEFAULT_LIMIT = 50;

/** The options of `node.tasks()`. */
export interface TaskQuery {
  /** Only tasks with this status, or with one of these. @default all but `'failed'` */
  readonly status?: ListedTask['status'] | readonly ListedTask['status'][] | undefined;
  /** The `cursor` of the last row of the previous page. */
  readonly after?: string | undefined;
  /** The most rows of the page. A shorter page is the last one. @default 50 */
  readonly limit?: number | undefined;
}

/**
 * The current or last run of one task of one key, from `node.tasks()`. The methods change only that run, even
 * if the task has begun another one since, and resolve when the change is durable.
 */
export interface ListedTask {
  /** The name of the entity. */
  readonly entity: string;
  /** Empty for a singleton. */
  readonly key: string;
  /**
   * What the row is. All but a `run` have a `task` that Beamish has named: failed `sends` to one receiver are
   * `outbox:ENTITY/KEY` or `inbox:sql`, the `other sends` are `outbox:*`, a stuck `alarm` is `alarm:NAME`,
   * and `receipts` that were held for over an hour are `receipts:SENDER`.
   */
  readonly kind: 'run' | 'sends' | 'other sends' | 'alarm' | 'receipts';
  /** The name of the task. */
  readonly task: string;
  /** As `status` of a `Task`. Runs that are done are not listed. */
  readonly status: 'running' | 'waiting' | 'stuck' | 'failed';
  /** Whether the run is cancelled, and has not ended yet. */
  readonly isCancelled: boolean;
  /** When the run began, in milliseconds since 1970. */
  readonly startedAt: number;
  /** When the run has failed or become stuck. */
  readonly stoppedAt: number | undefined;
  /** The step at which the run is, or has failed. */
  readonly step: string | undefined;
  /** How many attempts of that step have failed. It is 0 for a run that has ended. */
  readonly attempts: number;
  /** Why the run is stuck or has failed, or else the error of the step's last attempt. */
  readonly error: string | undefined;
  /**
   * The `code` of the error with which the run has failed, such as `StepFailedError`. A cancelled run has
   * `TaskCancelledError`, whatever its body has thrown.
   */
  readonly code?: string;
  /** The time of the next attempt, of the end of the sleep, or of the timeout of the condition. */
  readonly dueAt: number | undefined;
  /** For the option `after`. */
  readonly cursor: string;
  /**
   * Continues a stuck run, or starts the next attempt of a failing step now. The steps keep their idempotency
   * keys. Resolves with false if there is nothing to retry.
   *
   * A retry never repeats a finished step, or a call or send that may have committed. If you have checked the
   * receiver, pass `force` to repeat it. Or pass `committed`, and the `call()` returns undefined.
   *
   * @throws ReplyError with the code `RetryNeedsForce` if such a step, call or send needs one of them
   */
  retry(options?: {
    readonly force?: boolean | undefined;
    readonly committed?: boolean | undefined;
  }): Promise<boolean>;
  /**
   * Cancels the run, as `cancel()` of its `Task` does. With `force`, the run ends at once, and cannot
   * compensate. Resolves with false if nothing has changed.
   */
  cancel(options?: { readonly force?: boolean | undefined }): Promise<boolean>;
  /**
   * Starts a new run with the input of this failed one, which needs the task option `keepInput`. The new run
   * repeats all steps. With `overlap: 'replace'`, a rerun cancels an open run.
   *
   * A step that has run out of retries, has timed out, was cancelled or was still running has an unknown
   * outcome. It keeps its idempotency key, unless later work may have undone it: a step, a `call()`, or an
   * `update` that has sent a message, started a run or set an alarm. All other steps get new keys. An earlier
   * step of the same name that has succeeded also forces a new key, so name the steps of a loop after their
   * items. If a step was refused with a `ReplyError`, the rerun needs `force` for it only if an earlier
   * attempt with its key has failed or was interrupted, because that attempt may have had its effect.
   *
   * Each failed run can be rerun once. If the new run fails too, you can rerun the new run. Resolves with
   * false if this run was rerun before, or if the option `overlap` skips the new run.
   *
   * @throws ReplyError with the code `RerunNeedsForce` if the run was cancelled, or if a step, call or update
   *   that has succeeded or may have would get a new key. Without `overlap: 'queue'`, the task's later runs
   *   count too, and the failed ones directly before. `data.steps` names up to 100 such steps. `force`
   *   overrides this, unless the task's runs have changed since this row was listed, or last threw this error
   * @throws ReplyError with the code `RerunImpossible` if the run has not failed, or its input was not kept
   */
  rerun(options?: { readonly force?: boolean | undefined }): Promise<boolean>;
}

/** @param connect - asks anew who hosts what, because a row may be used long after its page was read */
export async function listTasks(
  connect: () => Promise<ClusterTasks>,
  entity: string,
  query: TaskQuery,
): Promise<ListedTask[]> {
  const {
    status = UNFINISHED,
    after,
    limit = DEFAULT_LIMIT,
  } = checkOptions('', query, ['status', 'after', 'limit']);
  const statuses = [status].flat().map((one) => checkOneOf('status', one, STATUSES));
  checkInteger('limit', limit, 1, Number.MAX_SAFE_INTEGER);
  if (after !== undefined) checkText('after', after, 'the cursor of a row');
  // The list has cursors for keys. A row that is not the last one of its key adds the name of its task.
  const [afterKey, afterTask] = after?.split(/#(.*)/s) ?? [];
  const cluster = await connect();
  const { keys, failed } = await cluster.listKeys({ entity, statuses, after: afterKey, limit });
  if (failed.length > 0) throw new Error(`cannot list the tasks of ${entity}: ${failed[0]!.error}`);
  const ofAfterKey = afterTask === undefined ? [] : await cluster.rowsAt(afterKey!, statuses);
  const rest = { cursor: afterKey!, rows: ofAfterKey.filter(({ task }) => task > afterTask!) };
  const rows = [rest, ...keys].flatMap(({ cursor, rows }) =>
    rows
      .toSorted((one, other) => (one.task < other.task ? -1 : 1))
      .map((row, at) => rowOf(connect, row, at === rows.length - 1 ? cursor : `${cursor}#${row.task}`)),
  );
  return rows.slice(0, limit);
}

const isForced = (options: { readonly force?: boolean | undefined } = {}): boolean =>
  checkBoolean('force', checkOptions('', options, ['force']).force ?? false);

function retryCommand(options: Parameters<ListedTask['retry']>[0] = {}): TaskCommand {
  const { force = false, committed = false } = checkOptions('', options, ['force', 'committed']);
  if (!checkBoolean('committed', committed)) return checkBoolean('force', force) ? 'repeat' : 'retry';
  if (force)
    throw new OptionsError('force', 'force repeats a call, and committed goes on after it. Pass only one');
  return 'confirm';
}

function rowOf(connect: () => Promise<ClusterTasks>, row: Work, cursor: string): ListedTask {
  const title = `the task "${row.task}" of ${addressText(row)}`;
  const send = async (command: TaskCommand): Promise<boolean> => {
    const result = await (await connect()).command(row, command, row.run);
    if (!result.needsForce) return result.isApplied;
    const text = needsForceText(result, 'retry({ committed: true })', '{ force: true }');
    throw new ReplyError(`${title} ${text}`, { code: 'RetryNeedsForce' });
  };
  // A row that was listed before its run had failed has shown nothing that `force` could cover.
  let seen = row.status === 'failed' ? row.run : '';
  return {
    // Users get each field of a `Work`. Only their key is unescaped: the commands need that of `row`.
    ...row,
    key: unescaped(row.key),
    status: row.status as ListedStatus,
    cursor,
    retry: async (options) => await send(retryCommand(options)),
    cancel: async (options) => await send(isForced(options) ? 'end' : 'cancel'),
    rerun: async (options) => {
      const force = isForced(options) ? { isForced: true, seen } : { isForced: false };
      const result = await (await connect()).rerun(row, { run: row.run, ...force });
      const { outcome, succeeded } = result;
      if (outcome === 'started' || outcome === 'rerun before' || outcome === 'busy')
        return outcome === 'started';
      const text = `${title} ${rerunText(result)}`;
      if (succeeded === undefined && result.seen === undefined)
        throw new ReplyError(text, { code: 'RerunImpossible' });
      seen = result.seen;
      const data = { steps: succeeded?.steps ?? [] };
      throw new ReplyError(`${text}. To rerun it anyway, pass { force: true }`, {
        code: 'RerunNeedsForce',
        data,
      });
    },
  };
}
