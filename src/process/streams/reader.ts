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
 * generator does, for as long as the program holds it.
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
  const limit = (timeoutMs: number, what: string): (() => void) => {
    const late = () =>
      new CallTimeoutError(`${describeStream(call)} ${what} within ${timeoutMs} ms`, timeoutMs);
    return limitWait([], (error) => inbox.abort(error), { clock, timeoutMs, late });
  };
  let endLimit: (() => void) | undefined;
  const inbox: Inbox = new Inbox({
    more: (count) => link.more(count),
    close: () => link.close(),
    signal,
    waits: (isWaiting) => {
      endLimit?.();
      endLimit = isWaiting && timeout !== undefined ? limit(timeout, 'had no item') : undefined;
    },
  });
  const link = new Link(system, handle, call, inbox);
  if (link.progress !== undefined) inbox.moved(link.progress);
  const isLocal = system.isLocal(producerOf(handle));
  // No closure may use this variable, because the link would then keep the reader alive.
  const reader = isLocal ? collectable(inbox.reader) : inbox.reader;
  endLimit = isLocal
    ? system.whenCollected?.(reader, () => link.close())
    : limit(timeout ?? DEFAULT_CALL_TIMEOUT_MS, 'was not read');
  const forget =
    caller instanceof Process ? system.whenEnded(caller, () => inbox.abort(deadError(caller))) : undefined;
  let unlisten: (() => void) | undefined;
  link.whenClosed(() => {
    for (const end of [endLimit, forget, unlisten]) end?.();
  });
  unlisten = limitWait([signal], (reason) => inbox.abort(reason));
  return reader;
}

/** Returns an equal reader that only the program holds. */
function collectable(reader: Reader): Reader {
  const copy: Reader = Object.defineProperties({} as Reader, Object.getOwnPropertyDescriptors(reader));
  copy[Symbol.asyncIterator] = () => copy;
  return copy;
}
