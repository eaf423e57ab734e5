/** Sends a deeply nested value of each kind through the codec, and prints how many levels have arrived. */
import { AtomMap, Tuple } from '../../../../src/core/term/index.ts';
import { trip } from './round-trip.ts';

// biome-ignore lint/suspicious/noExplicitAny: each kind has another type
type Step = (value: any) => unknown;

const KINDS: Record<string, [levels: number, wrap: Step, unwrap: Step]> = {
  array: [1_024, (inner) => [inner], (value) => value[0]],
  object: [1_024, (inner) => ({ inner }), (value) => value.inner],
  bare: [1_024, (inner) => Object.assign(Object.create(null), { inner }), (value) => value.inner],
  atomMap: [1_024, (inner) => Object.assign(new AtomMap(), { inner }), (value) => value.inner],
  map: [1_024, (inner) => new Map([[1, inner]]), (value) => value.get(1)],
  set: [1_024, (inner) => new Set([inner]), (value) => [...value][0]],
  tuple: [1_024, (inner) => new Tuple([inner]), (value) => value.elements[0]],
  // An error loses the causes that are too deep.
  error: [1_100, (cause) => new Error('e', { cause }), (value) => value.cause],
};

for (const [kind, [levels, wrap, unwrap]] of Object.entries(KINDS)) {
  let sent: unknown = null;
  for (let level = 0; level < levels; level++) sent = wrap(sent);
  let arrived = 0;
  for (let value = trip(sent); value; value = unwrap(value)) arrived++;
  console.log(kind, arrived);
}
