/**
 * Notices the hosts whose heartbeats are late only because they wait behind other bytes, as during an import
 * on a slow link. Such a host is *backlogged*, in whichever direction the bytes wait.
 *
 * Its reports are late too, so each side may get its own coordinator. But neither side takes the shards of
 * the other, and neither is outnumbered. A backlog extends no lease and gives no vote.
 */
import { BEAT_MS, type Beat, HEARD_MS, LOST_MS, SILENT_MS } from './failure-detector.ts';

/** What `cluster/watch.ts` knows of a connection. */
export interface Traffic {
  /** Whether bytes pass in both directions. */
  readonly isMutual: boolean;
  /** The time in which the other node has sent those of its own heartbeats that have arrived. */
  readonly beatsMs: number;
}

/** The next tick notices a backlog before the host counts as lost. */
const OVERDUE_MS = HEARD_MS - BEAT_MS;

interface Host {
  readonly creation: number;
  /** When this node sent the heartbeat that the host's last one has answered. */
  readonly answeredMs: number;
  /** `Traffic.beatsMs` at the host's last heartbeat. */
  beatsMs: number;
  /** When bytes have last stood in for its heartbeats. */
  signMs: number;
}

const NEVER = Number.NEGATIVE_INFINITY;

export class Backlogs {
  private readonly self: string;
  private readonly hosts = new Map<string, Host>();

  constructor(self: string) {
    this.self = self;
  }

  heard({ from, creation, hears }: Beat, traffic: Traffic | undefined, nowMs: number): void {
    if (traffic === undefined) return;
    const known = this.hosts.get(from);
    const answeredMs = hears.find(([name]) => name === this.self)?.[1] ?? NEVER;
    const goesOn = known?.creation === creation && nowMs - answeredMs > OVERDUE_MS;
    const signMs = goesOn ? known.signMs : NEVER;
    this.hosts.set(from, { creation, answeredMs, beatsMs: traffic.beatsMs, signMs });
  }

  tick(trafficOf: (node: string) => Traffic | undefined, nowMs: number): void {
    for (const [name, host] of this.hosts) {
      const traffic = trafficOf(name);
      if (traffic === undefined && nowMs - host.signMs > LOST_MS) this.hosts.delete(name);
      // Both kinds of heartbeats wait in one queue. If only those of the node arrive, its host has stopped.
      const isRunning = traffic?.isMutual === true && traffic.beatsMs - host.beatsMs <= 2 * BEAT_MS;
      if (isRunning && nowMs - host.answeredMs > OVERDUE_MS) host.signMs = nowMs;
    }
  }

  /** The bytes of the next connection count only after a heartbeat, because the node may have restarted. */
  disconnected(name: string): void {
    const host = this.hosts.get(name);
    if (host !== undefined) host.beatsMs = NEVER;
  }

  /** The host has left, or its program has ended. */
  forget(name: string): void {
    this.hosts.delete(name);
  }

  has(name: string, creation: number, nowMs: number): boolean {
    const host = this.hosts.get(name);
    return host?.creation === creation && nowMs - host.signMs <= SILENT_MS;
  }

  /** The hosts that are backlogged, or were so lately that they may still have a lease. */
  recent(nowMs: number): string[] {
    return [...this.hosts].flatMap(([name, { signMs }]) => (nowMs - signMs <= LOST_MS ? [name] : []));
  }
}
