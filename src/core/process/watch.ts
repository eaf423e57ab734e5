/**
 * `watch()` reads the stream `snapshots()` of a statechart. It differs from a loop over that stream in three
 * ways: it keeps only the latest snapshot for a slow reader, it ends quietly if the statechart is shut down,
 * and it fails if the statechart of an entity crashes.
 */
import { ExitError, MovedError } from '../errors.ts';
import { Inbox } from '../inbox.ts';
import { activeContext, inContext } from '../platform/call-context.ts';
import { limitWait } from '../platform/wait.ts';
import type { Tuple } from '../term/tuple.ts';
import { type AnyDestination, describeDestination, isRouted } from './destination.ts';
import { deadError } from './exits.ts';
import { checkEndless, RELAYS } from './options.ts';
import type { Process } from './process.ts';
import { describeReason, exitError, isCleanExit, NOCONNECTION, NOPROC, NORMAL } from './reasons.ts';
import { Link, type Sink } from './streams/link.ts';
import { handling, isHandle, producerOf } from './streams/protocol.ts';
import type { ProcessSystem } from './system.ts';
import { Down } from './system-messages.ts';

/** Options of `node.watch()` and `self.watch()`. */
export interface WatchOptions {
  /** Ends the iteration when it is aborted: the iterator throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * How many snapshots may be on their way. They are asked for whether the reader is ready or not, so that it
 * gets the last one even if the statechart's node stops meanwhile.
 */
const WINDOW = 8;

/** Whether a key gets another process after this end of its process, without anything having failed. */
const isGone = (reason: unknown): boolean =>
  reason === NOCONNECTION || reason === NOPROC || isCleanExit(reason);

/** @param own - the signal of the process that watches, if a process does */
export function watch(
  system: ProcessSystem,
  to: AnyDestination,
  options: WatchOptions = {},
  own?: AbortSignal,
): AsyncIterableIterator<never> {
  checkEndless(options);
  const context = activeContext();
  /** Starts at the first `next()`. It makes the calls and has the monitors, and the stream ends with it. */
  let watcher: Process | undefined;
  const close = (): void => {
    if (watcher?.alive) system.end(watcher, NORMAL, undefined);
  };
  const fail = (error: unknown): void => {
    inbox.failed(error);
    close();
  };
  const finish = (): void => {
    inbox.done(undefined);
    close();
  };
  const inbox = new Inbox({
    more: () => {
      if (watcher === undefined) open().catch(fail);
    },
    close,
    signal: undefined,
  });

  async function open(): Promise<void> {
    const process = system.start(handling('watcher', receive), []);
    watcher = process;
    system.whenEnded(process, () => inbox.failed(deadError(process)));
    const unlisten = limitWait([own, options.signal], (reason) => inbox.abort(reason));
    if (!process.alive) return;
    system.whenEnded(process, unlisten);
    const handle = await ask();
    if (!process.alive) return;
    const sink: Sink = {
      item(snapshot) {
        inbox.restart();
        inbox.item(snapshot);
        link.more(1);
      },
      moved() {},
      done: finish,
      failed: (error) => (isShutDown(error) ? finish() : fail(error)),
    };
    const call = { target: describeDestination(to), method: 'snapshots', args: [], context, ask: askAgain };
    const link: Link = new Link(system, handle, call, sink);
    system.whenEnded(process, () => link.close());
    link.more(WINDOW);
  }

  async function ask(): Promise<Tuple> {
    const handle = await inContext(context, () => system.ask(watcher!, to, 'snapshots', [], RELAYS));
    if (!isHandle(handle))
      throw new TypeError(
        `${describeDestination(to)} is not a statechart: its answer to snapshots is no stream`,
      );
    // The stream of a key resumes after any end of its process, so only a monitor tells a crash.
    if (isRouted(to) && watcher!.alive) system.signals.monitor(watcher!, producerOf(handle));
    return handle;
  }

  function askAgain(): Promise<Tuple> {
    return ask().catch((error: unknown) => {
      if (error instanceof ExitError && !isGone(error.reason)) fail(error);
      throw error;
    });
  }

  function receive(message: unknown): void {
    if (!(message instanceof Down) || isGone(message.reason)) return;
    const target = describeDestination(to);
    fail(exitError(message.reason, target, `${target} exited with ${describeReason(message.reason)}`));
  }

  function isShutDown(error: unknown): boolean {
    if (system.stopping) return false;
    return error instanceof MovedError || (error instanceof ExitError && isCleanExit(error.reason));
  }

  return inbox.reader as AsyncIterableIterator<never>;
}
