/**
 * The code of each log line at the level `warn` or `error`. A code is stable: users filter and alert by it.
 *
 * The text of a line says what has happened, and gives the likeliest cure. The docstring of its code has the
 * rarer causes, and becomes the code's section in `docs/reference/warnings.md`.
 */
import { ENTITY_WARNINGS } from './entities.ts';
import { KEY_WARNINGS } from './keys.ts';
import { NETWORK_WARNINGS } from './network.ts';
import { NODE_WARNINGS } from './nodes.ts';
import { PROCESS_WARNINGS } from './processes.ts';
import { TASK_WARNINGS } from './tasks.ts';

export const WARNINGS = {
  ...NODE_WARNINGS,
  ...NETWORK_WARNINGS,
  ...PROCESS_WARNINGS,
  ...ENTITY_WARNINGS,
  ...KEY_WARNINGS,
  ...TASK_WARNINGS,
};

export type WarningCode = keyof typeof WARNINGS;
