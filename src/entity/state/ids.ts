/** The ids of runs and of sends. */
import type { KeyParts } from './index.ts';

/** Returns the id of a run or a send that the running handler makes. */
export function newId({ life }: KeyParts, _what: string, _args: readonly unknown[]): Buffer {
  return Buffer.from(life.process.system.random.bytes(16));
}
