/** Statements about a cluster that tests can wait for, such as `converged`. */
import { show } from '../../core/checks.ts';
import { isPromise } from '../../core/platform/listeners.ts';
import { Pid } from '../../core/term/identifiers.ts';
import type { Node } from '../../node.ts';
import { runtimeOf } from '../../node.ts';
import type { SimCluster } from './cluster.ts';

/**
 * A statement about a cluster. Returns true if it holds; otherwise false, or better a sentence that says what
 * is wrong.
 *
 * `until` and `always` call it after every step of the simulation, so it must not change anything. If the
 * sentence names two nodes, the error message also shows what these did to connect to each other.
 *
 * ```ts
 * import { type Predicate, SimCluster } from 'beamish/testing';
 *
 * const oneLeader: Predicate = (cluster) => {
 *   const leaders = cluster.nodes().filter((node) => node.whereis('leader') !== undefined);
 *   return leaders.length === 1 || `${leaders.length} nodes have a leader`;
 * };
 *
 * const cluster = new SimCluster({ seed: 1 });
 * const node = await cluster.start('a@a.sim');
 * node.spawn(async (self) => void (await self.receive()), [], { name: 'leader' });
 * await cluster.until(oneLeader, { withinMs: 10_000 });
 * cluster.dispose();
 * ```
 */
export type Predicate = (cluster: SimCluster) => boolean | string;

/** Returns what is wrong, or an empty string if the predicate holds. @internal */
export function findReason(predicate: Predicate, cluster: SimCluster): string {
  const answer = predicate(cluster);
  if (isPromise(answer))
    throw new TypeError(`${nameOf(predicate)} must not be async, but returned a promise`);
  if (answer === true) return '';
  if (answer && typeof answer !== 'string')
    throw new TypeError(
      `${nameOf(predicate)} must return a boolean or a string, but returned ${show(answer)}`,
    );
  return answer || 'it returned false';
}

/** @internal */
export function nameOf(predicate: Predicate): string {
  return predicate.name === '' ? 'the predicate' : predicate.name;
}

/**
 * Combines predicates into one that holds if all of them hold:
 * `until(all(converged, namesAgree), { withinMs })`. If not, it says what is wrong with the first predicate
 * that does not hold.
 */
export function all(...predicates: readonly Predicate[]): Predicate {
  if (predicates.length === 1) return predicates[0]!;
  const combined: Predicate = (cluster) => {
    for (const predicate of predicates) {
      const reason = findReason(predicate, cluster);
      if (reason !== '') return predicate.name === '' ? reason : `${predicate.name}: ${reason}`;
    }
    return true;
  };
  Object.defineProperty(combined, 'name', { value: predicates.map(nameOf).join(' and ') });
  return combined;
}

function activeNodes(cluster: SimCluster): Node[] {
  return cluster.nodes().filter(({ name }) => !cluster.isPaused(name));
}

/**
 * Holds if the nodes agree about which nodes are in the cluster. Every two nodes that can reach each other
 * must have exactly one connection. No node may list a connection to a node that has ended, has restarted
 * since, or cannot be reached. Ignores paused nodes.
 */
export function converged(cluster: SimCluster): true | string {
  return cluster.whileUnchanged(converged, () => checkConnections(cluster));
}

function checkConnections(cluster: SimCluster): true | string {
  const nodes = activeNodes(cluster);
  for (const node of nodes) {
    const { connections } = runtimeOf(node);
    for (const peer of nodes) {
      if (peer === node) continue;
      const seen = connections.up(peer.name)?.peer;
      if (!cluster.canReach(node.name, peer.name)) {
        if (seen !== undefined) return `${node.name} still sees ${peer.name}, which it cannot reach`;
        continue;
      }
      if (seen === undefined) return `${node.name} is not connected to ${peer.name}`;
      if (seen.creation !== peer.creation)
        return `${node.name} still sees ${peer.name} as it was before its restart (creation ${seen.creation})`;
      const streams = cluster.network.streamsBetween(node.name, peer.name);
      if (streams !== 1) return `${node.name} and ${peer.name} have ${streams} connections instead of one`;
    }
    for (const { peerName } of connections.all())
      if (!cluster.isRunning(peerName)) return `${node.name} still sees ${peerName}, which has ended`;
  }
  return true;
}

/** Whether no node is still connected to a node that has ended, or keeps a global name for it. @internal */
export function noDeadNodeIsKnown(cluster: SimCluster): boolean {
  const nodes = cluster.nodes();
  const lives = (name: string, creation: number): boolean =>
    nodes.some((node) => node.name === name && node.creation === creation);
  return nodes.every((node) => {
    const { connections } = runtimeOf(node);
    const peers = node.nodes('connected').map((name) => connections.up(name)?.peer);
    if (peers.some((peer) => peer !== undefined && !lives(peer.name, peer.creation))) return false;
    const holders = node.global.registered().map((name) => node.global.whereis(name));
    return holders.every((pid) => pid === undefined || lives(pid.node, pid.creation));
  });
}

/** Holds if no bytes between two nodes wait for their link, or for TCP to send them again. */
export function noStreamIsStuck(cluster: SimCluster): true | string {
  const names = cluster.nodes().map(({ name }) => name);
  for (const one of names)
    for (const other of names)
      if (one < other && cluster.network.isStuck(one, other))
        return `bytes are stuck between ${one} and ${other}`;
  return true;
}

/**
 * Holds if connected nodes know the same global names (`node.global`), each with the same living process.
 * Ignores paused nodes.
 */
export function namesAgree(cluster: SimCluster): true | string {
  const nodes = activeNodes(cluster);
  for (const node of nodes) {
    const connected = new Set(node.nodes('connected'));
    const names = node.global.registered();
    for (const name of names) {
      const pid = node.global.whereis(name);
      if (pid === undefined) return `${node.name} lists the name ${name}, but finds no process for it`;
      const wrong = checkHolder(cluster, node, `the name ${name}`, pid);
      if (wrong !== undefined) return wrong;
    }
    for (const peer of nodes) {
      if (!connected.has(peer.name)) continue;
      for (const name of names) {
        const ours = node.global.whereis(name);
        const theirs = peer.global.whereis(name);
        if (theirs === undefined) return `${peer.name} does not know the name ${name}, but ${node.name} does`;
        if (ours !== theirs)
          return `${node.name} and ${peer.name} disagree about the name ${name}: ${ours} and ${theirs}`;
      }
    }
  }
  return true;
}

/**
 * Holds if each node knows the right members of every group (`node.groups`): the members that run on the node
 * itself, and on the nodes that it is connected to. A process that has joined a group twice must be listed
 * twice. Ignores paused nodes.
 */
export function groupsAgree(cluster: SimCluster): true | string {
  const nodes = activeNodes(cluster);
  const views = new Map<string, Map<string, string[]>>();
  for (const node of nodes) {
    const view = new Map<string, string[]>();
    for (const group of node.groups.which()) {
      const members = node.groups.members(group);
      for (const member of members) {
        const wrong = checkHolder(cluster, node, `the group ${group}`, member);
        if (wrong !== undefined) return wrong;
      }
      view.set(String(group), members.map(String).sort());
    }
    views.set(node.name, view);
  }
  for (const node of nodes) {
    const connected = new Set(node.nodes('connected'));
    const own = views.get(node.name)!;
    for (const peer of nodes) {
      if (!connected.has(peer.name)) continue;
      const local = new Set(runtimeOf(peer).processes.processes().map(String));
      const onPeer = (members: readonly string[] = []) =>
        members.filter((member) => local.has(member)).join(', ');
      const theirs = views.get(peer.name)!;
      for (const group of new Set([...own.keys(), ...theirs.keys()])) {
        const actual = onPeer(theirs.get(group));
        const seen = onPeer(own.get(group));
        if (actual !== seen)
          return `in the group ${group}, ${peer.name} has the members ${actual || 'none'}, but ${node.name} sees ${seen || 'none'}`;
      }
    }
  }
  return true;
}

function checkHolder(cluster: SimCluster, node: Node, what: string, pid: Pid): string | undefined {
  const home = cluster.nodes().find(({ name }) => name === pid.node);
  if (home === undefined) return `${node.name} keeps ${what} for ${pid} of ${pid.node}, which has ended`;
  if (home !== node && !node.nodes('connected').includes(pid.node))
    return `${node.name} keeps ${what} for ${pid} of ${pid.node}, to which it is not connected`;
  if (home.creation !== pid.creation)
    return `${node.name} keeps ${what} for ${pid}, which ended when ${pid.node} restarted`;
  if (!home.isAlive(pid)) return `${node.name} keeps ${what} for ${pid} of ${pid.node}, which has ended`;
  return undefined;
}

/**
 * Holds if no link or monitor is left over from a process that has ended. Both processes of a link must know
 * the link, and a process must know which processes monitor it. This predicate does not hold while a message
 * about a new or ended link or monitor is on its way to another node. So check it when no links or monitors
 * change. Ignores paused nodes.
 */
export function noOrphans(cluster: SimCluster): true | string {
  const nodes = activeNodes(cluster);
  for (const node of nodes) {
    const system = runtimeOf(node).processes;
    const connected = new Set(node.nodes('connected'));
    for (const pid of system.processes()) {
      const info = system.info(pid);
      if (info === undefined) continue;
      const process = `${pid} (${info.label}) of ${node.name}`;
      for (const [relation, others] of [
        ['is linked to', info.links],
        ['is monitored by', info.monitoredBy],
        ['monitors', info.monitors.filter((by) => by instanceof Pid)],
      ] as const)
        for (const other of others as readonly Pid[]) {
          if (cluster.isPaused(other.node)) continue;
          const home = nodes.find(({ name }) => name === other.node);
          if (home === undefined) return `${process} ${relation} ${other} of ${other.node}, which has ended`;
          if (home !== node && !connected.has(other.node))
            return `${process} ${relation} ${other} of ${other.node}, to which it is not connected`;
          const theirs = runtimeOf(home).processes;
          // Calls from code outside of all processes use this pid. It has no links and monitors to compare.
          if (other === theirs.outside.pid) continue;
          const seen = theirs.info(other);
          if (seen === undefined) return `${process} ${relation} ${other} of ${other.node}, which has ended`;
          if (relation === 'is linked to' && !seen.links.includes(pid))
            return `${process} is linked to ${other} of ${other.node}, which is not linked to it`;
          if (relation === 'monitors' && !seen.monitoredBy.includes(pid))
            return `${process} monitors ${other} of ${other.node}, which does not know the monitor`;
        }
    }
  }
  return true;
}
