import type { NameAndPort } from '../../core/epmd/messages.ts';
import { hostOf, isUnnamed } from '../../core/node-name.ts';
import type { ClusterNode } from '../inspect/cluster.ts';
import { type Connector, type Identity, identify, machineOf } from './identify.ts';

export interface AbsentNode {
  /** `?@address` if only the address of its machine is known. */
  readonly name: string;
  readonly problem: string;
  readonly isNotAllowed?: true | undefined;
  /**
   * - `failed`: discovery has found the node, but cannot connect to it.
   * - `new`: discovery has just found the node, and connects to it now.
   * - `unfound`: the node accepts connections, but discovery has not found it.
   * - `stranger`: discovery has not found the node, and it accepts no connections. It probably belongs to
   *   another cluster.
   */
  readonly kind: 'failed' | 'new' | 'unfound' | 'stranger';
}

/** A node that runs on a machine of the cluster, but that discovery has not found. */
export interface Unfound extends Identity {
  readonly host: string;
}

/** The part of a `Node` that looks for other nodes. */
export interface Searcher extends Connector {
  readonly name: string;
  /** Returns the nodes that the port mapper of a host knows. */
  names(host: string): Promise<readonly NameAndPort[]>;
}

/** Of each machine, we look at no more registered nodes than this. */
export const MAX_REGISTERED = 50;
/** Maximum number of machines whose port mappers we ask. */
const MAX_HOSTS = 100;

/**
 * Finds nodes that run but are not in the cluster, and says why. We learn their names from the discovery of
 * the connected nodes, and from the port mappers of the machines where connected nodes run.
 */
export class AbsentNodes {
  readonly #node: Searcher;
  #identities: ReadonlyMap<string, Identity> = new Map();

  constructor(node: Searcher) {
    this.#node = node;
  }

  async find(cluster: readonly ClusterNode[]): Promise<readonly AbsentNode[]> {
    return allAbsent(this.found(cluster), await this.unfound(cluster));
  }

  /** Returns the names of all connected nodes, hidden ones included. */
  present(cluster: readonly ClusterNode[]): ReadonlySet<string> {
    return new Set([
      this.#node.name,
      ...cluster.flatMap(({ name, summary }) => [
        name,
        ...(summary?.nodes ?? []),
        ...(summary?.hidden ?? []),
      ]),
    ]);
  }

  /** Returns the nodes that discovery has found, but that are not connected. */
  found(cluster: readonly ClusterNode[]): readonly AbsentNode[] {
    const present = this.present(cluster);
    const absent = new Map<string, AbsentNode>();
    for (const { name: by, summary } of cluster)
      for (const { name, reason, isNotAllowed } of summary?.missing ?? []) {
        if (present.has(name) || absent.get(name)?.kind === 'failed') continue;
        absent.set(
          name,
          reason === undefined
            ? { name, problem: `${by} has found ${name}, and connects to it now`, kind: 'new' }
            : { name, problem: reason, isNotAllowed, kind: 'failed' },
        );
      }
    return [...absent.values()];
  }

  /** Returns the nodes that the port mappers know, but that discovery has not found. */
  async unfound(cluster: readonly ClusterNode[]): Promise<readonly Unfound[]> {
    const found = this.found(cluster);
    const known = new Set([...this.present(cluster), ...found.map(({ name }) => name)]);
    const hosts = new Set(
      [...cluster, ...found.filter(({ name }) => isUnnamed(name))].map(({ name }) => hostOf(name)),
    );
    const identities = new Map<string, Identity>();
    const registered = await Promise.all(
      [...hosts].slice(0, MAX_HOSTS).map(async (host) => {
        // A machine may have no port mapper, or its port mapper may answer only programs on the same machine.
        const running = await this.#node.names(host).catch(() => []);
        return running
          .filter(({ name }) => !known.has(`${name}@${host}`))
          .slice(0, MAX_REGISTERED)
          .map(async (one) => {
            // We connect only once to each node, because a node logs each connection that it refuses.
            const key = `${host} ${one.name} ${one.port}`;
            const identity = this.#identities.get(key) ?? (await identify(this.#node, host, one));
            if (!identity.isRefused) identities.set(key, identity);
            return { host, ...identity };
          });
      }),
    );
    const unfound = await Promise.all(registered.flat());
    this.#identities = identities;
    return unfound.filter(({ name }) => !known.has(name));
  }
}

/** Joins both lists. If discovery knows only a node's machine, the port mapper there may have its name. */
export function allAbsent(found: readonly AbsentNode[], unfound: readonly Unfound[]): readonly AbsentNode[] {
  const names = new Set(found.map(({ name }) => name));
  const others = new Map(unfound.filter(({ name }) => !names.has(name)).map((one) => [one.name, one]));
  const reasons = new Map(
    found
      .filter(({ name }) => isUnnamed(name))
      .map(({ name, problem }) => [machineOf(hostOf(name)), problem]),
  );
  const named = new Set([...others.values()].map(({ host }) => machineOf(host)));
  return [
    ...found.filter(({ name }) => !isUnnamed(name) || !named.has(machineOf(hostOf(name)))),
    ...[...others.values()].map(
      ({ name, host, problem }): AbsentNode => ({
        name,
        problem: problem ?? reasons.get(machineOf(host)) ?? foundByNone(name),
        kind: problem === undefined ? 'unfound' : 'stranger',
      }),
    ),
  ];
}

export const foundByNone = (name: string): string =>
  `${name} runs, but no other node has found it. It may belong to another cluster, such as one on a copy of the storage. ` +
  'If it should join, give it the same storage and options for discovery as the others. To check them, run on its machine: beamish doctor';
