import type { Clock } from '../platform/clock.ts';
import { delay } from '../platform/wait.ts';
import { at, type ProcessSystem } from '../process/index.ts';
import { atom } from '../term/atom.ts';
import { tuple } from '../term/tuple.ts';

const MEASURE_MS = 500;
const TIMER_MS = 20;

export interface LinkBytes {
  readonly node: string;
  readonly encrypted: boolean;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  readonly unsentBytes: number;
}

/**
 * Measures for half a second how long other nodes take to answer, and how late the timers of this node run.
 * They run late if a handler blocks the event loop. Of the two nodes of each link, the one with the smaller
 * name measures the round trip.
 */
export async function measureLinks(
  processes: ProcessSystem,
  links: () => readonly LinkBytes[],
  signal: AbortSignal,
) {
  const { clock, node } = processes;
  const roundTripsMs = new Map<string, number>();
  const request = tuple(atom('is_auth'), atom(node));
  for (const { node: peer } of links()) {
    if (peer < node) continue;
    const startMs = clock.nowMs();
    processes.askTerm(at(peer, 'net_kernel'), request, { timeout: MEASURE_MS }).then(
      () => roundTripsMs.set(peer, clock.nowMs() - startMs),
      // The peer is slow or lost. Then the result has no round trip.
      () => {},
    );
  }
  const delayMs = await latestTimerMs(clock, signal);
  return { delayMs, links: links().map((link) => ({ ...link, roundTripMs: roundTripsMs.get(link.node) })) };
}

async function latestTimerMs(clock: Clock, signal: AbortSignal): Promise<number> {
  const endMs = clock.nowMs() + MEASURE_MS;
  let latestMs = 0;
  for (let nowMs = clock.nowMs(); nowMs < endMs;) {
    await delay(clock, TIMER_MS, signal);
    latestMs = Math.max(latestMs, clock.nowMs() - nowMs - TIMER_MS);
    nowMs = clock.nowMs();
  }
  return latestMs;
}
