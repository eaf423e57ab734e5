import { onTestFinished } from 'vitest';
import { Discovery } from '../../../src/core/discovery/discovery.ts';
import { gossip } from '../../../src/core/discovery/gossip.ts';
import type { GossipOptions } from '../../../src/core/discovery/gossip-options.ts';
import { Telemetry } from '../../../src/core/platform/events.ts';
import type { DatagramSocket, Env, LogRecord } from '../../../src/core/platform/index.ts';
import { Logger } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { datagrams } from '../../../src/core/platform/node/udp.ts';

/** Opens a socket on a free gossip port. It keeps the port until the test ends. */
export async function freeGossipPort(): Promise<{ port: number; socket: DatagramSocket }> {
  const socket = await datagrams.open({ family: 'IPv4', port: 0 }, { message() {}, error() {} });
  onTestFinished(() => socket.close());
  return { port: socket.port, socket };
}

/** Starts discovery without the rest of a node. `heard` resolves when discovery has tried to connect to all the given names. */
export async function seeker(name: string, options: GossipOptions, env: Env = platformEnv()) {
  const lines: LogRecord[] = [];
  const log = { write: (record: LogRecord) => void lines.push(record) };
  const telemetry = new Telemetry(name);
  const logger = new Logger(log, env.clock, name);
  const up = new Set<string>();
  const ports = new Map<string, number>();
  const waiting: { readonly names: readonly string[]; readonly resolve: () => void }[] = [];
  const discovery = new Discovery({
    self: { name, port: 1, creation: 1 },
    topologies: { lan: gossip(options) },
    env,
    telemetry,
    logger,
    connect: async (peer, whereabouts) => {
      up.add(peer);
      if (whereabouts?.port !== undefined) ports.set(peer, whereabouts.port);
      for (const { names, resolve } of waiting) if (names.every((one) => up.has(one))) resolve();
    },
    heard: () => {},
    connected: (peer) => up.has(peer),
    disconnect: (peer) => void up.delete(peer),
    connectedNodes: () => up.size,
    names: async () => [],
  });
  await discovery.start();
  onTestFinished(() => discovery.stop());
  const heard = (...names: string[]): Promise<void> =>
    new Promise((resolve) => {
      if (names.every((one) => up.has(one))) resolve();
      else waiting.push({ names, resolve });
    });
  return { discovery, telemetry, logger, lines, up, ports, heard };
}
