/** Finds out for the error of a call what the called process is, what it has been doing, and since when. */
import type { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { At, describeDestination, Global, isRemote, isRouted } from './destination.ts';
import { Cast, GEN_CALL, GEN_CAST, methodOf, PendingCall } from './pending-calls.ts';
import { BUSY, Process } from './process.ts';
import { describePid } from './reasons.ts';
import type { ProcessSystem } from './system.ts';

/** At most this many processes on other nodes are asked about at the same time. */
const MAX_QUESTIONS = 20;
/** The error of a missing method waits so long for the name of an actor on another node. */
const ACTOR_NAME_MS = 1_000;
/** If messages wait, a method is blamed only when it has run for so long, or for half of the timeout. */
const BLAMED_MS = 500;
/** A method that has run for this part of the timeout when its node answers is taken to run on. */
const STUCK_SHARE = 0.7;

/** What a process does now. Nodes send it to each other. */
export interface Work {
  /** The running method, or what else runs. Undefined if the process is idle. */
  readonly doing?: string | undefined;
  /** How long it has done that. */
  readonly forMs?: number | undefined;
  /** The process from which it wants an answer, or what else it waits for. */
  readonly waitsFor?: string | undefined;
  /** Messages that it has not begun to handle. */
  readonly waiting: number;
  /** Whether it has received calls that it will answer later. */
  readonly answersLater?: boolean;
  /** What it waits for, if that is not its own code. This explains more than the other fields. */
  readonly paused?: string | undefined;
}

export function workOf(process: Process): Work {
  const { mailbox, extras, behaviour, pendingCalls } = process;
  const waiting = mailbox?.length ?? 0;
  const nowMs = process.system.clock.nowMs();
  const paused = behaviour?.whyPaused?.();
  if (paused !== undefined) return { paused, waiting };
  const inWorker = behaviour?.workInWorker?.();
  if (inWorker !== undefined)
    return { doing: inWorker.method, forMs: nowMs - inWorker.sinceMs, waiting: waiting + inWorker.waiting };
  if (process.state !== BUSY || process.idlesInReceive) {
    const answersLater = (extras?.unanswered?.size ?? 0) + (extras?.deferredReplies ?? 0) > 0;
    return { waiting, answersLater };
  }
  return {
    doing: mailbox?.handling === undefined ? startOf(behaviour) : nameOf(mailbox.handling),
    forMs: nowMs - process.busySinceMs,
    waitsFor: process.isReceiving
      ? 'a message (self.receive)'
      : (behaviour?.waitsFor?.() ?? (pendingCalls && describeTarget(pendingCalls))),
    waiting,
  };
}

/** Undefined for a key, because an entity may have another name than its actor. */
export const actorOf = (process: Process): string | undefined =>
  process.fullKey === undefined ? process.label : undefined;

/** An actor has methods, also before its setup is done. Any other process runs one function. */
const startOf = (behaviour: object | undefined): string =>
  behaviour !== undefined && 'methods' in behaviour ? 'its setup' : 'its function';

/** Names a message by its method, without the arguments, because they may be long or secret. */
function nameOf(message: unknown): string {
  if (message instanceof PendingCall || message instanceof Cast)
    return message.method ?? methodOf((message as PendingCall).request) ?? 'a request';
  const isRequest =
    message instanceof Tuple && (message.elements[0] === GEN_CALL || message.elements[0] === GEN_CAST);
  return (isRequest && methodOf(message.elements.at(-1))) || 'the handler of a message';
}

function describeWork(
  { doing, forMs, waitsFor, waiting, answersLater, paused }: Work,
  timeoutMs: number,
): string {
  if (paused !== undefined) return paused;
  const behind = waiting === 0 ? '' : `${waiting} message${waiting === 1 ? ' waits' : 's wait'}`;
  const other = waitsFor === undefined ? '' : `, which waits for ${waitsFor}`;
  if (waiting > 1 && (forMs ?? 0) < Math.min(BLAMED_MS, timeoutMs / 2))
    return `${behind} in its mailbox${doing === undefined ? '' : `, and it has just begun ${doing}${other}`}`;
  if (doing === undefined) {
    const now = answersLater ? 'it has taken calls that it will answer later' : 'it is idle now';
    return behind === '' ? now : `${now}, and ${behind}`;
  }
  const time = forMs === undefined ? '' : ` for ${(forMs / 1_000).toFixed(1)} s`;
  return `it has been running ${doing}${time}${other}${behind === '' ? '' : `, and ${behind}`}`;
}

export function describeTarget({ target }: PendingCall): string {
  if (isRouted(target) || isRemote(target) || target instanceof Global) return describeDestination(target);
  return `${describePid(target.pid)} (${target.label})`;
}

/** Names an entity by its key. Its target is only its present process, or the router of another node. */
export function describeReceiver(call: PendingCall): string {
  const { target, routed } = call;
  if (routed === undefined) return describeTarget(call);
  return `${describeDestination(routed)}${target instanceof At ? ` at ${target.node}` : ''}`;
}

/** A send of an outbox has no timeout that its user could change. */
function adviceFor({ once }: PendingCall): string {
  if (once?.durable === undefined) return '. To wait longer, use client() with a timeout';
  return once.durable.parent === undefined ? '' : '. To wait longer, give call() the option timeout';
}

interface Question {
  answeredMs?: number;
  work?: Work | undefined;
}

export class LateCalls {
  readonly #system: ProcessSystem;
  readonly #questions = new Map<string, Question>();
  readonly #asked = new WeakMap<PendingCall, Question>();

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /** Returns the text for the error of a call whose time is up. */
  describe(call: PendingCall): string {
    const { target } = call;
    const isConnecting = isRemote(target) && this.#system.sink.isConnecting?.(target.node) === true;
    const who = describeReceiver(call) + (isConnecting ? ', whose node is not connected yet,' : '');
    const late = `no answer from ${who} within ${call.timeoutMs} ms`;
    if (target instanceof Global)
      return `${late}: ${this.#system.globals?.whyStarting ?? 'its supervisor is restarting the process'}`;
    if (call.method === undefined) return late;
    if (call.awaitsRun)
      return `call of ${call.method} failed: ${late}; unless it is still queued, its run has begun, and goes on. To wait longer, give the call a longer timeout. In a task, use call()`;
    const why = isRouted(target)
      ? this.#system.router!.whyWaiting(target)
      : target instanceof Process && target.state === BUSY && call.owner === target
        ? 'its own code has made this call, and it answers only when the running method has ended. Do not await the call in that method'
        : this.#whyLate(call);
    return `call of ${call.method} failed: ${late}; ${why}`;
  }

  #whyLate(call: PendingCall): string {
    const question = this.#asked.get(call);
    // The node may have been silent for much longer than the question is old, and waiting would not help.
    if (question !== undefined && question.answeredMs === undefined && !(call.target instanceof Process))
      return 'its node does not answer either, so it may be frozen, overloaded or cut off';
    return `${this.#whatRuns(call)}${adviceFor(call)}`;
  }

  #whatRuns(call: PendingCall): string {
    const { target, timeoutMs } = call;
    if (target instanceof Process) return describeWork(workOf(target), timeoutMs);
    const question = this.#asked.get(call);
    const nowMs = this.#system.clock.nowMs();
    if (question?.work !== undefined) {
      const { work, answeredMs = nowMs } = question;
      const { forMs = 0 } = work;
      // A shorter method has probably ended since the answer, and others have run.
      const isStuck = forMs >= timeoutMs * STUCK_SHARE;
      return describeWork(isStuck ? { ...work, forMs: forMs + nowMs - answeredMs } : work, timeoutMs);
    }
    return 'the method may still run';
  }

  /**
   * Asks the other node what the process does. Called shortly before the time of the call is up, so that the
   * error need not wait for the answer.
   */
  ask(call: PendingCall): void {
    const { target, routed } = call;
    const { sink, remoteCaller, clock, drainSignal } = this.#system;
    if (!isRemote(target) || this.#asked.has(call)) return;
    if (remoteCaller === undefined || sink.isBeam?.(target.node) || sink.isConnecting?.(target.node)) return;
    const name = routed === undefined ? nameAtNode(target) : describeDestination(routed);
    const key = `${name} ${target.node}`;
    let question = this.#questions.get(key);
    if (question === undefined) {
      if (this.#questions.size >= MAX_QUESTIONS) return;
      const asked: Question = {};
      question = asked;
      this.#questions.set(key, asked);
      const done = (answer: unknown): void => {
        this.#questions.delete(key);
        asked.answeredMs = clock.nowMs();
        asked.work = readWork(answer);
      };
      // A draining node does without the answer, or it would wait for it as for work of the program.
      const options = { timeout: call.timeoutMs, signal: drainSignal };
      remoteCaller(target.node, 'beamish', 'process', [name, true], options).then(done, () =>
        done(undefined),
      );
    }
    this.#asked.set(call, question);
  }

  /** Calls `done` with the name of the called actor, or without one, well before the call's time is up. */
  findActor({ target, timeoutMs, deadlineMs }: PendingCall, done: (actor?: string) => void): void {
    const { sink, remoteCaller, clock, drainSignal: signal } = this.#system;
    const leftMs = timeoutMs > 0 ? Math.floor((deadlineMs - clock.nowMs()) / 2) : ACTOR_NAME_MS;
    if (isRemote(target) && remoteCaller !== undefined && !sink.isBeam?.(target.node) && leftMs > 0) {
      const options = { timeout: Math.min(leftMs, ACTOR_NAME_MS), signal };
      remoteCaller(target.node, 'beamish', 'process', [nameAtNode(target), true], options).then(
        (answer) => done((answer as { actor?: string } | undefined)?.actor),
        () => done(),
      );
    } else done(target instanceof Process ? actorOf(target) : undefined);
  }
}

const nameAtNode = (target: Pid | At): string =>
  target instanceof At ? target.name.name : `0.${target.id}.${target.serial}`;

const readWork = (answer: unknown): Work | undefined => (answer as { work?: Work } | undefined)?.work;
