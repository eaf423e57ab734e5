import { platformEnv } from '../../platform/node/index.ts';
import { CLIENT_FLAGS, PORT_RANGE, tlsOf, withClient, withNode } from './client.ts';
import type { Command } from './command.ts';
import { UsageError } from './errors.ts';
import { givenOrLocal } from './identify.ts';
import { printable } from './output.ts';
import { GOSSIP_FLAGS, gossipOptions } from './start.ts';

export const dashboard: Command = {
  name: 'dashboard',
  summary: 'Shows a running cluster in the browser: nodes, links, processes, names, groups, entities.',
  synopsis: '[NODE]',
  minArguments: 0,
  maxArguments: 1,
  flags: {
    port: { type: 'string', value: 'P', help: 'port of the page (default: the system chooses)' },
    host: {
      type: 'string',
      value: 'A',
      help: 'address to listen on (default: 127.0.0.1, only this machine)',
    },
    'page-name': {
      type: 'string',
      multiple: true,
      value: 'N',
      help: 'another host name under which the page may be opened, for example that of a proxy; may be repeated',
    },
    write: {
      type: 'boolean',
      help: 'let the page call methods, stop and restart processes, and stop nodes',
    },
    ...CLIENT_FLAGS,
    ...GOSSIP_FLAGS,
    json: { type: 'boolean', help: 'print the address as {"url":"…"}' },
  },
  notes: [
    'NODE may be any node of the cluster. The command runs until Ctrl+C. It connects as a hidden node.',
    'The address contains a token. Everybody who has the address can see the page, and with --write also change the cluster.',
    'Without --write, the page changes nothing. With it, the command prints a line for each change.',
  ],
  async run(input, io) {
    const port = input.integer('port', PORT_RANGE) ?? 0;
    const host = input.text('host') ?? '127.0.0.1';
    // Node.js would listen on all addresses.
    if (host === '') throw new UsageError('dashboard: --host needs an address, got ""');
    const peer = await givenOrLocal(input);
    let release = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      release = io.onStop(resolve);
    });
    try {
      await withClient(input, peer, async ({ node }) => {
        const env = platformEnv();
        // Loaded on demand, because the other commands need no HTTP server.
        const { serveDashboard } = await import('../admin/index.ts');
        const server = await serveDashboard(
          { host, port },
          {
            node,
            env,
            hosts: input.texts('page-name'),
            peer,
            isAlwaysOn: true,
            write: input.on('write'),
            log: (line) => io.err(`beamish: the dashboard ${printable(line)}`),
            failed: (message) => io.err(`beamish: the server of the page ${printable(message)}`),
            program: {
              env,
              self: undefined,
              epmdPort: node.epmdPort,
              cookie: input.text('cookie'),
              gossip: input.on('no-gossip') ? [] : [gossipOptions(input)],
              usesTls: tlsOf(input).tls !== undefined,
              addressOf: () => undefined,
              connect: (name, at, signal) =>
                withNode(input, name, (temporary) => temporary.connect(name, { ...at, signal })),
            },
          },
        );
        io.out(input.on('json') ? JSON.stringify({ url: server.url }) : `Open ${server.url}`);
        await stopped;
        await server.stop();
      });
    } finally {
      release();
    }
  },
};
