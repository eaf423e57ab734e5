/** The option `escapes`: what happens when simulated code uses something that is not simulated. */
import type { SimClusterOptions } from './cluster-options.ts';
import { enter, leave, OwnGlobals, releaseTest, replaceFunctions } from './functions/index.ts';
import type { SimNetwork } from './network.ts';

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

/** Decides what the functions of Node.js do for simulated code. */
export function watchEscapes(
  network: SimNetwork,
  escapes: Exclude<SimClusterOptions['escapes'], 'ignore'>,
): void {
  const { clock, timeline } = network;
  let first: EscapeError | undefined;
  const escaped = (what: string, where: string, why?: string): void => {
    timeline.record(network.running, 'escape', `${what} at ${where}`);
    first ??= new EscapeError(what, where, network.running, why);
  };
  const isVirtual = escapes === 'virtual';
  // With virtual functions, only code of the test and of module loaders gets the real ones.
  const called = isVirtual ? (): void => {} : escaped;
  const simulation = {
    guest: () => (isVirtual ? network.guest : undefined),
    escaped: called,
  };
  network.refused = escaped;
  network.hasVirtualFunctions = isVirtual;
  let exitCode: typeof process.exitCode;
  clock.watch = {
    waiting: () => {
      network.testFolder.beginWait();
      return () => {
        const change = network.testFolder.endWait();
        if (change === undefined) return;
        const { what, where, node, why } = change;
        timeline.record(node, 'escape', `${what} at ${where}`);
        if (escapes !== 'record') throw new EscapeError(what, where, node, why);
      };
    },
    moving: replaceFunctions,
    begin: () => {
      exitCode = OwnGlobals.sharedExitCode;
      enter(simulation);
    },
    abandon: () => leave(simulation),
    end: () => {
      leave(simulation);
      // `process.exitCode` cannot be replaced, so a program could erase the failure of a test.
      if (exitCode && !OwnGlobals.sharedExitCode && clock.isCalling) process.exitCode = exitCode;
      const error = first;
      first = undefined;
      if (error !== undefined && escapes !== 'record') throw error;
    },
    released: releaseTest,
  };
}
