/**
 * Logs the handlers that nobody waits for any more, and that still block their keys. The host looks at its
 * busy keys once a second, so a call needs no timer for this.
 */
import { BUSY, ENDING, workOf } from '../../../../core/process/index.ts';
import { Due } from '../../key/own-messages.ts';
import { PATIENCE_MS, type WaitingKey } from '../../key/own-waits.ts';

interface WatchedKey extends WaitingKey {
  readonly resumedMs: number | undefined;
  readonly isLeaving: boolean;
}

/** A handler is logged when it has been overdue for so long. */
const LOG_AFTER_MS = 5_000;

const isBusy = ({ process: { state } }: WatchedKey): boolean => state === BUSY || state === ENDING;

/** Returns when the running handler is overdue, or Infinity if none runs. */
function overdueMs(key: WatchedKey): number {
  const { process, hasBegun, resumedMs = 0, call } = key;
  if (!isBusy(key) || !hasBegun) return Number.POSITIVE_INFINITY;
  const sinceMs = Math.max(process.busySinceMs, resumedMs);
  // A call may have spent its time in the mailbox, which is not the fault of its handler.
  return Math.max(sinceMs, call?.deadline?.deadlineMs ?? sinceMs + PATIENCE_MS);
}

/** `KeyProcess` adds itself for each handler that returns a promise. A tick drops it when idle or logged. */
export class LongHandlers extends Set<WatchedKey> {
  tick(nowMs: number): void {
    for (const key of this) {
      const isLate = nowMs - overdueMs(key) >= LOG_AFTER_MS;
      if (isLate) log(key);
      if (isLate || !isBusy(key)) this.delete(key);
    }
  }

  /** For a simulation: the time until `tick` has work. */
  idleMs(nowMs: number): number {
    let untilMs = Number.POSITIVE_INFINITY;
    for (const key of this) untilMs = Math.min(untilMs, Math.max(0, overdueMs(key) - nowMs));
    return untilMs;
  }
}

function log(key: WatchedKey): void {
  const { process, fullKey, state } = key;
  const { doing = 'its setup', waitsFor, paused, waiting } = workOf(process);
  const isStop = key.isLeaving || process.state === ENDING;
  const name = isStop ? 'onStop' : process.mailbox?.handling instanceof Due ? 'an alarm' : doing;
  // The storage and the lease have log lines of their own.
  if (paused !== undefined || state.handler === undefined) return;
  const seconds = Math.round((key.clock.nowMs() - process.busySinceMs) / 1_000);
  const line = `${fullKey} has been running ${name} for ${seconds} s, which blocks its other calls (${waiting} in the mailbox), its alarms and its tasks. It waits for ${waitsFor ?? 'a promise of its own code'}. Give that wait a timeout, or move it into a task or behind self.deferReply()`;
  key.report('HANDLER_BLOCKS_KEY', line, { per: name });
}
