/**
 * The part of the storage `copies()` on one node. It keeps copies of states in memory, for all entities,
 * answers the keepers of other nodes (`#answers`), and gives its own node a storage (`storage`).
 *
 * - A *host* is a node that runs entities. Only hosts keep copies. Lists of hosts and *holders* (the hosts
 *   that have a copy) name one start of each node, as `holderOf` does. `CopyLinks.call` takes plain node
 *   names.
 * - A *copy* is the result of one save of a key. Its `includes` is a version vector, which tells from which
 *   copies it was made. A *removal* is a copy that says that the key does not exist.
 * - An *opening* identifies one call of `open`, and is the fencing token: later calls have higher openings.
 * - A *journal* is a state's bytes as a log, to which a save adds only what is new. It also has the key's
 *   *receipts*, the records of calls with an idempotency key.
 *
 * **Open.** When the process of a key starts, it calls `open`, which asks all connected nodes. Each node
 * returns its copies, and promises to refuse saves with earlier openings. So the process finds every state
 * whose `save` has resolved. After a network partition it may find several, and merges them.
 *
 * **Save.** The copy goes to as many hosts as are `wanted`, and other nodes are told to drop older copies.
 *
 * **Join, leave, crash.** When the set of hosts changes, `tick` restores the number of copies. A node that
 * stops first hands its copies to others, in `leave`.
 *
 * There are two kinds of removal. `exists(bytes)` is false for both, and `bytes === undefined` tests only for
 * the first:
 *
 * | Made by | Its bytes | What follows |
 * |---|---|---|
 * | `remove` | undefined | `open` gets no value from it. It is not restored, and is forgotten later |
 * | `save` | a journal with only receipts or an outbox | It is opened, restored and kept like a state |
 */
import { ExitError, FencedError } from '../../errors.ts';
import type { Clock } from '../../platform/clock.ts';
import { isUnsendable, NOCONNECTION, stoppedError } from '../../process/index.ts';
import { AlarmIndex } from '../alarm-index.ts';
import { type AppendDetails, type AppendingStorage, isAppended, type OpenedToAppend } from '../appended.ts';
import type { SaveDetails } from '../index.ts';
import { compacted, entriesOf, expiryIn, extended, isJournal, Journal } from '../journal.ts';
import { shardsOf } from '../shards.ts';
import type { StateCodec } from '../state-codec.ts';
import { type Sweeper, sweepInMemory } from '../sweeper.ts';
import {
  type Copy,
  compareOpenings,
  isIncluded,
  type Opening,
  olderThan,
  sendable,
  unionOf,
  withCopy,
} from './copy.ts';
import type { AskHosts } from './reader.ts';
import { exists, Removals } from './removals.ts';

/** Unites two stored values of a key that both sides of a partition have saved. `mine` has the newer. */
export type Merge = (mine: unknown, theirs: unknown, key: string) => unknown;

/** What the keeper needs from its node. */
export interface CopyLinks {
  readonly codec: StateCodec;
  readonly clock: Clock;
  readonly node: string;
  /** Differs for each start of a node with the same name. */
  readonly creation: number;
  /** A node that hosts no entities keeps no copies. */
  readonly isHost: boolean;
  /** How long an attempt to connect can hang. */
  readonly setupMs: number;
  /** The names of the other nodes that are connected and answer, hosts or not. */
  connected(): readonly string[];
  /** The connected nodes that host entities and answer. The function `holderOf` makes these names. */
  hosts(): readonly string[];
  /**
   * The hosts from which this or another node has had heartbeats in the last seconds. If this node is not
   * connected to such a host, it probably will be soon.
   */
  heardLately(): readonly string[];
  /** Whether a connected node may be a host, but has not answered since it connected or since a pause. */
  isAnyUnknown(): boolean;
  /**
   * False after a pause of this program, until the node has renewed its lease. Meanwhile it does not know
   * which other hosts run, and what they have saved.
   */
  hasLease(): boolean;
  /** False while a host that has started, or has paused and was not alone, may not know all hosts yet. */
  hasJoined(): boolean;
  call(node: string, method: keyof Answers, args: readonly unknown[]): Promise<unknown>;
}

/**
 * Returns the name of one run of a node. After a restart the copies of the node are gone, so it needs another
 * name.
 */
export function holderOf(node: string, creation: number): string {
  return `${node} ${creation}`;
}

function nodeOf(holder: string): string {
  return holder.slice(0, holder.lastIndexOf(' '));
}

/** What this node keeps for one key. */
interface Known {
  /** The last call of `open` for this key. Only the process that made it can save. */
  opening: Opening;
  /**
   * The newest first. There are several if both sides of a partition have saved the key. Change it by `#set`.
   */
  copies: readonly Copy[];
  /** What `#alarms` has for this key. */
  indexed: SaveDetails | undefined;
  /** When the key was last opened or stored. `#forgetRemovals` counts from this time. */
  usedMs: number;
  /** When the copies have receipts to delete. Undefined until a sweep has looked at them. */
  expiryMs: number | undefined;
}

/** What `open` gives to the process of a key. Each save updates it. */
interface Token {
  readonly opening: Opening;
  /** This and the next two fields describe the last save, or at first what `open` has found. */
  count: number;
  includes: Readonly<Record<string, number>>;
  holders: readonly string[];
  /** The plain names of the nodes that may have older states, and have not been told to drop them. */
  outdated: readonly string[];
  /** Whether a node may have a copy in which the key exists. */
  mayExist: boolean;
  /** After `remove`, the token is invalid. */
  isRemoved: boolean;
  /** Undefined unless the state is stored as a journal. */
  journal: Journal | undefined;
}

/** `fenced`: the node knows a later opening. `leaving`: it is stopping, and takes no more copies. */
type Stored = 'stored' | 'fenced' | 'leaving';
type Entry = readonly [key: string, copy: Copy];

/** The requests between keepers. Hosts of earlier releases send and answer them too: keep them compatible. */
interface Answers {
  open(key: string, opening: Opening): { readonly opening: Opening; readonly copies: readonly Copy[] };
  /** Stores the copy of a save. */
  put(key: string, copy: Copy): Stored;
  /** Like `put`, but the bytes follow those of the previous save. `missing`: this node lacks that save. */
  append(key: string, copy: Copy): Stored | 'missing';
  /** Stores copies of earlier saves, because too few nodes have them. Unlike `put`, it is never fenced. */
  keep(entries: readonly Entry[]): Stored;
  /** Deletes copies from which a newer state was made. */
  drop(key: string, includes: Copy['includes']): void;
  /**
   * Returns the keys of a shard that have an alarm before `until`. With `ofAll`, it ignores `shard` and
   * returns the shards that have such keys. Earlier releases ignore `ofAll`.
   */
  due(
    shard: number,
    until: number,
    ofAll?: boolean,
  ): readonly string[] | { readonly shards: readonly number[] };
  keys(prefix: string): readonly string[];
}

const RETRY_MS = 50;
/** How long a node may need to connect, once the other side accepts it. */
const CONNECTING_MS = 3_000;
/** How long a removed state is remembered, so that a node that was away does not bring it back. */
const REMEMBERED_MS = 3_600_000;
/** How often old removals are forgotten. */
const FORGET_EVERY_MS = 600_000;
/** The size at which a `keep` request is split, and an estimate of what a copy adds to its key and bytes. */
const PART_BYTES = 1024 * 1024;
const COPY_BYTES = 200;

const journalOf = ({ bytes }: Copy): Buffer | undefined =>
  bytes && isJournal(bytes) ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length) : undefined;

function expiryOf([, known]: readonly [string, Known]): number {
  known.expiryMs ??= Math.min(...known.copies.flatMap((copy) => journalOf(copy) ?? []).map(expiryIn));
  return known.expiryMs;
}

/** Whether the copy is the result of the save with this opening and count. */
const isSave = (copy: Copy, opening: Opening, count: number): boolean =>
  copy.count === count && compareOpenings(copy.opening, opening) === 0;

export class CopyKeeper {
  readonly #links: CopyLinks;
  readonly #self: string;
  readonly #known = new Map<string, Known>();
  readonly #alarms = new AlarmIndex();
  /** The hosts that have answered `leaving`. */
  readonly #leaving = new Set<string>();
  /**
   * Hosts that are connected with other nodes but not with this node, each with the time when we noticed it.
   */
  readonly #absent = new Map<string, number>();
  /** Hosts whose release does not know `append`. */
  readonly #oldHosts = new Set<string>();
  #isLeaving = false;
  #isStopped = false;
  /**
   * The highest `count` of all saves of this node. A newly opened key counts on from here. In a partition,
   * `open` may find none of the key's earlier saves, and with a lower count they would seem to include the
   * new one.
   */
  #highestCount = 0;
  #isRestoring = false;
  /**
   * The list of hosts, joined to one string, for which `#restore` has run. Undefined if it must run again.
   */
  #restoredFor: string | undefined;
  readonly #removals: Removals;
  #forgotMs: number;

  constructor(links: CopyLinks) {
    this.#links = links;
    this.#self = holderOf(links.node, links.creation);
    this.#forgotMs = links.clock.nowMs();
    this.#removals = new Removals(this.#self, this.#known, (host, key, includes) =>
      links.call(nodeOf(host), 'drop', [key, includes]),
    );
  }

  get node(): string {
    return this.#links.node;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Answers a request of a keeper, which may be this one. */
  answer(method: keyof Answers, args: readonly unknown[]): unknown {
    return (this.#answers[method] as (...all: readonly unknown[]) => unknown)(...args);
  }

  readonly askHosts: AskHosts = async (method, args) => [...(await this.#askAll(method, args)).values()];

  /**
   * Deletes expired receipts by compacting journals. Each node sweeps only its own copies. That is safe,
   * because what a process appends later also fits a compacted journal.
   */
  readonly sweeper: Sweeper = {
    sweep: (host) =>
      sweepInMemory(host, this.#known, expiryOf, ([key, known], untilMs) => {
        if (expiryOf([key, known]) > untilMs) return;
        const swept = (copy: Copy, journal = journalOf(copy)): Copy =>
          journal ? { ...copy, bytes: compacted(this.#links.codec, journal, untilMs) } : copy;
        this.#set(
          key,
          known,
          known.copies.map((copy) => swept(copy)),
        );
      }),
  };

  readonly #answers: Answers = {
    open: (key, opening) => {
      if (!this.#links.isHost) return { opening, copies: [] };
      const known = this.#useKey(key);
      if (compareOpenings(known.opening, opening) < 0) known.opening = opening;
      return { opening: known.opening, copies: known.copies };
    },
    put: (key, copy) => {
      if (this.#isLeaving) return 'leaving';
      const known = this.#useKey(key);
      if (compareOpenings(known.opening, copy.opening) > 0) return 'fenced';
      known.opening = copy.opening;
      this.#set(key, known, withCopy(known.copies, sendable(copy)));
      return 'stored';
    },
    append: (key, copy) => {
      const before = this.#known
        .get(key)
        ?.copies.find((one) => isSave(one, copy.opening, copy.count - 1))?.bytes;
      if (before === undefined || copy.bytes === undefined) return 'missing';
      return this.#answers.put(key, { ...copy, bytes: extended(before, copy.bytes) });
    },
    keep: (entries) => {
      if (this.#isLeaving) return 'leaving';
      for (const [key, copy] of entries) {
        const known = this.#useKey(key);
        if (compareOpenings(known.opening, copy.opening) < 0) known.opening = copy.opening;
        this.#set(key, known, withCopy(known.copies, sendable(copy)));
      }
      return 'stored';
    },
    drop: (key, includes) => {
      const known = this.#known.get(key);
      if (known === undefined) return;
      const holders = known.copies.flatMap((copy) => (isIncluded(copy, includes) ? copy.holders : []));
      const copies = known.copies.filter((copy) => !isIncluded(copy, includes));
      this.#set(key, known, copies);
      // `#restore` may have given the copy to a host that has already had this request.
      for (const host of this.#links.hosts())
        if (holders.includes(host)) void this.#removals.drop(host, key, includes);
    },
    due: (shard, until, ofAll) =>
      ofAll === true ? { shards: this.#alarms.dueShards(until) } : this.#alarms.due(shard, until),
    keys: (prefix) =>
      [...this.#known]
        .filter(([key, { copies }]) => exists(copies[0]?.bytes) && key.startsWith(prefix))
        .map(([key]) => key.slice(prefix.length)),
  };

  /** Returns the entry of a key, which it creates if needed, and notes the time of this use. */
  #useKey(key: string): Known {
    let known = this.#known.get(key);
    if (known === undefined) {
      known = { opening: [0, ''], copies: [], indexed: undefined, usedMs: 0, expiryMs: undefined };
      this.#known.set(key, known);
    }
    known.usedMs = this.#links.clock.nowMs();
    return known;
  }

  #set(key: string, known: Known, copies: readonly Copy[]): void {
    known.copies = copies;
    known.expiryMs = undefined;
    this.#alarms.replace(key, known.indexed, copies[0]);
    known.indexed = copies[0];
  }

  /** Returns the storage for this node's processes. @param wanted - how many hosts should have each state */
  storage(wanted: number, merge: Merge | undefined): AppendingStorage {
    const union = async (method: 'due' | 'keys', args: readonly unknown[]): Promise<string[]> => {
      const answers = await this.#askAll<readonly string[]>(method, args);
      return [...new Set([...answers.values()].flat())];
    };
    return {
      open: (key, toAppend = false) => this.#open(key, merge, toAppend),
      save: (key, state, token, details) => {
        const { bytes, added } = this.#encode(state, token as Token, details);
        return this.#save(key, bytes, token as Token, details, wanted, added);
      },
      remove: async (key, token) => {
        // Every node must know that the state is removed. Otherwise an old copy could come back.
        const all = Number.POSITIVE_INFINITY;
        await this.#save(key, undefined, token as Token, { shard: 0, alarm: undefined }, all);
        (token as Token).isRemoved = true;
      },
      due: (shard, until) => union('due', [shard, until]),
      dueShards: async (until) => {
        const [ignoredShard, ofAll] = [0, true];
        const answers = await this.#askAll<ReturnType<Answers['due']>>('due', [ignoredShard, until, ofAll]);
        // An earlier release answers with keys. Then any shard may be due.
        const all = Array.from({ length: shardsOf(false) }, (_, shard) => shard);
        return [
          ...new Set([...answers.values()].flatMap((answer) => ('shards' in answer ? answer.shards : all))),
        ];
      },
      keys: (name) => union('keys', [`${name}/`]),
    };
  }

  /** @param toAppend - whether the process can save only what is new, and look receipts up by id */
  async #open(key: string, merge: Merge | undefined, toAppend: boolean): Promise<OpenedToAppend> {
    let [number] = this.#known.get(key)?.opening ?? [0];
    for (let isRepeated = false; ; isRepeated = true) {
      const opening: Opening = [number + 1, this.#self];
      const answers = await this.#askAll<ReturnType<Answers['open']>>('open', [key, opening]);
      // There is always an answer, that of this node.
      const latest = [...answers.values()]
        .map((answer) => answer.opening)
        .sort(compareOpenings)
        .at(-1)!;
      // If a node knows a later `open`, we try again with a higher number. If this fails too, another process
      // opens the key at the same moment, and this token is invalid from the start.
      if (compareOpenings(latest, opening) > 0 && !isRepeated) {
        number = latest[0];
        continue;
      }
      let found: readonly Copy[] = [];
      for (const { copies } of answers.values()) for (const copy of copies) found = withCopy(found, copy);
      const token: Token = {
        opening,
        count: Math.max(this.#highestCount, ...found.map((copy) => copy.count)),
        includes: unionOf(found),
        holders: found[0]?.holders ?? [],
        outdated: [...answers].flatMap(([node, { copies }]) => (copies.length > 0 ? [node] : [])),
        mayExist: [...answers.values()].some(({ copies }) => copies.some(({ bytes }) => exists(bytes))),
        isRemoved: false,
        journal: undefined,
      };
      // Without `merge`, the newest copy wins. The token includes the others, so the next save replaces them.
      const used = merge === undefined ? found.slice(0, 1) : found;
      return this.#opened(key, token, used, merge, toAppend);
    }
  }

  /** Decodes the copies that `open` has found, and merges them. Pass several only with `merge`. */
  #opened(
    key: string,
    token: Token,
    copies: readonly Copy[],
    merge: Merge | undefined,
    toAppend: boolean,
  ): OpenedToAppend {
    const { codec } = this.#links;
    const all = copies.flatMap(({ bytes }) => (bytes === undefined ? [] : [bytes]));
    // No journal has the merged state, so its process writes whole values.
    const appends = toAppend && all.length <= 1;
    const states = all.map((bytes) => {
      if (!isJournal(bytes)) return codec.decode(bytes);
      // Another process has written this journal, so the first save compacts it, and sends all its bytes.
      const isOwn = false;
      // A process that appends gets its receipts from `findReceipt` instead.
      const withReceipts = !appends;
      token.journal = new Journal(codec, bytes, isOwn);
      return token.journal.value(withReceipts);
    });
    const state =
      states.length === 0 ? undefined : states.reduce((mine, theirs) => merge!(mine, theirs, key));
    return { state, token, ...(appends && { findReceipt: (id) => token.journal?.findReceipt(id) }) };
  }

  /** Returns all bytes of a state. If they only extend those of the last save, `added` is the new part. */
  #encode(state: unknown, token: Token, details: AppendDetails): { bytes: Buffer; added?: Buffer } {
    const { codec } = this.#links;
    if (!isAppended(state)) {
      token.journal = undefined;
      return { bytes: codec.encode(state) };
    }
    const entries = entriesOf(codec, state, details);
    const journal = details.appends ? token.journal : undefined;
    const isAdded = journal?.append(entries) === true;
    const isOwn = true;
    token.journal = journal ?? new Journal(codec, entries, isOwn);
    const { bytes } = token.journal;
    codec.checkLength(bytes.length);
    return isAdded ? { bytes, added: entries } : { bytes };
  }

  /**
   * Gives a new copy to `wanted` hosts, or to all if there are fewer, and retries until they have it. Then it
   * tells other nodes to drop their older copies.
   * @param bytes - undefined for `remove`
   * @param added - the end of `bytes`, if the rest is that of the last save
   * @throws FencedError if another process has opened the key
   */
  async #save(
    key: string,
    bytes: Uint8Array | undefined,
    token: Token,
    { shard, alarm }: SaveDetails,
    wanted: number,
    added?: Uint8Array,
  ): Promise<void> {
    const { opening } = token;
    if (token.isRemoved || compareOpenings(this.#useKey(key).opening, opening) > 0)
      throw new FencedError(key);
    token.mayExist ||= exists(bytes);
    token.count += 1;
    const { count } = token;
    this.#highestCount = Math.max(this.#highestCount, count);
    const includes = { ...token.includes, [this.#self]: count };
    token.includes = includes;
    let copy = sendable({ opening, count, includes, bytes, shard, alarm, wanted, holders: [] });
    const late = new Set<string>();
    for (let holders: readonly string[] = []; ; ) {
      if (!this.#links.hasLease()) await this.#checkOpening(key, opening);
      const all = this.#acceptingHosts();
      const missing = Math.min(wanted, all.length) - holders.filter((host) => all.includes(host)).length;
      if (missing <= 0) {
        // With too few hosts, wait for any connected node that may turn out to be one.
        if (all.length >= wanted || !this.#links.isAnyUnknown()) break;
        await this.#pause();
        continue;
      }
      const rest = this.#rotated(all, shard, holders);
      // The order is: this node, hosts that have the last state, other hosts, and at last hosts that did not
      // answer.
      const rank = (host: string): number =>
        late.has(host) ? 3 : host === this.#self ? 0 : token.holders.includes(host) ? 1 : 2;
      const chosen = rest.sort((one, other) => rank(one) - rank(other)).slice(0, missing);
      const sent = { ...copy, holders: [...holders, ...chosen] };
      const answers = await Promise.all(
        chosen.map((host) => this.#put(host, key, sent, token.holders.includes(host) ? added : undefined)),
      );
      if (answers.includes('fenced')) throw new FencedError(key);
      holders = [...holders, ...chosen.filter((_, i) => answers[i] === 'stored')];
      copy = { ...copy, holders };
      for (const [i, host] of chosen.entries()) if (answers[i] === undefined) late.add(host);
      if (answers.includes(undefined)) await this.#pause();
    }
    this.#updateHolders(key, copy);
    this.#dropOutdated(key, token, copy, wanted);
    // Only a save that removes an existing key is announced to all hosts.
    if (!token.mayExist || exists(bytes)) return;
    token.mayExist = false;
    await this.#removals.announce(this.#links.hosts(), key, copy);
  }

  /** Tells the nodes that did not get a new copy to drop their older ones, and updates the token. */
  #dropOutdated(key: string, token: Token, copy: Copy, wanted: number): void {
    const older = olderThan(copy);
    const nodes = copy.holders.map(nodeOf);
    const outdated = [...new Set([...token.outdated, ...token.holders.map(nodeOf)])].filter(
      (node) => !nodes.includes(node),
    );
    // If only one host has the new copy although more are wanted, the older copies stay until a later save.
    // Should that host be lost, an older state is better than none.
    const isSafe = nodes.length >= Math.min(wanted, 2);
    if (isSafe) for (const node of outdated) this.#askNode(node, 'drop', [key, older]).catch(() => {});
    token.outdated = isSafe ? [] : outdated;
    token.holders = copy.holders;
  }

  /**
   * Gives a copy to one host. Returns a `Stored`, or undefined if the host does not answer.
   * @param added - the end of the bytes, if the host should have the rest. Then only this is sent at first
   */
  async #put(host: string, key: string, copy: Copy, added: Uint8Array | undefined): Promise<unknown> {
    if (added !== undefined && host !== this.#self && !this.#oldHosts.has(host)) {
      const answer = await this.#links
        .call(nodeOf(host), 'append', [key, { ...copy, bytes: added }])
        .catch((error) => {
          if (!(error instanceof ExitError) || error.reason === NOCONNECTION) return undefined;
          // The host was reached and the request failed there, so its release lacks `append`.
          this.#oldHosts.add(host);
          return 'missing';
        });
      // After `leaving`, the `put` below gets the same answer, and `#askHost` records it.
      if (answer !== 'missing' && answer !== 'leaving') return answer;
    }
    return await this.#askHost(host, 'put', [key, copy]);
  }

  /** @throws FencedError if another process has opened the key while this program was paused */
  async #checkOpening(key: string, opening: Opening): Promise<void> {
    const answers = await this.#askAll<ReturnType<Answers['open']>>('open', [key, opening]);
    for (const answer of answers.values())
      if (compareOpenings(answer.opening, opening) > 0) throw new FencedError(key);
  }

  /**
   * Returns the hosts that are not in `without`. The order differs by shard, so that all hosts get copies.
   */
  #rotated(hosts: readonly string[], shard: number, without: readonly string[]): string[] {
    const first = hosts.length === 0 ? 0 : shard % hosts.length;
    return [...hosts.slice(first), ...hosts.slice(0, first)].filter((host) => !without.includes(host));
  }

  /** Records which nodes have a copy now, if this node has that copy too. */
  #updateHolders(key: string, copy: Copy): void {
    const known = this.#known.get(key);
    if (known !== undefined)
      this.#set(
        key,
        known,
        known.copies.map((one) => (isSave(one, copy.opening, copy.count) ? copy : one)),
      );
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#links.clock.setTimeout(resolve, RETRY_MS));
  }

  /** Returns the hosts that take copies, including this node, in the same order on each node. */
  #acceptingHosts(): string[] {
    const hosts = this.#links.hosts().filter((host) => !this.#leaving.has(host));
    return (this.#isLeaving ? hosts : [this.#self, ...hosts]).sort();
  }

  /** Like `#askNode`, but takes the name of a holder, and notes if that host is leaving. */
  async #askHost(host: string, method: keyof Answers, args: readonly unknown[]): Promise<unknown> {
    const answer = await this.#askNode(nodeOf(host), method, args);
    if (answer === 'leaving') this.#leaving.add(host);
    return answer;
  }

  /**
   * Returns undefined if the node does not answer.
   * @throws EncodeError if the request cannot be sent, so that a retry would fail too
   */
  async #askNode(node: string, method: keyof Answers, args: readonly unknown[]): Promise<unknown> {
    if (node === this.#links.node) return this.answer(method, args);
    return await this.#links.call(node, method, args).catch((error) => {
      if (isUnsendable(error)) throw error;
    });
  }

  /**
   * Asks this node and all connected nodes, until each has answered or is lost. After a pause of this
   * program, it also waits until another host is connected again, or this node has its lease because it is
   * alone.
   * @throws ExitError if this node has stopped, because its own copies may be stale
   */
  async #askAll<Answer>(method: keyof Answers, args: readonly unknown[]): Promise<Map<string, Answer>> {
    const { node: self, isHost, connected, hosts, heardLately, hasLease, hasJoined, call } = this.#links;
    const answers = new Map<string, Answer>();
    const skipped = new Set<string>();
    for (;;) {
      if (this.#isStopped) throw stoppedError(self);
      // A list would silently lack the keys of hosts that are still connecting.
      if (method === 'keys' && isHost && !hasJoined()) {
        answers.clear();
        skipped.clear();
        await this.#pause();
        continue;
      }
      if (!answers.has(self)) answers.set(self, this.answer(method, args) as Answer);
      const missing = connected().filter((node) => !answers.has(node) && !skipped.has(node));
      const isAlone = isHost && hosts().length === 0;
      if (missing.length === 0 && !this.#isAnyAbsent() && (!isAlone || hasLease())) return answers;
      // With nobody left to ask, this node waits for an absent host or for its lease.
      let mustWait = missing.length === 0;
      await Promise.all(
        missing.map(async (node) => {
          try {
            answers.set(node, (await call(node, method, args)) as Answer);
          } catch {
            // Only hosts have copies, so the answers of other nodes are not needed.
            if (heardLately().includes(node)) mustWait = true;
            else skipped.add(node);
          }
        }),
      );
      if (mustWait) await this.#pause();
    }
  }

  /**
   * Whether an absent host, which may have the only copy of a key, may still connect. A host can refuse a
   * restarted node for as long as its own attempt to reach the earlier node of that name hangs.
   */
  #isAnyAbsent(patienceMs = this.#links.setupMs + CONNECTING_MS): boolean {
    const nowMs = this.#links.clock.nowMs();
    this.#updateAbsent(nowMs);
    return [...this.#absent.values()].some((sinceMs) => nowMs - sinceMs < patienceMs);
  }

  #updateAbsent(nowMs: number): void {
    const connected = new Set(this.#links.connected());
    const heard = this.#links.heardLately().filter((node) => !connected.has(node));
    for (const node of this.#absent.keys()) if (!heard.includes(node)) this.#absent.delete(node);
    for (const node of heard) if (!this.#absent.has(node)) this.#absent.set(node, nowMs);
  }

  // ---- The number of copies ----

  /**
   * The node calls this periodically. After a change of the hosts, it repeats removals and restores copies.
   */
  tick(): void {
    const { clock } = this.#links;
    const connected = this.#links.hosts();
    for (const host of this.#leaving) if (!connected.includes(host)) this.#leaving.delete(host);
    for (const host of this.#oldHosts) if (!connected.includes(host)) this.#oldHosts.delete(host);
    // Forget the absences that are over, so that the next absence of such a host gets the full wait.
    if (this.#absent.size > 0) this.#updateAbsent(clock.nowMs());
    if (this.#known.size === 0) return;
    if (clock.nowMs() - this.#forgotMs > FORGET_EVERY_MS) this.#forgetRemovals();
    void this.#removals.repeat(connected);
    const hosts = this.#acceptingHosts().join();
    if (hosts === this.#restoredFor || this.#isRestoring || this.#isLeaving) return;
    this.#restoredFor = hosts;
    void this.#restore().then((isDone) => {
      if (!isDone) this.#restoredFor = undefined;
    });
  }

  /** Refuses new copies, and resolves when the remaining hosts have taken over those of this node. */
  async leave(): Promise<void> {
    this.#isLeaving = true;
    // A longer wait for an absent host could use up the drain, before any copy is handed over.
    while (this.#isRestoring || this.#isAnyAbsent(CONNECTING_MS) || !(await this.#restore()))
      await this.#pause();
  }

  /**
   * Copies states to other hosts if too few hosts have them. For each state, the first connected node in
   * `holders` does this, and also a node that leaves. Returns false if a host did not take its copies.
   */
  async #restore(): Promise<boolean> {
    this.#isRestoring = true;
    const hosts = this.#acceptingHosts();
    const entriesByHost = new Map<string, Entry[]>();
    for (const [key, { copies }] of this.#known)
      for (const copy of copies) {
        const live = copy.holders.filter((holder) => hosts.includes(holder));
        const missing = Math.min(copy.wanted, hosts.length) - live.length;
        if (missing <= 0 || copy.bytes === undefined) continue;
        if (!this.#isLeaving && live.length > 0 && live[0] !== this.#self) continue;
        const chosen = this.#rotated(hosts, copy.shard, live).slice(0, missing);
        const kept = { ...copy, holders: [...live, ...chosen] };
        // The chosen hosts count as holders at once. `#give` takes that back if a host does not get the copy.
        this.#updateHolders(key, kept);
        for (const host of chosen) {
          const entries = entriesByHost.get(host);
          if (entries === undefined) entriesByHost.set(host, [[key, kept]]);
          else entries.push([key, kept]);
        }
      }
    const given = await Promise.all([...entriesByHost].map(([host, entries]) => this.#give(host, entries)));
    this.#isRestoring = false;
    return !given.includes(false);
  }

  /**
   * Sends copies to a host, in parts that fit a message. Returns whether the host has stored all. The host is
   * taken off the `holders` of each copy that it has not stored. Pass only copies with bytes.
   */
  async #give(host: string, entries: readonly Entry[]): Promise<boolean> {
    const partBytes = Math.min(PART_BYTES, this.#links.codec.maxBytes / 2);
    let missed: readonly Entry[] = [];
    const bytesOf = ([key, { bytes }]: Entry): number =>
      COPY_BYTES + Buffer.byteLength(key) + Buffer.byteLength(bytes!);
    for (let start = 0; start < entries.length; ) {
      let end = start;
      for (let bytes = 0; end < entries.length; end += 1) {
        bytes += bytesOf(entries[end]!);
        if (bytes > partBytes && end > start) break;
      }
      // A `drop` may have arrived while the earlier parts were sent.
      const part = entries.slice(start, end).filter((entry) => this.#current(entry) !== undefined);
      // A copy that is too long for a message is alone in its part, and must not hold up the others.
      const answer = await this.#askHost(host, 'keep', [part]).catch(() => 'unsendable');
      if (answer === 'unsendable') missed = missed.concat(part);
      else if (answer !== 'stored') {
        missed = missed.concat(entries.slice(start));
        break;
      }
      start = end;
    }
    for (const entry of missed) {
      // Another `#give` may have taken its own host off the `holders` meanwhile.
      const copy = this.#current(entry);
      if (copy)
        this.#updateHolders(entry[0], { ...copy, holders: copy.holders.filter((one) => one !== host) });
    }
    return missed.length === 0;
  }

  /** Returns this node's copy of the same save, unless it has been dropped. */
  #current([key, { opening, count }]: Entry): Copy | undefined {
    return this.#known.get(key)?.copies.find((copy) => isSave(copy, opening, count));
  }

  /** Forgets the keys that have been unused for `REMEMBERED_MS`, and have no copy with bytes. */
  #forgetRemovals(): void {
    const nowMs = this.#links.clock.nowMs();
    this.#forgotMs = nowMs;
    for (const [key, { copies, usedMs }] of this.#known)
      if (nowMs - usedMs > REMEMBERED_MS && copies.every(({ bytes }) => bytes === undefined))
        this.#known.delete(key);
  }
}
