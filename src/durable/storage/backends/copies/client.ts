/**
 * The storage of one node's processes. `open` collects a key's copies from all nodes, and returns a token.
 * `save` and `remove` make the next copy from that token, and wait until enough hosts have it.
 */

import { FencedError } from '../../../../core/errors.ts';
import type { Merge } from '../../contract/abilities.ts';
import type { AppendDetails, AppendingStorage, OpenedToAppend } from '../../contract/appending.ts';
import { isAppended } from '../../formats/appended.ts';
import { entriesOf, isJournal, Journal } from '../../formats/journal.ts';
import type { SaveDetails } from '../../index.ts';
import { type Copy, compareOpenings, type Opening, olderThan, sendable, unionOf, withCopy } from './copy.ts';
import { type CopyPeers, rotated } from './peers.ts';
import { type Answers, type CopyLinks, type DueShards, dueShardsRequest, nodeOf } from './protocol.ts';
import { exists } from './removals.ts';
import type { CopyStore } from './store.ts';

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

export class CopyClient {
  readonly #links: CopyLinks;
  readonly #store: CopyStore;
  readonly #peers: CopyPeers;
  /**
   * The highest `count` of this node's saves, from which a newly opened key counts on. In a partition, `open`
   * may find none of the key's earlier saves, and with a lower count they would seem to include the new one.
   */
  #highestCount = 0;

  constructor(links: CopyLinks, store: CopyStore, peers: CopyPeers) {
    this.#links = links;
    this.#store = store;
    this.#peers = peers;
  }

  storage(wanted: number, merge: Merge | undefined): AppendingStorage {
    const union = async (method: 'due' | 'keys', args: readonly unknown[]): Promise<string[]> => {
      const answers = await this.#peers.askAll<readonly string[]>(method, args);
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
        const answers = await this.#peers.askAll<DueShards>('due', dueShardsRequest(until));
        return [...new Set([...answers.values()].flatMap(({ shards }) => shards))];
      },
      keys: (name) => union('keys', [`${name}/`]),
    };
  }

  /** @param toAppend - whether the process can save only what is new, and look receipts up by id */
  async #open(key: string, merge: Merge | undefined, toAppend: boolean): Promise<OpenedToAppend> {
    let [number] = this.#store.known.get(key)?.opening ?? [0];
    for (let isRepeated = false; ; isRepeated = true) {
      const opening: Opening = [number + 1, this.#peers.self];
      const answers = await this.#peers.askAll<ReturnType<Answers['open']>>('open', [key, opening]);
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
    if (token.isRemoved || compareOpenings(this.#store.useKey(key).opening, opening) > 0)
      throw new FencedError(key);
    token.mayExist ||= exists(bytes);
    // The saves of a token count without gaps, because `append` extends the copy with the count before.
    token.count += 1;
    const { count } = token;
    this.#highestCount = Math.max(this.#highestCount, count);
    const includes = { ...token.includes, [this.#peers.self]: count };
    token.includes = includes;
    let copy = sendable({ opening, count, includes, bytes, shard, alarm, wanted, holders: [] });
    const late = new Set<string>();
    for (let holders: readonly string[] = []; ;) {
      if (!this.#links.hasLease()) await this.#checkOpening(key, opening);
      const all = this.#peers.acceptingHosts();
      const missing = Math.min(wanted, all.length) - holders.filter((host) => all.includes(host)).length;
      if (missing <= 0) {
        // With too few hosts, wait for any connected node that may turn out to be one.
        if (all.length >= wanted || !this.#links.isAnyUnknown()) break;
        await this.#peers.pause();
        continue;
      }
      const rest = rotated(all, shard, holders);
      // This node comes first, then hosts with the last state, other hosts, and those that did not answer.
      const rank = (host: string): number =>
        late.has(host) ? 3 : host === this.#peers.self ? 0 : token.holders.includes(host) ? 1 : 2;
      const chosen = rest.sort((one, other) => rank(one) - rank(other)).slice(0, missing);
      const sent = { ...copy, holders: [...holders, ...chosen] };
      const answers = await Promise.all(
        chosen.map((host) =>
          this.#peers.put(host, key, sent, token.holders.includes(host) ? added : undefined),
        ),
      );
      if (answers.includes('fenced')) throw new FencedError(key);
      holders = [...holders, ...chosen.filter((_, i) => answers[i] === 'stored')];
      copy = { ...copy, holders };
      for (const [i, host] of chosen.entries()) if (answers[i] === undefined) late.add(host);
      if (answers.includes(undefined)) await this.#peers.pause();
    }
    this.#store.updateHolders(key, copy);
    this.#dropOutdated(key, token, copy, wanted);
    // Only a save that removes an existing key is announced to all hosts.
    if (!token.mayExist || exists(bytes)) return;
    token.mayExist = false;
    await this.#store.removals.announce(this.#links.hosts(), key, copy);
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
    if (isSafe) for (const node of outdated) this.#peers.askNode(node, 'drop', [key, older]).catch(() => {});
    token.outdated = isSafe ? [] : outdated;
    token.holders = copy.holders;
  }

  /** @throws FencedError if another process has opened the key while this program was paused */
  async #checkOpening(key: string, opening: Opening): Promise<void> {
    const answers = await this.#peers.askAll<ReturnType<Answers['open']>>('open', [key, opening]);
    for (const answer of answers.values())
      if (compareOpenings(answer.opening, opening) > 0) throw new FencedError(key);
  }
}
