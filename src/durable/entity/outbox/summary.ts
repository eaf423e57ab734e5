/**
 * The summary of an outbox, which each write of its key stores. The summary has the stored form of tasks,
 * marked with `isOutbox`. So each storage wakes the key for its outbox, and the tools list failed sends
 * beside tasks.
 *
 * Each receiver whose message has failed is one entry, `outbox:account/ada`, also during a retry. The entry
 * `outbox:*` stands for the messages that are under way, and for failing receivers beyond `MAX_SHOWN`.
 */
import { valueText } from '../../../core/term/value-text.ts';
import { OTHER_SENDS, type StoredSend, taskOfSends } from '../../storage/formats/stored-sends.ts';
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import { isRetry, type TaskCommand } from '../key/task-commands.ts';
import { isSend, type Lanes } from './lanes.ts';

/** The summary has entries for at most this many failed messages. */
const MAX_SHOWN = 20;
const ARGS_CHARACTERS = 300;

/** The fields that all entries share. An outbox has no run, so `run` and `args` are placeholders. */
const ENTRY = { isOutbox: true, run: '', args: [] } as const;

export interface OutboxView {
  readonly messages: ReadonlyMap<number, StoredSend>;
  readonly lanes: Lanes;
  /** The numbers of the messages that are stuck, and of those that wait for a retry. */
  readonly stuck: ReadonlySet<number>;
  readonly backingOff: ReadonlySet<number>;
  /** The numbers of the messages whose retry is due or under way. Undefined if there are none. */
  readonly retried: Iterable<number> | undefined;
  /** Whether an attempt runs, or may begin now. */
  readonly isWorking: boolean;
  /** When the next retry is due, and when the outbox needs a process. */
  readonly retryMs: number | undefined;
  readonly wakeMs: number | undefined;
}

/** Yields the stuck messages first, so that they are the first to get entries. */
function* failedIn({ stuck, backingOff }: OutboxView, more: Iterable<number> = []): Generator<number> {
  yield* stuck;
  yield* backingOff;
  yield* more;
}

export function summaryOf(outbox: OutboxView): StoredTask[] {
  if (outbox.stuck.size + outbox.backingOff.size === 0 && outbox.retried === undefined)
    return outbox.isWorking ? [entryOfOthers(outbox)] : [];
  const byReceiver = new Map<string, StoredTask>();
  let shown = 0;
  for (const number of failedIn(outbox, outbox.retried)) {
    if (shown++ === MAX_SHOWN) break;
    const message = outbox.messages.get(number)!;
    if (!byReceiver.has(message.to)) byReceiver.set(message.to, entryOfReceiver(outbox, message));
  }
  const hasOthers = outbox.isWorking || outbox.stuck.size + outbox.backingOff.size > MAX_SHOWN;
  return hasOthers ? [...byReceiver.values(), entryOfOthers(outbox)] : [...byReceiver.values()];
}

function entryOfReceiver({ lanes, retryMs }: OutboxView, message: StoredSend): StoredTask {
  // The first send to a receiver is not queued. A failed system message may have no send beside it.
  const queued = Math.max(0, lanes.countSends(message.to) - 1);
  const wakeMs = message.dueMs === undefined ? undefined : retryMs;
  return entryOfFailed(taskOfSends(message.to), message, queued, wakeMs);
}

/**
 * Shows a failed message as a task with one failed step, behind which the later sends are queued. The tools
 * show sends from SQL with this too, and pass `run` back as the `id` of a command.
 * @param wakeMs - when the next retry is due. Undefined if it is under way
 */
export function entryOfFailed(
  name: string,
  message: StoredSend,
  queued: number,
  wakeMs = message.dueMs,
): StoredTask {
  const { id, method, args, sentMs, failures = 0, error = '', dueMs, stuck } = message;
  const step = { index: 0, kind: 'step', name: method, count: 1, beganMs: sentMs, given: 0 } as const;
  return {
    ...ENTRY,
    name,
    run: id ?? '',
    startedMs: sentMs,
    ...(isSend(message) && { argsText: valueText(args, ARGS_CHARACTERS) }),
    queued,
    steps: [{ ...step, failures, error, ...(dueMs !== undefined && { dueMs }) }],
    status: 'running',
    ...(stuck === undefined
      ? wakeMs !== undefined && { status: 'waiting', wakeMs }
      : { status: 'stuck', stoppedMs: stuck.atMs, error, step: method }),
  };
}

/** Returns the entry `outbox:*`. Call this only if the outbox has a message. */
function entryOfOthers({ messages, stuck, isWorking, wakeMs }: OutboxView): StoredTask {
  // Stuck messages are shown first, and each receiver has at most one.
  const unshown = stuck.size - MAX_SHOWN;
  const error = `the sends to ${unshown} more ${unshown === 1 ? 'receiver' : 'receivers'} are stuck`;
  return {
    ...ENTRY,
    name: OTHER_SENDS,
    startedMs: messages.values().next().value!.sentMs,
    queued: messages.size,
    steps: [],
    status: unshown > 0 ? 'stuck' : isWorking ? 'running' : 'waiting',
    ...(wakeMs !== undefined && { wakeMs }),
    ...(unshown > 0 && { error }),
  };
}

/**
 * Returns the numbers of the messages that an operator's command on an entry of the summary means.
 *
 * `retry` means all failed messages of the entry. `cancel` drops only the first send. Only `end`, which is
 * `cancel --force`, may drop a system message, because a task would wait for that message for ever.
 * `outbox:*` can only be retried. That includes the stuck sends only if some of them have no entry.
 *
 * @param id - the only send that may be meant. System messages have the id '', and undefined means any
 */
export function meantBy(outbox: OutboxView, entry: string, command: TaskCommand, id?: string): number[] {
  if (entry === OTHER_SENDS) {
    if (command !== 'retry') return [];
    return outbox.stuck.size > MAX_SHOWN ? [...failedIn(outbox)] : [...outbox.backingOff];
  }
  const numbers = [...failedIn(outbox)].filter((number) => {
    const message = outbox.messages.get(number)!;
    const isNamed = taskOfSends(message.to) === entry && (id === undefined || id === (message.id ?? ''));
    return isNamed && (command === 'end' || isRetry(command) || isSend(message));
  });
  return command === 'retry' ? numbers : numbers.slice(0, 1);
}
