import { it } from 'vitest';
import { variants } from '../support/seeds.ts';
import { slowIf } from '../support/slow.ts';
import { RUN_RULES } from './run-rules.ts';

/** The specs of held receipts test long absences too. */
const SLOW = 'a send and a call commit once, however long their sender is away';

for (const [title, rule] of variants(Object.entries(RUN_RULES), 2))
  it(title, slowIf(title === SLOW), () => rule(1));
