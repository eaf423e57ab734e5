import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import type { Command, Input, Io } from './command.ts';

const RESTART_MS = 1_000;

/**
 * What a node reports on stdout, as a line of JSON. `name` is the node that has started, stopped, connected
 * or disconnected. `beamish start --cores` adds `node`, the node that reports this.
 */
export interface NodeEvent {
  readonly event: 'up' | 'nodeup' | 'nodedown' | 'stopped';
  readonly name: string;
  readonly node?: string;
  readonly port?: number;
  readonly reason?: string;
}

export function describeEvent({ event, name, node, port, reason }: NodeEvent): string {
  const who = node === undefined || node === name ? '' : `${node}: `;
  if (event === 'up') return port === undefined ? `${name} is up` : `${name} is up on port ${port}`;
  if (event === 'stopped') return `${name} has stopped`;
  return event === 'nodeup' ? `${who}connected to ${name}` : `${who}disconnected from ${name} (${reason})`;
}

/**
 * Starts this program once for each core: `beamish start --cores`. Each program runs one node with a port of
 * its own. The first node has the given name, and the others get `-2`, `-3` and so on. Resolves when all
 * nodes have stopped.
 *
 * Once the first node is up, each start of a node gets the names of all others (`--peer`). So the nodes also
 * connect where gossip is not possible.
 */
export async function startOnCores(command: Command, input: Input, io: Io): Promise<void> {
  const json = input.on('json');
  /** Functions that stop the nodes. */
  const running = new Set<() => void>();
  let isStopping = false;
  const stopAll = (): void => {
    isStopping = true;
    for (const stop of running) stop();
  };
  const release = io.onStop(stopAll);

  let failure: unknown;
  /** Never rejects. If a node cannot start, all stop. */
  const run = async (flags: () => readonly string[], up?: (name: string) => void): Promise<void> => {
    try {
      while (!isStopping) {
        const { wasUp, code } = await runOnce([...flagsOf(command, input), ...flags()], up);
        if (code === 0 || isStopping) return;
        if (!wasUp) throw new Error('a node could not start; see the error above');
        io.err(`beamish: one of the nodes has crashed; starting it again`);
        await new Promise((resolve) => setTimeout(resolve, RESTART_MS));
      }
    } catch (error) {
      failure ??= error;
      stopAll();
    }
  };

  const runOnce = (flags: readonly string[], up?: (name: string) => void) =>
    new Promise<{ readonly wasUp: boolean; readonly code: number | null }>((resolve, reject) => {
      const program = [...process.execArgv, process.argv[1]!, 'start', '--json', ...flags];
      // Ctrl+C reaches a whole group of processes. In a group of its own, the child gets only our signal. It
      // also stops when the channel `ipc` closes because this program was killed.
      const child = spawn(process.execPath, program, {
        detached: true,
        stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      });
      let node: string | undefined;
      const stop = (): void => {
        // systemd sends SIGTERM to all processes of a service, and a second signal ends the node at once.
        if (node !== undefined && child.connected) child.disconnect();
        else child.kill('SIGTERM');
      };
      running.add(stop);
      const output = createInterface({ input: child.stdout! });
      const printed = once(output, 'close');
      output.on('line', (line) => {
        const event = eventIn(line);
        if (event === undefined) {
          // The program's own output may have colours.
          process.stdout.write(`${line}\n`);
          return;
        }
        if (event.event === 'up') {
          node = event.name;
          up?.(node);
        }
        const named = { ...event, node: node! };
        io.out(json ? JSON.stringify(named) : describeEvent(named));
      });
      child.on('error', reject);
      // There is no event `close` after `disconnect()`.
      child.on('exit', async (code) => {
        await printed;
        running.delete(stop);
        resolve({ wasUp: node !== undefined, code });
      });
    });

  const given = input.text('name');
  const count = availableParallelism();
  const others: Promise<void>[] = [];
  let names: readonly string[] = [];
  const flagsOfNode = (name: string | undefined): string[] => [
    ...(name === undefined ? [] : ['--name', name]),
    ...names.flatMap((peer) => (peer === name ? [] : ['--peer', peer])),
  ];
  const startOthers = (first: string): void => {
    if (names.length > 0) return;
    const [alive, host] = first.split('@');
    names = [first, ...Array.from({ length: count - 1 }, (_, i) => `${alive}-${i + 2}@${host}`)];
    for (const name of names.slice(1)) others.push(run(() => flagsOfNode(name)));
  };
  // The others start when the first node is up. Its name tells their host, and it has started the port mapper
  // for them.
  await run(() => flagsOfNode(names[0] ?? given), startOthers);
  await Promise.all(others);
  release();
  if (failure !== undefined) throw failure;
}

/** Returns the flags of the command line that all nodes get unchanged. */
function flagsOf(command: Command, input: Input): string[] {
  return Object.entries(command.flags).flatMap(([name, { type, multiple }]) => {
    if (['cores', 'name', 'json'].includes(name)) return [];
    if (type === 'boolean') return input.on(name) ? [`--${name}`] : [];
    const values = multiple === true ? input.texts(name) : [input.text(name)];
    return values.flatMap((value) => (value === undefined ? [] : [`--${name}=${value}`]));
  });
}

/** Returns the event in a line, or undefined if the user's code has printed the line. */
function eventIn(line: string): NodeEvent | undefined {
  if (!line.startsWith('{"event":')) return undefined;
  try {
    return JSON.parse(line) as NodeEvent;
  } catch {
    return undefined;
  }
}
