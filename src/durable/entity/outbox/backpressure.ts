/**
 * Lets a send of an outbox, or a `call()` of a task, wait at a busy receiver without using up a retry.
 *
 * An attempt first calls with its ordinary timeout. If that call times out or meets a full mailbox, the
 * sender asks the receiver's host when the key last answered a call. If the key has answered others
 * meanwhile, it is busy, and not hung. The attempt then calls again, and keeps its place in the mailbox for
 * as long as the key goes on answering. One *line* for each receiver watches that for the whole node. The
 * attempt fails with its first error if the key stops answering, or has deferred its reply to this call.
 */
import { BeamishError, CallTimeoutError, ExitError, ofCall } from '../../../core/errors.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { backoffMs, delay, within } from '../../../core/platform/wait.ts';
import {
  addressOf,
  type Caller,
  MAILBOX_FULL,
  type ProcessSystem,
  type Progress,
} from '../../../core/process/index.ts';
import type { Message } from '../../storage/formats/messages.ts';
import { DELIVERY_MS, type Delivery, deliver, receiptIdOf } from './delivery.ts';

/** A key that has answered no call for this long counts as hung. */
const HUNG_MS = 120_000;
/** The timeout of a call that waits in line. After that, the attempt calls again. */
const IN_LINE_MS = 3_600_000;
/** The pauses between the calls to a full mailbox. */
const FIRST_PAUSE_MS = 250;
const LONGEST_PAUSE_MS = 60_000;

const isMailboxFull = (error: unknown): boolean =>
  error instanceof ExitError && error.reason === MAILBOX_FULL;

export const isOfLoad = (error: unknown): error is BeamishError =>
  error instanceof CallTimeoutError || isMailboxFull(error);

/** The attempts of this node that wait for one receiver. */
class Line {
  users = 0;
  /** The calls that are in the receiver's mailbox: a function that ends the call, and the call's id. */
  readonly waiting = new Map<() => void, string>();
  readonly #system: ProcessSystem;
  readonly #to: string;
  /** When the key last answered a call, on the clock of this node. It outlasts a move of the key. */
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** The ids of the calls that the key has taken, and whose replies it has deferred. */
  #deferred: ReadonlySet<string> = new Set();
  #asking: Promise<void> | undefined;
  #timer: TimerHandle | undefined;

  constructor(system: ProcessSystem, to: string) {
    this.#system = system;
    this.#to = to;
    this.#watch();
  }

  /** Attempts that ask together share the question. It never rejects: an unreachable host has no progress. */
  refresh(): Promise<void> {
    const note = (progress: Progress | undefined): void => {
      this.#asking = undefined;
      this.#deferred = new Set(progress?.deferred);
      const answeredMs = this.#system.clock.nowMs() - (progress?.sinceAnswerMs ?? Infinity);
      this.#answeredMs = Math.max(this.#answeredMs, answeredMs);
    };
    this.#asking ??= this.#system.router!.progressOf(addressOf(this.#to)).then(note);
    return this.#asking;
  }

  /** Whether the key has answered a call within this time, and has not yet taken the call with this id. */
  moves(id: string, withinMs = HUNG_MS): boolean {
    const silentMs = this.#system.clock.nowMs() - this.#answeredMs;
    return silentMs < Math.min(withinMs, HUNG_MS) && !this.#deferred.has(id);
  }

  /** Checks regularly, and ends each call for which the line no longer moves. */
  #watch(): void {
    const check = async (): Promise<void> => {
      this.#watch();
      await this.refresh();
      for (const [giveUp, id] of this.waiting) if (!this.moves(id)) giveUp();
    };
    this.#timer = this.#system.clock.setTimeout(check, DELIVERY_MS);
  }

  close(): void {
    this.#system.clock.clearTimeout(this.#timer);
  }
}

/** By node and receiver. */
const allLines = new WeakMap<ProcessSystem, Map<string, Line>>();

/** Runs `work` with the receiver's line. The first user makes the line, and the last one closes it. */
async function withLine<T>(system: ProcessSystem, to: string, work: (line: Line) => Promise<T>): Promise<T> {
  const lines = allLines.get(system) ?? new Map<string, Line>();
  const line = lines.get(to) ?? new Line(system, to);
  allLines.set(system, lines.set(to, line));
  line.users += 1;
  try {
    return await work(line);
  } finally {
    line.users -= 1;
    if (line.users === 0 && lines.delete(to)) line.close();
  }
}

/**
 * Continues an attempt whose call has failed with `first`, for which `isOfLoad` is true. Resolves with the
 * receiver's answer. If it rejects, the error's `mayHaveRun` covers all calls of the attempt.
 * @param delivery - its signal must be aborted when the sender's process ends. Its `sinceMs` is on the wall
 *   clock: the time of the first attempt that the receiver may have committed
 */
export function waitInLine(
  system: ProcessSystem,
  caller: Caller,
  message: Message,
  delivery: Delivery & { readonly signal: AbortSignal },
  first: BeamishError,
): Promise<unknown> {
  const { clock } = system;
  const { signal, sinceMs, timeout = DELIVERY_MS } = delivery;
  // The receiver lists its deferred calls by this id.
  const id = receiptIdOf(delivery.id);
  const startMs = clock.nowMs();

  /** Makes a call with a long timeout. Rejects with `first` itself if the line gives that call up. */
  const callAgain = async (line: Line): Promise<unknown> => {
    const hung = new AbortController();
    const giveUp = (): void => hung.abort(first);
    const waitMs = Math.max(timeout, IN_LINE_MS);
    line.waiting.set(giveUp, id);
    try {
      return await within([signal, hung.signal], (ended) =>
        deliver(system, caller, message, { ...delivery, waitMs, signal: ended }),
      );
    } finally {
      line.waiting.delete(giveUp);
    }
  };

  return withLine(system, message.to, async (line) => {
    let error: unknown = first;
    let { mayHaveRun } = first;
    for (let round = 1; isOfLoad(error); round += 1) {
      const isFull = isMailboxFull(error);
      if (isFull) await delay(clock, backoffMs(round, FIRST_PAUSE_MS, LONGEST_PAUSE_MS), signal);
      await within([signal], () => line.refresh());
      // A full mailbox refuses at once, so the receiver first gets as much time as for an answer.
      const isEarly = isFull && clock.nowMs() - startMs < timeout;
      // Only an answer since the first attempt of this message shows that the key is busy.
      if (!isEarly && !line.moves(id, clock.wallMs() - sinceMs)) break;
      try {
        return await callAgain(line);
      } catch (next) {
        // `first` comes back if `giveUp` has ended a call that was in the mailbox, and so may still run.
        mayHaveRun ||= next === first || !(next instanceof BeamishError) || next.mayHaveRun;
        error = next;
        if (next === first) break;
      }
    }
    throw ofCall(error, mayHaveRun);
  });
}
