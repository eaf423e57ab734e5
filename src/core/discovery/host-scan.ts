/**
 * Turns hosts into node names, for the strategies that know only hosts. With an exact `basename`, each host
 * has one node of that name. Otherwise the port mapper of each host is asked.
 *
 * Each host is scanned on its own, so a host that is dead or slow does not delay the others. Whatever a port
 * mapper answers can only make this node connect to the host of that port mapper.
 */
import { show, wrongOption } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { aliveOf, hostOf, isHost, isNodeName } from '../node-name.ts';
import { familyOf } from '../platform/address.ts';
import { atMost } from '../platform/wait.ts';
import { OpenQuestions } from './open-questions.ts';
import { poll } from './polling.ts';
import { QUIET_MS } from './settling.ts';
import type { StrategyContext, StrategyHandle, Whereabouts } from './strategy.ts';

/** Each scan uses one socket at a time. */
export const MAX_SCANS = 128;
/** Enough for one node on each core of a large machine. */
export const MAX_NODES_PER_HOST = 256;
const MAX_ADDRESSES_PER_HOST = 4;
/** Less than the time after which a node that has found no other counts as alone. */
const SLOW_LOOKUP_MS = 1_000;
const JOIN_CHECK_MS = 100;
/** The wait for the first scans takes so long only if the event loop is blocked. */
const BLOCKED_MS = 2 * QUIET_MS;

interface HostScanOptions {
  /** The `kind` of the strategy, for its counter `kind.failed`. */
  readonly kind: string;
  readonly intervalMs: number;
  readonly basename?: string | RegExp | undefined;
  readonly disconnectRemoved?: boolean | undefined;
  /** The hosts of nodes that the strategy reports itself. */
  readonly named?: readonly string[];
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
  const polling = poll(context, options.kind, options.intervalMs, async (isFirst) => {
    const hosts = await look();
    if (isFirst) await scan.updateFirst(hosts);
    else scan.update(hosts);
  });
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
}

/** What the last successful scan of a host has found. */
interface HostState {
  addresses: readonly string[];
  /** Without hidden nodes. */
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
  /** Names that a host has lost. They may belong to a host whose scan has not ended. */
  readonly #lost = new Set<string>();
  /** Only while the node waits for the first lookup. */
  #questions: OpenQuestions | undefined;
  #scanned: (() => void) | undefined;
  #failures = 0;
  #isStopped = false;

  constructor(context: StrategyContext, options: HostScanOptions) {
    this.#context = context;
    this.#options = options;
  }

  /**
   * As `update`, and waits for the scans. An address without any sign of life gets `QUIET_MS`. A connection
   * to one of the hosts ends the wait, because its node leads to all others.
   * @throws if DNS or a port mapper that runs has not answered by then, or if a scan has failed while the
   *   event loop was blocked
   */
  async updateFirst(hosts: readonly string[]): Promise<void> {
    const { env, peers } = this.#context;
    const { named = [] } = this.#options;
    const questions = this.#questions ?? new OpenQuestions(this.#context);
    const beganMs = env.clock.nowMs();
    const failures = this.#failures;
    this.update(hosts, questions);
    const names = [...new Set(named)].filter((host) => familyOf(host) === undefined).slice(0, MAX_SCANS);
    const scans = new Promise<void>((resolve) => {
      this.#scanned = resolve;
      if (this.#scanning.size === 0) resolve();
    });
    let hasEnded = false;
    const all = Promise.allSettled([scans, ...names.map((host) => questions.lookup(host))]).then(() => {
      hasEnded = true;
    });
    const listed = new Set([...hosts, ...named]);
    const hasJoined = (): boolean =>
      peers().some(({ name, address }) => listed.has(hostOf(name)) || listed.has(address));
    for (let ms = 0; ms < QUIET_MS && !hasEnded && !hasJoined(); ms += JOIN_CHECK_MS)
      await atMost(env.clock, JOIN_CHECK_MS, all);
    if (hasJoined()) return;
    const [problem] = [...listed].flatMap((host) => questions.problemOf(host) ?? []);
    if (problem !== undefined) throw new Error(problem);
    // Timers come before reads, so a request may have timed out although its answer has arrived.
    if (this.#failures > failures && env.clock.nowMs() - beganMs >= BLOCKED_MS)
      throw new Error('the event loop was blocked while a port mapper was asked');
  }

  /** Reports the nodes of these hosts, and forgets all other hosts. */
  update(hosts: readonly string[], questions?: OpenQuestions): void {
    if (this.#isStopped) return;
    this.#questions = questions;
    this.#disconnectLost();
    const before = this.#hosts;
    const fresh = (): HostState => ({ addresses: [], listed: [], names: [] });
    this.#hosts = new Map(hosts.map((host) => [host, before.get(host) ?? fresh()]));
    const { basename } = this.#options;
    // Discovery reports a name that is not valid.
    for (const [host, state] of this.#hosts)
      if (!isHost(host)) this.#context.found(`?@${host}`);
      else if (typeof basename === 'string' && familyOf(host) !== undefined) {
        state.names = [`${basename}@${host}`];
        this.#context.found(`${basename}@${host}`);
      } else this.#waiting.add(host);
    for (const [host, { names }] of before) if (!this.#hosts.has(host)) this.#lose(names);
    this.#scanNext();
  }

  stop(): void {
    this.#isStopped = true;
    this.#hosts.clear();
    this.#lost.clear();
  }

  #scanNext(): void {
    for (const host of this.#waiting) {
      if (this.#scanning.size >= MAX_SCANS) return;
      const state = this.#hosts.get(host);
      if (state === undefined) this.#waiting.delete(host);
      else if (!this.#scanning.has(host)) {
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
    if (this.#scanning.size > 0) return;
    this.#disconnectLost();
    this.#scanned?.();
  }

  async #scan(host: string, state: HostState): Promise<void> {
    const { basename } = this.#options;
    const { self, found } = this.#context;
    if (familyOf(host) === undefined) await this.#lookUp(host, state);
    else state.addresses = [host];
    const nodes = new Map<string, Whereabouts>();
    if (typeof basename === 'string') nodes.set(basename, {});
    else {
      state.listed = await this.#list(host, basename, state.listed);
      for (const { name, port } of state.listed) nodes.set(name, { port, from: host, wasAsked: true });
    }
    if (this.#hosts.get(host) !== state) return;
    const { addresses, names: before } = state;
    const peers = this.#context
      .peers()
      .flatMap(({ name, address }) => (addresses.includes(address) ? [name] : []));
    const listed = [...nodes].flatMap(([alive, whereabouts]) => {
      const name = `${alive}@${host}`;
      const all = new Set([name, ...addresses.map((address) => `${alive}@${address}`)]);
      // A connected node of this machine may have yet another host in its name.
      const names = [...new Set([...all, ...peers.filter((peer) => aliveOf(peer) === alive)])];
      // The node is ready as soon as any name is found. So its own name must not come before the others.
      if (!all.has(self.name)) found(name, { ...whereabouts, aliases: names.slice(1) });
      else if (this.#hosts.size === 1) found(self.name);
      return names;
    });
    // A port mapper that has restarted does not know its nodes at once.
    const names = new Set([...listed, ...peers.filter((peer) => before.includes(peer))]);
    state.names = [...names];
    this.#lose(before.filter((name) => !names.has(name)));
  }

  /** If the lookup fails, the last addresses stay, and an attempt to connect reports the failure. */
  async #lookUp(host: string, state: HostState): Promise<void> {
    const { env, peers, found } = this.#context;
    const { basename } = this.#options;
    const name = typeof basename === 'string' ? `${basename}@${host}` : undefined;
    if (peers().some((peer) => peer.name === name)) return;
    const timer = env.clock.setTimeout(() => {
      if (name === undefined || state.names.length > 0 || this.#hosts.get(host) !== state) return;
      state.names = [name];
      found(name);
    }, SLOW_LOOKUP_MS);
    const addresses = await (this.#questions ?? env.resolver).lookup(host).catch(() => state.addresses);
    env.clock.clearTimeout(timer);
    state.addresses = addresses.slice(0, MAX_ADDRESSES_PER_HOST);
  }

  /**
   * Only a request for each name tells which nodes are hidden. Erlang registers its hidden nodes as normal
   * ones, so they get a connection, which stays hidden.
   */
  async #list(host: string, pattern: RegExp | undefined, known: readonly Listed[]): Promise<Listed[]> {
    const context = this.#context;
    const wanted = (await (this.#questions ?? context).names(host)).filter(
      ({ name, port }) =>
        isNodeName(`${name}@${host}`) && port > 0 && port < 65_536 && name.search(pattern ?? '') >= 0,
    );
    if (wanted.length > MAX_NODES_PER_HOST)
      this.#failed(host, `it lists ${wanted.length} nodes, and only ${MAX_NODES_PER_HOST} are used`);
    const listed: Listed[] = [];
    for (const { name, port } of wanted.slice(0, MAX_NODES_PER_HOST))
      if (
        known.some((one) => one.name === name && one.port === port) ||
        !(await context.isHidden(name, host))
      )
        listed.push({ name, port });
    return listed;
  }

  #lose(names: readonly string[]): void {
    if (this.#options.disconnectRemoved) for (const name of names) this.#lost.add(name);
  }

  #disconnectLost(): void {
    if (this.#lost.size === 0) return;
    const wanted = new Set([...this.#hosts.values()].flatMap((state) => state.names));
    for (const name of this.#lost) if (!wanted.has(name)) this.#context.gone(name);
    this.#lost.clear();
  }

  #failed(host: string, error: unknown): void {
    // Requests fail when the node stops, or when a deploy has removed the host.
    if (!this.#hosts.has(host)) return;
    this.#failures++;
    const { topology, telemetry, logger, ignored } = this.#context;
    const reason = `cannot get the nodes of ${host} from its port mapper: ${messageOf(error)}`;
    telemetry.count(`${this.#options.kind}.failed`);
    ignored(`?@${host}`, reason);
    logger.report('DISCOVERY_LOOKUP_FAILED', `topology ${topology}: ${reason}`, { per: topology });
  }
}
