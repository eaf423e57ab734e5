/** Says why a host with an arbiter runs no keys, for logs, readiness and errors. It changes no machine. */
import type { Clock } from '../../../../core/platform/clock.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { ABSENT_MS, type Renewed } from '../../../storage/contract/arbiter.ts';
import type { Arbitration } from '../../placement/arbitration.ts';
import { BEAT_MS, LOST_MS } from '../../placement/failure-detector.ts';
import { expiryOf } from '../../placement/other-hosts.ts';

/** If a step comes so much later than its timer was due, the OS process has not run. */
const BLOCKED_MS = 500;

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

const twinsText = (name: string): string =>
  `two running nodes in the database are called ${name}, so they cannot connect, and calls to some keys fail. Give each node its own name`;

const LAPSE_CODES = {
  blocked: 'LEASE_EVENT_LOOP_BLOCKED',
  failed: 'LEASE_RENEWAL_FAILED',
  slow: 'LEASE_RENEWAL_SLOW',
} as const;

interface Lapse {
  readonly kind: 'blocked' | 'failed' | 'slow' | 'refused';
  readonly why: string;
}

interface Lease {
  readonly machine: Arbitration;
  readonly hasLease: boolean;
}

export class LeaseStatus {
  readonly #system: ProcessSystem;
  readonly #clock: Clock;
  readonly #lease: Lease;
  /** Why the lease was not renewed in time. Undefined once it is. */
  #lapse: Lapse | undefined;
  /** Whether the log has said that keys pause. */
  #isPaused = false;
  #storageProblem: string | undefined;
  #twins: readonly string[] = [];
  /** When the machine's timer is due. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(system: ProcessSystem, clock: Clock, lease: Lease) {
    this.#system = system;
    this.#clock = clock;
    this.#lease = lease;
  }

  /** Why this host gets no keys now. Any text makes the node unready. Without a lease, there must be one. */
  get problem(): string | undefined {
    const { machine, hasLease } = this.#lease;
    const { foreignHost, seen } = machine.admission;
    if (seen !== undefined)
      return `${foreignHost} uses this database and schema with another cookie, so it belongs to another cluster. Correct the URL, the option schema or the cookie. This node waits until no such host has run for ${ABSENT_MS / 1_000} s`;
    if (foreignHost !== undefined)
      return `the database lists ${foreignHost}, which has another cookie. This node waits to see whether it still runs`;
    const why = this.#blocked ?? this.#lapse?.why ?? this.#storageProblem ?? 'no answer so far';
    if (!hasLease) return `it has no lease from the database: ${why}`;
    if (this.#storageProblem !== undefined) return `it cannot load or save: ${this.#storageProblem}`;
    if (!machine.isOutnumbered) return undefined;
    const rivals = machine.others.all().filter(({ isRival }) => isRival);
    const former = rivals.find(
      ({ row, renewedMs }) => row.formerPort !== undefined && renewedMs === undefined,
    );
    return former === undefined
      ? 'it reaches too few of the nodes that keep these entities in its database. Check the network, the cookie and the option discovery, and whether nodes are overloaded'
      : `the database lists ${former.row.node} from before it was restored, copied or restarted. This node waits for that lease to end, which needs no action`;
  }

  /** Why the database may not give this host a shard that the coordinator has proposed. */
  get whyUnclaimed(): string {
    if (this.#twins.length > 0) return twinsText(this.#twins[0]!);
    const nowMs = this.#clock.nowMs();
    const silent = this.#lease.machine.others
      .all()
      .find(({ isRival, sinceMs }) => isRival && nowMs - sinceMs > 1.5 * BEAT_MS);
    if (silent === undefined) return 'the database has not given its shard to this node yet';
    const leftMs = Math.max(0, expiryOf(silent) - nowMs);
    return `its shard in the database may still belong to ${silent.row.node}, which has stopped renewing its lease. The failover takes another ${seconds(leftMs)}`;
  }

  // ---- The event loop ----

  /** Called whenever the machine sets its timer anew. */
  expectsStep(atMs: number): void {
    const blocked = this.#blocked;
    if (blocked !== undefined && !this.#lease.hasLease) this.#lapsed('blocked', blocked);
    this.#dueMs = Math.max(atMs, this.#clock.nowMs());
  }

  get #blocked(): string | undefined {
    const lateMs = this.#clock.nowMs() - this.#dueMs;
    return lateMs > BLOCKED_MS
      ? `its event loop was blocked, or its OS process paused, for at least ${seconds(lateMs)}. Look for synchronous work, long garbage collections and a lack of CPU`
      : undefined;
  }

  // ---- Renewals. The machine has had the answer already ----

  failed(why: string): void {
    this.#lapsed('failed', why);
  }

  refused(): void {
    const lapse = this.#lapse;
    const why =
      lapse?.kind === 'blocked'
        ? `other nodes have taken over its keys, because ${lapse.why}`
        : lapse?.kind === 'failed'
          ? `other nodes have taken over its keys, or the database has lost writes, after this failure: ${lapse.why}`
          : 'its row was deleted, or the database has lost writes';
    this.#lapse = { kind: 'refused', why };
    this.#isPaused = true;
    const line = `the lease was refused, so the processes of keys end unsaved: ${why}`;
    this.#system.logger.report('LEASE_LOST', line);
  }

  /** @param lateMs - how long the answer took, if the previous lease was over by then */
  answered({ hosts, problem }: Renewed, lateMs: number): void {
    const { logger } = this.#system;
    const { machine, hasLease } = this.#lease;
    if ((this.#lapse?.kind ?? 'slow') === 'slow' && lateMs >= machine.grantMs / 2) {
      const why = `the database took ${seconds(lateMs)} to renew it, and it lasts ${seconds(machine.grantMs)}. Check the load of the database, or raise its option lease`;
      this.#lapsed('slow', why);
    } else if (hasLease) {
      if (this.#isPaused) logger.info('process', 'the lease is renewed, so keys resume');
      this.#isPaused = false;
      this.#lapse = undefined;
    }
    if (problem === undefined && this.#storageProblem !== undefined)
      logger.info('process', 'this node can load and save again');
    this.#storageProblem = problem;
    if (problem !== undefined) {
      const line = `this node is not ready, and gives its keys to others if they can run them: ${problem}`;
      logger.report('STORAGE_UNUSABLE', line, { per: 'database' });
    }
    const own = hosts.find(({ run }) => run === machine.run);
    this.#twins = machine.others.twins(own, this.#clock.nowMs());
    for (const name of this.#twins)
      logger.report('DATABASE_DUPLICATE_NODE_NAME', twinsText(name), { per: name });
    // A node that has just started is alone for a moment.
    const isAlone = hasLease && this.#clock.nowMs() - machine.outnumberedMs >= LOST_MS;
    const isForeign = machine.admission.seen !== undefined;
    if (isAlone || isForeign) {
      const line = `this node gets no keys, because ${this.problem}`;
      logger.report(isForeign ? 'DATABASE_OF_OTHER_CLUSTER' : 'HOST_ISOLATED', line);
    }
  }

  #lapsed(kind: keyof typeof LAPSE_CODES, why: string): void {
    this.#lapse = { kind, why };
    const when = this.#lease.hasLease && kind === 'failed' ? ' when it ends' : '';
    const line = `cannot renew the lease${kind === 'failed' ? '' : ' in time'}, so keys pause${when}: ${why}`;
    if (this.#system.logger.report(LAPSE_CODES[kind], line)) this.#isPaused = true;
  }
}
