import { flagIn, helpLines, parseCommandLine } from './arguments.ts';
import { call } from './call.ts';
import type { Command, Io } from './command.ts';
import { completion } from './completion.ts';
import { dashboard } from './dashboard.ts';
import { debug } from './debug.ts';
import { doctor } from './doctor.ts';
import { entities } from './entities.ts';
import { epmd } from './epmd.ts';
import { errorLine, exitCode, UsageError } from './errors.ts';
import { groups } from './groups.ts';
import { limiters } from './limiters.ts';
import { names } from './names.ts';
import { newProject } from './new.ts';
import { nodes } from './nodes.ts';
import { columns } from './output.ts';
import { ping } from './ping.ts';
import { ps } from './ps.ts';
import { schema } from './schema.ts';
import { send } from './send.ts';
import { start } from './start.ts';
import { states } from './states.ts';
import { drain, stop } from './stop.ts';
import { tasks } from './tasks.ts';
import { top } from './top.ts';
import { trace } from './trace.ts';
import { tree } from './tree.ts';

export const COMMANDS: readonly Command[] = [
  newProject,
  start,
  top,
  dashboard,
  ps,
  tree,
  trace,
  names,
  groups,
  entities,
  tasks,
  limiters,
  states,
  nodes,
  ping,
  call,
  send,
  drain,
  stop,
  debug,
  epmd,
  doctor,
  schema,
  completion(() => COMMANDS),
];

/** Returns the exit code. */
export async function runProgram(args: readonly string[], version: string, io: Io): Promise<0 | 1 | 2 | 3> {
  try {
    const [name, ...rest] = args;
    if (name === undefined || name === '--help' || name === '-h' || name === 'help') {
      for (const line of overview()) io.out(line);
      return 0;
    }
    if (name === '--version') {
      io.out(version);
      return 0;
    }
    const command = COMMANDS.find((candidate) => candidate.name === name);
    if (command === undefined) throw new UsageError(unknown(name));
    const input = parseCommandLine(command, rest);
    if (input === 'help') for (const line of helpLines(command)) io.out(line);
    else await command.run(input, io);
    return 0;
  } catch (error) {
    io.err(errorLine(error));
    return exitCode(error);
  }
}

function overview(): string[] {
  return [
    'Usage: beamish COMMAND [ARGUMENTS] [FLAGS]',
    '',
    'Makes a Beamish project, starts a node, and talks to running Beamish, Erlang and Elixir nodes.',
    '',
    'Commands:',
    ...columns(
      COMMANDS.map((command) => [`  ${command.name} ${command.synopsis}`.trimEnd(), command.summary]),
    ),
    '',
    'NODE is the full name of a node, such as shop@127.0.0.1. To list the nodes of this machine, run: beamish epmd --full',
    'If NODE is in brackets, you can leave it out. The command then uses a node of this machine that accepts the cookie, which may be production.',
    'If these nodes are several clusters, a command that only reads says which node it uses. A change, such as tasks cancel, lists them and exits with 2.',
    'If a node of this machine is too busy to answer, it can count as another cluster.',
    'To find the name of a new node, such as one on a restored backup, run beamish epmd --full before and after its start.',
    'Commands do not read .env. To load it, run: node --env-file=.env node_modules/beamish/dist/cli/main.js COMMAND',
    'For the flags of a command, run: beamish COMMAND --help',
    '',
    'Exit codes: 1 the command has failed, 2 the command line is wrong, 3 the node cannot be reached.',
  ];
}

function unknown(name: string): string {
  const known = COMMANDS.map((command) => command.name).join(', ');
  return `unknown ${name.startsWith('-') ? 'flag' : 'command'} ${flagIn(name)}; the commands are ${known}`;
}
