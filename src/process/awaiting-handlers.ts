/**
 * A node that stops refuses new calls of `node`, but not those of its handlers. Without an async context,
 * the rest of a handler after an `await` looks like any other code. Only its stack tells them apart, because
 * V8 ends a stack with the async functions that await the running code. So from the start of the stop, one
 * known function awaits each handler.
 */

// Bundlers rename functions, but not methods.
const marker = {
  async awaitsBeamishHandler(finished: PromiseLike<void>): Promise<void> {
    await finished;
  },
};

/** @param finished - settles after the handler. Nothing else may await it, or the stack ends before it */
export function markHandler(finished: PromiseLike<void> | undefined): void {
  if (finished !== undefined) void marker.awaitsBeamishHandler(finished);
}

/** Whether a marked handler awaits the running code. That does not hold in a callback, as of a timer. */
export function isInMarkedHandler(): boolean {
  const { stackTraceLimit } = Error;
  // An assignment would throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', Number.POSITIVE_INFINITY);
  const site = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return String(site.stack).includes(marker.awaitsBeamishHandler.name);
}
