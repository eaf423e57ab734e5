/** What differs between a real and a simulated run. The spec fails if a program here stops differing. */
interface Difference {
  /** Its line in the limits of `docs/testing/services.md`. */
  readonly limit: string;
  /** `area: name` */
  readonly programs: readonly string[];
  /** The releases of Node.js on which they differ. @default all */
  readonly releases?: readonly number[];
}

export const KNOWN: readonly Difference[] = [];
