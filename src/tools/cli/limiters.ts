import { Inspector } from '../inspect/index.ts';
import { type LimiterList, listLimiters, switchLimiter } from '../inspect/limiters.ts';
import { durationText } from '../inspect/tasks.ts';
import { CLIENT_FLAGS, NODE_NAME, withClient } from './client.ts';
import type { Command, Io } from './command.ts';
import { UsageError } from './errors.ts';
import { localNode } from './identify.ts';
import { boldTable, print, printable, printableKey } from './output.ts';

const ACTIONS = ['list', 'pause', 'resume'] as const;
const DEFAULT_LIMIT = 50;

export const limiters: Command = {
  name: 'limiters',
  summary: 'Lists the queues of limiters, and pauses or resumes one.',
  synopsis: '[ACTION] [NODE] […]',
  words: ACTIONS,
  minArguments: 0,
  maxArguments: 3,
  flags: {
    limit: { type: 'string', value: 'N', help: `list: at most this many keys (default: ${DEFAULT_LIMIT})` },
    ...CLIENT_FLAGS,
  },
  notes: [
    '  list [NODE] [LIMITER[/KEY]]  lists the keys in use: paused ones first, then the longest queues',
    '  pause [NODE] LIMITER/KEY     lets no further steps begin. Running steps finish',
    '  resume [NODE] LIMITER/KEY    ends the pause, and exits with 1 if the key is not paused',
    '',
    'Without ACTION, the command lists:',
    '  $ beamish limiters',
    '  limiter     waiting  running  oldest wait  state',
    '  mails/acme        3        2  4.2 s        active',
    '',
    'The column running counts permits, so it includes steps that have a permit and wait for a slot of perNode.',
    'After a restart, a move or a failover, a key can be missing for a minute, or until you call it.',
  ],
  async run(input, io) {
    const args = [...input.positionals];
    const action = ACTIONS.find((one) => one === args[0]);
    if (action !== undefined) args.shift();
    const named = NODE_NAME.test(args[0] ?? '') ? args.shift() : undefined;
    const method = action === 'list' ? undefined : action;
    const [address = ''] = args;
    const limit = input.integer('limit', { min: 1, max: 100_000 });
    if (args.length > 1 || (method && (!address.includes('/') || limit)))
      throw new UsageError(
        'limiters: usage: beamish limiters [NODE] [LIMITER] [--limit N], or beamish limiters pause|resume [NODE] LIMITER/KEY',
      );
    const peer = named ?? (await localNode(input, io, method !== undefined));
    await withClient(input, peer, async ({ node, timeoutMs }) => {
      const inspector = new Inspector(node, timeoutMs);
      await inspector.summary(peer);
      if (inspector.isErlang(peer))
        throw new Error(`${peer} is an Erlang node, which has no limiters. Give the name of a Beamish node`);
      if (method !== undefined) {
        await switchLimiter(inspector, peer, address, method);
        const result = { address, isPaused: method === 'pause' };
        return print(input, io, result, () => [`${printable(address)} is ${method}d`]);
      }
      const list = await listLimiters(inspector, peer, address, limit ?? DEFAULT_LIMIT);
      print(input, io, list, () => listLines(io, list));
      if (list.failed.length > 0)
        throw new Error(list.failed.map(({ node, error }) => `cannot ask ${node}: ${error}`).join('; '));
    });
  },
};

function listLines(io: Io, { limiters, total, failed }: LimiterList): string[] {
  if (total === 0) return failed.length > 0 ? [] : ['no limiter is in use'];
  const rows = limiters.map(({ name, key, waiters, permits, longestWaitMs, isPaused }) => [
    printableKey(`${name}/${key}`),
    waiters,
    permits,
    waiters > 0 ? durationText(longestWaitMs) : '',
    isPaused ? 'paused' : waiters + permits > 0 ? 'active' : 'idle',
  ]);
  return [
    ...boldTable(io, ['limiter', 'waiting', 'running', 'oldest wait', 'state'], rows),
    ...(total > rows.length ? ['', `To list all ${total} keys, add --limit ${total}`] : []),
  ];
}
