/**
 * The state machine of one scope, as in OTP's `pg` (kernel/src/pg.erl). It does no I/O.
 *
 * Scopes find each other with `discover`, which a scope sends to every visible node that is connected. The
 * receiver answers with all its local members (`sync`), monitors the sender, and sends `discover` back if it
 * did not know the sender. From then on, both send each other their joins and leaves. When a scope process
 * ends or is disconnected, the other scopes drop its members.
 *
 * This class differs from OTP in two ways, but it sends no message that OTP does not know:
 *
 * - A peer gets changes only after it has our `sync`. Until then, it gets a `sync` instead of the change. (A
 *   scope of OTP 25 crashes if a process leaves a group that the scope does not know.)
 * - A node that has not answered `discover` yet also gets changes. So if a program changes a group and then
 *   sends a message to this node, the change arrives first.
 */
import { ByPid } from '../../term/by-pid.ts';
import type { Pid } from '../../term/identifiers.ts';
import { TermMap } from '../../term/term-map.ts';
import type { Tuple } from '../../term/tuple.ts';
import { Members } from './members.ts';
import {
  discoverMessage,
  type GroupChange,
  type GroupPids,
  joinMessage,
  leaveMessage,
  readPgMessage,
  syncMessage,
} from './messages.ts';

/** How long a node may take to answer `discover`. Many nodes do not have the scope and never answer. */
const ANSWER_LIMIT_MS = 5_000;
/** Longer lists of pids are split, because later messages could overtake the fragments of a long one. */
const PIDS_PER_MESSAGE = 1_000;
/** How many lost peers are remembered. Most of them have ended, and never come back. */
const MAX_LOST_PEERS = 1_000;

export type ScopeEvent =
  /** `nodes` are the connected visible nodes. */
  | { readonly type: 'start'; readonly self: Pid; readonly nodes: readonly string[] }
  /** The scope process has ended. Local members stay in their groups. */
  | { readonly type: 'stop' }
  | { readonly type: 'nodeup'; readonly node: string }
  | { readonly type: 'nodedown'; readonly node: string }
  | { readonly type: 'timeout'; readonly node: string }
  /** A message from another scope process. Of a cast, it is only the part inside `{'$gen_cast', …}`. */
  | { readonly type: 'message'; readonly message: unknown }
  /** A monitored process has ended or is disconnected. */
  | { readonly type: 'down'; readonly pid: Pid }
  /** `group` must have an Erlang term. */
  | { readonly type: 'join' | 'leave'; readonly group: unknown; readonly pids: readonly Pid[] };

export type ScopeAction =
  /** `to` is a scope process, or the name of a node. The message is dropped if the node is not connected. */
  | { readonly type: 'send'; readonly to: Pid | string; readonly message: Tuple }
  | { readonly type: 'monitor'; readonly pid: Pid }
  | { readonly type: 'demonitor'; readonly pid: Pid }
  /**
   * A peer that was lost has sent its members. It does that for each of our two `discover` messages, and has
   * our members by the second time.
   */
  | { readonly type: 'peer_back'; readonly pid: Pid }
  | { readonly type: 'start_timer'; readonly node: string; readonly delayMs: number }
  /** Tells this node's listeners, after the change was sent to other nodes. */
  | {
      readonly type: 'notify';
      readonly change: 'join' | 'leave';
      readonly group: unknown;
      readonly pids: readonly Pid[];
    }
  | { readonly type: 'ignore'; readonly why: 'malformed' | 'unknown_peer' };

interface Group {
  readonly term: unknown;
  local: Members | undefined;
  remote: Map<Peer, Members> | undefined;
}

/** Another node, which gets our changes. Instead of the first change, it gets all our members. */
interface Receiver {
  hasOurMembers: boolean;
}

/** A scope process on another node. */
interface Peer extends Receiver {
  readonly pid: Pid;
  readonly groups: Map<Group, Members>;
}

export class ScopeMachine {
  #self: Pid | undefined = undefined;
  readonly #groups = new TermMap<Group>();
  /** The groups of each local member. A group is in the list once for each membership. */
  readonly #local = new ByPid<Group>();
  readonly #peers = new Map<Pid, Peer>();
  /** Nodes that have not answered `discover` yet. */
  readonly #asked = new Map<string, Receiver>();
  /** Peers that were lost at some time, the latest last. A node that restarts has another pid. */
  readonly #lost = new Set<Pid>();
  #actions: ScopeAction[] = [];

  step(event: ScopeEvent): readonly ScopeAction[] {
    this.#actions = [];
    this.#handle(event);
    return this.#actions;
  }

  members(group: unknown): Pid[] {
    const found = this.#groups.get(group);
    const list = found?.local?.toArray() ?? [];
    for (const members of found?.remote?.values() ?? []) for (const pid of members.toArray()) list.push(pid);
    return list;
  }

  localMembers(group: unknown): Pid[] {
    return this.#groups.get(group)?.local?.toArray() ?? [];
  }

  which(): unknown[] {
    return Array.from(this.#groups.values(), ({ term }) => term);
  }

  whichLocal(): unknown[] {
    return [...this.#groups.values()].filter(({ local }) => local !== undefined).map(({ term }) => term);
  }

  peers(): Pid[] {
    return [...this.#peers.keys()];
  }

  #handle(event: ScopeEvent): void {
    switch (event.type) {
      case 'start':
        this.#self = event.self;
        for (const pid of this.#local.pids()) this.#add({ type: 'monitor', pid });
        for (const node of event.nodes) this.#discover(node);
        return;
      case 'stop':
        this.#self = undefined;
        this.#asked.clear();
        for (const peer of [...this.#peers.values()]) this.#drop(peer);
        return;
      case 'nodeup':
        this.#discover(event.node);
        return;
      case 'nodedown':
      case 'timeout':
        this.#asked.delete(event.node);
        return;
      case 'message':
        this.#receive(event.message);
        return;
      case 'down':
        this.#down(event.pid);
        return;
      case 'join':
        this.#join(event.group, event.pids);
        return;
      case 'leave':
        this.#leave(event.group, event.pids);
        return;
      default:
        event satisfies never;
    }
  }

  #add(action: ScopeAction): void {
    this.#actions.push(action);
  }

  // ---- processes of this node

  #join(term: unknown, pids: readonly Pid[]): void {
    if (pids.length === 0) return;
    const group = this.#group(term);
    group.local ??= new Members();
    for (const pid of pids) {
      group.local.add(pid);
      if (this.#local.add(pid, group)) this.#add({ type: 'monitor', pid });
    }
    this.#sendChange((self) => inParts(pids).map((part) => joinMessage(self, term, part)));
    this.#add({ type: 'notify', change: 'join', group: term, pids });
  }

  #leave(term: unknown, pids: readonly Pid[]): void {
    const group = this.#groups.get(term);
    if (group?.local === undefined) return;
    const left: Pid[] = [];
    for (const pid of pids) {
      if (!group.local.remove(pid)) continue;
      left.push(pid);
      if (this.#local.remove(pid, group)) this.#add({ type: 'demonitor', pid });
    }
    if (left.length === 0) return;
    this.#deleteIfEmpty(group);
    this.#sendChange((self) => inParts(left).map((part) => leaveMessage(self, part, [group.term])));
    this.#add({ type: 'notify', change: 'leave', group: group.term, pids: left });
  }

  /** `pid` is a scope process of another node, or a local member. */
  #down(pid: Pid): void {
    const peer = this.#peers.get(pid);
    if (peer !== undefined) this.#drop(peer);
    const groups = this.#local.of(pid);
    if (groups.length === 0) return;
    this.#local.delete(pid);
    for (const group of groups) {
      group.local!.remove(pid);
      this.#deleteIfEmpty(group);
    }
    // As in OTP, the group that the process joined last comes first.
    const terms = groups.map((group) => group.term).reverse();
    this.#sendChange((self) => [leaveMessage(self, [pid], terms)]);
    for (const group of terms) this.#add({ type: 'notify', change: 'leave', group, pids: [pid] });
  }

  // ---- scope processes of other nodes

  #discover(node: string): void {
    this.#add({ type: 'send', to: node, message: discoverMessage(this.#self!) });
    // If the other node has sent its `discover` first, its scope process is known already.
    for (const pid of this.#peers.keys()) if (pid.node === node) return;
    this.#asked.set(node, { hasOurMembers: false });
    this.#add({ type: 'start_timer', node, delayMs: ANSWER_LIMIT_MS });
  }

  #receive(term: unknown): void {
    const message = readPgMessage(term);
    if (message === undefined || message.peer.node === this.#self?.node)
      this.#add({ type: 'ignore', why: 'malformed' });
    else if (message.type === 'discover') this.#discovered(message.peer);
    else if (message.type === 'sync') this.#synced(message.peer, message.groups);
    else this.#changed(message.peer, message.changes);
  }

  #discovered(pid: Pid): void {
    const known = this.#peers.get(pid);
    const peer = known ?? this.#addPeer(pid);
    // A peer drops the members that a `sync` does not list. So if it already has our members, it gets all of
    // them in one message.
    if (peer.hasOurMembers)
      this.#add({ type: 'send', to: pid, message: syncMessage(this.#self!, this.#localGroups()) });
    else this.#sendMembers(pid, peer);
    if (known !== undefined) return;
    this.#add({ type: 'monitor', pid });
    this.#add({ type: 'send', to: pid, message: discoverMessage(this.#self!) });
  }

  #addPeer(pid: Pid): Peer {
    const hasOurMembers = this.#asked.get(pid.node)?.hasOurMembers ?? false;
    const peer: Peer = { pid, groups: new Map(), hasOurMembers };
    this.#asked.delete(pid.node);
    this.#peers.set(pid, peer);
    return peer;
  }

  /** Replaces all members that a peer had before. */
  #synced(pid: Pid, groups: readonly GroupPids[]): void {
    const known = this.#peers.get(pid);
    const peer = known ?? this.#addPeer(pid);
    if (known === undefined) this.#add({ type: 'monitor', pid });
    const next = new Map<Group, readonly Pid[]>();
    for (const { group, pids } of groups) if (pids.length > 0) next.set(this.#group(group), pids);
    for (const [group, members] of [...peer.groups])
      if (!next.has(group)) this.#remoteLeave(peer, group, members.toArray());
    for (const [group, pids] of next) {
      const { joined, left } = difference(peer.groups.get(group)?.toArray() ?? [], pids);
      if (left.length > 0) this.#remoteLeave(peer, group, left);
      if (joined.length > 0) this.#remoteJoin(peer, group, joined);
    }
    if (this.#lost.has(pid)) this.#add({ type: 'peer_back', pid });
  }

  #changed(pid: Pid, changes: readonly GroupChange[]): void {
    const peer = this.#peers.get(pid);
    if (peer === undefined) {
      this.#add({ type: 'ignore', why: 'unknown_peer' });
      return;
    }
    for (const { group, joined, left } of changes) {
      if (joined.length > 0) this.#remoteJoin(peer, this.#group(group), joined);
      const known = this.#groups.get(group);
      if (known !== undefined && left.length > 0) this.#remoteLeave(peer, known, left);
    }
  }

  #remoteJoin(peer: Peer, group: Group, pids: readonly Pid[]): void {
    let members = peer.groups.get(group);
    if (members === undefined) {
      members = new Members();
      // The group may have been deleted with its last member.
      this.#groups.set(group.term, group);
      peer.groups.set(group, members);
      group.remote ??= new Map();
      group.remote.set(peer, members);
    }
    for (const pid of pids) members.add(pid);
    this.#add({ type: 'notify', change: 'join', group: group.term, pids });
  }

  #remoteLeave(peer: Peer, group: Group, pids: readonly Pid[]): void {
    const members = peer.groups.get(group);
    if (members === undefined) return;
    const left = pids.filter((pid) => members.remove(pid));
    if (left.length === 0) return;
    if (members.size === 0) {
      peer.groups.delete(group);
      group.remote!.delete(peer);
      this.#deleteIfEmpty(group);
    }
    this.#add({ type: 'notify', change: 'leave', group: group.term, pids: left });
  }

  #drop(peer: Peer): void {
    this.#peers.delete(peer.pid);
    this.#lost.delete(peer.pid);
    this.#lost.add(peer.pid);
    if (this.#lost.size > MAX_LOST_PEERS) this.#lost.delete(this.#lost.values().next().value!);
    for (const [group, members] of [...peer.groups]) this.#remoteLeave(peer, group, members.toArray());
  }

  // ---- messages to other scopes

  #sendChange(messagesOf: (self: Pid) => readonly Tuple[]): void {
    if (this.#self === undefined) return;
    const messages = messagesOf(this.#self);
    for (const receivers of [this.#peers, this.#asked])
      for (const [to, receiver] of receivers)
        if (!receiver.hasOurMembers) this.#sendMembers(to, receiver);
        else for (const message of messages) this.#add({ type: 'send', to, message });
  }

  /** Sends a `sync`, and `join` messages for the members that do not fit into it. */
  #sendMembers(to: Pid | string, receiver: Receiver): void {
    receiver.hasOurMembers = true;
    const self = this.#self!;
    const first: GroupPids[] = [];
    const later: Tuple[] = [];
    let free = PIDS_PER_MESSAGE;
    for (const { group, pids } of this.#localGroups()) {
      const fitting = pids.slice(0, free);
      free -= fitting.length;
      if (fitting.length > 0) first.push({ group, pids: fitting });
      for (const part of inParts(pids.slice(fitting.length))) later.push(joinMessage(self, group, part));
    }
    this.#add({ type: 'send', to, message: syncMessage(self, first) });
    for (const message of later) this.#add({ type: 'send', to, message });
  }

  #localGroups(): GroupPids[] {
    const groups: GroupPids[] = [];
    for (const { term, local } of this.#groups.values())
      if (local !== undefined) groups.push({ group: term, pids: local.toArray() });
    return groups;
  }

  // ---- groups

  #group(term: unknown): Group {
    let group = this.#groups.get(term);
    if (group === undefined) {
      group = { term, local: undefined, remote: undefined };
      this.#groups.set(term, group);
    }
    return group;
  }

  #deleteIfEmpty(group: Group): void {
    if (group.local?.size === 0) group.local = undefined;
    if (group.remote?.size === 0) group.remote = undefined;
    if (group.local === undefined && group.remote === undefined) this.#groups.delete(group.term);
  }
}

function inParts(pids: readonly Pid[]): (readonly Pid[])[] {
  const parts: (readonly Pid[])[] = [];
  for (let i = 0; i < pids.length; i += PIDS_PER_MESSAGE) parts.push(pids.slice(i, i + PIDS_PER_MESSAGE));
  return parts;
}

/** Compares two lists of members, in which a process can occur several times. */
function difference(before: readonly Pid[], after: readonly Pid[]): { joined: Pid[]; left: Pid[] } {
  const rest = new Members();
  for (const pid of before) rest.add(pid);
  return { joined: after.filter((pid) => !rest.remove(pid)), left: rest.toArray() };
}
