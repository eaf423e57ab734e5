/**
 * The global name of a supervised child. The supervisor first reserves the name for a process that does not
 * run yet. If another process has the name, the child stands by, and tries again when the name is free.
 * `process/name-handovers.ts` keeps the name between two processes of one child.
 */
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
import { TermMap } from '../term/term-map.ts';
import type { ChildSpec } from './child.ts';

export class ChildName {
  /** While the child stands by: the process that had the name at the last attempt. */
  rival: Pid | undefined = undefined;
  readonly #supervisor: Process;
  readonly #spec: ChildSpec;
  readonly #name: GlobalName;
  readonly #onReleased: () => void;
  /** The next process of the child, which does not run yet. */
  #reserved: Process | undefined;
  #handover: Handover | undefined;
  /** Undefined while the child does not want the name. */
  #unwatch: (() => void) | undefined;

  /** @param onReleased - called when any process loses the name */
  constructor(supervisor: Process, spec: ChildSpec, onReleased: () => void) {
    this.#supervisor = supervisor;
    this.#spec = spec;
    this.#name = spec.globalName!;
    this.#onReleased = onReleased;
  }

  get holder(): Pid | undefined {
    return this.#supervisor.system.registry.global.whereis(this.#name);
  }

  /** Returns false if the child stands by. */
  async reserve(): Promise<boolean> {
    const { system } = this.#supervisor;
    if (this.#reserved !== undefined && this.#reserved.pid === this.holder) return true;
    this.#endReserved();
    this.rival = undefined;
    let process: Process | undefined;
    try {
      this.#unwatch ??= watchName(system, this.#name, this.#onReleased);
      process = system.start(this.#spec.actor, this.#spec.args);
      process.supervised = true;
      process.extra.parent = this.#supervisor.pid;
      this.#reserved = process;
      const holder = await claimName(process, this.#name);
      if (holder !== process.pid) this.rival = holder;
      return holder === process.pid;
    } catch (error) {
      // A name conflict can kill the process before all nodes have confirmed the registration.
      if (process?.exit?.reason === KILLED && this.#unwatch !== undefined) return await this.reserve();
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
