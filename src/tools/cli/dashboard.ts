import { platformEnv } from '../../core/platform/node/index.ts';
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
    port: { type: 'string', value: 'P', help: 'port of the dashboard (default: the system chooses)' },
    host: {
      type: 'string',
      value: 'A',
      help: 'address to listen on (default: 127.0.0.1, only this machine)',
    },
    'page-name': {
      type: 'string',
      multiple: true,
      value: 'N',
      help: 'another host name under which the dashboard may be opened, for example that of a proxy; may be repeated',
    },
    write: {
      type: 'boolean',
      help: 'let the dashboard call methods, stop and restart processes, change tasks and limiters, and stop nodes',
    },
    ...CLIENT_FLAGS,
    ...GOSSIP_FLAGS,
    json: { type: 'boolean', help: 'print the address as {"url":"…"}' },
  },
  notes: [
    'NODE may be any node of the cluster. The command runs until Ctrl+C. It connects as a hidden node.',
    'The address contains a token. Everybody who has the address can see the dashboard, and with --write also change the cluster.',
    'Without --write, the dashboard changes nothing. With it, the command prints a line for each change.',
    'It never changes the internal processes of a node, and hides their messages, which may contain secrets.',
    'Only a supervisor can restart a process, and the dynamic supervisors of Erlang and Elixir cannot. Calling an inactive key starts its process.',
    '',
    'The other views name the first problem of the Overview at their top.',
    'Entities lists keys by name or by an index. A key shows its state, runs, alarms, unsent messages, tables and feeds. Viewing a key does not start it.',
    'Tasks shows runs with their steps, scopes and children, failed or held-back sends, held receipts, stuck alarms, and each limiter with its busiest keys.',
    'If counting the tasks is slow, a node caches the count for ten times as long as the counting took. Tasks shows the age of a count that is older than five seconds.',
    '',
    'A node is lost if it was killed, has crashed or has gone silent. A node that was drained or stopped is no problem, unless discovery still finds it.',
    'A lost node counts as a problem until it is back or replaced, for at most an hour. Erlang nodes announce no stop, so any end of one counts for ten minutes.',
    'A lost node stays listed for a day, while a node that saw the loss still runs. Moves, under Entities, shows who took over its shards.',
    'Each row of Moves counts the keys that have restarted for stored work, such as a running step, a waiting send or an alarm within a minute, and names three of them.',
    'The other keys, also those whose runs sleep or wait for a limiter, start at their next call or alarm, and are not listed.',
    'A paused limiter is a problem while steps wait for it. So is work that has waited ten minutes for a limiter, a slot of perNode or a host.',
    '',
    'Search ignores case and accents. In a key, ␣ marks a space that you could overlook.',
    'The URL holds the view, its filters and the open key, so you can bookmark or share it.',
    "The page moves the token from the URL to the browser's localStorage, so somebody who gets your link must first open the address with the token.",
    'Beamish nodes sample themselves every 5 seconds, so their charts begin ten minutes back.',
    'The delay of a node is its response time or its event loop delay, whichever is longer. Hover over a node to see the round trip and traffic of its connections.',
    'Hover over a chart or a log line to see that moment everywhere. Nodes count the calls of keys only while the view Calls is open.',
    'Following a process shows its messages from then on: nodes keep none. A statechart shows its active states and the events that they accept.',
    'This command records charts and logs all the time. The dashboard of the option admin queries other nodes only while a browser has it open.',
    '',
    'The dashboard finds missing nodes on the machines of the cluster. For others, enter a name or host under "A node is missing?".',
    'These checks run on the machine of the dashboard, through temporary hidden nodes, so no clusters merge. Without --write, they skip the cookie of nodes on machines that are new to the cluster.',
    '',
    'Erlang and Elixir nodes need OTP 23 or later, but no Beamish code. Their calls are not counted, and their values appear in the syntax of their language.',
    'Their charts and logs begin when the dashboard starts to watch them. One chart shows the processes that wait for a CPU, in place of the event loop delay.',
    'The dashboard adds the logger handler beamish_log, which forwards up to 50 notices, warnings and errors a second, and crashes without the state. It writes nothing, and is removed 30 seconds after the dashboard stops watching.',
  ],
  async run(input, io) {
    const port = input.integer('port', PORT_RANGE) ?? 0;
    const host = input.text('host') ?? '127.0.0.1';
    // Node.js would listen on all addresses.
    if (host === '') throw new UsageError('dashboard: --host needs an address, got ""');
    const peer = await givenOrLocal(input, io, input.on('write'));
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
            failed: (message) => io.err(`beamish: the dashboard server ${printable(message)}`),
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
