import { join } from 'node:path';
import { it } from 'vitest';
import { needsSqlite } from '../../../support/needs.ts';
import { setUp } from '../../../tools/cli/run-command.ts';
import { folder, isStuckAndRepaired } from './supervise.ts';

setUp();

it('a step in sqlite() is stuck until a retry', needsSqlite, () =>
  isStuckAndRepaired({ storage: ['sqlite', join(folder(), 'db')], kind: 'step', death: 'kill' }, 'SIGKILL'),
);
