import { expect, it } from 'vitest';
import { earlierHashOfCall, hashOfCall } from '../../../../src/durable/entity/state/keyed-calls.ts';

// Commit c50cede7 has made these hashes.
it.each([
  ['l3TfELvtzQ/8sMrv', { cents: 5n }],
  [
    'gUkfr9z4ZGw6hFNB',
    { cents: 5n, note: 'é'.repeat(90), zero: -0, ids: new Set([1n, -0]), at: new Date(7) },
  ],
  ['Ya1BzXdgirbPAqT+', { data: Int8Array.of(1), text: `\ufeff${'x'.repeat(300)}` }],
  ['znoDokX0lBNMYcgM', { note: 'é'.repeat(90), at: new Date(7) }],
])('a receipt of 0.3.0 with the hash %s belongs to its call, and to no other', (hash, details) => {
  const hashesOf = (amount: number) =>
    [hashOfCall, earlierHashOfCall].map((of) => of('add', [amount, details]));
  expect(hashesOf(1)).toContain(hash);
  expect(hashesOf(2)).not.toContain(hash);
});
