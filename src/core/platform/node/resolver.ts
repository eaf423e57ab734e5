/**
 * Node.js runs two look-ups at a time, and cannot cancel one. Retries of a host whose name server is silent
 * would keep both busy, so that no other host is ever found. So the callers for one host share a look-up, and
 * hosts that got no answer last time take turns.
 */
import { promises as dns } from 'node:dns';
import type { Resolver } from '../index.ts';
import { addressesFor, servicesFor } from './records.ts';

const MAX_SILENT_HOSTS = 1_000;

const pending = new Map<string, Promise<readonly string[]>>();
const silent = new Set<string>();
let lastTurn: Promise<unknown> = Promise.resolve();

function lookup(host: string): Promise<readonly string[]> {
  let addresses = pending.get(host);
  if (addresses !== undefined) return addresses;
  if (silent.delete(host)) {
    addresses = lastTurn.then(() => ask(host));
    lastTurn = addresses.catch(() => {});
  } else addresses = ask(host);
  pending.set(host, addresses);
  return addresses;
}

async function ask(host: string): Promise<readonly string[]> {
  try {
    return (await dns.lookup(host, { all: true })).map(({ address }) => address);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAI_AGAIN' && silent.size < MAX_SILENT_HOSTS)
      silent.add(host);
    throw error;
  } finally {
    pending.delete(host);
  }
}

/** `lookup` uses all sources of the system, such as the hosts file. The other methods ask only DNS. */
export const resolver: Resolver = {
  lookup,
  addresses: addressesFor,
  async services(name) {
    const records = await servicesFor(name);
    return records.map(({ name: host, port, priority, weight }) => ({ host, port, priority, weight }));
  },
};
