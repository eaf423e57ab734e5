/**
 * Three Node.js processes on this machine become one cluster. They find each other by gossip, call each
 * other's actors by name, spawn an actor on another node, and finish an order although the process that runs
 * it is killed. If multicast is blocked, they find each other by a list of names instead.
 *
 *   npm start              shows the cluster live; type a text, /kill cyd, /start cyd, /join or /quit
 *   npm start -- --plain   prints lines instead, also on a terminal
 *   npm start -- --once    runs all steps without input, and exits with 1 if one fails or multicast is blocked
 *
 * `npm start` works in a checkout of Beamish. In a project that has the packages beamish and tsx, write this
 * instead:
 *
 *   npx tsx node_modules/beamish/examples/cluster/main.ts
 *
 * The code that uses Beamish is in `order.ts`, `member.ts` and `actors.ts`.
 */
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { Cluster } from './cluster.ts';
import { CommandRunner, HELP, joinCommands, readCommand } from './commands.ts';
import { noMulticastStep, runSteps, STEPS, STOP_STEP } from './steps.ts';
import { eventLines } from './terminal/lines.ts';
import { openLiveView } from './terminal/live.ts';
import { clean } from './terminal/text.ts';

const USAGE = 'usage: npm start -- [--once | --plain]';
const PAUSE_MS = 1_800;

const options = readOptions();
const quit = new AbortController();
const cluster = await Cluster.create(`example-${randomBytes(6).toString('hex')}`, quit.signal);
let closeView = (): void => {};

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => quit.abort());
process.on('exit', () => {
  closeView();
  cluster.destroy();
});
process.on('uncaughtException', (error) => {
  closeView();
  console.error(error);
  process.exit(1);
});

const succeeded = options.live ? await runLive() : await runPlain();
process.exitCode = succeeded ? 0 : 1;
process.stdin.unref?.();

async function runPlain(): Promise<boolean> {
  const stopPrinting = printEvents();
  if (options.once && cluster.whyNoMulticast !== undefined) {
    await cluster.stop();
    return runSteps(cluster, [noMulticastStep(cluster.whyNoMulticast)]);
  }
  const succeeded = await runSteps(cluster, STEPS, 0, quit.signal);
  if (succeeded && !options.once) {
    printJoinCommands();
    console.log(`Type lines (${HELP}).\n`);
    await readCommands();
  }
  stopPrinting();
  return (await stop()) && succeeded;
}

async function runLive(): Promise<boolean> {
  const view = openLiveView(cluster, new CommandRunner(cluster), () => quit.abort());
  closeView = () => view.close();
  const steps = runSteps(cluster, STEPS, PAUSE_MS, quit.signal);
  if (!quit.signal.aborted) await new Promise((resolve) => quit.signal.addEventListener('abort', resolve));
  await steps;
  view.close();
  const finished = cluster.state.steps.filter(({ outcome }) => outcome !== 'running');
  for (const { outcome, text } of finished) console.log(`${outcome === 'done' ? '✔' : '✘'} ${clean(text)}`);
  return (await stop()) && finished.every(({ outcome }) => outcome === 'done');
}

function stop(): Promise<boolean> {
  printEvents('steps');
  return runSteps(cluster, [STOP_STEP]);
}

async function readCommands(): Promise<void> {
  const runner = new CommandRunner(cluster);
  const lines = createInterface({ input: process.stdin, signal: quit.signal });
  for await (const line of lines) {
    const command = readCommand(line);
    if (command.type === 'quit' || quit.signal.aborted) break;
    if (command.type === 'join') printJoinCommands();
    else await runner.run(command);
  }
  lines.close();
}

function printJoinCommands(): void {
  const { erl, iex } = joinCommands(cluster.ports, cluster.cookie);
  console.log(`\nJoin from another terminal, with Erlang or with Elixir:\n\n${erl}\n\n${iex}\n`);
}

function printEvents(which: 'all' | 'steps' = 'all'): () => void {
  let before = cluster.state;
  return cluster.onEvent((event, atMs) => {
    if (which === 'all' || event.type === 'step')
      for (const line of eventLines(event, before, cluster.state, atMs)) console.log(line);
    before = cluster.state;
  });
}

function readOptions(): { readonly once: boolean; readonly live: boolean } {
  try {
    const { values } = parseArgs({
      options: {
        once: { type: 'boolean', default: false },
        plain: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h' },
      },
    });
    if (values.help === true) {
      console.log(USAGE);
      process.exit(0);
    }
    const isTerminal = process.stdin.isTTY === true && process.stdout.isTTY === true;
    return { once: values.once, live: isTerminal && !values.plain && !values.once };
  } catch (error) {
    console.error(`${error instanceof Error ? error.message.split('\n')[0] : String(error)}\n${USAGE}`);
    process.exit(1);
  }
}
