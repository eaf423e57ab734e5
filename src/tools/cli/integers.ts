import { UsageError } from './errors.ts';

/** @param digits - undefined unless the number is written as a long integer */
function isKept(number: number, digits: string | undefined): boolean {
  if (Math.abs(number) === Number.POSITIVE_INFINITY) return false;
  return digits === undefined || String(number) === digits || BigInt(number) === BigInt(digits);
}

/**
 * @param json - valid JSON
 * @throws UsageError if it has an integer that `JSON.parse` rounds, such as an ID of 64 bits, or `1e400`
 */
export function checkIntegers(json: string): void {
  let isInString = false;
  for (const [token] of json.matchAll(/\\.|"|[\d.eE+-]+/g)) {
    if (token === '"') isInString = !isInString;
    if (isInString) continue;
    const number = Number(token);
    const digits = /^(-?\d{16,})(?:\.0+)?$/.exec(token)?.[1];
    if (isKept(number, digits)) continue;
    const advice = `write it as a string, or in a state as {"$bigint":"${digits ?? 'DIGITS'}"}`;
    throw new UsageError(`JSON would round ${token} to ${number}; ${advice}`);
  }
}
