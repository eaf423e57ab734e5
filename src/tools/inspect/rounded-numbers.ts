/** Finds the numbers in a user's JSON that `JSON.parse` changes, for the commands and the dashboard. */

/** A number with a fraction or an exponent is a float, which may be rounded unless it overflows. */
function isKept(token: string): boolean {
  const number = Number(token);
  if (Math.abs(number) === Number.POSITIVE_INFINITY) return false;
  const digits = /^(-?\d{16,})(?:\.0+)?$/.exec(token)?.[1];
  return digits === undefined || String(number) === digits || BigInt(number) === BigInt(digits);
}

/**
 * Describes the first such number, such as an ID of 64 bits.
 * @param json - valid JSON
 */
export function findRounding(json: string): string | undefined {
  let isInString = false;
  for (const [token] of json.matchAll(/\\.|"|[\d.eE+-]+/g)) {
    if (token === '"') isInString = !isInString;
    if (!isInString && !isKept(token)) return `JSON would round ${token} to ${Number(token)}`;
  }
  return undefined;
}
