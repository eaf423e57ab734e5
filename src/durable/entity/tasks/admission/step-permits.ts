/**
 * The permits of one run's steps, in one process. `../../limiters/index.ts` tells how they are granted. A run
 * whose steps have no limiter makes no such object.
 *
 * A grant arrives in a handler, and becomes a `Permit`. The commit point at the end of that handler either
 * prepares an attempt with the permit, or *drops* the permit, which gives it back to the limiter. The end of
 * the attempt drops it too.
 */
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import {
  type Grant,
  type Holder,
  Permit,
  permitIdOf,
  requestPermit,
  withdrawRequest,
} from '../../limiters/index.ts';
import type { SendingParts } from '../../outbox/index.ts';
import type { TaskOwner } from '../owner.ts';
import type { Run } from '../run/run.ts';
import { warnOfRun } from '../run/run-warnings.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import type { Attempt } from '../steps/attempt.ts';
import { awaitsPermit, isQueuedAt } from '../steps/step-machine.ts';

/** Tells the limiter that a step in the phase `awaiting permit` gives up. Call this only during a commit. */
export function withdraw({ outbox }: SendingParts, { head }: Run, step: StepRecord): void {
  const permitId = permitIdOf({ run: head.run, index: step.index, count: step.permits! });
  withdrawRequest(outbox, step.limiter!, permitId);
}

export class StepPermits {
  readonly #owner: TaskOwner;
  readonly #run: Run;
  /** The open attempts, which `Attempts` maintains. All three maps are by the index of the step. */
  readonly #attempts: ReadonlyMap<number, Attempt>;
  /** The permits that have arrived, and are not dropped. */
  readonly #held = new Map<number, Permit>();
  /** The permits that have arrived since the last commit point, even if they are dropped already. */
  readonly #arrived = new Map<number, Permit>();

  constructor(owner: TaskOwner, run: Run, attempts: ReadonlyMap<number, Attempt>) {
    this.#owner = owner;
    this.#run = run;
    this.#attempts = attempts;
  }

  get all(): Permit[] {
    return [...this.#held.values()];
  }

  get isAny(): boolean {
    return this.#held.size > 0;
  }

  of(index: number): Permit | undefined {
    return this.#held.get(index);
  }

  /**
   * Returns whether a step that is due may begin. If not, the step is in the queue of its limiter afterwards.
   * Call this only during a commit, and without a `limiter` only for a step that awaits a permit.
   * @param limiter - what the code says now. A deploy may have changed or removed the step's limiter
   */
  admit(step: StepRecord, limiter: string | undefined): boolean {
    if (this.#held.has(step.index)) return true;
    const run = this.#run;
    const { parts } = this.#owner;
    const isQueuedHere = isQueuedAt(step, limiter);
    const isQueuedElsewhere = !isQueuedHere && awaitsPermit(step);
    if (isQueuedElsewhere) withdraw(parts, run, step);
    if (limiter === undefined) {
      run.changeStep(step.index, { type: 'leave queue' });
      return true;
    }
    if (!isQueuedHere || step.asksMs! <= parts.nowMs) this.#request(step.index, limiter, isQueuedHere);
    // A cancelled step is attempted only if its earlier attempt was interrupted.
    if (isCancelled(run, step)) {
      const text = `waits for a permit of ${limiter}, to repeat its interrupted step "${labelOf(step)}". That delays a timeout or a cancellation. If the limiter is paused, resume it. To end the run at once, without compensation, use \`beamish tasks cancel --force\``;
      warnOfRun(this.#owner, run, 'CANCELLATION_WAITS_FOR_PERMIT', text, step);
    }
    return false;
  }

  #request(index: number, limiter: string, isRepeat: boolean): void {
    const { outbox, fullKey: address, nowMs } = this.#owner.parts;
    const step = this.#run.changeStep(index, { type: 'request permit', limiter, nowMs });
    const { name: task, run } = this.#run.head;
    const count = step.permits!;
    const label = labelOf(step);
    // A step that has not used up its last grant gets its old place in the queue back.
    const { place } = step;
    const holder: Holder = { address, task, run, index, count, label, ...(place !== undefined && { place }) };
    requestPermit(outbox, limiter, holder, isRepeat);
  }

  add(holder: Holder, grant: Grant): void {
    const { system, parts } = this.#owner;
    const onLost = (reason: Error): void => {
      // By now, the step may have a later attempt with another permit.
      const attempt = this.#held.get(holder.index) === permit ? this.#attempts.get(holder.index) : undefined;
      const line = `the step "${holder.label}" of the task "${holder.task}" of ${parts.fullKey} is aborted: ${reason.message}`;
      if (attempt?.hasBegun)
        parts.life.report('PERMIT_LOST', line, { task: holder.task, step: holder.label });
      if (attempt !== undefined) attempt.revoke(reason);
      // The step waits for a slot, and asks the limiter again when its turn has come.
      else if (this.#held.get(holder.index) === permit) this.drop(holder.index);
    };
    // The permit's timers must not inherit the async context of the running handler.
    const permit: Permit = parts.life.process.ownScope.run(
      () => new Permit(system, permitIdOf(holder), grant, onLost),
    );
    this.#held.set(holder.index, permit);
    this.#arrived.set(holder.index, permit);
  }

  /** Call this after each commit. A new permit may be released only when that is durable: see `Permit`. */
  committed(): void {
    const { gate, life } = this.#owner.parts;
    for (const permit of this.#arrived.values())
      gate.pass({ send: () => life.process.ownScope.run(() => permit.stored()) });
    this.#arrived.clear();
  }

  /** Gives the step's permit back, if it has one. A function that still runs keeps it until its end. */
  drop(index: number): void {
    const permit = this.#held.get(index);
    const { droppedPermits } = this.#owner;
    if (permit === undefined) return;
    this.#held.delete(index);
    permit.abandon();
    // A process that leaves puts the unanswered releases of these permits into its outbox.
    droppedPermits.add(permit);
    void permit.returned.then(() => droppedPermits.delete(permit));
  }

  /** Drops the new permits for which this commit point has prepared no attempt, unless `isKept`. */
  dropUnused(isKept: (index: number) => boolean): void {
    for (const index of this.#arrived.keys())
      if (!this.#attempts.has(index) && !isKept(index)) this.drop(index);
  }

  dropAll(): void {
    for (const index of this.#held.keys()) this.drop(index);
  }
}
