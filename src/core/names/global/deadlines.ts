/**
 * Applies one `timeout` and `signal` to all waits of an operation on global names or locks.
 *
 * One frozen node delays every such operation, often through a lock that a third node holds. So just before
 * the deadline, all name servers are asked for a sign of life, and the error names the silent ones.
 */
import { checkMs } from '../../checks.ts';
import { CallTimeoutError } from '../../errors.ts';
import { limitWait } from '../../platform/wait.ts';
import { At, type ProcessSystem } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { GLOBAL_NAME_SERVER } from './messages.ts';
import type { Net } from './net.ts';

/** How long before the deadline the name servers are asked, at most. */
const PROBE_MS = 1_000;

export class Deadlines {
  readonly #processes: ProcessSystem;
  readonly #net: Net;
  readonly #whyWaiting: () => string | undefined;
  /** The nodes that have not answered their last probe, with the time of that probe. */
  readonly #silent = new Map<string, number>();

  /** @param whyWaiting - what delays all operations of this node, if anything */
  constructor(processes: ProcessSystem, net: Net, whyWaiting: () => string | undefined) {
    this.#processes = processes;
    this.#net = net;
    this.#whyWaiting = whyWaiting;
  }

  /**
   * Runs `work`, which must reject with the reason of its signal when that is aborted.
   * @param describe - returns what has failed, and the cause to report if all nodes answer
   */
  async run<T>(
    {
      timeout = Number.POSITIVE_INFINITY,
      signal,
    }: { readonly timeout?: number; readonly signal?: AbortSignal },
    describe: () => readonly [what: string, cause: string],
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    checkMs('timeout', timeout, Number.POSITIVE_INFINITY);
    signal?.throwIfAborted();
    const { clock } = this.#processes;
    let probedMs = Number.NEGATIVE_INFINITY;
    const ask = (): void => {
      this.#probe();
      probedMs = clock.nowMs();
    };
    const late = (): Error => {
      const [what, cause] = describe();
      const why = this.#whySilent(probedMs) ?? this.#whyWaiting() ?? cause;
      return new CallTimeoutError(`cannot ${what} within ${timeout} ms: ${why}`, timeout);
    };
    const over = new AbortController();
    const stop = limitWait([signal], (reason) => over.abort(reason), { clock, timeoutMs: timeout, late });
    const probe = Number.isFinite(timeout)
      ? clock.setTimeout(ask, Math.max(timeout / 2, timeout - PROBE_MS))
      : undefined;
    try {
      return await work(over.signal);
    } finally {
      stop();
      clock.clearTimeout(probe);
    }
  }

  /** A probe ends with the answer or with the connection, so a frozen node gets only one. */
  #probe(): void {
    const processes = this.#processes;
    const options = { timeout: Number.POSITIVE_INFINITY, signal: processes.drainSignal };
    for (const node of this.#net.visible()) {
      if (this.#silent.has(node) || this.#isGivenUp(node)) continue;
      this.#silent.set(node, processes.clock.nowMs());
      const ended = (): boolean => this.#silent.delete(node);
      const to = new At(node, atom(GLOBAL_NAME_SERVER));
      processes.askTerm(to, atom('get_protocol_version'), options).then(ended, ended);
    }
  }

  #isGivenUp(node: string): boolean {
    const { watch } = this.#net;
    return watch.isWatched(node) && !watch.isAwaited(node);
  }

  /** A later probe belongs to another operation, and its answer may be on the way. */
  #whySilent(probedMs: number): string | undefined {
    const silent = [...this.#silent].flatMap(([node, sinceMs]) =>
      sinceMs <= probedMs && !this.#isGivenUp(node) ? node : [],
    );
    if (silent.length === 0) return undefined;
    return `no answer from ${silent.join(', ')}. Check whether that node is suspended or overloaded`;
  }
}
