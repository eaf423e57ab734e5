/** Follows the tasks and the writes of entities in one run, and holds a node at the run's crash point. */

import { cut } from '../../core/term/print.ts';
import {
  type Answer,
  type AskingStep,
  describeTaskEvent,
  type EntityWatcher,
  type OutboxSend,
  type TaskEvent,
  type WritePoint,
} from '../simulation/story.ts';
import type { VirtualClock } from '../simulation/virtual-clock.ts';
import type { Answers } from './answers.ts';
import type { Requests } from './requests.ts';
import type { Sends } from './sends.ts';

/**
 * What can happen at a write:
 * - `crashBefore`: its node crashes, and the write is lost.
 * - `crashAfter`: its node crashes when the write has landed, before anybody hears of it.
 * - `rollingDeploy`: the nodes stop and start with the next release, one after the other. So old and new code
 *   run side by side, but the task goes on meanwhile.
 * - `crashAndDeploy`: all nodes crash and start with the next release, which so finds exactly this write.
 * - `outage`: all nodes crash when the write has landed, and stay down for the option `outageMs`.
 */
export const POINT_FAULTS = ['crashBefore', 'crashAfter', 'rollingDeploy', 'crashAndDeploy'] as const;

export interface Point {
  /** With `randomFaults`, the steps of the run's plan begin at this write. */
  readonly fault: (typeof POINT_FAULTS)[number] | 'outage' | 'randomFaults';
  /** The position of the write among all writes since the client has begun. */
  readonly write: number;
}

export interface Write {
  readonly key: string;
  /** The node or program. */
  readonly member: string;
  /** What it stores: `charge ended, webhook began`. */
  readonly content: string;
  readonly atMs: number;
  readonly isAfterClient: boolean;
}

/** A write with more events names only the first ones. */
const NAMED_EVENTS = 6;
const ERROR_CHARACTERS = 200;

export const entityOf = (key: string): string => key.split('/', 1)[0]!;

export class Watch implements EntityWatcher {
  readonly writes: Write[] = [];
  /** As `order.fulfil: charge`. */
  readonly steps = new Set<string>();
  /** The runs of tasks that have ended as failed, as `order.fulfil at charge: the card was declined`. */
  readonly failedRuns = new Set<string>();
  hasTasks = false;
  /** The write of the crash point, when the run has come to it. */
  reached: Write | undefined;
  /** The members whose writes count. Empty before the client begins. */
  members: readonly string[] = [];
  /** The members that a deploy in progress has not replaced yet. */
  readonly outdated = new Set<string>();
  readonly #point: Point | undefined;
  readonly #answers: Answers;
  readonly #requests: Requests;
  readonly #sends: Sends;
  readonly #clock: VirtualClock;
  readonly #stuck: ((error: Error) => void) | undefined;
  /** By key, as the following maps. */
  readonly #unwritten = new Map<string, Set<string>>();
  readonly #lastWrite = new Map<string, number>();
  readonly #open = new Map<string, WritePoint['tasks']>();

  /** @param stuck - hears of each stuck task. Undefined if the test allows them */
  constructor(
    point: Point | undefined,
    { answers, requests, sends }: { answers: Answers; requests: Requests; sends: Sends },
    clock: VirtualClock,
    stuck: ((error: Error) => void) | undefined,
  ) {
    this.#point = point;
    this.#answers = answers;
    this.#requests = requests;
    this.#sends = sends;
    this.#clock = clock;
    this.#stuck = stuck;
  }

  task(event: TaskEvent, member: string): void {
    const { key, task, type, step, error = '' } = event;
    this.hasTasks = true;
    this.#requests.task(event);
    if (type === 'cancelled') this.#answers.cancelled(event);
    if (type === 'attempt' || type === 'cancelled') return;
    if (type === 'failed') {
      const why = cut(error.split('\n', 1)[0]!, ERROR_CHARACTERS);
      this.failedRuns.add(`${entityOf(key)}.${task}${step === undefined ? '' : ` at ${step}`}: ${why}`);
    }
    if (type === 'began' || type === 'ended') this.steps.add(`${entityOf(key)}.${task}: ${step}`);
    this.#unwritten.set(key, (this.#unwritten.get(key) ?? new Set<string>()).add(describeTaskEvent(event)));
    // Old code may not know a step that new code has recorded. The task goes on when its node is replaced.
    if (type === 'stuck' && !this.outdated.has(member)) this.#stuck?.(stuckError(key, task, event));
  }

  takes(step: AskingStep, answer: Answer, member: string): boolean {
    if (!this.members.includes(member)) return false;
    this.#requests.answered(step, answer.service);
    return this.#answers.takes(step, answer);
  }

  attempt(
    step: AskingStep,
    to: string | undefined,
    run: () => Promise<unknown>,
    member: string,
  ): Promise<unknown> {
    return this.members.includes(member) ? this.#requests.attempt(step, to, run) : run();
  }

  fails(step: AskingStep, service: string): boolean {
    return this.#requests.fails(step, service);
  }

  delays(send: OutboxSend, member: string): Promise<void> | undefined {
    return this.members.includes(member) ? this.#sends.delays(send) : undefined;
  }

  crashesAt({ key, side, tasks }: WritePoint, member: string): boolean {
    if (side === 'before') this.#begin(key, member);
    else {
      const open = tasks.filter(({ status }) => status !== 'done' && status !== 'failed');
      if (open.length > 0) this.#open.set(key, open);
      else this.#open.delete(key);
    }
    const point = this.#point;
    if (point === undefined || this.reached !== undefined || this.#lastWrite.get(key) !== point.write)
      return false;
    const isBefore = point.fault === 'crashBefore' || point.fault === 'randomFaults';
    if (isBefore !== (side === 'before')) return false;
    this.reached = this.writes[point.write];
    return point.fault !== 'rollingDeploy' && point.fault !== 'randomFaults';
  }

  #begin(key: string, member: string): void {
    const events = [...(this.#unwritten.get(key) ?? ['a change of the state'])];
    this.#unwritten.delete(key);
    if (!this.members.includes(member)) return;
    if (events.length > NAMED_EVENTS) events.splice(NAMED_EVENTS, events.length, '…');
    const isAfterClient = this.#answers.hasClientEnded;
    const write = { key, member, content: events.join(', '), atMs: this.#clock.nowMs(), isAfterClient };
    this.#lastWrite.set(key, this.writes.push(write) - 1);
  }

  /** Whether no stored task can go on by itself. */
  get isSettled(): boolean {
    for (const tasks of this.#open.values()) if (tasks.some(({ status }) => status !== 'stuck')) return false;
    return true;
  }

  /** Returns the error for a task that is stored as stuck. */
  findStuck(): Error | undefined {
    for (const [key, tasks] of this.#open)
      for (const task of tasks) if (task.status === 'stuck') return stuckError(key, task.name, task);
    return undefined;
  }

  /** Names a task that has not ended, which may be why a check has failed. */
  describeOpen(): string | undefined {
    for (const [key, [task]] of this.#open)
      return `the task ${task!.name} of ${key} is still ${task!.status}`;
    return undefined;
  }
}

function stuckError(key: string, task: string, { step, error }: Pick<TaskEvent, 'step' | 'error'>): Error {
  const at = step === undefined ? '' : ` at the step ${step}`;
  return new Error(
    `the task ${task} of ${key} is stuck${at}: ${error}\nIf the test expects this, give explore the option allowStuck`,
  );
}

export function describePoint(fault: Point['fault'], { key, member, content }: Write): string {
  const write = `the write of ${key} (${content})`;
  switch (fault) {
    case 'crashBefore':
      return `${member} crashes before ${write}`;
    case 'crashAfter':
      return `${member} crashes after ${write}`;
    case 'rollingDeploy':
      return `a rolling deploy begins after ${write}`;
    case 'crashAndDeploy':
      return `the nodes crash after ${write}, and start with the next release`;
    case 'outage':
      return `a long outage begins after ${write}`;
    case 'randomFaults':
      return write;
  }
}
