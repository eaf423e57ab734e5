/** What `Access` needs from its key. */
import type { BeamishError } from '../../../../core/errors.ts';
import type { Life } from '../../key/life.ts';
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
