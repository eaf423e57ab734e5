/** What the parts of a run need from above: from their key, from all its tasks, and from their own task. */
import type { ProcessSystem, TaskEvent } from '../../../core/process/index.ts';
import { labelOf } from '../../storage/formats/stored-tasks.ts';
import type { LostWrites } from '../key/alarm-starts.ts';
import type { DeathCounts } from '../key/deaths/counts.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import type { Work } from '../key/deaths/work.ts';
import type { KeyWithSteps, TaskSlots } from '../key/steps.ts';
import type { Permit } from '../limiters/index.ts';
import type { SendingParts } from '../outbox/index.ts';
import type { Callers } from './callers/callers.ts';
import type { TaskCode } from './definition.ts';
import type { FailedWrites } from './recovery/failed-writes.ts';
import type { RowReads } from './rows/row-reads.ts';
import type { Problem, Result } from './run/results.ts';
import type { Run } from './run/run.ts';

/** One key with `state`. `../stateful/durable-key.ts` implements this. */
export interface TaskParts extends SendingParts {
  /** Made at the first read. */
  readonly callers: Callers;
  /** Unlike `callers`, a read of this field makes nothing. */
  readonly usedCallers: Callers | undefined;
}

/** What all tasks of one key share. `tasks.ts` implements this. */
export interface TaskOwner extends KeyWithSteps {
  readonly parts: TaskParts;
  readonly system: ProcessSystem;
  readonly entity: string;
  /** The crash counts of the key's steps, and the node's watch for crash loops. See `../key/deaths/`. */
  readonly deaths: DeathCounts;
  readonly deathWatch: DeathWatch;
  readonly failedWrites: FailedWrites;
  /** The permits that steps have dropped, until the limiter has answered their release. */
  readonly droppedPermits: Set<Permit>;
  /** Asks for a turn, which never begins at once. Any code may call this, also during a commit. */
  readonly wake: () => void;
  /** Lets the open runs that a cancelled run of this task has caused start the task again. */
  allowStartsOf(task: string): void;
  /** Whether the host lets steps begin now. If not, it calls `wake` later. */
  mayBeginSteps(): boolean;
  /** Calls `begin` when the last commit point is durable, unless the process leaves before. */
  whenDurable(begin: () => void): void;
}

/**
 * The task of a run. `task.ts` implements this. Nothing can undo `endStep`, `wrap`, `close` and `markStuck`,
 * so call them only during a commit, or in a handler that cannot throw. `markStuck` needs an active run, and
 * closes its body and drops its attempts at once, so the caller must stop using those.
 */
export interface RunningTask {
  readonly name: string;
  readonly owner: TaskOwner;
  readonly run: Run | undefined;
  readonly code: TaskCode | undefined;
  /** Undefined unless the code has the option `perNode`. */
  readonly slots: TaskSlots | undefined;
  /**
   * The failed writes that have ended earlier processes of this key. `steps` is how many steps the run had
   * when this process loaded it. Only those can have caused the failures.
   */
  readonly lostWrites: (LostWrites & { readonly steps: number }) | undefined;
  endStep(index: number, result: Result, reads?: RowReads): void;
  wrap(index: number, scope: number): void;
  close(reason: () => Error): void;
  /** Stops the run until an operator or new code resumes it. `crashingWork` names a step in a crash loop. */
  markStuck(problem: Problem, crashingWork?: Work): void;
  /** Tells a simulation what has happened. */
  tell(type: TaskEvent['type'], step?: string, error?: string): void;
  /** Shows a simulation the record of a step or scope. */
  tellRecord(index: number): void;
  count(counter: `entity.${string}`): void;
}

/** Names a step for the crash counts, which are stored by its `task` and `index`. */
export const workOf = ({ head, steps }: Run, index: number): Work => ({
  task: head.name,
  index,
  step: labelOf(steps[index]!),
});
