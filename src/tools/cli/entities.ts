import type { EntitiesSnapshot, EntityNumbers, EntityPlace } from '../../index.ts';
import { Inspector } from '../inspect/index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command, Io } from './command.ts';
import { UsageError } from './errors.ts';
import { givenOrLocal } from './identify.ts';
import { columns, printable, printableKey, table } from './output.ts';

const DEFAULT_LIMIT = 50;
const LIMIT_RANGE = { min: 1, max: 100_000 } as const;

/** One node's part of the result of the function `entities`, which every Beamish node offers to others. */
interface NodeAnswer {
  readonly node: string;
  readonly answer: EntitiesSnapshot | undefined;
  readonly error: string | undefined;
}

interface KeysPage {
  readonly keys: readonly {
    readonly key: string;
    readonly node: string | undefined;
    readonly hasFailingAlarm?: true;
  }[];
  readonly hasMore: boolean;
  readonly failed: readonly { readonly node: string; readonly error: string }[];
}

export const entities: Command = {
  name: 'entities',
  summary: 'Shows the entities of a cluster, the keys of one entity, or the node of one key.',
  synopsis: '[NODE [ENTITY [KEY]]]',
  minArguments: 0,
  maxArguments: 3,
  flags: {
    limit: { type: 'string', value: 'N', help: `list at most this many keys (default: ${DEFAULT_LIMIT})` },
    after: { type: 'string', value: 'KEY', help: 'list only the keys after this one' },
    ...CLIENT_FLAGS,
  },
  notes: [
    'NODE may be any Beamish node of the cluster. It asks the other nodes.',
    'A shard is a group of keys that live on the same node.',
    'A lease is the permission to run processes of keys. Each node gets a new one every second. While a node waits for its lease, messages wait too.',
    'A key is running if it has a process. An inactive key has only a saved state, and the next message starts its process.',
    'An alarm starts the process of a key at a certain time. If its handler fails, it is retried, and listed with its attempts and last error: up to ten keys for each entity and node. The list of keys marks all of them.',
    'The column "running" counts the keys that have a process, and "alarms" those with an alarm. For a key without a process, the output says why.',
  ],
  async run(input, io) {
    const [, entity, key] = input.positionals;
    const limit = input.integer('limit', LIMIT_RANGE);
    const after = input.text('after');
    if ((limit !== undefined || after !== undefined) && (entity === undefined || key !== undefined))
      throw new UsageError(
        'entities: --limit and --after need an ENTITY and no KEY, because they are for lists of keys',
      );
    const peer = await givenOrLocal(input, io);
    const print = <T>(result: T, toLines: (result: T) => string[]): void => {
      for (const line of input.on('json') ? [JSON.stringify(result)] : toLines(result)) io.out(line);
    };
    await withClient(input, peer, async ({ node, timeoutMs }) => {
      const inspector = new Inspector(node, timeoutMs);
      await inspector.summary(peer);
      if (inspector.isErlang(peer))
        throw new Error(`${peer} is an Erlang node, which has no entities. Give the name of a Beamish node`);
      const ask = <T>(fn: string, ...args: readonly unknown[]): Promise<T> =>
        node.rpc<T>(peer, 'beamish', fn, args, { timeout: timeoutMs });
      const locate = async (name: string, of: string): Promise<void> =>
        print(await ask<EntityPlace>('locate', name, of), (place) =>
          placeLines(of === '' ? name : `${name}/${of}`, place),
        );

      const answers = (await ask<NodeAnswer[]>('entities')).filter((answer) => answer.node !== node.name);
      reportFailed(answers, io);
      if (entity === undefined) return print(answers, overviewLines);
      const hosts = hostsOf(answers, entity);
      if (hosts.length === 0) throw new Error(unknownEntity(entity, answers));
      if (hosts[0]!.numbers.isSingleton) return await locate(entity, '');
      if (key !== undefined) return await locate(entity, key);
      const page = await ask<KeysPage>('entityKeys', entity, after ?? '', limit ?? DEFAULT_LIMIT);
      reportFailed(page.failed, io);
      print({ hosts, keys: page.keys, hasMore: page.hasMore }, () => [
        ...hostLines(hosts),
        '',
        ...keyLines(page),
      ]);
    });
  },
};

interface Host {
  readonly entity: string;
  readonly node: string;
  readonly numbers: EntityNumbers;
}

function hostsOf(answers: readonly NodeAnswer[], wanted?: string): Host[] {
  return answers
    .flatMap(({ node, answer }) =>
      Object.entries(answer?.hosted ?? {}).map(([entity, numbers]) => ({ entity, node, numbers })),
    )
    .filter(({ entity }) => wanted === undefined || entity === wanted)
    .sort((a, b) => (a.entity === b.entity ? 0 : a.entity < b.entity ? -1 : 1));
}

function overviewLines(answers: readonly NodeAnswer[]): string[] {
  const hosts = hostsOf(answers);
  if (hosts.length === 0) return ['no connected node has entities'];
  const coordinators = new Set(answers.flatMap(({ answer }) => answer?.coordinator ?? []));
  return [...hostLines(hosts), '', ...[...coordinators].map((name) => `${name} decides where keys live`)];
}

function hostLines(hosts: readonly Host[]): string[] {
  return [...hostTable(hosts), ...failingLines(hosts)];
}

function failingLines(hosts: readonly Host[]): string[] {
  const count = hosts.reduce((sum, { numbers }) => sum + (numbers.keysWithFailingAlarms ?? 0), 0);
  if (count === 0) return [];
  const rows = hosts.flatMap(({ entity, numbers: { failingAlarms = [] } }) =>
    failingAlarms.map(({ key, name, attempts, error }) => [
      printableKey(key === '' ? entity : `${entity}/${key}`),
      printable(name),
      attempts,
      printable(error),
    ]),
  );
  const more = count > rows.length ? [`and ${count - rows.length} more keys`] : [];
  return ['', ...table(['key', 'failing alarm', 'attempts', 'last error'], rows), ...more];
}

function hostTable(hosts: readonly Host[]): string[] {
  return table(
    ['entity', 'node', 'shards', 'running', 'alarms', 'state'],
    hosts.map(({ entity, node, numbers }) => [
      entity,
      node,
      numbers.shards,
      numbers.runningKeys,
      numbers.keysWithAlarms,
      stateOf(numbers),
    ]),
  );
}

function stateOf({ hasLease, unjoined }: EntityNumbers): string {
  if (unjoined !== undefined) return `gets no keys, because ${printable(unjoined)}`;
  return hasLease ? 'ready' : 'waits for its lease';
}

function keyLines({ keys, hasMore }: KeysPage): string[] {
  if (keys.length === 0) return ['no keys'];
  const rows = keys.map(({ key, node, hasFailingAlarm }) => [
    printableKey(key),
    (node === undefined ? 'inactive' : `runs on ${node}`) + (hasFailingAlarm ? ', an alarm fails' : ''),
  ]);
  return [
    ...table(['key', 'process'], rows),
    ...(hasMore ? ['', `There are more keys. To list them, add --after=${printable(keys.at(-1)!.key)}`] : []),
  ];
}

function placeLines(name: string, place: EntityPlace): string[] {
  const { node, since, shard, coordinator, unavailable, failingAlarms = [] } = place;
  const process =
    since !== undefined
      ? `runs since ${new Date(since).toISOString()}`
      : unavailable === undefined
        ? 'does not run; the next message starts it'
        : 'does not run';
  return columns([
    ['key', printable(name)],
    ['node', node ?? 'none'],
    ['process', process],
    ...(unavailable === undefined ? [] : [['problem', unavailable]]),
    ...failingAlarms.map(({ name, attempts, error }) => [
      'alarm',
      printable(`${name} has failed in attempt ${attempts}: ${error}`),
    ]),
    ['shard', `${shard}${coordinator === undefined ? '' : `, given to the node by ${coordinator}`}`],
  ]);
}

/** Writes to stderr, so that stdout has only the answers of the other nodes. */
function reportFailed(
  answers: readonly { readonly node: string; readonly error: string | undefined }[],
  io: Io,
): void {
  for (const { node, error } of answers) if (error !== undefined) io.err(`beamish: ${node}: ${error}`);
}

function unknownEntity(entity: string, answers: readonly NodeAnswer[]): string {
  const known = [...new Set(hostsOf(answers).map((host) => host.entity))].join(', ');
  return `entities: no connected node has ${entity} in its option entities; known entities: ${known || 'none'}`;
}
