/**
 * Computes which nodes hear each other, and which host is the coordinator. `contacts.ts` feeds it.
 *
 * When a broken network works again, messages can arrive that were sent long ago. So each heartbeat from A to
 * B also contains the time at which B sent the last heartbeat that A has got. B compares this time with its
 * own clock, and sees how old the message can be.
 */

import { strict as assert } from 'node:assert';
import {
  type Fields,
  integer,
  listOf,
  number,
  optional,
  positions,
  string,
} from '../../../core/term/shape.ts';

/** Also the period of the host's tick, which many parts take to be a second. */
export const BEAT_MS = 1_000;
/** A node that was silent for this time gets no calls until its next heartbeat. */
export const SILENT_MS = 3_000;
/** A node that was silent for this time counts as lost. */
export const HEARD_MS = 5_000;
/** How long a host may run processes after it has asked for its lease. All releases must agree on it. */
export const LEASE_MS = 10_000;
/**
 * After this time without a sign of life, a host has no lease any more, so its shards are free. The clocks of
 * two machines may differ by a tenth in speed.
 */
export const LOST_MS = LEASE_MS + 1_000;

/** How long a node waits for the answer of another node. */
export const ANSWER_MS = 2_000;

/** A node that was silent for this time does not return. */
const GIVE_UP_MS = 3_600_000;
/** After this time, no heartbeat contains the name of a lost coordinator any more. */
const FORGET_MS = 60_000;

/** Make each new field `optional`, for the last release, and add it to `../host/delta-encoding.ts`. */
export const OF_BEAT = {
  from: string,
  creation: number,
  port: optional(integer(0, 0xffff)),
  /** On the clock of the sender. */
  sentMs: number,
  /**
   * The nodes that the sender has heard, each with the `sentMs` of its last heartbeat. The sender and the
   * receiver hear each other only if the receiver finds its own name there with a recent time.
   */
  hears: listOf(positions(string, number)),
  coordinator: string,
  /** The age of the coordinator's last heartbeat, as far as the sender knows. */
  ageMs: number,
  /** On the clock of the coordinator. */
  coordinatorMs: number,
  /** How long ago a node last became silent, or -1 if none has. An ended node does not count. */
  lostAgeMs: number,
  /**
   * The hosts whose heartbeats are late, each with the ms for which none of its bytes have arrived. A sender
   * without this list is never backlogged (`backlogs.ts`).
   */
  unread: optional(listOf(positions(string, number))),
  /** The hosts that have been backlogged for so long that they have noticed it too. */
  backlogged: optional(listOf(string)),
};
export type Beat = Fields<typeof OF_BEAT>;

interface Heard {
  readonly atMs: number;
  readonly isMutual: boolean;
  readonly beat: Beat;
}

export interface View {
  readonly coordinator: string;
  /** The connected node through which this node reaches the coordinator. It may be the coordinator itself. */
  readonly via: string;
  readonly ageMs: number;
  readonly coordinatorMs: number;
}

/** Whether a message is too old to use. `heardMs` is our last heartbeat that its sender had received. */
export const isStale = (heardMs: number, nowMs: number): boolean => nowMs - heardMs > HEARD_MS + ANSWER_MS;

function isBetter(one: View, other: View): boolean {
  if (one.coordinator !== other.coordinator) return one.coordinator < other.coordinator;
  const isDirect = one.via === one.coordinator;
  return isDirect === (other.via === other.coordinator) ? one.ageMs < other.ageMs : isDirect;
}

export class FailureDetector {
  private readonly self: string;
  private readonly creation: number;
  private readonly port: () => number | undefined;
  private readonly heard = new Map<string, Heard>();
  /** Nodes that are silent now, each with its last heartbeat. Their programs may still run. */
  private readonly silent = new Map<string, Pick<Heard, 'atMs' | 'beat'>>();
  /**
   * When the last silence has ended that was so long that both nodes may have run the same keys: this node
   * has heard the other one again, or has learned that its program has ended.
   */
  reunitedMs = Number.NEGATIVE_INFINITY;
  /** Nodes whose program has ended, each with the time until which heartbeats may still mention it. */
  private readonly gone = new Map<string, number>();
  /**
   * For each coordinator: its latest heartbeat that any node has mentioned, and when this node learned of it.
   * Two nodes that hear of a coordinator only from each other would otherwise believe for long that it runs.
   */
  private readonly coordinators = new Map<string, { readonly sentMs: number; readonly atMs: number }>();
  /**
   * For each start of another node: when it has last lost a node, by its last heartbeat. Earlier heartbeats
   * may have been on their way for long, and so make the loss look more recent than it is.
   */
  private readonly losses = new Map<string, number>();
  /**
   * When this node last noticed itself that another one has become silent. It tells the others only this
   * time. If they also passed on each other's times, these would become later with each heartbeat, because a
   * heartbeat takes time.
   */
  private noticedMs = Number.NEGATIVE_INFINITY;

  constructor(self: string, creation: number, port: () => number | undefined) {
    this.self = self;
    this.creation = creation;
    this.port = port;
  }

  /** Returns whether the heartbeat says that ours arrive. */
  receive(beat: Beat, nowMs: number): boolean {
    this.gone.delete(beat.from);
    this.endSilence(beat.from, nowMs);
    const isMutual = beat.hears.some(([name, sentMs]) => name === this.self && nowMs - sentMs <= HEARD_MS);
    this.heard.set(beat.from, { atMs: nowMs, isMutual, beat });
    // A coordinator that hears nobody must be replaced, also if its own heartbeats still arrive.
    if (isMutual) this.noteCoordinator(beat, nowMs);
    if (beat.lostAgeMs >= 0) this.losses.set(`${beat.from} ${beat.creation}`, nowMs - beat.lostAgeMs);
    return isMutual;
  }

  private noteCoordinator({ coordinator, coordinatorMs: sentMs, ageMs }: Beat, nowMs: number): void {
    const known = this.coordinators.get(coordinator);
    // After a restart of the coordinator, its clock may begin anew.
    const isOver = known !== undefined && nowMs - known.atMs > HEARD_MS && sentMs !== known.sentMs;
    if (known === undefined || sentMs > known.sentMs || isOver)
      this.coordinators.set(coordinator, { sentMs, atMs: nowMs - ageMs });
  }

  /** Removes nodes that have become silent. They may still run. */
  expire(nowMs: number): void {
    for (const [name, heard] of this.heard) {
      if (nowMs - heard.atMs <= HEARD_MS) continue;
      this.heard.delete(name);
      this.markSilent(name, heard);
      this.noticeLoss(heard.atMs);
    }
    for (const [name, { atMs }] of this.silent) if (nowMs - atMs > GIVE_UP_MS) this.silent.delete(name);
    for (const [name, { atMs }] of this.coordinators)
      if (nowMs - atMs > FORGET_MS) this.coordinators.delete(name);
    for (const [run, atMs] of this.losses) if (nowMs - atMs > LOST_MS) this.losses.delete(run);
    for (const [name, untilMs] of this.gone) if (nowMs > untilMs) this.gone.delete(name);
  }

  /** When a node last became silent, as far as this node knows. */
  get lostAtMs(): number {
    return Math.max(this.noticedMs, ...this.losses.values());
  }

  private noticeLoss(atMs: number): void {
    this.noticedMs = Math.max(this.noticedMs, atMs);
  }

  /** The program of the node has certainly ended. */
  forget(name: string, nowMs: number): void {
    this.heard.delete(name);
    this.endSilence(name, nowMs);
    this.gone.set(name, nowMs + HEARD_MS);
  }

  /**
   * This program was paused. What it heard before the pause does not tell which nodes run now.
   * @param hasLost - whether there may be a host that cannot answer, because it is not connected
   */
  clear(nowMs: number, hasLost: boolean): void {
    if (hasLost) this.noticeLoss(nowMs);
    this.heard.clear();
  }

  /** Whether the node has sent heartbeats before. If it is silent now, the rules for lost nodes apply. */
  knows(name: string): boolean {
    return this.heard.has(name) || this.silent.has(name) || this.gone.has(name);
  }

  hears(name: string): boolean {
    return this.heard.has(name);
  }

  /** The connection to a node is lost. The node counts as silent until its next heartbeat. */
  disconnected(name: string): void {
    const heard = this.heard.get(name);
    if (heard !== undefined) this.markSilent(name, heard);
  }

  private markSilent(name: string, heard: Heard): void {
    assert(!this.gone.has(name), 'a node whose program has ended does not count as silent');
    this.silent.set(name, heard);
  }

  /** The last heartbeats of the nodes that are lost, and whose programs may still run. */
  lostBeats(): Beat[] {
    return [...this.silent].flatMap(([name, { beat }]) => (this.heard.has(name) ? [] : [beat]));
  }

  private endSilence(name: string, nowMs: number): void {
    const silent = this.silent.get(name);
    this.silent.delete(name);
    if (silent !== undefined && nowMs - silent.atMs > HEARD_MS) this.reunitedMs = nowMs;
  }

  isSilent(name: string, nowMs: number): boolean {
    const heard = this.heard.get(name);
    return this.silent.has(name) || (heard !== undefined && nowMs - heard.atMs > SILENT_MS);
  }

  /** For `contacts.ts`. A connection that is lost for a moment changes nothing here. */
  reach(name: string, creation: number, nowMs: number): 'heard' | 'silent' | 'ended' {
    if (name === this.self || this.gone.has(name)) return 'ended';
    const heard = this.heard.get(name);
    if (heard === undefined || nowMs - heard.atMs > HEARD_MS) return 'silent';
    if (heard.beat.creation !== creation) return 'ended';
    return heard.isMutual ? 'heard' : 'silent';
  }

  /** The hosts whose heartbeats this node or a neighbour has got in the last seconds. */
  heardLately(): string[] {
    const names = new Set([...this.heard.values()].flatMap(({ beat }) => beat.hears.map(([name]) => name)));
    return [...new Set([...this.heard.keys(), ...names])].filter(
      (name) => name !== this.self && !this.gone.has(name),
    );
  }

  lastBeat(name: string): Beat | undefined {
    return this.heard.get(name)?.beat;
  }

  mutual(): string[] {
    return [...this.heard].flatMap(([name, { isMutual }]) => (isMutual ? [name] : []));
  }

  /**
   * Finds the coordinator. A node that is not connected to it reaches it through a neighbour. So two
   * connected nodes never have different coordinators for long.
   *
   * @param isHost - false for a node that only calls entities. It sends no heartbeats, so no node hears it.
   * @returns undefined if this node is no host and gets no heartbeats
   */
  view(nowMs: number, isHost: boolean): View | undefined {
    let best: View | undefined = isHost
      ? { coordinator: this.self, via: this.self, ageMs: 0, coordinatorMs: nowMs }
      : undefined;
    for (const [via, { atMs, isMutual, beat }] of this.heard) {
      const { coordinator, coordinatorMs } = beat;
      const learnedMs = this.coordinators.get(coordinator)?.atMs ?? nowMs;
      const ageMs = Math.max(beat.ageMs + nowMs - atMs, nowMs - learnedMs);
      if (ageMs > HEARD_MS || coordinator === this.self || this.gone.has(coordinator)) continue;
      if (isHost && !isMutual) continue;
      const view = { coordinator, via, ageMs, coordinatorMs };
      if (best === undefined || isBetter(view, best)) best = view;
    }
    return best;
  }

  beat(nowMs: number): Beat {
    const view = this.view(nowMs, true);
    assert(view !== undefined, 'a host always has a coordinator, if only itself');
    const { coordinator, ageMs, coordinatorMs } = view;
    assert(coordinator <= this.self, 'a host follows no coordinator with a larger name than its own');
    return {
      from: this.self,
      creation: this.creation,
      port: this.port(),
      sentMs: nowMs,
      hears: [...this.heard].map(([name, { beat }]) => [name, beat.sentMs] as const),
      coordinator,
      ageMs,
      coordinatorMs,
      lostAgeMs: Number.isFinite(this.noticedMs) ? nowMs - this.noticedMs : -1,
    };
  }
}
