/** The spec files of `quick` and `system` share their processes. What one of them leaves there must not slow down or break the next one. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { context, propagation, trace } from '@opentelemetry/api';

/** Up to Node.js 22, each storage that was used once makes every later promise slower, until it is disabled. */
const used = new Set<AsyncLocalStorage<unknown>>();
const { run } = AsyncLocalStorage.prototype;
AsyncLocalStorage.prototype.run = function (this: AsyncLocalStorage<unknown>, ...args: unknown[]) {
  used.add(this);
  return Reflect.apply(run, this, args);
};

export function cleanProcess(): void {
  for (const storage of used) storage.disable();
  used.clear();
  // OpenTelemetry accepts only the first provider that registers.
  for (const api of [context, propagation, trace]) api.disable();
}
