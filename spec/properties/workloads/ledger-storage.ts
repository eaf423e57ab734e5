import { hash } from 'node:crypto';
import { withAbilities } from '../../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import { open } from '../../../src/durable/storage/formats/envelope.ts';
import { memory, type Storage } from '../../../src/index.ts';
import type { SimCluster } from '../../../src/testing/index.ts';

/** Names one state of one key: `a:3:Qm9v…`. */
export const viewOf = (key: string, entries: readonly string[]): string =>
  `${key}:${entries.length}:${hash('sha1', entries.join(), 'hex').slice(0, 8)}`;

/** The entry that a handler adds before it throws. */
export const UNDONE = 'undone';

/**
 * - `direct`: `memory()` itself, which appends and takes no time
 * - `whole`: a slow wrapper, as a user would write it. It gets whole values
 * - `appending`: a slow wrapper that appends, as the built-in storages on disks do
 */
export const STORAGE_KINDS = ['direct', 'whole', 'appending'] as const;
export type StorageKind = (typeof STORAGE_KINDS)[number];

/** Called before and after a write lands. If it throws, the write is rejected. */
export type WriteHook = (when: 'before' | 'after', writer: string, key: string) => void;

/** A storage that knows which states are durable, and checks that each write only adds new entries. */
export class LedgerStorage {
  readonly storage: Storage;
  /** The first broken rule. */
  problem: string | undefined;
  cluster: SimCluster | undefined;
  hook: WriteHook = () => {};
  /** Called before a slow read of rows. If it throws, the read is rejected. */
  readHook = (): void => {};
  readonly #latencyMs: () => number;
  readonly #entries = new Map<string, readonly string[]>();
  readonly #durable = new Set<string>();

  constructor(kind: StorageKind, latencyMs: () => number) {
    this.#latencyMs = latencyMs;
    const inner = memory() as AppendingStorage;
    const real = { ...inner };
    const write = async (writer: string, ...args: Parameters<AppendingStorage['save']>): Promise<void> => {
      this.hook('before', writer, args[0]);
      await real.save(...args);
      this.#landed(args[0].split('/')[1]!, args[1]);
      this.hook('after', writer, args[0]);
    };
    const slow: AppendingStorage = {
      ...real,
      open: (...args) => this.#slowly(() => real.open(...args)),
      readRows: (...args) =>
        this.#slowly(() => {
          this.readHook();
          return real.readRows!(...args);
        }),
      save: (...args) => {
        const writer = this.#running;
        return this.#slowly(() => write(writer, ...args));
      },
    };
    inner.save = (...args) => write(this.#running, ...args);
    this.storage =
      kind === 'direct' ? inner : kind === 'whole' ? slow : withAbilities(slow, { appends: true });
  }

  entriesOf(key: string): readonly string[] {
    return this.#entries.get(key) ?? [];
  }

  isDurable(view: string): boolean {
    return this.#durable.has(view) || view === viewOf(view.split(':')[0]!, []);
  }

  get #running(): string {
    return this.cluster?.network.running ?? '';
  }

  #landed(key: string, stored: unknown): void {
    const { entries = [] } = (open(stored)?.state ?? {}) as { entries?: string[] };
    const before = this.entriesOf(key);
    const lost = before.find((entry, at) => entries[at] !== entry);
    if (lost !== undefined) this.problem ??= `a write of ${key} has lost the entry ${lost}`;
    for (let at = before.length; at < entries.length; at += 1) {
      const entry = entries[at]!;
      if (entry === UNDONE) this.problem ??= `${key} has stored the change of a handler that threw`;
      if (entries.indexOf(entry) < at) this.problem ??= `${key} has committed ${entry} twice`;
      this.#durable.add(viewOf(key, entries.slice(0, at + 1)));
    }
    this.#entries.set(key, [...entries]);
  }

  /** Acts after half of the time, also if the caller has crashed. The answer needs a timer of the caller. */
  async #slowly<T>(act: () => Promise<T>): Promise<T> {
    const { cluster } = this;
    if (cluster === undefined || !cluster.clock.isCalling) return await act();
    const ms = this.#latencyMs();
    const result = new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, ms / 2)).then(act);
    result.catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, ms));
    return await result;
  }
}
