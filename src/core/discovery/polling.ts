/** Looks for nodes at regular intervals, for all strategies but `gossip()`. */
import { show, wrongOption } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { upkeepOf } from '../platform/clock.ts';
import { backoffMs } from '../platform/wait.ts';
import { mayPass } from './failures.ts';
import type { StrategyContext, StrategyHandle } from './strategy.ts';

/** libcluster's strategies poll at the same interval. */
const DEFAULT_INTERVAL_MS = 5_000;
/** The backoff after a failed lookup for which the node waits. */
export const FIRST_RETRY_MS = { shortest: 250, longest: 2_000 } as const;
/** A wrong `Retry-After` must not end the discovery. */
const MAX_RETRY_AFTER_MS = 60_000;

export function checkInterval(option: string, interval = DEFAULT_INTERVAL_MS): number {
  if (Number.isFinite(interval) && interval >= 1) return interval;
  throw wrongOption(option, 'a number of milliseconds from 1', show(interval));
}

/**
 * Calls `look` now, and again `intervalMs` after each call has ended, so a slow server never has two
 * requests. While the node waits for the first answer, `isFirst` is true, and a failed call is repeated
 * sooner. An error with the field `retryAfterMs` lengthens the pause.
 */
export function poll(
  { env, topology, telemetry, logger, firstLookup }: StrategyContext,
  kind: string,
  intervalMs: number,
  look: (isFirst: boolean) => void | Promise<void>,
): StrategyHandle {
  const first = firstLookup?.();
  let isStopped = false;
  let failures = 0;
  /** Returns the pause. */
  const failed = (error: unknown): number => {
    first?.failed(error);
    const isAwaited = first?.isAwaited() === true;
    const { status = '', retryAfterMs = 0 } = Object(error) as { status?: number; retryAfterMs?: number };
    const soonMs = backoffMs(++failures, FIRST_RETRY_MS.shortest, FIRST_RETRY_MS.longest);
    const ownMs = isAwaited ? Math.min(soonMs, intervalMs) : intervalMs;
    const pauseMs = Math.max(ownMs, Math.min(retryAfterMs, MAX_RETRY_AFTER_MS));
    const meanwhile = isAwaited ? ' (the node waits for it, and takes no keys)' : '';
    telemetry.count(`${kind}.failed`);
    // Each kind of failure has its own cure, so one must not hide another in the log.
    logger.report(
      'DISCOVERY_LOOKUP_FAILED',
      `topology ${topology}: the look-up with ${kind}() failed, next one in ${pauseMs} ms${meanwhile}: ${messageOf(error)}`,
      { per: `${kind} ${topology} ${status} ${mayPass(error)}` },
    );
    return pauseMs;
  };
  const next = async (): Promise<void> => {
    let pauseMs = intervalMs;
    try {
      await look(first?.isAwaited() === true);
      // Nobody gets the result of a lookup that ends after the stop.
      if (!isStopped) first?.answered();
    } catch (error) {
      // When the node stops, requests under way fail. That needs no log line.
      if (isStopped) return;
      pauseMs = failed(error);
    }
    // After the stop, the clock of the context starts no timer.
    upkeepOf(env.clock).setTimeout(() => void next(), pauseMs);
  };
  void next();
  return {
    stop() {
      isStopped = true;
    },
  };
}
