import type { Clock } from '../platform/clock.ts';
import { atMost } from '../platform/wait.ts';
import type { Process } from './process.ts';
import { KILLED, SHUTDOWN } from './reasons.ts';
import type { ProcessSystem } from './system.ts';

/**
 * The time limits for the steps of `stop()`, in milliseconds from its start. A step that ends early leaves
 * its time to the later steps. Before these steps, the node saves the states of its processes, which may use
 * all of the time. Docker kills a program ten seconds after it has asked it to stop, so we need much less.
 */
export const STOP_MS = {
  /** Until this time, we stop one process after the other. After this time, we stop all others at once. */
  inOrder: 2_000,
  /** At this time, we kill the processes that still run. */
  processes: 4_000,
  /** From this time on, we no longer wait for discovery strategies. */
  discovery: 4_500,
  /** At this time, we close the connections that are still open. Unsent messages are lost. */
  connections: 5_000,
} as const;

const MAX_NAMED = 5;

/**
 * Measures how long a node that stops has waited for its parts. The time that supervisors take for their
 * children does not count.
 */
export class StopTime {
  readonly #clock: Clock;
  #spentMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock.unfrozen ?? clock;
  }

  until(limitMs: number): number {
    return Math.max(0, limitMs - this.#spentMs);
  }

  /** Resolves when `ended` settles, or at `limitMs`, a time in `STOP_MS`. Only one wait may run at a time. */
  async wait(ended: Promise<unknown>, limitMs: number): Promise<void> {
    const leftMs = this.until(limitMs);
    if (leftMs === 0) return;
    const beganMs = this.#clock.nowMs();
    await atMost(this.#clock, leftMs, ended);
    this.#spentMs += this.#clock.nowMs() - beganMs;
  }
}

/**
 * Ends the processes without a supervisor, one after the other. The process that was started last ends first.
 * We wait for a supervisor as long as it takes, because its children have their own `shutdown` times. All
 * other processes share the times in `STOP_MS`.
 */
export async function stopRoots(system: ProcessSystem): Promise<void> {
  const roots = system.roots().reverse();
  for (const process of roots) {
    if (!process.alive) continue;
    // An actor that has set `trapExit` ends only when its parent sends the exit signal.
    process.extra.parent = system.outside.pid;
    system.signals.receiveExit(process, system.outside.pid, SHUTDOWN, 'exit2');
    if (!process.alive) continue;
    const ended = system.ended(process.pid);
    await (process.extra.supervises ? ended : system.stopTime.wait(ended, STOP_MS.inOrder));
  }
  await waitAndKill(system, roots);
}

/** Ends the unsupervised processes, and then all that still run, such as a killed supervisor's children. */
export async function stopAll(system: ProcessSystem): Promise<void> {
  await stopRoots(system);
  await waitAndKill(system, system.all().reverse());
}

async function waitAndKill(system: ProcessSystem, processes: readonly Process[]): Promise<void> {
  const killed: string[] = [];
  for (const process of processes) {
    if (process.alive) await system.stopTime.wait(system.ended(process.pid), STOP_MS.processes);
    if (!process.alive) continue;
    killed.push(process.describe());
    system.end(process, KILLED, undefined);
  }
  if (killed.length === 0) return;
  const more = killed.length > MAX_NAMED ? ` and ${killed.length - MAX_NAMED} more` : '';
  system.logger.report(
    'SHUTDOWN_TIMEOUT',
    `killed processes that did not end within ${STOP_MS.processes} ms: ${killed.slice(0, MAX_NAMED).join(', ')}${more}. ` +
      'If one needs more time, start it under a supervisor and set its shutdown time',
  );
}
