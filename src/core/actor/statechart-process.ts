/**
 * A process that runs XState logic, with one XState actor system:
 *
 * - messages to the process become events of the root actor, one at a time
 * - delays run on the node's clock
 * - `sendTo(actorRef(...))` sends a message from the process to another process
 *
 * XState handles each event synchronously, so a message or a delay never interrupts a transition. It hides
 * errors of code that it calls. So the process keeps the first one, and throws it when XState has returned.
 *
 * When the root actor is done, the process ends with the reason `normal`, unless it belongs to an entity.
 * When the root actor fails, the process crashes with that error. When the process ends for any reason, the
 * machine stops, with its children and timers.
 *
 * The process of an entity saves the state after each event that changes something: `statechart-state.ts`.
 * Callers and watchers see a snapshot only when it is saved.
 */
import { format } from 'node:util';
import type {
  AnyActor,
  AnyActorLogic,
  AnyActorRef,
  AnyEventObject,
  AnyMachineSnapshot,
  InspectionEvent,
  SnapshotFrom,
} from 'xstate';
import { FencedError } from '../errors.ts';
import { queueMicrotask } from '../platform/microtasks.ts';
import type { XState } from '../platform/xstate.ts';
import { type AnyDestination, NORMAL, type Process } from '../process/index.ts';
import type { Keeper } from '../process/types.ts';
import { atom } from '../term/atom.ts';
import { tuple } from '../term/tuple.ts';
import { ProcessRef } from './actor-ref.ts';
import type { ActorSelf } from './actor-self.ts';
import { eventOf } from './statechart-event.ts';
import { hideRefs } from './statechart-refs.ts';
import { fitted } from './statechart-restore.ts';
import { snapshotData } from './statechart-snapshot.ts';
import { Snapshots } from './statechart-snapshots.ts';
import { MachineState, type StatechartState } from './statechart-state.ts';
import { machineOf } from './statechart-states.ts';

const BADARG = atom('badarg');

interface StatechartParts {
  readonly xstate: XState;
  readonly process: Process;
  readonly self: ActorSelf;
  readonly logic: AnyActorLogic;
  readonly input: unknown;
  readonly inspect: ((event: InspectionEvent) => void) | undefined;
  /** Loads and saves the state of an entity. */
  readonly keeper: Keeper | undefined;
}

export class StatechartProcess {
  readonly #parts: StatechartParts;
  readonly #saved: StatechartState | undefined;
  readonly #state: MachineState | undefined;
  readonly #root: AnyActor;
  readonly #streams = new Set<Snapshots>();
  /** The first error while XState handles a message. */
  #failure: { readonly error: unknown } | undefined;
  #isHandling = false;
  #isDone = false;
  /**
   * Whether something has changed since the last save. The first state of a key was never saved, so it counts
   * as changed.
   */
  #isUnsaved: boolean;
  /** The state of a machine that has failed or was stopped must not replace the last good state. */
  #isStopped = false;
  /** What watchers may see: for an entity, the snapshot that was saved last. */
  #shown: AnyMachineSnapshot | undefined;
  /** The last save, until it has ended. */
  #saving: Promise<void> | undefined;

  constructor(parts: StatechartParts) {
    const { keeper } = parts;
    this.#parts = parts;
    this.#saved = keeper?.saved === undefined ? undefined : this.#fit(keeper.saved);
    this.#isUnsaved = this.#saved === undefined;
    this.#state = keeper && this.#makeState(keeper);
    this.#root = this.#makeRoot();
  }

  /** Returns the methods of the process, for an entity when its first state is saved. */
  start(): object | Promise<object> {
    const { keeper } = this.#parts;
    this.#watchRoot();
    this.#stopWithProcess();
    this.#receive();
    const methods = this.#methods();
    const state = this.#state;
    if (keeper === undefined || state === undefined) {
      this.#runXState(() => this.#root.start());
      return methods;
    }
    keeper.onSave({
      read: () => state.read(),
      wakeMs: () => state.wakeMs(),
      isBusy: () => state.isWorking(),
    });
    this.#runXState(() => state.start(this.#root, this.#saved));
    return this.#save().then(() => methods);
  }

  readonly #snapshot = (): unknown => snapshotData(this.#root.getSnapshot());

  readonly #shownSnapshot = (): unknown => snapshotData(this.#shown ?? this.#root.getSnapshot());

  #show(snapshot: AnyMachineSnapshot): void {
    if (snapshot === this.#shown || !this.#parts.process.alive) return;
    this.#shown = snapshot;
    for (const stream of this.#streams) stream.changed();
  }

  #fit(saved: unknown): StatechartState {
    const { system, label, fullKey: key } = this.#parts.process;
    return fitted(this.#parts.logic, saved, {
      label,
      warn: (per, message) =>
        system.logger.report('STATECHART_INVOKE_NOT_RUNNING', `${label} ${message}`, { key, per }),
    });
  }

  #makeState(keeper: Keeper): MachineState {
    const { system, label } = this.#parts.process;
    return new MachineState({
      keeper,
      label,
      wallMs: () => system.clock.wallMs(),
      run: (work) => this.#handle(work),
      changed: () => {
        this.#isUnsaved = true;
        // A child actor has sent an event by itself, for example because its promise is settled. So no
        // message handler will save the state.
        if (!this.#isHandling) queueMicrotask(() => void this.#saveAlone());
      },
    });
  }

  #makeRoot(): AnyActor {
    const { xstate, process, logic, input } = this.#parts;
    const { clock, logger } = process.system;
    return xstate.createActor(logic, {
      input,
      ...(this.#saved && { snapshot: hideRefs(this.#saved.snapshot) as SnapshotFrom<AnyActorLogic> }),
      clock: this.#state?.clock ?? clock,
      logger: (...line: unknown[]) => logger.info('process', `${process.label}: ${format(...line)}`),
      inspect: (event) => this.#inspect(event),
    });
  }

  #inspect(inspected: InspectionEvent): void {
    const { inspect } = this.#parts;
    // XState reports an event right before it passes it to the target, but does not tell the target who sends
    // it. Here we know that this process is the sender.
    const target: unknown = inspected.type === '@xstate.event' ? inspected.actorRef : undefined;
    if (target instanceof ProcessRef) target.routeNext(this.#route);
    if (inspected.type === '@xstate.actor') this.#state?.created(inspected.actorRef as AnyActorRef);
    if (inspected.type === '@xstate.snapshot') this.#state?.seen(inspected.actorRef, inspected.snapshot);
    if (inspect !== undefined) this.#guarded(() => inspect(inspected));
  }

  readonly #route = (to: AnyDestination, event: AnyEventObject): void =>
    this.#guarded(() => this.#parts.self.send(to, event));

  /** Reports each new snapshot to the streams, and ends the process with the root actor. */
  #watchRoot(): void {
    const { process, self, logic, keeper } = this.#parts;
    const root = this.#root;
    self.onGetState(this.#snapshot);
    process.extra.readMachine = () => machineOf(logic, root.getSnapshot());
    let last: unknown = root.getSnapshot();
    root.subscribe({
      next: (snapshot: AnyMachineSnapshot) => {
        if (snapshot === last || !process.alive) return;
        last = snapshot;
        if (keeper === undefined) this.#show(snapshot);
      },
      error: (error) => this.#fail(withAdvice(error)),
      complete: () => {
        if (root.getSnapshot().status !== 'done') return;
        this.#isDone = true;
        // The process of an entity does not end, because it must still answer calls.
        if (keeper !== undefined) return;
        // End the process later, because the call that sent the last event must get its answer first.
        queueMicrotask(() => process.system.terminate(process, NORMAL, undefined));
      },
    });
  }

  #stopWithProcess(): void {
    const { process, self, keeper } = this.#parts;
    const stop = (): void => {
      this.#isStopped = true;
      this.#root.stop();
      // A process ends its streams, but their readers may ask for the last snapshot much later. So these
      // streams outlive it, and end by themselves. The readers of an entity resume with its next process.
      if (this.#isDone && keeper === undefined) process.extras?.streams?.clear();
    };
    self.onStop(stop);
    // `onStop` does not run when the process is killed.
    process.system.whenEnded(process, stop);
  }

  #receive(): void {
    const { process, self } = this.#parts;
    self.onMessage((message) => {
      const event = eventOf(message);
      if (event !== undefined) return this.#accept(event);
      process.system.telemetry.count('actor.unhandled_message');
      return undefined;
    });
  }

  #methods(): object {
    const { self, process, keeper } = this.#parts;
    const refuse = (term: unknown): void => self.deferReply().fail(tuple(BADARG, term));
    return {
      snapshot: () => this.#saving?.then(this.#shownSnapshot) ?? this.#snapshot(),
      snapshots: () =>
        new Snapshots(keeper === undefined ? '' : process.label, this.#streams, this.#shownSnapshot),
      send: (message: unknown) => {
        const event = eventOf(message);
        return event === undefined ? refuse(message) : this.#accept(event);
      },
    };
  }

  #accept(event: AnyEventObject): Promise<void> | undefined {
    const { self, keeper } = this.#parts;
    if (!this.#isDone) return this.#handle(() => this.#root.send(event));
    if (keeper === undefined) self.exit(NORMAL);
    return undefined;
  }

  #handle(work: () => void): Promise<void> | undefined {
    this.#runXState(work);
    return this.#parts.keeper && this.#save();
  }

  #runXState(work: () => void): void {
    this.#isHandling = true;
    try {
      work();
    } finally {
      this.#isHandling = false;
    }
    const failed = this.#failure;
    this.#failure = undefined;
    if (failed !== undefined) throw failed.error;
  }

  /** Runs code that XState calls. XState would hide an error, so this passes it to `#fail`. */
  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const { process } = this.#parts;
    this.#isStopped = true;
    if (this.#isHandling) this.#failure ??= { error };
    // XState is not handling a message now. For example, a delay has fired.
    else if (process.alive) process.system.fail(process, error);
    else process.system.reportCrash(process, error);
  }

  async #save(): Promise<void> {
    const { process, keeper } = this.#parts;
    if (this.#isStopped || !process.alive) return;
    const snapshot = this.#root.getSnapshot();
    if (!this.#isUnsaved) {
      if (this.#saving === undefined) this.#show(snapshot);
      return;
    }
    this.#isUnsaved = false;
    const saving = keeper!.save();
    this.#saving = saving;
    await saving;
    if (this.#saving === saving) this.#saving = undefined;
    this.#show(snapshot);
  }

  async #saveAlone(): Promise<void> {
    try {
      await this.#save();
    } catch (error) {
      if (!(error instanceof FencedError)) this.#fail(error);
    }
  }
}

/** XState looks up the logic of an inline `invoke` by the id of its state, which it splits at each dot. */
function withAdvice(error: unknown): unknown {
  if (!(error instanceof Error) || !/^Child state node '#.*' does not exist on machine/.test(error.message))
    return error;
  return new Error(
    `${error.message}. XState cannot run an inline \`invoke\` if the \`id\` of its machine or state contains a dot. Remove the dot, or name the logic in setup({ actors })`,
    { cause: error },
  );
}
