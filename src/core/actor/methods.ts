/** Finds the methods of the object that an actor's `setup` returned. It may be a class instance. */

/** Returns the object itself and the prototypes of its classes, but not `Object.prototype`. */
function holdersOf(handlers: object): object[] {
  const holders = [handlers];
  for (;;) {
    const next: object | null = Object.getPrototypeOf(holders.at(-1)!);
    // The root is not compared with `Object.prototype`: the object may come from another realm, such as `vm`.
    if (next === null || Object.getPrototypeOf(next) === null) return holders;
    holders.push(next);
  }
}

export function methodsOf(handlers: object): ReadonlyMap<string, unknown> {
  const methods = new Map<string, unknown>();
  for (const holder of holdersOf(handlers)) {
    // This calls no getters, because they may throw.
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(holder)))
      if (typeof value === 'function' && name !== 'constructor' && !methods.has(name))
        methods.set(name, value);
  }
  return methods;
}

/** Returns an instance's inherited method. Callers cannot reach `constructor` and `Object`'s methods. */
export function inheritedMethod(handlers: Readonly<Record<string, unknown>>, method: string): unknown {
  if (method === 'constructor') return undefined;
  return holdersOf(handlers).some((holder) => Object.hasOwn(holder, method)) ? handlers[method] : undefined;
}
