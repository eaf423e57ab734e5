/**
 * The code of each log line at the level `warn` or `error`. A code is stable: users filter and alert by it.
 *
 * The text of a line says what has happened, and gives the likeliest cure. The docstring of its code has the
 * rarer causes, and becomes the code's section in `docs/reference/warnings.md`.
 */
import { NETWORK_WARNINGS } from './network.ts';
import { NODE_WARNINGS } from './nodes.ts';
import { PROCESS_WARNINGS } from './processes.ts';

export const CORE_WARNINGS = { ...NODE_WARNINGS, ...NETWORK_WARNINGS, ...PROCESS_WARNINGS };

/** A layer adds its own codes to this interface, and gives their rules to `Logger.addWarnings()`. */
export interface WarningCodes extends Record<keyof typeof CORE_WARNINGS, unknown> {}

export type WarningCode = keyof WarningCodes;
