import { join } from 'node:path';
import { it } from 'vitest';
import { setUp } from '../../../../tools/cli/run-command.ts';
import { folder, isStuckAndRepaired } from './supervise.ts';

setUp();

it('a step in sqlite() is stuck until a retry', () =>
  isStuckAndRepaired({ storage: ['sqlite', join(folder(), 'db')], kind: 'step', death: 'kill' }, 'SIGKILL'));
