import type { Tuple } from '../../term/tuple.ts';
import type { Actions } from './actions.ts';
import {
  type LostConnection,
  lostConnection,
  type Member,
  PARTITIONS_VSN,
  removeConnection,
} from './messages.ts';
import { NOBODY_WATCHED, type Watched } from './watched.ts';

/** How many reports of lost connections we remember, in order to forward each report only once. */
const MAX_REPORTS = 4_096;
/** How long all members may take to disconnect from a lost node. */
const REMOVAL_MS = 5_000;

/**
 * The other nodes and their state. A node is first connected, then `pending` while we join with it, and then
 * `known`: it has the same names as we have. The known nodes and this node are the members of a partition.
 */
export class Members {
  readonly self: string;
  readonly connected = new Set<string>();
  /** Protocol versions of nodes that we are joining with. */
  readonly pending = new Map<string, number>();
  /** Protocol versions of members, or 0 if unknown. */
  readonly known = new Map<string, number>();
  /**
   * Nodes that have joined with this node, or have told it with `in_sync` that they have the same names.
   * `sync()` waits for this.
   */
  readonly synced = new Set<string>();
  /** Nodes that we disconnect from on purpose, so that we do not report a loss. */
  readonly removing = new Set<string>();

  /** Watched nodes that were members, and are not `synced` again. This node may lack their names. */
  readonly missed = new Set<string>();
  readonly watched: Watched;

  constructor(self: string, watched: Watched = NOBODY_WATCHED) {
    this.self = self;
    this.watched = watched;
  }

  /** The former members that this node still waits for. */
  get awaited(): string[] {
    const { missed, known, synced, watched } = this;
    for (const node of missed)
      if ((known.has(node) && synced.has(node)) || !watched.isWatched(node)) missed.delete(node);
    return [...missed].filter((node) => watched.isAwaited(node));
  }

  vsn(node: string): number {
    return this.known.get(node) ?? this.pending.get(node) ?? 0;
  }

  /** Whether a join has made the node a member, and this node has not connected to it yet. */
  isUnconnected(node: string): boolean {
    return this.known.has(node) && !this.connected.has(node);
  }

  list(): Member[] {
    return [...this.known];
  }

  /** Returns the nodes that were not members before. */
  add(members: Iterable<Member>): string[] {
    const added: string[] = [];
    for (const [node, vsn] of members) {
      if (node === this.self || this.known.has(node) || this.watched.isCutOff(node)) continue;
      this.known.set(node, vsn);
      // The connection that we wanted to close may still be open. Its end is now a loss, to be reported.
      this.removing.delete(node);
      added.push(node);
    }
    return added;
  }
}

interface PartitionsOptions {
  readonly members: Members;
  readonly actions: Actions;
  readonly enabled: boolean;
  readonly incarnation: number;
  readonly forget: (node: string) => void;
}

/**
 * Keeps all members of a partition connected to each other, because otherwise their names would differ. OTP
 * does this by default since release 25.
 *
 * When a member loses a node, it reports `lost_connection` to all others. Each of them forwards the report
 * once, and asks the lost node to disconnect (`remove_connection`). The two ends of a broken connection
 * report each other. So both leave the partition, and join it again when they reconnect.
 *
 * @see OTP, global.erl, "Prevent Overlapping Partitions Algorithm"
 */
export class Partitions {
  readonly #o: PartitionsOptions;
  /**
   * The counter of the last report, for each run of a node and each node that it has lost. Reports from
   * before a restart may still be on their way. If this node compared them with the reports of the next run,
   * the members would forward both to each other without end.
   */
  readonly #reports = new Map<string, { readonly counter: number | bigint; isApplied: boolean }>();
  #counter = 0;

  constructor(options: PartitionsOptions) {
    this.#o = options;
  }

  lost(node: string): void {
    const { members, enabled, incarnation } = this.#o;
    if (!enabled) return;
    this.#counter += 1;
    this.#broadcast(lostConnection(members.self, incarnation, this.#counter, node), node);
  }

  lostConnection({ node, incarnation, counter, lost, message }: LostConnection): void {
    const { members, actions, enabled } = this.#o;
    if (!enabled) return;
    const key = `${node} ${incarnation} ${lost}`;
    let report = this.#reports.get(key);
    const isCopy = counter === report?.counter;
    if (report === undefined || counter > report.counter) {
      report = { counter, isApplied: false };
      this.#reports.delete(key);
      this.#reports.set(key, report);
      if (this.#reports.size > MAX_REPORTS) this.#reports.delete(this.#reports.keys().next().value!);
      this.#broadcast(message, node);
    }
    if (counter < report.counter || report.isApplied) return;
    // If the report says that this node is lost, this node disconnects from the reporting node.
    const other = lost === members.self ? node : lost;
    // A forwarded report can overtake the news that the lost node has joined. Then a later copy applies.
    if (!members.known.has(other) && !members.pending.has(other)) return;
    report.isApplied = true;
    actions.add({ type: 'info', text: `disconnecting ${other}: ${node} lost its connection to ${lost}` });
    if (members.vsn(other) < PARTITIONS_VSN) actions.add({ type: 'disconnect', node: other });
    else actions.add({ type: 'send', node: other, message: removeConnection(members.self) });
    // The node may have joined again since the first copy. If it is an Erlang node, it will not reconnect.
    if (isCopy) this.#reconnectIfOverlapping(other);
    this.#remove(other);
  }

  /**
   * A peer asks us to disconnect. We do it even if the peer is not a member: when two nodes ask each other at
   * the same time, each has already forgotten the other.
   */
  removeConnection(node: string): void {
    const { actions } = this.#o;
    actions.add({ type: 'expelled', node });
    actions.add({ type: 'disconnect', node });
    this.#reconnectIfOverlapping(node);
    this.#remove(node);
  }

  /**
   * A report can arrive after the lost node has joined again. Then only the receiver disconnects from that
   * node, because the other members have handled the report before, and both nodes stay in their partition.
   * After a timely report, the lost node keeps none of its members. So if this node keeps one, it reconnects.
   */
  #reconnectIfOverlapping(node: string): void {
    const { members, actions } = this.#o;
    if (!members.known.has(node)) return;
    const others = [...members.known.keys()].filter((one) => one !== node);
    if (others.length === 0) return;
    actions.startTimer(REMOVAL_MS, () => {
      if (!members.connected.has(node) && others.some((one) => members.known.has(one)))
        actions.add({ type: 'connect', node });
    });
  }

  #remove(node: string): void {
    this.#o.forget(node);
    this.#o.members.removing.add(node);
  }

  #broadcast(message: Tuple, except: string): void {
    const { members, actions } = this.#o;
    for (const [node, vsn] of [...members.known, ...members.pending])
      if (node !== except && vsn >= PARTITIONS_VSN) actions.add({ type: 'send', node, message });
  }
}
