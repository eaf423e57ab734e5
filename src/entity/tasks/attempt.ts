/** One call of the function of a step, beside the handlers. */
import { strict as assert } from 'node:assert';
import { checkInteger, checkMs, checkOneOf } from '../../checks.ts';
import { BeamishError, messageOf, ReplyError } from '../../errors.ts';
import { type CallContext, inContext } from '../../platform/call-context.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { isolated } from '../../platform/scope.ts';
import { type Process, type ProcessSystem, partsOfReply } from '../../process/index.ts';
import type { StepEnd } from '../../storage/stored-tasks.ts';
import { cut } from '../../term/print.ts';
import { storable } from '../state/shadow.ts';
import { AttemptScope, type Retry, type Watched } from './attempt-scope.ts';
import type { RetryOptions, StepContext } from './interface.ts';

export const RETRY_OPTIONS = ['retries', 'backoff', 'maxBackoff', 'timeout', 'onExhausted'] as const;

/** How long a process that leaves waits for its running attempts. */
export const GRACE_MS = 1_000;
const ERROR_CHARACTERS = 1_000;

export const DEFAULT_RETRY: Retry = {
  retries: 10,
  backoff: 1_000,
  maxBackoff: 60_000,
  timeout: Number.POSITIVE_INFINITY,
  onExhausted: 'stuck',
};

/** @throws OptionsError */
export function retryOf(options: RetryOptions, defaults: Retry): Retry {
  const { retries = defaults.retries, backoff = defaults.backoff, timeout = defaults.timeout } = options;
  const { maxBackoff = Math.max(defaults.maxBackoff, options.backoff ?? 0) } = options;
  if (retries !== Number.POSITIVE_INFINITY) checkInteger('retries', retries, 0, Number.MAX_SAFE_INTEGER);
  return {
    retries,
    backoff: checkMs('backoff', backoff),
    maxBackoff: checkMs('maxBackoff', maxBackoff),
    timeout: checkMs('timeout', timeout, Number.POSITIVE_INFINITY),
    onExhausted: checkOneOf('onExhausted', options.onExhausted ?? defaults.onExhausted, ['stuck', 'throw']),
  };
}

export const short = (text: string): string => cut(text, ERROR_CHARACTERS).toWellFormed();

/** `fetch failed` says nothing without its cause. */
export function textOf(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  const [text, why] = [messageOf(error), cause === undefined ? '' : messageOf(cause)];
  return short(text.includes(why) ? text : `${text}: ${why}`);
}

/** Returns the active span, without the other lines, which may have the program's baggage. */
export function traceOf({ tracing }: ProcessSystem): string | undefined {
  const span = tracing?.active();
  return span && tracing!.toText(span).split('\n', 1)[0];
}

/** The failure of a `call()` that is no answer of its method, although it may be a `ReplyError`. */
export class Undelivered extends Error {
  /** Whether the receiver would refuse this idempotency key again. */
  readonly isFinal: boolean;

  constructor(cause: unknown, isFinal: boolean) {
    super(messageOf(cause), { cause });
    this.isFinal = isFinal;
  }
}

export type Result = Pick<StepEnd, 'outcome' | 'value'>;

export interface Failure {
  readonly error: unknown;
  /** Whether another attempt would only repeat the side effect. */
  readonly isFinal?: boolean;
  /** Whether it ran in an earlier process, whose write has failed. */
  readonly isLost?: boolean;
  /** Whether it has lost its permit, which counts as no failure. */
  readonly isUncounted?: boolean;
}

/** @throws EncodeError */
export const returned = (value: unknown): Result =>
  value === undefined ? { outcome: 'value' } : { outcome: 'value', value: storable(value, 'result') };

/** @throws EncodeError */
export const refused = (error: ReplyError): Result => ({
  outcome: 'error',
  value: storable(partsOfReply(error), 'error'),
});

const DEAF_MS = 60_000;

export interface Work extends Watched {
  readonly run: (context: StepContext) => unknown;
  readonly trace: string | undefined;
}

export class Attempt {
  /** Set once, unless the attempt is given up before. */
  outcome: Result | Failure | undefined;
  hasBegun = false;
  /** For a `call()`: whether no earlier attempt may have run. */
  isFirst = false;
  readonly #system: ProcessSystem;
  readonly #ended: () => void;
  readonly #controller = new AbortController();
  readonly #scope: AttemptScope;
  readonly #context: CallContext | undefined;
  #timer: TimerHandle | undefined;
  #warn: Watched['warn'] | undefined;

  constructor({ system, pid }: Process, context: CallContext | undefined, ended: () => void) {
    this.#system = system;
    this.#scope = new AttemptScope(pid);
    this.#context = context;
    this.#ended = ended;
  }

  begin(work: Work): void {
    assert(!this.hasBegun && this.outcome === undefined, 'an attempt begins once');
    this.hasBegun = true;
    const { clock, tracing } = this.#system;
    const { run, attempt, idempotencyKey, trace, step } = work;
    const { timeout } = work.retry;
    if (timeout !== Number.POSITIVE_INFINITY)
      this.#timer = clock.setTimeout(() => {
        const error = new Error(`the step "${step}" had no result after its timeout of ${timeout} ms`);
        this.#end({ error });
        this.giveUp(error);
      }, timeout);
    const context = { attempt, idempotencyKey, signal: this.#controller.signal };
    // A query builder runs for each call of its `then`, so only this `await` may get it.
    const call = (): Promise<unknown> => this.#during(async () => await isolated(run, context));
    this.#scope.watch(work);
    this.#warn = work.warn;
    if (context.signal.aborted)
      this.#warnIfDeaf('Its signal was aborted before it began, so call signal.throwIfAborted() first');
    this.#system.calls.pending.listener?.attempts?.(this.#scope);
    (tracing === undefined ? call() : tracing.step(trace, work, call)).then(
      (value) => this.#encode(() => returned(value)),
      (error) => {
        // The tasks of a pool are no calls of a process.
        this.#scope.failed(error, 'a call');
        if (error instanceof ReplyError) this.#encode(() => refused(error));
        else if (error instanceof Undelivered) this.#end({ error: error.cause, isFinal: error.isFinal });
        else this.#end({ error });
      },
    );
  }

  #during<T>(code: () => T): T {
    return inContext(this.#context, () => this.#scope.during(code));
  }

  #encode(result: () => Result): void {
    try {
      this.#end(result());
    } catch (cause) {
      const text = cause instanceof BeamishError ? cause.message : `its result: ${messageOf(cause)}`;
      this.#end({ error: new TypeError(text, { cause }), isFinal: true });
    }
  }

  #end(outcome: Result | Failure): void {
    this.#scope.watch(undefined);
    if (this.#scope.givenUp !== undefined) return;
    this.#system.clock.clearTimeout(this.#timer);
    assert(this.hasBegun, 'only an attempt that has begun can end');
    const { lostChange } = this.#scope;
    // As if the change had thrown, because the next attempt may get the state itself.
    this.outcome = lostChange === undefined || 'error' in outcome ? outcome : { error: lostChange };
    this.#ended();
  }

  /** Its outcome still counts. The listeners of the signal must not run in the middle of a commit point. */
  abort(reason: Error): void {
    this.#system.clock.setImmediate(() => this.#during(() => this.#controller.abort(reason)));
  }

  /** The cancellation waits for it, as does the next run. */
  cancel(reason: Error): void {
    this.abort(reason);
    if (this.hasBegun) this.#warnIfDeaf('Pass on its signal');
  }

  #warnIfDeaf(cure: string): void {
    const text = `still runs a minute after its cancellation. ${cure}, or give it a timeout`;
    if (this.outcome === undefined)
      this.#timer ??= this.#system.clock.setTimeout(() => this.#warn!('deaf', text), DEAF_MS);
  }

  /** For an attempt without an outcome that has lost its permit. It may not have begun. */
  revoke(reason: Error): void {
    if (this.outcome !== undefined || this.#scope.givenUp !== undefined) return;
    this.giveUp(reason);
    this.outcome = { error: reason, isUncounted: true };
    this.#ended();
  }

  /** For an attempt that has not begun. */
  abortFirst(reason: Error): void {
    this.#controller.abort(reason);
  }

  /**
   * Its function may go on, but can no longer commit. What it returns may be only a part, so it is dropped.
   */
  giveUp(reason: Error): void {
    this.#scope.givenUp ??= reason;
    this.#scope.watch(undefined);
    this.#system.clock.clearTimeout(this.#timer);
    this.abort(reason);
  }
}
