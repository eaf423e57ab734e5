import { hostOf } from '../../core/node-name.ts';
import type { Env, Resolver, StopSignals } from '../../core/platform/index.ts';
import { watchLife } from '../../durable/entity/operations/states/users.ts';
import { EscapeError } from './escapes.ts';
import { whereCalled } from './functions/callers.ts';
import { type Guest, type GuestProcess, giveDispatcher, guestsOfNodes } from './functions/index.ts';
import { shortName } from './machine.ts';
import type { SimNetwork } from './network.ts';
import { type ClockSkew, SimProcess } from './process.ts';
import type { SeededRandom } from './seeded-random.ts';
import { simDatagrams } from './sim-datagrams.ts';
import { SimLog } from './sim-log.ts';
import { catchErrorsOf, simRejections } from './sim-rejections.ts';
import { simStreams } from './sim-streams.ts';

const MIB = 1024 * 1024;

/**
 * The environment of one simulated process, for the option `env` of `startNode`. It can also pause and end
 * the process.
 */
export interface SimEnv extends Env {
  /** Random numbers, which follow from the seed of the network. */
  readonly random: SeededRandom;
  /** What the functions of Node.js know about its code. @internal */
  readonly guest: Guest;
  /** Writes the log lines of the process to the timeline. */
  readonly log: SimLog;
  /** Whether the process still runs. */
  readonly isAlive: boolean;
  /**
   * Ends the process at once.
   * @param silently - true: like a power failure; its connections stay open at the other ends. False: its
   *   machine closes them.
   */
  kill(silently: boolean): void;
  /** Stops all its code until `resume`, as SIGSTOP does. Its sockets stay open. */
  pause(): void;
  /** Continues after `pause`. */
  resume(): void;
  /** Whether the process is paused. */
  readonly isPaused: boolean;
  /** Makes the clock of the process wrong. */
  skew(skew: ClockSkew): void;
}

/** Options of `simEnv`. */
export interface SimEnvOptions {
  /** Environment variables of the process. @default none */
  readonly variables?: Readonly<Record<string, string>>;
  /** Content of the file `~/.erlang.cookie`. @default "simulation" */
  readonly cookie?: string;
  /** What the operating system gives to a program. @internal */
  readonly process?: GuestProcess;
  /** @internal */
  readonly stopSignals?: StopSignals;
  /** Called with each node that the program has started. @internal */
  readonly started?: (node: unknown) => void;
  /** Calls each callback of the process. @internal */
  readonly around?: (fn: () => void) => void;
  /** False for a process that is not a node, such as a separate port mapper. @default true */
  readonly isNode?: boolean;
}

/**
 * Creates a process on a simulated network, and returns its environment for `startNode({ env })`. The host
 * part of the node's name is its machine; nodes with the same host part share its ports and its port mapper.
 *
 * `SimCluster` does this for you. Use it directly to test code below the level of nodes:
 *
 * ```ts
 * import { SimNetwork, simEnv } from 'beamish/testing';
 *
 * const network = new SimNetwork({ latencyMs: 5 });
 * const { streams } = simEnv(network, 'a@a.sim');
 * const listener = await network.clock.run(streams.listen({ port: 0 }, (stream) => stream.end()));
 * console.log(listener.port);
 * ```
 */
export function simEnv(network: SimNetwork, nodeName: string, options: SimEnvOptions = {}): SimEnv {
  const machine = network.machine(hostOf(nodeName));
  const start = machine.processes.filter(({ name }) => name === nodeName).length + 1;
  const { variables = {}, cookie = 'simulation', isNode = true } = options;
  const owner = new SimProcess(nodeName, machine, network.clock, network.entered, { isNode });
  // A restarted node gets other random numbers than before, as in reality.
  const random = (part: string) => network.random.fork(`${part} ${nodeName} ${start}`);
  const env: SimEnv = {
    clock: owner.clock,
    random: random('process'),
    streams: simStreams(network, owner),
    datagrams: simDatagrams(network, owner),
    resolver: simResolver(network, owner),
    host: {
      hostname: () => machine.name.split('.')[0]!,
      variable: (name) => variables[name] ?? network.nodeVariables.get(name),
      cookie: () => cookie,
      interfaces: () => machine.interfaces(),
      // All simulated processes share one heap. Fixed numbers keep the simulation deterministic.
      memory: () => ({
        residentBytes: 64 * MIB,
        heapBytes: 32 * MIB,
        heapUsedBytes: 16 * MIB,
        externalBytes: 8 * MIB,
      }),
      output: (text) => {
        if (owner.isAlive) network.timeline.record(nodeName, 'output', text);
      },
    },
    log: new SimLog(owner, network.timeline),
    isSimulated: options.process === undefined,
    rejections: simRejections(owner, network.clock),
    // The watchdog reports handlers that run for too long. Here, no virtual time passes while a handler runs.
    watchdog: { start: () => ({ run: (process, fn) => fn(process), stop: () => Promise.resolve() }) },
    get isAlive() {
      return owner.isAlive;
    },
    get isPaused() {
      return owner.isPaused;
    },
    kill: (silently) => owner.kill(silently),
    pause: () => owner.pause(),
    resume: () => owner.resume(),
    skew: (skew) => owner.skew(skew),
    get guest() {
      return guest;
    },
    started: options.started,
    ...(options.stopSignals && { stopSignals: options.stopSignals }),
  };
  owner.around = options.around;
  watchLife(owner.clock, () => owner.isAlive);
  const guest: Guest = {
    name: nodeName,
    env,
    random: random('code'),
    pools: random('pools'),
    work: network.clock.work,
    disk: machine.folder,
    testFolder: network.testFolder,
    sharedClock: network.clock,
    process: options.process,
    isAlive: () => owner.isAlive,
    run: (fn) => owner.run(fn),
    usesStreams: () => {
      if (!owner.usesStreams) catchErrorsOf(owner);
      owner.usesStreams = true;
    },
    tell(event, text) {
      if (this.isAlive()) network.timeline.record(nodeName, event, `${shortName(nodeName)} -> ${text}`);
    },
    asks() {
      const { asker } = network.story;
      return (answer) => asker !== undefined && network.story.answers(asker, answer);
    },
    failsRequest: (service) => network.story.fails(network.story.asker, service),
    onEnd: (close) => owner.onEnd(close),
    refuse(what, why, where = whereCalled() ?? 'an unknown line') {
      network.refused(what, where, why);
      throw new EscapeError(what, where, nodeName, why);
    },
  };
  owner.guest = guest;
  guestsOfNodes.set(env.clock, guest);
  if (options.process !== undefined) owner.clock.setImmediate(() => giveDispatcher(guest));
  return env;
}

function simResolver(network: SimNetwork, owner: SimProcess): Resolver {
  /** Answers in a later turn, as a real resolver does. */
  const answer = <T>(look: () => T): Promise<T> =>
    new Promise((resolve, reject) => {
      owner.clock.setImmediate(() => {
        try {
          resolve(look());
        } catch (error) {
          reject(error);
        }
      });
    });
  return {
    lookup: (host) => answer(() => network.addressesOf(host, owner.machine)),
    addresses: (name) => answer(() => network.addressesOf(name, owner.machine)),
    services: (name) => answer(() => network.servicesOf(name, owner.machine)),
  };
}
