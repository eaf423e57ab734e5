/** A simulated database that is an arbiter: `memory()` and `ArbiterTable`, behind a network that can fail. */

import { withAbilities } from '../../../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../../src/durable/storage/contract/appending.ts';
import {
  type Arbiter,
  type HostInfo,
  type OwnCookies,
  type Renewal,
  renewalLimitMs,
} from '../../../../src/durable/storage/contract/arbiter.ts';
import { memory, type Storage } from '../../../../src/index.ts';
import { ArbiterTable } from '../../../../src/testing/explore/arbiter-table.ts';
import { storageBehind } from '../../../../src/testing/explore/database.ts';
import type { SimCluster } from '../../../../src/testing/index.ts';

const TIMEOUT_MS = 2_000;

export class ArbiterDatabase {
  readonly table = new ArbiterTable();
  readonly states = memory();
  /** The nodes whose requests are lost, and those whose answers are lost. */
  readonly cut = new Set<string>();
  readonly deaf = new Set<string>();
  /** The nodes that can renew their leases, and do nothing else. */
  readonly unable = new Set<string>();
  isDown = false;
  /** When the server has started. Rows from before have another stamp. */
  startedMs = Number.NEGATIVE_INFINITY;
  /** Of the nodes that start from now on. */
  leaseMs = 2_000;
  /** How much older than they are the rows look. */
  skewMs = 0;
  renewals = 0;
  writes = 0;
  /** For each way of a request. */
  latencyMs = (_node: string, _method: string): number => 2;
  fails = (_method: string): boolean => false;
  cluster!: SimCluster;
  /** What the last renewal of each run has written into its row. */
  readonly #declared = new Map<string, { atMs: number; leaseMs: number; cookies?: readonly string[] }>();

  /** Returns the storage for one start of a node. */
  for(node: string): Storage {
    const states: AppendingStorage = this.states;
    const { table } = this;
    const ask = <T>(method: string, work: () => T | Promise<T>) => this.#ask(node, method, work);
    const { leaseMs } = this;
    const arbiter: Arbiter = (host, own) => ({
      leaseMs,
      renew: (renewal) => ask('renew', () => this.#renew(host, own, { ...renewal, leaseMs })),
      close: (run) => ask('close', () => table.delete(run)).catch(() => {}),
    });
    // Tests replace methods of `states` later, so a copy would not do.
    const counting: AppendingStorage = Object.create(states);
    counting.save = (...args) => {
      if (!args[0].startsWith('beamish.')) this.writes += 1;
      return states.save(...args);
    };
    const storage = storageBehind(ask, counting);
    return withAbilities(storage, { appends: true, arbiter });
  }

  /** What `src/durable/storage/backends/postgres/hosts/host-session.ts` adds to the table. */
  #renew(host: HostInfo, own: OwnCookies | undefined, renewal: Renewal & { leaseMs: number }) {
    const { table, cluster } = this;
    const { run, leaseMs, after, joins } = renewal;
    const rows = () =>
      table.rows.map((row) => {
        const { atMs, leaseMs, cookies } = this.#declared.get(row.run)!;
        const sharesCookie = own && cookies?.some((one) => own.all().includes(one));
        const ports = atMs < this.startedMs && { port: undefined, formerPort: row.port };
        return {
          ...row,
          ...ports,
          leaseMs,
          sharesCookie,
          ageMs: cluster.nowMs - atMs + this.skewMs,
        };
      });
    this.renewals += 1;
    if (after === 0 && !(joins ?? rows().every(({ sharesCookie }) => sharesCookie !== false)))
      return { hosts: rows(), claimed: [], isOutside: true };
    const answer = table.renew(host, renewal);
    if (answer === 'refused') return answer;
    this.#declared.set(run, {
      atMs: cluster.nowMs,
      leaseMs,
      cookies: own?.isConfigured ? own.all() : undefined,
    });
    return { ...answer, hosts: rows(), problem: this.unable.has(host.node) ? 'no login' : undefined };
  }

  /** Returns another database with the hosts and owners of this one, but without its states. */
  copyOfHosts(): ArbiterDatabase {
    const copy = Object.assign(new ArbiterDatabase(), {
      cluster: this.cluster,
      startedMs: this.cluster.nowMs,
    });
    Object.assign(copy.table, structuredClone({ ...this.table }));
    for (const [run, declared] of this.#declared) copy.#declared.set(run, declared);
    return copy;
  }

  /** How many shards each node owns. */
  owners(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const run of this.table.owners.values()) {
      const { node } = this.table.rows.find((row) => row.run === run)!;
      counts[node] = (counts[node] ?? 0) + 1;
    }
    return counts;
  }

  async #ask<T>(node: string, method: string, work: () => T | Promise<T>): Promise<T> {
    const { cluster } = this;
    const wait = (ms: number) => new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, ms));
    await wait(this.latencyMs(node, method));
    const isRefused =
      this.isDown || this.fails(method) || (this.unable.has(node) && !/renew|close/.test(method));
    const arrives = !isRefused && !this.cut.has(node);
    const [result] = await Promise.allSettled([arrives ? (async () => work())() : undefined]);
    const returns = arrives && !this.deaf.has(node);
    const limitMs = method === 'renew' ? renewalLimitMs(this.leaseMs) : TIMEOUT_MS;
    await wait(returns || isRefused ? this.latencyMs(node, method) : limitMs);
    while (cluster.isPaused(node)) await wait(10);
    if (!returns) throw new Error('the database does not answer');
    if (result.status === 'rejected') throw result.reason;
    return result.value as T;
  }
}
