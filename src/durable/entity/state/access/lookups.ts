/**
 * Lets the function of a `self.commit()` find an object by the view that its caller has read. Otherwise
 * `list.splice(list.indexOf(item), 1)` would delete the last item. While the function runs, each collection
 * that holds such an object has hidden methods that take a view for its object.
 */
import type { Kind } from '../../../../core/term/copy.ts';
import type { Shadow } from '../shadow.ts';

const LOOKUPS: Partial<Record<Kind, readonly string[]>> = {
  array: ['indexOf', 'lastIndexOf', 'includes'],
  set: ['has', 'delete', 'add'],
  map: ['has', 'delete', 'get', 'set'],
};

function holdersIn(shadow: Shadow, viewed: WeakSet<object>, found: Shadow[]): Shadow[] {
  const { kind, inner } = shadow;
  if (inner === undefined) return found;
  // A map is searched only by its keys, which have the even positions.
  const isViewed = (one: Shadow | undefined, at: number): boolean =>
    one !== undefined && (kind !== 'map' || at % 2 === 0) && viewed.has(one.object);
  if (kind !== 'record' && inner.some(isViewed)) found.push(shadow);
  for (const one of inner) if (one?.inner !== undefined) holdersIn(one, viewed, found);
  return found;
}

/** `change` must be synchronous, so that the methods are gone when the commit point compares the state. */
export function withLookups<T>(
  state: Shadow,
  viewed: WeakSet<object>,
  originalOf: (value: unknown) => unknown,
  change: () => T,
): T {
  const holders = holdersIn(state, viewed, []);
  for (const { object, kind, prototype } of holders)
    for (const name of LOOKUPS[kind]!) {
      const value = (wanted: unknown, ...rest: unknown[]): unknown =>
        Reflect.apply(prototype![name as keyof object], object, [originalOf(wanted), ...rest]);
      Reflect.defineProperty(object, name, { value, configurable: true });
    }
  try {
    return change();
  } finally {
    for (const { object, kind } of holders)
      for (const name of LOOKUPS[kind]!.toReversed()) Reflect.deleteProperty(object, name);
  }
}
