/** Bare sockets of Node.js: the upper limit for every protocol that uses them. */
import type { Row } from '../row.ts';

export const SOCKET_ROUND_TRIPS = 'bare socket, round trips';

const ROUND_TRIPS = 10_000;
const FRAMES = 10_000_000;
const MEBIBYTES = 1_500;

export const socketRows: readonly Row[] = [
  {
    name: SOCKET_ROUND_TRIPS,
    unit: 'round trips/s',
    needs: [],
    async measure(fleet) {
      const { client, port } = await fleet.sockets();
      return (ROUND_TRIPS * 1000) / (await client.ask<number>('roundTrips', { port, count: ROUND_TRIPS }));
    },
  },
  {
    name: 'bare socket, 44-byte frames',
    unit: 'frames/s',
    needs: [],
    async measure(fleet) {
      const { client, port } = await fleet.sockets();
      return (FRAMES * 1000) / (await client.ask<number>('frames', { port, count: FRAMES }));
    },
  },
  {
    name: 'bare socket, bytes',
    unit: 'MiB/s',
    needs: [],
    async measure(fleet) {
      const { client, port } = await fleet.sockets();
      return (MEBIBYTES * 1000) / (await client.ask<number>('bytes', { port, mebibytes: MEBIBYTES }));
    },
  },
];
