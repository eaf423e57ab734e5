import { promises as dns, lookup } from 'node:dns';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import type { Resolver } from '../index.ts';
import { waitFor } from '../wait.ts';
import { addressesFor, servicesFor } from './records.ts';

/** If the system has no answer after this time, the hosts file and DNS are also asked directly. */
const DIRECT_AFTER_MS = 250;
const MAX_REMEMBERED = 1_000;
const HOSTS_FILE =
  process.platform === 'win32' ? `${process.env.SystemRoot}\\System32\\drivers\\etc\\hosts` : '/etc/hosts';

/** Tests replace these functions. */
export interface LookupWays {
  /**
   * Asks the system (`getaddrinfo`). It uses a thread of Node.js's pool until it ends, and cannot be
   * cancelled.
   */
  system(host: string): Promise<readonly string[]>;
  /** Reads the hosts file and asks DNS, without a thread. It uses no other sources, such as mDNS. */
  direct(host: string): Promise<readonly string[]>;
}

interface Waiter {
  readonly host: string;
  resolve(addresses: readonly string[]): void;
  reject(error: unknown): void;
}

/**
 * Looks up hosts without blocking the program's own look-ups. Node.js runs only two system look-ups at a
 * time, and each takes ten seconds or more if the name server does not answer. So this class runs one system
 * look-up at a time, and starts with names that had an answer before. For a name that waits too long, the
 * hosts file and DNS are also asked directly.
 */
export class Lookups {
  readonly #ways: LookupWays;
  readonly #waiters = new Set<Waiter>();
  readonly #answered = new Set<string>();
  readonly #failed = new Set<string>();
  #runningSinceMs: number | undefined;

  constructor(ways: LookupWays = { system, direct }) {
    this.#ways = ways;
  }

  /** @throws the platform's error (`ENOTFOUND`, ...), or the signal's reason */
  addressesOf(host: string, signal?: AbortSignal): Promise<readonly string[]> {
    if (isIP(host) !== 0) return Promise.resolve([host]);
    return waitFor([signal], (resolve, reject) => {
      const waiter: Waiter = { host, resolve, reject };
      // If another look-up already takes long, ask directly at once.
      const waitedMs = performance.now() - (this.#runningSinceMs ?? performance.now());
      const timer = setTimeout(() => void this.#askDirectly(waiter), Math.max(0, DIRECT_AFTER_MS - waitedMs));
      this.#waiters.add(waiter);
      void this.#askSystem();
      return () => {
        this.#waiters.delete(waiter);
        clearTimeout(timer);
      };
    });
  }

  /** A look-up continues even if its callers have given up. */
  async #askSystem(): Promise<void> {
    const host = this.#next();
    if (host === undefined || this.#runningSinceMs !== undefined) return;
    this.#runningSinceMs = performance.now();
    let settle: (waiter: Waiter) => void;
    try {
      const addresses = await this.#ways.system(host);
      this.#remember(host, this.#answered, this.#failed);
      settle = (waiter) => waiter.resolve(addresses);
    } catch (error) {
      this.#remember(host, this.#failed, this.#answered);
      settle = (waiter) => waiter.reject(error);
    }
    this.#runningSinceMs = undefined;
    for (const waiter of [...this.#waiters]) if (waiter.host === host) settle(waiter);
    void this.#askSystem();
  }

  #next(): string | undefined {
    const hosts = [...this.#waiters].map(({ host }) => host);
    return (
      hosts.find((host) => this.#answered.has(host)) ??
      hosts.find((host) => !this.#failed.has(host)) ??
      hosts[0]
    );
  }

  /** Without a direct answer, the caller continues to wait for the system. */
  async #askDirectly(waiter: Waiter): Promise<void> {
    const addresses = await this.#ways.direct(waiter.host).catch(() => []);
    if (addresses.length === 0) return;
    this.#remember(waiter.host, this.#answered, this.#failed);
    waiter.resolve(addresses);
  }

  #remember(host: string, now: Set<string>, before: Set<string>): void {
    before.delete(host);
    now.delete(host);
    now.add(host);
    if (now.size > MAX_REMEMBERED) now.delete(now.keys().next().value!);
  }
}

/** Shared by all nodes of the program, because they share its threads. */
export const lookups = new Lookups();

/** `lookup` uses all sources of the system, such as the hosts file. The other methods ask only DNS. */
export const resolver: Resolver = {
  lookup: (host) => lookups.addressesOf(host),
  addresses: addressesFor,
  async services(name) {
    const records = await servicesFor(name);
    return records.map(({ name: host, port, priority, weight }) => ({ host, port, priority, weight }));
  },
};

function system(host: string): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    lookup(host, { all: true }, (error, found) => {
      if (error) reject(error);
      else resolve(found.map(({ address }) => address));
    });
  });
}

async function direct(host: string): Promise<readonly string[]> {
  const listed = addressesIn(await readFile(HOSTS_FILE, 'utf8').catch(() => ''), host);
  return listed.length > 0
    ? listed
    : await addressesFor(host, '', new dns.Resolver({ timeout: 1_000, tries: 2 }));
}

export function addressesIn(hostsFile: string, host: string): readonly string[] {
  const wanted = host.toLowerCase();
  return hostsFile
    .toLowerCase()
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim().split(/\s+/))
    .filter(([address = '', ...names]) => isIP(address) !== 0 && names.includes(wanted))
    .map(([address]) => address!);
}
