/** Looks for nodes at regular intervals, for all strategies but `gossip()`. */
import { show, wrongOption } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { upkeepOf } from '../platform/clock.ts';
import type { StrategyContext, StrategyHandle } from './strategy.ts';

/** libcluster's strategies poll at the same interval. */
const DEFAULT_INTERVAL_MS = 5_000;

export function checkInterval(option: string, interval = DEFAULT_INTERVAL_MS): number {
  if (Number.isFinite(interval) && interval >= 1) return interval;
  throw wrongOption(option, 'a number of milliseconds from 1', show(interval));
}

/**
 * Calls `look` now, and again `intervalMs` after each call has ended, so a slow server never has two
 * requests.
 */
export function poll(
  { env, topology, telemetry, logger }: StrategyContext,
  kind: string,
  intervalMs: number,
  look: () => void | Promise<void>,
): StrategyHandle {
  let isStopped = false;
  const next = async (): Promise<void> => {
    try {
      await look();
    } catch (error) {
      // When the node stops, requests under way fail. That needs no log line.
      if (isStopped) return;
      telemetry.count(`${kind}.failed`);
      // Each HTTP status has its own cure, so one must not hide another in the log.
      const { status = '' } = Object(error) as { status?: number };
      logger.oncePerMinute(
        'discovery',
        `${kind}.${topology}.${status}`,
        `topology ${topology}: the look-up with ${kind}() failed, next one in ${intervalMs} ms: ${messageOf(error)}`,
      );
    }
    // After the stop, the clock of the context starts no timer.
    upkeepOf(env.clock).setTimeout(() => void next(), intervalMs);
  };
  void next();
  return {
    stop() {
      isStopped = true;
    },
  };
}
