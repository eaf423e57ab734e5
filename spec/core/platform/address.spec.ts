import { expect, it } from 'vitest';
import { familyOf } from '../../../src/core/platform/address.ts';

it.each([
  ['10.0.0.1', 'IPv4'],
  ['::ffff:10.0.0.1', 'IPv6'],
  ['fe80::1%br_lan', 'IPv6'],
  ['fe80::1%', undefined],
  ['10.0.0.1%eth0', undefined],
  ['10.0.0.256', undefined],
  ['[::1]', undefined],
  ['shop', undefined],
])('the family of %s is %s', (address, family) => {
  expect(familyOf(address)).toBe(family);
});
