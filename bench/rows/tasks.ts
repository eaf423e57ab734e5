/** Tasks on PostgreSQL, beside the workflows of DBOS. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Fleet } from '../fleet.ts';
import type { Goal, Row } from '../row.ts';
import { measured } from './entity-load.ts';

const WAITING = 100_000;

async function ask<T>(fleet: Fleet, method: string, args: object, flags: readonly string[] = []): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-tasks-'));
  const worker = fleet.worker('tasks', flags);
  try {
    return await worker.ask<T>(method, { ...args, folder, bin: postgresFolder() });
  } finally {
    await worker.end();
    rmSync(folder, { recursive: true, maxRetries: 5 });
  }
}

/** The operations of the worker. The goal is relative to DBOS. */
const COMPARED = {
  steps: { unit: 'steps/s', atLeast: 5 },
  children: { unit: 'children/s', atLeast: 5 },
  limited: { unit: 'steps/s', atLeast: 1.5 },
};

function besideDbos(name: string, what: keyof typeof COMPARED, args: object): Row[] {
  const { unit, atLeast } = COMPARED[what];
  const row = (label: string, kind: 'dbos' | 'beamish'): Row => ({
    name: `tasks, ${name}, ${label}`,
    unit,
    needs: [kind, 'postgres'],
    measure: (fleet) => ask(fleet, what, { ...args, kind }),
  });
  const dbos = row('DBOS', 'dbos');
  return [dbos, { ...row('postgres()', 'beamish'), goals: [{ against: dbos.name, atLeast }] }];
}

const openStepRows = (['sqlite', 'postgres'] as const).flatMap((kind): Row[] => {
  const row = measured('openStep', { kind, sizes: [10, 1_000] }, 'tasks');
  const name = `tasks, bytes written for one step, ${kind}()`;
  const few = row(`${name}, among 10 open ones`, 'bytes10', 'bytes');
  const many = row(`${name}, among 1,000 open ones`, 'bytes1000', 'bytes', { against: few.name, atMost: 2 });
  return [few, many].map((one) => ({ ...one, needs: [...one.needs, 'linux'] }));
});

function waitingRows(who: string, hasParents: boolean): Row[] {
  const row = (what: string, field: string, unit: string): Row => ({
    name: `tasks, ${what} of 100,000 ${who}, postgres()`,
    unit,
    needs: ['beamish', 'postgres'],
    once: true,
    limitMs: 1_200_000,
    async measure(fleet) {
      const result = await fleet.once(who, () =>
        ask<Record<string, number>>(fleet, 'waiting', { keys: WAITING, hasParents }, ['--expose-gc']),
      );
      return result[field]!;
    },
  });
  return [
    { ...row('processes', 'processes', 'processes'), goals: [{ atMost: 0 }] },
    row('heap', 'megabytes', 'MB'),
  ];
}

/** One run, which then kills each host twice, and ends when each job has run. */
function backlogRows(): Row[] {
  async function run(fleet: Fleet): Promise<Record<string, number>> {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-limiter-'));
    const nodes = {
      jobs: await fleet.nodeOptions('jobs@127.0.0.1'),
      limiter: await fleet.nodeOptions('limiter@127.0.0.1'),
    };
    const worker = fleet.worker('limiters');
    try {
      return await worker.ask('backlog', { waiting: WAITING, steps: 8_000, nodes, folder });
    } finally {
      await worker.end();
      rmSync(folder, { recursive: true, maxRetries: 5 });
    }
  }
  const row = (what: string, field: string, unit: string, ...goals: Goal[]): Row => ({
    name: `tasks, a limiter of 100 on sqlite(), ${what}`,
    unit,
    needs: ['beamish', 'sqlite', 'erl'],
    goals,
    once: true,
    limitMs: 1_800_000,
    measure: async (fleet) => (await fleet.once('backlog', () => run(fleet)))[field]!,
  });
  const few = row('CPU per step with 100 waiting', 'fewUs', 'µs');
  return [
    few,
    row('CPU per step with 100,000 waiting', 'manyUs', 'µs', { against: few.name, atMost: 1.5 }),
    row('most at a time of 100,000 jobs, through kills', 'mostAtOnce', 'steps', { atMost: 100 }),
  ];
}

export function taskRows(folder = '.'): readonly Row[] {
  const peers = resolve(folder);
  const children = 'children with results, 64 at a time';
  return [
    // With short runs, their starts and ends count too.
    ...[100, 5].flatMap((steps) =>
      besideDbos(`steps of 64 runs at a time with ${steps} steps each`, 'steps', { steps, peers }),
    ),
    ...besideDbos(`${children}, of 64 parents`, 'children', { children: 10, width: 1, peers }),
    ...besideDbos(`${children}, of one parent`, 'children', { children: 128, width: 64, peers }),
    ...besideDbos('steps under a limiter of 10', 'limited', { peers }),
    ...backlogRows(),
    ...openStepRows,
    ...waitingRows('waiting tasks', false),
    ...waitingRows('parents that wait for children', true),
  ];
}
