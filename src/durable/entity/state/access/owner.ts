/** What `Access` needs from its key. */
import type { BeamishError } from '../../../../core/errors.ts';
import type { Life } from '../../key/life.ts';
import { asHandlerWait } from '../../key/origins.ts';
import type { AlarmChanges } from '../alarm-changes.ts';
import type { Gate } from '../gate.ts';
import type { Handlers } from '../handlers.ts';
import type { Views } from '../latest.ts';
import type { Transaction } from '../transaction.ts';

export interface AccessOwner {
  readonly life: Life;
  readonly gate: Gate;
  readonly transaction: Transaction;
  readonly handlers: Handlers;
  readonly alarmChanges: AlarmChanges;
  /** Undefined until the first `self.latest()`. */
  readonly views: Views | undefined;
  /** For a change that the end of the process may have lost. */
  lostError(): BeamishError;
}

/** Resolves when all commit points are durable. Nobody needs to await it: the calls at the gate fail too. */
export function durable(owner: AccessOwner): Promise<void> {
  const promise = asHandlerWait(owner.life.process, owner.handlers.origin, owner.gate.emptied()).then(
    (isWritten) => {
      if (!isWritten) throw owner.lostError();
    },
  );
  promise.catch(() => {});
  return promise;
}
