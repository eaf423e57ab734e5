import { GEN_CAST } from '../../process/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { AtomMap } from '../../term/atom-map.ts';
import { Pid } from '../../term/identifiers.ts';
import { pairsOf } from '../../term/order.ts';
import { isTerm } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';

/**
 * A message from `peer`, a scope process on another node. All pids in the message belong to that node. We
 * send only these messages, which OTP 23 to 29 understand:
 *
 * - `{discover, Peer}` asks which processes of the receiver's node are in groups.
 * - `{'$gen_cast', {sync, Peer, [{Group, [Pid]}]}}` lists all processes of the sender's node that are in
 *   groups. It replaces earlier lists.
 * - `{join, Peer, Group, Pid | [Pid]}`
 * - `{leave, Peer, Pid | [Pid], [Group]}`. A process can join a group twice. To leave it twice, the list
 *   contains the group twice.
 *
 * Nodes of OTP 29 send each other newer messages, which we can read. We never send them, because they crash
 * the scope processes of OTP 23 to 28: `{discover, Peer, Version}`,
 * `{'$gen_cast', {local_data, Peer, Version, #{Group => [Pid]}}}` and
 * `{update, Peer, [{Group, Joined, Left}]}`.
 */
type PgMessage =
  | { readonly type: 'discover'; readonly peer: Pid }
  | { readonly type: 'sync'; readonly peer: Pid; readonly groups: readonly GroupPids[] }
  | { readonly type: 'update'; readonly peer: Pid; readonly changes: readonly GroupChange[] };

export interface GroupPids {
  readonly group: unknown;
  readonly pids: readonly Pid[];
}

export interface GroupChange {
  readonly group: unknown;
  readonly joined: readonly Pid[];
  readonly left: readonly Pid[];
}

const DISCOVER = atom('discover');
const SYNC = atom('sync');
const JOIN = atom('join');
const LEAVE = atom('leave');

/** Returns undefined if the message is malformed or unknown. Of a cast, pass what `'$gen_cast'` wraps. */
export function readPgMessage(message: unknown): PgMessage | undefined {
  if (!(message instanceof Tuple)) return undefined;
  const [name, peer, ...rest] = message.elements;
  if (!(name instanceof Atom) || !(peer instanceof Pid)) return undefined;
  switch (`${name.name}/${message.length}`) {
    case 'discover/2':
    case 'discover/3':
      return { type: 'discover', peer };
    case 'sync/3': {
      const groups = listOf(rest[0], (entry) => groupPids(entry, peer));
      return groups && { type: 'sync', peer, groups };
    }
    case 'local_data/4': {
      const groups = listOf(entriesOf(rest[1]), (entry) => groupPids(entry, peer));
      return groups && { type: 'sync', peer, groups };
    }
    case 'join/4': {
      const [group, pids] = rest;
      const joined = isTerm(group) ? pidsOf(pids, peer) : undefined;
      return joined && { type: 'update', peer, changes: [{ group, joined, left: NO_PIDS }] };
    }
    case 'leave/4': {
      const left = pidsOf(rest[0], peer);
      const changes =
        left && listOf(rest[1], (group) => (isTerm(group) ? { group, joined: NO_PIDS, left } : undefined));
      return changes && { type: 'update', peer, changes };
    }
    case 'update/3': {
      const changes = listOf(rest[0], (entry) => groupChange(entry, peer));
      return changes && { type: 'update', peer, changes };
    }
    default:
      return undefined;
  }
}

const NO_PIDS: readonly Pid[] = [];

function groupPids(entry: unknown, peer: Pid): GroupPids | undefined {
  if (!(entry instanceof Tuple) || entry.length !== 2 || !isTerm(entry.elements[0])) return undefined;
  const pids = pidsOf(entry.elements[1], peer);
  return pids && { group: entry.elements[0], pids };
}

function groupChange(entry: unknown, peer: Pid): GroupChange | undefined {
  if (!(entry instanceof Tuple) || entry.length !== 3 || !isTerm(entry.elements[0])) return undefined;
  const joined = pidsOf(entry.elements[1], peer);
  const left = pidsOf(entry.elements[2], peer);
  return joined && left && { group: entry.elements[0], joined, left };
}

/** Reads one pid or a list of pids. All of them must belong to the node of `peer`. */
function pidsOf(value: unknown, peer: Pid): readonly Pid[] | undefined {
  const pids = value instanceof Pid ? [value] : value;
  if (!Array.isArray(pids)) return undefined;
  for (const pid of pids) if (!(pid instanceof Pid) || pid.node !== peer.node) return undefined;
  return pids as readonly Pid[];
}

function listOf<T>(value: unknown, read: (entry: unknown) => T | undefined): T[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const list: T[] = [];
  for (const entry of value) {
    const one = read(entry);
    if (one === undefined) return undefined;
    list.push(one);
  }
  return list;
}

function entriesOf(value: unknown): Tuple[] | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const proto = Object.getPrototypeOf(value);
  const isMap =
    value instanceof Map || value instanceof AtomMap || proto === null || proto === Object.prototype;
  return isMap ? pairsOf(value).map(([group, pids]) => tuple(group, pids)) : undefined;
}

export function discoverMessage(self: Pid): Tuple {
  return tuple(DISCOVER, self);
}

export function syncMessage(self: Pid, groups: readonly GroupPids[]): Tuple {
  return tuple(
    GEN_CAST,
    tuple(
      SYNC,
      self,
      groups.map(({ group, pids }) => tuple(group, pids)),
    ),
  );
}

/** OTP sends a pid for one process, and a list for several. */
export function joinMessage(self: Pid, group: unknown, pids: readonly Pid[]): Tuple {
  return tuple(JOIN, self, group, pids.length === 1 ? pids[0] : pids);
}

export function leaveMessage(self: Pid, pids: readonly Pid[], groups: readonly unknown[]): Tuple {
  return tuple(LEAVE, self, pids.length === 1 ? pids[0] : pids, groups);
}
