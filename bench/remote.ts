/**
 * The workloads of calls and spawns between two nodes. Each is short, so that its systems take turns closely.
 * A case has two readings: its rate under its name, and the CPU time of both nodes under that name with `Us`.
 */
import type { Fleet, Worker } from './fleet.ts';
import { VETH } from './machine.ts';
import type { System, Workload } from './workloads.ts';

const WARM_UP_MS = 2_000;
const MEASURE_MS = 2_000;
const LOOPBACK = '127.0.0.1';
/** These addresses exist only in the namespaces of the two workers. */
const VETH_HOSTS = ['192.0.2.1', '192.0.2.2'] as const;
const NEEDS = { beamish: [], erlang: ['Erlang/OTP'], moleculer: ['moleculer'] };

interface Case {
  /** A kind of value that the server returns, or the kind of actor that the client spawns. */
  readonly load: 'number' | 'records' | 'text' | 'bytes' | 'killed' | 'brief';
  readonly size?: number;
  readonly callers: number;
}

type Cases = Readonly<Record<string, Case>>;

/** `disguised` is loopback that Beamish takes for a network. */
type Wire = 'loopback' | 'disguised' | 'veth';

function pairOf(kind: keyof typeof NEEDS, cases: Cases, wire: Wire = 'loopback'): System {
  return {
    needs: [...NEEDS[kind], ...(wire === 'veth' ? [VETH] : [])],
    async measure(fleet) {
      const [server, client] = await startPair(fleet, kind, wire);
      const cpuUs = async () => (await server.ask<number>('cpuUs')) + (await client.ask<number>('cpuUs'));
      const readings: Record<string, number> = {};
      for (const [name, { callers, ...load }] of Object.entries(cases)) {
        await client.ask('prepare', load);
        await client.ask('repeat', { callers, ms: WARM_UP_MS });
        const usBefore = await cpuUs();
        const startMs = performance.now();
        const count = await client.ask<number>('repeat', { callers, ms: MEASURE_MS });
        readings[name] = (1_000 * count) / (performance.now() - startMs);
        readings[`${name}Us`] = ((await cpuUs()) - usBefore) / count;
      }
      return readings;
    },
  };
}

async function startPair(fleet: Fleet, kind: string, wire: Wire): Promise<[server: Worker, client: Worker]> {
  const hasOwnNetwork = wire === 'veth';
  const server = fleet.start('remote', { hasOwnNetwork });
  const client = fleet.start('remote', { hasOwnNetwork });
  const [serverHost, clientHost] = hasOwnNetwork ? VETH_HOSTS : [LOOPBACK, LOOPBACK];
  if (hasOwnNetwork) {
    await server.ask('plugIn', { host: serverHost, peerPid: await client.ask('pid') });
    await client.ask('plugIn', { host: clientHost });
  }
  const both = { kind, serverHost, port: await server.ask('port'), isEncrypted: wire !== 'loopback' };
  await server.ask('start', { ...both, name: 'server', host: serverHost });
  await client.ask('start', { ...both, name: 'client', host: clientHost });
  return [server, client];
}

const besideErlang = (cases: Cases, wire?: Wire): Record<string, System> => ({
  Beamish: pairOf('beamish', cases, wire),
  Erlang: pairOf('erlang', cases, wire),
});

const manyAndOne = (many: Case): Cases => ({ many, one: { ...many, callers: 1 } });

const small: Case = { load: 'number', size: 1, callers: 64 };
const records: Case = { load: 'records', size: 1_300, callers: 64 };
const bytes: Case = { load: 'bytes', size: 100_000, callers: 64 };

const besideBoth = (many: Case): Record<string, System> => ({
  ...besideErlang(manyAndOne(many)),
  Moleculer: pairOf('moleculer', { many }),
});

export const SMALL: Workload = {
  name: 'Remote calls',
  method: `Two nodes have an OS process each, and default options. An actor on one returns its argument, here a number. In Erlang, it is
a \`gen_server\` with its mailbox off the heap. Moleculer uses its TCP transporter, without a broker. One answer is compared with the
argument. Then the callers warm up for two seconds, and are measured for two more.`,
  systems: besideBoth(small),
};

export const RECORDS: Workload = {
  name: 'Records',
  method:
    'The argument is a list of objects, or maps in Erlang. Each has an integer, a float, a string and a list of two strings.',
  systems: besideBoth(records),
};

export const TEXT: Workload = {
  name: 'Text',
  method: 'The argument is a string of ASCII, or a binary in Erlang.',
  systems: besideErlang(manyAndOne({ ...bytes, load: 'text' })),
};

export const BYTES: Workload = {
  name: 'Bytes',
  method: 'The argument is a `Buffer` of random bytes, or a binary in Erlang.',
  systems: besideErlang(manyAndOne(bytes)),
};

export const MEGABYTE: Workload = {
  name: 'A megabyte',
  method: 'The same, at ten times the size.',
  systems: besideErlang(manyAndOne({ ...bytes, size: 1_000_000 })),
};

export const SPAWNS: Workload = {
  name: 'Remote spawns',
  method:
    "Each caller waits for the pid, but not for the process to end. Erlang's `spawn/4` starts a bare process.",
  systems: besideErlang({ killed: { load: 'killed', callers: 64 }, brief: { load: 'brief', callers: 64 } }),
};

export const ENCRYPTED: Workload = {
  name: 'Encrypted calls',
  method: `The CPU time is that of both nodes. Both connections use loopback. For the encrypted one, the caller reports another address for its
socket, so the nodes switch to TLS.`,
  systems: {
    Beamish: pairOf('beamish', { small, bytes }, 'disguised'),
    'plain text': pairOf('beamish', { small, bytes }),
  },
};

export const NETWORK: Workload = {
  name: 'Across a network',
  method: `Each node has a network namespace, and a veth pair joins the two. With default options, Beamish encrypts there, and Erlang does
not.`,
  systems: besideErlang({ small, records, bytes }, 'veth'),
};
