/**
 * Simulates how up to a thousand nodes find each other by gossip. It runs the real code of discovery, but without real connections,
 * which would need too much memory. An attempt to connect only takes as long as a handshake, and is counted.
 */
import { Discovery } from '../../src/core/discovery/discovery.ts';
import { gossip, type Strategy } from '../../src/core/discovery/index.ts';
import { ConnectionError } from '../../src/core/errors.ts';
import { Telemetry } from '../../src/core/platform/events.ts';
import type { DatagramHandlers, DatagramSocket, Env } from '../../src/core/platform/index.ts';
import { Logger } from '../../src/core/platform/logger.ts';
import { plainFormat } from '../../src/core/wire/gossip/datagram.ts';
import { GossipWire } from '../../src/core/wire/gossip/wire.ts';
import { SeededRandom, SimNetwork, simEnv, VirtualClock } from '../../src/testing/index.ts';

/**
 * When nodes send heartbeats. `beamish`: several heartbeats at the start, then one every 1 to 5 s.
 * `libcluster`: one heartbeat after each random pause of up to 5 s.
 */
export type Rule = 'beamish' | 'libcluster';

export interface ScaleOptions {
  readonly nodes: number;
  /** Share of datagrams that are lost, for each receiver, and of the packets of a handshake. */
  readonly loss: number;
  readonly rule: Rule;
  readonly seed: number;
}

export interface ScaleResult {
  /** Virtual milliseconds from the start of the last node until all nodes are connected. */
  readonly convergedMs: number;
  /** Datagrams sent until then. */
  readonly sent: number;
  /** Datagrams received by other nodes. */
  readonly received: number;
  /** Attempts to connect, and how many of them ended after the other node had already connected. */
  readonly attempts: number;
  readonly crossed: number;
}

/** All nodes start within this time. */
const STARTS_MS = 1_000;
const LATENCY_MS = [0.2, 1] as const;
/**
 * When Linux repeats a lost packet: after `SYN_RETRY_MS` for the first packet of a connection, after `DATA_RETRY_MS` for a later
 * packet. The time doubles after each loss.
 */
const SYN_RETRY_MS = 1_000;
const DATA_RETRY_MS = 200;
/** Round trips of a connection: to the port mapper (connect, look up), then to the node (connect, two of the handshake). */
const ROUND_TRIPS = [SYN_RETRY_MS, DATA_RETRY_MS, SYN_RETRY_MS, DATA_RETRY_MS, DATA_RETRY_MS] as const;
const LIBCLUSTER_PAUSE_MS = [1, 5_000] as const;
/** All nodes use one multicast group, like libcluster. By default, Beamish nodes use two groups. */
const GROUP = '233.252.1.32';
const PORT = 45_892;
const WITHIN_MS = 600_000;

export async function connectAll({ nodes, loss, rule, seed }: ScaleOptions): Promise<ScaleResult> {
  const clock = new VirtualClock();
  const random = new SeededRandom(seed);
  // Provides the environment of each node. Nothing is sent over it.
  const machines = new SimNetwork({ seed });
  const names = Array.from({ length: nodes }, (_, at) => `n${at}@10.1.${at >> 8}.${at & 255}`);
  const indexes = new Map(names.map((name, at) => [name, at]));
  const links = names.map(() => new Uint8Array(nodes));
  const degrees = new Uint32Array(nodes);
  const wanted = (nodes * (nodes - 1)) / 2;
  const tally = { made: 0, sent: 0, received: 0, attempts: 0, crossed: 0 };
  const receivers: { readonly at: number; readonly handlers: DatagramHandlers }[] = [];
  const isUp = new Uint8Array(nodes);
  const delay = () => LATENCY_MS[0] + random.fraction() * (LATENCY_MS[1] - LATENCY_MS[0]);

  /** Delivers a datagram to all receivers at the same time, as a switch does. */
  const send = (from: number, bytes: Uint8Array): void => {
    tally.sent += 1;
    const remote = { host: hostOf(names[from]!), port: PORT };
    clock.at(clock.nowMs() + delay(), () => {
      for (const { at, handlers } of receivers) {
        if (at !== from) {
          if (loss > 0 && random.chance(loss)) continue;
          tally.received += 1;
        }
        handlers.message(bytes, remote);
      }
    });
  };

  const open = async (at: number, handlers: DatagramHandlers): Promise<DatagramSocket> => ({
    host: '0.0.0.0',
    port: PORT,
    send: async (bytes) => send(at, Uint8Array.from(bytes)),
    addMembership: () => void receivers.push({ at, handlers }),
    dropMembership: () => {},
    setMulticastTtl: () => {},
    setMulticastLoopback: () => {},
    setMulticastInterface: () => {},
    close: () => {},
  });

  const connect = (from: number, peerName: string): Promise<void> =>
    new Promise((resolve, reject) => {
      tally.attempts += 1;
      const to = indexes.get(peerName)!;
      let tookMs = 0;
      for (const firstRetryMs of ROUND_TRIPS) {
        tookMs += 2 * delay();
        // The packet or its answer may be lost.
        for (let retryMs: number = firstRetryMs; random.chance(1 - (1 - loss) ** 2); retryMs *= 2)
          tookMs += retryMs;
      }
      clock.setTimeout(() => {
        if (isUp[to] === 0) reject(new ConnectionError(`${peerName} is not up`));
        else {
          if (links[from]![to] === 1) tally.crossed += 1;
          else {
            links[from]![to] = 1;
            links[to]![from] = 1;
            degrees[from]! += 1;
            degrees[to]! += 1;
            tally.made += 1;
          }
          resolve();
        }
      }, tookMs);
    });

  const begin = (at: number): void => {
    const name = names[at]!;
    const { host, log, resolver, streams } = simEnv(machines, name);
    const env: Env = {
      ...{ clock, host, log, resolver, streams },
      random: random.fork(name),
      datagrams: { open: (_options, handlers) => open(at, handlers) },
    };
    const telemetry = new Telemetry(name);
    const discovery = new Discovery({
      self: { name, port: PORT, creation: at + 4 },
      topologies: { lan: rule === 'beamish' ? gossip({ multicastAddr: GROUP }) : asLibcluster() },
      env,
      telemetry,
      logger: new Logger(log, clock, name),
      connect: (peerName) => connect(at, peerName),
      heard: () => {},
      connected: (peerName) => links[at]![indexes.get(peerName)!] === 1,
      disconnect: () => {},
      connectedNodes: () => degrees[at]!,
      names: async () => [],
    });
    isUp[at] = 1;
    void discovery.start();
  };

  let lastStartMs = 0;
  for (const at of names.keys()) {
    const startMs = random.fraction() * STARTS_MS;
    lastStartMs = Math.max(lastStartMs, startMs);
    clock.at(startMs, () => begin(at));
  }
  if (!(await clock.runUntil(() => tally.made === wanted, { withinMs: WITHIN_MS })))
    throw new Error(`only ${tally.made} of ${wanted} connections exist after ${WITHIN_MS} ms`);
  const { sent, received, attempts, crossed } = tally;
  return { convergedMs: clock.nowMs() - lastStartMs, sent, received, attempts, crossed };
}

const hostOf = (name: string): string => name.slice(name.indexOf('@') + 1);

function asLibcluster(): Strategy {
  return {
    kind: 'libcluster',
    async start({ self, env, found }) {
      const wire = new GossipWire(self, plainFormat, undefined);
      const moment = () => ({ nowMs: env.clock.nowMs(), wallMs: env.clock.wallMs() });
      const socket = await env.datagrams.open(
        { family: 'IPv4', port: PORT },
        {
          message: (bytes, remote) => {
            const word = wire.receive(bytes, moment);
            if (word.type === 'node') found(word.name, { from: remote.host });
          },
          error: () => {},
        },
      );
      socket.addMembership(GROUP);
      const sendHeartbeat = (): void => {
        for (const bytes of wire.datagrams(env.clock.wallMs(), (count) => env.random.bytes(count)))
          void socket.send(bytes, { host: GROUP, port: PORT });
        env.clock.setTimeout(sendHeartbeat, env.random.between(...LIBCLUSTER_PAUSE_MS));
      };
      sendHeartbeat();
      return { stop: () => socket.close() };
    },
  };
}
