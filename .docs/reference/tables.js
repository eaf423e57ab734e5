/** The parts of the reference that do not come from docstrings. */
import { METRICS } from '../../src/tools/admin/metrics.ts';
import { COMMANDS, runProgram } from '../../src/tools/cli/program.ts';
import { read } from '../files.js';

const table = (head, rows) =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

const defaultOf = (option) =>
  `The default of [\`${option}\`](options-nodes.md#${option.toLowerCase().replace('.', '')}).`;

const VARIABLES = [
  ['BEAMISH_COOKIE', defaultOf('NodeOptions.cookie')],
  ['BEAMISH_STRICT', defaultOf('NodeOptions.strict')],
  ['BEAMISH_HOST', 'The host of a node that has no [`name`](options-nodes.md#nodeoptionsname).'],
  ['POD_IP', 'The same, if `BEAMISH_HOST` is not set.'],
  ['ERL_EPMD_PORT', defaultOf('EpmdOptions.port')],
  ['ERL_EPMD_ADDRESS', defaultOf('EpmdOptions.host')],
  ['NODE_ENV', 'Tells [`appNode()`](nodes.md#appnode) whether it runs in `production`.'],
  ['DATABASE_URL', 'The database that [`beamish doctor`](commands.md#beamish-doctor) checks.'],
  ['NO_COLOR', 'Turns off the colours of the command line.'],
  ['BEAMISH_SIM_SEED', 'Replaces the seed of every [`SimCluster`](simulation.md#simcluster).'],
  ['BEAMISH_SIM_FAULTS', 'The faults that [`explore()`](fault-injection.md#explore) replays, as JSON.'],
];

export const variables = `## Environment variables

${table(
  ['Variable', 'Effect'],
  VARIABLES.map(([name, effect]) => [`\`${name}\``, effect]),
)}`;

/** What is limited, and the file and name of the constant. A pattern finds a number that has no name. */
const FIXED = [
  ['Nesting levels of a sent message', 'core/term/etf/tags.ts', 'MAX_TERM_DEPTH'],
  [
    'Nesting levels in a message to or from a browser, whose list of arguments is one',
    'bridges/browser/protocol.ts',
    'MAX_DEPTH',
  ],
  ['Arguments of a call', 'core/process/pending-calls.ts', 'MAX_ARGUMENTS'],
  ['Arguments of a call from a browser', 'bridges/web/messages.ts', 'MAX_ARGUMENTS'],
  ['Characters of a key from a browser', 'bridges/web/messages.ts', 'MAX_KEY'],
  [
    "Characters of a browser's credentials in base64url, which takes 4 for 3 bytes of JSON",
    'bridges/web/credentials.ts',
    'MAX_CHARACTERS',
  ],
  ['Shards of an entity', 'durable/storage/contract/shards.ts', 'SHARDS'],
  ['Indexed fields of an entity', 'durable/entity/key/index-checks.ts', 'MAX_FIELDS'],
  ["Bytes of a row's key in a table", 'durable/storage/formats/key-order.ts', 'MAX_KEY_BYTES'],
  ['Tables of a key', 'durable/entity/state/rows.ts', 'MAX_TABLES'],
  [
    'Steps in a row of other branches while a shield waits to compensate',
    'durable/entity/tasks/scopes/compensations.ts',
    'MAX_ROUNDS',
  ],
  [
    'Cancellations that a loop in a task catches',
    'durable/entity/tasks/scopes/cancelled-steps.ts',
    'MAX_THROWS',
  ],
  ['Queued runs of one task of a key', 'durable/entity/tasks/task-api.ts', 'MAX_QUEUED'],
  ["Messages to one receiver in a key's outbox", 'durable/entity/outbox/outbox.ts', 'MAX_SENDS'],
  [
    'Bytes of the arguments of a send from SQL, as JSON',
    'durable/storage/backends/postgres/functions/sends.ts',
    /octet_length\(.*NEW\.args.*\) > (\d+)/,
  ],
  [
    'Characters of the context of a send from SQL',
    'durable/storage/backends/postgres/functions/sends.ts',
    /length\(.*NEW\.context.*\) > (\d+)/,
  ],
  ['Nodes of a `faultPlan()`', 'testing/plan.ts', 'MAX_NODES'],
  ['Workers of a pool', 'core/pool/options.ts', 'MAX_WORKERS'],
  ['Characters of an atom', 'core/term/atom.ts', 'MAX_ATOM_CHARACTERS'],
  ['Bytes of an integer that is sent to an Erlang node', 'core/term/etf/tags.ts', 'MAX_SENT_BIG_BYTES'],
];

function constant(file, name) {
  const pattern = name instanceof RegExp ? name : new RegExp(`const ${name} = ([\\d_]+);`);
  const [, digits] = pattern.exec(read(`src/${file}`)) ?? [];
  if (digits === undefined) throw new Error(`src/${file} has no number ${name}. Update ${import.meta.url}`);
  return Number(digits.replaceAll('_', '')).toLocaleString('en');
}

export const fixedLimits = `## Fixed limits

${table(
  ['What', 'Maximum'],
  [
    ['Memory of one key', 'a sixth of the heap'],
    ["Memory of the results of one key's runs", 'a third of the heap'],
    ['Memory of a key during the cleanup of a cancelled run', 'half of the heap'],
    ['Memory of a stored key that starts', '70 % of the heap'],
    ['[Memory in use while calls start new keys](../entities/entities.md#memory)', '80 % of the heap'],
    ["Memory of the copied calls that wait for the workers of a node's pools", 'a quarter of the heap'],
    ...FIXED.map(([what, file, name]) => [what, constant(file, name)]),
  ],
)}

The memory of a key counts its state, alarms, feeds, runs with their steps' results, queued runs and outbox. Tables and the older events of large
feeds count only in \`files()\`, \`copies()\` and custom backends. On Bun, the heap counts as 512 MB.

A heap of 256 MB allows a key about 70,000 small records in its state, or 40 MB of results. With such a heap or a smaller one, also set
\`--max-semi-space-size=16\`, or Node.js spends much of its time in garbage collection once half of the heap is in use.

- A handler that would exceed the limit is rolled back. Its caller, on any node, gets an \`ExitError\` whose \`cause\` is a \`LimitError\`. A handler that
  adds nothing passes, so you can always shrink or remove a key.
- The end of a step is always stored. If its result exceeds the limit, the run gets stuck before its next step. Deploy with a larger heap, or cancel
  the run.
- Beyond the limit for results, a step's result is dropped, apart from short fields such as \`id\`. The step still succeeds, but any other use of its
  result makes the run stuck, and only \`beamish tasks retry --force\` repeats the step. The result of a \`call()\` waits at its receiver for a larger
  heap, and a cancellation drops it in the same way.
- In a cancelled run, the use of a dropped result throws the cancellation instead, except in a shield or the cleanup. So note what to undo before you
  read large data, and put parallel branches into a \`scope()\`.
- If a stored key is too large to start, its calls fail, and its data stays.`;

export const metrics = `${table(
  ['Metric', 'Type', 'Description'],
  METRICS.map(({ name, type, help }) => [`\`${name}${type === 'counter' ? '_total' : ''}\``, type, help]),
)}

Counters and durations begin when the node starts. Counters with the label \`peer\` restart from 0 with each connection.

\`beamish_mailbox_messages\` has the label \`process\`: the name of the process, or of its actor if the process has no name. If several
processes have the same label, the metric shows the longest of their mailboxes.

Only entities with \`state\` have task metrics. While its storage backend fails, an entity has no \`beamish_entity_tasks\`.`;

async function help(...command) {
  const lines = [];
  const print = (line) => lines.push(line);
  const code = await runProgram([...command, '--help'], '', { out: print, err: print });
  if (code !== 0) throw new Error(lines.join('\n'));
  return `\`\`\`text\n${lines.join('\n')}\n\`\`\``;
}

export const commands = [await help()];
for (const { name } of COMMANDS) commands.push(`## beamish ${name}`, await help(name));
