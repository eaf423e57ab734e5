/**
 * Lets clients wait for the outcomes of one key's runs. Each client reads a stream whose only item is the
 * outcome, and opens that stream again if the key moves. `callers.ts` says when a run has ended.
 *
 * A stream ends only through `#give`, so no client learns of an outcome before its receipt is durable.
 */
import { ExitError } from '../../../../core/errors.ts';
import {
  FORGOTTEN,
  Follower,
  RESUMES,
  type ReplyParts,
  type Resumable,
  RUN_POSITION,
  replyFrom,
  STUCK,
  textOfTicket,
} from '../../../../core/process/index.ts';
import { copyOf } from '../../../../core/term/copy.ts';
import { tuple } from '../../../../core/term/tuple.ts';
import type { KeyParts } from '../../state/index.ts';
import { isAnswering, type Outcome, resultOf } from '../../state/keyed-calls.ts';
import { outcomeIn, type RunOutcome } from '../run/outcome.ts';

/** Takes an answer through the middleware. @param answer - returns the result, or throws the `ReplyError` */
export type AnswerFilter = (answer: () => unknown) => Promise<unknown>;

class ResultStream extends Follower<unknown> implements Resumable {
  readonly [RESUMES]: string;
  /** The reader opens the stream again even after `self.remove()`, because the receipt outlasts that. */
  readonly outlivesRemoval = true;
  readonly position: string;
  /** As in `Ticket`. */
  readonly call: string;
  readonly #closed: () => void;
  readonly #filter: AnswerFilter | undefined;
  #isGiven = false;
  #ending: Outcome | undefined;

  constructor(
    address: string,
    callId: string,
    call: string,
    filter: AnswerFilter | undefined,
    closed: () => void,
  ) {
    super();
    this[RESUMES] = address;
    this.position = RUN_POSITION + textOfTicket({ isFiltered: filter !== undefined, call, callId });
    this.call = call;
    this.#filter = filter;
    this.#closed = closed;
  }

  give(ending: Outcome): void {
    if (this.#isGiven) return;
    this.#isGiven = true;
    if (this.#filter === undefined || !isAnswering(ending)) this.#end(ending);
    else
      this.#filter(() => resultOf(ending)).then(
        (value) => this.#end({ value }),
        (error) => this.#end({ error }),
      );
  }

  #end(ending: Outcome): void {
    this.#ending = ending;
    this.wake();
  }

  protected take(): IteratorResult<unknown> | undefined {
    const ending = this.#ending;
    if (ending === undefined) return undefined;
    this.close();
    return { value: resultOf(ending) };
  }

  protected closed(): void {
    this.#closed();
  }
}

const endingOf = ({ outcome, value }: RunOutcome): Outcome =>
  outcome === 'value' ? { value: copyOf(value) } : { error: replyFrom(copyOf(value as ReplyParts)) };

/** `callers.ts` implements this. */
interface OpenRuns {
  find(callId: string): { readonly owner: { whyStuck(callId: string): string | undefined } } | undefined;
  confirmUnknown(): void;
}

export class ResultStreams {
  /** When a client last began to wait. */
  followedMs = 0;
  readonly #parts: KeyParts;
  readonly #callers: OpenRuns;
  /** By call id. The run of such a call may have ended, or be unknown. */
  readonly #streams = new Map<string, Set<ResultStream>>();

  constructor(parts: KeyParts, callers: OpenRuns) {
    this.#parts = parts;
    this.#callers = callers;
  }

  /** Whether a client waits for a run that is open or queued. */
  get hasClient(): boolean {
    for (const callId of this.#streams.keys()) if (this.#callers.find(callId) !== undefined) return true;
    return false;
  }

  /** The handler of `AWAIT_RUN`. It does not await the receipt, so the key's next message need not wait. */
  follow(callId: string, call: string, filter?: AnswerFilter): ResultStream {
    const streams = this.#streams.get(callId) ?? new Set();
    const stream: ResultStream = new ResultStream(this.#parts.fullKey, callId, call, filter, () => {
      if (streams.delete(stream) && streams.size === 0) this.#streams.delete(callId);
    });
    this.#streams.set(callId, streams.add(stream));
    this.followedMs = this.#parts.nowMs;
    if (this.#callers.find(callId) !== undefined) this.#failIfStuck(callId);
    else void this.#lookUp(callId);
    return stream;
  }

  async #lookUp(callId: string): Promise<void> {
    // Null: the storage has failed, so the process ends, and the caller asks the next one.
    const receipt = await this.#parts.receiptOf(callId).catch(() => null);
    if (receipt === null) return;
    if (receipt === undefined) this.#callers.confirmUnknown();
    const outcome = receipt && outcomeIn(receipt);
    this.#give(callId, () => (outcome === undefined ? this.#forgotten() : endingOf(outcome)), receipt?.call);
  }

  /** Call this after the run's receipt has been added to the next write. */
  ended(callId: string, call: string, outcome: RunOutcome): void {
    this.#give(callId, () => endingOf(outcome), call);
  }

  /** Called at the commit point at which a task has become stuck. */
  checkStuck(): void {
    for (const callId of this.#streams.keys()) this.#failIfStuck(callId);
  }

  #failIfStuck(callId: string): void {
    const why = this.#callers.find(callId)?.owner.whyStuck(callId);
    if (why !== undefined) this.#give(callId, () => this.#failure(STUCK, why));
  }

  #failure(kind: unknown, why: string): Outcome {
    return { error: new ExitError(tuple(kind, why), this.#parts.fullKey, why) };
  }

  #forgotten(): Outcome {
    const why = `its run in ${this.#parts.fullKey} has ended, and the result is no longer kept. Without an idempotencyKey, it stays for ten minutes`;
    return this.#failure(FORGOTTEN, why);
  }

  /**
   * Ends the streams of a call when the last commit point is durable. Each gets its own `ending()`.
   * @param call - as in the receipt. A stream that expects another one belongs to an earlier use of the id
   */
  #give(callId: string, ending: () => Outcome, call?: string): void {
    const streams = [...(this.#streams.get(callId) ?? [])];
    const send = (): void => {
      for (const stream of streams) {
        const isOwn = call === undefined || stream.call === '' || stream.call === call;
        stream.give(isOwn ? ending() : this.#forgotten());
      }
    };
    if (streams.length > 0) this.#parts.gate.pass({ send });
  }
}
