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
 * hosts, only a host that names the same place as an earlier witness counts.
 *
 * **A starting node** has run no key, has no shards in a cluster of its storage, and has not had shards alone
 * for a minute. Such a node is *held back* while a proof is open: it takes no shards and opens no key. If it
 * reaches only hosts of another storage, it stops. Of two such nodes that reach only each other, the later
 * one stops.
 */

import { ExitError, messageOf } from '../../errors.ts';
import type { Storage } from '../../storage/index.ts';
import { atom } from '../../term/atom.ts';
import { LOST_MS } from '../placement/failure-detector.ts';
import type { HostEvent, MissingHost } from '../placement/host-events.ts';
import type { HostMachine } from '../placement/host-machine.ts';
import type { WholeBeat } from './delta-encoding.ts';
import type { Peers } from './peers.ts';
import { MARK_MS, type MarkCore, type MarkOperation, StorageMarks } from './storage-marks.ts';
import type { Kept, StorageNews, Verdict } from './storage-news.ts';

/** What the check needs of `core.ts`. */
interface Core extends MarkCore {
  readonly machine: HostMachine;
  readonly peers: Peers;
  readonly options: { missing(): readonly MissingHost[]; fail(error: ExitError): void };
  step(event: HostEvent): void;
}

/** A storage, and the node to ask for its marks. */
interface Witness {
  readonly via: string;
  readonly kept: Kept;
}

/** The proof for one start of a host. */
interface Proof {
  readonly node: string;
  readonly creation: number;
  verdict: Verdict;
  /** A refusal is tested again if it rests on a place alone, or on a starting third node, which may stop. */
  isFinal: boolean;
  isUnderWay: boolean;
  /** The entities whose marks the host has found. */
  readonly proven: Set<string>;
  /** The last failure, or for a refusal the two places. */
  obstacle: string | undefined;
  /** Undefined without a connection. */
  beat: WholeBeat | undefined;
  heardMs: number;
}

/** A host that was silent for this time must prove its storage again. */
const FORGET_MS = 3_600_000;
/** A lone host that has had its shards for this time is no longer starting, even if nobody has called it. */
const STARTING_MS = 60_000;

const ADVICE =
  'Give all nodes one storage: postgres() on several machines, local() with the same absolute path on one machine, ' +
  'or in a test the same memory() object. If the nodes belong to different clusters, give each cluster its own BEAMISH_COOKIE';

const keptBy = ({ beat }: Proof): readonly Kept[] => beat?.storages?.kept ?? [];
const ownOf = (proof: Proof): Kept[] => keptBy(proof).filter(({ node }) => node === proof.node);

const verdictOn = ({ node, creation }: Pick<Proof, 'node' | 'creation'>, judge: Proof): Verdict | undefined =>
  judge.beat?.storages?.verdicts.find((one) => one[0] === node && one[1] === creation)?.[2];

export class StorageCheck {
  /** Why this node takes no keys, as a clause. */
  whyHeldBack: string | undefined;
  readonly #core: Core;
  readonly #marks: StorageMarks;
  readonly #proofs = new Map<string, Proof>();
  /** What the counted hosts have said of their own storages, by entity and place. Outlasts those hosts. */
  readonly #places = new Map<string, Map<string, Kept>>();
  readonly #startedMs: number;
  #isStarting = true;
  #heldBackMs = 0;
  /** Since when this node has shards, and is not held back. */
  #ownsSinceMs: number | undefined;

  constructor(core: Core) {
    this.#core = core;
    this.#marks = new StorageMarks(core);
    this.#startedMs = core.system.clock.wallMs();
  }

  /** Returns undefined for a node that has sent no heartbeat. */
  verdict(node: string): Verdict | undefined {
    return this.#proofs.get(node)?.verdict;
  }

  /** Whether the node is a host whose proof is open, or has failed. */
  doubts(node: string): boolean {
    return (this.verdict(node) ?? 'counted') !== 'counted';
  }

  get hasHosts(): boolean {
    return this.#heard().length > 0;
  }

  // ---- What is known ----

  #heard(verdict?: Verdict): Proof[] {
    const nowMs = this.#core.upkeep.nowMs();
    return [...this.#proofs.values()].filter(
      (one) =>
        one.beat !== undefined && nowMs - one.heardMs < LOST_MS && one.verdict === (verdict ?? one.verdict),
    );
  }

  #own(): Kept[] {
    const byStorage = new Map<Storage | undefined, Kept & { readonly entities: string[] }>();
    const { node } = this.#core.system;
    for (const { name, hasPlace, place, storageId: id, definition } of this.#core.hosted.values()) {
      const { storage } = definition.options;
      if (hasPlace && !byStorage.has(storage))
        byStorage.set(storage, { node, place, id, entities: [], isStarting: this.#isStarting });
      byStorage.get(storage)?.entities.push(name);
    }
    return [...byStorage.values()];
  }

  /** @param isDirect - whether a witness must host the entity itself */
  #witnesses(isDirect: boolean): Map<string, Witness> {
    const counted = this.#heard('counted');
    const through = (of: (proof: Proof) => readonly Kept[]): Witness[] =>
      counted.flatMap((proof) => of(proof).map((kept) => ({ via: proof.node, kept })));
    const all = [
      ...this.#own().map((kept) => ({ via: kept.node, kept })),
      ...through(ownOf).sort((one, other) => Number(one.kept.isStarting) - Number(other.kept.isStarting)),
      ...(isDirect ? [] : through(keptBy)),
    ];
    const witnesses = new Map<string, Witness>();
    for (const witness of all)
      for (const entity of witness.kept.entities) if (!witnesses.has(entity)) witnesses.set(entity, witness);
    return witnesses;
  }

  get #hasStorage(): boolean {
    return [...this.#core.hosted.values()].some(({ hasPlace }) => hasPlace);
  }

  /** Whether this node keeps entities in a storage, and no counted host has one of them. */
  get #isAlone(): boolean {
    const { hosted } = this.#core;
    if (!this.#hasStorage) return false;
    const isCommon = ({ entities }: Kept): boolean => entities.some((name) => hosted.get(name)?.hasPlace);
    return !this.#heard('counted').some((proof) => ownOf(proof).some(isCommon));
  }

  /** For the heartbeats of this host. */
  news(): StorageNews | undefined {
    const witnesses = this.#witnesses(true);
    if (witnesses.size === 0) return undefined;
    const kept = [...new Set(Array.from(witnesses.values(), ({ kept }) => kept))].map((one) => ({
      ...one,
      entities: one.entities.filter((entity) => witnesses.get(entity)!.kept === one),
    }));
    return {
      kept,
      verdicts: this.#heard().map(({ node, creation, verdict }) => [node, creation, verdict]),
      aloneSinceMs: this.#isStarting && this.#isAlone ? this.#startedMs : undefined,
      isStuck: this.#isStarting && this.#marks.isFailing,
    };
  }

  // ---- Proofs ----

  heard(beat: WholeBeat): void {
    const { from: node, creation, port, coordinator } = beat;
    const core = this.#core;
    let proof = this.#proofs.get(node);
    if (proof?.creation !== creation) {
      const isOpen = { verdict: 'open', isFinal: false, isUnderWay: false, obstacle: undefined } as const;
      proof = { node, creation, ...isOpen, proven: new Set(), beat, heardMs: 0 };
      this.#proofs.set(node, proof);
    }
    proof.beat = beat;
    proof.heardMs = core.upkeep.nowMs();
    if (!proof.isFinal) this.#advance(proof);
    // Clusters of two storages can meet in hosts that had nothing to compare when they counted each other.
    const isRefused = proof.verdict === 'refused' || this.verdict(coordinator) === 'refused';
    if (proof.verdict === 'counted') this.#remember(proof);
    if (proof.verdict === 'counted' && !isRefused) core.step({ type: 'beat', beat });
    else core.step({ type: 'uncounted', node, port, isRefused });
    this.judge();
  }

  #remember(proof: Proof): void {
    const { aloneSinceMs, verdicts = [] } = proof.beat!.storages ?? {};
    // A starting host that stops for its storage must not bind this node to that storage.
    const mayStop = aloneSinceMs !== undefined && verdicts.some((one) => one[2] === 'refused');
    for (const kept of ownOf(proof))
      for (const entity of kept.entities) {
        const places = this.#places.get(entity) ?? new Map<string, Kept>();
        this.#places.set(entity, places);
        // A place that a settled host has named is never forgotten.
        if (places.get(kept.place)?.isStarting === false) continue;
        if (mayStop) places.delete(kept.place);
        else places.set(kept.place, kept);
      }
  }

  /** Counts the host, or begins to compare the next of its storages. */
  #advance(proof: Proof): void {
    const witnesses = this.#witnesses(false);
    const vouchers = this.#heard('counted').filter((one) => verdictOn(proof, one) === 'counted');
    const vouched = new Set(vouchers.flatMap(ownOf).flatMap(({ entities }) => entities));
    for (const theirs of keptBy(proof)) {
      if (theirs.node === this.#core.system.node || this.verdict(theirs.node) === 'counted') continue;
      const open = theirs.entities.filter((one) => !proof.proven.has(one) && !vouched.has(one));
      if (open.some((entity) => !witnesses.has(entity) && this.#refusesPlace(proof, entity, theirs))) return;
      const witness = open.map((entity) => witnesses.get(entity)).find((one) => one !== undefined);
      if (witness === undefined) continue;
      // One mark speaks for all entities that both sides keep together.
      const entities = open.filter((entity) => witnesses.get(entity) === witness);
      if (!proof.isUnderWay) void this.#compare(proof, entities, witness, theirs);
      return;
    }
    proof.verdict = 'counted';
    proof.isFinal = true;
    // A host that is away was no witness. When it returns, it must prove that it agrees with this one.
    const isNew = (entity: string): boolean => !witnesses.has(entity);
    if (!keptBy(proof).some(({ entities }) => entities.some(isNew))) return;
    const heard = this.#heard();
    for (const other of this.#proofs.values())
      if (other.verdict === 'counted' && !heard.includes(other)) this.#proofs.delete(other.node);
  }

  /** Refuses the host until a witness returns, if earlier witnesses have kept the entity in other places. */
  #refusesPlace(proof: Proof, entity: string, theirs: Kept): boolean {
    const places = [...(this.#places.get(entity)?.values() ?? [])];
    const isSame = ({ place, id }: Kept): boolean =>
      place === theirs.place || (id !== '' && id === theirs.id);
    const [known] = places;
    if (known === undefined || places.some(isSame)) return false;
    const { node, logger } = this.#core.system;
    proof.verdict = 'refused';
    proof.obstacle = `${entity} is in ${theirs.place} on ${theirs.node}, but was in ${known.place} on ${known.node}`;
    const advice = `Start a host with the earlier storage. If the storage has moved, restart ${node}`;
    const line = `${proof.node} is refused as a host, because ${proof.obstacle}. ${advice}`;
    logger.report('STORAGE_MISMATCH', line, { per: `${proof.node} ${proof.creation}` });
    return true;
  }

  async #compare(proof: Proof, entities: readonly string[], witness: Witness, theirs: Kept): Promise<void> {
    const entity = entities[0]!;
    proof.isUnderWay = true;
    const isShared = await this.#isShared(entity, witness.via, proof.node).catch((error: unknown) => {
      if (proof.verdict === 'open') proof.obstacle = messageOf(error);
    });
    proof.isUnderWay = false;
    // After a failure, the next heartbeat tries again.
    if (isShared === undefined || proof.isFinal || this.#proofs.get(proof.node) !== proof) return;
    if (this.#core.system.stopping) return;
    if (isShared) for (const one of entities) proof.proven.add(one);
    else this.#refuse(proof, entity, witness.kept, theirs);
    if (proof.beat !== undefined && (isShared || proof.isFinal)) this.heard(proof.beat);
  }

  async #isShared(entity: string, witness: string, host: string): Promise<boolean> {
    const { node, creation, random, clock } = this.#core.system;
    const id = [creation, clock.wallMs(), random.u32(), random.u32()]
      .map((part) => Math.floor(part).toString(36))
      .join('');
    const ask = (to: string, operation: MarkOperation): Promise<boolean> =>
      to === node ? this.#marks.run(operation, entity, id) : this.#ask(to, operation, entity, id);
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

  async #ask(to: string, ...args: readonly [MarkOperation, entity: string, id: string]): Promise<boolean> {
    return (await this.#core.peers.call(to, 'mark', args, MARK_MS)) as boolean;
  }

  /** Answers the request `mark` of another node. */
  async mark(operation: MarkOperation, entity: string, id: string): Promise<boolean> {
    const { node } = this.#core.system;
    const via = this.#witnesses(true).get(entity)?.via;
    if (via === undefined) throw new Error(`${node} knows no storage of ${entity}`);
    return await (via === node
      ? this.#marks.run(operation, entity, id)
      : this.#ask(via, operation, entity, id));
  }

  #refuse(proof: Proof, entity: string, ours: Kept, theirs: Kept): void {
    const { node, logger } = this.#core.system;
    proof.verdict = 'refused';
    proof.isFinal = [ours, theirs].every((one) => !one.isStarting || [node, proof.node].includes(one.node));
    proof.obstacle = `${entity} has two different storages: ${ours.place} on ${ours.node}, and ${theirs.place} on ${theirs.node}`;
    const line = `${proof.node} is refused as a host, because ${proof.obstacle}. ${ADVICE}`;
    logger.report('STORAGE_MISMATCH', line, { per: `${proof.node} ${proof.creation}` });
  }

  nodeUp(node: string, creation: number): void {
    if (this.#proofs.get(node)?.creation !== creation) this.#proofs.delete(node);
    this.judge();
  }

  nodeDown(node: string): void {
    const proof = this.#proofs.get(node);
    if (proof?.isFinal) proof.beat = undefined;
    else this.#proofs.delete(node);
    const nowMs = this.#core.upkeep.nowMs();
    for (const one of this.#proofs.values())
      if (nowMs - one.heardMs > FORGET_MS) this.#proofs.delete(one.node);
    this.judge();
  }

  // ---- A starting node ----

  /** Decides whether this node is held back. Call this when a peer has changed. */
  judge(): void {
    const core = this.#core;
    if (!this.#isStarting || !core.machine.isHost) return;
    const hosted = [...core.hosted.values()];
    const nowMs = core.system.clock.nowMs();
    const hasShards = hosted.some(({ holdings }) => holdings.owned.size > 0);
    const ownsSinceMs = this.#ownsSinceMs ?? nowMs;
    this.#isStarting = !hosted.some(({ hasRunKey }) => hasRunKey) && nowMs - ownsSinceMs < STARTING_MS;
    const why = this.#isStarting ? (this.#whyUndecided() ?? this.whyApart) : undefined;
    const owns = hasShards && why === undefined;
    this.#ownsSinceMs = owns ? ownsSinceMs : undefined;
    if (owns && !this.#isAlone) this.#isStarting = false;
    const hasChanged = (why === undefined) !== (this.whyHeldBack === undefined);
    this.whyHeldBack = why;
    if (!hasChanged) return;
    this.#heldBackMs = core.upkeep.nowMs();
    core.step({ type: why === undefined ? 'released' : 'held back' });
  }

  /** Returns a proof for which a starting node must wait. */
  #awaitedProof(): Proof | undefined {
    const { system } = this.#core;
    return this.#heard().find((proof) => {
      // Two starting nodes would wait for each other, but one that is stuck runs no key meanwhile.
      if (proof.verdict === 'open') return !proof.beat!.storages?.isStuck || this.#marks.isFailing;
      return proof.verdict === 'counted' && (verdictOn(system, proof) ?? 'counted') !== 'counted';
    });
  }

  #whyUndecided(): string | undefined {
    const { machine, upkeep } = this.#core;
    const open = this.#awaitedProof();
    if (open !== undefined)
      return `${open.node} has not yet proven that it uses the same storage${open.obstacle ? `: ${open.obstacle}` : ''}`;
    if (!this.#hasStorage) return undefined;
    const unheard = machine.peers
      .awaitedTakers(upkeep.nowMs())
      .find((node) => this.#proofs.get(node)?.beat === undefined);
    return unheard && `${unheard} has not yet said which storage it uses`;
  }

  /** Set while this node is starting, and reaches only hosts of another storage. */
  get whyApart(): string | undefined {
    return this.#isStarting && this.#isAlone ? this.#rivals()[0]?.obstacle : undefined;
  }

  /** The refused hosts that have an entity of this node in another storage. */
  #rivals(): Proof[] {
    const isOurs = (entity: string): boolean => this.#core.hosted.get(entity)?.hasPlace === true;
    return this.#heard('refused').filter((proof) =>
      keptBy(proof).some(({ entities }) => entities.some(isOurs)),
    );
  }

  /** Called once a second on a host. */
  tick(nowMs: number): void {
    this.#marks.tick(nowMs);
    this.judge();
    if (this.whyHeldBack === undefined) return;
    if (this.#mustStop(nowMs)) this.#stop();
    else if (nowMs - this.#heldBackMs > LOST_MS) this.#reportHeldBack();
  }

  #reportHeldBack(): void {
    const { node, logger } = this.#core.system;
    const awaited = this.#awaitedProof();
    const broken = this.#marks.isFailing ? node : awaited?.node;
    let advice = broken === undefined ? '' : `. Repair the storage of ${broken}, or stop ${broken}`;
    if (broken !== node && awaited?.verdict === 'counted') advice = `. The log of ${broken} says why`;
    logger.report('STORAGE_JOIN_FAILED', `this node gets no keys, because ${this.whyHeldBack}${advice}`);
  }

  #mustStop(nowMs: number): boolean {
    const { system, machine, options } = this.#core;
    if (this.whyApart === undefined || this.#whyUndecided() !== undefined || machine.isLeaving) return false;
    // The other host gets time to log its error too, and a host of our storage gets time to connect.
    const refused = this.#rivals();
    const mayChange =
      refused.some((proof) => verdictOn(system, proof) !== 'refused') ||
      machine.peers.isAnyAwaited(nowMs) ||
      options.missing().some(({ isAlive }) => isAlive);
    if (mayChange && nowMs - this.#heldBackMs < LOST_MS) return false;
    return refused.some(({ node, beat, isFinal }) => {
      const { aloneSinceMs = Number.NEGATIVE_INFINITY } = beat!.storages ?? {};
      return (
        isFinal && (aloneSinceMs === this.#startedMs ? node < system.node : aloneSinceMs < this.#startedMs)
      );
    });
  }

  #stop(): void {
    const { system, options } = this.#core;
    const text = `${system.node} stops, because ${this.whyApart}. ${ADVICE}`;
    system.logger.report('STORAGE_MISMATCH', text, { per: 'stop' });
    // The last heartbeat tells other nodes not to remember this storage.
    this.#core.step({ type: 'tick' });
    options.fail(new ExitError(atom('storage_mismatch'), system.node, text));
  }

  close(): Promise<void> {
    return this.#marks.close();
  }
}
