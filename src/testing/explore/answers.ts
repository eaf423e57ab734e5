/**
 * Lists the answers that the steps of tasks get in one run, and loses or delays the one of the run's point.
 * The service has acted by then. `simulation/story.ts` says which answers count.
 */
import type { Answer, AskingStep, TaskEvent } from '../simulation/story.ts';
import type { VirtualClock } from '../simulation/virtual-clock.ts';

/**
 * What can happen to an answer:
 * - `lostAnswer`: the call fails, as if its connection had broken.
 * - `lateAnswer`: it comes after the step's timeout and its next attempt, or after 30 s without a timeout.
 *   If the client still waits after 5 minutes, it comes then.
 * - `lostAfterCancel`, `lateAfterCancel`: it waits until the client has cancelled the task, and is then lost
 *   or comes. So the cancellation meets this step, and the client still does only what the test says.
 */
type AnswerFault = 'lostAnswer' | 'lateAnswer' | 'lostAfterCancel' | 'lateAfterCancel';

export interface AnswerPoint {
  readonly fault: AnswerFault;
  /** The position of the answer among all answers since the client has begun. */
  readonly answer: number;
  /** How long it waits for the cancellation at most. */
  readonly waitsMs?: number;
}

export interface StepAnswer {
  readonly key: string;
  readonly task: string;
  readonly step: string;
  /** Such as `the answer of charge()`, or `answer 2 of bank`. */
  readonly name: string;
  readonly atMs: number;
  /** How much later its task was cancelled. */
  cancelledAfterMs?: number;
}

export const LATE_MS = 30_000;
/** Half of the time that a client of programs has by default, and that the manual gives to a call. */
const CLIENT_WAITS_MS = 300_000;
/** Lets the step see its aborted signal first. */
const AFTER_CANCEL_MS = 100;
/** The further answers of one service in one attempt share a name, so that a loop does not try each. */
const NUMBERED = 8;

interface Hold {
  readonly of: StepAnswer;
  /** Until a cancellation, it also has the answers of later attempts. */
  readonly answers: Answer[];
}

export class Answers {
  readonly all: StepAnswer[] = [];
  /** Describes the point, when the run has come to it. */
  reached: string | undefined;
  /** When the fault has ended. */
  endedMs = Number.NEGATIVE_INFINITY;
  hasClientEnded = false;
  readonly #point: AnswerPoint | undefined;
  readonly #clock: VirtualClock;
  readonly #tell: (text: string) => void;
  /** The services that have answered each attempt. */
  readonly #services = new WeakMap<AskingStep, string[]>();
  #hold: Hold | undefined;
  #timer: ReturnType<VirtualClock['setTimeout']>;

  /** @param tell - hears of the fault when it begins */
  constructor(point: AnswerPoint | undefined, clock: VirtualClock, tell: (text: string) => void) {
    this.#point = point;
    this.#clock = clock;
    this.#tell = tell;
  }

  get isHolding(): boolean {
    return this.#hold !== undefined;
  }

  /** Returns true if it takes the answer, which then must not reach the step now. */
  takes(step: AskingStep, answer: Answer): boolean {
    const one = this.#named(step, answer.service);
    const point = this.#point;
    const hold = this.#hold;
    if (hold !== undefined && point!.waitsMs !== undefined) {
      // The last attempt gets its answer, so that waiting for the cancellation makes no task stuck.
      const isRepeated = one.key === hold.of.key && one.step === hold.of.step && one.name === hold.of.name;
      if (isRepeated && step.attempt <= step.retry.retries) return hold.answers.push(answer) > 0;
    }
    if (this.all.push(one) - 1 !== point?.answer) return false;
    const waitsMs = point.waitsMs ?? lateMsOf(step);
    this.reached = `${one.name} to the step ${one.step} of ${one.key} ${outcomeOf(point.fault, waitsMs)}`;
    this.#tell(this.reached);
    this.#hold = { of: one, answers: [answer] };
    if (point.fault === 'lostAnswer') this.#release(0, 'lose');
    else this.#release(waitsMs, 'deliver');
    if (point.fault === 'lateAnswer' && waitsMs > CLIENT_WAITS_MS)
      this.#clock.setTimeout(
        () => void (this.hasClientEnded || this.#release(0, 'deliver')),
        CLIENT_WAITS_MS,
      );
    return true;
  }

  #named(step: AskingStep, service: string): StepAnswer {
    const services = this.#services.get(step) ?? [];
    const number = services.filter((one) => one === service).length + 1;
    if (number < NUMBERED) this.#services.set(step, [...services, service]);
    const name = `${number === 1 ? 'the answer' : `answer ${number}`} of ${service}`;
    return { key: step.fullKey, task: step.task, step: step.step, name, atMs: this.#clock.nowMs() };
  }

  cancelled({ key, task }: TaskEvent): void {
    const isOfTask = (one: StepAnswer): boolean => one.key === key && one.task === task;
    for (const one of this.all) if (isOfTask(one)) one.cancelledAfterMs ??= this.#clock.nowMs() - one.atMs;
    if (this.#hold === undefined || this.#point!.waitsMs === undefined || !isOfTask(this.#hold.of)) return;
    this.#release(AFTER_CANCEL_MS, this.#point!.fault === 'lostAfterCancel' ? 'lose' : 'deliver');
  }

  #release(afterMs: number, how: 'lose' | 'deliver'): void {
    this.#clock.clearTimeout(this.#timer);
    this.#timer = this.#clock.setTimeout(() => {
      for (const answer of this.#hold!.answers) answer[how]();
      this.#hold = undefined;
      this.endedMs = this.#clock.nowMs();
    }, afterMs);
  }
}

const lateMsOf = ({ retry: { timeout, backoff } }: AskingStep): number =>
  LATE_MS + (Number.isFinite(timeout) ? timeout + backoff : 0);

function outcomeOf(fault: AnswerFault, waitsMs: number): string {
  const seconds = Math.round(waitsMs) / 1_000;
  switch (fault) {
    case 'lostAnswer':
      return 'is lost';
    case 'lateAnswer':
      return waitsMs > CLIENT_WAITS_MS
        ? `comes ${seconds} s late, or ${CLIENT_WAITS_MS / 1_000} s if the client still waits then`
        : `comes ${seconds} s late`;
    case 'lostAfterCancel':
      return `is held back until the task is cancelled, and then lost, or comes after ${seconds} s`;
    case 'lateAfterCancel':
      return `comes only after the task is cancelled, or after ${seconds} s`;
  }
}
