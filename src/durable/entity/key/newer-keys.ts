/** The keys of one entity that this host has refused, because newer code has stored them. */
import { inspectionOf } from '../../storage/contract/abilities.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { open } from '../../storage/formats/envelope.ts';
import type { Definition } from './definition.ts';
import { whyTooNew } from './upgrade.ts';

/** After a rollback, every key may be too new. The latest ones are enough to say so. */
const KEPT_KEYS = 10;
/** A tool can repair a state in the storage, and tells no host. */
const CHECK_MS = 10_000;

interface Owner {
  readonly definition: Definition;
  readonly holdings: { readonly unreadable: Set<number>; has(shard: number): boolean };
  shardOf(key: string): number;
  owns(key: string): boolean;
}

export class NewerKeys {
  readonly #owner: Owner;
  readonly #errors = new Map<string, string>();
  /** Infinite while a check runs. */
  #checkMs = 0;

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  /** The host reports `unreadable` to the coordinator, which moves such a shard to newer code. */
  add(key: string, error: string): void {
    this.#owner.holdings.unreadable.add(this.#owner.shardOf(key));
    this.#errors.set(key, error);
    if (this.#errors.size > KEPT_KEYS) this.#errors.delete(this.#errors.keys().next().value!);
  }

  /** The shard stays `unreadable`, because it may have more such keys than are kept here. */
  forget(key: string): void {
    this.#errors.delete(key);
  }

  clear(): void {
    this.#owner.holdings.unreadable.clear();
    this.#errors.clear();
  }

  /** The strings are well-formed, so that other nodes can get them. */
  list(): { readonly key: string; readonly error: string }[] {
    return [...this.#errors]
      .filter(([key]) => this.#owner.owns(key))
      .map(([key, error]) => ({ key: key.toWellFormed(), error: error.toWellFormed() }));
  }

  tick(nowMs: number): void {
    const { holdings } = this.#owner;
    for (const shard of holdings.unreadable) if (!holdings.has(shard)) holdings.unreadable.delete(shard);
    for (const key of this.#errors.keys()) if (!this.#owner.owns(key)) this.forget(key);
    if (this.#errors.size === 0 || nowMs < this.#checkMs) return;
    this.#checkMs = Number.POSITIVE_INFINITY;
    const end = (): void => {
      this.#checkMs = nowMs + CHECK_MS;
    };
    // If the storage fails, the keys stay in the list, and their calls report the failure.
    this.#check().then(end, end);
  }

  async #check(): Promise<void> {
    const { name, options } = this.#owner.definition;
    const reader = options.storage && inspectionOf(options.storage)?.reader();
    if (reader === undefined) return;
    try {
      for (const key of [...this.#errors.keys()]) {
        const saved = open((await reader.head(fullKey(name, key))).value);
        if (saved === undefined || whyTooNew(saved, options, key) === undefined) this.forget(key);
      }
    } finally {
      await reader.close?.();
    }
  }
}
