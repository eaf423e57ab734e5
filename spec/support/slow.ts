/** Gives the tag `slow` to some variants of a test. `.ci/run --all` still runs them. */
import type { describe, it, TestOptions } from 'vitest';

/** Returns options for `it` or `describe`. */
export const slowIf = (isSlow: boolean): TestOptions => ({ tags: isSlow ? ['slow'] : [] });

/** `slowExcept(it, 0, 2).each` is like `it.each`, but all cases other than the first and the third are slow. */
export function slowExcept(define: typeof it | typeof describe, ...positions: number[]) {
  const each = (cases: readonly unknown[]) => (title: string, body: () => void) => {
    if (!positions.every((at) => at < cases.length)) throw new Error(`"${title}" has too few cases`);
    for (const [at, one] of cases.entries()) define.each([one])(title, slowIf(!positions.includes(at)), body);
  };
  return { each } as unknown as Pick<typeof it, 'each'>;
}
