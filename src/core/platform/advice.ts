/**
 * Explains common reasons why nodes do not connect: the cause first, then what to do. Log lines, errors and
 * `beamish doctor` use the same sentences.
 */

import type { Logger } from './logger.ts';

export const loopbackName = (name: string, from: string): string =>
  `${name} runs on another machine (${from}), but its name has a loopback address, which leads back to this machine. ` +
  `Start it with the name "${aliveOf(name)}@${from}".`;

export const ownLoopbackName = (self: string, peer: string, from: string): string =>
  `${peer} runs on another machine (${from}) and cannot connect to this node, because the name ${self} has a loopback address. ` +
  `To connect them, start this node with the address of this machine in its name.`;

export const sameName = (name: string, from: string): string =>
  `another node, at ${from}, is called ${name} too, and the two cannot connect. ` +
  `Give each node its own name, such as "${aliveOf(name)}@${from}" for the other one.`;

export const addressElsewhere = (host: string): string =>
  `${host} is on no network interface of this machine. If other nodes reach this machine at that address, as behind NAT, ` +
  `set listen: { host: '0.0.0.0' } to listen on all interfaces; otherwise correct the name.`;

export const unresolvableHost = (name: string, from = 'ADDRESS'): string =>
  `the host name in ${name} cannot be resolved on this machine, which is usual for the host names of containers. ` +
  `Start that node with the name "${aliveOf(name)}@${from}", or add its host name to DNS.`;

/** @param isNew - whether this node created a new cookie file when it started, as in every new container */
export const otherCookie = (name: string, isNew = false): string =>
  isNew
    ? `${name} has another cookie: there was no cookie on this machine or container, so this node created one. ` +
      'Set the same BEAMISH_COOKIE for all nodes.'
    : `${name} has another cookie, so it belongs to another cluster. If it should not, set the same BEAMISH_COOKIE for both.`;

/** All log lines about other clusters share this topic, so that the log does not repeat them. */
export const FOREIGN_CLUSTER = 'foreign cluster';

/**
 * The line is a warning if this node created its own cookie, or if `isProblem` is true. Otherwise it is
 * `info`, because the peer probably belongs to another cluster.
 * @param isProblem - whether both nodes are probably meant for one cluster: this node is connected to no
 *   other node, or it uses no discovery, so that other clusters do not find it by accident
 * @returns whether the line was written
 */
export function reportOtherCookie(
  logger: Logger,
  area: 'handshake' | 'discovery',
  name: string,
  isNew: boolean,
  isProblem: boolean,
): boolean {
  return isNew || isProblem
    ? logger.report('COOKIE_MISMATCH', otherCookie(name, isNew), { per: area })
    : logger.infoOncePerHour(area, FOREIGN_CLUSTER, otherCookie(name));
}

export const foreignPortMapper = (port: number, answer: Uint8Array): string =>
  `EPMD port ${port} answered with ${protocolOf(answer)}: another program uses it. Set epmd.port or ERL_EPMD_PORT, the same for all nodes.`;

export const silentPortMapper = (host: string, port: number, timeoutMs: number): string =>
  `EPMD at ${host}, port ${port}, did not answer within ${timeoutMs} ms. Its process may be frozen. ` +
  `Find the process that listens on this port (lsof -iTCP:${port} -sTCP:LISTEN), and continue it (kill -CONT) or end it. ` +
  'If it is another program, set epmd.port or ERL_EPMD_PORT, the same for all nodes.';

export const foreignGossip = (from: string): string =>
  `another cluster gossips on this network (heard from ${from}), with another secret or none; this node ignores it. ` +
  'If both should be one cluster, set the same gossip({ secret }) on all nodes.';

const aliveOf = (name: string): string => name.split('@', 1)[0] ?? '';

function protocolOf(answer: Uint8Array): string {
  const start = Buffer.from(answer.subarray(0, 4)).toString('latin1');
  return start === 'HTTP' ? 'HTTP' : start.startsWith('SSH') ? 'SSH' : 'another protocol';
}
