/**
 * Brings an operator's command to a key of this host, and starts the key's process for that. Each function
 * resolves when the change is durable. `task-view.ts` is the only caller. It has just checked that this host
 * owns the key, so do not await before the start.
 */
import { describeReason } from '../../../core/process/index.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import type { KeyState } from '../key/key-state.ts';
import { Due } from '../key/own-messages.ts';
import { isRetry, type TaskCommand, type TaskCommanded } from '../key/task-commands.ts';
import type { EntityOfHost } from './host.ts';

const NOT_HERE = 'is not on this node now. Try again';

export async function commandTask(
  hosted: EntityOfHost,
  key: string,
  task: string,
  how: TaskCommand,
  run?: string,
) {
  const result = await commandKey(hosted, key, (state) => state.commandTask!(task, how, run));
  return result ?? { isApplied: false, status: 'idle' as const };
}

/** Resolves with undefined if the key is not stored. */
export async function commandKey<T>(
  hosted: EntityOfHost,
  key: string,
  send: (state: KeyState) => Promise<T | undefined>,
): Promise<T | undefined> {
  const starts = hosted.hasState && hosted.owns(key) && hosted.receiver(key) === undefined;
  if (starts) hosted.start(key, ONLY_IF_STORED);
  const state = hosted.keyProcessOf(key)?.state;
  if (state?.commandTask === undefined) {
    const why = hosted.hasState ? NOT_HERE : 'has no option state, so it has no tasks';
    throw new Error(`${fullKey(hosted.name, key)} ${why}`);
  }
  // A new process misses its first message only if nothing is stored. An older process was already leaving.
  return (await send(state)) ?? (starts ? undefined : await commandKey(hosted, key, send));
}

/** For a stuck alarm. `cancel` and `end` skip this time of the alarm, and a schedule goes on. */
export function commandAlarm(hosted: EntityOfHost, key: string, name: string, command: TaskCommand) {
  if (hosted.receiver(key) === undefined) hosted.start(key, ONLY_IF_STORED);
  const address = fullKey(hosted.name, key);
  const keyProcess = hosted.keyProcessOf(key);
  if (keyProcess === undefined) return Promise.reject(new Error(`${address} ${NOT_HERE}`));
  const { process, state, system } = keyProcess;
  return new Promise<TaskCommanded>((resolve, reject) => {
    const stopListening = system.whenEnded(process, (reason) =>
      reject(new Error(`the process of ${address} has ended (${describeReason(reason)}). Try again`)),
    );
    const rings = isRetry(command);
    const skipped = () => (state.alarms.has(name) ? 'waiting' : 'failed');
    const answer = (isApplied: boolean): void =>
      resolve({ isApplied, status: isApplied && !rings ? skipped() : 'running', isAlarm: true });
    process.post(
      new Due(() => state.alarms.release(name, rings).then(answer, reject).finally(stopListening)),
    );
  });
}
