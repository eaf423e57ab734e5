import { UsageError } from './errors.ts';

/**
 * @param json - valid JSON
 * @throws UsageError if it has an integer that `JSON.parse` rounds, such as an ID of 64 bits
 */
export function checkIntegers(json: string): void {
  let isInString = false;
  for (const [token] of json.matchAll(/\\.|"|[\d.eE+-]+/g)) {
    if (token === '"') isInString = !isInString;
    if (isInString || !/^-?\d{16,}$/.test(token)) continue;
    const number = Number(token);
    const isKept = String(number) === token || (Number.isFinite(number) && BigInt(number) === BigInt(token));
    if (isKept) continue;
    const advice = `write it as a string, or in a state as {"$bigint":"${token}"}`;
    throw new UsageError(`JSON would round ${token} to ${number}; ${advice}`);
  }
}
