/** What `beamish states` needs beside the public API: JSON for states, and the answers of hosts. */

import { at } from '../../core/process/index.ts';
import { ENTITIES } from '../../durable/entity/host/protocol.ts';
import { snapshotsAt } from '../../durable/entity/operations/ask-hosts.ts';
import { COPIES_ARE_READ_ONLY, copiesReader } from '../../durable/storage/backends/copies/reader.ts';
import { onlyReadable } from '../../durable/storage/contract/abilities.ts';
import type { Storage } from '../../durable/storage/index.ts';
import type { Node } from '../../node.ts';
import { askStored } from './hosts.ts';
import { Inspector } from './index.ts';

export { RepairableError } from '../../durable/entity/operations/states/access.ts';
export { keyCountsIn, keysIn, statesIn } from '../../durable/entity/operations/states/index.ts';
export { documentOf } from '../../durable/entity/operations/states/shown.ts';
export { abilitiesOf, checkStorage } from '../../durable/storage/contract/abilities.ts';
export { entityOf, MissingStorageError } from '../../durable/storage/contract/reader.ts';
export { fromJson } from '../../durable/storage/formats/tagged-json.ts';

/** A temporary node that is connected to `peer`. */
interface Asker {
  readonly node: Node;
  readonly peer: string;
  readonly timeoutMs: number;
}

interface Hosting {
  readonly node: string;
  readonly entities: readonly string[];
  /** Why the node has not said what it hosts. */
  readonly error: string | undefined;
}

/** Returns the nodes of the peer's cluster that host entities, or may. */
export async function hostings({ node, peer, timeoutMs }: Asker): Promise<Hosting[]> {
  const inspector = new Inspector(node, timeoutMs);
  await inspector.summary(peer);
  if (inspector.isErlang(peer)) return [];
  return (await snapshotsAt(inspector, peer))
    .map(({ node: name, answer, error }) => ({
      node: name,
      entities: Object.keys(answer?.hosted ?? {}),
      error,
    }))
    .filter((one) => one.node !== node.name && (one.entities.length > 0 || one.error !== undefined));
}

/** Returns what `documentOf` gives for a key of the peer's cluster, or undefined if it has no state. */
export async function documentAt({ node, peer, timeoutMs }: Asker, key: string): Promise<unknown> {
  const inspector = new Inspector(node, timeoutMs);
  await inspector.summary(peer);
  if (inspector.isErlang(peer))
    throw new Error(`${peer} is an Erlang node, which has no entities. Give the name of a Beamish node`);
  const json = await askStored<string | undefined>(inspector, peer, key, 'keyDocument');
  return json === undefined ? undefined : JSON.parse(json);
}

const askHost = ({ node, timeoutMs }: Asker, host: string, method: string, ...args: unknown[]) =>
  node.client<Record<string, (...all: unknown[]) => unknown>>(at(host, ENTITIES), { timeout: timeoutMs })[
    method
  ]!(...args);

/** Where the peer keeps an entity. Empty if only nodes have its states, and undefined if it does not say. */
export async function placeOf(asker: Asker, entity: string): Promise<string | undefined> {
  const answer = await askHost(asker, asker.peer, 'keyHere', entity, '');
  return (answer as { readonly place?: string } | undefined)?.place;
}

/** The states that `copies()` has in the peer's cluster. A read fails unless all hosts answer. */
export async function copiesAt(asker: Asker): Promise<Storage> {
  const hosts = await hostings(asker);
  const silent = hosts.find(({ error }) => error !== undefined);
  if (silent !== undefined)
    throw new Error(`${silent.node} may have states, and cannot be asked: ${silent.error}. Try again`);
  if (hosts.length === 0) throw new Error(`no node in the cluster of ${asker.peer} hosts entities`);
  const reader = copiesReader((method, args) =>
    Promise.all(hosts.map(({ node }) => askHost(asker, node, 'copies', method, args))),
  );
  return onlyReadable(`copies() of ${asker.peer}`, COPIES_ARE_READ_ONLY, () => reader);
}
