/** More tasks start at once than a node can start within the timeout of their calls. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Row } from '../row.ts';

/** `percentRun`: of the failed calls, those whose method has run. */
type Figures = Readonly<Record<'succeeded' | 'percentRun', number>>;

function rowsOf(kind: 'sqlite' | 'postgres'): Row[] {
  const row = (name: string, method: string, figure: keyof Figures, more?: Partial<Row>): Row => ({
    name: `burst of 10,000 tasks, ${kind}(), ${name}`,
    unit: 'starts',
    needs: ['beamish', kind],
    once: true,
    ...more,
    async measure(fleet) {
      const folder = mkdtempSync(join(tmpdir(), 'beamish-bursts-'));
      const worker = fleet.worker('bursts');
      try {
        return (await worker.ask<Figures>(method, { kind, folder, bin: postgresFolder() }))[figure];
      } finally {
        await worker.end();
        rmSync(folder, { recursive: true, maxRetries: 5 });
      }
    },
  });
  const paced = row('starts of 64 paced callers in 5 s', 'paced', 'succeeded');
  return [
    paced,
    row('successful starts at once', 'atOnce', 'succeeded', {
      goals: [{ against: paced.name, atLeast: 0.8 }],
    }),
    row('failed starts that have run', 'atOnce', 'percentRun', { unit: '%', goals: [{ atMost: 1 }] }),
  ];
}

export const burstRows: readonly Row[] = [...rowsOf('sqlite'), ...rowsOf('postgres')];
