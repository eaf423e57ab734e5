/** Reports the failed attempts of messages. Each value of `per` has its own rate limit in the log. */
import { describeThrown } from '../../../core/process/index.ts';
import { type StoredSend, taskOfSends } from '../../storage/formats/stored-sends.ts';
import type { KeyParts } from '../state/index.ts';
import { isSend } from './lanes.ts';
import { DEFAULT_POLICY } from './retry.ts';

/** A system message is never stuck, so the log names it after this many failures. */
const MANY_FAILURES = 2 * DEFAULT_POLICY.retries;

/** Runs during a commit, so it must not throw. @param message - as it is stored after the failure */
export function reportFailure({ life, fullKey }: KeyParts, message: StoredSend, thrown: unknown): void {
  const { to, method, failures = 0, error, stuck } = message;
  const { telemetry, calls } = life.system;
  const entity = life.definition.name;
  if (stuck !== undefined) {
    const line = `the send of ${method} from ${fullKey} to ${to} is stuck, and holds back the later ones. \`beamish tasks\` can retry or drop it: ${error}`;
    // No field `task`: that name has the receiver's key, and would give each receiver its own rate limit.
    life.report('OUTBOX_MESSAGE_STUCK', line, { per: method, thrown });
    telemetry.count(`entity.task_stuck.${entity}`);
    // Only a simulation has a listener.
    const task = taskOfSends(to);
    calls.pending.listener?.task?.({ key: fullKey, task, step: method, error, type: 'stuck' });
  } else if (isSend(message)) {
    const line = `the send of ${method} from ${fullKey} to ${to} has failed in attempt ${failures}, and is retried: ${describeThrown(thrown)}`;
    life.report('OUTBOX_MESSAGE_FAILED', line, { per: method, thrown });
  } else if (failures > MANY_FAILURES) {
    const line = `a message from a task of ${fullKey} has not reached ${to} in ${failures} attempts, and is repeated. Only if that key is gone for good, drop it with \`beamish tasks cancel --force\`: ${error}`;
    life.report('OUTBOX_MESSAGE_FAILED', line, { per: `task ${method}` });
  }
}
