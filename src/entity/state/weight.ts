/** Estimates the heap that a key with `state` takes, for the budget of its OS process. */
import { isPlain } from '../../checks.ts';
import { isMap, isSet } from '../../term/built-ins.ts';

/**
 * Measured on Node.js 24, in bytes: an idle counter, and what is added by alarms, each `self.task()`, the
 * first use of a task, a run and an outbox.
 */
export const KEY_BYTES = 3_000;
export const ALARMS_BYTES = 1_500;
export const TASK_CODE_BYTES = 600;
export const TASKS_BYTES = 1_500;
export const RUN_BYTES = 9_000;
export const OUTBOX_BYTES = 2_000;

const OBJECT_BYTES = 40;
const SLOT_BYTES = 12;

/** Of a value that can be stored. */
export function weightOf(value: unknown): number {
  if (typeof value === 'string') return 16 + value.length;
  if (typeof value !== 'object' || value === null) return 0;
  let bytes = OBJECT_BYTES;
  if (Array.isArray(value) || isSet(value) || isMap(value))
    for (const one of value) bytes += SLOT_BYTES + weightOf(one);
  else if (isPlain(value))
    for (const key in value) bytes += SLOT_BYTES + weightOf(value[key as keyof object]);
  else bytes += 100 + ((value as Partial<ArrayBuffer>).byteLength ?? 0);
  return bytes;
}

/** About the length of the encoding of a value that can be stored. */
export function bytesOf(value: unknown): number {
  if (typeof value === 'string') return 2 + value.length;
  if (typeof value !== 'object' || value === null) return 4;
  let bytes = 2;
  if (Array.isArray(value) || isSet(value) || isMap(value)) for (const one of value) bytes += bytesOf(one);
  else if (isPlain(value))
    for (const key in value) bytes += bytesOf(key) + bytesOf(value[key as keyof object]);
  else bytes += (value as Partial<ArrayBuffer>).byteLength ?? 10;
  return bytes;
}
