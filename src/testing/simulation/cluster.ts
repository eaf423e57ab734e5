/**
 * `SimCluster`: real nodes on a simulated clock, network and machines. A method injects each fault, and
 * `until` runs the simulation until a statement about the cluster holds.
 */
import {
  checkBoolean,
  checkMs,
  checkOneOf,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { OptionsError } from '../../core/errors.ts';
import { hostOf } from '../../core/node-name.ts';
import type { ServiceRecord } from '../../core/platform/index.ts';
import { type Node, runtimeOf } from '../../node.ts';
import { CLUSTER_OPTIONS, type CrashOptions, isStrict, type SimClusterOptions } from './cluster-options.ts';
import { ConvergenceError } from './convergence-error.ts';
import { watchEscapes } from './escapes.ts';
import { FaultTargets } from './fault-targets.ts';
import { onStandstill, tellOfStandstill, withTestGlobals } from './functions/index.ts';
import { IdleTime } from './idle-time.ts';
import type { LinkSettings } from './links.ts';
import { disksOf, fullName, SYNC_MS } from './machine.ts';
import { Member, type SimNodeOptions } from './member.ts';
import { SimNetwork } from './network.ts';
import { findReason, nameOf, type Predicate } from './predicates.ts';
import type { ClockSkew } from './process.ts';
import { checkProgram, Program, type ProgramOptions, type ProgramSource } from './program.ts';
import { Recorder } from './recorder.ts';
import { callersFile, replayCommand, replayedSeed, showIfItFails } from './replay.ts';
import { writeReport } from './report.ts';
import { SimEpmd } from './sim-epmd.ts';
import type { Timeline } from './timeline.ts';
import type { VirtualClock } from './virtual-clock.ts';

export type { SimClusterOptions };

type Names = string | readonly string[];

/** Longest virtual time for starting or stopping a node, and the default of `run`. */
const DEFAULT_WITHIN_MS = 60_000;
const DRAIN_MS = 10_000;

/**
 * A cluster of real nodes on a virtual clock and a simulated network. The seed and your calls decide
 * everything that happens: the same seed and the same calls give the same timeline, event for event.
 *
 * ```ts
 * import { converged, SimCluster } from 'beamish/testing';
 *
 * await using cluster = new SimCluster({ seed: 42, latencyMs: [1, 20], loss: 0.1 });
 * for (const name of ['a@a.sim', 'b@b.sim', 'c@c.sim']) await cluster.start(name);
 * await cluster.until(converged, { withinMs: 30_000 });
 *
 * cluster.partition('a@a.sim', ['b@b.sim', 'c@c.sim']);
 * await cluster.advance(90_000);
 * cluster.heal();
 * await cluster.until(converged, { withinMs: 120_000 });
 * ```
 *
 * Virtual time moves only while you await a method of the cluster, such as `start`, `run`, `advance` or
 * `until`. So wrap other promises of the simulation in `run`: `await cluster.run(node.call(pid, 'get'))`. A
 * plain `await node.call(pid, 'get')` waits without end, because time stands still.
 *
 * **When a test fails**, its output contains a `replay:` line. It is a shell command that runs the same
 * simulation again: it sets the environment variable `BEAMISH_SIM_SEED`, which replaces the seed of every
 * cluster in the program. With Jest, only a `ConvergenceError` has this line, so print `cluster.replay`
 * yourself. `report('story.html')` writes an HTML report, which shows all nodes at each moment.
 */
export class SimCluster {
  /** The simulated network. Its methods change single links and machines. */
  readonly network: SimNetwork;
  /** The command that runs this simulation again. */
  readonly replay: string;
  /** Whether error messages say how to write a report. `checkConvergence` says it itself. @internal */
  tellsOfReport = true;
  readonly #encodeLocal: boolean;
  readonly #loseUnsynced: boolean;
  /** In the order of their first start. Stopped nodes stay in this list. */
  readonly #members = new Map<string, Member>();
  /** @internal */
  readonly faultTargets: FaultTargets;
  /** For a program of `as`: the dead node whose name it has taken. */
  readonly #replaced = new WeakMap<Member, Member>();
  readonly #mappers = new Map<string, SimEpmd>();
  readonly #always = new Set<Predicate>();
  readonly #recorder: Recorder;
  readonly #idle: IdleTime;
  /** How often `nowMs` was read. */
  #timeReads = 0;
  readonly #closed: () => void;
  readonly #cache = new Map<unknown, { readonly version: number; readonly answer: unknown }>();

  /** @throws OptionsError for unknown or invalid options */
  constructor(options: SimClusterOptions = {}) {
    const {
      encodeLocal = true,
      escapes = 'virtual',
      loseUnsynced = false,
      record = true,
      replay,
      skipIdle = true,
      strict,
      ...network
    } = checkOptions('', options, CLUSTER_OPTIONS);
    checkOneOf('escapes', escapes, ['virtual', 'error', 'record', 'ignore']);
    const seed = replayedSeed() ?? network.seed;
    this.network = new SimNetwork(seed === undefined ? network : { ...network, seed });
    if (isStrict(strict)) this.network.nodeVariables.set('BEAMISH_STRICT', 'true');
    this.faultTargets = new FaultTargets(this.#members, this.network);
    this.replay = replay ?? replayCommand(this.seed, callersFile());
    showIfItFails(this.replay);
    this.#encodeLocal = checkBoolean('encodeLocal', encodeLocal);
    this.#loseUnsynced = checkBoolean('loseUnsynced', loseUnsynced);
    if (loseUnsynced) disksOf(this.network).syncMs = SYNC_MS;
    this.#recorder = new Recorder(this.#members, this.network, checkBoolean('record', record));
    this.#idle = new IdleTime(this.#members, this.network);
    if (checkBoolean('skipIdle', skipIdle)) this.clock.beforeUpkeep = () => this.#idle.trySkip();
    if (escapes !== 'ignore') watchEscapes(this.network, escapes);
    // The listener must not keep the cluster in memory if the test forgets to dispose it.
    const self = new WeakRef(this);
    this.#closed = onStandstill(() => {
      const cluster = self.deref();
      const call = cluster?.network.story.stuckCall;
      if (call !== undefined || cluster?.names().some((name) => cluster.isAlive(name)))
        tellOfStandstill(cluster!.seed, call);
    });
  }

  /** The seed from which all random numbers of the simulation follow. */
  get seed(): number {
    return this.network.seed;
  }

  /** All events so far: starts, connections, faults, log lines, and what the programs did. */
  get timeline(): Timeline {
    return this.network.timeline;
  }

  /** The virtual clock, which all nodes share. */
  get clock(): VirtualClock {
    return this.network.clock;
  }

  /** Virtual milliseconds since the start of the simulation. */
  get nowMs(): number {
    this.#timeReads += 1;
    return this.network.clock.nowMs();
  }

  // ---- nodes

  /**
   * Starts a node and moves time until it is up. By default it uses gossip and the cookie `simulation`. Nodes
   * whose names have the same host part (`a@one.sim`, `b@one.sim`) share one machine and its port mapper, the
   * program that tells other nodes on which port a node listens. `a` is short for `a@a.sim`.
   *
   * You need not await it: the node then starts while other calls move time, and `until` waits for it.
   *
   * @throws OptionsError if a node of this name is running; otherwise what `startNode` throws
   */
  async start(given: string, options: SimNodeOptions = {}): Promise<Node> {
    const name = fullName(given);
    const known = this.#members.get(name);
    if (known?.node !== undefined && runtimeOf(known.node).stopped !== undefined)
      throw new OptionsError(
        'name',
        `the OS process of ${name} still runs, because node.stop() ends only its node. First call await cluster.stop('${name}')`,
      );
    const isNode = known !== undefined && !(known instanceof Program);
    const member = this.#add(isNode ? known : new Member(name, this.network, this.#encodeLocal));
    member.options = options;
    return this.#launch(member);
  }

  /** Gives a name to a node or a program. It gets the clock of the one that had the name before. */
  #add<M extends Member>(member: M): M {
    const { name } = member;
    const known = this.#members.get(name);
    if (known?.isAlive || (known instanceof Program && known.isPreparing))
      throw new OptionsError(
        'name',
        `${name} is already running. End it with cluster.stop() or cluster.crash(), or use another name: other@${hostOf(name)} is on the same machine`,
      );
    if (known !== undefined) member.skew(known.clockSkew);
    this.#members.set(name, member);
    return member;
  }

  async #launch(member: Member): Promise<Node> {
    await this.run(member.launch());
    return member.node!;
  }

  /**
   * Starts an ordinary program on a simulated machine, and moves time until its main module has run. Its
   * clocks, timers, random numbers, files and connections are simulated, within the limits below and in
   * `node_modules/beamish/docs/testing/services.md`. The host part of its name is its machine: other
   * programs reach `shop@shop.sim` at `http://shop.sim`. All methods for faults work for programs too. An
   * error that it does not handle ends it.
   *
   * ```ts
   * import { createServer } from 'node:http';
   * import { SimCluster } from 'beamish/testing';
   *
   * await using cluster = new SimCluster({ seed: 7, latencyMs: 20 });
   * await cluster.program('shop@shop.sim', () => {
   *   createServer((_request, response) => response.end('tea')).listen(80);
   * });
   * const answer = await cluster.as('customer', () => fetch('http://shop.sim/').then((found) => found.text()));
   * console.log(answer, cluster.nowMs);
   * ```
   *
   * Simulated time covers `Date`, `Intl`, `performance`, timers and `AbortSignal.timeout`. The seed decides
   * `Math.random`, `node:crypto` and `crypto`. The network covers TCP, TLS, HTTP, HTTPS, HTTP/2, `fetch` and
   * DNS. A program also has its own environment, arguments, output, signals and `process.exit`.
   *
   * Beamish's tests run small programs really and simulated, and compare their output. They also run these
   * stacks through `explore`: NestJS, Express with Sequelize, dotenv and bcrypt, Fastify with autoload,
   * Next.js standalone, Drizzle with migrations, Prisma, Apollo, grpc-js, socket.io with two servers, and
   * aedes with mqtt.js. Other packages are untested.
   *
   * These limits are not in the guide:
   *
   * **Clocks and randomness**
   *
   * - `vm` contexts have the real clock and `Math.random`. `process.cpuUsage()` and `memoryUsage()` are
   *   constant.
   * - RSA keys, Diffie-Hellman, ECDSA and PSS signatures and `FormData` boundaries do not follow the
   *   seed. If a service logs them, `explore` reports that two runs differ.
   * - Test code right after an `advance()` that it does not await counts as simulated.
   * - Import `beamish/testing` before you enable fake timers.
   * - Virtual time stands still while a file operation, `zlib` or `crypto` is at work.
   *
   * **Network and files**
   *
   * - Each machine has its own working directory, home and temporary folder, which are removed after the
   *   test.
   * - The seed joins and splits TCP writes. Keepalive and timeouts are those of Linux.
   * - TCP has no Nagle algorithm, listen backlog or `reusePort`. IPv6 exists only on loopback, which has
   *   latency too.
   * - `fs.watch` sees only the changes that its own machine makes through `node:fs`.
   * - A machine loses power only with its last service. Writes are durable after 30 seconds, and the `fsync`
   *   of a new file also saves its name.
   * - A node of `cluster.start()` has no folder: its `node:fs` uses the test's.
   *
   * **SQLite and native addons**
   *
   * - Relative paths of `node:sqlite` and better-sqlite3 begin in the service's folder, also in URIs,
   *   `ATTACH`, `VACUUM INTO` and `backup()`. SQLite throws an `EscapeError` for a relative path on a node of
   *   `cluster.start()`, and for a change of a database that the test has opened in its folder.
   * - Other addons open relative paths in the test's real folder, so give them `path.resolve('data')`. If
   *   that folder changes during a wait that uses an addon, the wait fails with an `EscapeError`. Folders of
   *   tools, such as `node_modules`, `.git` and `coverage`, do not count. Changes by other programs do, so
   *   let logs and parallel tests write elsewhere. The check ends after 20,000 files.
   * - Native functions and `node:sqlite` statements that the test has kept from before the simulation reach
   *   its real files unnoticed. For `backup` of `node:sqlite`, import `beamish/testing` first. An addon that
   *   only reads, or writes from its own thread, goes unnoticed too.
   * - Time waits 2 real seconds for an idle native addon. A later result fails the test.
   *
   * **The process**
   *
   * - A service that is a function uses the test's modules, and a clock or timer that these have kept stays
   *   real. Only its changes to globals before the first `await` are its own, and `process.exitCode` is the
   *   test's.
   * - A patch of a rarely patched built-in object, such as `node:readline`, reaches all services and the
   *   test. So do `data:` modules, and the entries of a `PerformanceObserver`.
   * - JavaScript cannot skip `catch` and `finally` after `process.exit()`, or promise callbacks that are due.
   *   They run, but reach no file, socket, timer or output: only variables that the test shares.
   * - `node:domain` and the event `rejectionHandled` do not work. `import { pid } from 'node:process'` gives
   *   the test's pid.
   *
   * **Modules and toolchains**
   *
   * - ES modules, CommonJS and TypeScript work, also with the `paths` of `tsconfig.json`. For TypeScript,
   *   install tsx or Vite.
   * - Imports without a file extension work, also where Node.js refuses them.
   * - Standard decorators need tsx or esbuild. Decorator metadata (NestJS) needs Vite 8, or TypeScript 6 or
   *   older.
   * - socket.io's PostgreSQL adapter passes only with `keepAlive` and an error listener on its connections.
   *   It needs both outside the simulator too.
   *
   * @param given - its name. `shop` is short for `shop@shop.sim`, here and in all other methods
   * @param source - the path of its main module, or a function that starts it. All modules, packages too,
   *   are new at each start; what a function uses from outside of itself stays
   * @throws OptionsError if a program of this name is running, or a module cannot be found; the error that
   *   ended the program while it started
   */
  async program(given: string, source: ProgramSource, options: ProgramOptions = {}): Promise<void> {
    const name = fullName(given);
    checkProgram(source, options);
    await this.run(this.#add(new Program(name, this.network, source, options)).prepareAndLaunch());
  }

  /**
   * Runs code of the test on a machine of its own, and moves time until its promise settles. What it uses of
   * Node.js is simulated, and faults of the network apply to it:
   *
   * ```ts
   * import assert from 'node:assert/strict';
   * import { createServer } from 'node:http';
   * import { SimCluster } from 'beamish/testing';
   *
   * await using cluster = new SimCluster({ seed: 1 });
   * await cluster.program('shop', () => createServer((_, response) => response.end('tea')).listen(80));
   * const order = async () => (await fetch('http://shop.sim', { signal: AbortSignal.timeout(5000) })).text();
   * assert.equal(await cluster.as('customer', order), 'tea');
   *
   * cluster.partition('customer', 'shop');
   * await assert.rejects(cluster.as('customer', order), { name: 'TimeoutError' });
   * cluster.heal();
   * assert.equal(await cluster.as('customer', order), 'tea');
   * ```
   *
   * An error that this code does not handle fails the test, also later in a timer or a listener: the call
   * that moves time rejects. If `program` has started `name`, such an error ends that program instead.
   *
   * @param options - `withinMs`: longest virtual time to wait. Default 60 000.
   * @throws OptionsError if a node of `start` is running under this name
   */
  async as<T>(
    name: string,
    fn: () => T | Promise<T>,
    options: { readonly withinMs?: number } = {},
  ): Promise<T> {
    const known = this.#members.get(fullName(name));
    const program =
      known instanceof Program ? known : this.#add(new Program(fullName(name), this.network, undefined, {}));
    if (known !== undefined && known !== program) this.#replaced.set(program, known);
    if (!program.isAlive) await this.run(program.launch());
    return this.run(program.call(fn), options);
  }

  /** Stops a node with `node.stop({ drain: 0 })` and moves time until it is down. */
  stop(name: string): Promise<void> {
    return this.#stop(name, 0);
  }

  /** As `stop`, but the node first finishes its work, for up to 10 s. @internal */
  drain(name: string): Promise<void> {
    return this.#stop(name, DRAIN_MS);
  }

  async #stop(name: string, drainMs: number): Promise<void> {
    const member = this.#running(name);
    if (member.isPaused) this.resume(name);
    await this.run(member.stop(drainMs));
  }

  /**
   * Ends a node at once, as when its machine loses power. The other nodes keep their connections to it until
   * they notice that it sends nothing any more (`netTickTime`). With `silently: false` only the program ends,
   * and its machine closes the connections. With `loseUnsynced`, files can lose what was not synced.
   */
  crash(name: string, options: CrashOptions = {}): void {
    const { silently = true, loseUnsynced = silently && this.#loseUnsynced } = checkOptions('', options, [
      'silently',
      'loseUnsynced',
    ]);
    if (checkBoolean('loseUnsynced', loseUnsynced) && !silently)
      throw new OptionsError('loseUnsynced', 'only a loss of power loses writes. Remove `silently: false`');
    const member = this.#alive(name);
    member.crash(silently);
    if (loseUnsynced) member.loseUnsynced();
  }

  /**
   * Starts a node again with the options of its last `start`, and moves time until it is up. If the node is
   * still running, it crashes first.
   */
  async restart(name: string): Promise<Node> {
    const member = this.#known(name);
    if (member.isAlive) this.crash(name);
    const node = this.#replaced.get(member);
    return this.#launch(node === undefined ? member : this.#add(node));
  }

  /**
   * Pauses a node, as the signal SIGSTOP does: none of its code runs until `resume`, and its sockets stay
   * open.
   */
  pause(name: string): void {
    const member = this.#alive(name);
    if (member.isPaused) return;
    this.timeline.record(member.name, 'pause');
    member.pause();
  }

  /** Ends a pause. The node now handles everything that arrived or became due during the pause. */
  resume(name: string): void {
    const member = this.#alive(name);
    if (!member.isPaused) return;
    this.timeline.record(member.name, 'resume');
    member.resume();
  }

  /**
   * Makes a node's clock wrong, also after restarts. A number moves the wall clock by that many milliseconds;
   * `{ offsetMs, rate: 1.01 }` also makes the clock run 1 % too fast.
   */
  clockSkew(name: string, skew: number | ClockSkew): void {
    const { offsetMs = 0, rate = 1 } = typeof skew === 'number' ? { offsetMs: skew } : skew;
    if (!Number.isFinite(offsetMs)) throw wrongOption('offsetMs', 'a number of milliseconds', show(offsetMs));
    if (!(Number.isFinite(rate) && rate > 0)) throw wrongOption('rate', 'a number above 0', show(rate));
    this.timeline.record(fullName(name), 'clock_skew', `${offsetMs} ms, rate ${rate}`);
    this.#known(name).skew({ offsetMs, rate });
    this.network.changed();
  }

  /** Stops every running node, the last started first. `await using` does the same. */
  async stopAll(): Promise<void> {
    try {
      for (const member of [...this.#members.values()].reverse()) {
        if (member.state === 'up') await this.stop(member.name);
        else if (member.isAlive) member.crash(true);
      }
    } finally {
      this.#removeRest();
    }
  }

  #removeRest(): void {
    for (const mapper of this.#mappers.values()) mapper.kill();
    for (const member of this.#members.values()) if (member instanceof Program) member.removeFolder();
    this.faultTargets.warnOfUnknown();
    this.#closed();
  }

  /** Ends all nodes at once without moving time. Faster than `stopAll` at the end of a test. */
  dispose(): void {
    this.#recorder.end();
    this.#always.clear();
    for (const member of this.#members.values()) if (member.isAlive) member.crash(true);
    this.#removeRest();
  }

  /** Stops all nodes, so `await using` does it at the end of the block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#recorder.end();
    this.#always.clear();
    await this.stopAll();
  }

  /** Returns a running node. @throws OptionsError if it is not running */
  node(name: string): Node {
    const { node } = this.#running(name);
    if (node === undefined) throw new OptionsError('name', `${name} has not started a node`);
    return node;
  }

  /** Returns the running nodes, in the order of their first start. */
  nodes(): Node[] {
    return [...this.#members.values()].flatMap(({ node }) => (node === undefined ? [] : [node]));
  }

  /** Returns the names of all nodes that were ever started, in that order. */
  names(): string[] {
    return [...this.#members.keys()];
  }

  /** Whether the node is up. After `node.stop()` it counts as up until `cluster.stop` or `cluster.crash`. */
  isRunning(name: string): boolean {
    return this.#members.get(fullName(name))?.node !== undefined;
  }

  /** Whether the node is up, starting or stopping. */
  isAlive(name: string): boolean {
    return this.#members.get(fullName(name))?.isAlive === true;
  }

  /** Whether the node was ever started. @internal */
  hasStarted(name: string): boolean {
    return this.#members.has(fullName(name));
  }

  /** Returns whether a node is paused. */
  isPaused(name: string): boolean {
    return this.#members.get(fullName(name))?.isPaused === true;
  }

  #known(name: string): Member {
    const member = this.#members.get(fullName(name));
    if (member === undefined) throw new OptionsError('name', `${name} was never started`);
    return member;
  }

  #alive(name: string): Member {
    const member = this.#members.get(fullName(name));
    if (!member?.isAlive) throw new OptionsError('name', `${name} is not running`);
    return member;
  }

  #running(name: string): Member {
    const member = this.#alive(name);
    if (member.state !== 'up') throw new OptionsError('name', `${name} is not running`);
    return member;
  }

  // ---- machines

  /** Starts a separate port mapper on a machine, as `epmd -daemon` does, and moves time until it listens. */
  async startEpmd(host: string): Promise<void> {
    if (this.#mappers.get(host)?.isAlive)
      throw new OptionsError('host', `the port mapper of ${host} is already running`);
    const mapper = new SimEpmd(this.network, host);
    this.#mappers.set(host, mapper);
    await this.run(mapper.start());
  }

  /** Ends a port mapper that `startEpmd` started. All its registered names are lost. */
  crashEpmd(host: string): void {
    const mapper = this.#mappers.get(host);
    if (!mapper?.isAlive) throw new OptionsError('host', `no separate port mapper is running on ${host}`);
    mapper.kill();
    this.network.changed();
  }

  /** Sets the DNS records of a name. The host part of a node's name needs no records: it always resolves. */
  dns(
    name: string,
    records: { readonly addresses?: readonly string[]; readonly services?: readonly ServiceRecord[] },
  ): void {
    this.timeline.record('network', 'dns', `${name} ${JSON.stringify(records)}`);
    this.network.setAddresses(name, records.addresses ?? []);
    this.network.setServices(name, records.services ?? []);
  }

  // ---- faults of the network

  /**
   * Cuts the network between two groups of nodes, in both directions, until `heal`. Links within a group
   * stay. Like all faults of the network, it accepts the name of a node that starts later. So a misspelled
   * name throws no error, and the fault has no effect.
   *
   * Make one successful call before the fault. If a partition starts before the nodes have connected, or
   * before the caller has located an entity, the call is never sent, and its bug stays hidden.
   */
  partition(groupA: Names, groupB: Names): void {
    this.#record('partition', groupA, groupB, ' | ');
    this.#each(groupA, groupB, (one, other) => {
      this.network.cut(one, other);
      this.network.cut(other, one);
    });
  }

  /** Cuts the network from the first group to the second until `heal`. The other direction stays open. */
  partitionOneWay(from: Names, to: Names): void {
    this.#record('partition', from, to, ' -x-> ');
    this.#each(from, to, (one, other) => this.network.cut(one, other));
  }

  /** Delays everything between two groups until `release` or `heal`. Nothing is lost, not even datagrams. */
  hold(groupA: Names, groupB: Names): void {
    this.#record('hold', groupA, groupB, ' | ');
    this.#each(groupA, groupB, (one, other) => {
      this.network.holdBack(one, other);
      this.network.holdBack(other, one);
    });
  }

  /**
   * Ends a `hold` between two groups and delivers what was held, in order. Without arguments: between all
   * nodes.
   */
  release(groupA: Names = this.names(), groupB: Names = this.names()): void {
    this.#record('release', groupA, groupB, ' | ');
    this.#each(groupA, groupB, (one, other) => {
      this.network.release(one, other);
      this.network.release(other, one);
    });
  }

  /** Ends all partitions and holds. Link settings, pauses and clocks stay as they are. */
  heal(): void {
    this.timeline.record('network', 'heal');
    this.network.heal();
  }

  /**
   * Changes the settings of a link in one direction:
   * `cluster.link('a@a.sim', 'b@b.sim', { latencyMs: 500 })`.
   */
  link(from: Names, to: Names, settings: Partial<LinkSettings>): void {
    this.#record('link', from, to, ' -> ', ` ${JSON.stringify(settings)}`);
    this.#each(from, to, (one, other) => this.network.setLink(one, other, settings));
  }

  /** Breaks the connections between two nodes. Both get an error, as when a firewall resets connections. */
  reset(name: string, other: string): void {
    const one = this.faultTargets.add(name);
    const two = this.faultTargets.add(other);
    this.timeline.record('network', 'reset', `${one} | ${two}`);
    this.network.breakStreams(one, two);
  }

  /**
   * Breaks the connections between two nodes at the first node only. The other node still sees a connection,
   * and gets an error when it next sends something.
   */
  halfOpen(name: string, other: string): void {
    const one = this.faultTargets.add(name);
    const two = this.faultTargets.add(other);
    this.timeline.record(
      'network',
      'half_open',
      `${one} has lost its connections to ${two}, and ${two} does not know it`,
    );
    this.network.breakStreams(one, two, one);
  }

  /** Whether the network between two nodes is open in both directions: neither cut nor held. */
  canReach(name: string, other: string): boolean {
    const one = this.faultTargets.resolve(name);
    const two = this.faultTargets.resolve(other);
    return !this.network.isCut(one, two) && !this.network.isCut(two, one);
  }

  #record(event: string, from: Names, to: Names, sign: string, rest = ''): void {
    this.timeline.record(
      'network',
      event,
      `${this.#ends(from).join(', ')}${sign}${this.#ends(to).join(', ')}${rest}`,
    );
  }

  #each(from: Names, to: Names, act: (one: string, other: string) => void): void {
    const others = this.#ends(to);
    for (const one of this.#ends(from)) for (const other of others) if (one !== other) act(one, other);
  }

  #ends(names: Names): readonly string[] {
    return (typeof names === 'string' ? [names] : names).map((name) => this.faultTargets.add(name));
  }

  // ---- time

  /**
   * Moves virtual time on by that many milliseconds. @throws any error that simulated code throws in a
   * callback
   */
  async advance(ms: number): Promise<void> {
    checkMs('ms', ms, Number.POSITIVE_INFINITY);
    await this.moveUntil(() => false, ms);
  }

  /** Moves time until `isDone` returns true, and returns false if `withinMs` passed first. @internal */
  moveUntil(isDone: () => boolean, withinMs: number): Promise<boolean> {
    return this.clock.runUntil(() => this.#checkAlways() || isDone(), { withinMs });
  }

  /**
   * Moves virtual time until a promise settles, and returns its result:
   * `await cluster.run(node.call(pid, 'get'))`.
   *
   * @param options - `withinMs`: longest virtual time to wait. Default 60 000.
   * @throws the promise's error; ConvergenceError if the promise is still pending after `withinMs`
   */
  async run<T>(promise: Promise<T>, options: { readonly withinMs?: number } = {}): Promise<T> {
    const { withinMs = DEFAULT_WITHIN_MS } = options;
    checkMs('withinMs', withinMs, Number.POSITIVE_INFINITY);
    let isSettled = false;
    const mark = (): void => {
      isSettled = true;
    };
    promise.then(mark, mark);
    if (await this.moveUntil(() => isSettled, withinMs)) return promise;
    throw new ConvergenceError(
      this,
      `the promise did not settle within ${withinMs} ms`,
      'it is still pending',
    );
  }

  /**
   * Moves virtual time until a predicate holds. The predicate is checked after every step of the simulation,
   * except while a node is starting or stopping. If it fails, the error shows what each node did last.
   *
   * @throws ConvergenceError if the predicate does not hold within `withinMs` virtual milliseconds
   */
  async until(predicate: Predicate, options: { readonly withinMs: number }): Promise<void> {
    const { withinMs } = options ?? {};
    checkMs('withinMs', withinMs, Number.POSITIVE_INFINITY);
    let reason = '';
    const holds = (): boolean => {
      this.#checkAlways();
      const reads = this.#timeReads;
      reason = this.whileUnchanged('busy', () => this.#describeBusy()) || this.#reasonAgainst(predicate);
      // A predicate that reads the time may begin to hold without any event.
      if (this.#timeReads !== reads) this.#idle.postpone();
      return reason === '';
    };
    if (await this.clock.runUntil(holds, { withinMs })) return;
    throw new ConvergenceError(this, `${nameOf(predicate)} did not hold within ${withinMs} ms`, reason);
  }

  #reasonAgainst(predicate: Predicate): string {
    return withTestGlobals(() => findReason(predicate, this));
  }

  #describeBusy(): string {
    for (const { name, state } of this.#members.values())
      if (state === 'starting' || state === 'stopping') return `${name} is still ${state}`;
    return '';
  }

  /**
   * Checks a predicate after every step from now on. If it does not hold, the call that moves time
   * (`advance`, `run`, `until`) rejects with a `ConvergenceError`.
   *
   * @returns a function that ends the checks
   */
  always(predicate: Predicate): () => void {
    this.#always.add(predicate);
    return () => this.#always.delete(predicate);
  }

  /**
   * Returns the result of `compute`, and keeps it until a node starts, ends, connects or disconnects, or a
   * link is cut or opened. Without this, `converged` would do the same work after every step. @internal
   */
  whileUnchanged<T>(key: unknown, compute: () => T): T {
    const { version } = this.network;
    const known = this.#cache.get(key);
    if (known !== undefined && known.version === version) return known.answer as T;
    const answer = compute();
    this.#cache.set(key, { version, answer });
    return answer;
  }

  /** Throws if a predicate of `always` does not hold. Returns false, for `checkAlways() || isDone`. */
  #checkAlways(): false {
    this.#recorder.look();
    try {
      this.#checkEach();
    } catch (error) {
      // Only one wait runs this check, and that may be a wait whose result the test ignores.
      this.clock.fail(error);
      throw error;
    }
    return false;
  }

  #checkEach(): void {
    for (const predicate of this.#always) {
      const reason = this.#reasonAgainst(predicate);
      if (reason === '') continue;
      // Report a failed predicate once, not again after every further step.
      this.#always.delete(predicate);
      throw new ConvergenceError(
        this,
        `${nameOf(predicate)}, which must always hold, did not hold at ${this.nowMs} ms`,
        reason,
      );
    }
  }

  // ---- reports

  /**
   * Writes the run into a file, and makes its folder if that is missing. The file is a web page that works
   * without a server and without a network. It shows the same views as the dashboard of a running cluster, at
   * each moment of the run. If the name ends in `.mmd` or `.md`, the file has the events as a Mermaid
   * sequence diagram.
   *
   * Its timeline has calls with their answers or errors, saved states of entities, HTTP requests and output.
   * The arrow keys go from event to event, and the space bar plays the run.
   *
   * The report ends at the present moment, or when the cluster was disposed. So it can also be written after
   * a test has failed, in Vitest with `onTestFailed(() => cluster.report('story.html'))`.
   *
   * @throws the error of `node:fs` if the file cannot be written
   */
  report(file: string): void {
    writeReport(this, checkText('file', file, 'the name of a file'));
  }

  /** What the recorder has recorded. @internal */
  get recording(): ReturnType<Recorder['take']> {
    return this.#recorder.take();
  }
}
