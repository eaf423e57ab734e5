import { fileURLToPath } from 'node:url';
import { type Beam, type Epmd, startBeam, startEpmd } from '../spec/support/beam-node.ts';
import { freeUdpPort } from '../spec/support/ports.ts';
import { type ForeignKind, ForeignNode } from './foreign-node.ts';
import type { Profile } from './profile.ts';
import { systemState, withinLimit } from './watchdog.ts';
import { Worker } from './worker.ts';

const COOKIE = 'bench';
/** A program that hangs never sends its profile. */
const PROFILE_WITHIN_MS = 10_000;
const BENCH_BEAM = fileURLToPath(new URL('./beam/bench_beam.erl', import.meta.url));

/**
 * The programs that the benchmarks measure. Most of them start when a row of the table first needs them, and
 * run until the end.
 */
export class Fleet {
  readonly #started = new Map<string, Promise<unknown>>();
  readonly #ends: (() => Promise<void>)[] = [];
  readonly #workers: Worker[] = [];
  readonly #beams = new Set<Beam>();
  readonly #foreignNodes: ForeignNode[] = [];
  readonly #profiled: boolean;
  #profiles: Profile[] = [];

  /** @param options - `profiled`: run the JavaScript programs with the profilers of V8 */
  constructor(options: { readonly profiled?: boolean } = {}) {
    this.#profiled = options.profiled ?? false;
  }

  async startProfiles(): Promise<void> {
    this.#profiles = [];
    await Promise.all(this.#living().map((worker) => worker.ask('startProfile')));
  }

  async stopProfiles(): Promise<readonly Profile[]> {
    for (const worker of this.#living()) await this.#keepProfile(worker);
    return this.#profiles;
  }

  #living(): readonly Worker[] {
    return this.#workers.filter((worker) => worker.isAlive);
  }

  async #keepProfile(worker: Worker): Promise<void> {
    const profile = await worker.ask<Omit<Profile, 'worker'>>('stopProfile');
    this.#profiles.push({ worker: worker.name, ...profile });
  }

  /** The node has the processes `sink` and `adder`. */
  beam(number: number): Promise<Beam> {
    return this.once(`beam${number}`, async () => {
      const beam = await this.freshBeam(beamName(number));
      await beam.load(BENCH_BEAM);
      await beam.eval('bench_beam:start()');
      return beam;
    });
  }

  /** The caller ends the node. */
  async freshBeam(name: string): Promise<Beam> {
    const { port } = await this.#epmd();
    const beam = await startBeam({ name, cookie: COOKIE, epmdPort: port });
    this.#beams.add(beam);
    void beam.ended.then(() => this.#beams.delete(beam));
    return beam;
  }

  /** The node has the processes `sink` and `adder`. */
  beamish(number: 1 | 2): Promise<Worker> {
    return this.once(`beamish${number}`, async () => {
      const worker = this.worker('beamish');
      await worker.ask('start', await this.nodeOptions(beamishName(number)));
      return worker;
    });
  }

  /** Starts a program without a Beamish node. The caller starts the node with a request such as `start`. */
  fresh(flags: readonly string[] = []): Worker {
    return this.worker('beamish', flags);
  }

  async nodeOptions(name: string): Promise<Record<string, unknown>> {
    return { name, cookie: COOKIE, epmd: { mode: 'external', port: (await this.#epmd()).port } };
  }

  peers(): Promise<Worker> {
    return this.once('peers', () => Promise.resolve(this.worker('peers')));
  }

  pool(): Promise<Worker> {
    return this.once('pool', () => Promise.resolve(this.worker('pool')));
  }

  /** The server runs in a second program. */
  rpc(kind: string): Promise<{ readonly client: Worker; readonly port: number }> {
    return this.once(`rpc ${kind}`, async () => {
      const server = this.worker('rpc');
      return { client: this.worker('rpc'), port: await server.ask<number>('listen', { kind }) };
    });
  }

  foreignNode(kind: ForeignKind): Promise<ForeignNode> {
    return this.once(kind, async () => {
      const node = await ForeignNode.start(kind, COOKIE, (await this.#epmd()).port);
      this.#foreignNodes.push(node);
      this.#ends.push(() => node.end());
      return node;
    });
  }

  elixir(): Promise<ForeignNode> {
    return this.once('elixir', async () => {
      const program = await ForeignNode.startElixir();
      this.#foreignNodes.push(program);
      this.#ends.push(() => program.end());
      return program;
    });
  }

  async freshElixirNode(): Promise<ForeignNode> {
    const node = ForeignNode.startElixirNode(COOKIE, (await this.#epmd()).port);
    this.#foreignNodes.push(node);
    this.#ends.push(() => node.end());
    return node;
  }

  gossipPort(): Promise<number> {
    return this.once('gossip port', freeUdpPort);
  }

  /** The server runs in a second program. */
  sockets(): Promise<{ readonly client: Worker; readonly port: number }> {
    return this.once('sockets', async () => {
      const server = this.worker('socket');
      return { client: this.worker('socket'), port: await server.ask<number>('listen') };
    });
  }

  /** For the error of a measurement that hangs. */
  async describe(): Promise<readonly string[]> {
    const workers = await Promise.all(this.#workers.map((worker) => worker.describe()));
    const beams = [...this.#beams].map((beam) => {
      const asked = beam.unanswered.map((text) => text.replace(/\s+/g, ' ').slice(0, 200));
      const what = asked.length > 0 ? `asked: ${asked.join(' and ')}` : 'asked nothing';
      return `${beam.name} (process ${beam.pid}): ${systemState(beam.pid)}; ${what}`;
    });
    return [...workers.flat(), ...beams, ...this.#foreignNodes.map((node) => node.describe())];
  }

  async end(): Promise<void> {
    await Promise.all([...this.#beams].map((beam) => beam.kill()));
    await Promise.all(this.#ends.reverse().map((end) => end()));
  }

  #epmd(): Promise<Epmd> {
    return this.once('epmd', async () => {
      const epmd = await startEpmd();
      this.#ends.push(() => epmd.stop());
      return epmd;
    });
  }

  worker(name: string, flags: readonly string[] = [], wrapper: readonly string[] = []): Worker {
    const worker: Worker = this.#profiled
      ? // Collect the profile before the program ends, but do not wait for a program that hangs.
        new Worker(name, flags, wrapper, () =>
          withinLimit(this.#keepProfile(worker), PROFILE_WITHIN_MS, async () => []).catch(() => undefined),
        )
      : new Worker(name, flags, wrapper);
    if (this.#profiled) void worker.ask('startProfile').catch(() => undefined);
    this.#ends.push(() => worker.end());
    this.#workers.push(worker);
    return worker;
  }

  once<T>(key: string, start: () => Promise<T>): Promise<T> {
    const known = this.#started.get(key);
    if (known !== undefined) return known as Promise<T>;
    const starting = start();
    this.#started.set(key, starting);
    return starting;
  }
}

export const beamName = (number: number): string => `beam${number}@127.0.0.1`;
export const beamishName = (number: 1 | 2): string => `beamish${number}@127.0.0.1`;
