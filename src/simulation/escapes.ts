/**
 * Simulated code has used something that the simulation does not control: with `escapes: 'error'`, the real
 * clock, real timers, real randomness or real I/O; by default only what cannot be simulated, such as threads
 * and other programs.
 */
export class EscapeError extends Error {
  /** The name of the class. It stays the same in all versions. */
  readonly code = 'EscapeError';
  /** The function that was called: `Date.now`, `child_process.spawn`, … */
  readonly what: string;
  /** File, line and column of the call. */
  readonly where: string;
  /** Name of the node whose code has called it. */
  readonly node: string;

  /**
   * @param why - why the function cannot be simulated; undefined if it only is not, because of the option
   *   `escapes`
   */
  constructor(what: string, where: string, node: string, why?: string) {
    super(
      why === undefined
        ? `simulated code of ${node} called ${what} at ${where}. The simulation does not control it, so the same seed may give different results. Use self.sendAfter instead of timers, messages instead of I/O and memory() as storage, or leave out the option escapes, so that clocks, timers, randomness and the network are simulated.`
        : `simulated code of ${node} called ${what} at ${where}. This cannot be simulated: ${why}. In the test, give the program something else in its place.`,
    );
    this.name = 'EscapeError';
    this.what = what;
    this.where = where;
    this.node = node;
  }
}
