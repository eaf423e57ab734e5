/**
 * Lets two copies of this package work together in one program, such as one in a bundle and one that is
 * installed. The copies share objects under `Symbol.for` keys of `globalThis`: what must exist only once,
 * such as the table of atoms, and a prototype for each class that `instanceof` must recognise.
 */

/** The copy that is loaded first creates the object. */
export function shared<T extends object>(name: string, make: () => T): T {
  const key = Symbol.for(`beamish.${name}`);
  const slots = globalThis as { [key: symbol]: unknown };
  if (slots[key] === undefined) Object.defineProperty(slots, key, { value: make() });
  return slots[key] as T;
}

const isInstance = Function.prototype[Symbol.hasInstance];
const isBelow = Object.prototype.isPrototypeOf;

/**
 * Makes `instanceof` true for instances of the same class from other copies: the prototypes of later copies
 * inherit from that of the first copy. So the first copy needs no `Symbol.hasInstance`, which makes each
 * `instanceof` much slower.
 */
export function recognise(type: abstract new (...args: never[]) => object, name: string): void {
  const first: object = shared(`class.${name}`, () => type.prototype);
  if (first === type.prototype) return;
  Object.setPrototypeOf(type.prototype, first);
  Object.defineProperty(type, Symbol.hasInstance, {
    configurable: true,
    // Subclasses inherit this method. For them the usual rule of `instanceof` applies.
    value(this: unknown, value: unknown): boolean {
      return this === type ? isBelow.call(first, value as object) : isInstance.call(this as never, value);
    },
  });
}
