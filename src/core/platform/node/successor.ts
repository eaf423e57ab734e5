/**
 * Gives sockets to a program that still runs when this program has ended: the port mapper, `beamish-epmd.ts`.
 * The sockets stay open all the time, so the programs at their other ends notice nothing.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Server, type Socket } from 'node:net';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ConnectionError, messageOf } from '../../errors.ts';
import { PORT_MAPPER_FILE } from '../../own-files.ts';
import type { Listener, Stream, Successor } from '../streams.ts';
import { TcpListener, TcpStream } from './streams.ts';

const TIMEOUT_MS = 5_000;

export async function startSuccessor(): Promise<Successor> {
  const problem = whyImpossible();
  if (problem !== undefined) throw new ConnectionError(problem);
  const child = spawn(process.execPath, [fileURLToPath(PORT_MAPPER_FILE)], {
    cwd: '/',
    // Flags such as --inspect are for this program. With the variable of `node --watch`, the child would
    // report each module that it loads, and those messages would count as answers.
    env: { ...process.env, NODE_OPTIONS: undefined, WATCH_REPORT_DEPENDENCIES: undefined },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    serialization: 'advanced',
    // A terminal that closes does not end it.
    detached: true,
    windowsHide: true,
  });
  // Without this listener, an error after the last answer would end this program.
  child.on('error', () => {});
  // Node.js queues a message that has no listener, and throws if the channel has been closed meanwhile.
  child.on('message', () => {});
  const release = (): void => {
    child.unref();
    if (child.connected) child.disconnect();
  };
  try {
    await answerOf(child);
  } catch (error) {
    release();
    throw error;
  }
  return {
    give: async (socket, state) => {
      const answered = answerOf(child);
      if (socket instanceof TcpStream) child.send({ state }, TcpStream.socketOf(socket));
      else if (socket instanceof TcpListener) child.send({ state }, TcpListener.serverOf(socket));
      await answered;
      if (socket instanceof TcpListener) await socket.close();
    },
    release,
  };
}

function whyImpossible(): string | undefined {
  // Bun and Deno cannot give sockets away. The path of Electron, or of an executable with Node.js inside,
  // would start the user's program.
  if (!/^node(js)?(\.exe)?$/i.test(basename(process.execPath))) return `${process.execPath} is not Node.js`;
  return existsSync(PORT_MAPPER_FILE)
    ? undefined
    : `${fileURLToPath(PORT_MAPPER_FILE)} is missing, as in a bundled app`;
}

/** The other program sends a message when it has started, and when it has got a socket. */
async function answerOf(child: ChildProcess): Promise<void> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  child.once('exit', end);
  try {
    // Also rejects if the system cannot start the program.
    await once(child, 'message', {
      signal: AbortSignal.any([ended.signal, AbortSignal.timeout(TIMEOUT_MS)]),
    });
  } catch (cause) {
    throw new ConnectionError(`the OS process of the port mapper does not answer: ${messageOf(cause)}`, {
      cause,
    });
  } finally {
    child.off('exit', end);
  }
}

interface Receiver {
  /** Called for each new connection of a listener, and for each old one with the state that `give` sent. */
  accept(stream: Stream, state?: unknown): void;
  adopt(listener: Listener, state: unknown): void;
}

/** The other side of `startSuccessor`. This program ends if the sender ends before giving a listener. */
export function receiveSockets({ accept, adopt }: Receiver): void {
  // If the sender has ended, the answer is not needed.
  const answer = (): void => void process.send?.('', undefined, undefined, () => {});
  let hasListener = false;
  process.on('message', ({ state }: { readonly state: unknown }, socket: Server | Socket | undefined) => {
    if (socket instanceof Server) {
      hasListener = true;
      // Without this listener, a connection that finds no free file descriptor would end the program.
      socket.on('error', () => {});
      socket.on('connection', (accepted: Socket) => accept(new TcpStream(accepted)));
      adopt(new TcpListener(socket), state);
    } else if (socket !== undefined) accept(new TcpStream(socket), state);
    answer();
  });
  process.on('disconnect', () => {
    if (!hasListener) process.exit();
  });
  answer();
}
