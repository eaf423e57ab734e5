import { afterEach, beforeEach } from 'vitest';

/**
 * Opens an object before each test, and closes it afterwards. Call it at the top of a file or in `describe`.
 * The result is a read-only proxy for the object of the running test, so that it can be a constant.
 */
export function forEachTest<T extends object>(open: () => T | Promise<T>, close: (one: T) => unknown): T {
  let current: T;
  beforeEach(async () => {
    current = await open();
  });
  afterEach(() => close(current));
  return new Proxy(Object.freeze({}) as T, {
    get(_, name) {
      const value = current[name as keyof T];
      // A method cannot reach private fields through a proxy.
      return typeof value === 'function' ? value.bind(current) : value;
    },
  });
}
