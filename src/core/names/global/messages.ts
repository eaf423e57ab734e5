/**
 * The messages between name servers. Each side of a join chooses a tag for the join: `myTag` is the tag of
 * this node, `peerTag` the tag of the other node.
 *
 * @see OTP, lib/kernel/src/global.erl, "Messages in the protocol"
 */

import { isNodeName } from '../../node-name.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { isTerm } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';

/** OTP 25 to 29 use the same version of the protocol. */
export const VSN = 8;
/** From this version on, `init_connect_ack` confirms a join and `cancel_connect` cancels it. */
export const VERIFY_CONNECT_VSN = 8;
/** From this version on, nodes report lost connections to each other, and send the versions of members. */
export const PARTITIONS_VSN = 7;
/** From this version on, lockers send their messages through the name servers. */
export const PROXY_VSN = 6;
/** The version of OTP 23. Older nodes are refused. */
const OLDEST_VSN = 5;

const MAX_MEMBERS = 4_096;

export const GLOBAL_NAME_SERVER = 'global_name_server';
/** The resource of the lock that protects all names. */
export const GLOBAL = atom('global');

const INSERT = atom('insert');
const DELETE = atom('delete');
const LOCKER = atom('locker');
const LOCK = atom('lock');
const UNUSED = atom('unused');

export type Lock = Tuple<readonly [resource: unknown, requester: unknown]>;

export interface NameEntry {
  readonly name: unknown;
  readonly pid: Pid;
  readonly resolver: unknown;
  /** When the process has got the name. Only its own node knows that: see `claims.ts`. */
  sinceMs?: number | undefined;
}

export interface NameOp {
  readonly name: unknown;
  /** Without it, the name is deleted. */
  readonly insert?: { readonly pid: Pid; readonly resolver: unknown };
}

/** `vsn` is the protocol version of the node, or 0 if it is unknown. */
export type Member = readonly [node: string, vsn: number];

/**
 * `{Name, Pid, RegNode}`: a name that an Erlang node registered for a process of a C node (a program that
 * uses Erlang's C library). We only pass it on to other nodes.
 */
export type ExternalName = Tuple<readonly [name: unknown, pid: Pid, node: Atom]>;

// ---- received messages

/** The first message of a join. */
export interface InitConnect {
  readonly type: 'init_connect';
  readonly node: string;
  readonly vsn: number;
  readonly tag: unknown;
  readonly locker: Pid;
  /** The other members of the sender's partition. */
  readonly members: readonly string[];
}

/**
 * The last message of a join: the changes of names that this node must make, and the other members of the
 * peer's partition.
 */
export interface Resolved {
  readonly type: 'resolved';
  readonly node: string;
  readonly ops: readonly NameOp[];
  readonly members: readonly Member[];
  readonly external: readonly ExternalName[];
  readonly myTag: unknown;
}

/** Another member of our partition has joined with a second partition, whose nodes are `members`. */
export interface NewNodes {
  readonly type: 'new_nodes';
  readonly node: string;
  readonly ops: readonly NameOp[];
  readonly members: readonly Member[];
  readonly external: readonly ExternalName[];
  readonly lock: Lock | undefined;
}

/** The locker of another node says whether it has locked its partition. */
export interface LockSet {
  readonly type: 'lock_set';
  readonly node: string;
  readonly locker: Pid;
  readonly isSet: boolean;
  /** Undefined if the peer is older than VERIFY_CONNECT_VSN. */
  readonly myTag: unknown;
}

/** `node` has lost its connection to `lost`. Members forward this, so `node` need not be connected to us. */
export interface LostConnection {
  readonly type: 'lost_connection';
  readonly node: string;
  readonly incarnation: unknown;
  readonly counter: number | bigint;
  readonly lost: string;
  /** Members forward it unchanged. */
  readonly message: Tuple;
}

export type GlobalMessage =
  | InitConnect
  | {
      readonly type: 'init_connect_ack';
      readonly node: string;
      readonly myTag: unknown;
      readonly peerTag: unknown;
    }
  | { readonly type: 'cancel_connect'; readonly node: string; readonly myTag: unknown }
  | LockSet
  | {
      readonly type: 'exchange';
      readonly node: string;
      readonly names: readonly NameEntry[];
      readonly myTag: unknown;
    }
  | Resolved
  | NewNodes
  /**
   * `isMember` is false if the node does not share global names. It sends the message so that other nodes do
   * not wait for its names.
   */
  | { readonly type: 'in_sync'; readonly node: string; readonly isMember: boolean }
  | LostConnection
  | { readonly type: 'remove_connection'; readonly node: string };

/**
 * Returns undefined if the message is malformed.
 * @param skipped - called for each malformed entry in a list of names. The other entries are used.
 */
export function readMessage(message: unknown, skipped: () => void): GlobalMessage | undefined {
  if (!(message instanceof Tuple) || !(message.elements[0] instanceof Atom)) return undefined;
  const [{ name: type }, ...args] = message.elements as readonly [Atom, ...unknown[]];
  if (type === 'init_connect') return readInitConnect(args);
  if (type === 'lock_set') return readLockSet(args);
  const node = nodeName(args[0]);
  if (node === undefined) return undefined;
  switch (`${type}/${args.length}`) {
    case 'init_connect_ack/3': {
      const [, myTag, peerTag] = args;
      return isTag(myTag) && isTag(peerTag) ? { type: 'init_connect_ack', node, myTag, peerTag } : undefined;
    }
    case 'cancel_connect/2':
      return isTag(args[1]) ? { type: 'cancel_connect', node, myTag: args[1] } : undefined;
    case 'exchange/4': {
      const [, list, , myTag] = args;
      const names = readNames(list, skipped);
      return names && isTag(myTag) ? { type: 'exchange', node, names, myTag } : undefined;
    }
    case 'resolved/6': {
      const [, list, known, , external, myTag] = args;
      const ops = readOps(list, skipped);
      const members = readMembers(known);
      if (ops === undefined || members === undefined || !isTag(myTag)) return undefined;
      return { type: 'resolved', node, ops, members, external: readExternal(external), myTag };
    }
    case 'new_nodes/5': {
      const [, list, external, added, extra] = args;
      const ops = readOps(list, skipped);
      const members = readMembers(added);
      if (ops === undefined || members === undefined) return undefined;
      return {
        type: 'new_nodes',
        node,
        ops,
        members,
        external: readExternal(external),
        lock: readLockOf(extra),
      };
    }
    case 'in_sync/2':
      return { type: 'in_sync', node, isMember: args[1] !== false };
    case 'lost_connection/4': {
      const [, incarnation, counter, about] = args;
      const lost = nodeName(about);
      if (lost === undefined || !isTag(incarnation) || !isTag(counter)) return undefined;
      return { type: 'lost_connection', node, incarnation, counter, lost, message };
    }
    case 'remove_connection/1':
      return { type: 'remove_connection', node };
    default:
      return undefined;
  }
}

/** `[{Version, Tag}, Node, {locker, _, _, Locker}]`. The first tuple is longer in later versions. */
function readInitConnect(args: readonly unknown[]): InitConnect | undefined {
  const [version, from, lockerInfo] = args;
  const node = nodeName(from);
  if (args.length !== 3 || node === undefined) return undefined;
  if (!(version instanceof Tuple) || !(lockerInfo instanceof Tuple)) return undefined;
  const [vsn, tag] = version.elements;
  if (typeof vsn !== 'number' || !Number.isSafeInteger(vsn) || vsn < OLDEST_VSN || !isTag(tag))
    return undefined;
  const [kind, , known, locker] = lockerInfo.elements;
  if (kind !== LOCKER || lockerInfo.length !== 4 || !(locker instanceof Pid) || locker.node !== node)
    return undefined;
  return { type: 'init_connect', node, vsn, tag, locker, members: readKnown(known) };
}

/** `Known` is a map with nodes as its keys. Old peers send a list. */
function readKnown(known: unknown): string[] {
  if (Array.isArray(known)) return known.flatMap((one) => nodeName(one) ?? []);
  if (known instanceof Map) return readKnown([...known.keys()]);
  return typeof known === 'object' && known !== null ? Object.keys(known).filter(isNodeName) : [];
}

/** `[Locker, IsSet, Known, Tag]`. Old peers send no tag. */
function readLockSet(args: readonly unknown[]): LockSet | undefined {
  const [locker, isSet, , myTag] = args;
  if (!(locker instanceof Pid) || typeof isSet !== 'boolean') return undefined;
  if (args.length !== 3 && (args.length !== 4 || !isTag(myTag))) return undefined;
  return { type: 'lock_set', node: locker.node, locker, isSet, myTag };
}

function nodeName(term: unknown): string | undefined {
  return term instanceof Atom && isNodeName(term.name) ? term.name : undefined;
}

function isTag(term: unknown): term is number | bigint {
  return typeof term === 'bigint' || (typeof term === 'number' && Number.isSafeInteger(term));
}

export function readLock(term: unknown): Lock | undefined {
  return term instanceof Tuple && term.length === 2 && isTerm(term) ? (term as Lock) : undefined;
}

/** Reads the lock from `[{vsn, _}, {lock, Lock}]`. */
function readLockOf(extra: unknown): Lock | undefined {
  if (!Array.isArray(extra)) return undefined;
  const entry = extra.find((one) => one instanceof Tuple && one.length === 2 && one.elements[0] === LOCK);
  return readLock(entry?.elements[1]);
}

/** `[{Name, Pid, Resolver}]`. */
export function readNames(term: unknown, skipped: () => void): NameEntry[] | undefined {
  return readList(term, readEntry, skipped);
}

/** `[{insert, {Name, Pid, Resolver}} | {delete, Name}]`. */
function readOps(term: unknown, skipped: () => void): NameOp[] | undefined {
  const read = (op: unknown): NameOp | undefined => {
    if (!(op instanceof Tuple) || op.length !== 2) return undefined;
    const [kind, what] = op.elements;
    if (kind === DELETE) return isTerm(what) ? { name: what } : undefined;
    const entry = kind === INSERT ? readEntry(what) : undefined;
    return entry && { name: entry.name, insert: entry };
  };
  return readList(term, read, skipped);
}

function readEntry(term: unknown): NameEntry | undefined {
  if (!(term instanceof Tuple) || term.length !== 3) return undefined;
  const [name, pid, resolver] = term.elements;
  return pid instanceof Pid && isTerm(name) && isTerm(resolver) ? { name, pid, resolver } : undefined;
}

function readList<T>(
  term: unknown,
  read: (entry: unknown) => T | undefined,
  skipped: () => void,
): T[] | undefined {
  if (!Array.isArray(term)) return undefined;
  const list: T[] = [];
  for (const entry of term) {
    const one = read(entry);
    if (one === undefined) skipped();
    else list.push(one);
  }
  return list;
}

/** `[Node | {Node, Version}]`. */
function readMembers(term: unknown): Member[] | undefined {
  if (!Array.isArray(term) || term.length > MAX_MEMBERS) return undefined;
  const members: Member[] = [];
  for (const entry of term) {
    const [first, vsn] = entry instanceof Tuple ? entry.elements : [entry, 0];
    const node = nodeName(first);
    if (node === undefined || typeof vsn !== 'number' || !Number.isSafeInteger(vsn) || vsn < 0)
      return undefined;
    members.push([node, vsn]);
  }
  return members;
}

function readExternal(term: unknown): ExternalName[] {
  if (!Array.isArray(term)) return [];
  return term.filter(
    (entry): entry is ExternalName =>
      entry instanceof Tuple &&
      entry.length === 3 &&
      isTerm(entry.elements[0]) &&
      entry.elements[1] instanceof Pid &&
      entry.elements[2] instanceof Atom,
  );
}

// ---- messages that we send. A `cast` gets the wrapper `{'$gen_cast', Message}`, a `bare` message does not.

/** `{init_connect, {8, MyTag}, MyNode, {locker, no_longer_a_pid, Known, MyLocker}}`; cast. */
export function initConnect(tag: number, self: string, known: readonly Member[], locker: Pid): Tuple {
  const map = new Map(known.map(([node, vsn]) => [atom(node), vsn]));
  return tuple(
    atom('init_connect'),
    tuple(VSN, tag),
    atom(self),
    tuple(LOCKER, atom('no_longer_a_pid'), map, locker),
  );
}

/** `{init_connect_ack, MyNode, PeerTag, MyTag}`; bare. */
export function initConnectAck(self: string, peerTag: unknown, myTag: number): Tuple {
  return tuple(atom('init_connect_ack'), atom(self), peerTag, myTag);
}

/** `{cancel_connect, MyNode, PeerTag}`; bare. */
export function cancelConnect(self: string, peerTag: unknown): Tuple {
  return tuple(atom('cancel_connect'), atom(self), peerTag);
}

/** `{lock_set, MyLocker, IsSet, Known, PeerTag}`; cast. Old peers get no tag. */
export function lockSet(locker: Pid, isSet: boolean, known: readonly string[], peerTag?: unknown): Tuple {
  const tag = peerTag === undefined ? [] : [peerTag];
  return tuple(atom('lock_set'), locker, isSet, known.map(atom), ...tag);
}

/** `{exchange, MyNode, [{Name, Pid, Resolver}], [], PeerTag}`; cast. */
export function exchange(self: string, names: Iterable<NameEntry>, peerTag: unknown): Tuple {
  const list = Array.from(names, ({ name, pid, resolver }) => tuple(name, pid, resolver));
  return tuple(atom('exchange'), atom(self), list, [], peerTag);
}

/** `{resolved, MyNode, Ops, Known, unused, ExternalNames, PeerTag}`; cast. */
export function resolved(
  self: string,
  ops: readonly NameOp[],
  known: readonly Member[],
  peerVsn: number,
  external: readonly ExternalName[],
  peerTag: unknown,
): Tuple {
  return tuple(
    atom('resolved'),
    atom(self),
    ops.map(opTerm),
    memberList(known, peerVsn),
    UNUSED,
    external,
    peerTag,
  );
}

/** `{new_nodes, MyNode, Ops, ExternalNames, NewNodes, [{vsn, Vsn}, {lock, Lock}]}`; cast. */
export function newNodes(
  self: string,
  ops: readonly NameOp[],
  external: readonly ExternalName[],
  nodes: readonly Member[],
  vsn: number,
  lock: unknown,
  receiverVsn: number,
): Tuple {
  const extra = [tuple(atom('vsn'), vsn), tuple(LOCK, lock)];
  const added = memberList(nodes, receiverVsn);
  return tuple(atom('new_nodes'), atom(self), ops.map(opTerm), external, added, extra);
}

/** `{in_sync, MyNode, IsMember}`; cast. OTP always sends true and ignores the value. */
export function inSync(self: string, isMember = true): Tuple {
  return tuple(atom('in_sync'), atom(self), isMember);
}

export const RESET = atom('beamish_reset');

/** `{beamish_reset, MyNode}`; bare. The receiver acts as after a new connection: see `lost-peers.ts`. */
export function reset(self: string): Tuple {
  return tuple(RESET, atom(self));
}

/** `{lost_connection, MyNode, Incarnation, Counter, Node}`; bare. */
export function lostConnection(self: string, incarnation: number, counter: number, node: string): Tuple {
  return tuple(atom('lost_connection'), atom(self), incarnation, counter, atom(node));
}

/** `{remove_connection, MyNode}`; bare. */
export function removeConnection(self: string): Tuple {
  return tuple(atom('remove_connection'), atom(self));
}

export const setLock = (lock: Lock): Tuple => tuple(atom('set_lock'), lock);
/** Answers a Beamish node's `set_lock`: it must not take locks yet, because another node may hold them. */
export const WAIT = atom('wait');
export const HELD = atom('held');
/** Like `set_lock`. The answer is `HELD` if the caller has the lock already, and a rival's pid if refused. */
export const keepLock = (lock: Lock): Tuple => tuple(atom('beamish_keep'), lock);
/** The answer lists the holder of each name, or false. */
export const whoHolds = (names: readonly unknown[]): Tuple => tuple(atom('beamish_held'), names);
export const delLock = (lock: Lock): Tuple => tuple(atom('del_lock'), lock);
export const register = (name: unknown, pid: Pid, resolver: unknown): Tuple =>
  tuple(atom('register'), name, pid, resolver);
export const unregister = (name: unknown): Tuple => tuple(atom('unregister'), name);

function opTerm({ name, insert }: NameOp): Tuple {
  return insert === undefined ? tuple(DELETE, name) : tuple(INSERT, tuple(name, insert.pid, insert.resolver));
}

/** Peers that are older than PARTITIONS_VSN expect only the names of the nodes. */
function memberList(members: readonly Member[], peerVsn: number): readonly unknown[] {
  return peerVsn >= PARTITIONS_VSN
    ? members.map(([node, vsn]) => tuple(atom(node), vsn))
    : members.map(([node]) => atom(node));
}
