/**
 * When a caller gives up, its task or stream must end soon, or the worker is replaced. The other tasks run
 * again only if their tickets prove that they have not begun (`tickets.ts`).
 */
import { SHUTDOWN } from '../process/index.ts';
import type { PoolWorker } from './pool-worker.ts';
import type { Task } from './task.ts';
import type { WorkerSet } from './worker-set.ts';

/**
 * If a task is stopped, and its worker has others too, the task must end within this time. Otherwise the
 * worker is replaced.
 */
const ANSWER_MS = 100;

/**
 * The same for a stream and a deferred task. It is longer, because they run beside other work, which the pool
 * cannot tell from theirs.
 */
export const BACKGROUND_MS = 1_000;

/** The caller of a task that is in a worker has given up. */
export function stopTask(workers: WorkerSet, worker: PoolWorker, task: Task): void {
  const state = workers.states.get(worker);
  if (state === undefined) return;
  const { tasks, deferred } = state;
  const isWithdrawn = worker.tickets.withdraw(task.ticket);
  if (tasks.size + deferred.size <= 1) {
    replace(workers, worker, task);
    return;
  }
  worker.send({ kind: 'abort', id: task.id });
  const [first] = tasks;
  if (task === first) endSoon(workers, worker, task);
  else if (deferred.has(task)) endSoon(workers, worker, task, BACKGROUND_MS);
  else if (isWithdrawn) tasks.delete(task);
}

/** Replaces the worker, unless a stopped task or its stream ends soon. */
export function endSoon(workers: WorkerSet, worker: PoolWorker, task: Task, limitMs = ANSWER_MS): void {
  const state = workers.states.get(worker);
  if (state === undefined) return;
  const earlierMs = state.stopped.get(task);
  state.stopped.set(task, Math.min(limitMs, earlierMs ?? limitMs));
  if (earlierMs !== undefined) return;
  workers.unfree(worker);
  // In steps, so that no long timer keeps the program running.
  void awaitEnd(workers, worker, task, Math.min(limitMs, BACKGROUND_MS));
}

async function awaitEnd(workers: WorkerSet, worker: PoolWorker, task: Task, stepMs: number): Promise<void> {
  const { tasks, stopped } = workers.states.get(worker)!;
  const { clock } = workers.system;
  const others = () => [...tasks].filter(({ settled }) => !settled);
  // The stopped task cannot end while another one has the thread, so that time does not count.
  // Beside a stream or a deferred task, that can be any task that has begun, also after an `await`.
  const holds = ({ ticket }: Task): boolean =>
    tasks.has(task) ? worker.tickets.holdsThread(ticket) : worker.tickets.mayHaveBegun(ticket);
  const isHeld = () => others().some(holds);
  for (let waitedMs = 0; waitedMs < stopped.get(task)! || isHeld();) {
    const wasHeld = isHeld();
    // If the node was busy, timers run before the answers that have arrived meanwhile.
    await new Promise<void>((resolve) => clock.setTimeout(() => clock.setImmediate(resolve), stepMs));
    if (!stopped.has(task) || !workers.states.has(worker)) return;
    if (!wasHeld && !isHeld()) waitedMs += stepMs;
  }
  for (const other of others()) if (worker.tickets.withdraw(other.ticket)) other.runAgain();
  replace(workers, worker, task);
}

function replace(workers: WorkerSet, worker: PoolWorker, task: Task): void {
  workers.remove(worker);
  void worker.end(SHUTDOWN, `its worker was stopped, because ${task.describe()} ran there and was cancelled`);
  workers.fill();
}
