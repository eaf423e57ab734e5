/**
 * Watches the Beamish nodes that have global names, and carries out what `detector.ts` decides.
 *
 * At each check, this node sends each of them a heartbeat: a frame of one byte. Any bytes from a peer are a
 * sign of life, unless its heartbeat says that it does not hear this node. A broken connection is opened
 * again. If that fails because the peer's port refuses connections, the peer has ended.
 *
 * No connection is closed here, so links, monitors and calls keep `netTickTime`.
 */
import { type Clock, type TimerHandle, upkeepOf } from '../platform/clock.ts';
import type { Env } from '../platform/index.ts';
import type { Connection } from './connection.ts';
import type { Connections } from './connections.ts';
import { Detector, DOUBTFUL_CHECKS, SILENT_CHECKS } from './detector.ts';
import { isListening } from './is-listening.ts';
import { Sides } from './sides.ts';

const CHECK_MS = 1_000;
/** A larger step of the wall clock means that the machine has slept. */
const SLEEP_MS = 1_000;

/** The bits of a heartbeat. */
const Beat = {
  /** The sender has not heard the receiver since its last check. */
  DEAF: 1,
  /** The sender has lost a node, or is still joining one. */
  INCOMPLETE: 2,
  /** The sender awaits a node that was lost before the receiver came. */
  UNINFORMED: 4,
  /** The sender has unsent bytes, so this heartbeat may overtake earlier messages. */
  AHEAD: 8,
} as const;

const sendBeat = (connection: Connection, beat: number): void =>
  connection.beat(beat | (connection.stats.unsentBytes > 0 ? Beat.AHEAD : 0));

/** The last connection to a peer. It may have ended. */
interface Link {
  readonly connection: Connection;
  reads: number;
  /** The last heartbeat of the peer. */
  beat: number;
  /** How many heartbeats have arrived that have overtaken no message. */
  beats: number;
  /** Whether a heartbeat since the last check has said that the peer hears this node. */
  hasHeard: boolean;
  /** Aborted while the peer is silent. */
  answers: AbortController;
}

/** A node that was disconnected on purpose. Other nodes may still share its names. */
interface Parted {
  readonly link: Link;
  /** The checks since this node or a witness has reached it. */
  checks: number;
}

interface WatchOptions {
  readonly self: string;
  readonly netTickTimeMs: number;
  readonly env: Pick<Env, 'clock' | 'streams'>;
  readonly connections: Pick<Connections, 'repair' | 'renew'>;
  readonly hostOf: (node: string) => string;
}

/** The name server. */
interface Watcher {
  /** Called after each check, and each end of a node, that may matter. */
  changed(): void;
  /** Whether this node has the same names as these nodes, and a connection to all that have them too. */
  hasJoined(nodes: readonly string[]): boolean;
}

export class Watch {
  /** A second, or less if `netTickTime` is under 10 s. */
  readonly checkMs: number;
  readonly sides: Sides;
  watcher: Watcher | undefined;
  readonly #o: WatchOptions;
  readonly #clock: Clock;
  readonly #lastCheck: number;
  readonly #detector: Detector;
  readonly #links = new Map<string, Link>();
  readonly #parted = new Map<string, Parted>();
  /** The voters at the last disconnection that are left. Later nodes do not know the locks of parted ones. */
  #votersLeft = new Set<string>();
  readonly #repairs = new Set<string>();
  #timer: TimerHandle | undefined;
  #checkedMs = 0;
  #wallLeadMs: number;
  #sleptMs = 0;
  #wasWhole = true;
  /** Whether a peer may still take this node for incomplete. */
  #seemsIncomplete = false;
  #isStopped = false;

  constructor(options: WatchOptions) {
    this.#o = options;
    this.checkMs = Math.min(CHECK_MS, options.netTickTimeMs / 10);
    this.#lastCheck = Math.ceil(options.netTickTimeMs / this.checkMs);
    this.#clock = upkeepOf(options.env.clock);
    this.#wallLeadMs = this.#clock.wallMs() - this.#clock.nowMs();
    this.#detector = new Detector(options.self, this.#lastCheck);
    this.sides = new Sides(this.checkMs);
  }

  /** Never goes back, and also counts the time in which the machine has slept. */
  nowMs(): number {
    const nowMs = this.#clock.nowMs();
    const stepMs = this.#clock.wallMs() - nowMs - this.#wallLeadMs;
    this.#wallLeadMs += stepMs;
    if (stepMs > SLEEP_MS) this.#sleptMs += stepMs;
    return nowMs + this.#sleptMs;
  }

  // ---- questions

  /** The watched nodes. Some may be silent, or not connected. */
  get peers(): string[] {
    return this.#detector.peers;
  }

  get voters(): string[] {
    return this.#detector.voters;
  }

  isWatched(node: string): boolean {
    return this.#detector.has(node) || this.#links.has(node);
  }

  isAwaited(node: string): boolean {
    return this.#detector.isAwaited(node);
  }

  isUnreached(node: string): boolean {
    return this.#detector.isUnreached(node);
  }

  mayLive(node: string): boolean {
    return this.#parted.has(node) ? this.#detector.isVouched(node) : this.#detector.mayLive(node);
  }

  /** A watched node that has no connection, or was not heard for some checks. */
  isDoubtful(node: string): boolean {
    const isUp = this.#links.get(node)?.connection.isUp === true;
    return this.isWatched(node) && (!isUp || this.#detector.silentChecks(node) >= DOUBTFUL_CHECKS);
  }

  silentChecks(node: string): number {
    return this.#detector.silentChecks(node);
  }

  isUninformed(node: string): boolean {
    return this.#detector.isUninformed(node) || (this.#detector.has(node) && this.partedMajority.length > 0);
  }

  /** Whether the node was disconnected on purpose, so that it has freed the locks of this one. */
  hasParted(node: string): boolean {
    return this.#parted.has(node);
  }

  /** The parted nodes that no witness reaches, if they outnumber `#votersLeft`. Otherwise it is empty. */
  get partedMajority(): string[] {
    const unreached = [...this.#parted.keys()].filter((node) => !this.mayLive(node));
    return unreached.length > this.#votersLeft.size ? unreached : [];
  }

  /** The parted nodes that this node is about to forget, unless a witness reaches them. */
  get fading(): string[] {
    return [...this.#parted].flatMap(([node, { checks }]) =>
      checks + SILENT_CHECKS > this.#lastCheck ? node : [],
    );
  }

  isSilent(node: string): boolean {
    return this.isWatched(node) && this.#detector.silentChecks(node) >= SILENT_CHECKS;
  }

  /** The time in which the node has sent the heartbeats of `Link.beats`: see `placement/backlogs.ts`. */
  beatsMs(node: string): number {
    return (this.#links.get(node)?.beats ?? 0) * this.checkMs;
  }

  /** Aborted when the node is silent. */
  signal(node: string): AbortSignal | undefined {
    return this.#links.get(node)?.answers.signal;
  }

  /** Whether the peer may lack names that this node has. */
  isIncomplete(node: string): boolean {
    return ((this.#links.get(node)?.beat ?? 0) & Beat.INCOMPLETE) !== 0;
  }

  /** Whether this node hears all watched nodes, and shares its names with them. */
  get isWhole(): boolean {
    const { peers } = this;
    const isDoubtful = (node: string): boolean => this.isDoubtful(node);
    const hearsAll = this.#parted.size === 0 && ![...peers, ...this.#links.keys()].some(isDoubtful);
    return hearsAll && this.watcher?.hasJoined(peers) === true;
  }

  // ---- events

  nodeUp(connection: Connection): void {
    const { peerName: node, peer } = connection;
    if (this.#links.get(node)?.connection.peer.creation !== peer.creation) this.#forget(node);
    this.#parted.delete(node);
    if (peer.namesPort === undefined) return;
    connection.listensAt ??= { host: this.#o.hostOf(node), port: peer.namesPort };
    const link: Link = {
      connection,
      reads: 0,
      beat: Beat.INCOMPLETE,
      beats: 0,
      hasHeard: false,
      answers: new AbortController(),
    };
    connection.onBeat((beat) => {
      link.beat = beat;
      if ((beat & Beat.AHEAD) === 0) link.beats += 1;
      link.hasHeard ||= (beat & Beat.DEAF) === 0;
    });
    this.#links.set(node, link);
    this.#seemsIncomplete = true;
    this.#detector.heard(node);
    this.sides.setSize(this.#detector.side.length, this.nowMs());
    this.#checkLater();
  }

  nodeDown(connection: Connection, reason: string): void {
    const { peerName: node, goodbye } = connection;
    const link = this.#links.get(node);
    if (link?.connection !== connection) return;
    const isFinal = (goodbye !== undefined || reason === 'disconnect') && !connection.comesBack;
    if (isFinal && goodbye !== 'stopped') this.#part(node, link, connection);
    else if (isFinal || !this.#detector.has(node)) this.#remove(node);
    else this.#clock.setImmediate(() => this.#repair(node));
  }

  /** Where a watched node listens, if its connection has broken. */
  lastAddress(node: string): Connection['listensAt'] {
    const connection = this.#links.get(node)?.connection;
    return connection?.isUp === false ? connection.listensAt : undefined;
  }

  /** One of the two nodes has called `disconnect()` while their connection was broken. */
  parted(node: string, refused: Connection | undefined): void {
    const link = this.#links.get(node);
    if (link === undefined || link.connection.isUp) return;
    if (!this.#parted.has(node)) link.connection.isGoodbyeLost = true;
    this.#part(node, link, refused);
  }

  /**
   * A node that has not got the goodbye stays a voter and keeps its locks, as across a cut.
   * @param connection - carries the goodbye
   */
  #part(node: string, link: Link, connection: Connection | undefined): void {
    if (!this.#parted.has(node)) {
      this.#parted.set(node, { link, checks: 0 });
      this.#votersLeft = new Set(this.voters.filter((one) => !this.#parted.has(one)));
    }
    if (connection?.goodbye !== undefined) this.#remove(node);
    else {
      this.watcher?.changed();
      void connection?.closed.then(() => {
        if (!connection.isGoodbyeLost && this.#links.get(node) === link) this.#remove(node);
      });
    }
  }

  /** Says at once that this node has all names again, which spares the other nodes their questions. */
  joined(): void {
    if (!this.#seemsIncomplete || !this.isWhole) return;
    this.#seemsIncomplete = false;
    for (const { connection } of this.#links.values()) if (connection.isUp) sendBeat(connection, 0);
  }

  /** `witness` has reached the node. */
  vouched(node: string, witness: string): void {
    const parted = this.#parted.get(node);
    // A node that the detector has forgotten, and that still has a link, stays silent.
    this.#detector.vouched(node, witness, parted === undefined && !this.#links.has(node));
    if (parted !== undefined) parted.checks = 0;
  }

  /** Another node has not heard this one for so many checks. Returns false if this node knows better. */
  adopt(node: string, silentChecks: number): boolean {
    if (this.isWatched(node) || this.#parted.has(node) || node === this.#o.self) return false;
    this.#detector.adopt(node, silentChecks);
    return true;
  }

  /** The node has answered a question, so the two hear each other. */
  answered(node: string): void {
    const link = this.#links.get(node);
    if (link === undefined) return;
    this.#detector.heard(node);
    this.#follow(node, link);
  }

  /** Looks whether this node has just thawed, because other code may run before the next check. */
  noticePause(): void {
    const nowMs = this.nowMs();
    if (this.#timer !== undefined && nowMs - this.#checkedMs >= SILENT_CHECKS * this.checkMs)
      this.sides.thawed(nowMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#clock.clearTimeout(this.#timer);
  }

  /**
   * The node has ended or left. A minority that has lost it goes on waiting, because the node may have given
   * locks to nodes that the minority does not know.
   */
  #remove(node: string): void {
    if (!this.isUnreached(node) || !this.isAwaited(node)) this.#forget(node);
  }

  #forget(node: string): void {
    if (!this.isWatched(node)) return;
    const wasWaiting = ((this.#links.get(node)?.beat ?? 0) & Beat.UNINFORMED) !== 0;
    this.#links.delete(node);
    this.#votersLeft.delete(node);
    this.#detector.remove(node, wasWaiting);
    this.sides.setSize(this.#detector.side.length, this.nowMs());
    this.watcher?.changed();
  }

  // ---- each second

  #checkLater(): void {
    if (this.#timer !== undefined || this.#isStopped) return;
    this.#checkedMs = this.nowMs();
    this.#timer = this.#clock.setTimeout(() => this.#check(), this.checkMs);
  }

  #check(): void {
    const detector = this.#detector;
    this.noticePause();
    this.#timer = undefined;
    const awaited = this.peers.filter((node) => detector.isAwaited(node));
    const { isWhole } = this;
    this.#seemsIncomplete = !isWhole;
    const heard = [...this.#links].filter(([, link]) => this.#exchangeBeats(link, isWhole));
    detector.check(heard.map(([node]) => node));
    const nowMs = this.nowMs();
    this.sides.setSize(detector.side.length, nowMs);
    for (const node of awaited) if (!detector.isAwaited(node)) this.sides.gaveUp(node, nowMs);
    for (const [node, link] of this.#links) this.#follow(node, link);
    for (const node of this.peers) this.#repair(node);
    this.#fadeParted();
    const wasWhole = this.#wasWhole && isWhole;
    this.#wasWhole = this.isWhole;
    if (!wasWhole || !this.#wasWhole) this.watcher?.changed();
    if (this.#links.size + this.#parted.size + this.peers.length > 0) this.#checkLater();
  }

  /** Locks wait for `partedMajority`, and for nodes that lack the goodbye, unless these nodes have ended. */
  #fadeParted(): void {
    const awaited = this.partedMajority;
    for (const [node, parted] of this.#parted) {
      const { link } = parted;
      const lacksGoodbye = link.connection.isGoodbyeLost && this.#links.get(node) === link;
      if (parted.checks++ >= this.#lastCheck && !this.#detector.has(node)) this.#parted.delete(node);
      else if (lacksGoodbye || awaited.includes(node))
        void this.#hasEnded(link).then((hasEnded) => {
          if (!hasEnded || this.#parted.get(node) !== parted) return;
          this.#parted.delete(node);
          this.#remove(node);
        });
    }
  }

  /** Returns whether the two nodes hear each other. */
  #exchangeBeats(link: Link, isWhole: boolean): boolean {
    const { connection } = link;
    if (!connection.isUp) return false;
    const hasRead = connection.reads !== link.reads;
    const isHeard = link.hasHeard || (link.beat & Beat.DEAF) === 0;
    link.reads = connection.reads;
    link.hasHeard = false;
    const uninformed = !isWhole && this.#detector.isUninformed(connection.peerName) ? Beat.UNINFORMED : 0;
    sendBeat(connection, (hasRead ? 0 : Beat.DEAF) | (isWhole ? 0 : Beat.INCOMPLETE) | uninformed);
    return hasRead && isHeard;
  }

  #follow(node: string, link: Link): void {
    if (this.isSilent(node)) link.answers.abort(new Error(`${node} is silent`));
    else if (link.answers.signal.aborted) link.answers = new AbortController();
    // The network may be back, while TCP waits for up to a minute before it sends again. A new connection
    // shows that before this node goes on alone. An earlier one would break links that a slow network keeps.
    if (this.#detector.silentChecks(node) === this.#lastCheck) this.#o.connections.renew(node);
    if (!link.connection.isUp && !this.#detector.has(node)) this.#links.delete(node);
  }

  #repair(node: string): void {
    const link = this.#links.get(node);
    const isWanted = this.#detector.has(node) && !this.#parted.has(node) && !this.#isStopped;
    if (!isWanted || link?.connection.isUp || this.#repairs.has(node)) return;
    this.#repairs.add(node);
    void this.#o.connections
      .repair(node)
      .catch(() => link && this.#probe(node, link))
      .finally(() => this.#repairs.delete(node));
  }

  async #probe(node: string, link: Link): Promise<void> {
    if ((await this.#hasEnded(link)) && this.#links.get(node) === link) this.#remove(node);
  }

  async #hasEnded({ connection }: Link): Promise<boolean> {
    const { host, port } = connection.listensAt!;
    return !this.#isStopped && !(await isListening(this.#o.env.streams, this.#clock, host, port));
  }
}
