/** A simulated database that is an arbiter: `memory()` and `ArbiterTable`, behind a network that can fail. */
import { type AppendingStorage, appending } from '../../src/entity/storage/appended.ts';
import { ARBITER, type Arbiter } from '../../src/entity/storage/arbiter.ts';
import { memory, type Storage } from '../../src/index.ts';
import type { SimCluster } from '../../src/testing/index.ts';
import { ArbiterTable } from './arbiter-table.ts';

const TIMEOUT_MS = 2_000;

export class ArbiterDatabase {
  readonly table = new ArbiterTable();
  readonly states = memory();
  /** The nodes whose requests are lost, and those whose answers are lost. */
  readonly cut = new Set<string>();
  readonly deaf = new Set<string>();
  isDown = false;
  renewals = 0;
  writes = 0;
  /** For each way of a request. */
  latencyMs = (_node: string, _method: string): number => 2;
  fails = (_method: string): boolean => false;
  cluster!: SimCluster;

  /** Returns the storage for one start of a node. */
  for(node: string): Storage {
    const states: AppendingStorage = this.states;
    const { table } = this;
    const ask = <T>(method: string, work: () => T | Promise<T>) => this.#ask(node, method, work);
    const arbiter: Arbiter = (host) => ({
      renew: (renewal) =>
        ask('renew', () => {
          this.renewals += 1;
          return table.renew(host, renewal);
        }),
      close: (run) => ask('close', () => table.delete(run)).catch(() => {}),
    });
    const storage: AppendingStorage = {
      open: async (...args) => {
        const { findReceipt, ...opened } = await ask('open', () => states.open(...args));
        return { ...opened, findReceipt: findReceipt && ((id) => ask('receipt', () => findReceipt(id))) };
      },
      save: (...args) =>
        ask('save', () => {
          if (!args[0].startsWith('beamish.')) this.writes += 1;
          return states.save(...args);
        }),
      remove: (...args) => ask('remove', () => states.remove(...args)),
      due: (...args) => ask('due', () => states.due(...args)),
      dueShards: (until) => ask('dueShards', () => states.dueShards!(until)),
      keys: (name) => ask('keys', () => states.keys(name)),
    };
    return Object.assign(appending(storage), { [ARBITER]: arbiter });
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
    const isRefused = this.isDown || this.fails(method);
    const arrives = !isRefused && !this.cut.has(node);
    const [result] = await Promise.allSettled([arrives ? (async () => work())() : undefined]);
    const returns = arrives && !this.deaf.has(node);
    await wait(returns || isRefused ? this.latencyMs(node, method) : TIMEOUT_MS);
    while (cluster.isPaused(node)) await wait(10);
    if (!returns) throw new Error('the database does not answer');
    if (result.status === 'rejected') throw result.reason;
    return result.value as T;
  }
}
