/**
 * How the process of a key follows an order to leave: it gives the replies that it owes, ends its streams,
 * saves its state and runs `onStop`. Then the host gets the state and the unhandled messages. Only the order
 * `idle` can be taken back. `key-process.ts` calls these functions between two handlers.
 */
import { atMost, delay } from '../../../../core/platform/wait.ts';
import { describeThrown, PendingCall, type Process, SHUTDOWN, Tick } from '../../../../core/process/index.ts';
import { Tuple, tuple } from '../../../../core/term/tuple.ts';
import { LEAVES, type Leave } from '../../key/key-machine.ts';
import { Due, isNoteToSelf } from '../../key/own-messages.ts';
import { PATIENCE_MS } from '../../key/own-waits.ts';
import type { HostedKey } from './key-host.ts';

/** How long a process that leaves waits for the `finally` of its generators. */
const FINALLY_MS = 1_000;
/**
 * How long a key that has moved waits for a deferred reply while no task works. The reply may need a call
 * that already waits at the new owner.
 */
const REPLY_MS = 2_000;
/** The same after the limit of a drain, also while a task works. */
const LAST_REPLY_MS = 1_000;
const REPLY_CHECK_MS = 10;

/** Whether the host has ordered an end. Then `../routing/resends.ts` repeats calls with idempotency keys. */
export const isLeaveReason = (reason: unknown): boolean =>
  reason instanceof Tuple && reason.at(0) === SHUTDOWN && LEAVES.includes(reason.at(1) as Leave);

/** Takes the calls out of the mailbox whose idempotency keys still allow a repetition. */
export function takeRepeatable({ process: { mailbox }, clock }: HostedKey): unknown[] {
  const nowMs = clock.nowMs();
  const calls: unknown[] = [];
  for (let left = mailbox?.length ?? 0; left > 0; left -= 1) {
    const message = mailbox!.shift();
    if (message instanceof PendingCall && message.once !== undefined && nowMs < message.once.untilMs)
      calls.push(message);
    else mailbox!.push(message);
  }
  return calls;
}

function takeDue(process: Process): unknown {
  const { mailbox } = process;
  for (let at = 0; at < (mailbox?.length ?? 0); at += 1)
    if (mailbox!.at(at) instanceof Due) return process.takeAt(at);
  return undefined;
}

/** Whether work has come since the order `idle`. */
function isNeeded({ process: { mailbox, extras }, cause }: HostedKey): boolean {
  return Boolean(mailbox?.length || extras?.streams?.size || (cause === 'evicted' && extras?.timers?.size));
}

/**
 * A move waits only for the replies that were owed at its first order (`../moves/holds.ts`). For later
 * replies, the tasks and alarms go on here, while new calls wait for the next process.
 */
export async function leaveAfterReplies(key: HostedKey): Promise<void> {
  const { process, state, clock } = key;
  const startMs = clock.nowMs();
  key.ending = 'replying';
  for (let workedMs = startMs; process.alive && waitsForReply(key) && !state.isRemoved;) {
    const nowMs = clock.nowMs();
    const { isOutOfTime } = key.host;
    if (state.isWorking && !isOutOfTime) workedMs = nowMs;
    const limitMs = isOutOfTime ? LAST_REPLY_MS : REPLY_MS;
    if (nowMs - workedMs >= limitMs || nowMs - startMs >= PATIENCE_MS || !key.beginsHandler()) break;
    await state.takeTurns?.();
    const due = process.alive ? takeDue(process) : undefined;
    if (due !== undefined) await state.handle(due);
    await delay(clock, due ? 0 : REPLY_CHECK_MS);
    await state.settle?.();
  }
  if (process.alive) await leaveNow(key, key.order!);
}

export const waitsForReply = (key: HostedKey): boolean =>
  key.order === 'moved' && key.machine.newOwner !== undefined && key.owesReply;

export async function leaveNow(key: HostedKey, why: Leave): Promise<void> {
  const { process } = key;
  key.ending = 'leaving';
  // A move empties the output gate first.
  if (key.state.flush !== undefined) await key.state.flush();
  const streams = [...(process.extras?.streams ?? [])].filter(({ resumes }) => !resumes);
  if (streams.length > 0 && why !== 'idle') {
    const stopped = Promise.all(streams.map((stream) => stream.stop(tuple(SHUTDOWN, why))));
    await atMost(key.clock, FINALLY_MS, stopped);
  }
  if (why !== 'idle') key.state.deaths.leaves(why);
  const left = await key.state.finalState(why);
  if (why === 'idle' && (left === undefined || isNeeded(key))) {
    key.ending = key.cause = undefined;
    key.state.weigh?.();
    key.step({ type: 'stays' });
    return;
  }
  if ((why === 'shutdown' || why === 'partition') && key.machine.newOwner === undefined)
    warnOfLostAlarms(key);
  const envelope = await key.state.stop(
    left?.envelope,
    async () => {
      try {
        await key.state.actor?.terminate(why);
      } catch (error) {
        const line = `${process.describe()} failed while it stopped: ${describeThrown(error)}`;
        key.report('KEY_STOP_FAILED', line, { thrown: error });
      }
    },
    why,
  );
  if (!process.alive) return;
  key.state.stopTimers();
  // Nothing may wait from here on, or a new message would stay in the mailbox of the ending process.
  key.host.left(key, key.order ?? why, envelope, takeMessages(key));
}

/** Called if no next process gets the state, and before `onStop`, in which a statechart ends its delays. */
export function warnOfLostAlarms(key: HostedKey): void {
  if (key.host.storage !== undefined || !key.state.hasAlarms) return;
  const line = `the process of ${key.fullKey} has ended, and its alarms are lost. To keep them, give the entity a storage backend`;
  key.report('ALARMS_LOST', line);
}

export function takeMessages({ process, system }: HostedKey): unknown[] {
  const messages: unknown[] = [];
  while (process.mailbox?.length) messages.push(system.answers.toCall(process, process.takeAt(0)));
  return messages.filter((message) => !isNoteToSelf(message) && !(message instanceof Tick));
}
