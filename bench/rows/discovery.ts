import { setTimeout as sleep } from 'node:timers/promises';
import { freeUdpPort } from '../../spec/support/ports.ts';
import { median, type Row } from '../row.ts';

const STARTS = 10;
const AT_MOST_MS = 50;
const OLD = 'gossip1@127.0.0.1';
const LISTENER = 'listener@127.0.0.1';

const NAMES = 1_000;
const MEASURE_FOR_MS = 5_000;
/** Warm up first at ten times the rate, so that V8 compiles the code. */
const WARM_FOR_MS = 2_500;
const WARM_PACE = 10;
/**
 * Then wait for the first full garbage collection, eight seconds after the start of a process. It takes as
 * much processor time as eight seconds of heartbeats.
 */
const SETTLE_FOR_MS = 8_000;
/** Time to read the last datagrams. */
const UNREAD_FOR_MS = 200;
const GROUPS = ['230.1.1.251', '233.252.1.32'];
/** In per cent of a core. */
const CPU_AT_MOST = 4;

const rowName = (receiver: string) => `heartbeats of ${NAMES.toLocaleString('en')} nodes, ${receiver}`;
const BARE_SOCKET = 'bare socket';

/**
 * Without `options`, a bare socket only counts the datagrams, which shows the cost of waking up for each
 * datagram.
 */
function receiving(form: 'plain' | 'encrypted' | 'sealed', options?: Record<string, unknown>): Row {
  return {
    name: rowName(options === undefined ? BARE_SOCKET : form),
    unit: '% of a core',
    needs: ['beamish'],
    goals: options === undefined ? [] : [{ atMost: CPU_AT_MOST }],
    async measure(fleet) {
      // Use a separate port. Otherwise the nodes of other measurements would try to connect to these names.
      const port = await freeUdpPort();
      const names = Array.from({ length: NAMES }, (_, i) => `node-${i}@10.0.${i >> 8}.${i & 255}`);
      const listener = fleet.fresh();
      const crowd = fleet.worker('crowd');
      try {
        const gossipOptions = { port, multicastIf: '127.0.0.1', ...options };
        if (options === undefined) await listener.ask('listenAlone', { ...gossipOptions, groups: GROUPS });
        else
          await listener.ask('gossipAmong', { ...(await fleet.nodeOptions(LISTENER)), names, gossipOptions });
        const sendHeartbeats = (ms: number, pace: number) =>
          crowd.ask<number>('sendHeartbeats', {
            names,
            form,
            port,
            groups: GROUPS,
            multicastIf: '127.0.0.1',
            ms,
            pace,
          });
        const soFar = async () => {
          await sleep(UNREAD_FOR_MS);
          return listener.ask<{ cpuMs: number; received: number }>('cpuMs');
        };
        await sendHeartbeats(WARM_FOR_MS, WARM_PACE);
        await sendHeartbeats(SETTLE_FOR_MS, 1);
        const before = await soFar();
        const sent = await sendHeartbeats(MEASURE_FOR_MS, 1);
        const after = await soFar();
        if (after.received - before.received < sent * 0.99) throw new Error('heartbeats were lost');
        return ((after.cpuMs - before.cpuMs) / MEASURE_FOR_MS) * 100;
      } finally {
        await Promise.all([listener.end(), crowd.end()]);
      }
    },
  };
}

export const discoveryRows: readonly Row[] = [
  {
    name: 'first heartbeat to connected',
    unit: 'ms',
    needs: ['beamish'],
    goals: [{ atMost: AT_MOST_MS }],
    async measure(fleet) {
      const gossipOptions = {
        port: await fleet.gossipPort(),
        multicastAddr: '230.1.1.251',
        multicastIf: '127.0.0.1',
      };
      const newNode = await fleet.once('newNode', async () => {
        await fleet.fresh().ask('startGossiping', { ...(await fleet.nodeOptions(OLD)), gossipOptions });
        return fleet.fresh();
      });
      const all: number[] = [];
      for (let i = 0; i < STARTS; i++) {
        const options = await fleet.nodeOptions(`new${process.hrtime.bigint()}@127.0.0.1`);
        all.push(await newNode.ask<number>('connectMs', { ...options, peer: OLD, gossipOptions }));
      }
      return median(all);
    },
  },
  receiving('plain'),
  receiving('plain', {}),
  receiving('encrypted', { secret: 'secret' }),
  receiving('sealed', { secret: 'secret', seal: 'secretbox' }),
];
