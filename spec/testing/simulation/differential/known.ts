/** What differs between a real and a simulated run. The spec fails if a program here stops differing. */
interface Difference {
  /** Its line in the limits of `docs/testing/services.md`. */
  readonly limit: string;
  /** `area: name` */
  readonly programs: readonly string[];
}

export const KNOWN: readonly Difference[] = [
  {
    limit: 'Computation takes no virtual time: a synchronous loop that waits for the clock never ends.',
    programs: ['clocks: computation takes time'],
  },
  {
    limit:
      '`Event.timeStamp`, `File.lastModified`, `new PerformanceMark()` and the timeout of `Atomics.waitAsync` use the real clock.',
    programs: ['clocks: a file and an event carry the present time', 'threads: Atomics.waitAsync times out'],
  },
  {
    limit: 'A service does not exit when its event loop is empty.',
    programs: ['process: an empty event loop ends the process'],
  },
];
