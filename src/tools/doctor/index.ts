/**
 * The checks of `beamish doctor`, which find out why nodes do not connect. Each result is one line. The
 * checks change nothing: they start only hidden nodes, send no gossip to other machines, only read the
 * database, and create no cookie.
 *
 * `src/tools/cli/doctor.ts` runs the checks with `examine`, prints the results, and starts the temporary node
 * that connects to a peer. The dashboard runs them with `MissingNodes`.
 */
import { type GossipOptions, gossip } from '../../core/discovery/index.ts';
import type { NameAndPort } from '../../core/epmd/messages.ts';
import { ConnectionError } from '../../core/errors.ts';
import { hostOf } from '../../core/node-name.ts';
import type { Resolver } from '../../core/platform/index.ts';
import { platformEnv } from '../../core/platform/node/index.ts';
import { defaultHost } from '../../core/runtime/resolve-name.ts';
import type { NodeOptions } from '../../options.ts';
import { resolveOptions } from '../../options.ts';
import { checkDatabase, checkListedNodes, type DatabaseQuestion } from './database.ts';
import type { Finding, Report } from './finding.ts';
import { checkGossip } from './gossip.ts';
import { checkCookie, checkOwnName, checkPortMapper, isLoopback } from './machine.ts';
import { checkPeer, type Encryption } from './peer.ts';
import { askPortMapper, type PortMapperAddress, refusalOf } from './port-mapper.ts';

export type { AbsentNode } from './absent.ts';
export type { DatabaseQuestion } from './database.ts';
export type { Finding } from './finding.ts';
export type { CheckingProgram, MissingNodes, NodeFinding } from './missing-nodes.ts';
export { type Encryption, isRefused } from './peer.ts';

interface Examination {
  /** Name of the node on this machine. @default the name that `startNode` would choose */
  readonly name: string | undefined;
  readonly cookie: string | undefined;
  readonly epmdPort: number | undefined;
  /** If nodes use the database, gossip is checked only if one of its options is set. */
  readonly gossip: GossipOptions | undefined;
  readonly database: DatabaseQuestion | undefined;
  readonly tls: NodeOptions['tls'];
  readonly authentication: NodeOptions['authentication'];
  readonly timeoutMs: number;
  /** The node that cannot be reached. @default the nodes that the database lists, or whose gossip arrives */
  readonly peer: string | undefined;
  readonly port: number | undefined;
  /** Looks up the addresses of a host. Rejects with the code `ENOTFOUND` if the host does not exist. */
  readonly lookUp: Resolver['lookup'];
  /** Connects a temporary node to a peer. Without `port`, the node asks the port mapper for the port. */
  connect(peer: string, port: number | undefined): Promise<Encryption>;
}

/** @throws ConnectionError if no port mapper answers */
export async function registeredNodes(at: PortMapperAddress): Promise<readonly NameAndPort[]> {
  const found = await askPortMapper(platformEnv(), at);
  if (found.type !== 'nodes') throw new ConnectionError(refusalOf(found, at));
  return found.nodes;
}

/**
 * Returns the full name of a node that `beamish start` starts on this machine. @param discovery - the option
 * of that node
 */
export async function fullName(
  name: string,
  discovery: NodeOptions['discovery'],
  waits = false,
): Promise<string> {
  if (name.includes('@')) return name;
  return `${name}@${await defaultHost(discovery === undefined ? {} : { discovery }, platformEnv(), waits)}`;
}

/** If the user names no peer, we check at most this many of the nodes that we find. */
const MAX_PEERS = 5;

/** @throws OptionsError for invalid options, before the first finding */
export async function examine(examination: Examination, report: Report): Promise<void> {
  const platform = platformEnv();
  const env = { ...platform, resolver: { ...platform.resolver, lookup: examination.lookUp } };
  const { peer, timeoutMs, tls, authentication } = examination;
  const aboutDatabase: Finding[] = [];
  const database =
    examination.database &&
    (await checkDatabase(examination.database, timeoutMs, (finding) => aboutDatabase.push(finding)));
  const onlyDatabase = database !== undefined && Object.keys(examination.gossip ?? {}).length === 0;
  const gossipOptions = onlyDatabase ? undefined : examination.gossip;
  const discovery = gossipOptions === undefined ? database?.discovery : gossip(gossipOptions);
  const name = examination.name === undefined ? undefined : await fullName(examination.name, discovery);
  const given: NodeOptions = {
    ...(name === undefined ? {} : { name }),
    ...(tls === undefined ? {} : { tls }),
    ...(authentication === undefined ? {} : { authentication }),
    ...(examination.epmdPort === undefined ? {} : { epmd: { port: examination.epmdPort } }),
    ...(discovery === undefined ? {} : { discovery }),
    // Without this, `resolveOptions` throws if the name has the address of another machine. `checkOwnName`
    // explains that better.
    listen: { host: '0.0.0.0' },
    // Without a cookie, `resolveOptions` would create one.
    cookie: examination.cookie ?? 'none',
  };
  const options = resolveOptions(given, env, await defaultHost(given, env));
  const epmdPort = options.epmd.port;
  const self = name === undefined ? undefined : options.name;
  await checkOwnName(env, options.name, report);
  const cookie = checkCookie(env, examination.cookie, report);
  // If the peer is on this machine, `checkPeer` below checks the same port mapper.
  if (!onlyDatabase && (peer === undefined || !isLoopback(hostOf(peer))))
    await checkPortMapper(env, epmdPort, timeoutMs, report);
  for (const finding of aboutDatabase) report(finding);
  const rows = database?.nodes;
  const listed =
    rows === undefined ? [] : await checkListedNodes(env, rows, timeoutMs, report, database?.hasStopped);
  const heard =
    gossipOptions === undefined ? [] : await checkGossip(env, { options: gossipOptions, self, peer }, report);
  const others = new Set([...listed, ...heard].map((node) => node.name).filter((other) => other !== self));
  for (const one of peer === undefined ? [...others].slice(0, MAX_PEERS) : [peer]) {
    const found = heard.find((node) => node.name === one);
    const port = examination.port ?? listed.find((node) => node.name === one)?.port ?? found?.port;
    // A finding above says why the database gives no usable port.
    if (database !== undefined && port === undefined && (rows?.some((row) => row.name === one) ?? true))
      continue;
    await checkPeer(
      env,
      {
        peer: one,
        self,
        from: found?.from,
        port,
        epmdPort,
        usesDatabase: database !== undefined,
        timeoutMs,
        cookie,
        tls: tls !== undefined,
        connect: (port) => examination.connect(one, port),
      },
      report,
    );
  }
}
