/**
 * What a key stores for its outbox, its held receipts, its queued runs and their callers. Times are
 * milliseconds since 1970, and addresses have the form `order/42`.
 *
 * These are *kept lists* of numbered entries. A few small entries are in the head of the key, and the others
 * are rows (`stored-rows.ts`) of a table with the name of the list.
 */

/** The names of kept lists begin with it. These names, and those of the tasks below, are stored. */
export const KEPT = 'beamish.kept/';
export const OUTBOX = `${KEPT}outbox`;
export const HELD = `${KEPT}receipts`;
/** Whether a list stays after `self.remove()`, and does not make its key exist. */
export const outlivesKey = (list: string): boolean => list === OUTBOX || list === HELD;
export const queueOf = (task: string): string => `${KEPT}queue/${task}`;

export type KeptEntry = readonly [list: string, number: number, value: unknown];

/** The step of a task that has made a `call()`. */
export interface Parent {
  readonly address: string;
  readonly task: string;
  readonly run: string;
  readonly index: number;
  /** The beginnings of the ids of its run, and of the runs above that. */
  readonly ancestors: readonly string[];
  /** Until then, a caller counts as waiting for this call, so no move pauses the steps of its child. */
  readonly awaitedUntilMs?: number;
}

/** Who gets the outcome of a run. */
export interface StoredCaller {
  /** The id of the receipt that gets the outcome. */
  readonly ticket: string;
  /** As in a receipt. */
  readonly call: string;
  /** How long after the end of the run that receipt stays. */
  readonly keepMs: number;
  /** For how long it then stays beyond its `expiresMs`. */
  readonly lingerMs?: number;
  /** Only for a `call()`. Null if that step no longer waits. */
  readonly parent?: Parent | null;
  /** Set if the receipt is held for that parent. */
  readonly isHeld?: true;
}

/** By label: the idempotency keys that the steps of a rerun take over from a failed run. */
export type KeptKeys = readonly (readonly [label: string, key: string])[];

/** A run that has not begun. */
export interface QueuedRun {
  readonly run: string;
  readonly args: readonly unknown[];
  readonly trace?: string;
  /** As JSON. No tool may show it. */
  readonly context?: string;
  readonly caller?: StoredCaller;
  readonly keys?: KeptKeys;
  /** The tasks of its key whose cancelled runs have caused it, and which it therefore cannot start. */
  readonly cancelledTasks?: readonly string[];
}

/** A message in the outbox. */
export interface StoredSend {
  readonly to: string;
  readonly method: string;
  readonly args: readonly unknown[];
  /** The idempotency key. A *signal* has none: it is a message of Beamish, which may arrive twice. */
  readonly id?: string;
  readonly trace?: string;
  /** As JSON. No tool may show it. */
  readonly context?: string;
  readonly sentMs: number;
  /** The tasks whose cancelled runs have caused the send, if the receiver is their own key. */
  readonly cancelledTasks?: readonly string[];
  /** Set for a signal that is given up after a few attempts. */
  readonly isOptional?: true;
  /** Of a child's outcome: the parent that has asked for it, and learns if it keeps failing. */
  readonly asker?: { readonly parent: Parent; readonly ticket: string };
  /** Since when the receiver may have committed it. */
  readonly sinceMs?: number;
  /** Set if the receiver holds the receipt of each attempt since then. */
  readonly isHeld?: true;
  /** How many attempts have failed, the error of the last one, and the time of the next. */
  readonly failures?: number;
  readonly error?: string;
  readonly dueMs?: number;
  /**
   * `host` names the start of a node. Without it, the receiver has refused, and no other node tries again.
   * Each refusal has `needsForce`, unless 0.3.0 has stored it. That is true if the receiver has committed the
   * send without an answer, or may have forgotten it. Beside `host`, false says that the receiver has undone
   * the last attempt.
   */
  readonly stuck?: { readonly atMs: number; readonly host?: string; readonly needsForce?: boolean };
}

/** The tools show the sends to one receiver as a task with this name. `*` stands for all others. */
export const taskOfSends = (to: string): string => `outbox:${to}`;
export const OTHER_SENDS = taskOfSends('*');

/** For whom a receipt is held. */
export interface Holder {
  /** The address of a key, or `inbox:sql`. */
  readonly sender: string;
  /** Of a `call()`: where the sender finds it. */
  readonly step?: readonly [task: string, run: string, index: number];
  /** Of a send from SQL: the number of its row. */
  readonly row?: number;
}

/** Asks a sender whether it may still repeat the message with this receipt. */
export type Question = Omit<Holder, 'sender'> & { readonly id: string };

/** The tools show the receipts that were held for long as a task with this name. */
export const taskOfReceipts = (sender: string): string => `receipts:${sender}`;

/** Says what an entry in a key's list of tasks is. A task may have any name, so the name alone cannot. */
export function kindOfEntry(name: string, isOutbox: true | undefined) {
  if (!isOutbox) return 'run';
  if (name === OTHER_SENDS) return 'other sends';
  return name.startsWith(taskOfReceipts('')) ? 'receipts' : 'sends';
}

export const holderFor = ({ address, task, run, index }: Parent): Holder => ({
  sender: address,
  step: [task, run, index],
});
