/**
 * Notices when code blocks the event loop, with the help of a thread. All nodes of the program share the
 * thread.
 *
 * The main thread increases a counter in shared memory at regular intervals. If the counter does not change
 * for too long, the thread writes a line to standard error. The line names the process that runs. Its name is
 * also in shared memory. To save time, a name is written only when a process runs for the first time after
 * the counter has changed.
 *
 * After an `await`, code continues without the scheduler, so the watchdog does not know its process.
 */
import { Worker } from 'node:worker_threads';
import { messageOf, OptionsError } from '../../errors.ts';
import { plainText } from '../../plain-text.ts';
import type { Watch, Watchdog, WatchedProcess } from '../index.ts';

/** The number of names in shared memory. It must be a power of two. */
const SLOTS = 1_024;
const SLOT_BYTES = 256;
/** How many times the thread checks the counter within the time limit. */
const CHECKS = 4;

/** Indexes in `cells`. */
const COUNTER = 0;
/** Says which process runs: the number of the slot with its name, from 1, or 0 if no process runs. */
const RUNNING = 1;
const LIMIT_MS = 2;

/**
 * The thread's program. It is a string, because bundlers would leave out a separate file. It counts only time
 * in which the thread itself runs. So nothing is reported when the system suspends the whole program.
 */
const PROGRAM = `
const { workerData: { cells, names, slotBytes } } = require('node:worker_threads');
const { writeSync } = require('node:fs');
const text = Buffer.from(names);
let count = -1, blockedMs = 0, checkedMs = performance.now(), reported = false;
const check = () => {
  const limitMs = Atomics.load(cells, ${LIMIT_MS});
  const pauseMs = limitMs / ${CHECKS};
  setTimeout(check, pauseMs);
  const nowMs = performance.now();
  blockedMs += Math.min(nowMs - checkedMs, 2 * pauseMs);
  checkedMs = nowMs;
  const now = Atomics.load(cells, ${COUNTER});
  if (now !== count) {
    count = now;
    blockedMs = 0;
    reported = false;
  }
  if (reported || blockedMs < limitMs) return;
  const at = Atomics.load(cells, ${RUNNING}) * slotBytes;
  const who = text.toString('utf8', at + 1, at + 1 + text[at]);
  const line = new Date().toISOString() + ' warn ' + who + ' has blocked the event loop for more than ' + limitMs +
    ' ms: nothing else runs meanwhile, and new global names of the whole cluster wait. Split the work with await setImmediate() of' +
    ' node:timers/promises, or move it to a worker thread [EVENT_LOOP_BLOCKED]\\n';
  try {
    writeSync(2, line);
    reported = true;
  } catch (error) {
    // If the pipe is full, the next check tries again. If it is closed, no one can read the line.
    reported = error.code !== 'EAGAIN';
  }
};
check();
`;

class SharedWatch {
  readonly #limitsMs: number[] = [];
  readonly #cells = new Int32Array(new SharedArrayBuffer(12));
  readonly #names = Buffer.from(new SharedArrayBuffer((SLOTS + 1) * SLOT_BYTES));
  /** The process whose name is in each slot. Cleared when the counter changes, because names can change. */
  readonly #named = new Array<WatchedProcess | undefined>(SLOTS).fill(undefined);
  readonly #worker: Worker;
  #timer: NodeJS.Timeout | undefined;

  constructor(failed: (error: Error) => void) {
    // The thread needs neither the loaders of the program (tsx) nor its environment.
    this.#worker = new Worker(PROGRAM, {
      eval: true,
      execArgv: [],
      env: {},
      workerData: { cells: this.#cells, names: this.#names.buffer, slotBytes: SLOT_BYTES },
    });
    this.#worker.on('error', (error: Error) => {
      // The next node starts a new thread.
      forget(this);
      failed(error);
    });
    this.#worker.unref();
  }

  /** The shortest limit of all nodes is used. */
  add(limitMs: number, node: string): void {
    this.#write(0, `${node} process: code after an await in a process, or outside of all processes,`);
    this.#limitsMs.push(limitMs);
    this.#restartCounter();
  }

  async remove(limitMs: number): Promise<void> {
    this.#limitsMs.splice(this.#limitsMs.indexOf(limitMs), 1);
    if (this.#limitsMs.length > 0) {
      this.#restartCounter();
      return;
    }
    forget(this);
    clearInterval(this.#timer);
    // The program must not end before the thread has ended.
    this.#worker.ref();
    await this.#worker.terminate();
  }

  #restartCounter(): void {
    const limitMs = Math.min(...this.#limitsMs);
    Atomics.store(this.#cells, LIMIT_MS, limitMs);
    clearInterval(this.#timer);
    const count = (): void => {
      Atomics.add(this.#cells, COUNTER, 1);
      this.#named.fill(undefined);
    };
    count();
    this.#timer = setInterval(count, limitMs / CHECKS).unref();
  }

  run<P extends WatchedProcess>(process: P, fn: (process: P) => void): void {
    const slot = process.number & (SLOTS - 1);
    if (this.#named[slot] !== process) {
      this.#named[slot] = process;
      this.#write(
        slot + 1,
        `${process.system.node} process: ${plainText(process.describe()).replaceAll('\n', ' ')}`,
      );
    }
    const outer = this.#cells[RUNNING]!;
    this.#cells[RUNNING] = slot + 1;
    try {
      fn(process);
    } finally {
      this.#cells[RUNNING] = outer;
    }
  }

  #write(slot: number, name: string): void {
    const at = slot * SLOT_BYTES;
    this.#names[at] = this.#names.write(name, at + 1, SLOT_BYTES - 1);
  }
}

let shared: SharedWatch | undefined;

export const watchdog: Watchdog = {
  start(limitMs, node, failed): Watch {
    try {
      shared ??= new SharedWatch(failed);
    } catch (error) {
      throw new OptionsError(
        'watchdog',
        `watchdog: cannot start its thread (${messageOf(error)}). Leave the option out, or allow threads (--allow-worker)`,
      );
    }
    const watch = shared;
    watch.add(limitMs, node);
    let stopped: Promise<void> | undefined;
    return {
      run: (process, fn) => watch.run(process, fn),
      stop: () => {
        stopped ??= watch.remove(limitMs);
        return stopped;
      },
    };
  },
};

function forget(watch: SharedWatch): void {
  if (shared === watch) shared = undefined;
}
