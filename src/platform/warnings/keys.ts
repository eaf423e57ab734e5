/**
 * The warning codes about the user's code in one key: state, alarms, feeds, tasks, the outbox and limiters.
 */
import type { WarningRule } from './rule.ts';

export const KEY_WARNINGS = {
  /**
   * A run cannot go on, and keeps its record. The line says why: a step has no attempts left, or the body has
   * thrown, has broken a rule, or no longer fits its record. Fix the cause, and deploy or run
   * `beamish tasks retry`. To give the run up, use `beamish tasks cancel`.
   */
  TASK_STUCK: ['warn', 'process', 'minute'],
} as const satisfies Readonly<Record<string, WarningRule>>;
