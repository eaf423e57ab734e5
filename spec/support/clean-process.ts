/** The spec files of `quick` and `system` share their processes. What one of them leaves there must not slow down or break the next one. */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { context, propagation, trace } from '@opentelemetry/api';

/** A key takes a tenth of a second to derive, and many tests have the same secrets. */
const keys = new Map<string, Buffer>();
const { scryptSync } = crypto;
crypto.scryptSync = (...args) => {
  const id = JSON.stringify(args.map((arg) => (arg instanceof Uint8Array ? [...arg] : arg)));
  if (!keys.has(id)) keys.set(id, scryptSync(...args));
  return Buffer.from(keys.get(id)!);
};
syncBuiltinESMExports();

// The programs that tests start share their compiled code, which saves a third or more of each start.
process.env.NODE_COMPILE_CACHE = join(process.env.BEAMISH_COMPILED!, 'compile-cache');

export function cleanProcess(): void {
  // OpenTelemetry accepts only the first provider that registers.
  for (const api of [context, propagation, trace]) api.disable();
}
