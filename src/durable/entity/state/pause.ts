/** After a failure of the storage, delays the calls that go to the next process, to prevent a tight loop. */
import { backoffMs, delay } from '../../../core/platform/wait.ts';
import { PendingCall } from '../../../core/process/index.ts';
import type { Life } from '../key/life.ts';

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;

/** The old process awaits this before it ends. The count is on each call, which outlives that process. */
export async function pauseBeforeRepeats(life: Life): Promise<void> {
  const { mailbox, extras } = life.process;
  const waiting = Array.from({ length: mailbox?.length ?? 0 }, (_, at) => mailbox!.at(at));
  let attempts = 0;
  for (const call of [...(extras?.unanswered ?? []), ...waiting])
    if (call instanceof PendingCall && call.once !== undefined)
      attempts = Math.max(attempts, ++call.once.failures);
  if (attempts === 0 || life.system.stopping || life.order === 'shutdown') return;
  await delay(life.clock, backoffMs(attempts, FIRST_PAUSE_MS, LONGEST_PAUSE_MS));
}
