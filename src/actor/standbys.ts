/**
 * The supervised children of a node that want a global name, and what other nodes ask of them through the
 * process `beamish`: to inherit the name in a drain, or to end because the holder has done its work.
 */
import {
  At,
  type GlobalName,
  isCleanExit,
  isOwnExit,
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

export function watchName(system: ProcessSystem, child: ChildName): () => void {
  const { name } = child;
  const byName = watchers.get(system) ?? new TermMap<Set<ChildName>>();
  if (!watchers.has(system)) {
    system.registry.global.on('unregistered', (released) => {
      for (const other of byName.get(released) ?? []) other.owner.changed();
    });
    watchers.set(system, byName);
  }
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
export function endStandbys({ name, heir }: ChildName, { system, pid }: Process): void {
  const holders = heir === undefined ? [pid] : [pid, heir];
  endStandbysHere(system, name, holders);
  // Not `system.outside`, for whose calls a drain waits.
  const caller = { pid: system.outside.pid, pendingCalls: undefined };
  const request = tuple(atom('endStandbys'), name, holders);
  for (const node of system.registry.global.members()) {
    if (system.sink.isBeam?.(node)) continue;
    // A node that lacks the method keeps its standby.
    system.askTerm(new At(node, atom('beamish')), request, { cancels: false }, caller).catch(() => {});
  }
}

/** @param holders - the finished process, and its heir. The standbys of any other holder stay */
export function endStandbysHere(system: ProcessSystem, name: GlobalName, holders: readonly Pid[]): void {
  for (const child of wanting(system, name))
    if (child.holder === undefined || holders.includes(child.holder)) child.finished();
}
