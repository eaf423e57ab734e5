/**
 * Stops a node. First the node refuses new calls, and finishes its handlers or, with `drain`, all its work
 * (`process/drain.ts`). Then it stops the processes of the program, from the last started to the first, then
 * discovery and the other system processes, and then the connections. One of the system processes holds the
 * registration with the port mapper.
 *
 * A failed start ends here too, with a drain of 0. So expect that the processes and later parts are missing.
 */

import type { Ending } from '../cluster/index.ts';
import type { ExitError } from '../errors.ts';
import { whenAwaited } from '../platform/wait.ts';
import { finishHandlers, type Process, stoppedError } from '../process/index.ts';
import { STOP_MS } from '../process/shutdown.ts';
import type { CoreRuntime } from './index.ts';

export class Shutdown {
  /** Undefined until the node begins to stop. */
  stopped: Promise<void> | undefined;
  readonly #runtime: CoreRuntime;
  readonly #stopping = new AbortController();
  /** Aborted when the node begins to stop. */
  readonly signal: AbortSignal = this.#stopping.signal;
  /** The processes whose handlers await `stop()`, which therefore cannot wait for them. */
  readonly #stoppers = new Set<Process>();
  #ignoreSignals: (() => void) | undefined;

  constructor(runtime: CoreRuntime) {
    this.#runtime = runtime;
  }

  /** Follows the option `stopOnSignals`. */
  listenForSignals(isStarted: () => boolean): void {
    const { options, env } = this.#runtime;
    const { stopOnSignals } = options;
    if (stopOnSignals === undefined) return;
    this.#ignoreSignals = env.stopSignals?.listen(async () => {
      // During the start there is nothing to stop yet, so the signal ends the program at once.
      if (isStarted()) await this.stop(stopOnSignals.drain);
    });
  }

  /**
   * Resolves when the last timer and socket are closed. Later calls wait for the same stop.
   * @param drainMs - how long the processes may take to finish their work before they are stopped.
   * Without it, only handlers finish
   */
  stop(drainMs?: number): Promise<void> {
    const caller = this.#runtime.processes?.handling;
    if (this.stopped === undefined) {
      // `#stop` calls listeners before its first `await`, and one of them may call `stop` again.
      const { promise, resolve: follow } = Promise.withResolvers<void>();
      this.stopped = promise;
      follow(this.#stop(drainMs));
    }
    return caller === undefined ? this.stopped : whenAwaited(this.stopped, () => this.#stoppers.add(caller));
  }

  /** Stops a node that cannot work. With `stopOnSignals`, the node owns the end of its OS process. */
  async fail(error: ExitError): Promise<void> {
    const { processes, options, env } = this.#runtime;
    processes.failure = error;
    processes.calls.pending.rejectAllOf(processes.outside, error);
    await this.stop(0);
    if (options.stopOnSignals !== undefined) await env.stopSignals?.exitAsFailed();
  }

  /** The error for work that a stopped node refuses. */
  error(): ExitError {
    return stoppedError({ node: this.#runtime.name, failure: this.#runtime.processes?.failure });
  }

  async #stop(drainMs: number | undefined): Promise<void> {
    const runtime = this.#runtime;
    const { processes, layer, startedPools } = runtime;
    this.#stopping.abort(this.error());
    runtime.record?.stop();
    let ending: Ending = processes?.failure === undefined ? 'stopped' : 'failed';
    if (drainMs === undefined) {
      processes.refusesKeys = true;
      processes.refuseNewCalls();
      const hasTasks = (): boolean => startedPools.keys().some((pool) => pool.delaysStop);
      const finished = finishHandlers(processes, this.#stoppers, hasTasks);
      if (finished !== undefined) await finished;
    } else if (drainMs > 0) ending = await this.#drain(drainMs);
    if (runtime.beforeStop !== undefined) {
      // The cleanup of an app may call its actors.
      if (drainMs === undefined) processes.draining = false;
      await runtime.beforeStop();
    }
    for (const pages of runtime.pages) pages.close();
    await layer?.stop();
    runtime.groups?.stop();
    runtime.global?.stop();
    await runtime.tree?.stop();
    await runtime.global?.close();
    await runtime.processes?.stop();
    await layer?.close();
    await Promise.all([...startedPools.keys()].map((pool) => pool.stop()));
    runtime.peerWatch?.stop();
    // Processes that stopped slowly leave less time for the connections.
    const withinMs = runtime.processes?.stopTime.until(STOP_MS.connections) ?? STOP_MS.connections;
    await runtime.connections.stop(withinMs, ending);
    await runtime.ports.epmd.stop();
    await runtime.watchdog?.stop();
    await runtime.afterStop?.();
    runtime.events.clear();
    this.#ignoreSignals?.();
  }

  async #drain(limitMs: number): Promise<Ending> {
    const { env, processes, groups, discovery, layer, pages, startedPools } = this.#runtime;
    const startedMs = env.clock.nowMs();
    const leftMs = (): number => Math.max(0, limitMs - (env.clock.nowMs() - startedMs));
    // From now on, the node refuses new calls.
    processes.beginDrain(limitMs);
    groups?.leaveAll();
    const delivered = discovery?.isSettled === false ? layer?.deliverWaiting(leftMs) : undefined;
    if (delivered !== undefined) await delivered;
    // Discovery goes on. A new node that found nobody would take this node's locks, and the layer's work.
    await Promise.all([layer?.leave(leftMs()), ...Array.from(pages, (one) => one.drain(leftMs()))]);
    await Promise.all([
      processes.finishWork(limitMs, startedMs),
      ...[...startedPools.keys()].map((pool) => pool.finish(leftMs())),
    ]);
    return leftMs() > 0 ? 'drained' : 'overdue';
  }
}
