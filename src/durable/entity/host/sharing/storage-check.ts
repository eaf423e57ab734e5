/**
 * Makes sure that one entity has one storage. A node counts a host only once that host has proven that it
 * shares the storages of its entities. Until then, the machines do not get its heartbeats.
 *
 * **The proof.** This node writes a new mark into its storage, and the host looks for it in its own
 * (`storage-marks.ts`). No stored identity could do that, because a copy has it too. The host is refused only
 * if it misses a mark that is still here afterwards. After any failure, the proof begins anew.
 *
 * **Witnesses.** For an entity that this node does not host, a counted host writes the mark in its place. So
 * a node without entities stays with the first storage that it has met. A host also answers for the entities
 * of the hosts that it counts, or two hosts of a third entity would unite their clusters. No mark is needed
 * if a counted host of the entity has the proof already. While no witness is left, as in a restart of all
 * hosts, a host must find the last stamp that this node has got (`storage-stamps.ts`).
 *
 * **Rounds.** A host can suspend a storage that it cannot prove (`storage-hold.ts`). It then counts, and is
 * counted, like a host without those entities. When it uses the storage again, a new round of proofs begins.
 *
 * Each heartbeat comes to `heard`, and each answer to `#inquire`. Both call `review`, which takes a proof one
 * question further, and may run at any time. End each change of a verdict with `storageHold.judge()`.
 */

import { messageOf } from '../../../../core/errors.ts';
import type { Storage } from '../../../storage/index.ts';
import { LOST_MS } from '../../placement/failure-detector.ts';
import type { HostEvent } from '../../placement/host-events.ts';
import type { WholeBeat } from '../delta-encoding.ts';
import type { Peers } from '../peers.ts';
import { MARK_MS, type MarkCore, type MarkOperation, type StorageMarks } from './storage-marks.ts';
import type { Kept, StorageNews, Verdict } from './storage-news.ts';
import type { StorageStamps } from './storage-stamps.ts';

export interface CheckCore extends MarkCore {
  readonly peers: Peers;
  readonly marks: StorageMarks;
  readonly stamps: StorageStamps;
  readonly storageHold: {
    readonly isStarting: boolean;
    readonly aloneSinceMs: number | undefined;
    isSuspended(entity: string): boolean;
    judge(): void;
  };
  step(event: HostEvent): void;
}

/** A storage, and the node to ask for its marks. */
interface Witness {
  readonly via: string;
  readonly kept: Kept;
}

/** The proof for one start of a host. */
export interface Proof {
  readonly node: string;
  readonly creation: number;
  /** See `StorageNews.round`. */
  round: number;
  verdict: Verdict;
  /** Unless set, `review` tests again: a refusal may rest on a stamp, or on a starting node that may stop. */
  isFinal: boolean;
  /** The questions that are under way. */
  readonly asked: Set<string>;
  /** The answers to earlier questions. They outlast a round, which may be shorter. */
  readonly answers: Map<string, boolean>;
  /** The entity that is being compared with this node's own storage, and since when. */
  compared: { readonly entity: string; readonly sinceMs: number } | undefined;
  /** The last failure, or for a refusal the two places. In an open proof, it may suspend the storage. */
  obstacle: string | undefined;
  /** Undefined without a connection. */
  beat: WholeBeat | undefined;
  heardMs: number;
}

/** A host that was silent for this time must prove its storage again. */
const FORGET_MS = 3_600_000;
const OPEN = { verdict: 'open', isFinal: false, compared: undefined, obstacle: undefined } as const;

export const ADVICE =
  'Give all nodes one storage: postgres() on several machines, local() with the same absolute path on one machine, ' +
  'or in a test the same memory() object. If the nodes belong to different clusters, give each cluster its own BEAMISH_COOKIE';

/** The storages for which a host answers. `ownOf` leaves out those of the hosts that it counts. */
export const keptBy = ({ beat }: Proof): readonly Kept[] => beat?.storages?.kept ?? [];
export const ownOf = (proof: Proof): Kept[] => keptBy(proof).filter(({ node }) => node === proof.node);

/** What `judge` says about the host in its heartbeats. A verdict on another round counts as open. */
function verdictOn(host: Pick<Proof, 'node' | 'creation' | 'round'>, judge: Proof): Verdict | undefined {
  const { verdicts = [] } = judge.beat?.storages ?? {};
  const found = verdicts.find(([node, creation]) => node === host.node && creation === host.creation);
  return found && (found[2] === host.round ? found[3] : 'open');
}

/** The key in `Proof.answers`: whether two hosts keep the entity in one storage. */
const questionOf = (entity: string, ours: Kept, theirs: Kept): string =>
  `${ours.node} ${theirs.node} ${entity}`;

export class StorageCheck {
  readonly #core: CheckCore;
  readonly #proofs = new Map<string, Proof>();
  #round = 0;

  constructor(core: CheckCore) {
    this.#core = core;
  }

  /** Returns undefined for a node that has sent no heartbeat. */
  verdict(node: string): Verdict | undefined {
    return this.#proofs.get(node)?.verdict;
  }

  /** Whether the node is a host whose proof is open, or has failed. */
  doubts(node: string): boolean {
    return (this.verdict(node) ?? 'counted') !== 'counted';
  }

  hasHeard(node: string): boolean {
    return this.#proofs.get(node)?.beat !== undefined;
  }

  // ---- What is known ----

  /** The hosts whose heartbeats arrive. */
  hosts(verdict?: Verdict): Proof[] {
    const nowMs = this.#core.upkeep.nowMs();
    return [...this.#proofs.values()].filter(
      (one) =>
        one.beat !== undefined && nowMs - one.heardMs < LOST_MS && one.verdict === (verdict ?? one.verdict),
    );
  }

  /** Says, as a clause, why this node has refused a host of the entity, if it counts none. */
  whyRefused(entity: string): string | undefined {
    const isHost = (proof: Proof): boolean => ownOf(proof).some(({ entities }) => entities.includes(entity));
    const proof = this.hosts('counted').some(isHost) ? undefined : this.hosts('refused').find(isHost);
    return proof && `this node has refused the host ${proof.node}, because ${proof.obstacle}`;
  }

  /** What another host says about this one. */
  verdictOf(judge: Proof): Verdict | undefined {
    const { node, creation } = this.#core.system;
    return verdictOn({ node, creation, round: this.#round }, judge);
  }

  /** The storages of this node, also the suspended ones. */
  own(): Kept[] {
    const byStorage = new Map<Storage | undefined, Kept & { readonly entities: string[] }>();
    const { node } = this.#core.system;
    const { isStarting } = this.#core.storageHold;
    for (const { name, hasPlace, place, definition } of this.#core.hosted.values()) {
      const { storage } = definition.options;
      if (hasPlace && !byStorage.has(storage))
        byStorage.set(storage, { node, place, entities: [], isStarting });
      byStorage.get(storage)?.entities.push(name);
    }
    return [...byStorage.values()];
  }

  /** By entity. This node comes first, then hosts that are not starting. `isDirect`: it hosts the entity. */
  #witnesses(isDirect: boolean): Map<string, Witness> {
    const counted = this.hosts('counted');
    const isSuspended = ({ entities }: Kept): boolean => this.#core.storageHold.isSuspended(entities[0]!);
    const through = (of: (proof: Proof) => readonly Kept[]): Witness[] =>
      counted.flatMap((proof) => of(proof).map((kept) => ({ via: proof.node, kept })));
    const all = [
      ...this.own().flatMap((kept) => (isSuspended(kept) ? [] : { via: kept.node, kept })),
      ...through(ownOf).sort((one, other) => Number(one.kept.isStarting) - Number(other.kept.isStarting)),
      ...(isDirect ? [] : through(keptBy)),
    ];
    const witnesses = new Map<string, Witness>();
    for (const witness of all)
      for (const entity of witness.kept.entities) if (!witnesses.has(entity)) witnesses.set(entity, witness);
    return witnesses;
  }

  /** For the heartbeats of this host. */
  news(): StorageNews | undefined {
    const witnesses = this.#witnesses(true);
    if (witnesses.size === 0 && this.#round === 0) return undefined;
    const kept = [...new Set(Array.from(witnesses.values(), ({ kept }) => kept))].map((one) => ({
      ...one,
      entities: one.entities.filter((entity) => witnesses.get(entity)!.kept === one),
    }));
    return {
      kept,
      verdicts: this.hosts().map(({ node, creation, round, verdict }) => [node, creation, round, verdict]),
      aloneSinceMs: this.#core.storageHold.aloneSinceMs,
      round: this.#round,
    };
  }

  // ---- Proofs ----

  heard(beat: WholeBeat): void {
    const { from: node, creation } = beat;
    const { round = 0 } = beat.storages ?? {};
    let proof = this.#proofs.get(node);
    if (proof?.creation !== creation) {
      proof = { node, creation, round, ...OPEN, asked: new Set(), answers: new Map(), beat, heardMs: 0 };
      this.#proofs.set(node, proof);
    }
    if (proof.round !== round) Object.assign(proof, OPEN, { round });
    proof.beat = beat;
    proof.heardMs = this.#core.upkeep.nowMs();
    this.review(proof);
  }

  /** Advances the proof of a connected host, and gives its last heartbeat to the machine if it counts. */
  review(proof: Proof): void {
    const core = this.#core;
    const beat = proof.beat!;
    const { from: node, port } = beat;
    this.#advance(proof);
    const isRefused = proof.verdict === 'refused' || this.#followsStranger(beat);
    if (proof.verdict === 'counted') core.stamps.follow(node, ownOf(proof));
    if (proof.verdict === 'counted' && !isRefused) core.step({ type: 'beat', beat });
    else core.step({ type: 'uncounted', node, port, isRefused });
    core.storageHold.judge();
  }

  /**
   * Clusters of two storages can meet in hosts that had nothing to compare when they counted each other. And
   * a host still names its coordinator for some seconds after it has ceased to count that one.
   */
  #followsStranger({ coordinator, storages }: WholeBeat): boolean {
    if (coordinator === this.#core.system.node) return false;
    if (this.#proofs.has(coordinator)) return this.verdict(coordinator) === 'refused';
    return (storages?.verdicts ?? []).some(
      ([node, , , verdict]) => node === coordinator && verdict !== 'counted',
    );
  }

  /** Call this when this node has suspended a storage, or uses it again. */
  nextRound(): void {
    this.#round += 1;
    // The first host becomes the witness of a suspended storage, so this node stays on its side.
    const hosts = [...this.hosts('counted'), ...this.hosts('open'), ...this.hosts('refused')];
    for (const proof of this.#proofs.values()) Object.assign(proof, OPEN);
    for (const proof of hosts) this.review(proof);
    this.#core.storageHold.judge();
  }

  /** Counts or refuses the host, or begins to compare the next of its storages. */
  #advance(proof: Proof): void {
    // A host that had nothing to compare when it was counted may have joined another storage since.
    const refusesUs = this.verdictOf(proof) === 'refused';
    if (refusesUs && proof.verdict === 'counted') proof.isFinal = false;
    if (proof.isFinal) return;
    const { system } = this.#core;
    const witnesses = this.#witnesses(false);
    const vouchers = this.hosts('counted').filter((one) => !refusesUs && verdictOn(proof, one) === 'counted');
    const vouched = new Set(vouchers.flatMap(ownOf).flatMap(({ entities }) => entities));
    for (const theirs of keptBy(proof)) {
      if (theirs.node === system.node || this.verdict(theirs.node) === 'counted') continue;
      for (const entity of theirs.entities)
        if (!vouched.has(entity) && !this.#proves(proof, entity, theirs, witnesses.get(entity))) return;
    }
    proof.verdict = 'counted';
    proof.isFinal = true;
    // A host that is away was no witness. When it returns, it must prove that it agrees with this one.
    const isNew = (entity: string): boolean => !witnesses.has(entity);
    if (!keptBy(proof).some(({ entities }) => entities.some(isNew))) return;
    const heard = this.hosts();
    for (const other of this.#proofs.values())
      if (other.verdict === 'counted' && !heard.includes(other)) this.#proofs.delete(other.node);
  }

  /** Whether the storage is known to be the right one. If not, this asks a question, or refuses the host. */
  #proves(proof: Proof, entity: string, theirs: Kept, witness: Witness | undefined): boolean {
    if (witness === undefined) return this.#hasStamp(proof, entity, theirs);
    const question = questionOf(entity, witness.kept, theirs);
    const isShared = proof.answers.get(question);
    if (isShared) return true;
    if (isShared === false) this.#refuse(proof, entity, witness.kept, theirs);
    else this.#inquire(proof, question, () => this.#compare(proof, witness, theirs));
    if (witness.via === this.#core.system.node && proof.compared?.entity !== entity)
      proof.compared = { entity, sinceMs: this.#core.upkeep.nowMs() };
    return false;
  }

  /** Asks the host for the last stamp. Without it, the host is refused until a witness returns. */
  #hasStamp(proof: Proof, entity: string, theirs: Kept): boolean {
    const last = this.#core.stamps.lastOf(entity);
    if (last === undefined) return true;
    const question = `${theirs.node} ${entity} ${last.stamp}`;
    const isFound = proof.answers.get(question);
    if (isFound === undefined)
      this.#inquire(proof, question, async () => {
        const answer = await this.#ask(proof.node, 'find stamp', entity, last.stamp, theirs.node);
        proof.answers.set(question, answer);
      });
    else if (!isFound) {
      const obstacle = `${theirs.place} on ${theirs.node} lacks the last writes of ${last.host}, an earlier host of ${entity}`;
      const advice = `Start a host with the earlier storage. If you have restored a backup or replaced the storage, restart ${this.#core.system.node}`;
      this.#reportRefusal(proof, obstacle, advice);
    }
    return isFound === true;
  }

  /** Advances the proof when `ask` has added an answer. After a failure, the next heartbeat tries again. */
  #inquire(proof: Proof, question: string, ask: () => Promise<void>): void {
    if (proof.asked.has(question)) return;
    proof.asked.add(question);
    ask().then(
      () => {
        proof.asked.delete(question);
        if (proof.isFinal || this.#proofs.get(proof.node) !== proof || this.#core.system.stopping) return;
        if (proof.beat !== undefined) this.review(proof);
      },
      (error: unknown) => {
        proof.asked.delete(question);
        if (proof.verdict === 'open') proof.obstacle = messageOf(error);
      },
    );
  }

  /** Resolves when a suspended storage can be compared with some host, or answers if it has no other host. */
  async probe(ours: Kept): Promise<unknown> {
    const witness = { via: ours.node, kept: ours };
    const isCommon = ({ entities }: Kept): boolean => entities.some((one) => ours.entities.includes(one));
    const comparisons = this.hosts('counted').flatMap((proof) =>
      keptBy(proof).flatMap((theirs) => (isCommon(theirs) ? this.#compare(proof, witness, theirs) : [])),
    );
    if (comparisons.length > 0) return await Promise.any(comparisons);
    return await this.#isShared(ours.entities[0]!, witness, witness);
  }

  /** One mark speaks for all entities that both sides keep together. */
  async #compare(proof: Proof, witness: Witness, theirs: Kept): Promise<void> {
    const entities = theirs.entities.filter((entity) => witness.kept.entities.includes(entity));
    const isShared = await this.#isShared(entities[0]!, witness, { via: proof.node, kept: theirs });
    for (const entity of entities) proof.answers.set(questionOf(entity, witness.kept, theirs), isShared);
  }

  async #isShared(entity: string, witness: Witness, host: Witness): Promise<boolean> {
    const { creation, random, clock } = this.#core.system;
    const id = [creation, clock.wallMs(), random.u32(), random.u32()]
      .map((part) => Math.floor(part).toString(36))
      .join('');
    const ask = ({ via, kept }: Witness, operation: MarkOperation): Promise<boolean> =>
      this.#ask(via, operation, entity, id, kept.node);
    await ask(witness, 'write');
    const isFound = await ask(host, 'find').catch((error: unknown) => {
      ask(witness, 'remove').catch(() => {});
      throw error;
    });
    const removed = ask(witness, 'remove');
    if (isFound) removed.catch(() => {});
    else if (!(await removed)) throw new Error('the storage has lost a write');
    return isFound;
  }

  async #ask(via: string, ...args: Parameters<StorageCheck['mark']>): Promise<boolean> {
    const { system, peers } = this.#core;
    const answer = via === system.node ? this.mark(...args) : peers.call(via, 'mark', args, MARK_MS);
    return (await answer) as boolean;
  }

  /** Answers `mark`, also from Elixir, for the storage of `host`: this node, or one that it counts. */
  async mark(operation: MarkOperation, entity: string, id: string, host: string): Promise<boolean> {
    const { system, hosted, marks } = this.#core;
    if (host === system.node && hosted.get(entity)?.hasPlace) return await marks.run(operation, entity, id);
    if (this.verdict(host) !== 'counted') throw new Error(`${system.node} knows no storage of ${entity}`);
    return await this.#ask(host, operation, entity, id, host);
  }

  #refuse(proof: Proof, entity: string, ours: Kept, theirs: Kept): void {
    const { node } = this.#core.system;
    proof.isFinal = [ours, theirs].every((one) => !one.isStarting || [node, proof.node].includes(one.node));
    if (!proof.isFinal) proof.answers.clear();
    const obstacle = `${entity} has two different storages: ${ours.place} on ${ours.node}, and ${theirs.place} on ${theirs.node}`;
    this.#reportRefusal(proof, obstacle, ADVICE);
  }

  #reportRefusal(proof: Proof, obstacle: string, advice: string): void {
    proof.verdict = 'refused';
    proof.obstacle = obstacle;
    const line = `${proof.node} is refused as a host, because ${obstacle}. ${advice}`;
    this.#core.system.logger.report('STORAGE_MISMATCH', line, { per: `${proof.node} ${proof.creation}` });
  }

  nodeUp(node: string, creation: number): void {
    if (this.#proofs.get(node)?.creation !== creation) this.#proofs.delete(node);
    this.#core.storageHold.judge();
  }

  nodeDown(node: string): void {
    const proof = this.#proofs.get(node);
    if (proof?.isFinal) proof.beat = undefined;
    else this.#proofs.delete(node);
    const nowMs = this.#core.upkeep.nowMs();
    for (const one of this.#proofs.values())
      if (nowMs - one.heardMs > FORGET_MS) this.#proofs.delete(one.node);
    this.#core.storageHold.judge();
  }
}
