/** Starts workers: threads, or operating system processes. `pool/` decides what they do. */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { Worker as Thread } from 'node:worker_threads';
import { messageOf, OptionsError } from '../../errors.ts';
import type { Worker, WorkerOptions, Workers } from '../index.ts';

const PARENT_CHECK_MS = 1_000;

/**
 * Loads the module of the actor. The module imports this package, which contains the code that runs the actor
 * (`actor/behaviour.ts`). So a bundled module needs no other file.
 *
 * This program is text, because bundlers would leave out a separate file.
 */
const LOAD = `
globalThis[Symbol.for('beamish.isWorker')] = true;
const load = (url, port) =>
  import(url)
    .then(async (module) => {
      const runtime = globalThis[Symbol.for('beamish.worker')];
      if (runtime === undefined) throw new Error('the module does not import beamish');
      await runtime.run(module, port);
    })
    .catch((error) => {
      const { name, message = String(error), stack, code } = Object(error);
      // The address of a thread's program is its whole text. Bun puts a slash before it.
      const short = (text) => (typeof text === 'string' ? text.replace(/ imported from [/]?data:\\S+/, '') : text);
      port.send({ kind: 'failed', error: { name, message: short(message), stack: short(stack), code } });
    });
`;

const THREAD = `${LOAD}
const { parentPort, workerData } = process.getBuiltinModule('node:worker_threads');
// A message that cannot be read belongs to a call that would never end, so the thread ends.
parentPort.on('messageerror', (error) => { throw error; });
load(workerData.url, {
  send: (message, transfer) => parentPort.postMessage(message, transfer),
  listen: (received) => parentPort.on('message', received),
});
//# sourceURL=beamish-worker`;

/** A thread with the option `eval` would skip the modules of `--import`, such as tsx. */
const threadUrl = (): URL => new URL(`data:text/javascript,${encodeURIComponent(THREAD)}`);

/**
 * A child process ends when the channel to its parent closes. If its code never yields, it does not notice
 * that. So a thread checks whether the parent still runs.
 */
const CHILD = (url: string): string => `${LOAD}
const { Worker } = process.getBuiltinModule('node:worker_threads');
const watch = 'const parent = ' + process.ppid + ';' +
  'setInterval(() => process.ppid === parent || process.kill(process.pid, "SIGKILL"), ${PARENT_CHECK_MS});';
new Worker(watch, { eval: true, execArgv: [], env: {} }).unref();
process.on('disconnect', () => process.exit());
// A terminal and systemd also send their signals to this process, but its parent decides when to stop.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {});
load(${JSON.stringify(url)}, {
  send: (message) => process.send(message),
  listen: (received) => process.on('message', received),
});`;

/**
 * Returns the address of the file that exists. A program may name the source file, `resize.ts`, although
 * `resize.js` runs after the compilation, or the other way round.
 */
function existing(url: string): string {
  const other = url.replace(/\.([cm]?)([jt])s$/, (_, kind, type) => `.${kind}${type === 'j' ? 't' : 'j'}s`);
  return !existsSync(new URL(url)) && existsSync(new URL(other)) ? other : url;
}

export const workers: Workers = {
  cores: availableParallelism,
  start: (given) => {
    const options = { ...given, url: existing(given.url) };
    return options.isolation === 'thread' ? startThread(options) : startProcess(options);
  },
};

function startThread({ url, memoryMb, received, ended }: WorkerOptions): Worker {
  let thread: Thread;
  try {
    thread = new Thread(threadUrl(), {
      workerData: { url },
      ...(memoryMb !== undefined && { resourceLimits: { maxOldGenerationSizeMb: memoryMb } }),
    });
  } catch (error) {
    throw new OptionsError(
      'isolation',
      `isolation: cannot start a thread (${messageOf(error)}). Allow threads (--allow-worker), or use isolation: 'process'`,
    );
  }
  let failure: Error | undefined;
  thread.on('message', received);
  thread.on('messageerror', (error) => {
    failure = error;
    void thread.terminate();
  });
  thread.on('error', (error) => {
    failure = error instanceof Error ? error : new Error(String(error));
  });
  const exited = (code: number): void =>
    ended(
      (failure as NodeJS.ErrnoException | undefined)?.code === 'ERR_WORKER_OUT_OF_MEMORY'
        ? 'its thread has used up its memory'
        : failure === undefined
          ? `its thread ended with exit code ${code}`
          : `its thread crashed: ${messageOf(failure)}`,
      failure,
    );
  // Deno emits this inside `terminate()`, before the pool has noted why it ends the thread.
  thread.on('exit', (code) => queueMicrotask(() => exited(code)));
  return {
    send: (message, transfer) => thread.postMessage(message, transfer),
    end: async () => void (await thread.terminate()),
  };
}

/** Our own flags that a worker must not have: those of the debugger, whose port is taken, and code to run. */
const NOT_INHERITED = /^--(?:inspect|debug|input-type)|^--(?:eval|print)=/;
const WITH_VALUE = ['-e', '-p', '-pe', '--eval', '--print'];

function inheritedFlags(): string[] {
  const flags = process.execArgv;
  return flags.filter(
    (flag, index) =>
      !NOT_INHERITED.test(flag) && !WITH_VALUE.includes(flag) && !WITH_VALUE.includes(flags[index - 1] ?? ''),
  );
}

function startProcess({ url, memoryMb, received, ended }: WorkerOptions): Worker {
  const limit = memoryMb === undefined ? [] : [`--max-old-space-size=${memoryMb}`];
  // Deno has `import()` in its own command `eval`, but not in its imitation of `--eval`.
  const flags =
    process.versions.deno === undefined
      ? [...inheritedFlags(), ...limit, '--eval']
      : ['eval', ...limit.map((flag) => `--v8-flags=${flag}`)];
  const child: ChildProcess = spawn(process.execPath, [...flags, CHILD(url)], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    serialization: 'advanced',
  });
  const closed = new Promise<void>((resolve) => {
    const end = (why: string, error?: Error): void => {
      ended(why, error);
      resolve();
    };
    // If the system cannot start the process, there is no event `close`.
    child.once('error', (error) => {
      if (child.pid === undefined) end(`its process did not start: ${error.message}`, error);
    });
    // Unlike `exit`, this event comes after the last message.
    child.once('close', (code, signal) =>
      end(
        signal === null
          ? `its process ${child.pid} ended with exit code ${code}`
          : `its process ${child.pid} was ended by ${signal}`,
      ),
    );
  });
  child.on('message', received);
  return {
    // The callback gets the error of a process that has just ended. `ended` reports that.
    send: (message) => void (child.connected && child.send(message as object, () => {})),
    end: () => {
      child.kill('SIGKILL');
      return closed;
    },
  };
}
