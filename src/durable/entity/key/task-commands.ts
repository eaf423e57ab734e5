/** What an operator can ask of a key, and its answers. `../stateful/commands.ts` runs these commands. */
import type { RunStatus, Succeeded } from '../../storage/formats/stored-tasks.ts';

/**
 * What `beamish tasks` does. `repeat` is `retry --force`, and `confirm` is `retry --committed`. `end` is
 * `cancel --force`, which fails a run without its body. Add a new command to `COMMANDS` in
 * `../../remote-functions.ts` too. Commands and their answers pass between nodes of different releases.
 */
export type TaskCommand = 'retry' | 'repeat' | 'confirm' | 'cancel' | 'end';

export const isRetry = (command: TaskCommand): boolean => command === 'retry' || command === 'repeat';

export interface TaskCommanded {
  readonly isApplied: boolean;
  readonly status: RunStatus | 'idle';
  /** Set for a stuck alarm. After a skip, it is `waiting` if it has a next time, and otherwise `failed`. */
  readonly isAlarm?: true;
  /** Set for sends. The status is that of the next ones, and `idle` if none of them has failed. */
  readonly isOutbox?: true;
  /** Set if the command has a `run`, and what it names is gone, or no longer the current one. */
  readonly isLate?: true;
  /** Set if the run has ended, and `status` is that of a later one. */
  readonly isNextRun?: true;
  /** Set if a plain retry has done nothing, because the receiver may have committed the call or send. */
  readonly needsForce?: true;
  /** Set with `needsForce` if the reason is instead a step's result that was not stored. */
  readonly usesUnstored?: true;
}

/** Asks for a new run with the input of a failed one. */
export interface Rerun {
  /** The id of the failed run. Undefined means the task's last run. */
  readonly run: string | undefined;
  /** Whether the new run may repeat steps that had succeeded, or the work of a cancelled run. */
  readonly isForced: boolean;
  /** The `seen` of what the operator was shown. If it is out of date, nothing is forced or replaced. */
  readonly seen?: string | undefined;
  /** Set to learn what the rerun would do. Its outcome is then `possible` instead of `started`. */
  readonly isDryRun?: true;
}

export interface RerunOutcome {
  /** `busy`: the task has an open run, and its option `overlap` skips a start, or its queue is full. */
  readonly outcome:
    | 'started'
    | 'possible'
    | 'no task'
    | 'not failed'
    | 'no input'
    | 'rerun before'
    | 'busy'
    | 'needs force'
    | 'cancelled'
    | 'changed';
  /** What the rerun would repeat. Always set with `needs force`. */
  readonly succeeded?: Succeeded;
  /** With `possible`: what the task's other runs have done. Only an operator knows if it was other work. */
  readonly others?: Succeeded;
  /** Set if the rerun would cancel an open run, because the task has `overlap: 'replace'`. */
  readonly replaces?: true;
  /** Set if a forced rerun with this value would start. It names the task's runs, and `succeeded`. */
  readonly seen?: string;
  /** The id of the run that has started. */
  readonly run?: string;
}
