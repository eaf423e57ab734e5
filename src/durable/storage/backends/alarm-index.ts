/** The next alarms of keys by shard, so that `due` of `memory()` and `copies()` need not scan all keys. */
import type { SaveDetails } from '../index.ts';

export class AlarmIndex {
  readonly #shards = new Map<number, Map<string, number>>();

  /** Replaces the alarm of a key. @param before - must still have the values of this key's last `after` */
  replace(key: string, before: SaveDetails | undefined, after: SaveDetails | undefined): void {
    if (before?.alarm !== undefined) {
      const keys = this.#shards.get(before.shard);
      keys?.delete(key);
      if (keys?.size === 0) this.#shards.delete(before.shard);
    }
    if (after?.alarm === undefined) return;
    const keys = this.#shards.get(after.shard);
    if (keys === undefined) this.#shards.set(after.shard, new Map([[key, after.alarm]]));
    else keys.set(key, after.alarm);
  }

  dueShards(until: number): number[] {
    return [...this.#shards].flatMap(([shard, keys]) => {
      for (const alarm of keys.values()) if (alarm < until) return [shard];
      return [];
    });
  }

  due(shard: number, until: number): string[] {
    return [...(this.#shards.get(shard) ?? [])].flatMap(([key, alarm]) => (alarm < until ? [key] : []));
  }
}
