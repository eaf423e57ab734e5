/** What a program uses of its machine. The real figures are those of the test, and differ between runs. */
import type { Replacement } from './replace.ts';

const MIB = 2 ** 20;
const MEMORY = { rss: 64 * MIB, heapTotal: 32 * MIB, heapUsed: 16 * MIB, external: MIB, arrayBuffers: 0 };

/** Computation takes no virtual time. */
const zeros = (real: unknown): object =>
  Object.fromEntries(Object.keys(real as object).map((key) => [key, 0]));

const fixed = (object: object, name: string, figures: (real: unknown) => unknown): Replacement => ({
  object,
  name,
  simulated: ({ guest, real }) => (guest.process === undefined ? real() : figures(real())),
});

export const USAGE: readonly Replacement[] = [
  fixed(process, 'cpuUsage', zeros),
  fixed(process, 'resourceUsage', (real) => ({ ...zeros(real), maxRSS: MEMORY.rss / 1_024 })),
  fixed(process, 'memoryUsage', () => ({ ...MEMORY })),
  fixed(process.memoryUsage, 'rss', () => MEMORY.rss),
];
