/**
 * The points at which a strict node checks the user's code. The checks are in `../strict/`, which only the
 * first strict node or a simulation loads.
 */

import type { WarningCode } from '../../../core/platform/logger.ts';
import type { Process, ProcessSystem } from '../../../core/process/index.ts';
import type { StepRecord } from '../../storage/formats/stored-tasks.ts';
import type { Life } from './life.ts';
import type { Origin } from './origins.ts';

export interface StrictChecks {
  /**
   * Called for each warning. It may keep the text as a mistake, for which a handler of the key then fails.
   * It must not throw, because timers and commit points warn too.
   * @param hasLine - whether the text names the user's line already
   */
  beforeWarning(life: Life, code: WarningCode, text: string, hasLine: boolean): void;
  /** Throws if the key must not load. */
  afterUpgrade(life: Life, upgrade: Upgrade): void;
  usesState(process: Process): void;
  /** Returns the mistake for which the key's next handler must fail, and forgets it. */
  takeMistake(process: Process): string | undefined;
  /** These two throw to fail a handler of the user. */
  beforeHandler(process: Process): void;
  handlerReturned(process: Process): void;
  /** @param fail - makes the run stuck */
  watchBody(body: CheckedBody, life: Life, fail: (text: string, step?: string) => void): BodyChecks;
}

export interface Upgrade {
  readonly before: Readonly<Record<string, unknown>>;
  readonly after: Readonly<Record<string, unknown>>;
}

export interface BodyChecks {
  /** The body calls one of its six functions. `isNew` is false in a replay. */
  visits(step: StepRecord, isNew: boolean): void;
  /** The body has returned, and its run would end. */
  returned(unawaited: readonly StepRecord[]): void;
}

/** What the checks read of a task's `Body`. */
export interface CheckedBody extends Origin {
  readonly isInTurn: boolean;
  readonly isUpdating: boolean;
  readonly cancelled: { readonly hiddenAt: StepRecord | undefined };
  readonly scopes: { readonly current: CheckedScope | undefined } | undefined;
}

interface CheckedScope {
  readonly record: StepRecord;
  readonly outer: CheckedScope | undefined;
  readonly hasTimedOut: boolean;
  readonly fromOutside: object | undefined;
}

let checks: StrictChecks | undefined;

export function provideStrictChecks(given: StrictChecks): void {
  checks = given;
}

export const hasStrictChecks = (): boolean => checks !== undefined;

export const strictChecksOf = (system: ProcessSystem): StrictChecks | undefined =>
  system.isStrict ? checks : undefined;
