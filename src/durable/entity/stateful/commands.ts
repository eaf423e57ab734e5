/**
 * Runs a command of `beamish tasks`, the dashboard or `node.tasks()` as a handler of its key. The command
 * names a task, or an entry such as `outbox:account/ada`, under which the tools list the outbox's failed
 * messages to one receiver. A command is not a call, so no client can send one.
 */
import { Tuple } from '../../../core/term/tuple.ts';
import { Due } from '../key/own-messages.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from '../key/task-commands.ts';
import type { Outbox } from '../outbox/index.ts';
import { needsForce } from '../tasks/recovery/commands.ts';
import type { HeldReceipts } from './held-receipts.ts';
import type { OwnParts } from './own-methods.ts';

type Parts = OwnParts & { readonly usedHeld: HeldReceipts | undefined };
type Answer = Promise<TaskCommanded | undefined>;

/** @param id - the only run or send to change. System messages have the id ''. Undefined means any */
export async function commandTask(parts: Parts, name: string, command: TaskCommand, id?: string): Answer {
  if (command !== 'retry') return await applyCommand(parts, name, command, id);
  // Code may have been swapped, so only a replay shows whether a run still uses an unstored result. A run
  // takes its turns before the next command.
  const [before, answer, after] = await Promise.all([
    findUnstored(parts, name),
    applyCommand(parts, name, command, id),
    findUnstored(parts, name),
  ]);
  if (!answer?.isApplied || before === undefined || after !== before) return answer;
  return { isApplied: false, status: 'stuck', needsForce: true, usesUnstored: true };
}

/** Resolves with the label of the step at whose unstored result the task is stuck, if any. */
const findUnstored = (parts: Parts, name: string): Promise<string | undefined> =>
  runCommand(parts, () => {
    const head = parts.tasks?.named(name)?.run?.head;
    return () => head?.usesUnstored && head.step;
  }).catch(() => undefined);

function applyCommand(parts: Parts, name: string, command: TaskCommand, id?: string): Answer {
  const runOfTask = () => parts.tasks?.named(name)?.run?.head;
  const entryIn = (part: Outbox | HeldReceipts | undefined) =>
    part?.stored().find((one) => one.name === name);
  const current = () => entryIn(parts.usedOutbox) ?? entryIn(parts.usedHeld) ?? runOfTask();
  return runCommand(parts, () => {
    const runBefore = runOfTask()?.run;
    const isApplied =
      parts.tasks?.command(name, command, id) ||
      parts.usedOutbox?.command(name, command, id) ||
      parts.usedHeld?.command(name, command) ||
      false;
    const task = parts.tasks?.named(name);
    const isRefused =
      command === 'retry' &&
      !isApplied &&
      ((task && needsForce(task, id)) || parts.usedOutbox?.needsForce(name, id));
    // The run or send that the operator saw is gone, or is no longer the current one.
    const isLate = !isApplied && id !== undefined && id !== current()?.run;
    return () => {
      const status = current()?.status ?? 'idle';
      if (isRefused) return { isApplied, status, needsForce: true };
      // The command has ended the run, and `status` is that of a later one.
      const isNextRun = status !== 'idle' && runOfTask()?.run !== runBefore;
      return { isApplied, status, ...(isLate && { isLate }), ...(isNextRun && { isNextRun }) };
    };
  });
}

export function rerunTask(parts: OwnParts, name: string, rerun: Rerun): Promise<RerunOutcome | undefined> {
  return runCommand(parts, () => {
    const outcome = parts.useTasks().rerun(name, rerun);
    return () => outcome;
  });
}

/**
 * Resolves when the command's change is durable. Resolves with undefined if the process has left for lack of
 * work before it saw the command, so that the caller can try the next process.
 * Rejects if the process ends in any other way before that. The change may be stored then, or not.
 * @param change - the handler. It returns a function that gives the answer after the write
 */
function runCommand<T>(parts: OwnParts, change: () => () => T): Promise<T | undefined> {
  const { process, system } = parts.life;
  return new Promise((resolve, reject) => {
    let isSeen = false;
    const stopListening = system.whenEnded(process, (reason) => {
      const why = reason instanceof Tuple ? reason.at(1) : undefined;
      if (!isSeen && (why === 'removed' || why === 'idle')) resolve(undefined);
      else reject(parts.lostError());
    });
    const handle = (): void => {
      isSeen = true;
      const answer = change();
      // The gate calls `send` when this handler's changes are durable.
      const send = (): void => {
        stopListening();
        resolve(answer());
      };
      parts.gate.hold({ send });
    };
    process.post(new Due(() => parts.handlers.run(handle)));
  });
}
