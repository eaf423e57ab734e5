/**
 * `stop({ drain })` runs this code before it stops the node: the node refuses new calls, and its processes
 * finish their work. Calls between processes of this node go on, because running handlers may need them.
 * Processes with global names take calls for longer: see `named-in-drain.ts`.
 *
 * A plain `stop()` waits only for handlers, and moves no key or name.
 */
import type { TimerHandle } from '../platform/clock.ts';
import type { Pid } from '../term/identifiers.ts';
import { describeReceiver } from './late-calls.ts';
import type { PendingCall } from './pending-calls.ts';
import { Process, READY } from './process.ts';
import type { ProcessSystem } from './system.ts';

export const CHECK_MS = 10;
const MAX_NAMED = 5;
const HANDLERS_MS = 3_000;

/**
 * Whether a process belongs to the user's program, judged by its top process. The top processes of the
 * program are not marked as `supervised`. Those of the node itself are, although they have no parent.
 */
export function isOfProgram(process: Process): boolean {
  let current: Process | undefined = process;
  while (current?.supervised) {
    const parent: Pid | undefined = current.extras?.parent;
    if (parent === undefined) return false;
    current = process.system.lookup(parent);
  }
  return true;
}

/**
 * Also waits for the pending calls of code outside of all processes.
 * @param startedMs - when the drain has begun
 */
export async function finishWork(system: ProcessSystem, limitMs: number, startedMs: number): Promise<void> {
  const { clock, logger } = system;
  let named = system.namedInDrain;
  const deadlineMs = startedMs + limitMs;
  const hasWork = (process: Process): boolean =>
    named?.isWork(process) ?? (isBusy(process) || process.behaviour?.delaysDrain === true);
  for (;;) {
    const busy = system.all().filter((process) => hasWork(process) && isOfProgram(process));
    const awaitsStarts = system.router?.awaitsStarts === true;
    const pending = outsideCall(system);
    if (busy.length === 0 && pending === undefined && !awaitsStarts) {
      if (named === undefined) return;
      // Only the calls that named processes have taken are left.
      named.close();
      named = undefined;
      continue;
    }
    const leftMs = deadlineMs - clock.nowMs();
    if (leftMs <= 0) {
      named?.close();
      const names = busy.slice(0, MAX_NAMED).map((process) => process.describe());
      const more = busy.length > MAX_NAMED ? ` and ${busy.length - MAX_NAMED} more` : '';
      const call = awaitsStarts ? undefined : pending;
      const others = call
        ? `a call to ${describeReceiver(call)}${call.nextOfCaller ? ' and others' : ''}`
        : 'keys that wait for their start';
      const who = busy.length === 0 ? others : `${names.join(', ')}${more}`;
      logger.report(
        'DRAIN_TIMEOUT',
        `stopping before all work is done: ${who} took longer than ${Math.round(limitMs)} ms. Give stop() a longer drain time`,
      );
      return;
    }
    await new Promise<void>((resolve) => clock.setTimeout(resolve, Math.min(CHECK_MS, leftMs)));
  }
}

/**
 * Returns a promise if handlers run or are queued. It resolves when they have ended, or the time is up.
 * @param stoppers - the processes whose handlers await the stop
 * @param hasOthers - whether there are handlers outside of the node's processes
 */
export function finishHandlers(
  system: ProcessSystem,
  stoppers: Set<Process>,
  hasOthers: () => boolean,
): Promise<void> | undefined {
  const clock = system.clock.unfrozen ?? system.clock;
  const hasHandlers = (): boolean => {
    // Whoever has called such a handler waits for the stop too.
    for (const { current } of stoppers) if (current?.caller instanceof Process) stoppers.add(current.caller);
    for (const process of system.each())
      if (process.behaviour?.delaysStop && !stoppers.has(process) && isOfProgram(process)) return true;
    return system.router?.awaitsStarts === true || hasOthers();
  };
  if (!hasHandlers()) return undefined;
  return new Promise((resolve) => {
    let next: TimerHandle;
    const end = (): void => {
      clock.clearTimeout(limit);
      clock.clearTimeout(next);
      resolve();
    };
    const check = (): void => {
      if (hasHandlers()) next = clock.setTimeout(check, CHECK_MS);
      else end();
    };
    let limit: TimerHandle;
    // A handler that has just answered ends within this turn.
    clock.setImmediate(() => {
      limit = clock.setTimeout(() => {
        system.logger.info('process', `handlers still run after ${HANDLERS_MS} ms, and the node stops`);
        end();
      }, HANDLERS_MS);
      check();
    });
  });
}

/** Returns a pending call of code outside of all processes, except those that named processes still take. */
function outsideCall({ outside, namedInDrain }: ProcessSystem): PendingCall | undefined {
  let call = outside.pendingCalls;
  while (call?.target instanceof Process && namedInDrain?.takesCalls(call.target)) call = call.nextOfCaller;
  return call;
}

export function isBusy({ state, queued, idlesInReceive, extras }: Process): boolean {
  if (queued || (extras !== undefined && (extras.deferredReplies > 0 || extras.unanswered?.size)))
    return true;
  return state !== READY && !idlesInReceive;
}
