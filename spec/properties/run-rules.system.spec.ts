import { it } from 'vitest';
import { variants } from '../support/seeds.ts';
import { RUN_RULES } from './run-rules.ts';

for (const [title, rule] of variants(Object.entries(RUN_RULES), 2)) it(title, () => rule(1));
