import { it } from 'vitest';
import { RUN_RULES } from './run-rules.ts';

for (const [title, rule] of Object.entries(RUN_RULES)) it(title, () => rule(1));
