/**
 * The thread that runs SQLite for each `local()` of this OS process, so that no sync blocks the event loop.
 * One thread has all connections, because lost locks return only when all are opened anew (`connection.ts`).
 *
 * The thread's program is a string, because bundlers would leave out a separate file. The build bundles
 * `thread-main.ts`, and defines `BEAMISH_SQLITE_THREAD` as the result. Without a build, the thread loads the
 * source.
 */
import { existsSync } from 'node:fs';
import { clearTimeout, setTimeout } from 'node:timers';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { shared } from '../../../../core/copies.ts';
import { OWN_FOLDER } from '../../../../core/own-files.ts';
import { Channel, type Port, type PortListener } from './channel.ts';

declare const BEAMISH_SQLITE_THREAD: string | undefined;

/** A thread without sessions ends after this time. Tools close their storage after each operation. */
const UNUSED_MS = 5_000;

/** Returns undefined if this program cannot start the thread. */
export function threadChannel(): Channel | undefined {
  const program = typeof BEAMISH_SQLITE_THREAD === 'string' ? BEAMISH_SQLITE_THREAD : programOfSource();
  if (program === undefined || process.permission?.has('worker') === false) return undefined;
  // A framework may load several copies of this package. Those of one release share a thread.
  const channels = shared('sqlite threads', () => new Map<string, Channel>());
  if (!channels.has(program))
    channels.set(program, new Channel((listener) => startThread(program, listener)));
  return channels.get(program);
}

function programOfSource(): string | undefined {
  const source = fileURLToPath(new URL('durable/storage/backends/sqlite/thread-main.ts', OWN_FOLDER));
  const canLoad = process.features.typescript && existsSync(source);
  return canLoad ? `require(${JSON.stringify(source)})` : undefined;
}

function startThread(program: string, listener: PortListener): Port {
  // The thread needs no loader or inspector of the program.
  const worker = new Worker(program, { eval: true, execArgv: [], env: {}, name: 'beamish sqlite' });
  let timer: NodeJS.Timeout | undefined;
  const end = (why: unknown): void => {
    clearTimeout(timer);
    listener.ended(why);
    void worker.terminate();
  };
  worker.on('message', listener.replied).on('error', end).on('messageerror', end);
  worker.on('exit', (code) => listener.ended(`exit code ${code}`));
  return {
    send: (batch) => {
      worker.ref();
      worker.postMessage(batch);
    },
    idle: () => {
      worker.unref();
      if (!listener.isUnused()) return;
      clearTimeout(timer);
      timer = setTimeout(() => listener.isUnused() && end('it was not needed'), UNUSED_MS).unref();
    },
  };
}
