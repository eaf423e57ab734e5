/**
 * When two nodes of different partitions connect, their partitions become one. Both nodes take these steps:
 *
 * 1. They send each other `init_connect` with a tag for this join, and confirm it with `init_connect_ack`.
 * 2. Their lockers lock both partitions.
 * 3. They send each other all their names (`exchange`). Names that one side does not have are added. If both
 *    sides have a name for different processes, the node with the smaller node name calls the resolver.
 * 4. They send each other these decisions and the members of their partitions (`resolved`).
 * 5. Each tells the members of its own partition (`new_nodes`), and frees its lock. The members of both
 *    partitions connect to each other. On these connections, they only send `in_sync`, because their names
 *    are the same already.
 *
 * This file has the life of a join: steps 1 and 5. `locker.ts` has step 2, and `exchange.ts` steps 3 and 4.
 *
 * @see OTP, global.erl, "Connection algorithm"
 */
import { backoffMs } from '../../platform/wait.ts';
import type { Pid } from '../../term/identifiers.ts';
import { equalTerms } from '../../term/order.ts';
import type { Actions } from './actions.ts';
import { Exchange } from './exchange.ts';
import type { Locker } from './locker.ts';
import {
  cancelConnect,
  type InitConnect,
  initConnect,
  initConnectAck,
  inSync,
  type Lock,
  type Member,
  type NameEntry,
  type NewNodes,
  newNodes,
  type Resolved,
  reset,
  VERIFY_CONNECT_VSN,
  VSN,
} from './messages.ts';
import type { NameTable, NameWriter } from './names.ts';
import { admitNewNodes, greet, repairNamesOn } from './new-nodes.ts';
import type { Members } from './partitions.ts';

/** How long this node waits for a new member's `in_sync`, and for an answer to its first `init_connect`. */
const SYNC_LIMIT_MS = 5_000;
/** The wait for `in_sync` while a member is doubtful. It may be the one that should have told this node. */
const DOUBT_LIMIT_MS = 1_000;
/**
 * This node repeats `init_connect`, and waits twice as long each time. After a wait of this length, it sends
 * the last `init_connect`.
 */
const LONGEST_HELLO_MS = 80_000;
/** The pause before a join that begins for the third time. It doubles with each further time. */
const RESTART_PAUSE_MS = 20;
/** How often this node waits another `SYNC_LIMIT_MS` before it reconnects to an Erlang node. */
const EXTRA_WAITS = 3;
/** Added to the time limit of a join for each connected node, because each of them may join first. */
const MS_PER_NODE = 200;

interface Join {
  readonly node: string;
  readonly myTag: number;
  /** How many joins with this node were cancelled just before this one. */
  readonly restarts: number;
  /** Whether this node has sent its `init_connect`. */
  hasBegun: boolean;
  hello: InitConnect | undefined;
  readonly exchange: Exchange;
  /** Repeats `init_connect` until the peer answers, and then limits the time of the join. */
  timer: number | undefined;
}

export interface JoinsOptions {
  readonly members: Members;
  readonly table: NameTable;
  readonly writer: NameWriter;
  readonly locker: Locker;
  readonly lockerPid: Pid;
  readonly actions: Actions;
  readonly joinLimitMs: () => number;
  /** Called when the join with `node` takes too long. */
  readonly stuck: (node: string) => void;
  readonly isBeamish: (node: string) => boolean;
  /** Removes a node from the members, with the names of its processes. */
  readonly forget: (node: string) => void;
  /** Sends a name to all members again. */
  readonly repair: (entry: NameEntry) => void;
}

export class Joins {
  readonly #o: JoinsOptions;
  readonly #joins = new Map<string, Join>();
  /** The `init_connect` messages of members, which should send `in_sync` soon. */
  readonly #early = new Map<string, InitConnect>();
  /** The timers of `#joinAgainLater`. Only the latest message of a node counts. */
  readonly #againTimers = new Map<string, number>();
  /** Nodes to connect to again as soon as their old connection has ended. */
  readonly #reconnect = new Set<string>();
  /** Calls of `node.global.sync()`. Each waits until its `nodes` have the same names as this node. */
  readonly #syncs = new Set<{ readonly nodes: Set<string>; readonly request: number }>();
  #lastTag = 0;

  constructor(options: JoinsOptions) {
    this.#o = options;
  }

  /** The rest of the peer's partition. Undefined unless the peer has begun a join. */
  membersOf(node: string): readonly string[] | undefined {
    return this.#joins.get(node)?.hello?.members.filter((one) => one !== this.#o.members.self);
  }

  isCurrent(node: string, myTag: unknown): boolean {
    return this.#joins.get(node)?.myTag === myTag;
  }

  get isIdle(): boolean {
    return this.#joins.size === 0;
  }

  // ---- step 1: both sides agree to join

  nodeUp(node: string, restarts = 0): void {
    const { members, actions } = this.#o;
    if (members.known.has(node)) {
      actions.cast('server', node, inSync(members.self));
      return;
    }
    if (this.#joins.has(node)) return;
    this.#lastTag += 1;
    const join: Join = {
      node,
      myTag: this.#lastTag,
      restarts,
      hasBegun: false,
      hello: undefined,
      exchange: new Exchange(this.#o, node, this.#lastTag),
      timer: undefined,
    };
    this.#joins.set(node, join);
    // An Erlang node answers each outdated acknowledgement with a new join. If two of them are on their way,
    // this never ends. So this node pauses until they have arrived, and then answers only the last join.
    const pauseMs = backoffMs(restarts - 1, RESTART_PAUSE_MS, SYNC_LIMIT_MS);
    if (restarts < 2) this.#begin(join);
    else join.timer = actions.startTimer(pauseMs, () => this.#begin(join));
  }

  #begin(join: Join): void {
    join.hasBegun = true;
    this.#sendHello(join, SYNC_LIMIT_MS);
    const early = this.#early.get(join.node);
    this.#early.delete(join.node);
    if (early !== undefined) this.initConnect(early);
  }

  /**
   * Repeats `init_connect` until the peer answers, but not without end, because nodes without global names
   * never answer. After a reconnect, an Erlang node can read this message before it notices that the old
   * connection has ended. Then it forgets the message.
   */
  #sendHello(join: Join, waitMs: number): void {
    const { members, actions, lockerPid } = this.#o;
    actions.cast('server', join.node, initConnect(join.myTag, members.self, members.list(), lockerPid));
    if (waitMs > LONGEST_HELLO_MS) return;
    join.timer = actions.startTimer(waitMs, () => {
      // If another node has already joined the two partitions, only the `in_sync` of this peer is missing.
      if (!members.known.has(join.node)) this.#sendHello(join, 2 * waitMs);
    });
  }

  /**
   * A second `init_connect` replaces the first one. The acknowledgements show whether both sides mean the
   * same join. (In OTP, both sides start the join again, which can repeat without end.)
   */
  initConnect(hello: InitConnect): void {
    const { members, actions, locker, joinLimitMs, stuck } = this.#o;
    const { node } = hello;
    const join = this.#joins.get(node);
    if (join === undefined) {
      // A repeated message must not prolong the wait.
      if (this.#early.get(node)?.tag === hello.tag && this.#againTimers.has(node)) return;
      this.#early.set(node, hello);
      if (members.known.has(node)) this.#expectSync(hello);
      // The peer had ended our earlier join with `in_sync`, and now it starts a new join.
      else this.nodeUp(node);
      return;
    }
    if (!join.hasBegun) {
      this.#early.set(node, hello);
      return;
    }
    if (join.hello === undefined) {
      // A suspended Erlang node can keep a lock that its owner, on another Erlang node, has forgotten. Then
      // no node can join with the suspended node. If this join takes too long, all members disconnect from
      // the suspended node, which frees the lock.
      actions.stopTimer(join.timer);
      const limitMs = 2 * joinLimitMs() + MS_PER_NODE * members.connected.size;
      join.timer = actions.startTimer(limitMs, () => stuck(node));
    } else if (hello.vsn < VERIFY_CONNECT_VSN || join.exchange.lock !== undefined) {
      this.#reconnectTo(node, 'it has begun to exchange global names again');
      return;
    } else locker.joinEnded(node, join.myTag);
    join.hello = hello;
    const vsn = Math.min(hello.vsn, VSN);
    locker.add({ node, locker: hello.locker, vsn, myTag: join.myTag, peerTag: hello.tag });
    if (hello.vsn >= VERIFY_CONNECT_VSN)
      actions.add({ type: 'send', node, message: initConnectAck(members.self, hello.tag, join.myTag) });
    members.pending.set(node, hello.vsn);
  }

  #reconnectTo(node: string, why: string): void {
    this.#reconnect.add(node);
    this.#o.actions.add({ type: 'info', text: `reconnecting to ${node}: ${why}` });
    this.#o.actions.add({ type: 'disconnect', node });
  }

  /**
   * A member has sent `init_connect`, so it does not know yet that it is a member. Usually a third node tells
   * the member, which then sends `in_sync`. If the third node has stopped, we join with the member again.
   */
  #expectSync(hello: InitConnect): void {
    this.#joinAgainLater(hello.node, () => this.#early.get(hello.node) === hello);
  }

  /**
   * A new connection to an Erlang node makes calls fail. So this node first waits for its joins with Beamish
   * nodes, which may bring the Erlang node as one of their members.
   */
  #joinAgainLater(node: string, isNeeded: () => boolean, extraWaits = EXTRA_WAITS): void {
    const { members, actions, isBeamish } = this.#o;
    const mayJoin = (one: string) => isBeamish(one) && (!members.known.has(one) || this.#early.has(one));
    actions.stopTimer(this.#againTimers.get(node));
    const { watched, known, missed } = members;
    const isInDoubt = watched.isWatched(node) && [...known.keys(), ...missed].some(watched.isDoubtful);
    const timer = actions.startTimer(isInDoubt ? DOUBT_LIMIT_MS : SYNC_LIMIT_MS, () => {
      this.#againTimers.delete(node);
      if (!isNeeded()) return;
      if (extraWaits > 0 && !isBeamish(node) && [...members.connected].some(mayJoin))
        this.#joinAgainLater(node, isNeeded, extraWaits - 1);
      else this.#joinAgain(node);
    });
    this.#againTimers.set(node, timer);
  }

  /**
   * Beamish nodes keep their connection, so no call fails. An Erlang node joins again only after a new
   * connection.
   */
  #joinAgain(node: string): void {
    const why = 'one of the two nodes does not know that they already share their global names';
    if (!this.#o.isBeamish(node)) {
      this.#reconnectTo(node, why);
      return;
    }
    const { members, actions, forget } = this.#o;
    actions.add({ type: 'info', text: `exchanging global names with ${node} again: ${why}` });
    // Otherwise the peer would first wait for an `in_sync` too.
    if (members.watched.isWatched(node)) actions.add({ type: 'send', node, message: reset(members.self) });
    forget(node);
    members.synced.delete(node);
    this.nodeUp(node);
  }

  /** @param peerTag - the tag that the peer now uses for this join */
  initConnectAck(node: string, myTag: unknown, peerTag: unknown): void {
    const { members, actions } = this.#o;
    const join = this.#joins.get(node);
    // The message answers an earlier `init_connect`. The answer to the current `init_connect` will follow.
    if (join !== undefined && join.myTag !== myTag) return;
    if (join?.hello?.tag === peerTag) return;
    actions.add({ type: 'send', node, message: cancelConnect(members.self, peerTag) });
    if (join !== undefined) this.#restart(node);
  }

  cancelConnect(node: string, myTag: unknown): void {
    if (!this.isCurrent(node, myTag)) return;
    // Without this, `#end` would send `cancel_connect` back.
    this.#o.members.pending.delete(node);
    this.#restart(node);
  }

  #restart(node: string): void {
    const { restarts } = this.#joins.get(node)!;
    this.#end(node);
    this.nodeUp(node, restarts + 1);
  }

  // ---- steps 2 to 4: see `exchange.ts`

  locked(node: string, myTag: number, lock: Lock): void {
    this.#advance(node, myTag, ({ exchange, hello }) => exchange.locked(lock, hello!.tag));
  }

  exchange(node: string, names: readonly NameEntry[], myTag: unknown): void {
    this.#advance(node, myTag, ({ exchange }) => exchange.gotNames(names));
  }

  clashesResolved(node: string, myTag: number, answers: readonly unknown[]): void {
    this.#advance(node, myTag, ({ exchange }) => exchange.clashesResolved(answers));
  }

  resolved(message: Resolved): void {
    this.#advance(message.node, message.myTag, ({ exchange }) => exchange.gotResolved(message));
  }

  /** An event of an earlier join only frees the lock of that join. */
  #advance(node: string, myTag: unknown, step: (join: Join) => void): void {
    const join = this.#joins.get(node);
    if (join !== undefined && join.myTag === myTag && join.hello !== undefined) {
      step(join);
      this.#finish(join);
    } else if (typeof myTag === 'number') this.#o.locker.joinEnded(node, myTag);
  }

  // ---- step 5: the partitions are one

  #finish(join: Join): void {
    const { members, actions, writer, locker, table } = this.#o;
    const { node, hello, exchange } = join;
    const ops = exchange.changes();
    if (ops === undefined) return;
    const { lock, conflicts } = exchange;
    const theirs = exchange.resolved!;
    const added: Member[] = [[node, members.vsn(node)]];
    for (const [one, vsn] of theirs.members) added.push([one, vsn === 0 ? members.vsn(one) : vsn]);
    const others = theirs.members.map(([one]) => one).filter((one) => one !== members.self);
    for (const one of others) greet(this.#o, one);
    repairNamesOn(
      this.#o,
      added.map(([one]) => one).filter((one) => !members.known.has(one)),
    );
    writer.apply(ops, theirs.external, { lock });
    for (const { name, ours, theirs: other } of conflicts)
      actions.add({ type: 'conflict', name, pids: [ours, other], winner: table.get(name)?.pid });
    this.#settleSyncs(node);
    for (const one of others) {
      members.pending.delete(one);
      this.#end(one);
    }
    // The members also learn which process keeps a name after a conflict. A member may have another process
    // under this name, because OTP accepts registrations of the other partition that arrive late.
    const news = [...ops];
    for (const { name } of conflicts) {
      const kept = table.get(name);
      if (kept !== undefined && !ops.some((op) => equalTerms(op.name, name)))
        news.push({ name, insert: kept });
    }
    const vsn = Math.min(hello!.vsn, VSN);
    const messages = [...members.known].map(
      ([one, itsVsn]) =>
        [one, newNodes(members.self, news, theirs.external, added, vsn, lock, itsVsn)] as const,
    );
    members.pending.delete(node);
    actions.stopTimer(join.timer);
    this.#joins.delete(node);
    this.#early.delete(node);
    locker.addKnown(members.add(added));
    members.synced.add(node);
    locker.joinEnded(node, join.myTag, messages);
  }

  newNodes(message: NewNodes): void {
    admitNewNodes(this.#o, message);
  }

  /**
   * The node has the same names as this node, because a member of our partition has joined with that node.
   * The member also tells us about the node, perhaps later. If the member stops before that, we join with the
   * node ourselves.
   */
  inSync(node: string, isMember: boolean): void {
    const { members } = this.#o;
    if (isMember && !members.known.has(node))
      this.#joinAgainLater(
        node,
        () => !members.known.has(node) && members.connected.has(node) && !this.#joins.has(node),
      );
    // A member that has begun a new join has forgotten our earlier `in_sync`.
    if (this.#early.has(node) && members.known.has(node) && this.#o.isBeamish(node)) greet(this.#o, node);
    this.#settleSyncs(node);
    members.synced.add(node);
    members.pending.delete(node);
    this.#end(node);
  }

  #end(node: string): void {
    const { members, actions, locker } = this.#o;
    const join = this.#joins.get(node);
    this.#early.delete(node);
    if (join !== undefined) {
      actions.stopTimer(join.timer);
      this.#joins.delete(node);
      if ((members.pending.get(node) ?? 0) >= VERIFY_CONNECT_VSN && join.hello !== undefined)
        actions.add({ type: 'send', node, message: cancelConnect(members.self, join.hello.tag) });
      locker.joinEnded(node, join.myTag);
    }
    members.pending.delete(node);
  }

  nodeDown(node: string): void {
    this.#end(node);
    this.#o.members.synced.delete(node);
    this.#settleSyncs(node);
    if (this.#reconnect.delete(node)) this.#o.actions.add({ type: 'connect', node });
  }

  // ---- requests that wait for joins

  sync(request: number, nodes: readonly string[]): void {
    const { members, actions } = this.#o;
    const open = nodes.filter((node) => node !== members.self && !members.synced.has(node));
    if (open.length === 0) actions.add({ type: 'settle', request, outcome: SYNCED });
    else this.#syncs.add({ nodes: new Set(open), request });
  }

  withdraw(request: number): void {
    for (const sync of this.#syncs) if (sync.request === request) this.#syncs.delete(sync);
  }

  #settleSyncs(node: string): void {
    for (const sync of this.#syncs) {
      if (!sync.nodes.delete(node) || sync.nodes.size > 0) continue;
      this.#syncs.delete(sync);
      this.#o.actions.add({ type: 'settle', request: sync.request, outcome: SYNCED });
    }
  }
}

const SYNCED = { done: true, holder: undefined } as const;
