/** Finds out whether nodes can use a PostgreSQL database, and what is wrong with the nodes that it lists. */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Strategy } from '../../core/discovery/index.ts';
import { messageOf } from '../../core/errors.ts';
import { hostOf, isNodeName } from '../../core/node-name.ts';
import type { Env } from '../../core/platform/index.ts';
import { tidy } from '../../core/settings.ts';
import { SHOW_ALL_ROWS } from '../../durable/storage/backends/postgres/connection/failure.ts';
import { OLDEST_SERVER } from '../../durable/storage/backends/postgres/schema/schema.ts';
import type { DatabaseReader, ListedNode, Server } from './database-reader.ts';
import { type Finding, type Report, reporter } from './finding.ts';
import { explainLookUp, isLoopback } from './machine.ts';
import { isRefused, refusedAt, silentAt } from './peer.ts';

export interface DatabaseQuestion {
  readonly url: string;
  readonly schema: string | undefined;
  /** Whether the user has asked for this check. If not, the database may have nothing to do with Beamish. */
  readonly isAsked: boolean;
}

interface UsedDatabase {
  readonly discovery: Strategy | undefined;
  /** Undefined if they cannot be read. */
  readonly nodes: readonly ListedNode[] | undefined;
  readonly hasStopped?: HasStopped;
}

/** Watches the row of a node. False in doubt. */
type HasStopped = (node: ListedNode) => Promise<boolean>;

/** Nodes renew their rows each second, and discovery ignores older ones. */
const FRESH_MS = 5_000;
/** A node that has restarted leaves a row behind, so only younger rows show that two nodes share a name. */
const RUNNING_MS = 1_500;
/** How many ports are tried at the same time. */
const MAX_CONNECTING = 100;

export const isPostgresUrl = (text: string): boolean => /^postgres(?:ql)?:\/\//.test(tidy(text));

/** Returns undefined if nodes do not use this database. */
export async function checkDatabase(
  { url, schema, isAsked }: DatabaseQuestion,
  timeoutMs: number,
  report: Report,
): Promise<UsedDatabase | undefined> {
  const { ok, fails } = reporter(report, 'database');
  if (!isPostgresUrl(url)) {
    ok('DATABASE_URL is set, but not checked, because it does not begin with postgres:// or postgresql://');
    return undefined;
  }
  if (!hasPg()) {
    if (isAsked) fails('this check needs the package pg. Run: npm install pg');
    else ok('DATABASE_URL is set, but not checked, because the package pg is not installed here');
    return isAsked ? { discovery: undefined, nodes: undefined } : undefined;
  }
  let reader: DatabaseReader | undefined;
  let isUsed = isAsked;
  try {
    const { DatabaseReader } = await import('./database-reader.ts');
    const open = (): DatabaseReader => new DatabaseReader(url, schema, timeoutMs);
    reader = open();
    const server = await reader.server();
    const findings: Finding[] = [];
    isUsed ||= server.hasSchema;
    const note: Report = isUsed ? report : (finding) => findings.push(finding);
    const isUsable = checkServer(server, reader.place, note) && (await checkSchema(reader, server, note));
    if (!isUsed) {
      const problem = findings.find((finding) => !finding.ok)?.text;
      ok(
        `DATABASE_URL is set, but no node has created the ${reader.place}` +
          (problem === undefined
            ? '. A node with postgres() could create it'
            : `, and none could. This matters only for postgres(): ${problem}`),
      );
      return undefined;
    }
    const nodes = isUsable ? await nodesIn(reader, server) : undefined;
    return { discovery: reader.discovery, nodes, hasStopped: watcher(open) };
  } catch (error) {
    const problem = messageOf(error);
    if (!isUsed) {
      ok(`DATABASE_URL is set, but cannot be used. This matters only for postgres(): ${problem}`);
      return undefined;
    }
    fails(problem);
    return { discovery: reader?.discovery, nodes: undefined };
  } finally {
    await reader?.close();
  }
}

export function hasPg(): boolean {
  try {
    createRequire(import.meta.url).resolve('pg');
    return true;
  } catch {
    return false;
  }
}

const nodesIn = async (reader: DatabaseReader, { hasSchema }: Server): Promise<readonly ListedNode[]> =>
  hasSchema ? await reader.nodes() : [];

/** The row of a killed node still looks fresh, so this reads the rows again, once for all nodes. */
function watcher(open: () => DatabaseReader): HasStopped {
  let later: Promise<readonly ListedNode[] | undefined> | undefined;
  return async ({ name }) => {
    later ??= sleep(RUNNING_MS, open())
      .then((reader) => reader.nodes().finally(() => reader.close()))
      .catch(() => undefined);
    return (await later)?.every((row) => row.name !== name || row.ageMs >= RUNNING_MS) ?? false;
  };
}

function checkServer(
  { version, release, encoding, role, isReadOnly }: Server,
  place: string,
  report: Report,
): boolean {
  const { ok, fails } = reporter(report, 'database');
  if (release < OLDEST_SERVER)
    fails(`the server is PostgreSQL ${version}. Update it to ${OLDEST_SERVER} or later.`);
  else if (encoding !== 'UTF8')
    fails(`the database has the encoding ${encoding}. Create one with ENCODING 'UTF8'.`);
  else if (isReadOnly)
    fails(`the ${place} is read-only. Connect to the primary server, with a role that may write.`);
  else {
    ok(`${place}, PostgreSQL ${version}, role ${role}`);
    return true;
  }
  return false;
}

async function checkSchema(reader: DatabaseReader, server: Server, report: Report): Promise<boolean> {
  const { ok, fails } = reporter(report, 'schema');
  const { role, hasSchema, mayCreate, takenTable } = server;
  const flags = `${reader.schemaName === 'beamish' ? '' : `--schema ${reader.schemaName} `}--role ${role}`;
  const advice = `Let an administrator run the SQL that "npx beamish schema ${flags}" prints.`;
  if (!hasSchema) {
    if (takenTable !== null)
      fails(
        `the schema already has the table ${takenTable} of another program. Choose an empty one with the option schema.`,
      );
    else if (mayCreate) ok('does not exist yet; the first node will create it');
    else fails(`the schema does not exist, and the role ${role} may not create it. ${advice}`);
    return mayCreate && takenTable === null;
  }
  const missing = await reader.missingRights();
  if (missing.length > 0) {
    reporter(report, 'rights').fails(`the role ${role} lacks ${missing.join('; ')}. ${advice}`);
    return false;
  }
  if (!server.seesAllRows) {
    reporter(report, 'rights').fails(
      `row-level security may hide rows from the role ${role}. ${SHOW_ALL_ROWS}.`,
    );
    return false;
  }
  const { version, compatibleWith } = await reader.version();
  const versions = `has version ${version}, and this release of Beamish knows version ${reader.knownVersion}`;
  const isTooNew = compatibleWith > reader.knownVersion;
  if (isTooNew) fails(`${versions}. Update Beamish here.`);
  else if (version >= reader.knownVersion)
    ok(`has version ${version}, and the role has the rights that a node needs`);
  else if (mayCreate) ok(`${versions}; the next node that starts will migrate it`);
  else fails(`${versions}. ${advice}`);
  return !isTooNew;
}

/** Reports each node in one line. Returns those that run, and whose port is open. */
export async function checkListedNodes(
  env: Env,
  rows: readonly ListedNode[],
  timeoutMs: number,
  report: Report,
  hasStopped?: HasStopped,
): Promise<readonly ListedNode[]> {
  const { ok, fails } = reporter(report, 'nodes');
  const nodes = [...new Map(rows.map((row) => [row.name, row])).values()];
  if (nodes.length === 0) ok('the database lists no node');
  const reachable: ListedNode[] = [];
  for (let first = 0; first < nodes.length; first += MAX_CONNECTING) {
    const some = nodes.slice(first, first + MAX_CONNECTING);
    const problems = await Promise.all(
      some.map((node) => problemOfRow(node, rows) ?? problemOfPort(env, node, timeoutMs, hasStopped)),
    );
    for (const [index, node] of some.entries()) {
      const { name, port } = node;
      const problem = problems[index];
      if (problem !== undefined) fails(problem);
      else if (port === 0) ok(`${name} runs, and accepts no connections`);
      else {
        const limit = isLoopback(hostOf(name)) ? ', but only for nodes on this machine' : '';
        ok(`${name} runs, and its port ${port} is open${limit}`);
        reachable.push(node);
      }
    }
  }
  return reachable;
}

const WHY_STILL =
  'it has ended, is frozen, or cannot reach the database. Look at its log. If it has ended, other nodes will delete the row.';

function problemOfRow(
  { name, port, creation, ageMs, problem, hasOtherStamp }: ListedNode,
  rows: readonly ListedNode[],
): string | undefined {
  if (!isNodeName(name))
    return `${JSON.stringify(name)} is no name of a node. Delete its row in the table hosts.`;
  if (hasOtherStamp)
    return `${name} has not renewed its row in this database since the server started, so no node joins it. If this database is a copy, the node belongs to the original. Otherwise ${WHY_STILL}`;
  if (ageMs >= FRESH_MS)
    return `${name} has not renewed its row for ${Math.round(ageMs / 1_000)} s: ${WHY_STILL}`;
  const ours = rows.filter((row) => !row.hasOtherStamp);
  if (ours.some((row) => row.name === name && row.creation !== creation && row.ageMs < RUNNING_MS))
    return `two nodes are called ${name}, and cannot connect to each other. Give each node its own name.`;
  if (problem) return `${name} cannot load or save: ${problem}.`;
  const isElsewhere = (row: ListedNode): boolean => row.ageMs < FRESH_MS && !isLoopback(hostOf(row.name));
  if (port !== 0 && isLoopback(hostOf(name)) && ours.some(isElsewhere)) return loopback(name);
  return undefined;
}

async function problemOfPort(
  env: Env,
  node: ListedNode,
  timeoutMs: number,
  hasStopped: HasStopped | undefined,
): Promise<string | undefined> {
  const { name, port } = node;
  if (port === 0) return undefined;
  const at = { host: hostOf(name), port };
  try {
    await env.resolver.lookup(at.host);
  } catch (error) {
    return explainLookUp(error, name, undefined);
  }
  try {
    (await env.streams.connect({ ...at, timeoutMs })).destroy();
    return undefined;
  } catch (error) {
    if (await hasStopped?.(node)) return `${name} has stopped renewing its row: ${WHY_STILL}`;
    if (isLoopback(at.host)) return loopback(name);
    return `${name} renews its row, but ${isRefused(error) ? refusedAt(name, at) : silentAt(at)}`;
  }
}

const loopback = (name: string): string =>
  `${name} has a loopback address in its name, so nodes on other machines cannot connect to it. ` +
  'Start it without the option name, or with the address of its machine in the name.';
