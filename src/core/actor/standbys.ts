/**
 * The supervised children of a node that want a global name, and what other nodes ask of them through the
 * process `beamish`: to inherit the name in a drain, or to end because the holder has done its work.
 */
import { ExitError } from '../errors.ts';
import { delay } from '../platform/wait.ts';
import {
  At,
  type GlobalName,
  isCleanExit,
  isOwnExit,
  NOCONNECTION,
  NORMAL,
  type Process,
  type ProcessSystem,
} from '../process/index.ts';
import { atom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { TermMap } from '../term/term-map.ts';
import { tuple } from '../term/tuple.ts';
import type { ChildSpec } from './child.ts';
import type { ChildName } from './child-name.ts';

/** Each node has one listener, so that the cost of an event does not grow with the number of children. */
const watchers = new WeakMap<ProcessSystem, TermMap<Set<ChildName>>>();

/** The latest processes that have done their work, for standbys that were cut off at that moment. */
const finished = new WeakMap<ProcessSystem, Set<string>>();
const MAX_FINISHED = 10_000;
/** The pause before a standby repeats a question whose connection has broken. */
const ASK_PAUSE_MS = 100;

const keyOf = ({ node, creation, serial, id }: Pid): string => `${node} ${creation}.${serial}.${id}`;

export function watchName(system: ProcessSystem, child: ChildName): () => void {
  const { name } = child;
  const byName = watchers.getOrInsertComputed(system, () => {
    system.registry.global.on('unregistered', (released, holder) => {
      for (const other of byName.get(released) ?? []) void other.released(holder);
    });
    return new TermMap();
  });
  const children = byName.get(name) ?? new Set();
  byName.set(name, children.add(child));
  return () => {
    children.delete(child);
    if (children.size === 0) byName.delete(name);
  };
}

const wanting = (system: ProcessSystem, name: GlobalName): ChildName[] => [
  ...(watchers.get(system)?.get(name) ?? []),
];

const standbyOf = (system: ProcessSystem, name: GlobalName): ChildName | undefined =>
  wanting(system, name).find((child) => child.canInherit);

export const standsBy = (system: ProcessSystem, name: GlobalName): boolean =>
  standbyOf(system, name) !== undefined;

/** Returns undefined if this node has no standby for the name, or if `holder` does not have the name. */
export function makeHeir(system: ProcessSystem, name: GlobalName, holder: Pid): Pid | undefined {
  const standby = standbyOf(system, name);
  return standby?.holder === holder ? standby.makeHeir(holder) : undefined;
}

/**
 * Whether the process of a transient child has ended because its work is done. A `shutdown` from outside,
 * or of a supervisor that gives up, leaves the work to a standby.
 */
export function hasFinished({ restart, type }: ChildSpec, process: Process): boolean {
  if (restart !== 'transient') return false;
  const { reason, error } = process.exit!;
  return reason === NORMAL || (type === 'worker' && isCleanExit(reason) && isOwnExit(process, error));
}

/**
 * Ends the standbys of a child on all nodes. Call it before the end of the process is announced, so that each
 * node gets this request before it sees the name free.
 */
export function endStandbys({ name, heir, pids }: ChildName, system: ProcessSystem): void {
  const holders = heir === undefined ? pids : [...pids, heir];
  endStandbysHere(system, name, holders);
  // A node that misses this request asks later. One that lacks the method keeps its standby.
  for (const node of peersOf(system)) ask(system, node, 'endStandbys', name, holders).catch(() => {});
}

/** @param holders - the processes of the finished child, and its heir. The standbys of other holders stay */
export function endStandbysHere(system: ProcessSystem, name: GlobalName, holders: readonly Pid[]): void {
  const known = finished.getOrInsertComputed(system, () => new Set());
  for (const pid of holders) known.add(keyOf(pid));
  for (const oldest of known) {
    if (known.size <= MAX_FINISHED) break;
    known.delete(oldest);
  }
  for (const child of wanting(system, name))
    if (child.holder === undefined || holders.includes(child.holder)) child.finished();
}

/** @param relays - whether to ask the holder's node, if this one does not know */
export async function knowsFinished(system: ProcessSystem, holder: Pid, relays: boolean): Promise<boolean> {
  if (finished.get(system)?.has(keyOf(holder))) return true;
  return relays && isAwaited(system, holder.node) && (await answerOf(system, holder.node, holder, false));
}

/**
 * Asks all nodes, because any of them may have told this node that the holder's name is free. But the
 * holder's node may be the only one that knows why. So if that node may live, and is no member now, it is
 * asked all the same, both directly and through the others.
 */
export async function askIfFinished(system: ProcessSystem, holder: Pid): Promise<boolean> {
  const nodes = new Set(peersOf(system).filter((node) => !system.globals?.isLost(node)));
  const relays = !nodes.has(holder.node) && system.globals?.mayLive(holder.node) === true;
  if (isAwaited(system, holder.node)) nodes.add(holder.node);
  return (await Promise.all([...nodes].map((node) => answerOf(system, node, holder, relays)))).includes(true);
}

/**
 * After a broken connection, it asks again while a registration would wait for the node. A call's timeout
 * counts as no, so that a silent node delays a failover by no more than that.
 */
async function answerOf(system: ProcessSystem, node: string, holder: Pid, relays: boolean): Promise<boolean> {
  do {
    try {
      return (await ask(system, node, 'knowsFinished', holder, relays)) === true;
    } catch (error) {
      if (!(error instanceof ExitError && error.reason === NOCONNECTION && isAwaited(system, node))) break;
    }
    await delay(system.clock, ASK_PAUSE_MS);
  } while (isAwaited(system, node));
  return false;
}

const isAwaited = (system: ProcessSystem, node: string): boolean =>
  !system.stopping && system.globals?.isAwaited(node) === true;

const peersOf = (system: ProcessSystem): string[] =>
  system.registry.global.members().filter((node) => !system.sink.isBeam?.(node));

function ask(system: ProcessSystem, node: string, method: string, ...args: unknown[]): Promise<unknown> {
  // Not `system.outside`, for whose calls a drain waits.
  const caller = { pid: system.outside.pid, pendingCalls: undefined };
  const request = tuple(atom(method), ...args);
  return system.askTerm(new At(node, atom('beamish')), request, { cancels: false }, caller);
}
