/**
 * The state machine of the name server. It does no I/O and reads no clock, so that tests can try every order
 * of events.
 *
 * A partition is a set of connected nodes that share their global names. Each event goes to the part of the
 * protocol that handles it: `joins.ts` joins two partitions, `locker.ts` locks their names meanwhile,
 * `registrar.ts` changes names, and `partitions.ts` knows which nodes are members of this node's partition.
 */
import type { Random } from '../../platform/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { isTerm } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { type Action, Actions, type Replies } from './actions.ts';
import { Joins } from './joins.ts';
import { Locker } from './locker.ts';
import { LockTable } from './locks.ts';
import { GLOBAL, type GlobalMessage, HELD, type Lock, readLock, readMessage, VSN, WAIT } from './messages.ts';
import { type NameTable, NameWriter } from './names.ts';
import { Members, Partitions } from './partitions.ts';
import { type Change, Registrar } from './registrar.ts';
import type { Watched } from './watched.ts';

/**
 * Every time limit for a peer is this much longer for each name in the table. OTP 25 needs 4.6 s to add
 * 10,000 names.
 */
export const MS_PER_NAME = 5;

export const MALFORMED: unique symbol = Symbol('malformed');

const YES = atom('yes');
const OK = atom('ok');

export interface MachineOptions {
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
  /**
   * A message from another name server or locker. Of a cast, it is only the part inside `{'$gen_cast', …}`.
   */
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
  readonly #self: string;
  readonly #table: NameTable;
  readonly #members: Members;
  readonly #locks = new LockTable();
  readonly #actions: Actions;
  readonly #writer: NameWriter;
  readonly #locker: Locker;
  readonly #registrar: Registrar;
  readonly #joins: Joins;
  readonly #partitions: Partitions;
  /**
   * For each process of another node that holds the lock on names, the names that it has changed. Some
   * members may not have these changes yet.
   */
  readonly #changes = new Map<Pid, unknown[]>();
  /** The connected nodes that are not watched. */
  readonly #unwatched = new Set<string>();
  /** Lost nodes that are still awaited. Their loss is reported if they do not come back. */
  readonly #unreported = new Set<string>();

  constructor(options: MachineOptions) {
    const { self, pids, table, random, startHolder } = options;
    this.#self = self;
    this.#table = table;
    const locks = this.#locks;
    const members = new Members(self, options.watched);
    this.#members = members;
    const actions = new Actions(
      self,
      (request, from) => this.#serve(request, from),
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

  /** Whether names are being changed or exchanged. */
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
    const reply = this.#serve(request, from);
    if (reply === MALFORMED) this.#countMalformed();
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
        this.#repairChangesOf(event.pid);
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
    // If a new connection has replaced the old connection, the node is not lost. After a report, other
    // members would disconnect it.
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
    // Members forward `lost_connection`, so its `node` need not be connected to us. All other messages must
    // come from a connected node.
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
        if (this.#heeds(message.node)) joins.newNodes(message);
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

  // ---- calls

  #serve(request: unknown, from: Pid): unknown {
    if (request instanceof Atom) return this.#query(request.name);
    if (!(request instanceof Tuple) || !(request.elements[0] instanceof Atom)) return MALFORMED;
    const [{ name: type }, ...args] = request.elements as readonly [Atom, ...unknown[]];
    switch (`${type}/${args.length}`) {
      case 'register/3':
        return this.#register(args, from) ? YES : MALFORMED;
      case 'register_ext/4': {
        const [name, pid, , node] = args;
        if (!(node instanceof Atom) || !this.#register(args, from)) return MALFORMED;
        if (this.#table.get(name)?.pid === pid) this.#table.external.set(name, tuple(name, pid as Pid, node));
        return YES;
      }
      case 'unregister/1':
        if (!isTerm(args[0])) return MALFORMED;
        this.#change(args[0], from, () => this.#writer.delete(args[0]));
        return OK;
      case 'beamish_held/1': {
        const [names] = args;
        if (!Array.isArray(names) || !names.every(isTerm)) return MALFORMED;
        return names.map((name) => this.#holderFor(from.node, name));
      }
      case 'beamish_keep/1':
      case 'set_lock/1': {
        const lock = readLock(args[0]);
        return lock === undefined ? MALFORMED : this.#setLock(lock, from, type === 'beamish_keep');
      }
      case 'del_lock/1': {
        const lock = readLock(args[0]);
        if (lock === undefined) return MALFORMED;
        if (this.#locks.delete(lock, from)) this.#actions.demonitor(from);
        if (!this.#locks.holdsGlobal(from)) this.#changes.delete(from);
        return true;
      }
      default:
        return MALFORMED;
    }
  }

  /** A node without a majority keeps the names of silent nodes. They hold up no node that has a majority. */
  #holderFor(asker: string, name: unknown): Pid | false {
    const { whereis, isUnreached, isUninformed } = this.#members.watched;
    const pid = whereis(name);
    return pid !== undefined && (!isUnreached(pid.node) || isUninformed(asker)) && pid;
  }

  #setLock(lock: Lock, from: Pid, isRenewal: boolean): unknown {
    const { watched } = this.#members;
    const [resource] = lock.elements;
    if (resource === GLOBAL && watched.isCutOff(from.node)) return false;
    if (resource !== GLOBAL && !isRenewal && watched.isUninformed(from.node)) return WAIT;
    const outcome = this.#locks.set(lock, from);
    if (outcome === 'set') this.#actions.monitor(from);
    if (!isRenewal || outcome === 'set') return outcome !== 'refused';
    return outcome === 'held' ? HELD : this.#locks.holderOf(resource);
  }

  #query(type: string): unknown {
    switch (type) {
      case 'get_known':
        return this.known.map(atom);
      case 'get_synced':
        return this.synced.map(atom);
      case 'get_protocol_version':
        return VSN;
      case 'get_names_ext':
        return [...this.#table.external.values()];
      default:
        return MALFORMED;
    }
  }

  #register([name, pid, resolver]: readonly unknown[], from: Pid): boolean {
    if (!isTerm(name) || !(pid instanceof Pid) || !isTerm(resolver)) return false;
    this.#change(name, from, () => this.#writer.insert(name, pid, resolver, from));
    return true;
  }

  #isMember(node: string): boolean {
    return node === this.#self || this.#members.known.has(node);
  }

  /**
   * A node can count this node as a member by mistake, for example from before a restart. It has not seen the
   * names of our partition, so it can neither take them away nor bring in members, which would take them for
   * free. The join that follows compares the names, and resolves conflicts.
   */
  #heeds(sender: string): boolean {
    if (this.#isMember(sender)) return true;
    this.#actions.count('global.ignored.late');
    return false;
  }

  #change(name: unknown, from: Pid, apply: () => void): void {
    if (!this.#hasLock(from)) return;
    const holder = this.#table.get(name)?.pid;
    const isOurs = holder !== undefined && this.#isMember(holder.node);
    if (!isOurs || this.#heeds(from.node)) apply();
    this.#remember(from, name);
    // The sender may have lost a member. Witnesses tell that member the names of the sender's processes. This
    // node passes on the changes of all other names.
    const entry = this.#table.get(name);
    const isOfOthers = [holder, entry?.pid].some((pid) => pid !== undefined && pid.node !== from.node);
    if (entry?.pid !== holder && isOfOthers && from.node !== this.#self)
      if (this.#members.watched.isIncomplete(from.node)) this.#registrar.repair(name, entry);
  }

  /**
   * A change whose sender no longer has the lock is ignored. Such a change has waited for a connection, and
   * another process may have got the name meanwhile. The next join tells the sender which process has the
   * name.
   */
  #hasLock(from: Pid): boolean {
    if (this.#locks.holdsGlobal(from)) return true;
    this.#actions.count('global.ignored.late');
    return false;
  }

  #remember(registrar: Pid, name: unknown): void {
    if (registrar.node === this.#self) return;
    // The sender counts this node as a member, but is none of ours. It may not reach our members, and
    // those that still count it as a member accept a change that this node has ignored.
    if (!this.#members.known.has(registrar.node)) this.#registrar.repair(name, this.#table.get(name));
    const names = this.#changes.get(registrar);
    if (names === undefined) this.#changes.set(registrar, [name]);
    else names.push(name);
  }

  /**
   * If the process that changes names ends before it has told all members about a change, each member that
   * has the change sends the change to the other members.
   */
  #repairChangesOf(registrar: Pid): void {
    const names = this.#changes.get(registrar);
    this.#changes.delete(registrar);
    for (const name of names ?? []) this.#registrar.repair(name, this.#table.get(name));
  }
}
