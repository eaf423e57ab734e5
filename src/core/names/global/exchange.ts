/**
 * Steps 3 and 4 of one join (`joins.ts`): both sides send their names, and decide what each must change. The
 * peer's names may arrive before the lock. After each event, `Joins` asks for `changes()`.
 */
import { atom } from '../../term/atom.ts';
import { compareTerms } from '../../term/order.ts';
import { TermMap } from '../../term/term-map.ts';
import type { Clash } from './actions.ts';
import type { JoinsOptions } from './joins.ts';
import {
  exchange,
  type InitConnect,
  type Lock,
  type NameEntry,
  type NameOp,
  type Resolved,
  resolved,
} from './messages.ts';

/** Replaces the answer of a resolver if the node that runs the resolver did not answer. */
export const NO_ANSWER: unique symbol = Symbol('no answer');

interface Undecided {
  readonly clashes: readonly Clash[];
  /** Changes that need no resolver. */
  readonly ops: readonly NameOp[];
  /** Names that both sides have for the same process. */
  readonly shared: readonly NameOp[];
}

export class Exchange {
  /** Set while both partitions are locked. */
  lock: Lock | undefined;
  /** Names that both sides had for different processes when the peer's names arrived. */
  conflicts: readonly Clash[] = [];
  resolved: Resolved | undefined;
  readonly #o: JoinsOptions;
  readonly #node: string;
  readonly #myTag: number;
  #peerTag: InitConnect['tag'] = 0;
  /** The names that this node has sent to the peer. Some of their processes may have ended since. */
  readonly #sent = new TermMap<NameEntry>();
  /** The members of this node's partition when it sent its names. */
  #membersAtLock: readonly string[] = [];
  /** The peer's names. */
  #names: readonly NameEntry[] | undefined;
  #undecided: Undecided | undefined;
  /** The changes to our own names. Set when all clashes are resolved. */
  #ops: readonly NameOp[] | undefined;
  /** The changes to the peer's names, until this node has sent them. */
  #peerOps: readonly NameOp[] | undefined;

  constructor(options: JoinsOptions, node: string, myTag: number) {
    this.#o = options;
    this.#node = node;
    this.#myTag = myTag;
  }

  locked(lock: Lock, peerTag: InitConnect['tag']): void {
    const { members, actions, table } = this.#o;
    this.lock = lock;
    this.#peerTag = peerTag;
    this.#membersAtLock = [...members.known.keys()];
    for (const entry of table.all()) this.#sent.set(entry.name, entry);
    actions.cast('server', this.#node, exchange(members.self, table.all(), peerTag));
    if (this.#names !== undefined) this.#compare(this.#names);
  }

  gotNames(names: readonly NameEntry[]): void {
    if (this.#names !== undefined) return;
    this.#names = names;
    this.conflicts = this.#clashesWith(names);
    if (this.lock !== undefined) this.#compare(names);
  }

  /**
   * If both sides have the same name for the same process, they were in one partition before. Since then,
   * other members may have lost such names, so all members get them again.
   *
   * If the peer decides the clashes, it finds them among the names that this node has sent. Such a name is
   * left to the peer even if its process has ended meanwhile, because that process may still win.
   */
  #compare(names: readonly NameEntry[]): void {
    const { members, table, actions } = this.#o;
    const isOurs = compareTerms(atom(members.self), atom(this.#node)) < 0;
    const added: NameOp[] = [];
    const shared: NameOp[] = [];
    for (const { name, pid, resolver } of names) {
      if (!isOurs && (this.#sent.get(name)?.pid ?? pid) !== pid) continue;
      const held = table.get(name);
      if (held === undefined) added.push({ name, insert: { pid, resolver } });
      else if (held.pid === pid) shared.push({ name, insert: held });
    }
    const ops = [...added, ...shared];
    const clashes = this.#clashesWith(names);
    if (clashes.length === 0 || !isOurs) this.#decided(ops, shared);
    else {
      this.#undecided = { clashes, ops, shared };
      actions.add({ type: 'resolve', node: this.#node, tag: this.#myTag, clashes });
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
  clashesResolved(answers: readonly unknown[]): void {
    if (this.#undecided === undefined) return;
    const { clashes, ...decided } = this.#undecided;
    const ops = [...decided.ops];
    const peerOps = [...decided.shared];
    this.#undecided = undefined;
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
    this.#decided(ops, peerOps);
  }

  /** @param peerOps - what the peer has to change, besides adding the names that it did not have */
  #decided(ops: readonly NameOp[], peerOps: readonly NameOp[]): void {
    this.#ops = ops;
    this.#peerOps = peerOps;
    this.#sendDecisions();
  }

  /**
   * Also takes back the names of lost members from an Erlang peer, which would keep them. When such a member
   * joins that peer later, both have the name, so the peer would not tell the nodes that have deleted it.
   *
   * If the lost member belongs to the peer's partition, its names must stay. So this node first waits for the
   * peer's `resolved`, which lists that partition. An Erlang node sends it without waiting for ours.
   */
  #sendDecisions(): void {
    const { members, actions, table, isBeamish } = this.#o;
    const node = this.#node;
    if (this.#peerOps === undefined) return;
    const lost = isBeamish(node) ? [] : this.#lostNames();
    if (lost.length > 0 && this.resolved === undefined) return;
    const retractions = lost.filter(({ pid }) => !this.#peerHas(pid.node)).map(({ name }) => ({ name }));
    const changes = [...this.#peerOps, ...retractions];
    const external = [...table.external.values()];
    const message = resolved(
      members.self,
      changes,
      members.list(),
      members.vsn(node),
      external,
      this.#peerTag,
    );
    actions.cast('server', node, message);
    this.#peerOps = undefined;
  }

  /** The names that the peer has only from this node, and whose member this node has lost since. */
  #lostNames(): NameEntry[] {
    const gone = new Set(this.#membersAtLock.filter((node) => !this.#o.members.known.has(node)));
    if (gone.size === 0) return [];
    const lost = new TermMap<NameEntry>();
    for (const entry of this.#sent.values()) if (gone.has(entry.pid.node)) lost.set(entry.name, entry);
    for (const { name } of this.#names!) lost.delete(name);
    return [...lost.values()];
  }

  gotResolved(message: Resolved): void {
    if (this.lock === undefined) return;
    this.resolved = message;
    this.#sendDecisions();
  }

  /** Returns all changes to our own names, or undefined until both sides have decided. */
  changes(): NameOp[] | undefined {
    if (this.#ops === undefined || this.resolved === undefined) return undefined;
    // A lost member that returns with the peer's partition gets its names back.
    const regained = this.#lostNames()
      .filter(({ name, pid }) => this.#peerHas(pid.node) && this.#o.table.get(name) === undefined)
      .map((entry) => ({ name: entry.name, insert: entry }));
    return [...regained, ...this.#ops, ...this.resolved.ops];
  }

  /** Whether the peer's `resolved` lists the node as a member of the peer's partition. */
  #peerHas(node: string): boolean {
    return this.resolved?.members.some(([one]) => one === node) ?? false;
  }
}
