/**
 * Remembers who has called for each run of one key, and stores the run's outcome for that caller.
 * `../task.ts` tells it of each start and each end. `core/process/runs.ts` is the side of a client.
 *
 * Each caller of `run()` has a *call id*: its idempotency key, or else a random id. While the run is open or
 * queued, its record has that id, in the field `ticket`. The commit that ends the run stores a receipt
 * under that id, which answers repeated calls until it expires. The rest depends on `recipientOf`:
 *
 * | Recipient | The receipt has | The outcome goes |
 * |---|---|---|
 * | client | the outcome | to the client's stream (`result-streams.ts`) |
 * | parent | `HAS_RUN` | through the outbox (`../children/`) |
 * | nobody | `HAS_RUN` | nowhere |
 */
import { OWN_METHOD } from '../../../../core/process/index.ts';
import { holderFor, type Parent, type StoredCaller } from '../../../storage/formats/stored-sends.ts';
import type { SendingParts } from '../../outbox/index.ts';
import { timesOf } from '../../state/keyed-calls.ts';
import { type RunOutcome, recipientOf } from '../run/outcome.ts';
import { AwaitedRuns } from './awaited-runs.ts';
import { ResultStreams } from './result-streams.ts';

/** The system message to a parent's key: `(task, runId, index, outcome, callId?)`. Outboxes store it. */
export const CHILD_ENDED = `${OWN_METHOD}ended`;

/** Stored in the receipt of a child that has ended. `../../stateful/state-actor.ts` tests for this text. */
export const HAS_RUN = 'run';

const CONFIRMATION_MS = 60_000;

/** The task that has the run of a call. */
export interface RunOwner {
  /** Undefined unless the task is stuck. */
  whyStuck(callId: string): string | undefined;
  /** @param isAwaited - false if the parent no longer wants the outcome */
  cancelRunOf(callId: string, isAwaited: boolean): void;
}

export class Callers {
  readonly streams: ResultStreams;
  readonly awaited: AwaitedRuns;
  readonly #parts: SendingParts;
  /** By call id: the open and queued runs, as of the last commit point. `call` is as in a receipt. */
  readonly #open = new Map<string, { readonly call: string; readonly owner: RunOwner }>();

  constructor(parts: SendingParts) {
    this.#parts = parts;
    this.streams = new ResultStreams(parts, this);
    this.awaited = new AwaitedRuns(parts, this.streams);
  }

  add(caller: StoredCaller, owner: RunOwner): void {
    this.#open.set(caller.ticket, { call: caller.call, owner });
    this.awaited.add(caller);
  }

  find(callId: string): { readonly call: string; readonly owner: RunOwner } | undefined {
    return this.#open.get(callId);
  }

  /** Stores and sends a run's outcome. Call this only during a commit, and do not change the value later. */
  ended(caller: StoredCaller, outcome: RunOutcome): void {
    const parts = this.#parts;
    const { ticket: callId, call, keepMs, lingerMs } = caller;
    const receipt = { id: callId, call, ...timesOf(parts.nowMs, keepMs, lingerMs) };
    this.#open.delete(callId);
    this.awaited.delete(callId);
    const recipient = recipientOf(caller);
    if (recipient === 'client') {
      const kind = outcome.outcome === 'value' ? 'answer' : 'error';
      parts.write({ ...receipt, outcome: kind, value: outcome.value });
    } else {
      if (recipient === 'parent') tellParent(parts, caller.parent!, callId, outcome);
      const held = recipient === 'parent' && caller.isHeld && { heldFor: holderFor(caller.parent!) };
      parts.write({ ...receipt, outcome: 'begun', value: HAS_RUN, ...held });
    }
    // After the write, so that the streams wait until the receipt is durable.
    this.streams.ended(callId, call, outcome);
  }

  /**
   * Called before this process answers that it does not know a run. Without a lease, another process may have
   * replaced it and started that run, and only a write shows this: the storage refuses it, and the answer is
   * dropped. The write has a dummy receipt, because a receipt does not make the key exist.
   */
  confirmUnknown(): void {
    const parts = this.#parts;
    if (parts.owner.leases === undefined)
      parts.write({ id: OWN_METHOD, call: '', untilMs: parts.nowMs + CONFIRMATION_MS, outcome: 'begun' });
  }
}

export function tellParent(parts: SendingParts, parent: Parent, callId: string, outcome: RunOutcome): void {
  const { address, task, run, index } = parent;
  parts.outbox.addSystemMessage(address, CHILD_ENDED, [task, run, index, outcome, callId]);
}
