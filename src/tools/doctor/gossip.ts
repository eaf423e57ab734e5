/** Finds out whether the gossip of other nodes arrives, and if not, why. */
import { MAX_HEARTBEAT_PAUSE_MS } from '../../core/discovery/gossip-machine.ts';
import { type GossipOptions, secretsOf } from '../../core/discovery/gossip-options.ts';
import { interfaceOf, planGossip } from '../../core/discovery/gossip-plan.ts';
import { messageOf } from '../../core/errors.ts';
import { hostOf } from '../../core/node-name.ts';
import { loopbackName, sameName } from '../../core/platform/advice.ts';
import type { DatagramSocket, Env } from '../../core/platform/index.ts';
import { waitFor } from '../../core/platform/wait.ts';
import { plainFormat } from '../../core/wire/gossip/datagram.ts';
import { encryptedFormat } from '../../core/wire/gossip/encrypted.ts';
import { FRESH_WINDOW_MS } from '../../core/wire/gossip/freshness.ts';
import { sealedFormat } from '../../core/wire/gossip/sealed.ts';
import { type Report, reporter, sentence } from './finding.ts';
import { isLoopback } from './machine.ts';

/**
 * Every node sends a heartbeat at least once in `MAX_HEARTBEAT_PAUSE_MS`. We wait 500 ms longer, because it
 * may arrive late.
 */
const LISTEN_MS = MAX_HEARTBEAT_PAUSE_MS + 500;
/** How long a datagram may take to come back to the machine that sent it. */
const PROBE_MS = 500;
/** Maximum number of nodes and addresses to remember, because an attacker could send any number of names. */
const MAX_SENDERS = 200;
const MINUTE_MS = 60_000;

interface GossipingNode {
  readonly name: string;
  readonly from: string;
  /** TCP port of the node. Only heartbeats in Beamish's own encrypted format ("sealed") contain it. */
  readonly port: number | undefined;
}

interface GossipQuestion {
  readonly options: GossipOptions;
  /** The name of this machine's node, if the user gave one. */
  readonly self: string | undefined;
  /** The node to look for. We stop listening when its first heartbeat arrives. */
  readonly peer: string | undefined;
  /** Ends the check early. */
  readonly signal?: AbortSignal;
}

/**
 * Listens for gossip until every node must have sent a heartbeat. It sends no heartbeat itself, so other
 * nodes do not notice the check. If nothing arrives, it sends a datagram that cannot leave the machine, to
 * find out whether multicast works at all.
 */
export async function checkGossip(
  env: Env,
  question: GossipQuestion,
  report: Report,
): Promise<readonly GossipingNode[]> {
  const { fails } = reporter(report, 'gossip');
  const listener = new GossipListener(env, question);
  const silent = silenceOf(question, report);
  try {
    await listener.open();
    await listener.listen();
    if (listener.isSilent && !(await listener.receivesOwnDatagram()))
      silent(
        'multicast does not work on this machine: a datagram to itself did not arrive',
        'Choose another network interface (--multicast-if), or use the discovery strategy hosts, dns or db.discovery().',
      );
    else {
      reportNames(listener, question, report);
      reportNodes(listener, question, report, silent);
      reportClocks(listener, report);
    }
  } catch (error) {
    fails(messageOf(error));
  } finally {
    listener.close();
  }
  return listener.nodes;
}

type ReportSilence = (what: string, advice: string) => void;

/**
 * Returns a function that reports that no gossip has arrived. This is no failure if the user asks about one
 * node and sets no option of gossip, because that node may use another discovery strategy.
 */
function silenceOf({ peer, options }: GossipQuestion, report: Report): ReportSilence {
  const { ok, fails } = reporter(report, 'gossip');
  return (what, advice) => {
    if (peer === undefined || Object.keys(options).length > 0) fails(`${what}. ${advice}`);
    else ok(`${what}. If ${peer} does not use gossip, this is no problem. If it does: ${advice}`);
  };
}

function reportNames({ nodes, own }: GossipListener, { self }: GossipQuestion, report: Report): void {
  const { fails } = reporter(report, 'names');
  const seen = new Set([self, ...nodes.filter(({ from }) => own.has(from)).map(({ name }) => name)]);
  for (const { name, from } of nodes) {
    if (own.has(from)) continue;
    if (seen.has(name)) fails(sameName(name, from));
    else if (isLoopback(hostOf(name))) fails(loopbackName(name, from));
    seen.add(name);
  }
}

const unreadableGossip = (from: string): string =>
  `gossip with another secret or none arrives (heard from ${from}). Give this command the secret of your nodes with --secret. ` +
  'If you did, and these nodes belong to your cluster, set the same gossip({ secret }) on all nodes.';

function reportNodes(
  listener: GossipListener,
  { self, peer }: GossipQuestion,
  report: Report,
  silent: ReportSilence,
): void {
  const { ok, fails } = reporter(report, 'gossip');
  const { own, unreadable } = listener;
  const nodes = listener.nodes.filter(({ name, from }) => name !== self || !own.has(from));
  const seconds = `${LISTEN_MS / 1_000} s`;
  const list = nodes.map(({ name, from }) => `${name} (${from})`).join(', ');
  const [other] = unreadable;
  const noOther = other === undefined ? 'nor of any other node' : 'only gossip that this command cannot read';
  if (peer !== undefined && !nodes.some(({ name }) => name === peer))
    silent(
      `no gossip of ${peer} arrived within ${seconds}, ${list === '' ? noOther : `only of ${list}`}`,
      other === undefined
        ? 'Either it uses another gossip port or multicast group, or the network does not carry multicast, as in most clouds. ' +
            'On such a network, use the discovery strategy hosts, dns or db.discovery().'
        : sentence(unreadableGossip(other)),
    );
  else if (nodes.length === 0 && other !== undefined) fails(unreadableGossip(other));
  else
    ok(
      list === ''
        ? `multicast works on this machine; no gossip of other nodes arrived within ${seconds}`
        : `gossip arrived from ${list}`,
    );
}

function reportClocks({ skewed, hasSealed }: GossipListener, report: Report): void {
  const { ok, fails } = reporter(report, 'clocks');
  for (const { name, skewMs } of skewed)
    fails(
      `the clock of ${name} is ${Math.round(Math.abs(skewMs) / MINUTE_MS)} minutes ${skewMs < 0 ? 'behind' : 'ahead of'} the clock of this machine. ` +
        'Nodes ignore encrypted gossip if the difference is more than 5 minutes. Set both clocks, for example with NTP.',
    );
  if (hasSealed && skewed.length === 0) ok('all clocks agree with the clock of this machine');
}

class GossipListener {
  readonly nodes: GossipingNode[] = [];
  /** Senders of datagrams that we cannot read. */
  readonly unreadable: string[] = [];
  readonly skewed: { readonly name: string; readonly skewMs: number }[] = [];
  hasSealed = false;
  readonly own: ReadonlySet<string>;
  readonly #env: Env;
  readonly #question: GossipQuestion;
  readonly #sockets: { readonly socket: DatagramSocket; readonly group: string; readonly port: number }[] =
    [];
  readonly #probe: Buffer;
  readonly #formats;
  #probeCame = false;
  #changed = (): void => {};

  constructor(env: Env, question: GossipQuestion) {
    this.#env = env;
    this.#question = question;
    this.own = new Set(env.host.interfaces().map(({ address }) => address));
    this.#probe = Buffer.concat([Buffer.from('beamish doctor '), env.random.bytes(16)]);
    const secrets = secretsOf(question.options);
    this.#formats =
      secrets.length === 0
        ? { open: plainFormat }
        : { open: encryptedFormat(...secrets), sealed: sealedFormat(secrets) };
  }

  get isSilent(): boolean {
    return this.nodes.length + this.unreadable.length + this.skewed.length === 0;
  }

  async open(): Promise<void> {
    const { datagrams, host } = this.#env;
    const plan = planGossip(this.#question.options, host.interfaces());
    for (const socketPlan of plan.sockets) {
      const { family, interfaceAddress, targets } = socketPlan;
      const socket = await datagrams.open(
        { family, host: socketPlan.host, port: plan.port },
        { message: (bytes, from) => this.#receive(Buffer.from(bytes), from.host), error: () => {} },
      );
      for (const group of targets) {
        this.#sockets.push({ socket, group, port: plan.port });
        if (interfaceAddress !== undefined) socket.setMulticastInterface(interfaceAddress);
        socket.setMulticastLoopback(true);
        // With a TTL of 0, the datagram of `receivesOwnDatagram` stays on this machine.
        socket.setMulticastTtl(0);
        try {
          socket.addMembership(group, interfaceOf(group, socketPlan));
        } catch (error) {
          throw new Error(
            `cannot join the multicast group ${group}: ${messageOf(error)}. Choose a network interface that is up and has a route for it (--multicast-if).`,
            { cause: error },
          );
        }
      }
    }
  }

  listen(): Promise<void> {
    const { peer } = this.#question;
    // A node on this machine may have the name of the peer by mistake, so its gossip does not count.
    return this.#until(LISTEN_MS, () =>
      this.nodes.some(({ name, from }) => name === peer && !this.own.has(from)),
    );
  }

  async receivesOwnDatagram(): Promise<boolean> {
    for (const { socket, group, port } of this.#sockets)
      await socket.send(this.#probe, { host: group, port }).catch(() => {});
    await this.#until(PROBE_MS, () => this.#probeCame);
    return this.#probeCame;
  }

  close(): void {
    for (const socket of new Set(this.#sockets.map((one) => one.socket))) socket.close();
  }

  #until(timeoutMs: number, isDone: () => boolean): Promise<void> {
    const { clock } = this.#env;
    return waitFor([this.#question.signal], (resolve) => {
      const timer = clock.setTimeout(resolve, timeoutMs);
      this.#changed = () => {
        if (isDone()) resolve();
      };
      return () => clock.clearTimeout(timer);
    });
  }

  #receive(datagram: Buffer, sender: string): void {
    const from = sender.replace(/%.*/, '');
    if (datagram.equals(this.#probe)) this.#probeCame = true;
    else this.#read(datagram, from);
    this.#changed();
  }

  #read(datagram: Buffer, from: string): void {
    if (this.nodes.length + this.unreadable.length >= MAX_SENDERS) return;
    const sealed = this.#formats.sealed?.open(datagram);
    if (sealed !== undefined && 'node' in sealed) {
      this.hasSealed = true;
      const name = sealed.node;
      const skewMs = sealed.wallMs - this.#env.clock.wallMs();
      if (Math.abs(skewMs) > FRESH_WINDOW_MS && !this.skewed.some((one) => one.name === name))
        this.skewed.push({ name, skewMs });
      this.#add({ name, from, port: sealed.port || undefined });
      return;
    }
    const open = this.#formats.open.decode(datagram);
    if ('node' in open) this.#add({ name: open.node, from, port: undefined });
    else if (!this.unreadable.includes(from)) this.unreadable.push(from);
  }

  #add(node: GossipingNode): void {
    if (!this.nodes.some(({ name, from }) => name === node.name && from === node.from)) this.nodes.push(node);
  }
}
