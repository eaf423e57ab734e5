/**
 * Joins. A partition is a set of nodes with the same global names. When two nodes of different partitions
 * connect, their partitions become one. Both nodes do the same at the same time:
 *
 * 1. They send each other `init_connect` with a tag for this join, and confirm it with `init_connect_ack`.
 * 2. Their lockers lock both partitions.
 * 3. They send each other all their names (`exchange`). Names that one side does not have are added. If both
 *    sides have a name for different processes, the node with the smaller node name calls the resolver, the
 *    function that the name was registered with. It decides which process keeps the name.
 * 4. They send each other these decisions and the members of their partitions (`resolved`).
 * 5. Each tells the members of its own partition (`new_nodes`), and frees its lock. The members of both
 *    partitions connect to each other. On these connections, they only send `in_sync`, because their names
 *    are the same already.
 *
 * @see OTP, global.erl, "Connection algorithm"
 */
import { backoffMs } from '../../platform/wait.ts';
import { atom } from '../../term/atom.ts';
import type { Pid } from '../../term/identifiers.ts';
import { compareTerms, equalTerms } from '../../term/order.ts';
import { TermMap } from '../../term/term-map.ts';
import type { Actions, Clash } from './actions.ts';
import type { Locker } from './locker.ts';
import {
  cancelConnect,
  exchange,
  type InitConnect,
  initConnect,
  initConnectAck,
  inSync,
  type Lock,
  type Member,
  type NameEntry,
  type NameOp,
  type NewNodes,
  newNodes,
  type Resolved,
  reset,
  resolved,
  VERIFY_CONNECT_VSN,
  VSN,
} from './messages.ts';
import type { NameTable, NameWriter } from './names.ts';
import { admitNewNodes, greet, repairNamesOn } from './new-nodes.ts';
import type { Members } from './partitions.ts';

/**
 * How long a new member may take to send `in_sync`, and how long this node waits for an answer to its first
 * `init_connect`.
 */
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

/** Replaces the answer of a resolver if the node that runs the resolver did not answer. */
export const NO_ANSWER: unique symbol = Symbol('no answer');

interface Undecided {
  readonly clashes: readonly Clash[];
  /** Changes that need no resolver. */
  readonly ops: readonly NameOp[];
  /** Names that both sides have for the same process. */
  readonly shared: readonly NameOp[];
}

interface Join {
  readonly node: string;
  readonly myTag: number;
  /** How many joins with this node were cancelled just before this one. */
  readonly restarts: number;
  /** Whether this node has sent its `init_connect`. */
  hasBegun: boolean;
  hello: InitConnect | undefined;
  /** Set while both partitions are locked. */
  lock: Lock | undefined;
  /** The names that this node has sent to the peer. Some of their processes may have ended since. */
  readonly sent: TermMap<NameEntry>;
  /** The members of this node's partition when it sent its names. */
  membersAtLock: readonly string[];
  /** The peer's names. */
  names: readonly NameEntry[] | undefined;
  /** Names that both sides had for different processes when the peer's names arrived. */
  conflicts: readonly Clash[];
  undecided: Undecided | undefined;
  /** The changes to our own names. Set when all clashes are resolved. */
  ops: readonly NameOp[] | undefined;
  /** The changes to the peer's names, until this node has sent them. */
  peerOps: readonly NameOp[] | undefined;
  resolved: Resolved | undefined;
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
      lock: undefined,
      sent: new TermMap(),
      membersAtLock: [],
      names: undefined,
      conflicts: [],
      undecided: undefined,
      ops: undefined,
      peerOps: undefined,
      resolved: undefined,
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
    } else if (hello.vsn < VERIFY_CONNECT_VSN || join.lock !== undefined) {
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

  // ---- steps 2 to 4: both sides exchange their names and decide

  locked(node: string, myTag: number, lock: Lock): void {
    const { members, actions, table } = this.#o;
    const join = this.#current(node, myTag);
    if (join === undefined) return;
    join.lock = lock;
    join.membersAtLock = [...members.known.keys()];
    for (const entry of table.all()) join.sent.set(entry.name, entry);
    actions.cast('server', node, exchange(members.self, table.all(), join.hello!.tag));
    if (join.names !== undefined) this.#compare(join, join.names);
  }

  exchange(node: string, names: readonly NameEntry[], myTag: unknown): void {
    const join = this.#current(node, myTag);
    if (join === undefined || join.names !== undefined) return;
    join.names = names;
    join.conflicts = this.#clashesWith(names);
    if (join.lock !== undefined) this.#compare(join, names);
  }

  /**
   * If both sides have the same name for the same process, they were in one partition before. Since then,
   * other members may have lost such names, so all members get them again.
   *
   * If the peer decides the clashes, it finds them among the names that this node has sent. Such a name is
   * left to the peer even if its process has ended meanwhile, because that process may still win.
   */
  #compare(join: Join, names: readonly NameEntry[]): void {
    const { members, table, actions } = this.#o;
    const isOurs = compareTerms(atom(members.self), atom(join.node)) < 0;
    const added: NameOp[] = [];
    const shared: NameOp[] = [];
    for (const { name, pid, resolver } of names) {
      if (!isOurs && (join.sent.get(name)?.pid ?? pid) !== pid) continue;
      const held = table.get(name);
      if (held === undefined) added.push({ name, insert: { pid, resolver } });
      else if (held.pid === pid) shared.push({ name, insert: held });
    }
    const ops = [...added, ...shared];
    const clashes = this.#clashesWith(names);
    if (clashes.length === 0 || !isOurs) this.#decided(join, ops, shared);
    else {
      join.undecided = { clashes, ops, shared };
      actions.add({ type: 'resolve', node: join.node, tag: join.myTag, clashes });
    }
  }

  #clashesWith(names: readonly NameEntry[]): Clash[] {
    const clashes: Clash[] = [];
    for (const { name, pid, resolver } of names) {
      const entry = this.#o.table.get(name);
      if (entry !== undefined && entry.pid !== pid)
        clashes.push({
          name,
          ours: entry.pid,
          theirs: pid,
          ourResolver: entry.resolver,
          theirResolver: resolver,
        });
    }
    return clashes;
  }

  /**
   * @param answers - one for each clash, in order: the process that keeps the name, or NO_ANSWER. Any other
   * value deletes the name.
   */
  clashesResolved(node: string, myTag: number, answers: readonly unknown[]): void {
    const join = this.#current(node, myTag);
    if (join?.undecided === undefined) return;
    const { clashes, ...decided } = join.undecided;
    const ops = [...decided.ops];
    const peerOps = [...decided.shared];
    join.undecided = undefined;
    for (const [index, { name, ours, theirs, ourResolver, theirResolver }] of clashes.entries()) {
      const answer = answers[index];
      let op: NameOp = { name };
      if (answer === ours) op = { name, insert: { pid: ours, resolver: ourResolver } };
      else if (answer === theirs || answer === NO_ANSWER)
        op = { name, insert: { pid: theirs, resolver: theirResolver } };
      if (answer !== ours) ops.push(op);
      // The peer also learns that its own process has won, which OTP does not say. If that process has ended
      // meanwhile, an Erlang node has seen no clash, and would keep the loser.
      peerOps.push(op);
    }
    this.#decided(join, ops, peerOps);
  }

  /** @param peerOps - what the peer has to change, besides adding the names that it did not have */
  #decided(join: Join, ops: readonly NameOp[], peerOps: readonly NameOp[]): void {
    join.ops = ops;
    join.peerOps = peerOps;
    this.#sendDecisions(join);
    this.#finish(join);
  }

  /**
   * Also takes back the names of lost members from an Erlang peer, which would keep them. When such a member
   * joins that peer later, both have the name, so the peer would not tell the nodes that have deleted it.
   *
   * If the lost member belongs to the peer's partition, its names must stay. So this node first waits for the
   * peer's `resolved`, which lists that partition. An Erlang node sends it without waiting for ours.
   */
  #sendDecisions(join: Join): void {
    const { members, actions, table, isBeamish } = this.#o;
    const { node, hello, peerOps } = join;
    if (peerOps === undefined) return;
    const lost = isBeamish(node) ? [] : this.#lostNames(join);
    if (lost.length > 0 && join.resolved === undefined) return;
    const retractions = lost.filter(({ pid }) => !hasMember(join, pid.node)).map(({ name }) => ({ name }));
    const changes = [...peerOps, ...retractions];
    const external = [...table.external.values()];
    const message = resolved(members.self, changes, members.list(), members.vsn(node), external, hello!.tag);
    actions.cast('server', node, message);
    join.peerOps = undefined;
  }

  /** The names that the peer has only from this node, and whose member this node has lost since. */
  #lostNames({ sent, membersAtLock, names }: Join): NameEntry[] {
    const gone = new Set(membersAtLock.filter((node) => !this.#o.members.known.has(node)));
    if (gone.size === 0) return [];
    const lost = new TermMap<NameEntry>();
    for (const entry of sent.values()) if (gone.has(entry.pid.node)) lost.set(entry.name, entry);
    for (const { name } of names!) lost.delete(name);
    return [...lost.values()];
  }

  resolved(message: Resolved): void {
    const join = this.#current(message.node, message.myTag);
    if (join === undefined || join.lock === undefined) return;
    join.resolved = message;
    this.#sendDecisions(join);
    this.#finish(join);
  }

  // ---- step 5: the partitions are one

  #finish(join: Join): void {
    const { members, actions, writer, locker, table } = this.#o;
    const { node, lock, hello, conflicts, ops: ownOps, resolved: theirs } = join;
    if (ownOps === undefined || theirs === undefined) return;
    // A lost member that returns with the peer's partition gets its names back.
    const regained = this.#lostNames(join)
      .filter(({ name, pid }) => hasMember(join, pid.node) && table.get(name) === undefined)
      .map((entry) => ({ name: entry.name, insert: entry }));
    const ops = [...regained, ...ownOps, ...theirs.ops];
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

  /** Returns undefined if the message belongs to an earlier join, and frees the lock of that join. */
  #current(node: string, myTag: unknown): Join | undefined {
    const join = this.#joins.get(node);
    if (join !== undefined && join.myTag === myTag && join.hello !== undefined) return join;
    if (typeof myTag === 'number') this.#o.locker.joinEnded(node, myTag);
    return undefined;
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

/** Whether the peer's `resolved` lists the node as a member of the peer's partition. */
function hasMember(join: Join, node: string): boolean {
  return join.resolved?.members.some(([one]) => one === node) ?? false;
}

const SYNCED = { done: true, holder: undefined } as const;
