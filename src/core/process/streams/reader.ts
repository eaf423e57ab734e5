/** The object with which a program on a node reads a stream, and the limits of its waits. */
import { CallTimeoutError } from '../../errors.ts';
import { Inbox } from '../../inbox.ts';
import { limitWait } from '../../platform/wait.ts';
import type { Tuple } from '../../term/tuple.ts';
import { deadError } from '../exits.ts';
import { type CallOptions, DEFAULT_CALL_TIMEOUT_MS } from '../options.ts';
import type { Caller } from '../pending-calls.ts';
import { Process } from '../process.ts';
import type { ProcessSystem } from '../system.ts';
import { describeStream, Link, type LinkedCall } from './link.ts';
import { producerOf } from './protocol.ts';

type Reader = AsyncGenerator<unknown, unknown>;

/**
 * Returns the object that a loop reads. It ends with its caller, and with the signal. A timeout that the
 * caller has given limits the wait for each item.
 *
 * A stream from another node also ends if no loop begins within the timeout. One from this node waits as a
 * generator does, for as long as the program holds it and the node does not drain.
 * @throws ExitError while the node stops
 */
export function readerOf(
  system: ProcessSystem,
  handle: Tuple,
  caller: Caller,
  call: LinkedCall,
  { timeout, signal }: CallOptions = {},
): Reader {
  const { clock } = system;
  const isLocal = system.isLocal(producerOf(handle));
  const limit = (timeoutMs: number, what: string, giveUp: (error: unknown) => void): (() => void) => {
    const late = () =>
      new CallTimeoutError(`${describeStream(call)} ${what} within ${timeoutMs} ms`, timeoutMs);
    return limitWait([], giveUp, { clock, timeoutMs, late });
  };
  const abort = (error: unknown): void => inbox.abort(error);
  const abortAtDrain = (error: unknown): void => {
    endLimit = limitWait([system.drainSignal], () => abort(error));
  };
  let endLimit: (() => void) | undefined;
  let isAwaited = false;
  let isDropped = false;
  const inbox: Inbox = new Inbox({
    more: (count) => link.more(count),
    close: () => link.close(),
    signal,
    waits: (isWaiting) => {
      isAwaited = isWaiting;
      endLimit?.();
      endLimit = isWaiting && timeout !== undefined ? limit(timeout, 'had no item', abort) : undefined;
      if (isDropped && !isWaiting) link.close();
    },
  });
  const link = new Link(system, handle, call, inbox);
  if (link.progress !== undefined) inbox.moved(link.progress);
  endLimit = limit(timeout ?? DEFAULT_CALL_TIMEOUT_MS, 'was not read', isLocal ? abortAtDrain : abort);
  // No closure may use this variable, because the link would then keep the reader alive.
  const reader = isLocal ? collectable(inbox.reader) : inbox.reader;
  const dropped = (): void => {
    isDropped = true;
    if (!isAwaited) link.close();
  };
  const unwatch = isLocal ? system.whenCollected?.(reader, dropped) : undefined;
  const forget =
    caller instanceof Process ? system.whenEnded(caller, () => inbox.abort(deadError(caller))) : undefined;
  let unlisten: (() => void) | undefined;
  link.whenClosed(() => {
    for (const end of [endLimit, unwatch, forget, unlisten]) end?.();
  });
  unlisten = limitWait([signal], abort);
  return reader;
}

/** Returns an equal reader that only the program holds. */
function collectable(reader: Reader): Reader {
  const copy: Reader = Object.defineProperties({} as Reader, Object.getOwnPropertyDescriptors(reader));
  copy[Symbol.asyncIterator] = () => copy;
  // For `using` with a subscription that a method has returned.
  return Object.assign(copy, { [Symbol.dispose]: () => void reader.return(undefined) });
}
