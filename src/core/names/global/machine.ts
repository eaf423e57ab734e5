/**
 * The state machine of the name server. It does no I/O and reads no clock, so that tests can try every order
 * of events.
 *
 * Each event goes to the part of the protocol that handles it: `joins.ts` joins two partitions, `locker.ts`
 * locks their names meanwhile, `registrar.ts` changes names, `requests.ts` answers the calls of name servers,
 * and `partitions.ts` knows which nodes are members of this node's partition.
 */
import type { Random } from '../../platform/index.ts';
import type { Pid } from '../../term/identifiers.ts';
import { type Action, Actions, type Replies } from './actions.ts';
import { Joins } from './joins.ts';
import { Locker } from './locker.ts';
import { LockTable } from './locks.ts';
import { type GlobalMessage, type Lock, readMessage } from './messages.ts';
import { type NameTable, NameWriter } from './names.ts';
import { Members, Partitions } from './partitions.ts';
import { type Change, Registrar } from './registrar.ts';
import { MALFORMED, Requests } from './requests.ts';
import type { Watched } from './watched.ts';

/** Each name in the table adds this to every time limit for a peer. OTP 25 needs 4.6 s for 10,000 names. */
export const MS_PER_NAME = 5;

interface MachineOptions {
  readonly self: string;
  readonly pids: { readonly server: Pid; readonly locker: Pid };
  readonly startHolder: () => Pid;
  readonly table: NameTable;
  readonly random: Random;
  readonly isBeamish: (node: string) => boolean;
  readonly isAlive: (pid: Pid) => boolean;
  readonly watched?: Watched;
  readonly preventOverlappingPartitions: boolean;
  /** How long a join may keep the lock before this node disconnects from the peer. */
  readonly joinLimitMs: number;
  /** A number that no earlier name server of this node has had. */
  readonly incarnation: number;
}

export type GlobalEvent =
  | { readonly type: 'nodeup'; readonly node: string }
  /** `replaced`: the node has connected again, and the new connection has replaced the old connection. */
  | { readonly type: 'nodedown'; readonly node: string; readonly replaced?: boolean }
  | { readonly type: 'unreachable'; readonly node: string; readonly why: string }
  /** A message from another name server or locker. Of a cast, only the part inside `{'$gen_cast', …}`. */
  | { readonly type: 'message'; readonly message: unknown }
  /** `isLost`: only the node of the process is lost. */
  | { readonly type: 'down'; readonly pid: Pid; readonly isLost?: boolean }
  /** The answers of `Watched` may have changed. */
  | { readonly type: 'check' }
  | { readonly type: 'replies'; readonly id: number; readonly replies: Replies }
  | { readonly type: 'no_reply'; readonly nodes: readonly string[] }
  | { readonly type: 'timeout'; readonly timer: number }
  | {
      readonly type: 'clashes_resolved';
      readonly node: string;
      readonly tag: number;
      readonly answers: readonly unknown[];
    }
  /** Requests of this node's program. The action `settle` answers them. */
  | { readonly type: 'change'; readonly request: number; readonly change: Change }
  | { readonly type: 'sync'; readonly request: number; readonly nodes: readonly string[] }
  | { readonly type: 'withdraw'; readonly request: number };

export type MachineView = Pick<GlobalMachine, 'known' | 'synced' | 'unsynced' | 'membersOf' | 'awaited'>;

export class GlobalMachine {
  readonly #table: NameTable;
  readonly #members: Members;
  readonly #locks = new LockTable();
  readonly #actions: Actions;
  readonly #writer: NameWriter;
  readonly #locker: Locker;
  readonly #registrar: Registrar;
  readonly #joins: Joins;
  readonly #partitions: Partitions;
  readonly #requests: Requests;
  /** The connected nodes that are not watched. */
  readonly #unwatched = new Set<string>();
  /** Lost nodes that are still awaited. Their loss is reported if they do not come back. */
  readonly #unreported = new Set<string>();

  constructor(options: MachineOptions) {
    const { self, pids, table, random, startHolder } = options;
    this.#table = table;
    const locks = this.#locks;
    const members = new Members(self, options.watched);
    this.#members = members;
    const actions = new Actions(
      self,
      (request, from) => this.#requests.serve(request, from),
      (node) => members.connected.has(node) || members.known.has(node),
    );
    this.#actions = actions;
    const writer = new NameWriter(table, locks, actions, members.watched.isCutOff);
    this.#writer = writer;
    const joinLimitMs = () => options.joinLimitMs + MS_PER_NAME * table.size;
    const giveUp = (node: string, why: string): void =>
      members.connected.has(node) ? this.#giveUp(node, why) : this.#unreachable(node, why);
    const locker = new Locker({
      self,
      members,
      giveUp,
      locks,
      actions,
      startHolder,
      pid: pids.locker,
      random,
      joinLimitMs,
      locked: (node, myTag, lock) => this.#joins.locked(node, myTag, lock),
      stuck: (node) => this.#giveUp(node, 'it has locked the global names for too long'),
    });
    this.#locker = locker;
    this.#registrar = new Registrar({
      self,
      locks,
      actions,
      startHolder,
      members,
      table,
      requester: pids.server,
      random,
      isAlive: options.isAlive,
      joinLimitMs,
      giveUp,
    });
    this.#requests = new Requests({ members, table, locks, writer, actions, registrar: this.#registrar });
    this.#joins = new Joins({
      members,
      table,
      writer,
      locker,
      lockerPid: pids.locker,
      actions,
      joinLimitMs,
      stuck: (node) => this.#giveUp(node, 'it takes too long to exchange global names with this node'),
      isBeamish: options.isBeamish,
      forget: (node) => this.#forgetMember(node),
      repair: (entry) => this.#registrar.repair(entry.name, entry),
    });
    this.#partitions = new Partitions({
      members,
      actions,
      enabled: options.preventOverlappingPartitions,
      incarnation: options.incarnation,
      forget: (node) => this.#forget(node),
    });
  }

  /** The other members of this node's partition. */
  get known(): string[] {
    return [...this.#members.known.keys()];
  }

  /** Whether a node is a member to which this node has not connected yet. */
  isNewMember(node: string): boolean {
    return this.#members.isUnconnected(node);
  }

  /** The nodes for which changes of names wait. */
  get awaited(): string[] {
    return this.#registrar.awaited;
  }

  isSynced(node: string): boolean {
    return this.#members.known.has(node) && this.#members.synced.has(node);
  }

  userLockOf(pid: Pid): Lock | undefined {
    return this.#locks.userLockOf(pid);
  }

  membersOf(node: string): readonly string[] | undefined {
    return this.#joins.membersOf(node);
  }

  get synced(): string[] {
    return [...this.#members.synced];
  }

  get unsynced(): string[] {
    return [...this.#members.connected].filter((node) => !this.#members.synced.has(node));
  }

  get isLocked(): boolean {
    return this.#locks.isGlobalSet;
  }

  get isQuiet(): boolean {
    return this.#joins.isIdle && this.#locker.isIdle && !this.#locks.isGlobalSet;
  }

  /**
   * Monitors the processes whose names an earlier name server left in the table.
   * @param missed - the watched members of that name server
   */
  start(missed: readonly string[] = []): Action[] {
    for (const node of missed) this.#members.missed.add(node);
    for (const { pid } of this.#table.all()) this.#actions.monitor(pid);
    return this.#actions.take();
  }

  step(event: GlobalEvent): Action[] {
    this.#handle(event);
    this.#registrar.check();
    this.#locker.gate.check();
    return this.#actions.take();
  }

  serve(request: unknown, from: Pid): { readonly reply: unknown; readonly actions: Action[] } {
    const reply = this.#requests.serve(request, from);
    if (reply === MALFORMED) this.#countMalformed();
    this.#registrar.retryIfFreed();
    return { reply, actions: this.#actions.take() };
  }

  #handle(event: GlobalEvent): void {
    switch (event.type) {
      case 'nodeup':
        this.#members.connected.add(event.node);
        this.#members.removing.delete(event.node);
        this.#unreported.delete(event.node);
        if (!this.#members.watched.isWatched(event.node)) this.#unwatched.add(event.node);
        this.#joins.nodeUp(event.node);
        return;
      case 'nodedown':
        if (this.#members.connected.delete(event.node)) this.#nodeDown(event.node, event.replaced);
        return;
      case 'check':
        for (const node of this.#unreported) this.#report(node);
        return;
      case 'unreachable':
        if (this.#members.isUnconnected(event.node)) this.#unreachable(event.node, event.why);
        return;
      case 'message':
        this.#receive(event.message);
        return;
      case 'down':
        this.#actions.processEnded(event.pid);
        this.#locks.processEnded(event.pid);
        this.#writer.deleteOf(event.pid, event.isLost);
        this.#requests.repairChangesOf(event.pid);
        return;
      case 'replies':
        this.#actions.replied(event.id, event.replies);
        return;
      case 'no_reply':
        for (const node of event.nodes) this.#giveUp(node, 'its name server does not answer');
        return;
      case 'timeout':
        this.#actions.timedOut(event.timer);
        return;
      case 'clashes_resolved':
        this.#joins.clashesResolved(event.node, event.tag, event.answers);
        return;
      case 'change':
        this.#registrar.change(event.request, event.change);
        return;
      case 'sync':
        this.#joins.sync(event.request, event.nodes);
        return;
      case 'withdraw':
        this.#registrar.withdraw(event.request);
        this.#joins.withdraw(event.request);
        return;
      default:
        event satisfies never;
    }
  }

  #countMalformed(): void {
    this.#actions.count('global.ignored.malformed');
  }

  #giveUp(node: string, why: string): void {
    if (!this.#members.connected.has(node)) return;
    this.#actions.count('global.given_up');
    const text = `disconnecting ${node}: ${why}. Check whether that node is suspended or overloaded`;
    this.#actions.add({ type: 'warn', text });
    this.#actions.add({ type: 'disconnect', node, isFinal: true });
  }

  #unreachable(node: string, why: string): void {
    const text = `cannot connect to ${node}, although another node of the cluster is connected to it: ${why}`;
    this.#actions.add({ type: 'info', text });
    this.#nodeDown(node);
  }

  #nodeDown(node: string, replaced = false): void {
    const wasRemoved = this.#members.removing.delete(node);
    this.#forget(node);
    // A node whose connection was replaced is not lost. After a report, other members would disconnect it.
    if (!wasRemoved && !replaced) this.#report(node);
    this.#unwatched.delete(node);
  }

  /** Nodes that watch each other need no report: they ask each other before they give out a name. */
  #report(node: string): void {
    const members = this.#members;
    if (members.watched.isAwaited(node)) {
      this.#unreported.add(node);
      return;
    }
    this.#unreported.delete(node);
    if ([...this.#unwatched].some((one) => one === node || members.vsn(one) > 0)) this.#partitions.lost(node);
  }

  #forget(node: string): void {
    this.#joins.nodeDown(node);
    this.#forgetMember(node);
  }

  #forgetMember(node: string): void {
    const { known, missed, watched } = this.#members;
    if (known.has(node) && watched.isWatched(node)) missed.add(node);
    this.#registrar.forget(node);
    this.#locker.removeKnown(node);
    this.#writer.deleteOfNode(node);
    this.#members.known.delete(node);
    this.#members.pending.delete(node);
  }

  // ---- messages

  #receive(term: unknown): void {
    const message = readMessage(term, () => this.#countMalformed());
    // Only `lost_connection` may come from a `node` that is not connected, because members forward it.
    if (message?.type === 'lost_connection') this.#partitions.lostConnection(message);
    else if (message === undefined || !this.#members.connected.has(message.node)) this.#countMalformed();
    else this.#route(message);
  }

  #route(message: Exclude<GlobalMessage, { type: 'lost_connection' }>): void {
    const joins = this.#joins;
    switch (message.type) {
      case 'init_connect':
        joins.initConnect(message);
        return;
      case 'init_connect_ack':
        joins.initConnectAck(message.node, message.myTag, message.peerTag);
        return;
      case 'cancel_connect':
        joins.cancelConnect(message.node, message.myTag);
        return;
      case 'lock_set':
        if (message.myTag === undefined || joins.isCurrent(message.node, message.myTag))
          this.#locker.lockSet(message);
        return;
      case 'exchange':
        joins.exchange(message.node, message.names, message.myTag);
        return;
      case 'resolved':
        joins.resolved(message);
        return;
      case 'new_nodes':
        if (this.#requests.heeds(message.node)) joins.newNodes(message);
        return;
      case 'in_sync':
        joins.inSync(message.node, message.isMember);
        return;
      case 'remove_connection':
        this.#partitions.removeConnection(message.node);
        return;
      default:
        message satisfies never;
    }
  }
}
