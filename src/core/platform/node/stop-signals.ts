/**
 * Stops the nodes of a program when it gets SIGTERM, SIGINT or SIGHUP, and then ends the program by the same
 * signal.
 *
 * The first signal removes our listeners. So a second signal ends the program at once, even if code blocks
 * the event loop.
 *
 * Process 1, the first program of a container, is different: Linux ignores each signal for which it has no
 * listener (see `man pid_namespaces`). So there `endOnSignals` adds listeners that do what the system does
 * for other programs.
 */
import { constants } from 'node:os';
import { shared } from '../../copies.ts';

const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;

const stops = new Set<() => Promise<unknown>>();

async function stopAll(signal: NodeJS.Signals): Promise<void> {
  // If the program has its own listeners, Node.js does not end it at a signal. Then we do not end it either.
  const isOurs = !hasOtherListeners(signal);
  // Many servers read their configuration again at SIGHUP.
  if (signal === 'SIGHUP' && !isOurs) return;
  // Removes our listeners only after the other listeners have run. Some packages, such as tsx, end the
  // program at once if they find no listener but their own.
  process.nextTick(unlisten);
  await Promise.allSettled([...stops].map((stop) => stop()));
  if (isOurs) endBy(signal);
}

function endBy(signal: NodeJS.Signals): void {
  // A shell and a container platform report the same exit code for a program that a signal has ended.
  // Windows cannot send signals: there, `kill` throws for SIGHUP, which comes when the console closes.
  if (process.pid === 1 || process.platform === 'win32') process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
}

function endIfUnheard(signal: NodeJS.Signals): void {
  if (!process.listeners(signal).includes(stopAll) && !hasOtherListeners(signal)) endBy(signal);
}

function hasOtherListeners(signal: NodeJS.Signals): boolean {
  const others = process.listeners(signal).filter((one) => one !== stopAll && one !== endIfUnheard);
  return others.length > signalExitListeners();
}

/**
 * Many packages use `signal-exit`. Its listeners do not keep the program running: they end it, unless there
 * are other listeners.
 */
function signalExitListeners(): number {
  const emitters = [
    (globalThis as Record<symbol, unknown>)[Symbol.for('signal-exit emitter')],
    (process as unknown as Record<string, unknown>).__signal_exit_emitter__,
  ] as ({ readonly count?: unknown } | undefined)[];
  return emitters.reduce((sum, emitter) => sum + (typeof emitter?.count === 'number' ? emitter.count : 0), 0);
}

/**
 * Adds our listener as the first one in the list, so that it also finds listeners that were added with
 * `once`. They are removed when they are called.
 */
function listenFirst(listener: NodeJS.SignalsListener): void {
  for (const signal of SIGNALS)
    if (!process.listeners(signal).includes(listener)) process.prependListener(signal, listener);
}

function unlisten(): void {
  for (const signal of SIGNALS) process.off(signal, stopAll);
}

/**
 * All copies of this package in one program use the functions of the copy that is loaded first. Otherwise
 * each copy would take the listeners of another for those of the program, and the program would not end.
 */
export const stopSignals = shared('stopSignals', () => ({
  /** Lets signals without a listener end this program, also if it is process 1. */
  endOnSignals(): void {
    if (process.pid === 1) listenFirst(endIfUnheard);
  },
  listen(stop: () => Promise<unknown>): () => void {
    this.endOnSignals();
    if (stops.size === 0) listenFirst(stopAll);
    stops.add(stop);
    return () => {
      if (stops.delete(stop) && stops.size === 0) unlisten();
    };
  },
  async exitAsFailed(): Promise<void> {
    await Promise.allSettled([...stops].map((stop) => stop()));
    process.exit(1);
  },
}));
