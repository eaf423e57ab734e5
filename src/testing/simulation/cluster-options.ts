import { resolveStrict } from '../../durable/options.ts';
import { NETWORK_OPTIONS, type SimNetworkOptions } from './network.ts';

/**
 * Options of a simulated cluster: the seed, the settings of all network links, and how strict the simulation
 * is.
 */
export interface SimClusterOptions extends SimNetworkOptions {
  /**
   * Encodes and decodes messages between processes of one node, as if they went over the network. A test then
   * fails if it sends a value that cannot be encoded, such as a function. @default true
   */
  readonly encodeLocal?: boolean;
  /**
   * The default of the option `strict` for all nodes, including those that programs start. In a simulation, a
   * task is then also stuck if its body reads the clock or randomness, even if only a library there reads
   * them for its own use, as the AI SDK does. The timestamps that `console`, pino, winston, Bunyan, consola
   * and `debug` add are allowed.
   * @default the test's environment variable `BEAMISH_STRICT`, else false
   */
  readonly strict?: boolean;
  /**
   * What happens when simulated code uses clocks, timers, randomness, files or the network of Node.js.
   * `'virtual'`: these belong to the simulated node whose code runs, and the running `advance`, `run` or
   * `until` rejects with an `EscapeError` if the code uses something that cannot be simulated. `'error'`: it
   * rejects at each use. `'record'`: the timeline gets an event, and the code uses the real functions.
   * `'ignore'`: it uses them. With these two, the same seed can give another run. @default 'virtual'
   */
  readonly escapes?: 'virtual' | 'error' | 'record' | 'ignore';
  /**
   * The command that error messages show, to run the simulation again. @default a command that runs the file
   * of the test again
   */
  readonly replay?: string;
  /**
   * Whether `report` can show the nodes at each moment of the run. Recording changes no event, and makes the
   * run a few percent slower. It reads the state of your actors as the dashboard does, so it calls their
   * `onGetState`. With more than 100 nodes, the report has only the events. @default true
   */
  readonly record?: boolean;
  /**
   * Skips time in which the nodes would only exchange heartbeats, so that days of waiting take a moment.
   * Timers, alarms and clocks stay exact. Nothing is skipped while a fault lasts, on a network with `loss` or
   * `garble`, for 90 s after a node or a link has changed, or between events that are less than 10 s apart: a
   * `setInterval` of a second prevents it. Set it to false to run every heartbeat.
   * @default true
   */
  readonly skipIdle?: boolean;
  /**
   * Whether a loss of power can lose or tear writes to files that were not synced. It is the default of
   * `crash`, and applies to `restart` of a running node. An asynchronous sync then takes up to 5 ms.
   * @default false, and true in `explore`
   */
  readonly loseUnsynced?: boolean;
}

export const CLUSTER_OPTIONS = [
  'loseUnsynced',
  'encodeLocal',
  'escapes',
  'record',
  'replay',
  'skipIdle',
  'strict',
  ...NETWORK_OPTIONS,
];

export const isStrict = (given: boolean | undefined): boolean =>
  resolveStrict(given, process.env.BEAMISH_STRICT);

/** Options of `SimCluster.crash`. */
export interface CrashOptions {
  /**
   * True: the machine loses power, and tells nobody. False: only the program ends. Its machine closes the
   * connections, and keeps all writes. @default true
   */
  readonly silently?: boolean;
  /**
   * Whether writes of the last 30 s that were not synced can be lost, cut short or filled with zeros, as on
   * ext4 and XFS. The seed decides, and the timeline says what was lost. This applies to the files in the
   * machine's folder, when no other node or program runs on the machine any more.
   * @default the option `loseUnsynced` of the cluster
   */
  readonly loseUnsynced?: boolean;
}
