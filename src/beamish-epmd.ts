/**
 * The port mapper as a program of its own, for machines where Erlang nodes run beside Beamish nodes.
 * `epmd/server.ts` starts it, and gives it all sockets of the port mapper that was part of a node. It ends
 * when no node has been registered for a while.
 */

import type { ConnectionState } from './core/epmd/mapper.ts';
import { startEmbeddedEpmd } from './core/epmd/server.ts';
import { Telemetry } from './core/platform/events.ts';
import { DEFAULT_LIMITS } from './core/platform/limits.ts';
import { Logger } from './core/platform/logger.ts';
import { clock } from './core/platform/node/clock.ts';
import { host } from './core/platform/node/host.ts';
import { random } from './core/platform/node/index.ts';
import { streams } from './core/platform/node/streams.ts';
import { receiveSockets } from './core/platform/node/successor.ts';

/**
 * When an Erlang node starts, it checks whether a port mapper runs, and registers a moment later. So this
 * program must not end at once.
 */
const CHECK_MS = 10_000;
/** The program may get its sockets while nodes still register again after the end of another port mapper. */
const SETTLE_MS = 3_000;

const server = await startEmbeddedEpmd({
  streams,
  clock,
  random,
  host,
  telemetry: new Telemetry('epmd'),
  logger: new Logger({ write: () => {} }, clock, 'epmd'),
  addresses: [],
  port: 0,
  maxSockets: DEFAULT_LIMITS.unauthenticatedSockets,
  settleMs: SETTLE_MS,
});
receiveSockets({
  accept: (stream, state) => server.accept(stream, state as ConnectionState | undefined),
  adopt: (listener, followsNodes) => server.adopt(listener, followsNodes === true),
});

let wasEmpty = false;
const check = (): void => {
  const isEmpty = server.registrations().length === 0;
  if (isEmpty && wasEmpty) process.exit();
  wasEmpty = isEmpty;
  // The machine may have got an address.
  server.serveNodes();
  clock.setTimeout(check, CHECK_MS);
};
clock.setTimeout(check, CHECK_MS);
