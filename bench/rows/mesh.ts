import { setTimeout as sleep } from 'node:timers/promises';
import { freeUdpPort } from '../../spec/support/ports.ts';
import type { GossipOptions } from '../../src/index.ts';
import type { Fleet } from '../fleet.ts';
import type { Row } from '../row.ts';
import type { Worker } from '../worker.ts';

const NODES = 30;

const IDLE_PEERS = 10;
/**
 * Pause before the measurement. Soon after its start, a process still compiles code, and collects its whole
 * heap twice.
 */
const SETTLE_FOR_MS = 30_000;
const IDLE_FOR_MS = 30_000;
/** In per cent of a core. */
const IDLE_AT_MOST = 0.2;

interface Joined {
  /** Wall clock in ms at the start of the node, and when it was connected to all others. */
  readonly startedAtMs: number;
  readonly fullAtMs: number;
}

interface Mesh {
  readonly ms: number;
  readonly datagrams: number;
  readonly attempts: number;
}

/** The latest result. Three rows share it. */
const last = new WeakMap<Fleet, Mesh>();

async function join(
  fleet: Fleet,
  name: string,
  workers: readonly Worker[],
  options: GossipOptions = {},
): Promise<readonly Joined[]> {
  const gossipOptions = { port: await freeUdpPort(), multicastIf: '127.0.0.1', ...options };
  // Start Node.js in all processes first, because that would take most of the time.
  await Promise.all(workers.map((worker) => worker.ask('ready')));
  return await Promise.all(
    workers.map(async (worker, i) => {
      const options = await fleet.nodeOptions(`${name}${i}@127.0.0.1`);
      return worker.ask<Joined>('joinMesh', { ...options, gossipOptions, peers: workers.length - 1 });
    }),
  );
}

async function formMesh(fleet: Fleet): Promise<Mesh> {
  const workers = Array.from({ length: NODES }, () => fleet.fresh());
  try {
    const joined = await join(fleet, 'mesh', workers, { multicastAddr: '230.1.1.251' });
    const counters = await Promise.all(
      workers.map((worker) => worker.ask<Readonly<Record<string, number>>>('counters')),
    );
    const sum = (name: string) => counters.reduce((total, one) => total + (one[name] ?? 0), 0);
    return {
      ms: Math.max(...joined.map((one) => one.fullAtMs)) - Math.max(...joined.map((one) => one.startedAtMs)),
      datagrams: sum('gossip.sent'),
      attempts: sum('discovery.connected') + sum('discovery.connect_failed'),
    };
  } finally {
    await Promise.all(workers.map((worker) => worker.end()));
  }
}

/** Measures now if the row of the full mesh was not selected. */
async function lastOf(fleet: Fleet): Promise<Mesh> {
  const mesh = last.get(fleet) ?? (await formMesh(fleet));
  last.set(fleet, mesh);
  return mesh;
}

/** In per cent of a core. */
async function idleCost(fleet: Fleet): Promise<number> {
  const workers = Array.from({ length: IDLE_PEERS + 1 }, () => fleet.fresh());
  try {
    await join(fleet, 'idle', workers);
    const cpuMs = async () => {
      const used = await Promise.all(workers.map((worker) => worker.ask<{ cpuMs: number }>('cpuMs')));
      return used.reduce((total, one) => total + one.cpuMs, 0) / workers.length;
    };
    await sleep(SETTLE_FOR_MS);
    const before = await cpuMs();
    await sleep(IDLE_FOR_MS);
    return (((await cpuMs()) - before) / IDLE_FOR_MS) * 100;
  } finally {
    await Promise.all(workers.map((worker) => worker.end()));
  }
}

export const meshRows: readonly Row[] = [
  {
    name: `idle node with ${IDLE_PEERS} peers`,
    unit: '% of a core',
    needs: ['beamish'],
    once: true,
    goals: [{ atMost: IDLE_AT_MOST }],
    measure: idleCost,
  },
  {
    name: `${NODES} processes, last start to full mesh`,
    unit: 'ms',
    needs: ['beamish'],
    async measure(fleet) {
      const mesh = await formMesh(fleet);
      last.set(fleet, mesh);
      return mesh.ms;
    },
  },
  {
    name: `${NODES} processes, datagrams sent`,
    unit: 'datagrams',
    needs: ['beamish'],
    measure: async (fleet) => (await lastOf(fleet)).datagrams,
  },
  {
    name: `${NODES} processes, attempts for ${(NODES * (NODES - 1)) / 2} links`,
    unit: 'attempts',
    needs: ['beamish'],
    // In the worst case, both nodes of each pair try to connect.
    goals: [{ atMost: NODES * (NODES - 1) }],
    measure: async (fleet) => (await lastOf(fleet)).attempts,
  },
];
