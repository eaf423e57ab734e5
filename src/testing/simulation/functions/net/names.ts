/** DNS of the simulated network, and the addresses of a machine. */
import dns from 'node:dns';
import dnsPromises from 'node:dns/promises';
import { isIP } from 'node:net';
import os from 'node:os';
import type { Guest } from '../guest.ts';
import type { Replacement, Simulated } from '../replace.ts';

type Done = (error: unknown, ...results: unknown[]) => void;

const TTL_S = 60;
type Ask = (guest: Guest, name: string, options: unknown) => Promise<unknown>;

/** With the texts and fields of Node.js, which programs compare. */
function notFound(code: string, syscall: string, hostname: string): Error {
  const errno = syscall === 'getaddrinfo' ? -3008 : undefined;
  return Object.assign(new Error(`${syscall} ${code} ${hostname}`), { code, errno, syscall, hostname });
}

/** @param query - the name of the query in errors */
function ask<T>(query: string, name: string, answer: Promise<readonly T[]>): Promise<readonly T[]> {
  return answer.then(
    (found) => {
      if (found.length === 0) throw notFound('ENODATA', query, name);
      return found;
    },
    () => {
      throw notFound('ENOTFOUND', query, name);
    },
  );
}

const isAll = (options: unknown): boolean => (options as { all?: boolean } | undefined)?.all === true;

/** Names are the same in upper case, and with a dot at their end. */
const plain = (name: string): string => name.toLowerCase().replace(/\.$/, '');

/** What `getaddrinfo` finds: `/etc/hosts` has `localhost` and the name of the machine. */
function addressesOf({ env }: Guest, name: string, family: number): Promise<readonly string[]> {
  const own = env.host.interfaces().at(-1)!.address;
  const found = env.resolver
    .lookup(name)
    .catch(() => env.resolver.lookup(name === env.host.hostname() ? own : plain(name)));
  return found.then((addresses) => {
    if (family === 6 && plain(name) === 'localhost') return ['::1'];
    const wanted = addresses.filter((address) => family === 0 || isIP(address) === family);
    if (wanted.length === 0) throw new Error(`${name} has no address of IPv${family}`);
    return wanted;
  });
}

const lookup: Ask = async (guest, name, options) => {
  const given = typeof options === 'object' ? (options as dns.LookupOptions | null)?.family : options;
  const family = given === 4 || given === 'IPv4' ? 4 : given === 6 || given === 'IPv6' ? 6 : 0;
  const addresses = await ask('getaddrinfo', name, addressesOf(guest, name, family));
  const found = addresses.map((address) => ({ address, family: isIP(address) }));
  return isAll(options) ? found : found[0];
};

/** A real look-up of it checks the options, and asks nobody. */
const AN_ADDRESS = '127.0.0.1';

/** Node.js answers a look-up of an address by itself, and refuses what is no name. */
const needsNoServer = (method: string, host: unknown): boolean =>
  typeof host !== 'string' || (method === 'lookup' && (host === '' || isIP(host) !== 0));

/** The simulated network has records of these types. A name has no others. */
const RECORDS: Readonly<Record<string, Ask>> = {
  A: async ({ env }, name, options) => {
    const found = await ask('queryA', name, env.resolver.addresses(name));
    const withTtl = (options as { ttl?: boolean } | undefined)?.ttl === true;
    return withTtl ? found.map((address) => ({ address, ttl: TTL_S })) : found;
  },
  SRV: ({ env }, name) => ask('querySrv', name, env.resolver.services(name)),
};

/** @param type - the type of the record, such as `txt` or `SRV` */
function query(type: string): Ask {
  const known = RECORDS[type.toUpperCase()];
  const syscall = `query${type.charAt(0).toUpperCase()}${type.slice(1).toLowerCase()}`;
  return known ?? ((_, name) => Promise.reject(notFound('ENODATA', syscall, name)));
}

/** `dns.resolve(name, 'SRV')` */
const resolve: Ask = (guest, name, type) =>
  query(typeof type === 'string' ? type : 'A')(guest, name, undefined);

const ASKS: Readonly<Record<string, Ask>> = {
  lookup,
  resolve,
  resolve4: query('A'),
  ...Object.fromEntries(
    Object.keys(dnsPromises)
      .filter((name) => /^resolve.+/.test(name) && name !== 'resolve4')
      .map((name) => [name, query(name.replace('resolve', '').replace('6', 'AAAA'))]),
  ),
  reverse: (_, address) => Promise.reject(notFound('ENOTFOUND', 'getHostByAddr', address)),
  lookupService: (_, address) => Promise.reject(notFound('ENOTFOUND', 'getnameinfo', address)),
};

const withCallback =
  (name: string, ask: Ask): Simulated =>
  ({ guest, args, real }) => {
    const [host, options] = args as [string, unknown];
    const done = args.at(-1) as Done;
    if (needsNoServer(name, host) || typeof done !== 'function') return real();
    if (name === 'lookup') real([AN_ADDRESS, ...args.slice(1, -1), () => {}]);
    // Outside of the promise, so that an error of the callback is an uncaught exception.
    const answer = (...results: Parameters<Done>): void => queueMicrotask(() => done(...results));
    ask(guest, host, options).then((found) => {
      if (name !== 'lookup' || isAll(options)) answer(null, found);
      else {
        const { address, family } = found as { address: string; family: number };
        answer(null, address, family);
      }
    }, answer);
    return {};
  };

/** These were watched in the first release. The others are watched only if they are simulated. */
const WATCHED = ['lookup', 'resolve', 'resolve4', 'resolve6', 'resolveSrv'];

/** A `Resolver` asks servers of its own. In the simulation, all servers know the same names. */
export const NAMES: readonly Replacement[] = Object.entries(ASKS).flatMap(([name, ask]) => {
  const label = WATCHED.includes(name) ? `dns.${name}` : undefined;
  const callback = withCallback(name, ask);
  const promise: Simulated = ({ guest, args: [host, options], real }) => {
    if (needsNoServer(name, host)) return real();
    if (name === 'lookup') real([AN_ADDRESS, options]);
    return ask(guest, host as string, options);
  };
  return [
    { object: dns, name, label, simulated: callback },
    { object: dnsPromises, name, label, simulated: promise },
    { object: dns.Resolver.prototype, name, simulated: callback },
    { object: dnsPromises.Resolver.prototype, name, simulated: promise },
  ];
});

const NO_MAC = '00:00:00:00:00:00';

export const INTERFACES: Replacement = {
  object: os,
  name: 'networkInterfaces',
  simulated({ guest }) {
    const found: Record<string, object[]> = {};
    for (const { name, address, netmask, family, internal } of guest.env.host.interfaces()) {
      // As in Docker, the MAC address follows from the IP address.
      const bytes = address.split('.').map((byte) => Number(byte).toString(16).padStart(2, '0'));
      const mac = internal ? NO_MAC : `02:42:${bytes.join(':')}`;
      found[name] = [{ address, netmask, family, mac, internal, cidr: `${address}/8` }];
    }
    const netmask = 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff';
    const cidr = '::1/128';
    found.lo?.push({
      address: '::1',
      netmask,
      family: 'IPv6',
      mac: NO_MAC,
      internal: true,
      cidr,
      scopeid: 0,
    });
    return found;
  },
};
