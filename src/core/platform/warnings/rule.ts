/** How the lines of one warning code are written. */

/**
 * The parts of a node that write log lines. `node.debug(area, on)` switches their `debug` lines on and off.
 */
export const LOG_AREAS = [
  'node',
  'epmd',
  'discovery',
  'connection',
  'handshake',
  'process',
  'registry',
  'otp',
] as const;

/** The part of a node that has written a log line. */
export type LogArea = (typeof LOG_AREAS)[number];

/** How often a line of one code may be written about one subject. `always` drops no line. */
export type Rate = 'always' | 'minute' | 'hour';

export type WarningRule = readonly [level: 'warn' | 'error', area: LogArea, rate: Rate];
