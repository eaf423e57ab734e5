/**
 * Notices the hosts whose heartbeats are late only because they wait behind other bytes, as during an import
 * on a slow link. Such a host is *backlogged*, in whichever direction the bytes wait, as long as each of the
 * two hosts gets bytes of the other within `HEARD_MS`. Its heartbeats tell whether it gets ours.
 *
 * Its reports are late too, so each side may get its own coordinator. But neither side takes the shards of
 * the other, and neither is outnumbered. A backlog extends no lease and gives no vote.
 *
 * The shards of a host that is lost meanwhile, its *orphans*, go to one side: of those that had no backlog
 * with that host, to the side with the smallest name.
 *
 * `contacts.ts` feeds it. `heard` and `tick` notice a backlog, and note its time in `signMs`.
 */
import { BEAT_MS, type Beat, HEARD_MS, LOST_MS } from './failure-detector.ts';
import type { TableData } from './reports.ts';

/** What has arrived through a connection. */
export interface Traffic {
  /** A number that grows with any bytes. */
  readonly reads: number;
  /**
   * The time in which the node has sent those of its own heartbeats that have overtaken no message
   * (`cluster/watch.ts`). 0 if it sends none.
   */
  readonly beatsMs: number;
}

/** The next tick notices a backlog before the host counts as lost. */
const OVERDUE_MS = HEARD_MS - BEAT_MS;
const NEVER = Number.NEGATIVE_INFINITY;

/** One start of another host. Points in time are on the clock of this node. */
interface Host {
  beat: Beat;
  /** When this node sent the last heartbeat that the host has answered. */
  answeredMs: number;
  /** For how long the host had got no bytes of this node, at its last heartbeat. */
  unreadMs: number;
  /** `Traffic.reads`, and when it has last changed. */
  reads: number;
  readMs: number;
  /** `Traffic.beatsMs` at the host's last heartbeat. */
  beatsMs: number;
  /** When it was last backlogged, so that bytes stood in for its heartbeats. */
  signMs: number;
  /** Whether it has given its shards away, perhaps to another side. */
  hasLeft?: boolean;
}

/** Whether the host was backlogged when its last bytes came, or shortly before. */
const wasBacklogged = ({ readMs, signMs }: Host): boolean => readMs - signMs <= LOST_MS;

export class Backlogs {
  private readonly self: string;
  private readonly hosts = new Map<string, Host>();
  /** For each entity: the last owner of each shard that a table has named, if that is another host. */
  private readonly owners = new Map<string, readonly (Host | undefined)[]>();

  constructor(self: string) {
    this.self = self;
  }

  // ---- What happens ----

  heard(beat: Beat, traffic: Traffic | undefined, nowMs: number): void {
    if (traffic === undefined || beat.unread === undefined) return;
    const ours = (list: Beat['hears']): number | undefined => list.find(([name]) => name === this.self)?.[1];
    const known = this.hosts.get(beat.from);
    const host = known?.beat.creation === beat.creation ? known : { answeredMs: NEVER, signMs: NEVER };
    const echoMs = ours(beat.hears);
    const endsBacklog = host.signMs - host.answeredMs > OVERDUE_MS && nowMs - (echoMs ?? NEVER) <= OVERDUE_MS;
    // The next backlog may begin before the host has reported again.
    if (endsBacklog) host.signMs = nowMs;
    host.answeredMs = echoMs ?? host.answeredMs;
    const unreadMs = ours(beat.unread) ?? (echoMs === undefined ? Number.POSITIVE_INFINITY : 0);
    this.hosts.set(beat.from, Object.assign(host, traffic, { beat, unreadMs, readMs: nowMs }));
  }

  tick(trafficOf: (node: string) => Traffic | undefined, nowMs: number): void {
    for (const [name, host] of this.hosts) {
      const traffic = trafficOf(name);
      if (traffic === undefined && nowMs - host.readMs > LOST_MS) this.hosts.delete(name);
      // Heartbeats of the node with none of its host before them show that the host has stopped.
      if (traffic === undefined || traffic.beatsMs - host.beatsMs > 2 * BEAT_MS) continue;
      if (traffic.reads !== host.reads) host.readMs = nowMs;
      host.reads = traffic.reads;
      // Bytes have passed in both directions until this time. If heartbeats have not, they wait behind those.
      const passedMs = host.readMs - host.unreadMs;
      if (host.unreadMs <= HEARD_MS && passedMs - host.answeredMs > OVERDUE_MS) host.signMs = host.readMs;
    }
  }

  table({ entities }: TableData): void {
    if (this.hosts.size === 0) return;
    for (const [entity, { hosts, owners }] of Object.entries(entities)) {
      const before = this.owners.get(entity);
      const known = owners.map((at, shard) => (at < 0 ? before?.[shard] : this.hosts.get(hosts[at]!)));
      this.owners.set(entity, known);
    }
  }

  /** The bytes of the next connection count only after a heartbeat, because the node may have restarted. */
  disconnected(name: string): void {
    const host = this.hosts.get(name);
    if (host !== undefined) host.beatsMs = NEVER;
  }

  left(name: string): void {
    const host = this.hosts.get(name);
    if (host !== undefined) host.hasLeft = true;
  }

  /** The host has left, or its program has ended. */
  forget(name: string): void {
    this.hosts.delete(name);
  }

  // ---- What follows from it ----

  /** This host's part of a heartbeat. Send `unread` also if it is empty, or the others ignore our backlog. */
  toBeat(nowMs: number): Pick<Beat, 'unread' | 'backlogged'> {
    const hosts = [...this.hosts].filter(([, { readMs }]) => nowMs - readMs <= LOST_MS);
    const isLate = ({ readMs, answeredMs }: Host): boolean =>
      nowMs - readMs > 1.5 * BEAT_MS || nowMs - answeredMs > OVERDUE_MS;
    return {
      unread: hosts.flatMap(([name, host]) => (isLate(host) ? [[name, nowMs - host.readMs] as const] : [])),
      backlogged: hosts.flatMap(([name, { signMs, answeredMs }]) =>
        signMs - answeredMs > LOST_MS ? name : [],
      ),
    };
  }

  /** @param creation - the start of the node that must be backlogged. Without it, any start counts */
  has(name: string, nowMs: number, creation?: number): boolean {
    const host = this.hosts.get(name);
    if (host === undefined || host.beat.creation !== (creation ?? host.beat.creation)) return false;
    return nowMs - host.signMs <= HEARD_MS + BEAT_MS;
  }

  /** The hosts that are backlogged, or were so lately that they may still have a lease. */
  recent(nowMs: number): string[] {
    return [...this.hosts].flatMap(([name, { signMs }]) => (nowMs - signMs <= LOST_MS ? [name] : []));
  }

  /** For each shard: its last owner, if no other side takes the shard when that host is lost. */
  inheritable(entity: string): (string | undefined)[] {
    const owners = this.owners.get(entity) ?? [];
    // A backlogged host with a smaller name comes first. Even if it has ended, its side may have the orphans.
    const rivals = [...new Set([...this.hosts.values(), ...owners])].flatMap((host) =>
      host !== undefined && wasBacklogged(host) && host.beat.from < this.self ? host.beat.from : [],
    );
    const isOurs = (host: Host): boolean =>
      !host.hasLeft && !wasBacklogged(host) && rivals.every((name) => host.beat.backlogged?.includes(name));
    return owners.map((host) => (host !== undefined && isOurs(host) ? host.beat.from : undefined));
  }
}
