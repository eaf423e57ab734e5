/** What `beamish tasks` and the dashboard do to a task. It is no call, so no client can send it. */
import { Tuple } from '../../term/tuple.ts';
import type { TaskCommand, TaskCommanded } from '../key/key-state.ts';
import { Due } from '../key/own-messages.ts';
import type { KeyParts } from '../tasks/owner.ts';
import type { Outbox } from '../outbox/outbox.ts';
import type { Tasks } from '../tasks/tasks.ts';

/**
 * Resolves with undefined if the process has left for lack of work, without having seen the command.
 * @param run - the id of the only run or send to change. Signals have the id '', and undefined means any
 */
export function commandTask(
  state: KeyParts & { readonly tasks: Tasks | undefined; readonly usedOutbox: Outbox | undefined },
  task: string,
  command: TaskCommand,
  run?: string,
): Promise<TaskCommanded | undefined> {
  const { process } = state.life;
  const current = () =>
    state.usedOutbox?.stored().find(({ name }) => name === task) ?? state.tasks?.headOf(task);
  return new Promise((resolve, reject) => {
    let isSeen = false;
    const stopListening = process.system.whenEnded(process, (reason) => {
      const why = reason instanceof Tuple ? reason.at(1) : undefined;
      if (!isSeen && (why === 'removed' || why === 'idle')) resolve(undefined);
      else reject(state.lostError());
    });
    const handle = (): void => {
      isSeen = true;
      const before = state.tasks?.headOf(task)?.run;
      const isApplied =
        state.tasks?.changes.command(task, command, run) ||
        state.usedOutbox?.command(task, command, run) ||
        false;
      const isLate = !isApplied && run !== undefined && run !== current()?.run;
      const send = (): void => {
        stopListening();
        const status = current()?.status ?? 'idle';
        const isNextRun = status !== 'idle' && state.tasks?.headOf(task)?.run !== before;
        resolve({ isApplied, status, ...(isLate && { isLate }), ...(isNextRun && { isNextRun }) });
      };
      state.gate.hold({ send });
    };
    process.post(new Due(() => state.handlers.run(handle)));
  });
}
