/** The network of a chaos cluster. Each host is a network namespace, and a bridge connects them. Firewall rules cut connections. */
import { type ChildProcessWithoutNullStreams, execFile, execFileSync, spawn } from 'node:child_process';
import { promisify } from 'node:util';
import { ip, within } from '../support/netns/ip.ts';

/** `unheard` packets are dropped. `rejected` ones are answered with a TCP reset. */
export type CutKind = 'unheard' | 'rejected';

export class Network {
  readonly #id = `beamish-${process.pid}`;
  readonly #hosts: number;
  /** How many cuts last, for each direction between two hosts. */
  readonly #cuts = new Map<string, number>();

  constructor(hosts: number) {
    this.#hosts = hosts;
  }

  open(): void {
    const bridge = this.#namespace('bridge');
    ip('netns', 'add', bridge);
    ip('-n', bridge, 'link', 'add', 'br0', 'type', 'bridge');
    ip('-n', bridge, 'link', 'set', 'br0', 'up');
    for (let host = 0; host < this.#hosts; host += 1) {
      const namespace = this.#namespace(host);
      ip('netns', 'add', namespace);
      ip('-n', namespace, 'link', 'set', 'lo', 'up');
      const port = `port${host}`;
      ip('link', 'add', 'eth0', 'netns', namespace, 'type', 'veth', 'peer', 'name', port, 'netns', bridge);
      ip('-n', namespace, 'addr', 'add', `${this.address(host)}/24`, 'dev', 'eth0');
      ip('-n', namespace, 'link', 'set', 'eth0', 'up');
      ip('-n', bridge, 'link', 'set', port, 'master', 'br0', 'up');
      this.#nft(host, 'add table inet chaos');
      this.#nft(host, 'add set inet chaos unheard { type ipv4_addr; }');
      this.#nft(host, 'add set inet chaos rejected { type ipv4_addr; }');
      this.#nft(host, 'add chain inet chaos input { type filter hook input priority 0; }');
      this.#nft(host, 'add rule inet chaos input ip saddr @unheard drop');
      this.#nft(host, 'add rule inet chaos input ip saddr @rejected ip protocol tcp reject with tcp reset');
    }
  }

  close(): void {
    for (const host of ['bridge', ...Array(this.#hosts).keys()])
      try {
        ip('netns', 'del', this.#namespace(host));
      } catch {
        // The namespace does not exist.
      }
  }

  address(host: number): string {
    return `10.77.0.${host + 1}`;
  }

  #namespace(host: number | string): string {
    return `${this.#id}-${host}`;
  }

  /** Starts a program on a host. The process of the result is the program itself, so it gets the signals. */
  spawn(
    host: number,
    program: readonly string[],
    env: NodeJS.ProcessEnv = process.env,
  ): ChildProcessWithoutNullStreams {
    const [file, ...args] = within(this.#namespace(host), program);
    return spawn(file, args, { env });
  }

  /** Runs a program on a host until it ends, and returns its output. */
  async run(host: number, program: readonly string[]): Promise<string> {
    const [file, ...args] = within(this.#namespace(host), program);
    return (await promisify(execFile)(file, args)).stdout;
  }

  /** Drops the packets from other hosts to a port of this host. */
  block(host: number, port: number): void {
    this.#nft(host, `add rule inet chaos input iifname eth0 tcp dport ${port} drop`);
  }

  /** Stops all packets from one host to another host. The other direction stays open. */
  cut(from: number, to: number, kind: CutKind = 'unheard'): void {
    this.#change(from, to, kind, 1);
  }

  /** Ends one cut. */
  join(from: number, to: number, kind: CutKind = 'unheard'): void {
    this.#change(from, to, kind, -1);
  }

  #change(from: number, to: number, kind: CutKind, by: 1 | -1): void {
    const direction = `${from} ${to} ${kind}`;
    const before = this.#cuts.get(direction) ?? 0;
    this.#cuts.set(direction, before + by);
    const isCut = before + by > 0;
    if (before > 0 === isCut) return;
    this.#nft(to, `${isCut ? 'add' : 'delete'} element inet chaos ${kind} { ${this.address(from)} }`);
  }

  #nft(host: number, command: string): void {
    const [file, ...args] = within(this.#namespace(host), ['nft', command]);
    execFileSync(file, args);
  }
}
