/** What the tasks of a key and their host tell each other. `../host/moves/steps.ts` has the story. */
import type { Leave } from './key-machine.ts';

/**
 * Who would notice if the steps of a key paused.
 * - `nobody`: no caller waits for the key.
 * - `result`: a caller waits for a run's result. That wait outlasts a move of the key.
 * - `reply`: a caller waits for a deferred reply or reads a stream, which a move would end.
 */
export type Waiter = 'nobody' | 'result' | 'reply';

export interface KeyWithSteps {
  readonly life: { readonly fullKey: string; readonly order: Leave | undefined };
  readonly shard: number;
  readonly waiter: Waiter;
  /** How long the latest of the callers who wait for a result has waited. */
  readonly waitedMs: number;
  /** Called when the key may begin steps again. */
  wake(): void;
  /** Gives back the permits of the steps that are paused, so that other steps can use them. */
  returnPermits(): void;
}

/** One attempt of a `step()`, from the commit that prepares it until its outcome is recorded. */
export interface RunningStep {
  readonly key: KeyWithSteps;
  readonly task: string;
  /** The label of the step. */
  readonly step: string;
  /** On the clock of this node. */
  readonly sinceMs: number;
  readonly hasTimeout: boolean;
}

/** The right of one step's function to run, under the option `perNode`. */
export interface Slot {
  release(): void;
  /** Called if the attempt is over before its function. The host calls `warn` if that lasts for a minute. */
  overstay(warn: () => void): void;
}

/**
 * The slots of one task on this host, and the queue of the keys that wait for one. See
 * `../host/keys/slots.ts`.
 */
export interface TaskSlots {
  limit: number;
  /** How many keys wait. */
  readonly queueLength: number;
  /** How many slots the key could take now. */
  roomFor(key: string): number;
  /** Returns undefined if there is no room. A key that gets a slot has used up its place in the queue. */
  take(key: string): Slot | undefined;
  /** Gives the key a place, unless it has one. The host wakes or starts the key when there is room. */
  wait(key: string, goesFirst: boolean): void;
  /** Called if no step of the key waits. */
  leave(key: string): void;
  /** Whether the host will start the key for a slot, so that nothing else needs to. */
  isQueued(key: string): boolean;
}

export interface StepHost {
  /** A shard with such a step does not move, and a drain waits for the step. */
  readonly running: Set<RunningStep>;
  /** Returns whether the key may begin steps now. If not, the key gets `wake` as soon as it may. */
  admits(key: KeyWithSteps): boolean;
  /** Called when the process of the key ends. */
  forget(key: KeyWithSteps): void;
}
