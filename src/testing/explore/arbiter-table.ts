/**
 * What the function `renew` of `postgres()` does, in memory.
 * `spec/durable/storage/backends/postgres/hosts.system.spec.ts` compares the two.
 */
import type { HostInfo, HostRow, Renewal, Renewed } from '../../durable/storage/contract/arbiter.ts';

export class ArbiterTable {
  rows: HostRow[] = [];
  /** The run that owns each `entity shard`. */
  owners = new Map<string, string>();

  renew(host: HostInfo, { run, number, after, replaces, change }: Renewal): Renewed | 'refused' {
    if (after === 0 && !this.rows.some((row) => row.run === run)) this.rows.push({ ...host, run, number: 0 });
    if (after === 0 && replaces !== undefined) this.delete(replaces);
    const own = this.rows.find((row) => row.run === run);
    if (own === undefined || own.number < after || own.number >= number) return 'refused';
    this.rows = this.rows.map((row) => (row === own ? { ...row, number } : row));
    const claimed: [string, number[]][] = [];
    if (change?.type === 'evict') {
      for (const one of change.rows)
        if (this.rows.some((row) => row.run === one.run && row.number === one.number)) this.delete(one.run);
    } else
      for (const [entity, shards] of change?.shards ?? []) {
        const ours: number[] = [];
        for (const shard of shards) {
          const name = `${entity} ${shard}`;
          if ((this.owners.get(name) ?? run) !== run) continue;
          ours.push(shard);
          if (change!.type === 'claim') this.owners.set(name, run);
          else this.owners.delete(name);
        }
        if (change!.type === 'claim' && ours.length > 0) claimed.push([entity, ours]);
      }
    return { hosts: [...this.rows], claimed };
  }

  delete(run: string): void {
    this.rows = this.rows.filter((row) => row.run !== run);
    for (const [shard, owner] of this.owners) if (owner === run) this.owners.delete(shard);
  }
}
