/** Node.js never frees an ES module. So a process that starts programs again and again must be replaced. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const MIB = 2 ** 20;
const MAX_BYTES = 768 * MIB;
/** With less, most of the time would go into starting processes. */
const MIN_BYTES = 192 * MIB;
/** The rest is for the next run, for the garbage collector, and for what V8 does not count. */
const SHARE = 1 / 3;

/** @param processes - how many such processes run at once. Undefined: this one must stay while it can */
export function hasGrownLarge(processes: number | undefined): boolean {
  const { used_heap_size: heap, external_memory: external, heap_size_limit: heapLimit } = getHeapStatistics();
  const ofMachine = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  if (processes === undefined) return heap > heapLimit / 2 || heap + external > ofMachine / 2;
  const ofProcess = Math.min(Math.max((ofMachine * SHARE) / processes, MIN_BYTES), MAX_BYTES);
  return heap > heapLimit * SHARE || heap + external > ofProcess;
}
