/**
 * Opens TCP connections in the simulated network, with the errors and retries of Linux. A node gets a
 * `Stream` (`stream-end.ts`), and a socket of Node.js gets a `TcpSocket` (`socket-end.ts`). Each kind can
 * connect to the other.
 */
import { ConnectionError } from '../../core/errors.ts';
import type { Listener, StreamConnectOptions, Streams } from '../../core/platform/streams.ts';
import { waitFor } from '../../core/platform/wait.ts';
import type { Tcp } from './functions/index.ts';
import { isAny, isLoopback, LOOPBACK, type Machine, systemError } from './machine.ts';
import { EPMD_PORT, type SimNetwork } from './network.ts';
import { type End, type EndAddress, joinEnds, type Route } from './pipe.ts';
import type { SimProcess } from './process.ts';
import { SocketEnd } from './socket-end.ts';
import { SimStream } from './stream-end.ts';

/** Time until a first packet (SYN) without an answer is sent again. It doubles each time, as on Linux. */
const FIRST_SYN_RETRY_MS = 1_000;
/** Linux gives up after six such retries. */
const SYSTEM_TIMEOUT_MS = 127_000;

type MakeEnd<E extends End> = (local: EndAddress, remote: EndAddress, isMapper: boolean) => E;

/** Where a process listens, and what it does with connections. */
interface Binding<E extends End = End> {
  readonly host: string;
  readonly port: number;
  /** Whether clients reach it at addresses of IPv4, and of IPv6. */
  readonly families: readonly (4 | 6)[];
  readonly makeEnd: MakeEnd<E>;
  accept(end: E): void;
}

interface Dial<E extends End> extends StreamConnectOptions {
  readonly localPort?: number | undefined;
  /** Returns the machine, if there is one, and its address. @throws if the name is unknown */
  find(): readonly [Machine | undefined, string];
  readonly makeEnd: MakeEnd<E>;
}

const familyOf = (address: string): 4 | 6 => (address.includes(':') ? 6 : 4);
const codeOf = (error: ConnectionError): string => (error.cause as { code: string }).code;

export function simStreams(network: SimNetwork, process: SimProcess): Streams & { readonly tcp: Tcp } {
  const makeEnd: MakeEnd<SimStream> = (...ends) => new SimStream(network, ...ends);
  return {
    tcp: simTcp(network, process),
    listen: ({ host: given = '0.0.0.0', port }, accept) =>
      new Promise((resolve, reject) => {
        const host = isLoopback(given) ? LOOPBACK : given;
        // As in Node.js, the port is taken at once, and the callback comes in a later turn.
        const listener = bind(network, process, { host, port, families: [4, 6], makeEnd, accept });
        process.clock.setImmediate(() => {
          if (listener instanceof Error) reject(listener);
          else resolve(listener);
        });
      }),
    connect(options) {
      const { host } = options;
      const find = (): readonly [Machine | undefined, string] => {
        const machine = network.reach(host, process.machine);
        return [machine, isLoopback(host) ? LOOPBACK : (machine?.address ?? host)];
      };
      return waitFor([options.signal], (resolve, reject) =>
        connect(network, process, { ...options, find, makeEnd }, resolve, reject),
      );
    },
  };
}

function simTcp(network: SimNetwork, process: SimProcess): Tcp {
  const makeEnd: MakeEnd<SocketEnd> = (local, remote) => new SocketEnd(network, local, remote);
  return {
    owns: (address) => process.machine.owns(address),
    listen({ host, port, ipv6Only }, accept) {
      const families = host === '::' && !ipv6Only ? ([4, 6] as const) : [familyOf(host)];
      const listener = bind<SocketEnd>(network, process, { host, port, families, makeEnd, accept });
      return listener instanceof Error ? codeOf(listener) : listener;
    },
    connect({ host: given, port, localPort }, done) {
      const address =
        given === '0.0.0.0' ? LOOPBACK : given === '::' ? '::1' : given.replace(/^::ffff:/i, '');
      const isHere = isLoopback(address);
      const machine = isHere ? process.machine : network.machines.find((one) => one.address === address);
      const host = isHere ? address : (machine?.name ?? address);
      const { asker } = network.story;
      const settle = (result: SocketEnd | string): void => {
        if (result instanceof SocketEnd) result.asker = asker;
        end();
        done(result);
      };
      const dial = { host, port, localPort, makeEnd, find: () => [machine, address] as const };
      const end = connect(network, process, dial, settle, (error) => settle(codeOf(error)));
      return end;
    },
  };
}

export class SimListener implements Listener {
  readonly host: string;
  readonly port: number;
  readonly process: SimProcess;
  readonly binding: Binding;
  readonly #forgetEnd: () => void;

  constructor(port: number, process: SimProcess, binding: Binding) {
    this.host = binding.host;
    this.port = port;
    this.process = process;
    this.binding = binding;
    process.machine.listeners.push(this);
    this.#forgetEnd = process.onEnd(() => this.#remove());
  }

  accepts(address: string): boolean {
    if (!this.binding.families.includes(familyOf(address))) return false;
    return isAny(this.host) || this.host === address || (this.host === LOOPBACK && address === '::1');
  }

  close(): Promise<void> {
    this.#remove();
    this.#forgetEnd();
    return new Promise((resolve) => this.process.clock.setImmediate(resolve));
  }

  #remove(): void {
    const { listeners } = this.process.machine;
    const at = listeners.indexOf(this);
    if (at >= 0) listeners.splice(at, 1);
  }
}

function bind<E extends End>(
  network: SimNetwork,
  process: SimProcess,
  binding: Binding<E>,
): SimListener | ConnectionError {
  const { machine } = process;
  const { host, families } = binding;
  const refuse = (code: string): ConnectionError => {
    const cause = systemError(code, `listen ${host}:${binding.port}`);
    return new ConnectionError(`cannot listen on ${host}, port ${binding.port}: ${code}`, { cause });
  };
  if (!machine.owns(host)) return refuse('EADDRNOTAVAIL');
  const isTaken = (port: number): boolean =>
    machine.listeners.some(
      (known) =>
        known.port === port &&
        (known.host === host || isAny(known.host) || isAny(host)) &&
        known.binding.families.some((family) => families.includes(family)),
    );
  if (binding.port !== 0 && isTaken(binding.port)) return refuse('EADDRINUSE');
  const port = binding.port === 0 ? machine.ephemeralPort(isTaken) : binding.port;
  network.timeline.record(process.name, 'listen', `${host === '::' ? '0.0.0.0' : host}:${port}`);
  if (port !== EPMD_PORT) network.listens(port, process);
  return new SimListener(port, process, binding);
}

/** Returns a function that ends the attempt. */
function connect<E extends End>(
  network: SimNetwork,
  process: SimProcess,
  options: Dial<E>,
  resolve: (end: E) => void,
  reject: (error: ConnectionError) => void,
): () => void {
  const { host, port, timeoutMs = SYSTEM_TIMEOUT_MS } = options;
  const { clock, timeline } = network;
  if (!process.isAlive) return () => {};
  let isOver = false;
  /** The end of the caller, while the answer of the listener is on its way. */
  let unanswered: E | undefined;
  const end = (): void => {
    isOver = true;
    unanswered?.destroy();
    process.clock.clearTimeout(timer);
  };
  const refuse = (code: string, what: string = code): void => {
    timeline.record(process.name, 'connect', `to ${host}:${port} failed: ${code}`);
    noteDial(code);
    const cause = systemError(code, `connect ${host}:${port}`);
    reject(new ConnectionError(`cannot connect to ${host}, port ${port}: ${what}`, { cause }));
  };
  const timer = process.clock.setTimeout(
    () => refuse('ETIMEDOUT', `no answer within ${timeoutMs} ms`),
    timeoutMs,
  );

  let machine: Machine | undefined;
  let address: string;
  const noteDial = (outcome: string): void => {
    const peerName = machine === undefined ? undefined : network.listenerAt(machine, port);
    if (peerName !== undefined) network.dialled(process.name, peerName, outcome);
  };
  try {
    [machine, address] = options.find();
  } catch {
    process.clock.setImmediate(() => {
      if (!isOver) refuse('ENOTFOUND');
    });
    return end;
  }

  const attempt = (retryMs: number): void => {
    if (isOver || !process.isAlive) return;
    const listener = machine?.listeners.find((one) => one.port === port && one.accepts(address));
    const peer = listener?.process;
    const isSelf = machine === process.machine && (peer === undefined || port === EPMD_PORT);
    const delayMs = isSelf
      ? 0
      : network.link(process.name, peer?.name ?? host).streamLatencyMs(0, clock.nowMs());
    clock.at(clock.nowMs() + delayMs, () => {
      if (isOver || !process.isAlive) return;
      const route = routeTo(network, process, machine, peer, port);
      const found = machine?.listeners.find((one) => one.port === port && one.accepts(address));
      if (machine === undefined || machine.isOff || route.isCut || found?.process !== peer) {
        process.clock.setTimeout(() => attempt(retryMs * 2), retryMs);
        return;
      }
      if (found === undefined || peer === undefined) {
        if (route.isCutBack) process.clock.setTimeout(() => attempt(retryMs * 2), retryMs);
        else
          clock.at(clock.nowMs() + delayMs, () => process.run(() => void (isOver || refuse('ECONNREFUSED'))));
        return;
      }
      open(found, route);
    });
  };

  const open = (listener: SimListener, route: Route): void => {
    const localPort = options.localPort ?? process.machine.ephemeralPort(() => false);
    const from = address === '::1' ? address : isLoopback(address) ? LOOPBACK : process.machine.address;
    const caller = { process, host: from, port: localPort };
    const called = { process: listener.process, host: address, port };
    const near = options.makeEnd(caller, called, route.isMapper);
    const far = listener.binding.makeEnd(called, caller, route.isMapper);
    const back = joinEnds(network, route, near, far);
    timeline.record(process.name, 'connect', `to ${listener.process.name} ${address}:${port}`);
    if (port !== EPMD_PORT) network.dialled(process.name, listener.process.name, 'the stream was made');
    listener.process.run(() => listener.binding.accept(far));
    // The caller gets its stream only when the answer of the listener has had time to arrive.
    unanswered = near;
    back.send(() => {
      unanswered = undefined;
      if (!isOver) resolve(near);
    });
  };

  noteDial('no answer yet');
  attempt(FIRST_SYN_RETRY_MS);
  return end;
}

function routeTo(
  network: SimNetwork,
  process: SimProcess,
  machine: Machine | undefined,
  peer: SimProcess | undefined,
  port: number,
): Route {
  const isMapper = port === EPMD_PORT;
  const toMachine = isMapper || peer === undefined;
  return {
    isMapper,
    isLocal: machine === process.machine && (toMachine || peer === process),
    get isCut() {
      if (machine === undefined) return false;
      return toMachine ? network.isCutFromMachine(process, machine) : network.isCut(process.name, peer.name);
    },
    get isCutBack() {
      if (machine === undefined) return false;
      return toMachine ? network.isMachineCutFrom(machine, process) : network.isCut(peer.name, process.name);
    },
  };
}
