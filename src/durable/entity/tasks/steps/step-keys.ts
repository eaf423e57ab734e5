/**
 * The idempotency keys of steps and calls. Each attempt computes its key anew, so no formula may change for
 * an open run. `isStepOf` relies on the prefix, and a rerun on the suffix.
 */
import { hash } from 'node:crypto';
import { positionalStepKey } from '../../../storage/earlier/index.ts';
import type { StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Origin } from '../../key/origins.ts';
import type { Head } from '../run/run-machine.ts';
import { AttemptScope } from './attempt-scope.ts';

/** With the 32 digits of the run's id, a key stays under the 50 characters that the manual promises. */
const HASH_DIGITS = 16;
const hashOf = (label: string): string => hash('sha256', label).slice(0, HASH_DIGITS);
/** The runs of a task mostly have the same steps, and a hash takes as long as the rest of a step's start. */
const hashes = new Map<string, string>();
const MAX_HASHES = 1_000;

export const hasNamedKeys = (head: Head): boolean => head.rules !== undefined || head.hasNamedKeys === true;

/**
 * The key comes from the step's name, and not from its index. The index depends on which parallel branch was
 * faster, so after a restore it can belong to another step. A rerun may have taken the key over.
 */
export function stepKeyOf(head: Head, { index, name, count }: StepRecord): string {
  const { run } = head;
  if (!hasNamedKeys(head)) return positionalStepKey(run, index);
  const label = `${count} ${name}`;
  if (hashes.size === MAX_HASHES) hashes.clear();
  const suffix = hashes.getOrInsertComputed(label, hashOf);
  // A label would be ambiguous: `charge#2` is also the name that a user may give to a step.
  return head.keys?.find(([, key]) => key.endsWith(suffix))?.[1] ?? `${run}-${suffix}`;
}

/** Whether code with this origin is a running step of this run. */
export function isStepOf({ run, keys }: Head, origin: Origin | undefined): origin is AttemptScope {
  const key = origin instanceof AttemptScope ? origin.step?.idempotencyKey : undefined;
  return key !== undefined && (key.startsWith(run) || keys?.some(([, kept]) => kept === key) === true);
}
