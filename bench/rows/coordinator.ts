import type { Row } from '../row.ts';

const TYPES = 10;
const REPORTS = 50_000;

const nameOf = (nodes: number): string => `entity coordinator of ${nodes} idle nodes, ${TYPES} entity types`;

/** Only the coordinator's decisions. Each node also pays for its heartbeats, and this one for the messages. */
function idle(nodes: number, goals: Row['goals'] = []): Row {
  return {
    name: nameOf(nodes),
    unit: 'ms of processor time a second',
    needs: ['beamish'],
    goals,
    async measure(fleet) {
      const worker = await fleet.once('coordinator', () => Promise.resolve(fleet.worker('coordinator')));
      return worker.ask<number>('idle', { nodes, types: TYPES, seconds: REPORTS / nodes });
    },
  };
}

export const coordinatorRows: readonly Row[] = [idle(10), idle(100, [{ against: nameOf(10), atMost: 15 }])];
