/** Why a goal can be missed. The first pattern that matches `row: goal` counts. */
const REASONS: readonly (readonly [RegExp, string])[] = [];

export function reasonFor(row: string, goal: string): string {
  const found = REASONS.find(([pattern]) => pattern.test(`${row}: ${goal}`));
  return found?.[1] ?? 'The reason is not known. `npm run bench -- --profile` shows what takes the time.';
}
