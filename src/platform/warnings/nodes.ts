/** The warning codes about nodes, connections, discovery, names, actors, pools and browsers. */
import type { WarningRule } from './rule.ts';

export const NODE_WARNINGS = {} as const satisfies Readonly<Record<string, WarningRule>>;
