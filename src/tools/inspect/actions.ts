/** What the command line and the dashboard can change in a running cluster. */
import { OptionsError } from '../../core/errors.ts';
import { addressOf, Down, NodeDown, OWN_METHOD, type Self } from '../../core/process/index.ts';
import { atom } from '../../core/term/atom.ts';
import { tuple } from '../../core/term/tuple.ts';
import type { EntityPlace } from '../../index.ts';
import type { Node } from '../../node.ts';
import type { Inspector } from './index.ts';

export { isJson, toText } from '../../core/term/print.ts';
export { addressOf };

/** How long a node may take to stop when its work is done. */
const STOP_MS = 10_000;

/** Whether a text is the name of a method, and not a value in Erlang syntax, such as `{get, apples}`. */
export const isName = (text: string): boolean => /^[\p{L}_$]/u.test(text);

/** A call by hand could, for example, take a permit of a limiter that nobody gives back. */
function refuseInternal(method: string): void {
  if (method.startsWith(OWN_METHOD))
    throw new OptionsError('method', `${method} is internal to Beamish. Call a method of your own code`);
}

/**
 * Calls a method. A GenServer of Erlang or Elixir gets the tuple `{Method, Arg…}`, or only the atom `Method`
 * if there are no arguments.
 * @param text - the name or the pid of the process, or its entity and key: `room/42`
 * @param method - for an Erlang node also the whole request in Erlang syntax, such as `{get, apples}`
 */
export async function callMethod(
  inspector: Inspector,
  peer: string,
  text: string,
  method: string,
  args: readonly unknown[],
): Promise<unknown> {
  refuseInternal(method);
  const pid = await inspector.pid(peer, text);
  const isTerm = inspector.isErlang(peer) && args.length === 0 && !isName(method);
  const request = isTerm
    ? await inspector.erlangTerm(peer, method)
    : args.length === 0
      ? atom(method)
      : tuple(atom(method), ...args);
  return await inspector.node.request(pid, request, { timeout: inspector.timeoutMs });
}

/**
 * Calls a method of one key of an entity. Its process may run on any node, and starts if necessary.
 * @param text - the entity and the key: `room/42`
 */
export async function callKey(
  { node, timeoutMs }: Inspector,
  text: string,
  method: string,
  args: readonly unknown[],
): Promise<unknown> {
  refuseInternal(method);
  return await node.client(addressOf(text), { timeout: timeoutMs })[method]!(...args);
}

/**
 * Connects to a node that hosts an entity, so that `callKey` finds the process of a key.
 * @param peer - any Beamish node of the cluster
 * @param text - the entity and the key: `room/42`
 * @throws Error if no node hosts the entity
 */
export async function connectToHost(
  { node, timeoutMs }: Inspector,
  peer: string,
  text: string,
): Promise<void> {
  const { entity, key } = addressOf(text);
  const limit = { timeout: timeoutMs };
  const place = await node.rpc<EntityPlace>(peer, 'beamish', 'locate', [entity, key], limit);
  // The coordinator hosts entities, too.
  const host = place.node ?? place.coordinator;
  if (host === undefined) throw new Error(`cannot call ${text}: ${place.unavailable}`);
  await node.connect(host, { signal: AbortSignal.timeout(timeoutMs) });
}

/**
 * Ends a process. A process that has set `trapExit` can ignore `shutdown`, but not `kill`.
 * @param text - the name or the pid of the process, or its entity and key: `room/42`
 * @returns whether it has ended in time
 */
export async function endProcess(
  inspector: Inspector,
  peer: string,
  text: string,
  reason: 'shutdown' | 'kill',
): Promise<boolean> {
  const { node, timeoutMs } = inspector;
  const pid = await inspector.pid(peer, text);
  const isDown = (message: unknown): boolean => message instanceof Down;
  const ended = hears(node, (self) => self.monitor(pid), isDown, timeoutMs);
  node.exit(pid, atom(reason));
  return await ended;
}

const WHY_NO_RESTART: Readonly<Record<string, string>> = {
  unsupervised: 'has no supervisor that can restart it',
  temporary: 'has the restart type temporary, so its supervisor never starts it again',
  entity: 'belongs to an entity. Stop it instead: the next message starts a new process',
  dynamic:
    'belongs to a supervisor that cannot restart a single process on request. If you kill the process, the supervisor starts a new one, unless the restart type is temporary',
};

/**
 * Lets the supervisor of a process stop it and start it again. The supervisor does not count this as a
 * failure.
 * @returns the new pid
 * @throws Error if no supervisor can do this (then the process goes on), or if the process has stopped, but
 *   cannot start again
 */
export async function restartProcess(inspector: Inspector, peer: string, text: string): Promise<string> {
  const { pid, problem } = await inspector.ask<{ pid?: string; problem?: string }>(peer, 'restart', text);
  if (pid !== undefined) return pid;
  throw new Error(
    `${text} ${WHY_NO_RESTART[problem!] ?? `has stopped, but its supervisor cannot start it again: ${problem}`}`,
  );
}

/**
 * Stops a node, and waits until it has disconnected.
 * @param drainMs - how long a Beamish node may take to finish its work before it stops
 * @throws Error if the node has not stopped in time
 */
export async function stopNode(inspector: Inspector, peer: string, drainMs: number): Promise<void> {
  const { node } = inspector;
  const limitMs = drainMs + STOP_MS;
  const isDown = (message: unknown): boolean => message instanceof NodeDown && message.node === peer;
  const stopped = hears(node, (self) => self.monitorNodes(), isDown, limitMs);
  await inspector.ask(peer, 'stop', drainMs).catch((error: unknown) => {
    // The node may stop before its answer is sent.
    if (node.nodes().includes(peer)) throw error;
  });
  // A node gets no message about its own end.
  if (peer !== node.name && !(await stopped)) throw new Error(`${peer} has not stopped within ${limitMs} ms`);
}

/**
 * Starts a process that waits for one message. Resolves to whether the message arrives in time.
 * @param watch - runs first in this process, and asks the node for the message, for example with `monitor`
 */
function hears(
  node: Node,
  watch: (self: Self) => void,
  isWanted: (message: unknown) => boolean,
  timeoutMs: number,
): Promise<boolean> {
  return new Promise((resolve) => {
    node.spawn(async function wait(self) {
      watch(self);
      await self.receive(isWanted, { timeout: timeoutMs }).then(
        () => resolve(true),
        () => resolve(false),
      );
    });
  });
}
