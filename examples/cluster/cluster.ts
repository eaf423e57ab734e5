import { type ChildProcess, fork } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import {
  type CallEvent,
  type ClusterEvent,
  HOST,
  type Instruction,
  type MemberEvent,
  type MemberName,
} from './events.ts';
import { whyNoMulticast } from './multicast.ts';
import { type FakeProvider, startProvider } from './provider.ts';
import { type ClusterState, INITIAL_STATE, reduce } from './state.ts';

const MEMBER_FILE = fileURLToPath(new URL('./member.ts', import.meta.url));
const NOTE_INTERVAL_MS = 10_000;

/** Time, level and node at the start of a node's log line. This program shows only the level. */
const LOG_PREFIX = /^\d{4}-\S+ (\w+) \S+@\S+ /;

export interface ClusterPorts {
  readonly gossipPort: number;
  readonly epmdPort: number;
}

/**
 * Controls the members: Node.js processes with one node each. `state` is computed from the events that they
 * report.
 */
export class Cluster {
  readonly ports: ClusterPorts;
  readonly cookie: string;
  readonly provider: FakeProvider;
  /** Why multicast does not work on this machine. If it is set, the members use `hosts()` instead of gossip. */
  readonly whyNoMulticast: string | undefined;
  readonly folder = mkdtempSync(join(tmpdir(), 'beamish-demo-'));
  /** When this signal is aborted, all pending promises of `until` reject. */
  readonly #signal: AbortSignal;
  readonly #children = new Map<MemberName, ChildProcess>();
  readonly #listeners = new Set<(event: ClusterEvent, atMs: number) => void>();
  readonly #startMs = performance.now();
  #state = INITIAL_STATE;
  #lastId = 0;

  static async create(cookie: string, signal: AbortSignal): Promise<Cluster> {
    let cluster: Cluster | undefined;
    const provider = await startProvider((event) => cluster?.emit(event));
    const ports = await freePorts();
    cluster = new Cluster(ports, await whyNoMulticast(ports.gossipPort), provider, cookie, signal);
    return cluster;
  }

  private constructor(
    ports: ClusterPorts,
    whyNoMulticast: string | undefined,
    provider: FakeProvider,
    cookie: string,
    signal: AbortSignal,
  ) {
    this.provider = provider;
    this.ports = ports;
    this.whyNoMulticast = whyNoMulticast;
    this.cookie = cookie;
    this.#signal = signal;
  }

  get state(): ClusterState {
    return this.#state;
  }

  nowMs(): number {
    return performance.now() - this.#startMs;
  }

  /** Calls `listener` after `state` has changed. */
  onEvent(listener: (event: ClusterEvent, atMs: number) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  emit(event: ClusterEvent): void {
    const atMs = this.nowMs();
    this.#state = reduce(this.#state, event, atMs);
    for (const listener of [...this.#listeners]) listener(event, atMs);
  }

  isRunning(name: MemberName): boolean {
    return this.#children.has(name);
  }

  start(name: MemberName): void {
    if (this.isRunning(name)) return;
    const child = fork(MEMBER_FILE, [], { stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    this.#children.set(name, child);
    this.emit({ type: 'starting', node: name, osPid: child.pid ?? 0 });
    // `close` comes after the last message of the member; `exit` may come before it.
    child.once('close', (code, signal) => {
      this.#children.delete(name);
      this.emit({ type: 'ended', node: name, how: signal ?? `exit code ${code}` });
    });
    child.on('error', (error) => this.emit({ type: 'output', node: name, text: error.message }));
    child.on('message', (event) => this.emit(event as MemberEvent));
    for (const stream of [child.stdout, child.stderr]) {
      if (stream === null) continue;
      createInterface({ input: stream }).on('line', (line) =>
        this.emit({ type: 'output', node: name, text: line.replace(LOG_PREFIX, '$1 ') }),
      );
    }
    this.send(name, {
      type: 'start',
      name,
      cookie: this.cookie,
      strategy: this.whyNoMulticast === undefined ? 'gossip' : 'hosts',
      ...this.ports,
      providerPort: this.provider.port,
      folder: this.folder,
    });
  }

  /** Sends SIGKILL, so that the node of this member cannot stop properly. */
  kill(name: MemberName): void {
    const child = this.#children.get(name);
    if (child === undefined) return;
    this.emit({ type: 'killed', node: name });
    child.kill('SIGKILL');
  }

  /** Resolves when the call has succeeded or failed. */
  async call(from: MemberName, to: MemberName, text: string): Promise<CallEvent> {
    this.#lastId += 1;
    const id = this.#lastId;
    let result: CallEvent | undefined;
    const off = this.onEvent((event) => {
      if (event.type === 'called' && event.id === id) result = event;
    });
    try {
      this.send(from, { type: 'call', id, to, text });
      await this.until(() => {
        if (result === undefined && !this.isRunning(from)) throw new Error(`${from} has ended`);
        return result !== undefined;
      }, `an answer from ${to} to ${from}`);
    } finally {
      off();
    }
    return result as CallEvent;
  }

  /**
   * Resolves when the state satisfies a condition. It waits as long as it takes, because a time limit would
   * depend on the machine; every ten seconds a note says what it waits for.
   *
   * @param condition - throws when it cannot come true any more
   */
  until(condition: (state: ClusterState) => boolean, what: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        try {
          this.#signal.throwIfAborted();
          if (!condition(this.#state)) return;
          resolve();
        } catch (error) {
          reject(error);
        }
        off();
        clearInterval(timer);
        this.#signal.removeEventListener('abort', check);
      };
      const off = this.onEvent(check);
      const note = (): void => this.emit({ type: 'note', text: `waiting for ${what}` });
      const timer = setInterval(note, NOTE_INTERVAL_MS);
      this.#signal.addEventListener('abort', check);
      check();
    });
  }

  async stop(): Promise<void> {
    const ended = [...this.#children.values()].map((child) => new Promise((end) => child.once('close', end)));
    for (const name of this.#children.keys()) this.send(name, { type: 'stop' });
    await Promise.all(ended);
    this.provider.close();
  }

  /** Leaves nothing behind, also if this program ends early. */
  destroy(): void {
    for (const child of this.#children.values()) child.kill('SIGKILL');
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  send(name: MemberName, instruction: Instruction): void {
    const child = this.#children.get(name);
    // The callback ignores the error of a member that ends right now; its `close` event follows.
    if (child?.connected === true) child.send(instruction, () => {});
  }
}

async function freePorts(): Promise<ClusterPorts> {
  const udp = createSocket('udp4').bind(0, HOST);
  const tcp = createServer().listen(0, HOST);
  await Promise.all([once(udp, 'listening'), once(tcp, 'listening')]);
  const gossipPort = udp.address().port;
  const address = tcp.address();
  const epmdPort = typeof address === 'object' && address !== null ? address.port : 0;
  await Promise.all([
    new Promise<void>((resolve) => udp.close(() => resolve())),
    new Promise((resolve) => tcp.close(resolve)),
  ]);
  return { gossipPort, epmdPort };
}
