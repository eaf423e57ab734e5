/**
 * The state of one key, as its process sees it. There are two kinds: `../stateful/` for the option `state`,
 * and `../on-save/` for `self.onSave()` and statecharts. The process (`../host/keys/key-process.ts`) calls
 * the members in about the order in which they stand here. A kind leaves out the optional ones that it does
 * not need.
 */
import type { FencedError } from '../../../core/errors.ts';
import type { Behaviour, Progress } from '../../../core/process/index.ts';
import type { Envelope } from '../../storage/formats/envelope.ts';
import type { StateCodec } from '../../storage/formats/state-codec.ts';
import type { KeyDeaths } from './deaths/index.ts';
import type { KeyAlarms } from './key-alarms.ts';
import type { Leave } from './key-machine.ts';
import type { Origin } from './origins.ts';
import type { Waiter } from './steps.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from './task-commands.ts';

export interface KeyState {
  readonly alarms: KeyAlarms;
  readonly deaths: KeyDeaths;

  // ---- The start ----

  /** Chooses the state, and stores it if the storage lacks it. Returns false if the key was removed. */
  load(states: readonly Envelope[]): Promise<boolean>;
  /** Whether the waiting calls with idempotency keys go to the next process, because `load` has failed. */
  readonly repeatsCalls?: boolean;
  /** Makes `actor`, and runs its setup. */
  begin(): unknown;
  /** The user's code. Undefined before `begin`. */
  readonly actor: Behaviour | undefined;

  // ---- Each message ----

  /** The last handler is over. Returns a promise until `isRemoved` is certain. */
  settle?(): Promise<void> | undefined;
  readonly isRemoved: boolean;
  /** Whether the process must leave, because it runs without its setup, and this is no work for it. */
  leavesFor?(message: unknown): boolean;
  /** Returns a promise if work of the key itself goes before the message. */
  takeTurns?(): Promise<void> | undefined;
  handle(message: unknown): unknown;
  /** The origin of the running handler. */
  readonly handler: Origin | undefined;

  // ---- For the host ----

  /** Whether the process has something that a storage can keep. */
  readonly keepsState: boolean;
  /** Whether the end of the process would cancel work. */
  readonly isWorking: boolean;
  /** Whether a call of Beamish is about to come. The key may be evicted then, but is not idle. */
  readonly expectsCall?: boolean;
  /** Releases a held receipt, because its sender has stored the outcome. Returns whether the key held it. */
  sendEnded?(id: string): boolean;
  /** Undefined unless the key has a run, or has used a task. */
  readonly tasks?:
    | {
        readonly waiter: Waiter;
        readonly delaysDrain: boolean;
        readonly isFirstTurnUrgent: boolean;
        wake(): void;
        named(
          task: string,
        ): { readonly run?: { readonly head: { readonly startedMs: number } } | undefined } | undefined;
      }
    | undefined;
  /** For senders that wait. See `../outbox/backpressure.ts`. */
  readonly progress?: Progress | undefined;
  /** Whether answers wait for a write. `flush` sends them. */
  readonly holdsAnswers?: boolean;
  /** Calls `weighs` of its `Life`. */
  weigh?(): void;
  readonly hasAlarms: boolean;
  /** When the key next needs a process, in milliseconds since 1970. */
  readonly nextAlarmMs: number | undefined;
  /** Called when the wall clock has jumped, for example because the machine has slept. */
  restartTimers(): void;
  /**
   * Other hosts may have run this key. So this saves the state, and ends the process if another one has saved
   * a newer state.
   */
  check(): Promise<void>;
  /** Another host may run the key now, so the running handler must not answer. */
  overtaken(error: FencedError): void;
  /** Returns why the state cannot be sent to another node. Undefined if it can. */
  whyUnsendable?(codec: StateCodec): string | undefined;
  save(): Promise<void>;
  /** Returns the state in the middle of a handler, for a process that is abandoned. */
  rescue?(): Envelope | undefined;
  /**
   * Resolves when the change is durable, or with undefined if the process has left before the command's turn.
   * @param run - the only run or send that it may change
   */
  commandTask?(task: string, command: TaskCommand, run?: string): Promise<TaskCommanded | undefined>;
  /** Resolves as `commandTask` does. */
  rerunTask?(task: string, rerun: Rerun): Promise<RerunOutcome | undefined>;

  // ---- The end ----

  /** Resolves when all that handlers have sent has left. */
  flush?(): Promise<unknown>;
  /**
   * Stores what is not stored yet. Returns the state for the next process, or no `envelope` if that process
   * reads the storage.
   * @returns undefined if the state of an idle process could not be saved. Then the process does not end.
   */
  finalState(why: Leave): Promise<{ readonly envelope: Envelope | undefined } | undefined>;
  /** Runs `onStop`, which may still change the key. Returns the state for the next process. */
  stop(
    envelope: Envelope | undefined,
    onStop: () => Promise<void>,
    why: Leave,
  ): Promise<Envelope | undefined>;
  /** A timer would keep the process in memory, and the program running. */
  stopTimers(): void;
  /** Called when the process has ended, for any reason. */
  ended?(): void;
  /** Called if it has ended without an order. Returns whether an alarm was ringing, which is repeated. */
  crashed(reason: unknown): boolean;
}
