/**
 * The warning codes of entities, tasks and storages. A node gives them to its logger before any of these
 * parts runs. `core/platform/warnings/index.ts` says how to write a code.
 */
import { ENTITY_WARNINGS } from './entities.ts';
import { KEY_WARNINGS } from './keys.ts';
import { TASK_WARNINGS } from './tasks.ts';

export const DURABLE_WARNINGS = { ...ENTITY_WARNINGS, ...KEY_WARNINGS, ...TASK_WARNINGS };

/** @internal */
declare module '../../core/platform/warnings/index.ts' {
  interface WarningCodes extends Record<keyof typeof DURABLE_WARNINGS, unknown> {}
}
