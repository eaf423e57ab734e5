/** The parts of one key with `state`, as `self`, calls and tasks see them. `committed-state.ts` has them. */
import type { BaseParts } from '../state/parts.ts';
import type { Callers } from './callers.ts';
import type { Outbox } from '../outbox/outbox.ts';

/** Both are made at their first use. */
export interface KeyParts extends BaseParts {
  readonly callers: Callers;
  readonly outbox: Outbox;
}
