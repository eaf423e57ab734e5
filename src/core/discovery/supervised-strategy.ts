import { messageOf, OptionsError } from '../errors.ts';
import type { Env, TimerHandle } from '../platform/index.ts';
import { backoffMs } from '../platform/wait.ts';
import { FIRST_RETRY_MS } from './polling.ts';
import { type FirstSearch, GIVE_UP_MS } from './settling.ts';
import type { Strategy, StrategyContext, StrategyHandle } from './strategy.ts';
import { StrategyScope } from './strategy-scope.ts';

const FIRST_BACKOFF_MS = 500;
const LONGEST_BACKOFF_MS = 60_000;
/** After a run of this length, the backoff starts from the first value again. */
const STABLE_RUN_MS = 60_000;

/**
 * If the strategy fails, it is stopped, and started again after a pause. Only an `OptionsError` of its first
 * start reaches the node.
 */
export class SupervisedStrategy {
  readonly #strategy: Strategy;
  readonly #env: Env;
  readonly #context: Omit<StrategyContext, 'env' | 'failed'>;
  readonly #search: FirstSearch;
  #scope: StrategyScope | undefined;
  #handle: StrategyHandle | undefined;
  #startedAtMs = 0;
  #failures = 0;
  #timer: TimerHandle | undefined;
  #stopped = false;

  constructor(
    strategy: Strategy,
    env: Env,
    context: Omit<StrategyContext, 'env' | 'failed'>,
    search: FirstSearch,
  ) {
    this.#search = search;
    this.#strategy = strategy;
    this.#env = env;
    this.#context = context;
  }

  /**
   * @throws OptionsError if the strategy throws it in its first run. After any other error, the strategy is
   *   started again
   */
  async start(): Promise<void> {
    const context = this.#context;
    const scope: StrategyScope = new StrategyScope(this.#env, (error) => this.#crashed(scope, error));
    this.#scope = scope;
    this.#startedAtMs = this.#env.clock.nowMs();
    try {
      const handle = await this.#strategy.start({
        // If `...` came first, V8 would give each node's object a shape of its own, which is slow to read.
        env: scope.env,
        ...context,
        found: (nodeName, whereabouts) => {
          if (scope.ended) return;
          this.#search.found();
          context.found(nodeName, whereabouts);
        },
        gone: (nodeName) => {
          if (!scope.ended) context.gone(nodeName);
        },
        ignored: (nodeName, reason) => {
          if (!scope.ended) context.ignored(nodeName, reason);
        },
        firstLookup: () => this.#search.lookUp(),
        failed: (error) => this.#crashed(scope, error),
      });
      // The strategy may have failed, or been stopped, while it was starting.
      if (scope.ended) await stopQuietly(handle);
      else {
        this.#handle = handle;
        this.#search.started();
      }
    } catch (error) {
      const isAwaited = this.#failures === 0 && this.#env.clock.nowMs() - this.#startedAtMs < GIVE_UP_MS;
      if (error instanceof OptionsError && isAwaited) {
        scope.end();
        throw error;
      }
      this.#crashed(scope, error);
    }
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    if (this.#timer !== undefined) this.#env.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    await this.#end();
  }

  announce(isNeeded: () => boolean): void {
    this.#handle?.announce?.(isNeeded);
  }

  #crashed(scope: StrategyScope, error: unknown): void {
    if (scope.ended || this.#stopped) return;
    const { clock } = this.#env;
    const { telemetry, topology } = this.#context;
    void this.#end();
    if (clock.nowMs() - this.#startedAtMs >= STABLE_RUN_MS) this.#failures = 0;
    this.#search.crashed(error);
    const longestMs = this.#search.whyWaiting === undefined ? LONGEST_BACKOFF_MS : FIRST_RETRY_MS.longest;
    const pauseMs = backoffMs(++this.#failures, FIRST_BACKOFF_MS, longestMs);
    const reason = messageOf(error);
    telemetry.emit('discovery.strategy_failed', () => ({ topology, kind: this.#strategy.kind, reason }));
    this.#log(reason);
    this.#timer = clock.setTimeout(() => {
      this.#timer = undefined;
      // Never rejects: `start` throws only before the first failure.
      void this.start();
    }, pauseMs);
  }

  /** A new reason is logged at once: the backoff already limits how often the strategy can fail. */
  #log(reason: string): void {
    const { logger, topology } = this.#context;
    const times = this.#failures === 1 ? '' : ` ${this.#failures} times in a row`;
    logger.report(
      'DISCOVERY_STRATEGY_FAILED',
      `the strategy ${topology} (${this.#strategy.kind}) failed${times}, and will be restarted: ${reason}`,
      { per: `${topology} ${reason}` },
    );
  }

  async #end(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    this.#scope?.end();
    if (handle !== undefined) await stopQuietly(handle);
  }
}

/** An error in `stop` does no harm, because the timers and sockets of the strategy are closed already. */
async function stopQuietly(handle: StrategyHandle): Promise<void> {
  try {
    await handle.stop();
  } catch {}
}
