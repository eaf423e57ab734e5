/** The last step of a join (`joins.ts`): the members of a partition learn its new nodes and their names. */
import { TermMap } from '../../term/term-map.ts';
import type { JoinsOptions } from './joins.ts';
import { inSync, type NameEntry, type NameOp, type NewNodes } from './messages.ts';

type Parts = Pick<JoinsOptions, 'members' | 'table' | 'writer' | 'locker' | 'actions' | 'repair'>;

/**
 * This node can have the name of a process whose node was no member. Other members have deleted that name
 * if they lost their connection to that node, and the join does not bring it back.
 */
export function repairNamesOn(o: Parts, newMembers: readonly string[]): void {
  const { members, table, repair } = o;
  const nodes = new Set(newMembers);
  nodes.delete(members.self);
  for (const entry of table.all()) if (nodes.has(entry.pid.node)) repair(entry);
}

/** Another member has joined with a second partition, and sends that partition's names and nodes. */
export function admitNewNodes(o: Parts, { ops: all, external, members: nodes, lock }: NewNodes): void {
  const { members, writer, locker, table, actions, repair } = o;
  const ops = spareLiveNames(o, all);
  // The sender may be lost before it has told all members. The names of the new nodes then come with a
  // later join, but a name that the second partition had for a process of our partition does not. So this
  // node sends such a name to all members again.
  const ofOldMembers = ops.filter(({ name, insert }) => {
    if (insert === undefined || table.get(name)?.pid === insert.pid) return false;
    return insert.pid.node === members.self || members.known.has(insert.pid.node);
  });
  const added = members.add(nodes);
  for (const node of added) greet(o, node);
  // The first node is the peer of the join. If it is a member already, the sender has joined with it again,
  // and has forgotten the names of its processes.
  repairNamesOn(o, [...added, ...nodes.slice(0, 1).map(([peer]) => peer)]);
  // If a change gives one of our names to another process, or deletes it, both partitions had this name.
  const conflicts = ops.flatMap(({ name, insert }) => {
    const held = table.get(name);
    if (held === undefined || held.pid === insert?.pid) return [];
    return [{ name, pids: insert === undefined ? [held.pid] : [held.pid, insert.pid] }];
  });
  writer.apply(ops, external, { lock });
  for (const { name } of ofOldMembers) {
    const entry = table.get(name);
    if (entry !== undefined) repair(entry);
  }
  for (const { name, pids } of conflicts)
    actions.add({ type: 'conflict', name, pids, winner: table.get(name)?.pid });
  locker.addKnown(added);
}

/**
 * An insert and a deletion of the same name mean that the second partition has taken the name back. The
 * sender lacked that name, but a process of our partition may have it. Then this node keeps the name, and
 * sends it to all members again. Returns the other changes.
 */
function spareLiveNames(o: Parts, ops: readonly NameOp[]): NameOp[] {
  const { members, table, repair } = o;
  const live = new TermMap<NameEntry>();
  for (const { name, insert } of ops) {
    const held = insert === undefined ? table.get(name) : undefined;
    if (held !== undefined && (held.pid.node === members.self || members.known.has(held.pid.node)))
      live.set(name, held);
  }
  const isTakenBack = ({ name, insert }: NameOp) => insert !== undefined && live.get(name) !== undefined;
  const spared = new TermMap<NameEntry>();
  for (const { name } of ops.filter(isTakenBack)) spared.set(name, live.get(name)!);
  for (const entry of spared.values()) repair(entry);
  return ops.filter(({ name }) => spared.get(name) === undefined);
}

/** If the new member is not connected yet, `nodeUp` sends `in_sync` later. */
export function greet(o: Parts, node: string): void {
  const { actions, members } = o;
  if (members.connected.has(node)) actions.cast('server', node, inSync(members.self));
  else actions.add({ type: 'connect', node });
}
