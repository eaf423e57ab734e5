import { findRounding } from '../inspect/rounded-numbers.ts';
import { UsageError } from './errors.ts';

/** @throws UsageError if this valid JSON has an integer that `JSON.parse` rounds, or a number that overflows */
export function checkIntegers(json: string): void {
  const rounding = findRounding(json);
  if (rounding !== undefined)
    throw new UsageError(`${rounding}; write it as a string, or in a state as {"$bigint":"DIGITS"}`);
}
