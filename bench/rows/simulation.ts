import type { Row } from '../row.ts';

const NODES = 5;
const VIRTUAL_MS = 600_000;
const FASTER_AT_LEAST = 1_000;
const PLANS = 100;
const STEPS = 20;
const PLANS_AT_MOST_S = 30;
const MEMBERS = 1_000;
const MEMBERS_AT_MOST_S = 30;
const SERVICE_RUNS = 60;
const SERVICE_RUNS_AT_LEAST = 5;
const DAY_MS = 86_400_000;
const DAYS_AT_MOST_S = 1;

const SIMULATED = `simulated cluster of ${NODES}`;

/** Measures how many times faster than real time a simulated cluster runs. */
function pace(name: string, everyMs: number, goals: Row['goals'] = []): Row {
  return {
    name,
    unit: 'times real time',
    needs: ['beamish'],
    goals,
    async measure(fleet) {
      const worker = await fleet.once('simulation', () => Promise.resolve(fleet.worker('simulation')));
      return (
        VIRTUAL_MS / (await worker.ask<number>('cluster', { nodes: NODES, virtualMs: VIRTUAL_MS, everyMs }))
      );
    },
  };
}

/** Measures in a new process, because a test also runs before V8 has compiled the code. */
function waiting(days: number, nodes: number): Row {
  return {
    name: `${days} simulated days of a task that waits, ${nodes} ${nodes === 1 ? 'node' : 'nodes'}`,
    unit: 's of processor time',
    needs: ['beamish'],
    goals: [{ atMost: DAYS_AT_MOST_S }],
    once: true,
    async measure(fleet) {
      const worker = fleet.worker('simulation');
      try {
        return (await worker.ask<number>('days', { nodes, virtualMs: days * DAY_MS })) / 1_000;
      } finally {
        await worker.end();
      }
    },
  };
}

export const simulationRows: readonly Row[] = [
  pace(`${SIMULATED}, idle`, 0, [{ atLeast: FASTER_AT_LEAST }]),
  pace(`${SIMULATED}, one call per node and second`, 1_000),
  waiting(3, 1),
  waiting(3, 3),
  waiting(30, 3),
  {
    name: 'HTTP service with a database under a seed',
    unit: 'runs/s of processor time',
    needs: ['beamish', 'service'],
    goals: [{ atLeast: SERVICE_RUNS_AT_LEAST }],
    once: true,
    async measure(fleet) {
      const worker = fleet.worker('service');
      try {
        return SERVICE_RUNS / (await worker.ask<number>('runs', { count: SERVICE_RUNS }));
      } finally {
        await worker.end();
      }
    },
  },
  {
    name: `${PLANS} simulations of ${NODES} nodes with ${STEPS} faults each`,
    unit: 's',
    needs: ['beamish'],
    goals: [{ atMost: PLANS_AT_MOST_S }],
    once: true,
    async measure(fleet) {
      const worker = fleet.worker('simulation');
      try {
        return (await worker.ask<number>('plans', { count: PLANS, nodes: NODES, steps: STEPS })) / 1_000;
      } finally {
        await worker.end();
      }
    },
  },
  {
    name: `simulation of ${MEMBERS.toLocaleString('en')} nodes that find each other`,
    unit: 's',
    needs: ['beamish'],
    goals: [{ atMost: MEMBERS_AT_MOST_S }],
    once: true,
    async measure(fleet) {
      // The code of this simulation is in `spec/` and is TypeScript, so the worker needs `tsx`.
      const worker = fleet.worker('simulation', ['--import', import.meta.resolve('tsx')]);
      try {
        return (await worker.ask<number>('membership', { nodes: MEMBERS })) / 1_000;
      } finally {
        await worker.end();
      }
    },
  },
];
