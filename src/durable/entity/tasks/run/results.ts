/** How an attempt, an `update` or a body can end, in the form that is stored. */
import { messageOf, type ReplyError } from '../../../../core/errors.ts';
import type { WarningCode } from '../../../../core/platform/logger.ts';
import { partsOfReply } from '../../../../core/process/index.ts';
import { storable } from '../../../storage/formats/storable.ts';
import { labelOf, type StepEnd, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { RECORD_BYTES, weightOf } from '../../state/weight.ts';

/** What the body gets for a step, even a `ReplyError`. `Run.endStep` would store a new field too. */
export interface Result extends Pick<StepEnd, 'outcome' | 'value' | 'stack' | 'wasInterrupted' | 'hasSent'> {
  /** Set if the step's own value cannot be stored. `value` is then an `Unstored`. */
  readonly isUnstored?: true;
  /** The weight of `value`, if it is known already. It is not stored. */
  readonly weight?: number;
}

export const weightOfResult = ({ weight, value }: Result): number => weight ?? weightOf(value);

/** The end of an attempt without a result. */
export interface Failure {
  readonly error: unknown;
  /** `../steps/failures.ts` says what each kind means, and what follows. */
  readonly kind: 'transient' | 'final' | 'lost' | 'revoked';
}

/** Why a run is stuck. */
export interface Problem {
  readonly text: string;
  /** The label of the step, if one is at fault. An operator's command finds the step by this text. */
  readonly step?: string | undefined;
  /** What the user's code has thrown. The stored error has its text, and the log has its stack too. */
  readonly cause?: unknown;
  /** Set if the cause is the error of the step's last attempt. */
  readonly isExhausted?: true;
  /** Set if the run has used the result of `step`, which could not be stored. */
  readonly usesUnstored?: true;
  /** The code of the log line, if it is not `TASK_STUCK`. */
  readonly code?: WarningCode;
  /** Gives each cause of one code its own rate in the log. */
  readonly per?: string;
}

/** A body, for the code that checks its rules. */
export interface RuleBreaker {
  /** Makes the run stuck when the turn ends, which undoes that turn. Only the first call counts. */
  fail(text: string, step?: string, cause?: unknown): void;
}

/** Makes an attempt of a `call()` fail, even if the cause is a `ReplyError`, which is otherwise a result. */
export class Undelivered extends Error {
  readonly kind: Failure['kind'];

  constructor(cause: unknown, kind: Failure['kind']) {
    super(messageOf(cause), { cause });
    this.kind = kind;
  }
}

export interface Room {
  /** @throws LimitError if the key has no room for a result of this weight */
  checkResults(bytes: number): void;
}

/**
 * Call this before a result is copied. One that is no larger than the record of its step always fits.
 * Returns its weight. @throws LimitError
 */
export function checkRoom(value: unknown, room: Room): number {
  let bytes = 0;
  try {
    bytes = weightOf(value, true, []);
  } catch {
    // The value contains itself, or a getter has thrown. `storable` says so.
  }
  if (bytes > RECORD_BYTES) room.checkResults(bytes);
  return bytes;
}

/** @throws EncodeError */
export const returned = (value: unknown): Result =>
  value === undefined ? { outcome: 'value' } : { outcome: 'value', value: storable(value, 'result') };

/** As `returned`, for the value of an attempt. @throws EncodeError, LimitError */
export function weighed(value: unknown, room: Room): Result {
  if (value === undefined) return { outcome: 'value' };
  const weight = checkRoom(value, room);
  return { outcome: 'value', value: storable(value, 'result'), weight };
}

/** @throws EncodeError */
export const refused = (error: ReplyError): Result => ({
  outcome: 'error',
  value: storable(partsOfReply(error), 'error'),
});

export const exhaustionOf = (step: StepRecord): string =>
  `the step "${labelOf(step)}" has failed in attempt ${step.failures}`;
