/**
 * The caller's side of a method that returns `task.run()`. `entity/tasks/callers/callers.ts` is the other
 * side.
 *
 * The answer is the handle of a stream that resumes (`streams/`), whose position is `run:` and a *ticket*.
 * Its only item is the result of the run. After a move or a crash, the link does not repeat the call: it
 * calls `AWAIT_RUN` with the ticket. The stream ends with a `ReplyError`, or with the reason `{stuck, Text}`
 * or `{forgotten, Text}`.
 *
 * If a ticket begins with `FILTERED`, the result must pass the host's middleware. `AWAIT_RUN` then also gets
 * the method and the arguments of the first call, and its context.
 *
 * A page can use an idempotency key again once its receipt has expired, and keep the old ticket. So the
 * ticket of a page's key also has the hash of its call, and gives the result of no other call.
 */
import { ExitError } from '../errors.ts';
import { type CallContext, inContext } from '../platform/call-context.ts';
import { atom } from '../term/atom.ts';
import { Tuple } from '../term/tuple.ts';
import { addressOf } from './destination.ts';
import type { PlainCallOptions } from './options.ts';
import type { Caller } from './pending-calls.ts';
import { isHandle, Link } from './streams/index.ts';
import type { ProcessSystem } from './system.ts';

/** The methods that each entity with `state` has begin with it. Users and browsers must not call them. */
export const OWN_METHOD = '$beamish:';
export const AWAIT_RUN = `${OWN_METHOD}await`;
export const RUN_POSITION = 'run:';
/** No id of a call begins with it, and a browser's ticket may contain it. */
const FILTERED = '@';
export const STUCK = atom('stuck');
export const FORGOTTEN = atom('forgotten');

/** For a caller that waits for the run by itself. */
export const PASSES_RUNS: PlainCallOptions = { relays: true, passesRuns: true };

export interface Ticket {
  readonly isFiltered: boolean;
  /** The `call` that the receipt must have. Empty if any will do. */
  readonly call: string;
  readonly callId: string;
}

/** No id of a call has two `@` after 24 hexadecimal digits. */
const TICKET = /^(@?)(?:([\da-f]{24})@@)?(.*)$/s;

export const textOfTicket = ({ isFiltered, call, callId }: Ticket): string =>
  (isFiltered ? FILTERED : '') + (call && `${Buffer.from(call, 'base64').toString('hex')}@@`) + callId;

export function partsOfTicket(text: string): Ticket {
  const [, mark, call = '', callId] = TICKET.exec(text)!;
  return { isFiltered: mark !== '', call: Buffer.from(call, 'hex').toString('base64'), callId: callId! };
}

/** Returns undefined if the answer is no run. */
export function ticketIn(answer: unknown): string | undefined {
  const position = isHandle(answer) ? answer.elements[3] : undefined;
  const isRun = typeof position === 'string' && position.startsWith(RUN_POSITION);
  return isRun ? position.slice(RUN_POSITION.length) : undefined;
}

/** The call that has started a run. */
export interface RunCall {
  readonly method: string | undefined;
  readonly args: readonly unknown[];
}

export const awaitArgs = (ticket: string, { method, args }: RunCall): unknown[] =>
  ticket.startsWith(FILTERED) ? [ticket, method, ...args] : [ticket];

export interface RunWaiter extends RunCall {
  readonly context: CallContext | undefined;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** Returns the function that ends the wait, and not the run. @throws ExitError while the node stops */
export function awaitRun(system: ProcessSystem, handle: Tuple, waiter: RunWaiter): () => void {
  const target = handle.elements[2] as string;
  const args = awaitArgs(ticketIn(handle)!, waiter);
  const caller: Caller = { pid: system.outside.pid, pendingCalls: undefined };
  const ask = (): Promise<unknown> =>
    inContext(waiter.context, () => system.ask(caller, addressOf(target), AWAIT_RUN, args, PASSES_RUNS));
  const what = waiter.method === undefined ? 'request' : `call of ${waiter.method}`;
  const failed = (error: unknown): void => {
    waiter.reject(error instanceof ExitError ? explained(error) : error);
  };
  const explained = (error: ExitError): ExitError => {
    const [kind, text] = error.reason instanceof Tuple ? error.reason.elements : [];
    const why =
      kind === STUCK || kind === FORGOTTEN ? text : `its run in ${target} goes on, but ${error.message}`;
    return new ExitError(error.reason, target, `${what} failed: ${why}`);
  };
  const item = (result: unknown): void => {
    link.close();
    waiter.resolve(result);
  };
  const call = { target, method: waiter.method ?? AWAIT_RUN, args, context: undefined, ask };
  const link = new Link(system, handle, call, { item, failed, moved: () => {}, done: () => {} });
  link.more(1);
  return () => link.close();
}
