import { plainText } from '../../core/plain-text.ts';
import { ifSet } from '../../core/settings.ts';
import type { NodeOptions } from '../../index.ts';
import { isPostgresUrl } from '../doctor/database.ts';
import { type DatabaseQuestion, type Encryption, examine, type Finding } from '../doctor/index.ts';
import {
  CLIENT_FLAGS,
  type Client,
  checkNodeName,
  PORT_RANGE,
  timeoutOf,
  tlsOf,
  withClient,
} from './client.ts';
import type { Command, Input, Io } from './command.ts';
import { UsageError } from './errors.ts';
import { lookUp } from './look-up.ts';
import { GOSSIP_FLAGS, gossipOptions } from './start.ts';

export const doctor: Command = {
  name: 'doctor',
  summary: 'Finds out why nodes do not find each other or cannot connect, and says what to do.',
  synopsis: '[NODE]',
  minArguments: 0,
  maxArguments: 1,
  flags: {
    name: {
      type: 'string',
      value: 'N',
      help: 'name of the node on this machine (default: the name that beamish start would choose)',
    },
    ...CLIENT_FLAGS,
    ...GOSSIP_FLAGS,
    database: {
      type: 'string',
      value: 'URL',
      help: 'PostgreSQL database of nodes with db.discovery() (default: DATABASE_URL)',
    },
    schema: { type: 'string', value: 'NAME', help: 'schema in that database (default: beamish)' },
    'no-database': { type: 'boolean', help: 'ignore DATABASE_URL' },
    port: {
      type: 'string',
      value: 'P',
      help: 'TCP port of NODE (default: ask the database, or the port mapper of its machine)',
    },
    authentication: {
      type: 'string',
      value: 'A',
      help: "cookie or bound, as in the node's option authentication; bound refuses Erlang nodes without TLS (default: cookie)",
    },
    timeout: {
      type: 'string',
      value: 'MS',
      help: 'longest time of each check over the network, in milliseconds (default: 5000)',
    },
    json: { type: 'boolean', help: 'print the results as one JSON list of {"check", "ok", "text"}' },
  },
  notes: [
    'If two nodes do not connect, run this command on the machine of one of them, with the flags of that node. NODE is the other node.',
    'It checks the names and addresses of the nodes, the cookie, the port mappers, gossip, the clocks and the connection.',
    'Without NODE, the command checks this machine and the nodes that the database lists, or whose gossip arrives here.',
    'If nodes use the database, gossip is checked only with one of its flags. A database needs the package pg.',
    'In the database, it only reads. It checks the server, the schema and the privileges, and names the nodes that have stopped renewing, have a loopback name or are unreachable.',
    'If the database has no Beamish schema, its problems change the exit code only with --database or --schema.',
    'For each node that it reaches, it says which connections are encrypted. A connection on loopback is plain.',
    'The exit code is 0 if all checks pass.',
  ],
  async run(input, io) {
    const [peer] = input.positionals;
    if (peer !== undefined) checkNodeName(peer);
    const timeoutMs = timeoutOf(input);
    // `examine` throws an error if the value is wrong.
    const authentication = input.text('authentication') as NodeOptions['authentication'];
    const findings: Finding[] = [];
    const report = (finding: Finding): void => {
      findings.push(finding);
      const { check, ok, text } = finding;
      if (!input.on('json')) io.out(`${ok ? 'ok  ' : 'FAIL'}  ${check.padEnd(12)}  ${plainText(text)}`);
    };
    await examine(
      {
        name: input.text('name'),
        cookie: input.text('cookie'),
        epmdPort: input.integer('epmd-port', PORT_RANGE),
        gossip: input.on('no-gossip') ? undefined : gossipOptions(input),
        database: databaseOf(input, io),
        tls: undefined,
        ...tlsOf(input),
        authentication,
        timeoutMs,
        peer,
        port: input.integer('port', PORT_RANGE),
        lookUp: (host) => lookUp(host, timeoutMs),
        connect: (node, port) =>
          withClient(input, node, encryptionOf, {
            port,
            ...(authentication === undefined ? {} : { authentication }),
          }),
      },
      report,
    );
    if (input.on('json')) io.out(JSON.stringify(findings));
    const failed = findings.filter(({ ok }) => !ok).length;
    if (failed > 0) throw new Error(`${failed} of ${findings.length} checks failed`);
  },
};

async function encryptionOf({ node, peer, timeoutMs }: Client): Promise<Encryption> {
  const isEncrypted = node.inspect().connections.some(({ name, encrypted }) => name === peer && encrypted);
  // An Erlang node has no such function.
  const all = await node
    .rpc<NonNullable<Encryption['others']>>(peer, 'beamish', 'encryption', [], { timeout: timeoutMs })
    .catch(() => undefined);
  return { isEncrypted, others: all?.filter((one) => one.node !== node.name) };
}

function databaseOf(input: Input, io: Io): DatabaseQuestion | undefined {
  const given = input.text('database');
  const schema = input.text('schema');
  const isAsked = given !== undefined || schema !== undefined;
  if (input.on('no-database')) {
    if (isAsked) throw new UsageError('doctor: --no-database cannot be combined with --database or --schema');
    return undefined;
  }
  const url = given ?? ifSet(io.variable('DATABASE_URL')) ?? '';
  // The value may contain a password, so the error does not show it.
  if (isAsked && !isPostgresUrl(url))
    throw new UsageError(
      'doctor: --database or DATABASE_URL must be a URL such as postgres://user:password@host/database',
    );
  return url === '' ? undefined : { url, schema, isAsked };
}
