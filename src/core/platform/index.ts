/**
 * Everything that a node uses outside of its own code: time, randomness, sockets, name look-ups, the machine,
 * the log.
 *
 * This folder describes these parts as interfaces, and `Env` holds one of each. `platform/node/` implements
 * them for Node.js. `testing/` implements them in memory, with a virtual clock and a network that loses
 * messages. Nearly all other code uses only the interfaces, so a whole node also runs in a simulation.
 * `spec/layers.spec.ts` lists the exceptions, such as the HTTP server.
 *
 * The folder also has what every part of a node needs: `logger.ts`, counters and events (`events.ts`),
 * `limits.ts`, functions that wait with timeout and backoff (`wait.ts`), facts about IP addresses
 * (`address.ts`), and advice for common mistakes (`advice.ts`).
 */
import type { Clock } from './clock.ts';
import type { Datagrams } from './datagrams.ts';
import type { Log } from './logger.ts';
import type { Scope } from './scope.ts';
import type { Streams } from './streams.ts';
import type { Tracing } from './tracing.ts';

export type { Clock, TimerHandle } from './clock.ts';
export type { DatagramHandlers, DatagramSocket, Datagrams, RemoteInfo } from './datagrams.ts';
export type { AppLogger, Log, LogArea, LogLevel, LogRecord } from './logger.ts';
export type {
  PeerCertificate,
  SharedKey,
  SharedKeyClientOptions,
  SharedKeyServerOptions,
  Stream,
  Streams,
  TlsClientOptions,
  TlsIdentity,
  TlsListenOptions,
  TlsMaterial,
  TlsPeer,
  TlsServerOptions,
  TlsVersion,
} from './streams.ts';

/** The environment of one node. */
export interface Env {
  /** Time and timers. */
  readonly clock: Clock;
  /** Random numbers. */
  readonly random: Random;
  /** TCP and TLS connections. */
  readonly streams: Streams;
  /** UDP sockets, which gossip uses. */
  readonly datagrams: Datagrams;
  /** Looks up host names and DNS records. */
  readonly resolver: Resolver;
  /** The machine: its name, addresses and memory. */
  readonly host: Host;
  /** Where log lines go, unless the option `log` has a logger. */
  readonly log: Log;
  /** If it is undefined, the option `asyncContext` cannot be switched on. @internal */
  readonly rejections?: Rejections | undefined;
  /** Undefined in a simulation, whose processes share the real one. @internal */
  readonly endings?: Endings | undefined;
  /** If it is undefined, the option `watchdog` is refused. @internal */
  readonly watchdog?: Watchdog;
  /** If it is undefined, `node.pool()` is refused. @internal */
  readonly workers?: Workers | undefined;
  /** If it is undefined, the option `stopOnSignals` is refused. @internal */
  readonly stopSignals?: StopSignals | undefined;
  /**
   * Loads the object that continues the traces of callers. If it is undefined, or resolves with undefined,
   * calls are not traced.
   * @internal
   */
  readonly tracing?: (() => Promise<Tracing | undefined>) | undefined;
  /** Undefined in a simulation, whose runs must not depend on the garbage collector. @internal */
  readonly whenCollected?: WhenCollected | undefined;
  /** Called when a node that uses this environment has started. @internal */
  readonly started?: ((node: unknown) => void) | undefined;
  /**
   * Whether clock and network are simulated. Then the option `admin` is refused, because it needs a real
   * clock and network. @default false
   */
  readonly isSimulated?: boolean;
}

/** Calls `listener` after the garbage collector has freed `target`. Returns a function that cancels it. */
export type WhenCollected = (target: object, listener: () => void) => () => void;

/** Random numbers. In a simulation, they follow from the seed. */
export interface Random {
  /** Returns `count` unpredictable random bytes, for challenges and initialisation vectors. */
  bytes(count: number): Uint8Array;
  /** Returns an unsigned 32-bit number. */
  u32(): number;
  /** Returns a whole number from `min` to `max`, both included. All are equally likely. */
  between(min: number, max: number): number;
}

/** Looks up host names. Rejects with the platform's error, whose `code` is `ENOTFOUND`, for instance. */
export interface Resolver {
  /** Returns the addresses of a host, at least one, the preferred one first. */
  lookup(host: string): Promise<readonly string[]>;
  /**
   * Returns the addresses in A and AAAA records. If `like` is an address, the result has addresses of the
   * same kind (IPv4 or IPv6), and others only if there are none.
   */
  addresses(name: string, like?: string): Promise<readonly string[]>;
  /** Returns SRV records. */
  services(name: string): Promise<readonly ServiceRecord[]>;
}

/** An SRV record: where a service runs. */
export interface ServiceRecord {
  /** The name of the machine that offers the service. */
  readonly host: string;
  /** The port of the service. */
  readonly port: number;
  /** Use the records with the lowest priority first. */
  readonly priority: number;
  /** Of the records with the same priority, use those with a greater weight more often. */
  readonly weight: number;
}

/** The machine, the operating system's account and the OS process. */
export interface Host {
  /** Returns the short host name. */
  hostname(): string;
  /** Returns an environment variable. */
  variable(name: string): string | undefined;
  /**
   * Returns the cookie for nodes that set none: the account's Erlang cookie (`~/.erlang.cookie`), or one that
   * follows from it if the project has a cluster of its own. Creates the file with mode 0400 if it does not
   * exist.
   * @param created - called if the file was created, or a temporary cookie in its place
   * @param isLone - whether the node looks for no cluster. Then a random cookie replaces a file that cannot
   *   be created
   * @throws OptionsError if the file cannot be read or created
   */
  cookie(created?: (isTemporary?: boolean) => void, isLone?: boolean): string;
  /**
   * Returns the addresses of the network interfaces that are up, loopback included.
   * @throws ConnectionError if the system cannot list them, because no file descriptor is free, or in some
   *   sandboxes
   */
  interfaces(): readonly NetworkInterface[];
  /**
   * Returns the address from which this machine sends to a destination, or undefined without a route. Sends
   * nothing.
   */
  sourceAddress?(destination: string): Promise<string | undefined>;
  /**
   * Whether the machine has a network interface of this name, up or down. Absent if the platform cannot find
   * that out.
   */
  hasInterface?(name: string): boolean;
  /** Returns the names of the interfaces that have a link, with or without an address. @internal */
  links?(): readonly string[];
  /** Whether Erlang is installed, so that Erlang nodes may start on this machine. @default false */
  readonly hasErlang?: boolean;
  /** Returns how much memory the OS process uses. */
  memory(): HostMemory;
  /** Absent in a simulation, whose runs must not depend on the garbage collector. @internal */
  readonly heap?: Heap;
  /** The runtime, with its version: `Node.js 26.15.1`. Absent in a simulation. */
  readonly software?: string;
  /**
   * Returns how long the event loop has worked and waited, in milliseconds. Absent if the platform does not
   * measure it.
   */
  loopTime?(): { readonly busyMs: number; readonly idleMs: number };
  /**
   * Calls `measured` after each period, with the longest time for which code has blocked the
   * event loop in that period. This does not keep the program running. Absent if the platform does not
   * measure it.
   * @returns a function that ends the measurement
   */
  watchLoop?(periodMs: number, measured: (delayMs: number) => void): () => void;
  /**
   * Writes to the program's standard output. The text comes from processes that print through the group
   * leader of this node, the process that does their input and output. Never throws. May return a promise
   * that resolves when the text is written or lost.
   */
  output(text: string): unknown;
}

/** How much memory the OS process uses, in bytes. */
export interface HostMemory {
  /** The resident set size. */
  readonly residentBytes: number;
  /** The size of the JavaScript heap. */
  readonly heapBytes: number;
  /** The used part of the heap. */
  readonly heapUsedBytes: number;
  /** Binary data outside of the JavaScript heap. */
  readonly externalBytes: number;
}

/** The part of the JavaScript heap that holds lasting objects. The OS process dies when it is full. */
export interface Heap {
  readonly limitBytes: number;
  /**
   * Returns how much of it a collection has left since the last call, or the used part if that is small.
   * Undefined if neither is the case. Absent if the platform does not measure it.
   */
  liveBytes?(): number | undefined;
  /** Ends the measurement until the next call of `liveBytes`. */
  stop?(): void;
  /** Begins to watch one synchronous piece of work. Absent if the platform does not measure the heap. */
  watch?(): HeapWatch;
}

export interface HeapWatch {
  /** Returns whether the work may go on, and allocate so many bytes at once. */
  hasRoom(bytes: number): boolean;
  stop(): void;
}

/** An address of a network interface. */
export interface NetworkInterface {
  /** The name of the interface: `eth0`. */
  readonly name: string;
  /** One address. An interface with several addresses is listed several times. */
  readonly address: string;
  /** Whether it is an IPv4 or an IPv6 address. */
  readonly family: 'IPv4' | 'IPv6';
  /** The mask of the network: `255.255.255.0`. */
  readonly netmask: string;
  /** Whether it is the loopback interface. */
  readonly internal: boolean;
}

/**
 * Reports each unhandled rejection to the process whose code made the promise. Used if the option
 * `asyncContext` is on.
 */
export interface Rejections {
  /** Starts the reports. They continue until the program ends. Several nodes of a program may call it. */
  listen(): void;
  /**
   * Calls `fn(arg)`. All promises that `fn` makes belong to `owner`, and so do those that its async functions
   * and callbacks make later. If `owner` is undefined, they belong to no process.
   */
  run<T>(owner: RejectionOwner | undefined, fn: (arg: T) => void, arg: T): void;
  /**
   * Remembers the asynchronous context of the calling code, and `owner`. The scope runs code much faster than
   * `run` does, but takes memory.
   */
  scope(owner: RejectionOwner | undefined): Scope;
  /** Returns the owner of the code that calls it. */
  current(): RejectionOwner | undefined;
}

/** A process that gets the unhandled rejections of its own code. */
export interface RejectionOwner {
  /** A promise that its code made was rejected, and nothing handles the rejection. */
  unhandledRejection(error: unknown): void;
}

/** Tells of an uncaught error and of `process.exit()`, in the asynchronous context of the guilty code. */
export interface Endings {
  /**
   * @param listener - gets what the code does, as part of a sentence: `has an uncaught error: …`
   * @returns a function that removes it
   */
  listen(listener: (what: string) => void): () => void;
}

/** The signals that ask the OS process to exit. */
export interface StopSignals {
  /**
   * Calls `stop` at the first signal. When the promises of all functions that were given to `listen` have
   * settled, the program ends by the same signal, unless it has its own listeners for the signal.
   * @returns a function that removes `stop`
   */
  listen(stop: () => Promise<unknown>): () => void;
  /** Calls the functions that were given to `listen`, and then ends the program with the exit code 1. */
  exitAsFailed(): Promise<void>;
}

/** Runs modules on other cores, each in a thread or an operating system process of its own: a worker. */
export interface Workers {
  /** Returns how many workers can run at the same time on this machine. */
  cores(): number;
  /** Starts a worker, which loads the module of an actor and then `pool/worker.ts`. */
  start(options: WorkerOptions): Worker;
}

export interface WorkerOptions {
  /** The address of the module, as `file:` URL. */
  readonly url: string;
  readonly isolation: 'thread' | 'process';
  /** The largest heap, in MB. Undefined: the default of Node.js. */
  readonly memoryMb: number | undefined;
  /** Called for each message of the worker, in order. */
  readonly received: (message: unknown) => void;
  /** Called once, after the last message. @param why - a clause: `its thread ended with exit code 1` */
  readonly ended: (why: string, error: Error | undefined) => void;
}

export interface Worker {
  /**
   * Sends a message, as `postMessage` does.
   * @param transfer - buffers that are moved instead of copied. Ignored for operating system processes
   */
  send(message: unknown, transfer?: readonly ArrayBuffer[]): void;
  /** Ends the worker, even if its code is in an endless loop. Resolves when it has ended. Idempotent. */
  end(): Promise<void>;
}

/** The side of the worker: how its code exchanges messages with the program that has started it. */
export interface WorkerPort {
  send(message: unknown, transfer?: readonly ArrayBuffer[]): void;
  listen(received: (message: unknown) => void): void;
}

/** Reports code that blocks the event loop. It runs in a thread of its own. */
export interface Watchdog {
  /**
   * Starts to watch. Each time the event loop is blocked for `limitMs`, a line is written to standard error.
   * @param node - the name in the line, if it is not known which process runs
   * @param failed - called if the thread ends with an error
   * @throws OptionsError if the program may not start threads
   */
  start(limitMs: number, node: string, failed: (error: Error) => void): Watch;
}

export interface Watch {
  /** Calls `fn(process)`. If `fn` blocks the event loop, the line names this process. */
  run<P extends WatchedProcess>(process: P, fn: (process: P) => void): void;
  /** Ends the thread, unless another node of the program needs it. Idempotent. */
  stop(): Promise<void>;
}

/** What the watchdog needs to know about a process, in order to name it. */
export interface WatchedProcess {
  /** Unique on its node. */
  readonly number: number;
  readonly system: { readonly node: string };
  /** Returns its name for log lines. */
  describe(): string;
}
