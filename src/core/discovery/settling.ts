/**
 * Decides how long a starting node waits before it takes keys and is ready. A lookup that is under way, or
 * that has failed in a way that may pass, does not say that there is no other node. A node that believed so
 * would run a second process of each key.
 *
 * The node waits for each of its strategies, and at most `GIVE_UP_MS` for all. It never waits again.
 */
import { messageOf } from '../errors.ts';
import type { Clock, TimerHandle } from '../platform/clock.ts';
import type { Logger } from '../platform/logger.ts';
import { mayPass } from './failures.ts';
import type { FirstLookup } from './strategy.ts';

/** How long a node that has found nobody listens for others. */
export const QUIET_MS = 2_000;
export const GIVE_UP_MS = 30_000;
const CHECK_MS = 500;
const NOBODY = 'discovery has found no node yet';

/** What one strategy has done since the start of the node. */
export class FirstSearch {
  readonly #label: string;
  readonly #clock: Clock;
  /** `starting` includes the backoff after a failure. */
  #phase: 'starting' | 'running' | 'over' = 'starting';
  readonly #lookups = new Set<FirstLookup>();
  /** Of this run. A strategy that reports neither lookups nor nodes gets `QUIET_MS`. */
  #hasReported = false;
  #startedMs = 0;
  #failure: string | undefined;

  constructor(label: string, clock: Clock) {
    this.#label = label;
    this.#clock = clock;
  }

  started(): void {
    if (this.#phase === 'starting') this.#phase = 'running';
    this.#startedMs = this.#clock.nowMs();
  }

  found(): void {
    this.#hasReported = true;
  }

  lookUp(): FirstLookup {
    const lookup: FirstLookup = {
      isAwaited: () => this.#lookups.has(lookup),
      failed: (error) => {
        if (mayPass(error)) this.#failure = messageOf(error);
        else lookup.answered();
      },
      answered: () => void this.#lookups.delete(lookup),
      listens: () => {
        lookup.answered();
        this.#hasReported = false;
        this.#startedMs = this.#clock.nowMs();
      },
    };
    this.#hasReported = true;
    if (this.#phase !== 'over') this.#lookups.add(lookup);
    return lookup;
  }

  crashed(error: unknown): void {
    this.#phase = this.whyWaiting !== undefined && mayPass(error) ? 'starting' : 'over';
    this.#lookups.clear();
    this.#hasReported = false;
    this.#failure = messageOf(error);
  }

  end(): void {
    this.#phase = 'over';
    this.#lookups.clear();
  }

  get whyWaiting(): string | undefined {
    if (this.#phase === 'over') return undefined;
    const isLooking = this.#phase === 'starting' || this.#lookups.size > 0;
    if (!isLooking && (this.#hasReported || this.#clock.nowMs() - this.#startedMs >= QUIET_MS))
      return undefined;
    if (this.#failure !== undefined) return `the first lookup of ${this.#label} has failed: ${this.#failure}`;
    return isLooking ? `the first lookup of ${this.#label} has no answer yet` : NOBODY;
  }
}

export class Settling {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #waited: () => void;
  readonly #searches: FirstSearch[] = [];
  /** `waiting long`: the log has said why. A node that is `stopping` does not give up. */
  #phase: 'waiting' | 'waiting long' | 'stopping' | 'settled' = 'waiting';
  #startedMs: number;
  #hasFound = false;
  #timer: TimerHandle | undefined;

  /** @param waited - called when a long wait ends */
  constructor(clock: Clock, logger: Logger, waited: () => void) {
    this.#clock = clock;
    this.#logger = logger;
    this.#waited = waited;
    this.#startedMs = clock.nowMs();
  }

  add(topology: string, kind: string): FirstSearch {
    const search = new FirstSearch(`the strategy ${topology} (${kind})`, this.#clock);
    this.#searches.push(search);
    return search;
  }

  start(): void {
    this.#startedMs = this.#clock.nowMs();
    this.#checkAfter(QUIET_MS + CHECK_MS);
  }

  stop(): void {
    this.#clock.clearTimeout(this.#timer);
    if (this.#phase !== 'settled') this.#phase = 'stopping';
  }

  found(): void {
    this.#hasFound = true;
  }

  /** Returns why the node still waits, or undefined if it is settled. */
  check(): string | undefined {
    if (this.#phase === 'settled') return undefined;
    const waitedMs = this.#clock.nowMs() - this.#startedMs;
    const reasons = this.#searches.flatMap(({ whyWaiting }) => whyWaiting ?? []);
    if (!this.#hasFound && waitedMs < QUIET_MS) reasons.push(NOBODY);
    const why = reasons.find((reason) => reason !== NOBODY) ?? reasons[0];
    if (why !== undefined && (waitedMs < GIVE_UP_MS || this.#phase === 'stopping')) return why;
    const wasLong = this.#phase === 'waiting long';
    this.#phase = 'settled';
    this.#clock.clearTimeout(this.#timer);
    for (const search of this.#searches) search.end();
    if (why !== undefined)
      this.#logger.report(
        'DISCOVERY_WAIT_TIMEOUT',
        `this node gives up waiting after ${GIVE_UP_MS / 1_000} s. Unless postgres() decides on its keys, it takes keys that other nodes may run too: ${why}`,
      );
    else if (wasLong)
      this.#logger.info('discovery', `the first lookup has ended after ${Math.round(waitedMs)} ms`);
    if (wasLong) this.#waited();
    return undefined;
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#clock.setTimeout(() => {
      const why = this.check();
      if (why === undefined) return;
      if (this.#phase === 'waiting' && why !== NOBODY) {
        this.#phase = 'waiting long';
        const line = `this node waits for up to ${GIVE_UP_MS / 1_000} s before it is ready and takes keys, because ${why}`;
        this.#logger.report('DISCOVERY_WAITING', line);
      }
      this.#checkAfter(CHECK_MS);
    }, delayMs);
  }
}
