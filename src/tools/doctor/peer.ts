/** Finds out why one node cannot be reached: its name, host, port mapper, port, and then the handshake. */
import type { PeerAddress } from '../../core/cluster/peer-addresses.ts';
import { causeCode } from '../../core/epmd/client.ts';
import { ConnectionError, HandshakeError, messageOf } from '../../core/errors.ts';
import { aliveOf, hostOf, isLongName } from '../../core/node-name.ts';
import { otherCookie } from '../../core/platform/advice.ts';
import type { Env } from '../../core/platform/index.ts';
import { isOtherCookie } from '../../core/wire/handshake/handshake.ts';
import { type Report, reporter } from './finding.ts';
import { explainLookUp, isLoopback, outerAddress } from './machine.ts';
import { askPortMapper, exchange, listNodes, type PortMapper } from './port-mapper.ts';

/** A TLS client's first message (`client_hello`), but too short. Only a TLS server answers with an alert. */
const BAD_CLIENT_HELLO = Uint8Array.of(0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0);
const TLS_ALERT = 0x15;

export interface Encryption {
  /** Whether the connection of the temporary node was encrypted. */
  readonly isEncrypted: boolean;
  /** The other connections of the peer. Undefined if the peer does not tell. */
  readonly others: readonly { readonly node: string; readonly encrypted: boolean }[] | undefined;
}

interface PeerQuestion {
  readonly peer: string;
  /** Name of the node on this machine, if the user gave one. */
  readonly self: string | undefined;
  /** Address that the peer's gossip came from, if it has arrived. */
  readonly from: string | undefined;
  readonly port: number | undefined;
  /** Address of `port`. @default the part of the peer's name after the `@` */
  readonly host?: string | undefined;
  readonly epmdPort: number;
  /** Whether nodes learn each other's ports from a database, so that they need no port mapper. */
  readonly usesDatabase: boolean;
  readonly timeoutMs: number;
  readonly cookie: 'new' | 'generated' | 'chosen';
  readonly tls: boolean;
  /**
   * Connects a temporary node to the peer. If `port` is undefined, the node asks the port mapper for the
   * port. If this function is undefined, we only check that the port is open.
   */
  readonly connect: ((port: number | undefined) => Promise<Encryption | undefined>) | undefined;
}

export async function checkPeer(env: Env, question: PeerQuestion, report: Report): Promise<void> {
  checkNames(env, question, report);
  const { peer } = question;
  const addresses = await findHost(env, question, report);
  if (addresses === undefined) return;
  const found = await findPort(env, question, addresses, report);
  if (found === undefined) return;
  // An attacker's port mapper could name any port. So if we may not connect, we do not try this port at other
  // addresses.
  const at =
    question.connect !== undefined && addresses.length > 1
      ? await checkAddresses(env, question, addresses, found, report)
      : found;
  // Without a cookie no connection can succeed. `checkCookie` has already reported that.
  if (question.cookie === 'new') return;
  const { ok, fails } = reporter(report, 'connection');
  if (question.connect === undefined) {
    await checkPort(env, question, at, report);
    return;
  }
  try {
    const encryption = await question.connect(question.port);
    ok(`${peer} accepts connections from this machine, with this cookie${encryptionText(encryption)}`);
  } catch (error) {
    fails(await explain(env, question, at, error));
  }
}

function encryptionText(encryption: Encryption | undefined): string {
  if (encryption === undefined) return '';
  const { others, isEncrypted } = encryption;
  const own = `. This connection is ${isEncrypted ? 'encrypted' : 'plain'}`;
  if (others === undefined) return `${own}. The node does not tell of its other connections`;
  const list = (kind: string, encrypted: boolean): string => {
    const names = others.filter((one) => one.encrypted === encrypted).map(({ node }) => node);
    return names.length === 0 ? '' : `. It has ${kind} connections to ${names.sort().join(', ')}`;
  };
  return `${own}${list('encrypted', true)}${list('plain', false)}`;
}

function checkNames(env: Env, { peer, self }: PeerQuestion, report: Report): void {
  const { ok, fails } = reporter(report, 'names');
  if (self === undefined) return;
  const kind = (name: string) => (isLongName(name) ? 'long' : 'short');
  const outer = outerAddress(env);
  if (self === peer)
    fails(
      `both nodes are called ${peer}, and two nodes with the same name cannot connect. Give each its own name.`,
    );
  else if (kind(self) !== kind(peer))
    fails(
      `${self} has a ${kind(self)} name and ${peer} a ${kind(peer)} one, so the two cannot connect. ` +
        'A long name has a dot or an IP address after the "@". Use the same kind for both.',
    );
  else if (isLoopback(hostOf(self)) && !isLoopback(hostOf(peer)) && outer !== undefined)
    fails(
      `${self} has a loopback address in its name, so nodes on other machines cannot connect to it. ` +
        `Start it with the name "${aliveOf(self)}@${outer}".`,
    );
  else ok(`${self} and ${peer} are both ${kind(peer)} names, so the two can connect`);
}

async function findHost(
  env: Env,
  { peer, from, host = hostOf(peer) }: PeerQuestion,
  report: Report,
): Promise<readonly string[] | undefined> {
  const { ok, fails } = reporter(report, 'host');
  try {
    const addresses = await env.resolver.lookup(host);
    ok(
      addresses.includes(host)
        ? `${host} is an address`
        : `${host} has the address ${addresses.join(' and ')}`,
    );
    return addresses;
  } catch (error) {
    fails(explainLookUp(error, peer, from));
    return undefined;
  }
}

async function findPort(
  env: Env,
  { peer, port, epmdPort, usesDatabase, timeoutMs }: PeerQuestion,
  addresses: readonly string[],
  report: Report,
): Promise<PeerAddress | undefined> {
  const host = addresses[0] ?? hostOf(peer);
  if (port !== undefined) return { host, port };
  const { ok, fails } = reporter(report, 'port mapper');
  const answers = await Promise.all(
    addresses.map(async (at) => ({
      at,
      ...(await askPortMapper(env, { host: at, port: epmdPort, timeoutMs })),
    })),
  );
  const here = isLoopback(host)
    ? ` ${host} means this machine. If ${peer} runs on another one, start it there with the address of that machine in its name.`
    : '';
  // A node without a row can still be one with another discovery, such as an Erlang node.
  const knowsPeer = (answer: PortMapper): boolean =>
    answer.type === 'nodes' && answer.nodes.some(({ name }) => name === aliveOf(peer));
  if (usesDatabase && !answers.some(knowsPeer)) {
    reporter(report, 'registration').fails(
      `the database does not list ${peer}. Correct the name, or start the node with db.discovery(), and the same database and schema.`,
    );
    return undefined;
  }
  for (const answer of answers) {
    if (answer.type !== 'nodes') continue;
    const { at, nodes } = answer;
    ok(`answers at ${at}, port ${epmdPort}, with ${listNodes(nodes)}`);
    const registered = nodes.find(({ name }) => name === aliveOf(peer));
    if (registered !== undefined) return { host: at, port: registered.port };
    reporter(report, 'registration').fails(
      `no node called ${aliveOf(peer)} is registered on ${at}, ${nodes.length === 0 ? 'and no other node either' : `only ${listNodes(nodes)}`}. ` +
        `Start the node, or correct the name.${here}`,
    );
    return undefined;
  }
  const unusable = answers.find((answer) => answer.type === 'unusable');
  const unreachable = answers.find((answer) => answer.type === 'unreachable');
  if (unusable !== undefined) fails(unusable.advice);
  else if (unreachable !== undefined)
    fails(
      `${unreachable.reason}. Check that the address is right, and that no firewall blocks TCP port ${epmdPort}.`,
    );
  else
    fails(
      `${host} refuses connections to port ${epmdPort}: no node runs there, or only nodes with a loopback address in their name. ` +
        `Start ${peer} there, or give the port of its port mapper (--epmd-port).${here}`,
    );
  return undefined;
}

/**
 * Checks that a host with several addresses answers at all of them. Nodes that first try an address without
 * an answer connect late or not at all.
 *
 * @returns the first address that accepts connections, or `found` if there is none
 */
async function checkAddresses(
  env: Env,
  { peer, timeoutMs }: PeerQuestion,
  addresses: readonly string[],
  found: PeerAddress,
  report: Report,
): Promise<PeerAddress> {
  const { port } = found;
  const { ok, fails } = reporter(report, 'addresses');
  const results = await Promise.all(
    addresses.map(async (host) => {
      const startMs = env.clock.nowMs();
      try {
        (await env.streams.connect({ host, port, timeoutMs })).destroy();
        return {
          host,
          state: 'open',
          text: `${host} answers after ${Math.round(env.clock.nowMs() - startMs)} ms`,
        };
      } catch (error) {
        const isRefused = causeCode(error) === 'ECONNREFUSED';
        return {
          host,
          state: isRefused ? 'refused' : 'silent',
          text: `${host} ${isRefused ? 'refuses connections' : 'does not answer'}`,
        };
      }
    }),
  );
  const list = results.map(({ text }) => text).join(', ');
  const silent = results.filter(({ state }) => state === 'silent').map(({ host }) => host);
  const open = results.find(({ state }) => state === 'open')?.host;
  // If no address answers, the next check reports it.
  if (open === undefined) return found;
  if (silent.length > 0)
    fails(
      `${hostOf(peer)} has several addresses, and not all lead to the node: ${list}. ` +
        `Remove ${silent.join(' and ')} from DNS or the hosts file, or open port ${port} there.`,
    );
  else ok(`port ${port}: ${list}`);
  return { host: open, port };
}

/** Checks the port without the handshake, which would send the peer a proof of the cookie. */
async function checkPort(
  env: Env,
  { peer, timeoutMs }: PeerQuestion,
  at: PeerAddress,
  report: Report,
): Promise<void> {
  const { ok, fails } = reporter(report, 'connection');
  try {
    (await env.streams.connect({ ...at, timeoutMs })).destroy();
    ok(
      `port ${at.port} of ${at.host} is open. The cookie is not checked, because no node of this cluster is known on that machine. ` +
        `To check it too, run on this machine: beamish doctor ${peer}`,
    );
  } catch (error) {
    fails(isRefused(error) ? refusedAt(peer, at) : silentAt(at));
  }
}

export const refusedAt = (peer: string, { host, port }: PeerAddress): string =>
  `${host}, port ${port} refuses connections: ${peer} has ended or listens on another network interface, or a firewall refuses them. ` +
  `If it runs, restart it with listen: { host: '0.0.0.0' }, or open the port in the firewall (listen: { port } sets a fixed port).`;

export const silentAt = ({ host, port }: PeerAddress): string =>
  `${host}, port ${port} does not answer: a firewall drops the packets, or the address is wrong. ` +
  'Open the port in the firewall; the option listen: { port } sets a fixed port.';

async function explain(env: Env, question: PeerQuestion, at: PeerAddress, error: unknown): Promise<string> {
  const { peer, timeoutMs, cookie, tls } = question;
  const where = `${at.host}, port ${at.port}`;
  const refusal = explainHandshake(peer, error, cookie === 'generated');
  if (refusal !== undefined) return refusal;
  const actual = actualName(error);
  if (actual !== undefined)
    return `the node at ${where} is called ${actual}, not ${peer}. Use that name, or start the node as ${peer}.`;
  if (isRefused(error)) return refusedAt(peer, at);
  let answer: Buffer | undefined;
  try {
    answer = await exchange(env, { ...at, timeoutMs }, BAD_CLIENT_HELLO, (bytes) => bytes.length > 0);
  } catch {
    return silentAt(at);
  }
  // The first error only says that the connection has failed. Its cause says why.
  const [, reason = error] = chain(error);
  const hasTls = answer?.[0] === TLS_ALERT;
  if (hasTls && !tls)
    return `${peer} uses TLS and this node does not. Give all nodes the same option tls (here: --tls cookie).`;
  if (hasTls)
    return `${peer} uses TLS with another key: it has another cookie, or certificates. Use the same BEAMISH_COOKIE and the same option tls for both.`;
  if (tls) return `${peer} does not use TLS and this node does. Give all nodes the same option tls.`;
  return `${messageOf(reason).replace(/\.$/, '')}. The program at ${where} hangs, or it is not a node. Check which program it is, and restart it.`;
}

/**
 * Says why a peer has refused a connection, and what to do. Returns undefined if the reason is unknown, or if
 * the connection has failed in another way.
 */
export function explainHandshake(peer: string, error: unknown, cookieIsNew = false): string | undefined {
  const handshake = chain(error).find((one) => one instanceof HandshakeError);
  if (handshake === undefined) return undefined;
  const { message, why } = handshake;
  if (isOtherCookie(handshake))
    return `${otherCookie(peer, cookieIsNew)} Commands do not read .env, so set BEAMISH_COOKIE in your shell if the node has it. Otherwise run commands in the folder of the project.`;
  if (isNotAllowed(error))
    return `${peer} does not allow connections from this node. Add this node to its option allow (in Erlang: net_kernel:allow/1).`;
  if (why === 'old release')
    return `${peer} runs a release of Erlang/OTP that is too old: ${message}. Update it to OTP 23 or later.`;
  if (why === 'unbound')
    return `${message}. Use TLS with certificates on both nodes, or authentication: 'cookie' on this one.`;
  return undefined;
}

/** Whether the peer has refused a node because of its name. */
export const isNotAllowed = (error: unknown): boolean =>
  chain(error).some((one) => one instanceof HandshakeError && one.why === 'not allowed');

/** Whether the peer has not answered in time. With TLS, a frozen node is silent before the handshake. */
export const isTimeout = (error: unknown): boolean =>
  chain(error).some(
    (one) => (one instanceof HandshakeError || one instanceof ConnectionError) && one.why === 'timeout',
  );

/** A refused connection usually means that no program listens on the port. */
export function isRefused(error: unknown): boolean {
  return chain(error).some((one) => (one as { code?: unknown }).code === 'ECONNREFUSED');
}

/** The name of the node that has answered, if this is not the node to which we wanted to connect. */
export function actualName(error: unknown): string | undefined {
  const handshake = chain(error).find((one) => one instanceof HandshakeError);
  return /the peer is "(.+)", not /.exec(handshake?.message ?? '')?.[1];
}

function chain(error: unknown): Error[] {
  const errors: Error[] = [];
  for (let one = error; one instanceof Error && errors.length < 10; one = one.cause) errors.push(one);
  return errors;
}
