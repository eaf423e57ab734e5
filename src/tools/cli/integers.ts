import { findRounding } from '../inspect/rounded-numbers.ts';
import { UsageError } from './errors.ts';

/** @throws UsageError if `JSON.parse` rounds an integer in this valid JSON, or a number overflows */
export function checkIntegers(json: string): void {
  const rounding = findRounding(json);
  if (rounding !== undefined)
    throw new UsageError(`${rounding}; write it as a string, or in a state as {"$bigint":"DIGITS"}`);
}
