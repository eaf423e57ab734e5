/**
 * Asks DNS for records, also in the system's search domains: Kubernetes lists them in `/etc/resolv.conf`, so
 * that a pod finds the service `shop`. Node.js itself looks there only in system look-ups.
 */
import { promises as dns } from 'node:dns';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';

type AddressQuestions = Pick<typeof dns, 'resolve4' | 'resolve6'>;

/**
 * Returns the addresses in A and AAAA records.
 * @param like - if this is an address, the result has addresses of the same kind, and others only if there
 *   are none
 * @throws an error if there are no addresses, and also if a question has no answer
 */
export function addressesFor(
  name: string,
  like = '',
  from: AddressQuestions = dns,
): Promise<readonly string[]> {
  return search(name, async (one) => {
    const v4 = () => orNone(from.resolve4(one));
    const v6 = () => orNone(from.resolve6(one));
    const kind = isIP(like);
    if (kind === 0) return (await Promise.all([v4(), v6()])).flat();
    const [own, other] = kind === 4 ? [v4, v6] : [v6, v4];
    const addresses = await own();
    return addresses.length > 0 ? addresses : await other();
  });
}

/** @throws as `addressesFor` does */
export const servicesFor = (name: string) => search(name, (one) => orNone(dns.resolveSrv(one)));

/** DNS has answered that there are no such records. After any other error, there may be some. */
async function orNone<T>(question: Promise<readonly T[]>): Promise<readonly T[]> {
  try {
    return await question;
  } catch (error) {
    if (['ENOTFOUND', 'ENODATA'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

async function search<T>(name: string, ask: (name: string) => Promise<readonly T[]>): Promise<readonly T[]> {
  const resolvConf = await readFile('/etc/resolv.conf', 'utf8').catch(() => '');
  return await firstFound(name, candidatesOf(name, resolvConf), ask);
}

export async function firstFound<T>(
  name: string,
  candidates: readonly string[],
  ask: (name: string) => Promise<readonly T[]>,
): Promise<readonly T[]> {
  let failure: unknown;
  for (const candidate of candidates) {
    // The candidate without an answer may be the right one, and another domain could lead to other machines.
    if (failure !== undefined && candidate !== name) continue;
    try {
      const records = await ask(candidate);
      if (records.length > 0) return records;
    } catch (error) {
      failure ??= error;
    }
  }
  throw failure ?? Object.assign(new Error(`DNS has no records for ${name}`), { code: 'ENOTFOUND' });
}

/** Returns the names for which to ask, in the order of glibc (`man resolv.conf`). */
export function candidatesOf(name: string, resolvConf: string): readonly string[] {
  if (name.endsWith('.')) return [name];
  const last = (line: RegExp): string | undefined => [...resolvConf.matchAll(line)].at(-1)?.[1];
  const domains =
    last(/^\s*(?:search|domain)\s+(.+)$/gm)
      ?.trim()
      .split(/\s+/) ?? [];
  const minDots = Number(last(/^\s*options\s.*\bndots:(\d+)/gm) ?? 1);
  // systemd writes `search .` if there are no domains.
  const found = domains.map((domain) => `${name}.${domain}`.replace(/\.+$/, ''));
  const hasEnoughDots = name.split('.').length > minDots;
  return [...new Set(hasEnoughDots ? [name, ...found] : [...found, name])];
}
