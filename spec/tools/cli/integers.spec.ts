import { expect, it } from 'vitest';
import { checkIntegers } from '../../../src/tools/cli/integers.ts';

it.each([
  '9007199254740993',
  '-9007199254740993',
  '{"a\\\\":[1,9007199254740993]}',
  '9'.repeat(400),
  '9007199254740993.0',
  '[-1e400]',
])('refuses %s', (json) => expect(() => checkIntegers(json)).toThrow(/^JSON would round \S+ to /));

it.each([
  '9007199254740992',
  '9007199254740992.0',
  '[true,false,1e308,"1e400"]',
  '1152921504606846976',
  JSON.stringify(2 ** 60),
  '0.12345678901234567891',
  '"9007199254740993"',
  '["\\"9007199254740993"]',
])('accepts %s', (json) => expect(() => checkIntegers(json)).not.toThrow());
