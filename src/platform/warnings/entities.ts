/** The warning codes about hosts of entities, their storage, placement and operations. */
import type { WarningRule } from './rule.ts';

export const ENTITY_WARNINGS = {} as const satisfies Readonly<Record<string, WarningRule>>;
