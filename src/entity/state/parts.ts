/** The parts of one key with `state`, as `self`, calls and tasks see them. `committed-state.ts` has them. */
import type { BaseParts } from './base-parts.ts';
import type { Callers } from './tasks/callers.ts';
import type { Outbox } from './tasks/outbox.ts';

/** Both are made at their first use. */
export interface KeyParts extends BaseParts {
  readonly callers: Callers;
  readonly outbox: Outbox;
}
