/** Tasks on PostgreSQL, beside the workflows of DBOS. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Row } from '../row.ts';

function row(name: string, method: string, args: object, more: Partial<Row>): Row {
  return {
    name: `tasks, ${name}`,
    unit: 'steps/s',
    needs: ['beamish', 'postgres'],
    ...more,
    async measure(fleet) {
      const folder = mkdtempSync(join(tmpdir(), 'beamish-tasks-'));
      const worker = fleet.worker('tasks');
      try {
        return await worker.ask<number>(method, { ...args, folder, bin: postgresFolder() });
      } finally {
        await worker.end();
        rmSync(folder, { recursive: true, maxRetries: 5 });
      }
    },
  };
}

/** With short runs, their starts and ends count too. */
function stepRows(steps: number, peers: string, atLeast?: number): Row[] {
  const name = `steps of 64 runs at a time with ${steps} steps each`;
  const dbos = row(`${name}, DBOS`, 'steps', { kind: 'dbos', steps, peers }, { needs: ['dbos', 'postgres'] });
  const goals = [{ against: dbos.name, ...(atLeast && { atLeast }) }];
  return [dbos, row(`${name}, postgres()`, 'steps', { kind: 'beamish', steps }, { goals })];
}

export const taskRows = (peers = '.'): readonly Row[] => [
  ...stepRows(100, resolve(peers), 5),
  ...stepRows(5, resolve(peers), 5),
  row(
    'processes of 100,000 waiting tasks, postgres()',
    'waiting',
    { keys: 100_000 },
    { unit: 'processes', once: true, goals: [{ atMost: 0 }] },
  ),
];
