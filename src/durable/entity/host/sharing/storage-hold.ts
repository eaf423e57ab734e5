/**
 * Keeps a starting host from keys while it may have the wrong storage (`storage-check.ts`).
 *
 * **A starting node** has run no key, has no shards in a cluster of its storage, and has not had shards alone
 * for a minute. Such a node is *held back* while a proof is open: it takes no shards and opens no key. If it
 * reaches only hosts of another storage, it stops. Of two such nodes that reach only each other, the later
 * one stops.
 *
 * **A storage is down.** If a proof fails or is slow, the node *suspends* the storage, unless it has run keys
 * there. It joins the cluster without that storage, and runs its other entities. The entities of the storage
 * *wait*: they get no shards, and calls to them do not leave this node. When the storage answers, the proofs
 * begin anew, and their end releases these entities. If the storage is the wrong one, and the node has run
 * other keys meanwhile, it does not stop: it suspends the storage for good.
 *
 * `judge` works out what is held back, and tells the machine. It must change no proof, because the check
 * calls it. Only `tick` suspends a storage, probes it, or stops the node.
 */

import { ExitError } from '../../../../core/errors.ts';
import { atom } from '../../../../core/term/atom.ts';
import { ANSWER_MS, LOST_MS } from '../../placement/failure-detector.ts';
import type { MissingHost } from '../../placement/host-events.ts';
import type { HostMachine } from '../../placement/host-machine.ts';
import { ADVICE, type CheckCore, keptBy, ownOf, type Proof, type StorageCheck } from './storage-check.ts';
import type { Kept } from './storage-news.ts';

interface Core extends Omit<CheckCore, 'storageHold'> {
  readonly machine: HostMachine;
  readonly storageCheck: StorageCheck;
  readonly options: { missing(): readonly MissingHost[]; fail(error: ExitError): void };
}

interface Suspension {
  readonly kept: Kept;
  readonly why: string;
  /** The other host of the proof. */
  readonly host: string | undefined;
  /** `probing`: a mark is under way. `wrong`: the other hosts have another storage. */
  phase: 'down' | 'probing' | 'wrong';
}

/** A lone host that has had its shards for this time is no longer starting, even if nobody has called it. */
const STARTING_MS = 60_000;

const whyOpen = ({ node, obstacle }: Proof): string =>
  `${node} has not yet proven that it uses the same storage${obstacle ? `: ${obstacle}` : ''}`;

export class StorageHold {
  isStarting = true;
  readonly #core: Core;
  readonly #startedMs: number;
  /** By entity. */
  readonly #suspended = new Map<string, Suspension>();
  /** The entities of `#suspended`, and those whose storage is back while their new proofs are open. */
  readonly #waiting = new Set<string>();
  /** Why a starting node takes no keys, or why entities wait that are not suspended, as a clause. */
  #why: string | undefined;
  /** What the machine has last been told to hold back. */
  #held: 'all' | readonly string[] = [];
  #heldBackMs = 0;
  /** Since when this node has shards, and is not held back. */
  #ownsSinceMs: number | undefined;

  constructor(core: Core) {
    this.#core = core;
    this.#startedMs = core.system.clock.wallMs();
  }

  isSuspended(entity: string): boolean {
    return this.#suspended.has(entity);
  }

  /** The router asks this for each message to another node, so keep it cheap. */
  waits(entity: string): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(entity);
  }

  get isAnyHeldBack(): boolean {
    return this.#held === 'all' || this.#held.length > 0;
  }

  /** Why this node takes no keys of the entity, as a clause. */
  whyHeldBack(entity: string): string | undefined {
    const isHeld = this.#held === 'all' || this.waits(entity);
    return isHeld ? (this.#suspended.get(entity)?.why ?? this.#why) : undefined;
  }

  /** Set while this node has another storage than the hosts that it reaches. */
  get problem(): string | undefined {
    return this.#whyApart ?? [...this.#suspended.values()].find(({ phase }) => phase === 'wrong')?.why;
  }

  /** See `StorageNews.aloneSinceMs`. */
  get aloneSinceMs(): number | undefined {
    return this.#isUnproven && this.#isAlone ? this.#startedMs : undefined;
  }

  /** Whether the open proofs decide on any keys of this node. */
  get #isUnproven(): boolean {
    return this.isStarting || this.#waiting.size > this.#suspended.size;
  }

  /** Whether an open proof decides on the keys of the entity. */
  #isAtStake(entity: string): boolean {
    const isStored = this.#core.hosted.get(entity)?.hasPlace === true;
    return isStored && !this.isSuspended(entity) && (this.isStarting || this.waits(entity));
  }

  readonly #hasAtStake = ({ entities }: Kept): boolean => entities.some((entity) => this.#isAtStake(entity));

  get #isAnyAtStake(): boolean {
    return [...this.#core.hosted.keys()].some((entity) => this.#isAtStake(entity));
  }

  /** Whether entities are at stake, and no counted host has one of them. */
  get #isAlone(): boolean {
    const { storageCheck } = this.#core;
    return this.#isAnyAtStake && !storageCheck.hosts('counted').flatMap(ownOf).some(this.#hasAtStake);
  }

  /** Decides what is held back. Call this when a peer has changed. */
  judge(): void {
    const core = this.#core;
    if (!core.machine.isHost || (!this.isStarting && this.#waiting.size === 0)) return;
    const hosted = [...core.hosted.values()];
    const nowMs = core.system.clock.nowMs();
    const hasShards = this.#waiting.size === 0 && hosted.some(({ holdings }) => holdings.owned.size > 0);
    const ownsSinceMs = this.#ownsSinceMs ?? nowMs;
    // Keep this order: the reason depends on `isStarting`, and what is held back depends on both.
    this.isStarting &&= !hosted.some(({ hasRunKey }) => hasRunKey) && nowMs - ownsSinceMs < STARTING_MS;
    this.#why = this.#isUnproven ? (this.#whyUndecided() ?? this.#whyApart) : undefined;
    const owns = hasShards && this.#why === undefined;
    this.#ownsSinceMs = owns ? ownsSinceMs : undefined;
    if (owns && !this.#isAlone) this.isStarting = false;
    if (this.#why === undefined)
      for (const entity of this.#waiting) if (!this.isSuspended(entity)) this.#waiting.delete(entity);
    const held = this.isStarting && this.#why !== undefined ? 'all' : [...this.#waiting];
    if (JSON.stringify(held) === JSON.stringify(this.#held)) return;
    this.#held = held;
    this.#heldBackMs = core.upkeep.nowMs();
    core.step(held === 'all' ? { type: 'held back' } : { type: 'released', except: held });
  }

  /** Returns a proof for which a starting node must wait. */
  #awaitedProof(): Proof | undefined {
    const check = this.#core.storageCheck;
    const isDoubted = (proof: Proof): boolean => (check.verdictOf(proof) ?? 'counted') !== 'counted';
    return check.hosts('open')[0] ?? check.hosts('counted').find(isDoubted);
  }

  #whyUndecided(): string | undefined {
    const { machine, upkeep, storageCheck } = this.#core;
    const open = this.#awaitedProof();
    if (open !== undefined) return whyOpen(open);
    if (!this.#isAnyAtStake) return undefined;
    const unheard = machine.contacts.peers
      .awaitedTakers(upkeep.nowMs())
      .find((node) => !storageCheck.hasHeard(node));
    return unheard && `${unheard} has not yet said which storage it uses`;
  }

  /** Set if this node reaches only hosts of another storage. */
  get #whyApart(): string | undefined {
    return this.#isUnproven && this.#isAlone ? this.#rivals()[0]?.obstacle : undefined;
  }

  /** The refused hosts that have an entity of this node in another storage. */
  #rivals(): Proof[] {
    return this.#core.storageCheck.hosts('refused').filter((proof) => keptBy(proof).some(this.#hasAtStake));
  }

  /** Called once a second, with the time of the clock `upkeep`. */
  tick(nowMs: number): void {
    this.judge();
    for (const suspension of new Set(this.#suspended.values())) this.#probe(suspension);
    if (this.#whyApart === undefined) this.#suspendStuck(nowMs);
    if (!this.isAnyHeldBack) return;
    if (this.#mustGiveUp(nowMs)) this.#giveUp();
    else if (nowMs - this.#heldBackMs > LOST_MS) this.#reportHeldBack();
  }

  // ---- A storage that is down ----

  #suspendStuck(nowMs: number): void {
    const { storageCheck, marks } = this.#core;
    const isStuck = (sinceMs: number, error: string | undefined): boolean =>
      error !== undefined || nowMs - sinceMs >= ANSWER_MS;
    for (const proof of storageCheck.hosts('open')) {
      const { compared, obstacle } = proof;
      if (compared === undefined || !isStuck(compared.sinceMs, obstacle)) continue;
      // A host that was counted meanwhile may have the proof.
      storageCheck.review(proof);
      if (proof.verdict === 'open')
        this.#suspend(compared.entity, { why: whyOpen(proof), host: proof.node, phase: 'down' });
    }
    // A node that only calls the entity may be waiting for an answer.
    for (const [entity, { sinceMs, error }] of marks.unanswered) {
      const why = `it cannot prove its storage: ${error ?? 'the storage does not answer'}`;
      if (isStuck(sinceMs, error)) this.#suspend(entity, { why, host: undefined, phase: 'down' });
    }
  }

  /** Suspends the storage of the entity, unless this host may be running keys there. */
  #suspend(entity: string, reason: Omit<Suspension, 'kept'>): void {
    const { hosted, storageCheck } = this.#core;
    const kept = storageCheck.own().find(({ entities }) => entities.includes(entity))!;
    const isInUse = (name: string): boolean => {
      const { hasRunKey, holdings } = hosted.get(name)!;
      return hasRunKey || (!this.isStarting && holdings.owned.size > 0);
    };
    if (this.isSuspended(entity) || kept.entities.some(isInUse)) return;
    const suspension = { kept, ...reason };
    for (const name of kept.entities) {
      this.#suspended.set(name, suspension);
      this.#waiting.add(name);
    }
    // The next round lets this host report to others, which must not hear of the shards that it took alone.
    const entities = this.#held === 'all' ? [...hosted.keys()] : kept.entities;
    this.#core.step({ type: 'suspended', entities });
    storageCheck.nextRound();
  }

  #probe(suspension: Suspension): void {
    if (suspension.phase !== 'down') return;
    suspension.phase = 'probing';
    const { storageCheck, marks, system } = this.#core;
    storageCheck.probe(suspension.kept).then(
      () => {
        if (system.stopping) return;
        for (const entity of suspension.kept.entities) {
          this.#suspended.delete(entity);
          marks.unanswered.delete(entity);
        }
        storageCheck.nextRound();
        // The others must hear of the new round before this node has shards.
        this.#core.step({ type: 'tick' });
      },
      () => {
        suspension.phase = 'down';
      },
    );
  }

  #reportHeldBack(): void {
    const { system, marks } = this.#core;
    const [suspension] = this.#suspended.values();
    const keys = `this node gets no keys${this.#held === 'all' ? '' : ` of ${this.#held.join(', ')}`}`;
    if (suspension?.phase === 'wrong') {
      const line = `${keys}, because ${suspension.why}. ${ADVICE}`;
      system.logger.report('STORAGE_MISMATCH', line, { per: 'stop' });
      return;
    }
    const awaited = this.#awaitedProof();
    const isFailing = [...marks.unanswered.values()].some(({ error }) => error !== undefined);
    const broken = isFailing ? system.node : (suspension?.host ?? awaited?.node);
    let advice = broken === undefined ? '' : `. Repair the storage of ${broken}, or stop ${broken}`;
    if (broken === awaited?.node && awaited?.verdict === 'counted')
      advice = `. The log of ${broken} says why`;
    system.logger.report('STORAGE_JOIN_FAILED', `${keys}, because ${this.#why ?? suspension?.why}${advice}`);
  }

  // ---- The wrong storage ----

  #mustGiveUp(nowMs: number): boolean {
    const { system, machine, options, storageCheck } = this.#core;
    if (this.#whyApart === undefined || this.#whyUndecided() !== undefined || machine.isLeaving) return false;
    // The other host gets time to log its error too, and a host of our storage gets time to connect.
    const refused = this.#rivals();
    const mayChange =
      refused.some((proof) => storageCheck.verdictOf(proof) !== 'refused') ||
      machine.contacts.peers.isAnyAwaited(nowMs) ||
      options.missing().some(({ isAlive }) => isAlive);
    if (mayChange && nowMs - this.#heldBackMs < LOST_MS) return false;
    // This node yields to a host that is not alone, or has started earlier. In a tie, the smaller name stays.
    return refused.some(({ node, beat, isFinal }) => {
      const { aloneSinceMs = Number.NEGATIVE_INFINITY } = beat!.storages ?? {};
      return (
        isFinal && (aloneSinceMs === this.#startedMs ? node < system.node : aloneSinceMs < this.#startedMs)
      );
    });
  }

  /** A node that is no longer starting only gives up the wrong storage. */
  #giveUp(): void {
    const { system, options } = this.#core;
    const why = this.#whyApart!;
    if (!this.isStarting) {
      for (const entity of this.#waiting) this.#suspend(entity, { why, host: undefined, phase: 'wrong' });
      this.#reportHeldBack();
      return;
    }
    const rivals = this.#rivals().map(({ node }) => node);
    const cure = `If ${system.node} has the right storage, stop ${rivals.join(' and ')}, and start ${system.node} again`;
    const text = `${system.node} stops, because ${why}. ${ADVICE}. ${cure}`;
    system.logger.report('STORAGE_MISMATCH', text, { per: 'stop' });
    // The last heartbeat tells the other hosts that this one has refused them too.
    this.#core.step({ type: 'tick' });
    options.fail(new ExitError(atom('storage_mismatch'), system.node, text));
  }
}
