/**
 * The list of the hosts that use one folder or SQLite database. `src/durable/entity/host/sharing/siblings.ts`
 * joins the listed hosts, and a restore refuses while one lives. This folder knows nothing of connections or
 * keys.
 *
 * ```text
 * .keys-hosts/3_ID           a host, as JSON. The numbers are the order of the starts
 * .keys-hosts/3_ID.lock      on Linux: locked while the host lives
 * .keys-hosts/3_ID.knock-X   a question from a reader. A living host answers by deleting the file
 * ```
 *
 * A host writes its entry once, and deletes it when it stops (`own-entry.ts`). A socket in its place would
 * make `fs.cp()` throw, and a heartbeat would wake file watchers. A host waits only for lower numbers, so of
 * two hosts, one always runs.
 *
 * A crash leaves the entry behind, so a reader needs proof of life (`list.ts`), and takes the best one that
 * it can get: pid and start time, then the lock, which other containers see too, and last a knock.
 * Another boot id proves nothing, so the first start after a power failure waits for a knock. Only a knock
 * takes a frozen host for dead. Both hosts then run its keys, and the storage fences the writes of one.
 *
 * A copy of the data contains the entries of the original. Each entry names the folder into which it was
 * written, so the readers of a copy delete these entries.
 */
import { mkdirSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { abilitiesOf } from '../../contract/abilities.ts';
import type { Storage } from '../../index.ts';
import { attempt } from './life.ts';
import { HostList, identityOf, type ListedHost } from './list.ts';

export { OwnEntry } from './own-entry.ts';
export type { ListedHost };

const POLL_MS = 100;

export const nameOfHost = ({ node, pid, machine }: ListedHost): string =>
  `${node} (process ${pid} on ${machine})`;

/** Deletes dead entries, and returns the living hosts. Ruling out one in another container can take 2.5 s. */
export async function livingHosts(data: string): Promise<ListedHost[]> {
  const list = new HostList(data);
  for (;;) {
    const hosts = list.examine(list.ids());
    if (hosts.every(({ life }) => life === 'alive')) return hosts;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * Names a folder or a database, so that two hosts can compare theirs before they connect. Returns undefined
 * if two OS processes have no common name for the storage, as on a network volume. Entries carry the name,
 * and other releases compare it, so keep its form.
 */
export function storageIdOf(storage: Storage | undefined): string | undefined {
  const { onDisk, arbiter } = abilitiesOf(storage);
  if (onDisk === undefined) return arbiter && storage!.place;
  return attempt(() => {
    if (onDisk.backend === 'files') mkdirSync(dirname(onDisk.path), { recursive: true });
    const { folder, isOnNetwork } = new HostList(onDisk.path);
    // Containers mount one volume under different paths.
    const parent = identityOf(statSync(dirname(folder), { bigint: true }));
    return isOnNetwork ? undefined : `${parent} ${basename(folder)}`;
  });
}
