/**
 * Turns hosts into node names, for the strategies that know only hosts. With an exact `basename`, each host
 * has one node of that name. Otherwise the port mapper of each host is asked.
 *
 * Each host is scanned on its own, so a host that is dead or slow does not delay the others. Whatever a port
 * mapper answers can only make this node connect to the host of that port mapper.
 */
import { show, wrongOption } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { aliveOf, isNodeName } from '../node-name.ts';
import { familyOf } from '../platform/address.ts';
import { poll } from './polling.ts';
import type { StrategyContext, StrategyHandle, Whereabouts } from './strategy.ts';

/** Each scan uses one socket at a time. */
export const MAX_SCANS = 128;
/** Enough for one node on each core of a large machine. */
export const MAX_NODES_PER_HOST = 256;
const MAX_ADDRESSES_PER_HOST = 4;

export interface HostScanOptions {
  /** The `kind` of the strategy, for its counter `kind.failed`. */
  readonly kind: string;
  readonly intervalMs: number;
  readonly basename?: string | RegExp | undefined;
  readonly disconnectRemoved?: boolean | undefined;
}

/** @throws OptionsError */
export function checkBasename(option: string, basename: HostScanOptions['basename']): void {
  if (basename === undefined || basename instanceof RegExp) return;
  if (typeof basename === 'string' && isNodeName(`${basename}@host`)) return;
  throw wrongOption(
    option,
    'the part of the node names before the @, such as "app" or /^app-/',
    show(basename),
  );
}

/** Polls `look` for hosts, and reports their nodes. If `look` fails, the nodes of its last result stay. */
export function pollHosts(
  context: StrategyContext,
  options: HostScanOptions,
  look: () => readonly string[] | Promise<readonly string[]>,
): StrategyHandle {
  const scan = new HostScan(context, options);
  const polling = poll(context, options.kind, options.intervalMs, async () => scan.update(await look()));
  return {
    stop() {
      scan.stop();
      return polling.stop();
    },
  };
}

interface Listed {
  readonly name: string;
  readonly port: number;
  readonly isHidden: boolean;
}

/** What the last successful scan of a host has found. */
interface HostState {
  listed: readonly Listed[];
  /** Full names, with their aliases. */
  names: readonly string[];
}

class HostScan {
  readonly #context: StrategyContext;
  readonly #options: HostScanOptions;
  #hosts = new Map<string, HostState>();
  readonly #waiting = new Set<string>();
  readonly #scanning = new Set<string>();
  #isStopped = false;

  constructor(context: StrategyContext, options: HostScanOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Reports the nodes of these hosts, and forgets all other hosts. */
  update(hosts: readonly string[]): void {
    if (this.#isStopped) return;
    const before = this.#hosts;
    this.#hosts = new Map(hosts.map((host) => [host, before.get(host) ?? { listed: [], names: [] }]));
    const { basename } = this.#options;
    for (const [host, state] of this.#hosts)
      if (typeof basename === 'string' && familyOf(host) !== undefined) {
        state.names = [`${basename}@${host}`];
        this.#context.found(`${basename}@${host}`);
      } else this.#waiting.add(host);
    this.#removed([...before].flatMap(([host, { names }]) => (this.#hosts.has(host) ? [] : names)));
    this.#scanNext();
  }

  stop(): void {
    this.#isStopped = true;
    this.#hosts.clear();
  }

  #scanNext(): void {
    for (const host of this.#waiting) {
      const state = this.#hosts.get(host);
      if (state === undefined) this.#waiting.delete(host);
      else if (this.#scanning.size < MAX_SCANS && !this.#scanning.has(host)) {
        this.#waiting.delete(host);
        this.#scanning.add(host);
        void this.#scan(host, state)
          .catch((error: unknown) => this.#failed(host, error))
          .finally(() => {
            this.#scanning.delete(host);
            this.#scanNext();
          });
      }
    }
  }

  async #scan(host: string, state: HostState): Promise<void> {
    const { basename } = this.#options;
    const { self, found } = this.#context;
    const addresses = await this.#addressesOf(host);
    const nodes = new Map<string, Whereabouts>();
    if (typeof basename === 'string') nodes.set(basename, {});
    else {
      state.listed = await this.#list(host, basename, state.listed);
      for (const { name, port, isHidden } of state.listed)
        if (!isHidden) nodes.set(name, { port, from: host, wasAsked: true });
    }
    if (this.#hosts.get(host) !== state) return;
    const peers = this.#context.peers();
    const before = state.names;
    state.names = [...nodes].flatMap(([alive, whereabouts]) => {
      const name = `${alive}@${host}`;
      // A connected node of this machine may have yet another host in its name.
      const connected = peers.filter(
        (peer) => aliveOf(peer.name) === alive && addresses.includes(peer.address),
      );
      const all = new Set([name, ...addresses.map((address) => `${alive}@${address}`)]);
      const names = [...new Set([...all, ...connected.map((peer) => peer.name)])];
      // The node is ready as soon as any name is found. So its own name must not come before the others.
      if (!all.has(self.name)) found(name, { ...whereabouts, aliases: names.slice(1) });
      else if (this.#hosts.size === 1) found(self.name);
      return names;
    });
    this.#removed(before);
  }

  /** If the lookup fails, the attempt to connect reports that. */
  async #addressesOf(host: string): Promise<readonly string[]> {
    if (familyOf(host) !== undefined) return [host];
    const addresses = await this.#context.env.resolver.lookup(host).catch(() => []);
    return addresses.slice(0, MAX_ADDRESSES_PER_HOST);
  }

  /**
   * Remote shells and tools are hidden nodes. Only a request for each new name tells which ones these are.
   */
  async #list(host: string, pattern: RegExp | undefined, known: readonly Listed[]): Promise<Listed[]> {
    const context = this.#context;
    const wanted = (await context.names(host)).filter(
      ({ name, port }) =>
        isNodeName(`${name}@${host}`) && port > 0 && port < 65_536 && name.search(pattern ?? '') >= 0,
    );
    if (wanted.length > MAX_NODES_PER_HOST)
      this.#failed(host, `it lists ${wanted.length} nodes, and only ${MAX_NODES_PER_HOST} are used`);
    const listed: Listed[] = [];
    for (const { name, port } of wanted.slice(0, MAX_NODES_PER_HOST)) {
      const same = known.find((one) => one.name === name && one.port === port);
      listed.push(same ?? { name, port, isHidden: await context.isHidden(name, host) });
    }
    return listed;
  }

  #removed(names: readonly string[]): void {
    if (!this.#options.disconnectRemoved || names.length === 0) return;
    const wanted = new Set([...this.#hosts.values()].flatMap((state) => state.names));
    for (const name of names) if (!wanted.has(name)) this.#context.gone(name);
  }

  #failed(host: string, error: unknown): void {
    // Requests fail when the node stops, or when a deploy has removed the host.
    if (!this.#hosts.has(host)) return;
    const { topology, telemetry, logger, ignored } = this.#context;
    const reason = `cannot get the nodes of ${host} from its port mapper: ${messageOf(error)}`;
    telemetry.count(`${this.#options.kind}.failed`);
    ignored(`?@${host}`, reason);
    logger.oncePerMinute('discovery', `scan.${topology}`, `topology ${topology}: ${reason}`);
  }
}
