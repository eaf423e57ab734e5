/**
 * Says why nodes are missing in a running cluster, for the dashboard. The checks are those of
 * `beamish doctor`.
 *
 * Temporary hidden nodes make the connections, so the node that serves the dashboard never joins the cluster
 * of another node.
 */
import type { PeerAddress } from '../../core/cluster/peer-addresses.ts';
import type { GossipOptions } from '../../core/discovery/index.ts';
import { ConnectionError, messageOf } from '../../core/errors.ts';
import { aliveOf, hostOf, isHost, isNodeName, isUnnamed } from '../../core/node-name.ts';
import type { Env, Stream } from '../../core/platform/index.ts';
import { delay, within } from '../../core/platform/wait.ts';
import type { ClusterNode } from '../inspect/cluster.ts';
import {
  type AbsentNode,
  AbsentNodes,
  allAbsent,
  foundByNone,
  MAX_REGISTERED,
  type Searcher,
  type Unfound,
} from './absent.ts';
import { type Finding, type Report, reporter, sentence } from './finding.ts';
import { checkGossip } from './gossip.ts';
import { identify, machineOf } from './identify.ts';
import { checkCookie, checkOwnName, checkPortMapper, isDefaultCookie } from './machine.ts';
import { checkPeer, isNotAllowed } from './peer.ts';
import { askPortMapper, listNodes, refusalOf } from './port-mapper.ts';

/** What the checks need to know about the program that runs them. */
export interface CheckingProgram {
  readonly env: Env;
  /** The node that runs here. Undefined for a command, because its node is temporary. */
  readonly self: string | undefined;
  readonly epmdPort: number;
  /** Undefined: the cookie that every node of this account gets. */
  readonly cookie: string | undefined;
  /** The options of each `gossip()` that the node uses. */
  readonly gossip: readonly GossipOptions[];
  /** Whether the node uses `db.discovery()`. */
  readonly usesDatabase?: boolean;
  readonly usesTls: boolean;
  /** Returns the address of a node if no port mapper is needed to find it. */
  addressOf(name: string): PeerAddress | undefined;
  /** Connects a temporary hidden node to another node, and stops it. */
  connect(name: string, at: PeerAddress | undefined, signal: AbortSignal): Promise<void>;
}

export interface NodeFinding extends Finding {
  /** The node that was checked. Undefined if the finding is about this machine or a whole host. */
  readonly node?: string;
}

const TIMEOUT_MS = 3_000;
/** A cluster that does not change is searched again after this time. */
const SEARCH_AGAIN_MS = 10_000;
/**
 * Each check connects to the node, which may log that. So we check again only after this time, or if
 * discovery reports another problem.
 */
const EXPLAIN_AGAIN_MS = 60_000;
/** The page shows what is known after this time, and the rest later. */
const SOON_MS = 500;
/** How many temporary nodes exist at the same time. */
const MAX_CONNECTING = 4;
const MAX_EXPLAINED = 20;
/** Of a host that a person names, we check at most this many nodes. */
const MAX_PEERS = 5;

interface Explanation {
  readonly atMs: number;
  /** What discovery has reported, without numbers. */
  readonly reason: string;
  /** Undefined while the checks run, and if they have found no reason. */
  text: string | undefined;
}

export class MissingNodes {
  readonly #program: CheckingProgram;
  readonly #env: Env;
  readonly #searcher: Searcher;
  readonly #absent: AbsentNodes;
  readonly #turns = new Turns(MAX_CONNECTING);
  readonly #stop = new AbortController();
  readonly #streams = new Set<Stream>();
  readonly #running = new Set<Promise<void>>();
  readonly #explanations = new Map<string, Explanation>();
  #unfound: readonly Unfound[] = [];
  #search: Promise<void> | undefined;
  #searchedMs = Number.NEGATIVE_INFINITY;

  constructor(program: CheckingProgram) {
    this.#program = program;
    this.#env = this.#stoppable(program.env);
    this.#searcher = {
      name: program.self ?? '',
      names: (host) => this.#namesAt(host),
      connect: (name, at) => this.#connect(name, at),
    };
    this.#absent = new AbsentNodes(this.#searcher);
  }

  /** Resolves when all checks have ended, and the last of their sockets is closed. */
  async stop(): Promise<void> {
    this.#stop.abort(new ConnectionError('the dashboard stops'));
    for (const stream of [...this.#streams]) stream.destroy();
    await Promise.all([...this.#running]);
  }

  /** Finds the missing nodes, each with the reason. Returns after a moment, even if some checks still run. */
  async find(cluster: readonly ClusterNode[]): Promise<readonly AbsentNode[]> {
    const { clock } = this.#env;
    const found = this.#absent.found(cluster);
    const search = this.#searchIn(cluster);
    const failed = found.filter(
      ({ kind, name }) => kind === 'failed' && isNodeName(name) && !isUnnamed(name),
    );
    const explained = failed
      .slice(0, MAX_EXPLAINED)
      .map((node) => this.#run(() => this.#explain(node)).catch(() => {}));
    const stop = new AbortController();
    await Promise.race([
      Promise.all([search, ...explained]),
      delay(clock, SOON_MS, stop.signal).catch(() => {}),
    ]);
    stop.abort();
    const present = this.#absent.present(cluster);
    const unfound = this.#unfound.filter(({ name }) => !present.has(name));
    return allAbsent(found, unfound).map((node) => ({
      ...node,
      problem: this.#explanations.get(node.name)?.text ?? sentence(node.problem),
    }));
  }

  /** Looks for nodes that discovery has not found, unless that was done a short time ago. */
  async #searchIn(cluster: readonly ClusterNode[]): Promise<void> {
    const { clock } = this.#env;
    if (this.#search === undefined && clock.nowMs() - this.#searchedMs >= SEARCH_AGAIN_MS)
      this.#search = this.#run(async () => {
        this.#unfound = await this.#absent.unfound(cluster);
      })
        .catch(() => {})
        .finally(() => {
          this.#searchedMs = clock.nowMs();
          this.#search = undefined;
        });
    await this.#search;
  }

  /**
   * Runs the checks for what a person has typed.
   * @param text - the name of a node, a part of it, or a host. Empty: checks this machine
   * @param isTrusted - whether the checks may prove the cookie to machines that are new to the cluster. An
   *   attacker could use such a proof to guess the cookie
   */
  check(
    text: string,
    cluster: readonly ClusterNode[],
    isTrusted: boolean,
    report: (finding: NodeFinding) => void,
  ): Promise<void> {
    return this.#run(() => this.#check(text, cluster, isTrusted, report));
  }

  async #check(
    text: string,
    cluster: readonly ClusterNode[],
    isTrusted: boolean,
    report: (finding: NodeFinding) => void,
  ): Promise<void> {
    if (text === '') return await this.#checkMachine(report);
    const found = this.#absent.found(cluster);
    if (!isNodeName(text)) await this.#searchIn(cluster);
    const absent = allAbsent(found, this.#unfound);
    const present = this.#absent.present(cluster);
    const known = [...present, ...absent.map(({ name }) => name)];
    // We cannot read the gossip of an unnamed node, so it may come from any machine.
    const machines = new Set(known.filter((name) => !isUnnamed(name)).map((name) => machineOf(hostOf(name))));
    const mayConnect = (host: string): boolean => isTrusted || machines.has(machineOf(host));
    const names = await this.#namesOf(text, known, mayConnect, report);
    const { ok } = reporter(report, 'cluster');
    const connected = names.filter((name) => present.has(name));
    const others = names.filter((name) => !present.has(name));
    if (connected.length > 0)
      ok(`${connected.join(', ')} ${connected.length === 1 ? 'is' : 'are'} connected to this cluster`);
    await Promise.all(
      others.slice(0, MAX_PEERS).map(async (name) => {
        const one = found.find((candidate) => candidate.name === name);
        const about = (finding: Finding): void => report({ ...finding, node: name });
        await this.#checkNode(name, one, mayConnect(hostOf(name)), about);
      }),
    );
    const rest = others.slice(MAX_PEERS);
    if (rest.length > 0)
      ok(`not checked, because there are many: ${rest.join(', ')}. Enter the name of one of them`);
  }

  async #checkMachine(report: Report): Promise<void> {
    const { self, epmdPort, gossip } = this.#program;
    const env = this.#env;
    if (self !== undefined) await checkOwnName(env, self, report);
    this.#cookie(report);
    await checkPortMapper(env, epmdPort, TIMEOUT_MS, report);
    await Promise.all(
      gossip.map((options) =>
        checkGossip(env, { options, self, peer: undefined, signal: this.#stop.signal }, report),
      ),
    );
  }

  #cookie(report: Report): 'new' | 'generated' | 'chosen' {
    const { cookie } = this.#program;
    const isDefault = cookie === undefined || isDefaultCookie(this.#env, cookie);
    return checkCookie(this.#env, isDefault ? undefined : cookie, report, 'the option cookie');
  }

  /** Finds out which nodes a person means. Reports a problem if there are none. */
  async #namesOf(
    text: string,
    known: readonly string[],
    mayConnect: (host: string) => boolean,
    report: Report,
  ): Promise<readonly string[]> {
    if (isNodeName(text)) return [text];
    const same = known.filter((name) => aliveOf(name) === text);
    if (same.length > 0) return same;
    const { ok, fails } = reporter(report, 'host');
    if (!isHost(text)) {
      fails(`${JSON.stringify(text)} is neither the name of a node, such as shop@10.0.0.5, nor a host.`);
      return [];
    }
    let addresses: readonly string[];
    try {
      addresses = await this.#env.resolver.lookup(text);
    } catch (error) {
      fails(
        `no node called ${text} is known here, and no host has this name (${messageOf(error)}). ` +
          `If it is a node, give its whole name, such as ${text}@10.0.0.5.`,
      );
      return [];
    }
    const at = { host: addresses[0] ?? text, port: this.#program.epmdPort, timeoutMs: TIMEOUT_MS };
    const found = await askPortMapper(this.#env, at);
    if (found.type !== 'nodes') {
      reporter(report, 'port mapper').fails(`${refusalOf(found, at)}.`);
      return [];
    }
    if (found.nodes.length === 0) {
      fails(`the port mapper of ${text} knows no node, so none runs there. Start the node.`);
      return [];
    }
    ok(`on ${text}, the port mapper knows ${listNodes(found.nodes)}`);
    return await Promise.all(
      found.nodes
        .slice(0, MAX_REGISTERED)
        .map(async (one) =>
          mayConnect(text) ? (await identify(this.#searcher, text, one)).name : `${one.name}@${text}`,
        ),
    );
  }

  async #checkNode(
    name: string,
    found: AbsentNode | undefined,
    mayConnect: boolean,
    report: Report,
  ): Promise<void> {
    const { self, gossip } = this.#program;
    let isFine = true;
    const note = (finding: Finding): void => {
      isFine &&= finding.ok;
      report(finding);
    };
    const asked = found === undefined ? gossip : [];
    await Promise.all([
      this.#checkPeer(name, mayConnect, note),
      // A node that discovery has found needs no gossip to be found.
      ...asked.map((options) =>
        checkGossip(this.#env, { options, self, peer: name, signal: this.#stop.signal }, note),
      ),
    ]);
    const { ok, fails } = reporter(report, 'discovery');
    if (found === undefined) {
      if (isFine) fails(foundByNone(name));
    } else if (isFine)
      ok(
        `has found ${name}, and will try to connect again within a minute. The last attempt: ${found.problem}`,
      );
    else ok(`has found ${name}, and connects to it when the problem is solved`);
  }

  /** @returns whether the checks are complete. They are not if the peer refuses the temporary node's name */
  async #checkPeer(name: string, mayConnect: boolean, report: Report): Promise<boolean> {
    const { self, epmdPort, usesDatabase = false, usesTls } = this.#program;
    const at = this.#program.addressOf(name);
    let isNameRefused = false;
    const connect = async (): Promise<undefined> => {
      try {
        await this.#connect(name, at);
        return undefined;
      } catch (error) {
        isNameRefused = isNotAllowed(error);
        throw error;
      }
    };
    await checkPeer(
      this.#env,
      {
        peer: name,
        self,
        from: undefined,
        host: at?.host,
        port: at?.port,
        epmdPort,
        usesDatabase,
        timeoutMs: TIMEOUT_MS,
        cookie: this.#cookie(() => {}),
        tls: usesTls,
        connect: mayConnect ? connect : undefined,
      },
      (finding) => report(isNameRefused ? { ...finding, text: nameRefused(name, self) } : finding),
    );
    return !isNameRefused;
  }

  /** Runs the checks for a node that discovery has found, unless they have run a short time ago. */
  async #explain({ name, problem, isNotAllowed: isRefused }: AbsentNode): Promise<void> {
    const nowMs = this.#env.clock.nowMs();
    const old = this.#explanations.get(name);
    const reason = problem.replace(/\d+/g, '');
    if (old?.reason === reason && nowMs - old.atMs < EXPLAIN_AGAIN_MS) return;
    const explanation: Explanation = { atMs: nowMs, reason, text: old?.text };
    this.#explanations.delete(name);
    this.#explanations.set(name, explanation);
    if (this.#explanations.size > MAX_EXPLAINED)
      this.#explanations.delete(this.#explanations.keys().next().value!);
    const failures: string[] = [];
    const isComplete = await this.#checkPeer(name, true, ({ ok, text }) => {
      if (!ok) failures.push(text);
    });
    // Discovery connects with the name of this node, so its reason is better than that of a temporary node.
    const isUnknown = !isComplete && !isRefused;
    explanation.text = isUnknown || failures.length === 0 ? undefined : failures.map(sentence).join(' ');
  }

  async #namesAt(host: string) {
    const at = { host, port: this.#program.epmdPort, timeoutMs: TIMEOUT_MS };
    const found = await askPortMapper(this.#env, at);
    return found.type === 'nodes' ? found.nodes : [];
  }

  #connect(name: string, at: PeerAddress | undefined): Promise<void> {
    const { signal } = this.#stop;
    return this.#turns.run(async () => {
      signal.throwIfAborted();
      await this.#program.connect(name, at, signal);
    });
  }

  /** Lets `stop` wait for `work`. */
  #run(work: () => Promise<void>): Promise<void> {
    const running = work();
    const ended = running.catch(() => {});
    this.#running.add(ended);
    void ended.then(() => this.#running.delete(ended));
    return running;
  }

  /** Returns an `env` whose look-ups and connections end when `stop` is called. */
  #stoppable(env: Env): Env {
    const { clock, resolver, streams } = env;
    const { signal } = this.#stop;
    return {
      ...env,
      resolver: {
        ...resolver,
        lookup: (host) =>
          within([signal], () => resolver.lookup(host), {
            clock,
            timeoutMs: TIMEOUT_MS,
            late: () => new ConnectionError(`no address of ${host} found within ${TIMEOUT_MS} ms`),
          }),
      },
      streams: {
        ...streams,
        connect: async (options) => {
          const stream = await streams.connect({ ...options, signal });
          this.#streams.add(stream);
          const destroy = stream.destroy.bind(stream);
          // All checks end their connections in this way.
          stream.destroy = () => {
            this.#streams.delete(stream);
            destroy();
          };
          return stream;
        },
      },
    };
  }
}

const nameRefused = (peer: string, self = 'the nodes of this cluster'): string =>
  `${peer} accepts only nodes with certain names, so a temporary node cannot check the connection. ` +
  `Add ${self} to its option allow. If the nodes use certificates, these must contain the names of the nodes.`;

/** Runs a limited number of calls at the same time. The others wait. */
class Turns {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free += 1;
      else next();
    }
  }
}
