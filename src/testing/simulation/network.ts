/**
 * `SimNetwork`: decides for each packet between two machines whether and when it arrives. `links.ts` has the
 * faults of each link.
 */
import { checkInteger, checkOptions } from '../../core/checks.ts';
import type { ServiceRecord } from '../../core/platform/index.ts';
import { installStrictChecks } from '../../durable/entity/strict/index.ts';
import type { LinkFault } from '../../tools/admin/dashboard/recorded-run.ts';
import { type Guest, guestOfCode, TestFolder } from './functions/index.ts';
import {
  checkLinkSettings,
  type Dial,
  LINK_DEFAULTS,
  LINK_OPTIONS,
  Link,
  type LinkSettings,
} from './links.ts';
import { isLoopback, LOOPBACK, Machine, systemError } from './machine.ts';
import type { SimProcess } from './process.ts';
import { SeededRandom } from './seeded-random.ts';
import { Story } from './story.ts';
import { Timeline } from './timeline.ts';
import { VirtualClock } from './virtual-clock.ts';

export const EPMD_PORT = 4369;

/** Options of a simulated network. They include the settings of all links. */
export interface SimNetworkOptions extends Partial<LinkSettings> {
  /** All random numbers of the simulation follow from this whole number. @default 1 */
  readonly seed?: number;
  /** Also records single datagrams and chunks of streams in the timeline. @default false */
  readonly trace?: boolean;
}

export const NETWORK_OPTIONS = ['seed', 'trace', ...LINK_OPTIONS];

export interface OpenStream {
  readonly isOpen: boolean;
  readonly isStuck: boolean;
  /**
   * Breaks both ends. With `only`, breaks just the end at the node of this name, and the other node is not
   * notified.
   */
  breakEnds(only?: string): void;
}

/** One direction of a stream that waits because its link is cut or held. */
export interface Held {
  /** Sends the waiting packets, in order, if the link is open now. */
  release(): void;
}

/**
 * A simulated network of machines: addresses, DNS, and one link for each direction between two nodes.
 *
 * Links connect nodes, not machines, so a partition can also separate nodes on one machine. The port mapper
 * is an exception, because it belongs to a machine: nodes of the same machine always reach it, and other
 * nodes reach it unless they are cut off from every node there.
 *
 * `SimCluster` creates a network for you. Use this class directly, with `simEnv`, to test code below the
 * level of nodes. Its methods need full names, such as `a@a.sim`.
 */
export class SimNetwork {
  /** The seed from which all random numbers of the simulation follow. */
  readonly seed: number;
  /** The virtual clock, which the whole network shares. */
  readonly clock: VirtualClock;
  /** The source of all random numbers of the simulation. */
  readonly random: SeededRandom;
  /** All events so far. */
  readonly timeline: Timeline;
  /** What the programs do, in the timeline. @internal */
  readonly story: Story;
  /** Defaults for the environment variables that nodes read. @internal */
  readonly nodeVariables = new Map<string, string>();
  #defaults: LinkSettings;
  readonly #links = new Map<string, Link>();
  readonly #machines: Machine[] = [];
  readonly #addresses = new Map<string, readonly string[]>();
  readonly #services = new Map<string, readonly ServiceRecord[]>();
  readonly #held = new Set<Held>();
  /**
   * Name of the node that last listened at an `address:port`. Kept when the node ends, because other nodes
   * still try to connect to this port.
   */
  readonly #listened = new Map<string, string>();
  /**
   * The streams between each pair of nodes, without streams to port mappers. The closed ones are removed when
   * the next one opens.
   */
  readonly #streams = new Map<string, OpenStream[]>();
  /** The names that faults were given. @internal */
  readonly faulted = new Set<string>();
  /** Each is called once, when a node, a link or a DNS record changes. @internal */
  readonly onNextChange = new Set<() => void>();
  #version = 0;
  /** When a node, a link or a DNS record has last changed, or a connection was broken. @internal */
  changedMs = 0;
  /** After a change, the nodes get this long to agree again, before idle time is skipped. @internal */
  settleMs = 90_000;
  #running: SimProcess | undefined;

  /** @throws OptionsError for unknown or invalid options */
  constructor(options: SimNetworkOptions = {}) {
    const { seed = 1, trace = false, ...settings } = checkOptions('', options, NETWORK_OPTIONS);
    this.seed = checkInteger('seed', seed, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    // A strict node would otherwise import the checks, which takes real time.
    installStrictChecks();
    this.clock = new VirtualClock();
    this.random = new SeededRandom(seed);
    this.timeline = new Timeline(this.clock, { traces: trace });
    this.story = new Story(this.timeline, this.clock, () => this.running);
    this.#defaults = { ...LINK_DEFAULTS, ...checkLinkSettings(settings) };
  }

  /** Name of the node whose code runs. For other code: of the node whose code ran last. */
  get running(): string {
    const guest = guestOfCode();
    return (guest?.sharedClock === this.clock ? guest : this.#running)?.name ?? '';
  }

  /** Whether the code of nodes gets simulated functions of Node.js. @internal */
  hasVirtualFunctions = false;

  /** The program whose code ran last. @internal */
  get guest(): Guest | undefined {
    return this.#running?.guest;
  }

  /** @internal */
  readonly testFolder = new TestFolder();

  /** Called when simulated code uses something that cannot be simulated. @internal */
  refused: (what: string, where: string, why: string) => void = () => {};

  /** Called when an error has ended a program that nothing starts again. @internal */
  programFailed: (name: string, why: string) => void = () => {};

  /** Each process calls this before it runs code. @internal */
  readonly entered = (process: SimProcess): void => {
    this.#running = process;
  };

  /** Increases whenever connections between nodes, or the links that allow them, may have changed. */
  get version(): number {
    return this.#version;
  }

  /** @internal */
  changed(): void {
    this.#version += 1;
    this.changedMs = this.clock.nowMs();
    if (this.onNextChange.size === 0) return;
    const listeners = [...this.onNextChange];
    this.onNextChange.clear();
    for (const listener of listeners) listener();
  }

  /** A stream has opened or closed, as for any HTTP request. @internal */
  streamsChanged(): void {
    this.#version += 1;
  }

  /** How many datagrams were lost or garbled on all links that were not cut. @internal */
  spoiledDatagrams = 0;

  /** Whether all links lose or garble packets, unless they have settings of their own. @internal */
  get isLossy(): boolean {
    return this.#defaults.loss > 0 || this.#defaults.garble > 0;
  }

  /** All machines, in the order in which they were first used. */
  get machines(): readonly Machine[] {
    return this.#machines;
  }

  /** Returns the machine with this host name or address. Creates it at the first use. */
  machine(host: string): Machine {
    const known = this.#machines.find(({ name, address }) => name === host || address === host);
    if (known !== undefined) return known;
    const machine = new Machine(host, /^\d+(\.\d+){3}$/.test(host) ? host : this.#freeAddress());
    this.#machines.push(machine);
    return machine;
  }

  #freeAddress(): string {
    for (let number = 1; ; number++) {
      const address = `10.0.${number >> 8}.${number & 255}`;
      if (this.#machines.every((machine) => machine.address !== address)) return address;
    }
  }

  // ---- names

  /** Sets the A records of a name. */
  setAddresses(name: string, addresses: readonly string[]): void {
    this.#addresses.set(name, addresses);
    this.changed();
  }

  /** Sets the SRV records of a name. */
  setServices(name: string, records: readonly ServiceRecord[]): void {
    this.#services.set(name, records);
    this.changed();
  }

  /**
   * Resolves a machine's name, or a name with A records. @throws an error with the code ENOTFOUND, as Node.js
   * does
   */
  addressesOf(name: string, asker: Machine): readonly string[] {
    const records = this.#addresses.get(name);
    if (records !== undefined && records.length > 0) return records;
    if (isLoopback(name)) return [LOOPBACK];
    const machine = this.#machines.find((one) => one.name === name || one.address === name);
    if (machine === undefined) throw systemError('ENOTFOUND', `${asker.name} looked for ${name}`);
    return [machine.address];
  }

  /** Returns the SRV records of a name. @throws an error with the code ENOTFOUND, as Node.js does */
  servicesOf(name: string, asker: Machine): readonly ServiceRecord[] {
    const records = this.#services.get(name);
    if (records === undefined || records.length === 0)
      throw systemError('ENOTFOUND', `${asker.name} looked for services ${name}`);
    return records;
  }

  /** Returns the machine that a host name leads to from the machine `asker`. @throws as `addressesOf` does */
  reach(host: string, asker: Machine): Machine | undefined {
    const address = this.addressesOf(host, asker)[0]!;
    if (isLoopback(address)) return asker;
    return this.#machines.find((one) => one.address === address);
  }

  // ---- links

  /** Returns the link from one node to another. */
  link(from: string, to: string): Link {
    const key = `${from} > ${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = new Link(this.#defaults, this.random.fork(`link ${key}`));
      this.#links.set(key, link);
    }
    return link;
  }

  #linkForFault(from: string, to: string): Link {
    this.faulted.add(from).add(to);
    return this.link(from, to);
  }

  /** Whether the link from one process to another has the setting `wholeWrites`. @internal */
  keepsWritesWhole(from: SimProcess, to: SimProcess): boolean {
    return (this.#links.get(`${from.name} > ${to.name}`)?.settings ?? this.#defaults).wholeWrites;
  }

  /** Changes the settings of the link from one node to another. @throws OptionsError */
  setLink(from: string, to: string, settings: Partial<LinkSettings>): void {
    const link = this.#linkForFault(from, to);
    link.settings = { ...link.settings, ...checkLinkSettings(settings) };
    this.changed();
  }

  /** Replaces the settings of all links that have none of their own. @internal */
  setDefaults(settings: LinkSettings): void {
    for (const link of this.#links.values()) if (link.settings === this.#defaults) link.settings = settings;
    this.#defaults = settings;
  }

  /**
   * Cuts one direction until `restore` or `heal`. Datagrams are lost; streams send their bytes again
   * afterwards.
   */
  cut(from: string, to: string): void {
    this.#linkForFault(from, to).isCut = true;
    this.changed();
  }

  /** Delays everything in one direction until `release` or `heal`. */
  holdBack(from: string, to: string): void {
    this.#linkForFault(from, to).isHeld = true;
    this.changed();
  }

  /** Ends all cuts and holds. */
  heal(): void {
    for (const link of this.#links.values()) {
      link.isCut = false;
      link.release();
    }
    this.#releaseHeld();
  }

  /** Ends a cut of one direction. */
  restore(from: string, to: string): void {
    this.#linkForFault(from, to).isCut = false;
    this.#releaseHeld();
  }

  /** Ends a hold of one direction. */
  release(from: string, to: string): void {
    this.#linkForFault(from, to).release();
    this.#releaseHeld();
  }

  /**
   * Breaks the streams between two nodes, and returns how many.
   * @param only - breaks them at the end of this node only; the other node is not notified
   */
  breakStreams(name: string, other: string, only?: string): number {
    for (const one of [name, other, only ?? name]) this.faulted.add(one);
    const broken = this.#openStreams(name, other);
    for (const stream of broken) stream.breakEnds(only);
    this.changed();
    return broken.length;
  }

  /** @internal */
  opened(stream: OpenStream, name: string, other: string): void {
    this.#streams.set(pairOf(name, other), [...this.#openStreams(name, other), stream]);
    this.streamsChanged();
  }

  /** Counts the open streams between two nodes, without streams to port mappers. */
  streamsBetween(name: string, other: string): number {
    return this.#openStreams(name, other).length;
  }

  /** Whether bytes between two nodes still wait for their link, or to be sent again. @internal */
  isStuck(name: string, other: string): boolean {
    return this.#openStreams(name, other).some(({ isStuck }) => isStuck);
  }

  #openStreams(name: string, other: string): OpenStream[] {
    return this.#streams.get(pairOf(name, other))?.filter(({ isOpen }) => isOpen) ?? [];
  }

  /** @internal */
  hold(held: Held): void {
    this.#held.add(held);
  }

  #releaseHeld(): void {
    this.changed();
    const all = [...this.#held];
    this.#held.clear();
    for (const held of all) held.release();
  }

  /** Whether a direction is cut or held. */
  isCut(from: string, to: string): boolean {
    return !(this.#links.get(`${from} > ${to}`)?.isOpen ?? true);
  }

  /**
   * Whether packets of a process do not reach the port mapper of a machine, and its ports on which no process
   * listens.
   */
  isCutFromMachine(from: SimProcess, machine: Machine): boolean {
    if (from.machine === machine) return false;
    const names = machine.nodeNames();
    return names.length > 0 && names.every((name) => this.isCut(from.name, name));
  }

  /** The same for the answers that the machine sends from these ports. */
  isMachineCutFrom(machine: Machine, to: SimProcess): boolean {
    if (to.machine === machine) return false;
    const names = machine.nodeNames();
    return names.length > 0 && names.every((name) => this.isCut(name, to.name));
  }

  /**
   * Lists the directions of links that are cut or held, or whose settings differ from the defaults of the
   * network. @internal
   */
  faults(): readonly LinkFault[] {
    const faults: LinkFault[] = [];
    for (const [key, { isCut, isHeld, settings }] of this.#links) {
      const isChanged = settings !== this.#defaults;
      if (!isCut && !isHeld && !isChanged) continue;
      const [from, to] = key.split(' > ') as [string, string];
      if (isCut || isHeld) faults.push({ from, to, kind: isCut ? 'cut' : 'held' });
      const changed = isChanged ? this.#changedSettings(settings) : '';
      if (changed !== '') faults.push({ from, to, kind: 'changed', settings: changed });
    }
    return faults;
  }

  #changedSettings(settings: LinkSettings): string {
    return Object.entries(this.#defaults)
      .map(([name, usual]) => [name, settings[name as keyof LinkSettings], usual] as const)
      .filter(([, value, usual]) => value !== usual && JSON.stringify(value) !== JSON.stringify(usual))
      .map(([name, value]) => `${name} ${JSON.stringify(value)}`)
      .join(', ');
  }

  // ---- attempts to connect, for error messages

  /** @internal */
  listens(port: number, process: SimProcess): void {
    this.#listened.set(`${process.machine.address}:${port}`, process.name);
  }

  /** Returns the name of the node that listens or last listened on a port of a machine. @internal */
  listenerAt(machine: Machine, port: number): string | undefined {
    return this.#listened.get(`${machine.address}:${port}`);
  }

  /** @internal */
  dialled(from: string, to: string, outcome: string): void {
    if (from !== to) this.link(from, to).lastDial = { atMs: this.clock.nowMs(), outcome };
  }

  /**
   * Returns the latest attempt of one node to connect to another. A question to the port mapper of the other
   * node counts, too.
   */
  lastDial(from: string, to: string): Dial | undefined {
    return this.#links.get(`${from} > ${to}`)?.lastDial;
  }

  /** Returns the time at which the last datagram from one node arrived at another. */
  lastDatagramMs(from: string, to: string): number | undefined {
    return this.#links.get(`${from} > ${to}`)?.lastDatagramMs;
  }

  /** Whether a process of this name runs. */
  isRunning(name: string): boolean {
    return this.#machines.some((machine) =>
      machine.processes.some((process) => process.name === name && process.isAlive),
    );
  }
}

const pairOf = (name: string, other: string): string =>
  name < other ? `${name} ${other}` : `${other} ${name}`;
