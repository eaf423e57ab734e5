/**
 * Decides how long a starting node waits before it trusts its own table of names, and its list of nodes. A
 * node that did not wait would enter a lock that another node holds, or register a taken name, and the next
 * join would kill one of the two processes.
 *
 * The node waits for its first lookup, then for its connections to the nodes that it has found, and then for
 * the exchange of names with them. The node never waits again: a node that appears later waits for this one.
 */
import type { Clock, TimerHandle } from '../../platform/clock.ts';
import type { Logger } from '../../platform/logger.ts';
import type { MachineView } from './machine.ts';
import type { Net } from './net.ts';

/** If a node takes longer to begin a join, we assume that it has no global names. */
export const JOIN_WAIT_MS = 5_000;
const CHECK_MS = 50;

/** How a starting node finds the others. */
export interface Search {
  /** Why the first lookup has not ended, as a clause. */
  whyUnsettled(): string | undefined;
  /** The nodes whose first connection is under way, or was lost while they may still run. */
  connecting(): readonly string[];
}

interface FirstJoinOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly net: Net;
  readonly search: Search;
  readonly machine: () => MachineView | undefined;
  /** How long the connections and the exchange may take after the lookup. */
  readonly limitMs: number;
  readonly ended: () => void;
}

export class FirstJoin {
  /** What the node waited for at the last check, as a clause. */
  why = 'the first lookup has not ended';
  readonly #o: FirstJoinOptions;
  readonly #connectedAtMs = new Map<string, number>();
  /** The watched nodes with which this node has exchanged names. */
  readonly #joined = new Set<string>();
  #giveUpMs: number | undefined;
  #timer: TimerHandle | undefined;
  #isStopped = false;

  constructor(options: FirstJoinOptions) {
    this.#o = options;
    this.#checkLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#o.clock.clearTimeout(this.#timer);
  }

  /** A member knows the names and locks of a silent node. Without a member, this node knows nothing. */
  hasGivenUp(node: string): boolean {
    const { watch } = this.#o.net;
    return this.#joined.size > 0 && watch.isWatched(node) && !watch.isAwaited(node);
  }

  /** After the program was busy, timers come first. Waiting answers are read before an immediate. */
  #checkLater(): void {
    const { clock } = this.#o;
    this.#timer = clock.setTimeout(() => clock.setImmediate(() => this.#check()), CHECK_MS);
  }

  #check(): void {
    if (this.#isStopped) return;
    const why = this.#o.search.whyUnsettled() ?? this.#whyStillWaiting();
    if (why === undefined) this.#o.ended();
    else {
      this.why = why;
      this.#checkLater();
    }
  }

  #whyStillWaiting(): string | undefined {
    const { clock, logger, limitMs } = this.#o;
    const why = this.#whyNotJoined();
    this.#giveUpMs ??= clock.nowMs() + limitMs;
    if (why === undefined || clock.nowMs() < this.#giveUpMs) return why;
    const risk = 'so it may take global names and locks that other nodes hold';
    logger.report('GLOBAL_JOIN_TIMEOUT', `this node gives up waiting after ${limitMs} ms, ${risk}: ${why}`);
    return undefined;
  }

  #whyNotJoined(): string | undefined {
    const { search, net } = this.#o;
    const machine = this.#o.machine();
    if (machine === undefined) return 'its name server has not started';
    const missing = new Set([
      ...search.connecting(),
      ...machine.known.filter((one) => !net.isConnected(one)),
    ]);
    const synced = new Set(machine.synced);
    const { watch } = net;
    for (const node of watch.peers) if (!net.isConnected(node) && !this.#joined.has(node)) missing.add(node);
    for (const node of machine.synced) if (watch.isWatched(node)) this.#joined.add(node);
    const joining = net
      .visible()
      .filter((node) => !synced.has(node) && !this.hasGivenUp(node) && this.#mayJoin(node, machine));
    // A join locks all members of the peer's partition, so each of them can delay it.
    for (const member of joining.flatMap((node) => machine.membersOf(node) ?? []))
      if (!net.isConnected(member)) missing.add(member);
    for (const node of missing) if (this.hasGivenUp(node)) missing.delete(node);
    const reasons = [
      ...(missing.size > 0 ? [`it has no connection to ${[...missing].join(', ')} yet`] : []),
      ...(joining.length > 0 ? [`it has not exchanged names with ${joining.join(', ')} yet`] : []),
    ];
    return reasons.length > 0 ? reasons.join(', and ') : undefined;
  }

  /** A Beamish node answers even if it has no global names. Other nodes without them stay silent. */
  #mayJoin(node: string, machine: MachineView): boolean {
    const { net, clock } = this.#o;
    if (net.isBeamish(node) || machine.membersOf(node) !== undefined) return true;
    const sinceMs = this.#connectedAtMs.get(node) ?? clock.nowMs();
    this.#connectedAtMs.set(node, sinceMs);
    return clock.nowMs() - sinceMs < JOIN_WAIT_MS;
  }
}
