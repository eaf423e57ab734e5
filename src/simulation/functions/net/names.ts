/** DNS of the simulated network. */
import dns from 'node:dns';
import dnsPromises from 'node:dns/promises';
import { isIP } from 'node:net';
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

const lookup: Ask = async ({ env }, name, options) => {
  const addresses = await ask('getaddrinfo', name, env.resolver.lookup(name));
  const found = addresses.map((address) => ({ address, family: isIP(address) }));
  return isAll(options) ? found : found[0];
};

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
  ({ guest, args }) => {
    const [host, options] = args as [string, unknown];
    const done = args.at(-1) as Done;
    ask(guest, host, options).then((found) => {
      if (name !== 'lookup' || isAll(options)) done(null, found);
      else {
        const { address, family } = found as { address: string; family: number };
        done(null, address, family);
      }
    }, done);
  };

/** These were watched in the first release. The others are watched only if they are simulated. */
const WATCHED = ['lookup', 'resolve', 'resolve4', 'resolve6', 'resolveSrv'];

/** A `Resolver` asks servers of its own. In the simulation, all servers know the same names. */
export const NAMES: readonly Replacement[] = Object.entries(ASKS).flatMap(([name, ask]) => {
  const label = WATCHED.includes(name) ? `dns.${name}` : undefined;
  const callback = withCallback(name, ask);
  const promise: Simulated = ({ guest, args: [host, options] }) => ask(guest, host as string, options);
  return [
    { object: dns, name, label, simulated: callback },
    { object: dnsPromises, name, label, simulated: promise },
    { object: dns.Resolver.prototype, name, simulated: callback },
    { object: dnsPromises.Resolver.prototype, name, simulated: promise },
  ];
});
