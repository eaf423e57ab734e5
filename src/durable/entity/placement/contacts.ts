/**
 * Which other nodes are there, as `host-machine.ts` sees it. Three records answer that together, and this
 * class keeps them in step: the heartbeats (`failure-detector.ts`), what each connected node has declared
 * (`peer-states.ts`), and the bytes that stand in for late heartbeats (`backlogs.ts`).
 */
import { Backlogs } from './backlogs.ts';
import { BEAT_MS, type Beat, type FailureDetector, LEASE_MS, LOST_MS } from './failure-detector.ts';
import type { Around, HostAction } from './host-events.ts';
import { PeerStates } from './peer-states.ts';

/** How long a new host waits for addresses without any sign of life. */
const CONNECT_MS = 2_000;
/** How often a host asks whether the programs of lost nodes have ended. */
const PROBE_MS = 10_000;

export class Contacts {
  readonly peers = new PeerStates();
  readonly backlogs: Backlogs;
  /** Since when this host can hear other nodes: its start, or the end of its last pause. */
  listensSince: { readonly atMs: number; readonly isAfterPause: boolean };
  private readonly detector: FailureDetector;
  private awakeMs: number;
  private probedMs = Number.NEGATIVE_INFINITY;
  /** When this host last checked the states after a split. */
  private checkedMs = Number.NEGATIVE_INFINITY;

  constructor(node: string, detector: FailureDetector, nowMs: number) {
    this.detector = detector;
    this.backlogs = new Backlogs(node);
    this.awakeMs = nowMs;
    this.listensSince = { atMs: nowMs, isAfterPause: false };
  }

  opened(nowMs: number): void {
    this.peers.awaitAll(nowMs);
    this.listensSince = { ...this.listensSince, atMs: nowMs };
  }

  /**
   * Notices a pause of this program, and returns its kind. The host then forgets what it has heard. It awaits
   * the connected hosts as after its start, and any other host counts as lost. Any gap of 3 s between
   * two calls counts as a pause.
   */
  wake({ nowMs, missing }: Around, isHost: boolean): 'alone' | 'among hosts' | undefined {
    const wasPaused = isHost && nowMs - this.awakeMs > 3 * BEAT_MS;
    this.awakeMs = nowMs;
    if (!wasPaused) return undefined;
    const heard = this.detector.heardLately();
    const hasLost = heard.some((node) => !this.peers.has(node)) || missing().some(({ isAlive }) => isAlive);
    this.detector.clear(nowMs, hasLost);
    this.peers.awaitAll(nowMs);
    this.listensSince = { atMs: nowMs, isAfterPause: true };
    return heard.length > 0 ? 'among hosts' : 'alone';
  }

  tick({ nowMs, traffic }: Around): void {
    this.detector.expire(nowMs);
    this.peers.expire(nowMs);
    this.backlogs.tick((node) => traffic?.(node), nowMs);
  }

  /** `hasAnswered`: the heartbeat shows for the first time that ours arrive. */
  heard(beat: Beat, { nowMs, traffic }: Around): Record<'isNew' | 'wasCutOff' | 'hasAnswered', boolean> {
    const isNew = !this.detector.hears(beat.from);
    const wasCutOff = this.isCutOff(beat.from, nowMs);
    const hasAnswered = this.peers.heard(beat, this.detector.receive(beat, nowMs), nowMs);
    this.backlogs.heard(beat, traffic?.(beat.from), nowMs);
    return { isNew, wasCutOff, hasAnswered };
  }

  /** Returns where to ask whether the node's program has ended. */
  disconnected(node: string, nowMs: number): Pick<Beat, 'creation' | 'port'> | undefined {
    const address = this.peers.disconnected(node, nowMs) ?? this.detector.lastBeat(node);
    this.detector.disconnected(node);
    this.backlogs.disconnected(node);
    return address;
  }

  left(node: string): void {
    this.peers.left(node);
    this.backlogs.left(node);
  }

  /** The host has left, or its program has ended. */
  forget(node: string, nowMs: number): void {
    this.detector.forget(node, nowMs);
    this.backlogs.forget(node);
  }

  /** Returns what a host does about lost nodes, and about those that have returned. Call it at each tick. */
  lookForLost(nowMs: number): HostAction[] {
    const actions: HostAction[] = [];
    if (nowMs - this.probedMs >= PROBE_MS) {
      this.probedMs = nowMs;
      for (const { from: node, creation, port } of this.detector.lostBeats())
        if (port !== undefined) actions.push({ type: 'probe', node, creation, port });
    }
    // Most keys with two processes are noticed after a split. But a host that has saved a key may have ended
    // before the split was over.
    const { reunitedMs } = this.detector;
    if (reunitedMs <= this.checkedMs || nowMs - reunitedMs < LEASE_MS) return actions;
    this.checkedMs = nowMs;
    actions.push({ type: 'check states' });
    return actions;
  }

  /** The nodes through whose connections nothing arrives. */
  stalled(nowMs: number): string[] {
    return this.peers.stalled(nowMs).filter((node) => !this.backlogs.has(node, nowMs));
  }

  /** Whether calls to a host must wait, because they would not arrive, or be lost with its connection. */
  isCutOff(node: string, nowMs: number): boolean {
    return this.detector.isSilent(node, nowMs) || this.peers.isCutOff(node, nowMs);
  }

  /** For `other-hosts.ts`. */
  reach(node: string, creation: number, nowMs: number): 'heard' | 'silent' | 'ended' {
    // A host that is still proving its storage is not on the other side of a split.
    const isThere = this.backlogs.has(node, nowMs, creation) || this.peers.isStarting(node, creation, nowMs);
    return isThere ? 'heard' : this.detector.reach(node, creation, nowMs);
  }

  /**
   * Whether a node that has not answered may be a host. A node declares its state only when it has connected.
   * @param leavesMs - when this host has begun to leave
   */
  expectsHosts({ nowMs, missing, hasDiscovery }: Around, leavesMs: number): boolean {
    if (this.peers.isAnyAwaited(nowMs)) return true;
    const { atMs, isAfterPause } = this.listensSince;
    // Discovery has found nothing during the pause, so it gets as much time as at the start.
    if (isAfterPause && hasDiscovery && nowMs - atMs < CONNECT_MS) return true;
    return missing().some(
      ({ name, isAlive, isConnecting }) =>
        (!this.detector.knows(name) && nowMs - atMs < (isAlive ? LOST_MS : CONNECT_MS)) ||
        // In a rolling restart, the only host that can take the keys may have just started.
        (isConnecting && nowMs - leavesMs < LOST_MS),
    );
  }
}
