/**
 * Attempts the sends that `inbox.ts` has taken, with the delivery and the retry policy of an outbox.
 * `inbox-trials.ts` stops a send that causes crashes, and `inbox-heap.ts` paces long sends.
 */
import { ConnectionError, ExitError, LimitError, ofCall } from '../../../core/errors.ts';
import { contextFrom, inContext } from '../../../core/platform/call-context.ts';
import type { Heap } from '../../../core/platform/index.ts';
import { addressOf, type Caller, type ProcessSystem } from '../../../core/process/index.ts';
import { HEAP_FULL } from '../../../core/process/reasons.ts';
import {
  EVERY_HOST,
  flawError,
  INBOX_TASK,
  type InboxMarks,
  type LongArgs,
  type TakenSend,
} from '../../storage/contract/inbox.ts';
import type { Message } from '../../storage/formats/messages.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import { whyStuck } from '../key/deaths/work.ts';
import { isOfLoad, waitInLine } from './backpressure.ts';
import { deliver } from './delivery.ts';
import { InboxHeap } from './inbox-heap.ts';
import { InboxTrials, workOf } from './inbox-trials.ts';
import { afterFailure, isRefused } from './message-changes.ts';
import { mayBeCommitted } from './retry.ts';

export interface AttemptHost {
  readonly system: ProcessSystem;
  readonly heap?: Heap | undefined;
  /** Undefined if the node does not know the entity. */
  isSingleton(entity: string): boolean | undefined;
}

interface InboxLinks {
  readonly caller: Caller;
  readonly closing: AbortSignal;
  readonly storeMarks: (marks: InboxMarks) => Promise<void>;
  readonly onHeapFull: () => void;
}

/** Gets the send's new row, or undefined if the send has arrived. A node that stops may never call it. */
type Ended = (next: StoredSend | undefined) => void;

export class InboxAttempts {
  readonly #host: AttemptHost;
  readonly #watch: DeathWatch;
  readonly #inbox: InboxLinks;
  readonly #trials: InboxTrials;
  readonly #heap: InboxHeap;

  constructor(host: AttemptHost, watch: DeathWatch, inbox: InboxLinks) {
    this.#host = host;
    this.#watch = watch;
    this.#inbox = inbox;
    this.#trials = new InboxTrials(watch, inbox.storeMarks);
    this.#heap = new InboxHeap(host.heap);
  }

  begin(send: TakenSend, ended: Ended): void {
    if (send.longArgs === undefined) void this.#attempt(send, ended);
    else
      void this.#heap.inTurn(send.longArgs, async () => {
        if (!this.#host.system.stopping) await this.#attempt(send, ended);
      });
  }

  /** Must not reject. Until `ended` is called, the inbox takes no other send to this key. */
  async #attempt(send: TakenSend, ended: Ended): Promise<void> {
    let next: StoredSend | undefined;
    try {
      if (await this.#trials.begin(send)) {
        await inContext(contextFrom(send.context), () => this.#deliver(send));
        this.#trials.succeeded(send);
      } else next = this.#afterCrashes(send);
    } catch (error) {
      // The next host of the key repeats an attempt that the end of this node has interrupted.
      if (this.#host.system.stopping) return;
      next = this.#afterFailure(send, error);
      // A refused send runs no more, and one without `sinceMs` has not reached its method.
      if (isRefused(next) || next.sinceMs === undefined) this.#trials.takeBack(send.id);
    }
    ended(next);
  }

  #deliver(send: TakenSend): Promise<unknown> {
    const { system } = this.#host;
    const { caller, closing } = this.#inbox;
    const to = addressOf(send.to);
    const isSingleton = this.#host.isSingleton(to.entity);
    const wanted = isSingleton ? "is a singleton, so its key must be ''" : 'needs a key that is not empty';
    const flaw = isSingleton === (to.key !== '') ? `${to.entity} ${wanted}` : send.flaw;
    if (flaw !== undefined) throw flawError(flaw);
    // A call would wait for a host until its timeout, and the tools would show nothing meanwhile.
    if (system.router!.lacksHost(to))
      throw ofCall(new ConnectionError(`no connected node has ${to.entity} in its option entities`), false);
    const delivery = {
      id: send.id,
      sinceMs: send.sinceMs,
      heldFor: send.isHeld && { sender: INBOX_TASK, row: send.number },
    };
    const message = send.longArgs === undefined ? send : this.#longMessage(send, send.longArgs);
    return deliver(system, caller, message, delivery).catch((error: unknown) => {
      if (!isOfLoad(error) || system.stopping) throw error;
      return waitInLine(system, caller, message, { ...delivery, signal: closing }, error);
    });
  }

  /** Each call reads the arguments anew, because a method may change them. */
  #longMessage({ to, method }: TakenSend, args: LongArgs): Message {
    const heap = this.#heap;
    return {
      to,
      method,
      get args() {
        try {
          return heap.read(args);
        } catch (error) {
          throw error instanceof LimitError ? ofCall(error, false) : error;
        }
      },
    };
  }

  #afterFailure(send: TakenSend, error: unknown): StoredSend {
    const { clock, logger } = this.#host.system;
    const { to: key, method, isFirst } = send;
    // Backpressure uses no retry. The send stays due.
    if (error instanceof ExitError && error.reason === HEAP_FULL) {
      const { sinceMs: _, ...untried } = send;
      this.#inbox.onHeapFull();
      return mayBeCommitted(error, isFirst) ? send : untried;
    }
    const nowMs = clock.wallMs();
    const host = this.#watch.mark;
    let next = afterFailure(send, { error, isFirst, nowMs, host })!;
    // Only another start of a node can have more heap.
    if (error instanceof LimitError && error.limit === 'max-old-space-size') {
      const { dueMs: _, ...failed } = next;
      next = { ...failed, stuck: { atMs: nowMs, host } };
    }
    const subject = `the send of ${method} from SQL to ${key}`;
    const fields = { key, per: `SQL ${method}`, thrown: error };
    if (next.stuck === undefined) {
      const line = `${subject} has failed in attempt ${next.failures}, and is retried: ${next.error}`;
      logger.report('OUTBOX_MESSAGE_FAILED', line, fields);
      return next;
    }
    const line = `${subject} is stuck, and holds back the later ones. \`beamish tasks\` can retry or drop it: ${next.error}`;
    logger.report('OUTBOX_MESSAGE_STUCK', line, fields);
    this.#countStuck(next);
    return next;
  }

  /** The send keeps its idempotency key for a retry, because it may have committed. */
  #afterCrashes(send: TakenSend): StoredSend {
    const work = workOf(send);
    const error = whyStuck(work, send.to);
    const stuck = { atMs: this.#host.system.clock.wallMs(), host: EVERY_HOST };
    const next = { ...send, failures: (send.failures ?? 0) + 1, error, stuck };
    const line = `the send of ${send.method} from SQL to ${send.to} is stuck, and holds back the later ones: ${error}`;
    this.#watch.logStuck(work, send.to, line);
    this.#countStuck(next);
    return next;
  }

  #countStuck({ to: key, method, error }: StoredSend): void {
    const { telemetry, calls } = this.#host.system;
    const { entity } = addressOf(key);
    // A sender can invent any number of names, and a counter is never deleted.
    if (this.#host.isSingleton(entity) !== undefined) telemetry.count(`entity.task_stuck.${entity}`);
    // Only a simulation has a listener.
    calls.pending.listener?.task?.({ key, task: INBOX_TASK, step: method, error, type: 'stuck' });
  }

  close(): void {
    this.#trials.close();
  }
}
