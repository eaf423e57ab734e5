const NOW = Promise.resolve();

/**
 * Like the global function, which the fake timers of Jest replace with one that waits for the test. Code that
 * a call waits for must use this one.
 */
export function queueMicrotask(fn: () => void): void {
  void NOW.then(() => {
    try {
      fn();
    } catch (error) {
      // A rejection would count as the fault of the process whose code has called us.
      globalThis.queueMicrotask(() => {
        throw error;
      });
    }
  });
}
