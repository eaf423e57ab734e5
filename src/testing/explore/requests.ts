/**
 * Lists the requests that the steps of tasks make in one run. `simulation/story.ts` says which requests
 * count, and `failed-request.ts` lets the one of the run's point fail before its effect.
 *
 * The simulator cannot see the call of a plain fake. So the start of each attempt is listed too, and stands
 * for the request of a step that gets no answer from any service. It also stands for a `call()`.
 */
import type { AskingStep, TaskEvent } from '../simulation/story.ts';
import type { VirtualClock } from '../simulation/virtual-clock.ts';
import { FailedRequest, type RequestPoint } from './failed-request.ts';

/** A request that may fail, with its faults. */
export interface StepRequest {
  readonly key: string;
  readonly task: string;
  readonly step: string;
  /** Such as `the request to charge()`, or `request 2 to bank`. */
  readonly name: string;
  readonly points: readonly RequestPoint[];
}

interface TaskRun {
  readonly attempts: SeenAttempt[];
  /** The first attempts of the steps that have not ended. */
  readonly open: SeenAttempt[];
  /** How many steps have begun and ended, including waits and updates. */
  begun: number;
  ended: number;
}

interface SeenAttempt {
  readonly step: AskingStep;
  readonly isCall: boolean;
  readonly run: TaskRun;
  /** How many steps of the run had ended when the attempt began. */
  readonly endedBefore: number;
  readonly requests: SeenRequest[];
  readonly startMs: number;
  endMs: number;
  /** Whether another step of the run was open at the same time. */
  hasSibling: boolean;
}

interface SeenRequest {
  readonly attempt: SeenAttempt;
  /** Undefined for the start of the attempt. */
  readonly service: string | undefined;
  /** Counts the requests of the attempt to this service, from 1. */
  readonly number: number;
  /** Bytes that get no answer, such as a log line or the end of a session, are not a request. */
  isAnswered: boolean;
}

/** The further requests of one attempt to one service never fail, so that a step's own retry loop ends. */
const MAX_REQUESTS = 8;
/** A step with more retries is meant to never give up. */
const MAX_EXHAUSTED_RETRIES = 100;
/** A late retry waits for the later steps that end within this time. */
const MAX_LATE_MS = 30_000;

export class Requests {
  /** The fault, when the run has come to its point. */
  failed: FailedRequest | undefined;
  readonly #point: RequestPoint | undefined;
  readonly #clock: VirtualClock;
  readonly #tell: (text: string) => void;
  readonly #seen: SeenRequest[] = [];
  readonly #attempts = new Map<AskingStep, SeenAttempt>();
  /** The current run of each task, by key and task. */
  readonly #runs = new Map<string, TaskRun>();
  /** The receivers of `call()`. Their runs may have a parent, which gets their errors. */
  readonly #called = new Set<string>();
  /** The idempotency keys of the steps that have come to their last attempt. */
  readonly #withoutRetries = new Set<string>();

  /** @param tell - hears of the fault when it begins */
  constructor(point: RequestPoint | undefined, clock: VirtualClock, tell: (text: string) => void) {
    this.#point = point;
    this.#clock = clock;
    this.#tell = tell;
  }

  #runOf(key: string, task: string, isNew = false): TaskRun {
    const id = JSON.stringify([key, task]);
    if (isNew || !this.#runs.has(id)) this.#runs.set(id, { attempts: [], open: [], begun: 0, ended: 0 });
    return this.#runs.get(id)!;
  }

  task(event: TaskEvent): void {
    this.failed?.task(event);
    const run = this.#runOf(event.key, event.task, event.type === 'started');
    if (event.type === 'began') run.begun += 1;
    if (event.type !== 'ended') return;
    run.ended += 1;
    const at = run.open.findIndex(({ step }) => step.step === event.step);
    if (at >= 0) run.open.splice(at, 1);
  }

  /**
   * Runs an attempt, unless it must fail at its start.
   * @param to - the receiver, if the step is a `call()`
   */
  attempt(step: AskingStep, to: string | undefined, call: () => Promise<unknown>): Promise<unknown> {
    const attempt = this.#add(step, to);
    const outcome = this.fails(step, undefined) ? Promise.reject(this.failed!.error()) : call();
    return outcome.then(
      (value) => {
        attempt.endMs = this.#clock.nowMs();
        return this.failed === undefined ? value : this.failed.returned(step, attempt.startMs, value);
      },
      (error) => {
        attempt.endMs = this.#clock.nowMs();
        if (this.failed === undefined) throw error;
        return this.failed.threw(step, attempt.startMs, error);
      },
    );
  }

  #add(step: AskingStep, to: string | undefined): SeenAttempt {
    const run = this.#runOf(step.fullKey, step.task);
    const attempt: SeenAttempt = {
      step,
      isCall: to !== undefined,
      run,
      endedBefore: run.ended,
      requests: [],
      startMs: this.#clock.nowMs(),
      endMs: Number.POSITIVE_INFINITY,
      hasSibling: false,
    };
    this.#attempts.set(step, attempt);
    run.attempts.push(attempt);
    // Of several open steps, all but the first were marked when they began.
    if (step.attempt === 1 && run.open.push(attempt) > 1)
      for (const one of [run.open[0]!, attempt]) one.hasSibling = true;
    if (to !== undefined) this.#called.add(to);
    if (step.attempt > step.retry.retries) this.#withoutRetries.add(step.idempotencyKey);
    return attempt;
  }

  /** Notes a request. Returns true if the request must fail, and not reach its service. */
  fails(step: AskingStep, service: string | undefined): boolean {
    const attempt = this.#attempts.get(step);
    if (attempt === undefined) return false;
    const number = attempt.requests.filter((one) => one.service === service).length + 1;
    if (number > MAX_REQUESTS) return false;
    const request = { attempt, service, number, isAnswered: false };
    attempt.requests.push(request);
    if (this.#seen.push(request) - 1 !== this.#point?.request)
      return this.failed?.failsAgain(step, service, number) === true;
    const mayBePure = service === undefined && !attempt.isCall;
    const isAlone = attempt.run.begun === 1 && !this.#called.has(step.fullKey);
    const target = { step, service, number, name: nameOf(request), mayGoUncaught: mayBePure || isAlone };
    this.failed = new FailedRequest(this.#point, target, this.#clock);
    this.#tell(this.failed.description);
    return true;
  }

  answered(step: AskingStep, service: string): void {
    const request = this.#attempts
      .get(step)
      ?.requests.find((one) => one.service === service && !one.isAnswered);
    if (request !== undefined) request.isAnswered = true;
  }

  /** Returns the requests that may fail. Call this at the end of a run without faults. */
  list(): StepRequest[] {
    return this.#seen.flatMap((request, at) => {
      const { step, requests } = request.attempt;
      const isUnseen = step.attempt === 1 && !requests.some(({ isAnswered }) => isAnswered);
      if (!(request.service === undefined ? isUnseen : request.isAnswered)) return [];
      const points = [...this.#pointsOf(request.attempt, at)];
      return [{ key: step.fullKey, task: step.task, step: step.step, name: nameOf(request), points }];
    });
  }

  *#pointsOf(
    { step, run, startMs, endedBefore, hasSibling }: SeenAttempt,
    request: number,
  ): Generator<RequestPoint> {
    const { onExhausted, retries } = step.retry;
    if (onExhausted === 'throw' && retries <= MAX_EXHAUSTED_RETRIES)
      yield { fault: 'exhaustedRequest', request };
    // One more failure would exhaust this step, which is not a mistake of the program.
    if (this.#withoutRetries.has(step.idempotencyKey)) return;
    yield { fault: 'failedRequest', request };
    if (!hasSibling) return;
    const last = run.attempts.findLast((one) => one.endMs - startMs <= MAX_LATE_MS);
    if (last !== undefined && last.endedBefore > endedBefore)
      yield {
        fault: 'lateRetry',
        request,
        afterMs: Math.ceil(last.endMs - startMs),
        slowStep: last.step.step,
      };
  }
}

function nameOf({ attempt, service, number }: SeenRequest): string {
  if (service === undefined) return attempt.isCall ? 'the call' : 'the function';
  return `${number === 1 ? 'the request' : `request ${number}`} to ${service}`;
}
