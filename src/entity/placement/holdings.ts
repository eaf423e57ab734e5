import type { EntityReport, Move } from './coordinator.ts';

/** What one host has of one entity: its shards, and the right to run their processes. */
export class Holdings {
  readonly shards: number;
  readonly owned = new Set<number>();
  /**
   * Shards on their way to another host. Calls to their keys wait, except to keys whose process still runs
   * here.
   */
  readonly giving = new Map<number, string>();
  /** Moves that have ended, and that the coordinator does not know yet. */
  given: Move[] = [];
  /** When the lease ends, on the clock of this node. */
  leaseMs = Number.NEGATIVE_INFINITY;
  private readonly version: number;
  private readonly members: number | undefined;

  constructor({ shards, version, members }: Pick<EntityReport, 'shards' | 'version' | 'members'>) {
    this.shards = shards;
    this.version = version;
    this.members = members;
  }

  report(): EntityReport {
    return {
      shards: this.shards,
      version: this.version,
      members: this.members,
      owned: [...this.owned],
      giving: [...this.giving],
      // A copy, because moves that end while the report is sent belong to the next report.
      given: [...this.given],
    };
  }
}
