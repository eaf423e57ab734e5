import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { describe, it } from 'vitest';
import type { GossipOptions, NodeOptions } from '../../../src/index.ts';
import { compiled } from '../compiled.ts';
import { needsNamespaces } from '../namespaces.ts';
import { needs } from '../needs.ts';
import { type BadCable, type Disturbance, disturbance, netemOn, relayBetween } from './disturbance.ts';
import { ip, within } from './ip.ts';

/** How long to wait for an event on good cables, and on cables that lose packets. */
const TIMEOUT_MS = 100_000;
const LONG_TIMEOUT_MS = 170_000;
/** If packets get lost, a handshake usually takes half a minute, and sometimes two minutes. */
const BAD_CABLES_MS = 240_000;

export interface MemberEvent {
  readonly event:
    | 'up'
    | 'nodeup'
    | 'nodedown'
    | 'log'
    | 'counters'
    | 'message'
    | 'held'
    | 'registered'
    | 'names'
    | 'pong';
  readonly name?: string;
  readonly message?: string;
  readonly bytes?: number;
  readonly ms?: number;
  readonly counters?: Readonly<Record<string, number>>;
  readonly done?: boolean;
  readonly holders?: Names['holders'];
  readonly members?: Names['members'];
}

/** `holders` maps each global name to the node of its process. `members` are the nodes that share these names. */
export interface Names {
  readonly holders: Readonly<Record<string, string>>;
  readonly members: readonly string[];
}

/** Like `describe`, for tests in network namespaces. */
export function describeNetns(title: string, suite: () => void): void {
  const namespaces = needsNamespaces(() => {
    const probe = 'probe';
    ip('netns', 'add', probe);
    ip('-n', probe, 'link', 'add', 'probe0', 'type', 'veth', 'peer', 'name', 'probe1');
    ip('-n', probe, 'link', 'add', 'probe2', 'type', 'bridge');
    ip('netns', 'exec', probe, 'true');
    ip('netns', 'del', probe);
  });
  describe(title, { ...namespaces, ...needs('iproute2') }, suite);
}

export function itOnBadCables(title: string, test: (by: Disturbance) => Promise<void>): void {
  const by = disturbance();
  it(`${title} (by ${by})`, { timeout: BAD_CABLES_MS, ...(by === 'netem' ? {} : needs('gcc')) }, () =>
    test(by),
  );
}

/** Each simulated host or network is a network namespace of this machine. */
export class NetLab {
  readonly #namespaces: string[] = [];
  readonly #hosts: Host[] = [];
  #ports = 0;

  /** The bridge has its own namespace, so that the machine's own network does not change. */
  bridge(name: string): string {
    const namespace = this.#namespace(name);
    ip('-n', namespace, 'link', 'add', 'br0', 'type', 'bridge', 'mcast_snooping', '0');
    ip('-n', namespace, 'link', 'set', 'br0', 'up');
    return namespace;
  }

  trunk(left: string, right: string): Trunk {
    const end = `t${this.#ports++}`;
    ip('link', 'add', end, 'netns', left, 'type', 'veth', 'peer', 'name', end, 'netns', right);
    const trunk = new Trunk(left, right, end);
    trunk.plug();
    return trunk;
  }

  host(name: string, ...links: readonly { readonly bridge: string; readonly address: string }[]): Host {
    const namespace = this.#namespace(name);
    ip('-n', namespace, 'link', 'set', 'lo', 'up');
    const ports: Port[] = [];
    for (const [index, { bridge, address }] of links.entries()) {
      const port = `p${this.#ports++}`;
      const [device, peer] = [`eth${index}`, ['peer', 'name', port, 'netns', bridge]];
      ip('link', 'add', device, 'netns', namespace, 'type', 'veth', ...peer);
      ip('-n', namespace, 'addr', 'add', `${address}/24`, 'brd', '+', 'dev', device);
      ip('-n', bridge, 'link', 'set', port, 'master', 'br0');
      ip('-n', bridge, 'link', 'set', port, 'up');
      ports.push({ bridge, port });
    }
    const host = new Host(namespace, links[0]!.address, ports);
    this.#hosts.push(host);
    for (const index of links.keys()) host.linkUp(`eth${index}`);
    return host;
  }

  /**
   * Gives each host permanent ARP entries for the others. Otherwise an ARP lookup that began while a cable was unplugged can time out
   * after the repair, and fail the new connections that wait for it.
   */
  pinNeighbours(): void {
    for (const known of this.#hosts) {
      const entry = [known.address, 'lladdr', known.mac(), 'dev', 'eth0', 'nud', 'permanent'];
      for (const host of this.#hosts)
        if (host !== known) ip('-n', host.namespace, 'neigh', 'replace', ...entry);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.stop()));
    for (const host of this.#hosts) host.repair();
    for (const namespace of this.#namespaces) ip('netns', 'del', namespace);
  }

  #namespace(name: string): string {
    ip('netns', 'add', name);
    this.#namespaces.push(name);
    return name;
  }
}

/** A cable between two bridges. Both ends stay up when it is unplugged. */
export class Trunk {
  readonly #bridges: readonly string[];
  readonly #end: string;

  constructor(left: string, right: string, end: string) {
    this.#bridges = [left, right];
    this.#end = end;
  }

  unplug(): void {
    ip('-n', this.#bridges[0]!, 'link', 'set', this.#end, 'nomaster');
  }

  plug(): void {
    for (const bridge of this.#bridges) {
      ip('-n', bridge, 'link', 'set', this.#end, 'master', 'br0');
      ip('-n', bridge, 'link', 'set', this.#end, 'up');
    }
  }
}

interface Port {
  readonly bridge: string;
  readonly port: string;
}

export class Host {
  readonly address: string;
  readonly namespace: string;
  #ports: readonly Port[];
  #badCable: BadCable | undefined;
  readonly #events: MemberEvent[] = [];
  readonly #waiting = new Set<() => void>();
  #child: ChildProcess | undefined;
  #exited: Promise<void> | undefined;
  #stderr = '';
  #timeoutMs = TIMEOUT_MS;

  constructor(namespace: string, address: string, ports: readonly Port[]) {
    this.namespace = namespace;
    this.address = address;
    this.#ports = ports;
  }

  mac(): string {
    return JSON.parse(ip('-n', this.namespace, '-j', 'link', 'show', 'eth0'))[0].address;
  }

  linkUp(device = 'eth0'): void {
    ip('-n', this.namespace, 'link', 'set', device, 'up');
    // The system chooses the interface for multicast by its routes, so there must be a default route.
    if (device === 'eth0') ip('-n', this.namespace, 'route', 'replace', 'default', 'dev', 'eth0');
  }

  linkDown(device = 'eth0'): void {
    ip('-n', this.namespace, 'link', 'set', device, 'down');
  }

  /** Removes `eth0` and creates it again at once. The same happens when a driver is reloaded or a VPN reconnects. */
  replaceLink(): void {
    const { bridge, port } = this.#ports[0]!;
    const mac = this.mac();
    // Otherwise the node may see the gap in its list of interfaces, which is another case.
    this.#child?.kill('SIGSTOP');
    ip('-n', this.namespace, 'link', 'del', 'eth0');
    const peer = ['peer', 'name', port, 'netns', bridge];
    const veth = ['type', 'veth', ...peer];
    ip('link', 'add', 'eth0', 'address', mac, 'netns', this.namespace, ...veth);
    ip('-n', this.namespace, 'addr', 'add', `${this.address}/24`, 'brd', '+', 'dev', 'eth0');
    this.plug();
    ip('-n', bridge, 'link', 'set', port, 'up');
    this.linkUp();
    this.#child?.kill('SIGCONT');
  }

  /** The host's own interface stays up. */
  unplug(): void {
    const { bridge, port } = this.#ports[0]!;
    ip('-n', bridge, 'link', 'set', port, 'nomaster');
  }

  plug(): void {
    const { bridge, port } = this.#ports[0]!;
    ip('-n', bridge, 'link', 'set', port, 'master', 'br0');
  }

  async disturb(by: Disturbance): Promise<void> {
    this.#timeoutMs = LONG_TIMEOUT_MS;
    if (by === 'netem') {
      this.#badCable = netemOn(this.namespace, 'eth0');
      return;
    }
    const [{ bridge, port }, ...others] = this.#ports as readonly [Port, ...Port[]];
    const [far, plugged] = [`${port}f`, `${port}b`];
    this.unplug();
    ip('-n', bridge, 'link', 'add', far, 'type', 'veth', 'peer', 'name', plugged);
    for (const end of [far, plugged]) ip('-n', bridge, 'link', 'set', end, 'up');
    this.#ports = [{ bridge, port: plugged }, ...others];
    this.plug();
    this.#badCable = await relayBetween(bridge, port, far, Number(port.slice(1)) + 1);
  }

  repair(): void {
    this.#badCable?.close();
    this.#badCable = undefined;
  }

  lost(): Promise<number> {
    if (this.#badCable === undefined)
      throw new Error(`the cable of ${this.namespace} loses no packets; call disturb() first`);
    return this.#badCable.lost();
  }

  async start(
    alive: string,
    options: { readonly gossip?: GossipOptions } & Pick<NodeOptions, 'netTickTime' | 'listen' | 'epmd'> & {
        readonly address?: string;
      } = {},
  ): Promise<string> {
    const { gossip = {}, address = this.address, ...more } = options;
    const name = `${alive}@${address}`;
    // Each namespace has its own ports, so all hosts can use the same port.
    const node = { name, cookie: 'netns', epmd: { port: 5369 }, gossip, ...more };
    const member = [process.execPath, compiled('spec/support/netns/member'), JSON.stringify(node)];
    const [program, ...args] = within(this.namespace, member);
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    this.#child = child;
    const since = this.mark();
    this.#exited = new Promise((resolve) => {
      child.once('close', () => {
        resolve();
        for (const look of [...this.#waiting]) look();
      });
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
    });
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.#events.push(JSON.parse(line) as MemberEvent);
      for (const look of [...this.#waiting]) look();
    });
    await this.until('up', (event) => event.event === 'up', since);
    return name;
  }

  /** @param since - a result of `mark`. Earlier events are ignored. */
  until(what: string, passes: (event: MemberEvent) => boolean, since = 0): Promise<MemberEvent> {
    const child = this.#child;
    return new Promise((resolve, reject) => {
      const look = (): void => {
        const found = this.#events.slice(since).find(passes);
        if (found !== undefined) settle(() => resolve(found));
        else if (child?.exitCode !== null) settle(() => reject(this.#failure('the node has ended')));
      };
      const settle = (then: () => void): void => {
        clearTimeout(timer);
        this.#waiting.delete(look);
        then();
      };
      const timer = setTimeout(
        () => settle(() => reject(this.#failure(`${what} did not happen`))),
        this.#timeoutMs,
      );
      this.#waiting.add(look);
      look();
    });
  }

  nodeUp(name: string, since = 0): Promise<MemberEvent> {
    return this.until(`nodeup ${name}`, (event) => event.event === 'nodeup' && event.name === name, since);
  }

  nodeDown(name: string, since = 0): Promise<MemberEvent> {
    return this.until(
      `nodedown ${name}`,
      (event) => event.event === 'nodedown' && event.name === name,
      since,
    );
  }

  mark(): number {
    return this.#events.length;
  }

  /** The names of all nodes that have connected so far. */
  get met(): readonly string[] {
    return this.#events.flatMap(({ event, name }) => (event === 'nodeup' ? [name!] : []));
  }

  /** `member.ts` lists the commands. */
  tell(line: string): void {
    this.#child?.stdin?.write(`${line}\n`);
  }

  /** The sizes of the messages that the node's process `sink` has received. */
  get got(): readonly number[] {
    return this.#events.flatMap(({ event, bytes }) => (event === 'message' ? [bytes!] : []));
  }

  async counters(): Promise<Readonly<Record<string, number>>> {
    const since = this.mark();
    this.tell('counters');
    const { counters } = await this.until('counters', ({ event }) => event === 'counters', since);
    return counters!;
  }

  /** Returns false if the name was taken. */
  async register(name: string): Promise<boolean> {
    const since = this.mark();
    this.tell(`register ${name}`);
    const passes = (event: MemberEvent): boolean => event.event === 'registered' && event.name === name;
    return (await this.until(`registered ${name}`, passes, since)).done!;
  }

  async pingMs(name: string): Promise<number> {
    const since = this.mark();
    this.tell(`ping ${name}`);
    const { ms } = await this.until('pong', ({ event }) => event === 'pong', since);
    return ms!;
  }

  async names(): Promise<Names> {
    const since = this.mark();
    this.tell('names');
    const { holders, members } = await this.until('names', ({ event }) => event === 'names', since);
    return { holders: holders!, members: members! };
  }

  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
    await this.#exited;
  }

  /** The node stops when its stdin ends. If it takes too long, it is killed. */
  async stop(): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    this.#child = undefined;
    child.stdin?.end();
    const timer = setTimeout(() => child.kill('SIGKILL'), 5_000);
    await this.#exited;
    clearTimeout(timer);
    this.#exited = undefined;
  }

  #failure(what: string): Error {
    const seen = this.#events.map((event) => JSON.stringify(event)).join('\n');
    return new Error(`${this.namespace}: ${what}. Its output:\n${seen}\n${this.#stderr}`);
  }
}
