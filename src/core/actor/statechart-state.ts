/**
 * The state of a statechart that is an entity. XState's `getPersistedSnapshot` holds the states of the
 * machine and of its child actors, but no delays: a restored machine would wait for ever in a state with
 * `after`. So this file saves the delays too. If the machine has changed since, `statechart-after.ts` decides
 * which timers it gets.
 */
import type { Actor, AnyActorLogic, AnyActorRef, EventObject } from 'xstate';
import { EncodeError } from '../errors.ts';
import { type AnyDestination, At, EntityAddress, Global } from '../process/index.ts';
import type { Keeper } from '../process/types.ts';
import { atom } from '../term/atom.ts';
import { ProcessRef } from './actor-ref.ts';
import { isAfterEvent, restoredAfters, type SavedAfter, savedAfters } from './statechart-after.ts';
import {
  type ActorPath,
  childrenOf,
  descendant,
  hideRefs,
  type Persisted,
  pathsOf,
  persisted,
  reconnect,
  revealRefs,
  withoutActors,
} from './statechart-refs.ts';
import { restoreError } from './statechart-restore.ts';

export interface StatechartState {
  readonly snapshot: Persisted;
  readonly delays: readonly SavedDelay[];
}

/** An event that XState will send later: `after`, or `raise` and `sendTo` with a `delay`. */
interface SavedDelay {
  /** XState finds the delay by this id to cancel it. */
  readonly id: string | undefined;
  readonly event: EventObject;
  /** In milliseconds since 1970. */
  readonly dueMs: number;
  /** The actor that has sent the event. */
  readonly from: ActorPath;
  readonly to: ActorPath | { readonly process: unknown };
}

interface Scheduled {
  readonly source: AnyActorRef;
  readonly target: AnyActorRef;
  readonly event: EventObject;
  readonly id: string | undefined;
}

type Restored = Scheduled & { readonly dueMs: number };

interface Timer {
  /** Undefined if the program has started the timer, and not XState. */
  readonly scheduled: Scheduled | undefined;
  readonly dueMs: number;
  readonly fire: () => void;
  readonly cancel: () => void;
}

interface StateOptions {
  readonly keeper: Keeper;
  /** The name of the process for errors: `order/7`. */
  readonly label: string;
  wallMs(): number;
  run(fire: () => void): unknown;
  changed(): void;
}

export class MachineState {
  /**
   * The clock for XState. The process handles the end of a delay like a message. Each timer knows when it
   * ends, so it can be saved.
   */
  readonly clock: {
    setTimeout(fire: () => void, delayMs: number): Timer;
    clearTimeout(timer: Timer | undefined): void;
  };
  readonly #options: StateOptions;
  readonly #timers = new Set<Timer>();
  /** The event for which XState starts a timer now. */
  #scheduled: Scheduled | undefined;
  readonly #snapshots = new WeakMap<object, unknown>();
  /** For each machine, when it has entered the state of each `after`, by the type of the event. */
  readonly #startsMs = new WeakMap<AnyActorRef, Map<string, number | undefined>>();
  #root: Actor<AnyActorLogic> | undefined;
  #isRestoring = false;
  #restoredIds: ReadonlySet<string> = new Set();

  constructor(options: StateOptions) {
    this.#options = options;
    this.clock = {
      setTimeout: (fire, delayMs) => this.#start(fire, delayMs),
      clearTimeout: (timer) => {
        if (timer === undefined || !this.#timers.delete(timer)) return;
        timer.cancel();
        options.changed();
      },
    };
  }

  #start(fire: () => void, delayMs: number): Timer {
    const { keeper, wallMs, run, changed } = this.#options;
    const timer: Timer = {
      scheduled: this.#scheduled,
      dueMs: wallMs() + delayMs,
      fire,
      cancel: keeper.after(Math.max(0, delayMs), () => {
        this.#timers.delete(timer);
        return run(() => {
          // Even if the event changes nothing, it must not come again after a crash.
          changed();
          fire();
        });
      }),
    };
    this.#timers.add(timer);
    if (!this.#isRestoring) changed();
    return timer;
  }

  /**
   * XState passes only a function to its clock, and not the event. So we note the event when XState schedules
   * it.
   */
  #noteEvents({ scheduler }: AnyActorRef['system']): void {
    const { schedule } = scheduler;
    scheduler.schedule = (source, target, event, delayMs, id) => {
      this.#scheduled = { source, target, event, id };
      if (!this.#isRestoring && isAfterEvent(event))
        this.#noteStart(source, event.type, this.#options.wallMs());
      schedule(source, target, event, delayMs, id);
      this.#scheduled = undefined;
    };
  }

  #noteStart(machine: AnyActorRef, type: string, startMs: number | undefined): void {
    this.#startsMs.set(machine, (this.#startsMs.get(machine) ?? new Map()).set(type, startMs));
  }

  /**
   * XState reports each new actor. It numbers those that have no id, and begins with 0 in each program. So
   * this chooses another id, if a restored actor has the same one.
   */
  created(actor: { id: string; readonly sessionId: string }): void {
    if (actor.id !== actor.sessionId) return;
    for (let n = 2; this.#restoredIds.has(actor.id); n++) actor.id = `${actor.sessionId}-${n}`;
  }

  /** XState reports the snapshot of an actor after each event, also when nothing has changed. */
  seen(actor: object, snapshot: unknown): void {
    const isFirst = !this.#snapshots.has(actor);
    const last = this.#snapshots.get(actor);
    this.#snapshots.set(actor, snapshot);
    // A child's first snapshot needs no report, because the snapshot of its parent changes at the same time.
    if (!isFirst && last !== snapshot) this.#options.changed();
  }

  /**
   * Starts the machine, and continues the saved delays. Delays that have ended before the start fire now, the
   * earliest first.
   *
   * @throws Error if the time of a new delay cannot be computed. Then nothing has started
   */
  start(root: Actor<AnyActorLogic>, saved: StatechartState | undefined): void {
    this.#root = root;
    this.#noteEvents(root.system);
    const delays = startActor(root, saved === undefined ? [] : this.#restore(root, saved));
    if (root.getSnapshot().status !== 'active') return;
    const nowMs = this.#options.wallMs();
    this.#isRestoring = true;
    for (const { source, target, event, dueMs, id } of delays)
      root.system.scheduler.schedule(source, target, event, dueMs - nowMs, id);
    this.#isRestoring = false;
    const ended = [...this.#timers].filter(({ dueMs }) => dueMs < nowMs).sort((a, b) => a.dueMs - b.dueMs);
    for (const timer of ended) {
      // The transition for an earlier timer may have cancelled this timer.
      if (!this.#timers.delete(timer)) continue;
      timer.cancel();
      this.#options.changed();
      timer.fire();
    }
  }

  /** Returns the delays that a restored machine must have, before it starts. */
  #restore(root: AnyActorRef, { snapshot, delays }: StatechartState): Restored[] {
    const { label, wallMs, changed } = this.#options;
    const actors = reconnect(root, snapshot);
    this.#restoredIds = new Set(actors.map(([{ id }]) => id));
    const restored = new Set<Restored>();
    const afters = new Map<AnyActorRef, Restored[]>();
    for (const { id, event, dueMs, from, to } of delays) {
      const source = descendant(root, from);
      const target = 'process' in to ? processRef(to.process) : descendant(root, to);
      if (source === undefined || target === undefined) continue;
      const delay = { source, target, event: revealRefs(hideRefs(event), root), dueMs, id };
      restored.add(delay);
      if (source === target && isAfterEvent(event))
        afters.set(source, [...(afters.get(source) ?? []), delay]);
    }
    for (const [actor, path, { value, after }] of actors) {
      const { machine, status } = actor.getSnapshot();
      if (machine === undefined || status !== 'active') continue;
      const stale = new Set(afters.get(actor));
      const timers = restoredAfters({
        actor,
        saved: { value: value!, ...(after && { after }) },
        delays: [...stale],
        nowMs: wallMs(),
        fail: (problem, cause) => restoreError(label, path, problem, cause),
      });
      for (const { type, startMs, dueMs } of timers) {
        this.#noteStart(actor, type, startMs);
        const same = [...stale].find(
          (old) => old.id === type && old.event.type === type && old.dueMs === dueMs,
        );
        if (same !== undefined) stale.delete(same);
        else if (dueMs !== undefined) {
          restored.add({ source: actor, target: actor, event: { type }, dueMs, id: type });
          changed();
        }
      }
      for (const delay of stale) restored.delete(delay);
      if (stale.size > 0) changed();
    }
    return [...restored];
  }

  /** @throws EncodeError if the machine contains something that cannot be restored */
  read(): StatechartState {
    try {
      return this.#read(this.#root!);
    } catch (cause) {
      const error =
        cause instanceof RangeError
          ? new EncodeError('the context contains itself, or is nested too deeply', 'context', { cause })
          : cause;
      if (error instanceof EncodeError)
        error.message = `the state of ${this.#options.label} cannot be saved: ${error.message}`;
      throw error;
    }
  }

  #read(root: AnyActorRef): StatechartState {
    const paths = new Map(pathsOf(root));
    const delays: SavedDelay[] = [];
    const pending = new Set<string>();
    for (const { scheduled, dueMs } of this.#timers) {
      if (scheduled === undefined) continue;
      const { id, event, source, target } = scheduled;
      pending.add(`${source.sessionId} ${event.type}`);
      const from = paths.get(source);
      const to =
        (target as unknown) instanceof ProcessRef
          ? { process: plainAddress((target as unknown as ProcessRef).to) }
          : paths.get(target);
      if (from !== undefined && to !== undefined)
        delays.push({ id, ...withoutActors({ event }, paths), dueMs, from, to });
    }
    const aftersOf = (machine: AnyActorRef): SavedAfter[] =>
      savedAfters(machine.getSnapshot(), (type) => ({
        startMs: this.#startsMs.get(machine)?.get(type),
        hasFired: !pending.has(`${machine.sessionId} ${type}`),
      }));
    return { snapshot: persisted(root, paths, aftersOf), delays };
  }

  /** When the machine must run again: now if a child actor works, else at the end of the next delay. */
  wakeMs(): number | undefined {
    if (this.isWorking()) return this.#options.wallMs();
    return this.#timers.size === 0 ? undefined : Math.min(...[...this.#timers].map(({ dueMs }) => dueMs));
  }

  /** Whether a promise, a callback or an observable runs, which may send an event at any time. */
  isWorking(): boolean {
    return this.#root !== undefined && isWorking(this.#root);
  }
}

/**
 * Starts an actor, and returns the delays that still hold. A restored child may send an event at once, which
 * leaves a state or cancels a delay. XState would start each delay twice that is scheduled before the start.
 */
function startActor(root: Actor<AnyActorLogic>, delays: readonly Restored[]): Restored[] {
  const { scheduler } = root.system;
  const { cancel, cancelAll } = scheduler;
  let left = [...delays];
  scheduler.cancel = (source, id) => {
    left = left.filter((delay) => delay.source !== source || delay.id !== id);
    cancel(source, id);
  };
  scheduler.cancelAll = (source) => {
    left = left.filter((delay) => delay.source !== source);
    cancelAll(source);
  };
  root.start();
  Object.assign(scheduler, { cancel, cancelAll });
  return left;
}

function isWorking(actor: AnyActorRef): boolean {
  if (actor.getSnapshot().status !== 'active') return false;
  const children = childrenOf(actor);
  if (children !== undefined) return Object.values(children).some(isWorking);
  // Logic from XState's `fromTransition` has no `start`. It only reacts to events, and sends none by itself.
  return typeof (actor as Partial<Actor<AnyActorLogic>>).logic?.start === 'function';
}

/** Converts an address to plain data, because storages cannot save instances of `At` and `EntityAddress`. */
function plainAddress(to: AnyDestination): unknown {
  if (to instanceof EntityAddress) return { entity: to.entity, key: to.key };
  if (to instanceof Global) return { global: to.name };
  return to instanceof At ? { node: to.node, name: to.name.name } : to;
}

function processRef(saved: unknown): AnyActorRef {
  const { entity, key, global, node, name } = saved as Readonly<Record<string, string | undefined>>;
  let to = saved as AnyDestination;
  if (entity !== undefined && key !== undefined) to = new EntityAddress(entity, key);
  else if (global !== undefined) to = new Global(global);
  else if (node !== undefined && name !== undefined) to = new At(node, atom(name));
  return new ProcessRef(to, undefined) as unknown as AnyActorRef;
}
