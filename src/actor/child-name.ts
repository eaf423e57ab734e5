/**
 * The global name of a supervised child. The supervisor first reserves the name for a process that does not
 * run yet. If another process has the name, the child stands by, and tries again when the name is free.
 * `process/name-handovers.ts` keeps the name between two processes of one child.
 *
 * A registration needs an answer from each node, so a frozen or dead node can hold it up for a minute. The
 * supervisor does not wait that long: the child stands by until the registration has ended.
 */
import { atMost } from '../platform/wait.ts';
import {
  claimName,
  type GlobalName,
  type Handover,
  KILLED,
  NOPROC,
  type Process,
  type ProcessSystem,
} from '../process/index.ts';
import type { Pid } from '../term/identifiers.ts';
import { inspectTerm } from '../term/print.ts';
import { TermMap } from '../term/term-map.ts';
import type { ChildSpec } from './child.ts';

/** Longer than the first lookup of a lone node, so that children start in order in a healthy cluster. */
const PATIENCE_MS = 3_000;

export class ChildName {
  /** While the child stands by: the process that had the name at the last attempt. */
  rival: Pid | undefined = undefined;
  readonly #supervisor: Process;
  readonly #spec: ChildSpec;
  readonly #name: GlobalName;
  readonly #onChange: () => void;
  /** The next process of the child, which does not run yet. */
  #reserved: Process | undefined;
  /** The registration that is under way. */
  #claim: Promise<boolean> | undefined;
  /** Whether the supervisor has stopped waiting for a registration, and has not seen its outcome yet. */
  #isLate = false;
  #handover: Handover | undefined;
  /** Undefined while the child does not want the name. */
  #unwatch: (() => void) | undefined;

  /** @param onChange - called when any process loses the name, and when a late registration ends */
  constructor(supervisor: Process, spec: ChildSpec, onChange: () => void) {
    this.#supervisor = supervisor;
    this.#spec = spec;
    this.#name = spec.globalName!;
    this.#onChange = onChange;
  }

  get holder(): Pid | undefined {
    return this.#supervisor.system.registry.global.whereis(this.#name);
  }

  /** Whether the last registration has found that another process has the name. */
  get isTaken(): boolean {
    return this.rival !== undefined;
  }

  /** Whether the child stands by, and a start may succeed now. */
  get isWorthTrying(): boolean {
    return this.#isLate ? this.#claim === undefined : this.isTaken && this.holder === undefined;
  }

  /**
   * Returns false if the child stands by.
   * @param mustDecide - whether to wait until the name has a holder, however long that takes
   */
  async reserve(mustDecide = false): Promise<boolean> {
    if (this.#isLate && this.#claim !== undefined && !mustDecide) return false;
    const claim = this.#claim ?? this.#beginClaim();
    const { clock, logger } = this.#supervisor.system;
    this.#isLate = false;
    if (mustDecide) return await claim;
    await atMost(clock, PATIENCE_MS, claim);
    const hasEnded = this.#claim !== claim;
    if (hasEnded) return await claim;
    this.#isLate = true;
    logger.report(
      'CHILD_START_DELAYED',
      `${this.#supervisor.describe()} starts ${this.#spec.id} later, because the cluster has not decided on the global name ${inspectTerm(this.#name)} within ${PATIENCE_MS} ms. Check whether a node is frozen or unreachable`,
    );
    return false;
  }

  #beginClaim(): Promise<boolean> {
    const claim = this.#register();
    const ended = (): void => {
      if (this.#claim !== claim) return;
      this.#claim = undefined;
      // After an error, the next start tries again and reports it.
      if (this.#isLate) this.#onChange();
    };
    claim.then(ended, ended);
    this.#claim = claim;
    return claim;
  }

  async #register(): Promise<boolean> {
    const { system } = this.#supervisor;
    if (this.#reserved !== undefined && this.#reserved.pid === this.holder) return true;
    this.#endReserved();
    this.rival = undefined;
    let process: Process | undefined;
    try {
      this.#unwatch ??= watchName(system, this.#name, this.#onChange);
      process = system.start(this.#spec.actor, this.#spec.args);
      process.supervised = true;
      process.extra.parent = this.#supervisor.pid;
      this.#reserved = process;
      const holder = await claimName(process, this.#name);
      if (holder !== process.pid) this.rival = holder;
      return holder === process.pid;
    } catch (error) {
      // A name conflict can kill the process before all nodes have confirmed the registration.
      if (process?.exit?.reason === KILLED && this.#unwatch !== undefined) return await this.#register();
      throw error;
    } finally {
      this.#handover?.finish();
    }
  }

  /** Returns the reserved process, or undefined if that process has ended meanwhile. */
  take(): Process | undefined {
    const process = this.#reserved;
    this.#reserved = undefined;
    if (!process?.alive) return undefined;
    process.extra.handOver = () => {
      this.#handover = this.#unwatch && process.system.handovers.begin(this.#name, process.pid);
      return this.#handover;
    };
    return process;
  }

  /** Ends the standby or the reservation. A running process keeps the name until it ends. */
  giveUp(): void {
    this.#unwatch?.();
    this.#unwatch = undefined;
    this.#claim = undefined;
    this.#isLate = false;
    this.rival = undefined;
    this.#endReserved();
    this.#handover?.finish();
  }

  #endReserved(): void {
    if (this.#reserved !== undefined) this.#supervisor.system.end(this.#reserved, NOPROC, undefined);
    this.#reserved = undefined;
  }
}

/** Each node has one listener, so that the cost of an event does not grow with the number of children. */
const watchers = new WeakMap<ProcessSystem, TermMap<Set<() => void>>>();

function watchName(system: ProcessSystem, name: GlobalName, listener: () => void): () => void {
  const byName = watchers.get(system) ?? new TermMap<Set<() => void>>();
  if (!watchers.has(system)) {
    system.registry.global.on('unregistered', (released) => {
      for (const tell of byName.get(released) ?? []) tell();
    });
    watchers.set(system, byName);
  }
  const listeners = byName.get(name) ?? new Set();
  byName.set(name, listeners.add(listener));
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) byName.delete(name);
  };
}
