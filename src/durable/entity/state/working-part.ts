/** The interface of a part that also works between handlers, as tasks and the outbox do. */
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import type { Part } from './transaction.ts';

/** How long a process that leaves waits for the attempts that its parts have begun. */
export const GRACE_MS = 1_000;

export interface WorkingPart extends Part {
  /** Whether the end of the process would interrupt work. The key is not idle then. */
  readonly isWorking: boolean;
  /** Whether work waits for an operator, or for new code. */
  readonly isStuck: boolean;
  /** Whether the part has got past the setup. Only then is a new process after a crash worth a start. */
  readonly hasRun: boolean;
  /** When the part next needs a process, in milliseconds since 1970. */
  readonly wakeMs: number | undefined;
  /** An estimate of the part's heap, in bytes. */
  readonly weight: number;
  /**
   * Returns the part's entries in the head of the key. These wake the key, and the tools list them. A write
   * may ask while a handler awaits, so leave out what is not committed.
   */
  stored(): readonly StoredTask[];
  /** Called when the wall clock has jumped, for example because the machine has slept. */
  restartTimer(): void;
  /** Gives up all work, because the process ends. It may be called twice. */
  close(): void;
}
