import { checkInteger, checkOptions } from '../../core/checks.ts';
import { type Arbitrary, checkNames, fastCheck } from './library.ts';

/** A time and a node at which a test does something. */
export interface Moment {
  /** Virtual milliseconds since the start of the schedule. */
  readonly atMs: number;
  /** Name of the node. */
  readonly node: string;
}

/** Options of `anySchedule`. */
export interface ScheduleOptions {
  /** Names of the nodes. */
  readonly nodes: readonly string[];
  /** Maximum number of moments in a schedule. @default 20 */
  readonly moments?: number;
  /** Latest time of a moment, virtual milliseconds. @default 10_000 */
  readonly withinMs?: number;
}

/**
 * Generates lists of moments, sorted by time. Use them to do something at random nodes at random times. Many
 * moments have the same time, because most race conditions need that. If a schedule makes the test fail,
 * fast-check reduces it to few, early moments.
 *
 * ```ts
 * import * as fc from 'fast-check';
 * import { anySchedule, SimCluster } from 'beamish/testing';
 *
 * const nodes = ['a@a.sim', 'b@b.sim'];
 * await fc.assert(
 *   fc.property(anySchedule({ nodes }), async (schedule) => {
 *     const cluster = new SimCluster({ seed: 1 });
 *     for (const name of nodes) await cluster.start(name);
 *     const startMs = cluster.nowMs;
 *     for (const { atMs, node } of schedule) {
 *       await cluster.advance(startMs + atMs - cluster.nowMs);
 *       cluster.node(node).send('counter', 'add');
 *     }
 *     cluster.dispose();
 *   }),
 *   { numRuns: 5 },
 * );
 * ```
 *
 * @throws OptionsError for invalid options, and if the package fast-check is not installed
 */
export function anySchedule(options: ScheduleOptions): Arbitrary<readonly Moment[]> {
  const fc = fastCheck();
  const {
    nodes,
    moments = 20,
    withinMs = 10_000,
  } = checkOptions('', options, ['nodes', 'moments', 'withinMs']);
  checkNames(nodes);
  checkInteger('moments', moments, 0, Number.MAX_SAFE_INTEGER);
  checkInteger('withinMs', withinMs, 0, Number.MAX_SAFE_INTEGER);
  const moment = fc.record({
    atMs: fc.oneof(
      fc.integer({ min: 0, max: withinMs }),
      fc.integer({ min: 0, max: 4 }).map((quarter) => Math.floor((quarter * withinMs) / 4)),
    ),
    node: fc.constantFrom(...nodes),
  });
  return fc
    .array(moment, { maxLength: moments })
    .map((all) => [...all].sort((one, other) => one.atMs - other.atMs));
}
