/** The ten rows with which RESULTS.md opens. `npm run bench -- --headline` measures them. */
import type { Figure, Results } from './results.ts';

/** Names of rows, by their labels. */
export type Labelled = Readonly<Record<string, string>>;

export interface Headline {
  /** What the row measures, for a reader who does not know the benchmark. */
  readonly what: string;
  readonly row: string;
  readonly peers?: Labelled;
}

const DURABLE_PEERS = ['workerd', 'rivetkit', 'Restate', 'DBOS'];
const durable = (keys: string, label: string): string => `durable calls, HTTP, ${keys}, ${label}`;
const steps = (label: string): string => `tasks, steps of 64 runs at a time with 5 steps each, ${label}`;
const remote = (label: string): string => `calls by 64 callers, ${label}`;

const ONE_KEY: Labelled = Object.fromEntries(DURABLE_PEERS.map((peer) => [peer, durable('one key', peer)]));
const MANY_KEYS: Labelled = Object.fromEntries(
  DURABLE_PEERS.map((peer) =>
    peer === 'rivetkit'
      ? ['rivetkit (100 keys)', durable('1,000 keys', 'rivetkit with only 100 keys')]
      : [peer, durable('1,000 keys', peer)],
  ),
);
const WORKFLOWS: Labelled = { DBOS: steps('DBOS') };
const RPC: Labelled = {
  Moleculer: remote('moleculer, TCP'),
  HTTP: remote('HTTP, keep-alive'),
  gRPC: remote('gRPC'),
};

export const HEADLINES: readonly Headline[] = [
  { what: 'Durable calls to one key, `local()`', row: durable('one key', 'local()'), peers: ONE_KEY },
  { what: 'Durable calls to one key, `postgres()`', row: durable('one key', 'postgres()'), peers: ONE_KEY },
  { what: 'Durable calls to 1,000 keys, `local()`', row: durable('1,000 keys', 'local()'), peers: MANY_KEYS },
  {
    what: 'Durable calls to 1,000 keys, `postgres()`',
    row: durable('1,000 keys', 'postgres()'),
    peers: MANY_KEYS,
  },
  {
    what: 'Steps of tasks on PostgreSQL: 64 runs at a time, 5 steps each',
    row: steps('postgres()'),
    peers: WORKFLOWS,
  },
  { what: 'Calls to an entity on the same node, without persistence', row: 'entity calls, on this node' },
  { what: 'Calls to an actor on another node, by 64 callers', row: remote('Beamish to Beamish'), peers: RPC },
  {
    what: 'Failover: one of five nodes is killed, until all of 100,000 entities have answered',
    row: 'entities, all of 100,000 answer after one of five nodes was killed',
  },
  { what: 'Memory of an idle entity', row: 'idle entity with state, sqlite()' },
  {
    what: 'Rooms: CPU time to send an event to 1,000 browsers on another node, relative to plain `ws` servers',
    row: 'rooms: an event to 1,000 browsers on another node, CPU of both servers',
  },
];

export interface Panel {
  readonly title: string;
  readonly subtitle: string;
  readonly ours: Labelled;
  readonly peers: Labelled;
}

const durablePanel = (keys: string, peers: Labelled): Panel => ({
  title: `Durable calls to ${keys}`,
  subtitle: 'calls per second over HTTP, 64 callers, 2 ms per sync',
  ours: { 'Beamish, local': durable(keys, 'local()'), 'Beamish, PostgreSQL': durable(keys, 'postgres()') },
  peers,
});

/** What headline.svg shows. */
export const PANELS: readonly Panel[] = [
  durablePanel('one key', ONE_KEY),
  durablePanel('1,000 keys', MANY_KEYS),
  {
    title: 'Steps of tasks on PostgreSQL',
    subtitle: 'steps per second, 64 runs at a time, 5 steps each',
    ours: { Beamish: steps('postgres()') },
    peers: WORKFLOWS,
  },
  {
    title: 'Calls between two nodes',
    subtitle: 'calls per second, 64 callers',
    ours: { Beamish: remote('Beamish to Beamish') },
    peers: RPC,
  },
];

/** The figure of the last run that has measured the row. */
export const latest = ({ figures }: Results, row: string): Figure | undefined =>
  figures.filter(({ name }) => name === row).sort((a, b) => b.run - a.run)[0];

/** Figures of different runs cannot be compared, so this leaves out the rows that `run` has not measured. */
export const ofRun = ({ figures }: Results, run: number, rows: Labelled = {}): [string, Figure][] =>
  Object.entries(rows).flatMap(([label, row]) =>
    figures
      .filter((figure) => figure.name === row && figure.run === run)
      .map((figure): [string, Figure] => [label, figure]),
  );
