/** Asks nodes whether they host an entity, before `beamish states` changes a storage that is no arbiter. */
import { existsSync, statSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import type { Storage } from '../../index.ts';
import { identify } from '../doctor/identify.ts';
import { isRefused } from '../doctor/index.ts';
import { hostings, placeOf } from '../inspect/states.ts';
import { withClient, withNode } from './client.ts';
import type { Input } from './command.ts';
import { messageOf } from './errors.ts';

/** @throws Error if a node of this machine, of `--node` or of their clusters may run one of the entities */
export async function checkNodes(input: Input, storage: Storage, entities: readonly string[]): Promise<void> {
  const cleared = new Set(input.texts('ignore'));
  const refusal = (node: string, why: string, advice: string): Error =>
    new Error(
      `nothing was done, because ${node} ${why}. ${advice}, or add --ignore ${node} if it does not use ${storage.place ?? 'this storage'}`,
    );
  const local = await localNodes(input);
  const others = [];
  for (const peer of new Set([...local, ...input.texts('node')])) {
    if (cleared.has(peer)) continue;
    const found = await withClient(input, peer, async (client) => {
      const all = await hostings(client);
      const own = all.find(({ node }) => node === peer)?.entities.filter((name) => entities.includes(name));
      const places = await Promise.all((own ?? []).map((entity) => placeOf(client, entity)));
      // Another machine may have the same folder under another path.
      const isElsewhere = (place: string | undefined): boolean =>
        place === '' || (local.includes(peer) && areDifferent(place, storage.place));
      if (own !== undefined && places.every(isElsewhere)) cleared.add(peer);
      return all;
    }).catch((error: unknown) => {
      const why = `cannot be asked whether it hosts ${entities.join(', ')}: ${messageOf(error)}`;
      throw refusal(peer, why, 'Stop it, give its --cookie');
    });
    others.push(...found);
  }
  for (const { node, entities: hosted, error } of others) {
    if (cleared.has(node)) continue;
    if (error !== undefined) throw refusal(node, `has not said what it hosts: ${error}`, 'Try again');
    const entity = hosted.find((name) => entities.includes(name));
    if (entity !== undefined) throw refusal(node, `hosts ${entity}`, 'Stop it');
  }
}

function localNodes(input: Input): Promise<string[]> {
  return withNode(input, 'any@127.0.0.1', async (node) => {
    const registered = await node.names().catch((error: unknown) => {
      if (isRefused(error)) return [];
      throw error;
    });
    const found = await Promise.all(registered.map((one) => identify(node, '127.0.0.1', one)));
    return found.flatMap(({ name, isRefused }) => (isRefused ? [] : name));
  });
}

/** False in doubt: a node in a container may name a path that does not exist here. */
function areDifferent(theirs: string | undefined, ours: string | undefined): boolean {
  if (theirs === undefined || ours === undefined) return false;
  if (!isAbsolute(theirs) || !isAbsolute(ours)) return isAbsolute(theirs) !== isAbsolute(ours);
  // `sqlite:data/keys` is the same as `local:data`.
  const [one, other] = [theirs, ours].map((path) =>
    statSync(existsSync(join(path, 'keys')) ? join(path, 'keys') : path, { throwIfNoEntry: false }),
  );
  return one !== undefined && (one.dev !== other?.dev || one.ino !== other.ino);
}
