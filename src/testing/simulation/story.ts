/**
 * Writes into the timeline what the nodes do for the program: calls of actors and entities with their
 * answers, casts, saves of entities, and the steps of tasks. `functions/net/requests.ts` finds the HTTP
 * requests.
 *
 * It also shows `explore` each send of an outbox, and each request of a step's code with its answer: to an
 * entity, to an actor on another node, to `remote()`, and on a socket. There, the answer is the first bytes
 * after a write, and a request is the first write after an answer.
 */

import { CallTimeoutError, isError, messageOf, nameOf, ofCall } from '../../core/errors.ts';
import {
  At,
  type Caller,
  describeDestination,
  isOfProgram,
  isStream,
  type PendingCall,
  Process,
  type ProcessSystem,
} from '../../core/process/index.ts';
import type {
  CallListener,
  CallOrigin,
  OutboxSend,
  TaskEvent,
  WritePoint,
} from '../../core/process/pending-calls.ts';
import { Pid } from '../../core/term/identifiers.ts';
import { cut } from '../../core/term/print.ts';
import { showData } from '../../core/term/value-text.ts';
import { currentOrigin } from '../../durable/entity/key/origins.ts';
import { type Watched as AskingStep, AttemptScope } from '../../durable/entity/tasks/steps/attempt-scope.ts';
import type { Answer } from './functions/guest.ts';
import { shortName } from './machine.ts';
import type { Timeline } from './timeline.ts';
import type { VirtualClock } from './virtual-clock.ts';

export type { Answer, AskingStep, OutboxSend, TaskEvent, WritePoint };

/** Characters of one argument, an answer or a state. */
const MAX_VALUE = 100;
/** The start of a longer value is not shown as JSON, because reading all of it would take too long. */
const MAX_READ = 2_000;
const MAX_ERROR = 300;
const MAX_ARGS = 200;
/** A failover takes less. After it, the router repeats a call with an idempotency key. */
const REPEATED_MS = 30_000;

interface StoryNode {
  /** The name of the program that runs the node. */
  readonly member: string;
  readonly system: ProcessSystem;
}

/** The attempt of a step whose code sends a request. */
export type Asker = AttemptScope;

/** `explore` follows the tasks, crashes nodes at their writes, and takes requests, answers and sends. */
export interface EntityWatcher {
  /** @param member - the name of the node, or of the program that runs it */
  task(event: TaskEvent, member: string): void;
  crashesAt(point: WritePoint, member: string): boolean;
  /** Returns true if it calls `deliver` or `lose` later. */
  takes(step: AskingStep, answer: Answer, member: string): boolean;
  /** Runs an attempt, or lets it fail. `to` is the receiver of a `call()`. */
  attempt(
    step: AskingStep,
    to: string | undefined,
    run: () => Promise<unknown>,
    member: string,
  ): Promise<unknown>;
  /** Returns true if the request must fail, and not reach the service. */
  fails(step: AskingStep, service: string): boolean;
  delays(send: OutboxSend, member: string): Promise<void> | undefined;
}

export class Story implements CallListener {
  watcher: EntityWatcher | undefined;
  /** Set by `checkShapes`. */
  recorded?: NonNullable<CallListener['recorded']>;
  readonly #running: () => string;
  readonly #timeline: Timeline;
  readonly #lives = new WeakMap<ProcessSystem, { readonly isAlive: boolean }>();
  readonly #nodes = new Map<string, StoryNode>();
  /** The texts of unanswered calls. A process may change the arguments, so these texts are early. */
  readonly #calls = new WeakMap<PendingCall, string>();
  #askers: readonly Asker[] = [];
  readonly #clock: VirtualClock;
  /** The last call that the test has made, and how many callbacks the clock had run by then. */
  #ofTest: { readonly call: PendingCall; readonly fired: number } | undefined;

  /** @param running - returns the name of the program whose code runs */
  constructor(timeline: Timeline, clock: VirtualClock, running: () => string) {
    this.#running = running;
    this.#timeline = timeline;
    this.#clock = clock;
  }

  /** Describes the last call of the test if it has no answer, and time has not moved since it began. */
  get stuckCall(): string | undefined {
    const last = this.#ofTest;
    return last?.fired === this.#clock.fired && !last.call.settled ? this.#calls.get(last.call) : undefined;
  }

  follow(member: string, system: ProcessSystem, life: { readonly isAlive: boolean }): void {
    this.#lives.set(system, life);
    this.#nodes.set(system.node, { member, system });
    system.calls.pending.listener = this;
  }

  began(call: PendingCall): void {
    const { caller, target, method, args, request } = call;
    if (!this.#isOfProgram(caller) || !this.#isOfProgram(target)) return;
    const what = method === undefined ? valueText(request) : methodText(method, args);
    this.#calls.set(call, `${this.#callerText(caller)} -> ${this.#targetText(target)} ${what}`);
    if (!(caller instanceof Process || this.#clock.isCalling))
      this.#ofTest = { call, fired: this.#clock.fired };
  }

  /** Undefined unless `explore` watches, and the running code belongs to an attempt that lasts. */
  get asker(): Asker | undefined {
    const origin = this.watcher && currentOrigin();
    return origin instanceof AttemptScope && origin.step !== undefined ? origin : undefined;
  }

  /**
   * Returns for which attempt the running code writes to a socket. A pool may do that in the callback of one
   * that has ended, and a socket that connects does it later.
   */
  writerAfter(last: Asker | undefined): Asker | undefined {
    const origin = this.watcher && currentOrigin();
    if (origin === undefined) return last?.step && last;
    return origin instanceof AttemptScope ? (origin.step || !last?.step ? origin : last) : undefined;
  }

  attempts(origin: CallOrigin, run: () => Promise<unknown>, to: string | undefined): () => Promise<unknown> {
    const { watcher } = this;
    if (watcher === undefined || !(origin instanceof AttemptScope)) return run;
    this.#askers = [...this.#askers.filter(({ step }) => step !== undefined), origin];
    const step = origin.step!;
    return () => watcher.attempt(step, to, run, this.#nodes.get(step.node)!.member);
  }

  /** Returns true if `explore` lets a request fail, which then must not reach the service. */
  fails(asker: Asker | undefined, service: string): boolean {
    return asker?.step !== undefined && this.watcher?.fails(asker.step, service) === true;
  }

  refuses(call: PendingCall): Error | undefined {
    const { origin, method, timeoutMs } = call;
    if (!(origin instanceof AttemptScope) || !this.#calls.has(call) || isRepeated(call)) return undefined;
    if (!this.fails(origin, this.#serviceOf(call))) return undefined;
    const error = new CallTimeoutError(`call of ${method} failed: explore has lost its request`, timeoutMs);
    return ofCall(error, false);
  }

  delays(send: OutboxSend, node: string): Promise<void> | undefined {
    const { member, system } = this.#nodes.get(node)!;
    // The node's own clock runs nothing after the node's end.
    return this.watcher
      ?.delays(send, member)
      ?.then(() => new Promise((resolve) => system.clock.setImmediate(resolve)));
  }

  /** Returns a name such as `stock.take()`. */
  #serviceOf({ routed, target, method }: PendingCall): string {
    const [receiver] = (routed ? describeDestination(routed) : this.#targetText(target)).split(/[/ ]/);
    return `${receiver}.${method}()`;
  }

  /** Returns the attempts that last in a node or program. */
  askersIn(member: string): Asker[] {
    return this.#askers.filter(({ step }) => step && this.#nodes.get(step.node)!.member === member);
  }

  /** Returns true if `explore` takes the answer. */
  answers({ step }: Asker, answer: Answer): boolean {
    return (
      step !== undefined && this.watcher?.takes(step, answer, this.#nodes.get(step.node)!.member) === true
    );
  }

  /** The call has ended, so its timeout does not cut a late answer short. It is as if the node had paused. */
  #offer(call: PendingCall, value: unknown): void {
    const { origin, method, routed, target, timeoutMs, resolve, reject } = call;
    if (!(origin instanceof AttemptScope) || method === undefined || isStream(value)) return;
    const { node } = call.caller.pid;
    // A key may run on any node. Other actors of this node answer without a connection, and crash with it.
    if (routed === undefined && nodeOf(target) === node) return;
    const { clock } = this.#nodes.get(node)!.system;
    const end = (hasFailed: boolean, outcome: unknown): void =>
      clock.setImmediate(() => {
        origin.callEnded(call, hasFailed, outcome);
        (hasFailed ? reject : resolve)(outcome);
      });
    const deliver = (): void => end(false, value);
    const fail = (): void => {
      const error = new CallTimeoutError(`call of ${method} failed: explore has lost its answer`, timeoutMs);
      end(true, ofCall(error, true));
    };
    const answer = { service: this.#serviceOf(call), deliver, lose: isRepeated(call) ? deliver : fail };
    if (!this.answers(origin, answer)) return;
    // The step must not learn of the answer yet: if it is lost, a second call with its key is a retry.
    call.origin = undefined;
    call.resolve = () => {};
  }

  ended(call: PendingCall, hasFailed: boolean, result: unknown): void {
    const text = this.#calls.get(call);
    if (text === undefined) return;
    if (hasFailed) this.#record(call.caller.pid, 'call_failed', `${text}: ${errorText(result)}`);
    else {
      this.#record(call.caller.pid, 'call', `${text}: ${valueText(result)}`);
      if (this.watcher !== undefined) this.#offer(call, result);
    }
  }

  cast(caller: Caller, target: PendingCall['target'], method: string, args: readonly unknown[]): void {
    if (!this.#isOfProgram(caller) || !this.#isOfProgram(target)) return;
    const text = `${this.#callerText(caller)} -> ${this.#targetText(target)} ${methodText(method, args)}`;
    this.#record(caller.pid, 'cast', text);
  }

  saved(process: Process, state: unknown): void {
    this.#record(process.pid, 'save', `${process.label}: ${valueText(state)}`);
  }

  task(event: TaskEvent): void {
    const { key, task, error } = event;
    const why = error === undefined ? '' : `: ${errorLine(error)}`;
    this.#timeline.record(this.#running(), 'task', `${key} ${task}: ${describeTaskEvent(event)}${why}`);
    this.watcher?.task(event, this.#running());
  }

  crashesAt(point: WritePoint, { system }: Process): boolean {
    const isHeld = this.watcher?.crashesAt(point, this.#nodes.get(system.node)!.member) === true;
    // A storage of the test may answer a node that has crashed, which would then begin its next step.
    return isHeld || !this.#lives.get(system)!.isAlive;
  }

  /** In `explore`, a program that ends by itself fails the run. */
  get causesAllCrashes(): boolean {
    return this.watcher !== undefined;
  }

  strayed(text: string): void {
    this.#clock.failLater(new Error(text));
  }

  #record({ node }: Pid, event: string, detail: string): void {
    this.#timeline.record(this.#nodes.get(node)?.member ?? node, event, detail);
  }

  /** The processes of Beamish call each other, too. */
  #isOfProgram(one: Caller | PendingCall['target']): boolean {
    if ('pendingCalls' in one && !(one instanceof Process))
      return one === this.#nodes.get(one.pid.node)?.system.outside;
    // These processes may have ended, together with their node.
    if (one instanceof At && one.name.name.startsWith('beamish_')) return false;
    const process = this.#processOf(one);
    return process === undefined || isOfProgram(process);
  }

  #processOf(target: Process | PendingCall['target']): Process | undefined {
    if (target instanceof Process) return target;
    if (!(target instanceof Pid || target instanceof At)) return undefined;
    const system = this.#nodes.get(target.node)?.system;
    const pid = target instanceof Pid ? target : system?.whereis(target.name.name);
    return pid && system?.lookup(pid);
  }

  #callerText(caller: Caller): string {
    return caller instanceof Process
      ? nameOfProcess(caller)
      : shortName(this.#nodes.get(caller.pid.node)?.member ?? caller.pid.node);
  }

  #targetText(target: PendingCall['target']): string {
    if (target instanceof Process) return nameOfProcess(target);
    const process = target instanceof Pid ? this.#processOf(target) : undefined;
    return process === undefined
      ? describeDestination(target)
      : `${nameOfProcess(process)} at ${process.pid.node}`;
  }
}

/** Whether the router would repeat the call, so that its caller notices no fault. */
const isRepeated = ({ once, timeoutMs }: PendingCall): boolean =>
  once !== undefined && (timeoutMs < 0 || timeoutMs > REPEATED_MS);

function nodeOf(target: PendingCall['target']): string | undefined {
  if (target instanceof Process) return target.pid.node;
  return target instanceof Pid || target instanceof At ? target.node : undefined;
}

const nameOfProcess = ({ extras, label }: Process): string => extras?.names?.[0] ?? label;

export const valueText = (value: unknown): string =>
  cut(showData(typeof value === 'string' ? value.slice(0, MAX_READ) : value, MAX_READ), MAX_VALUE);

export const methodText = (method: string, args: readonly unknown[]): string =>
  `${method}(${cut(args.map(valueText).join(', '), MAX_ARGS)})`;

const errorLine = (text: string): string => cut(text.replace(/\s*\n\s*/g, ' '), MAX_ERROR);

export const errorText = (error: unknown): string =>
  isError(error) ? errorLine(`${nameOf(error)}: ${messageOf(error)}`) : valueText(error);

/** Returns `charge began` for a step, and `task done` for the whole task. */
export function describeTaskEvent({ type, step }: TaskEvent): string {
  if (type === 'began' || type === 'ended') return `${step} ${type}`;
  if (type === 'attempt') return `${step} runs`;
  if (type === 'failure') return `an attempt of ${step} failed`;
  return step === undefined ? `task ${type}` : `task ${type} at ${step}`;
}
