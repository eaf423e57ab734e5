/** Replaces constructors of Node.js. Their instances, subclasses and static members stay as they are. */
import { put } from '../replace.ts';

type Class = new (...args: unknown[]) => object;

/**
 * @param holders - the objects that have the class as their member `name`
 * @param construct - makes an instance. `make` calls the real constructor
 * @param apply - replaces a call without `new`
 */
export function replaceClass(
  holders: readonly object[],
  name: string,
  construct: (make: (args?: readonly unknown[]) => object, args: readonly unknown[]) => object,
  apply?: () => unknown,
): (() => void)[] {
  const original: Class = Reflect.get(holders[0]!, name);
  const replaced: Class = new Proxy(original, {
    construct: (target, args, newTarget) =>
      construct(
        (given = args) => Reflect.construct(target, given, newTarget === replaced ? target : newTarget),
        args,
      ),
    ...(apply && { apply }),
  });
  return [
    put(original.prototype, 'constructor', replaced),
    ...holders.map((one) => put(one, name, replaced)),
  ];
}
