import { ExitError } from '../errors.ts';
import type { EventPoint } from '../platform/events.ts';
import { PendingCall } from './pending-calls.ts';
import { DEAD, ENDING, type Process, STARTING } from './process.ts';
import {
  describePid,
  describeReason,
  describeThrown,
  exitReasonOf,
  isCleanExit,
  SHUTDOWN,
} from './reasons.ts';
import type { ProcessSystem } from './system.ts';

/** Ends processes: removes each from the table of processes, then tells its callers, links and monitors. */
export class Exits {
  readonly #system: ProcessSystem;
  /**
   * Processes that are DEAD, but whose end is not announced yet. A list instead of recursion, because the end
   * of one process can end many others.
   */
  readonly #ended: Process[] = [];
  #announcing = false;
  readonly #event: EventPoint;

  constructor(system: ProcessSystem) {
    this.#system = system;
    this.#event = system.telemetry.event('process.exit');
  }

  fail(process: Process, error: unknown): void {
    if (process.state === DEAD || process.state === ENDING) return;
    const reason = exitReasonOf(process, error);
    if (!isCleanExit(reason)) this.reportCrash(process, error);
    this.terminate(process, reason, error);
  }

  /**
   * Ends a process because of an unhandled rejection in its code. If the process has ended already, the
   * rejection is only logged, or ignored if the end itself has caused it.
   */
  failUnhandled(process: Process, error: unknown): void {
    if (process.state !== DEAD && process.state !== ENDING) {
      this.fail(process, error);
      return;
    }
    if (error instanceof ExitError && error.destination === describePid(process.pid)) return;
    this.#system.telemetry.count('process.late_rejection');
    this.#system.logger.report(
      'UNHANDLED_REJECTION_AFTER_EXIT',
      `unhandled rejection of ${describePid(process.pid)} (${process.label}), which has ended: ${describeThrown(error)}`,
      { key: process.fullKey, thrown: error },
    );
  }

  reportCrash(process: Process, error: unknown): void {
    this.#system.logger.report('PROCESS_CRASHED', `${process.describe()} crashed: ${describeThrown(error)}`, {
      key: process.fullKey,
      thrown: error,
    });
  }

  /** Ends a process. If its behaviour has a `terminate`, that runs first. */
  terminate(process: Process, reason: unknown, error: unknown): void {
    if (process.state === DEAD || process.state === ENDING) return;
    if (process.state === STARTING || process.behaviour?.hasTerminate !== true) {
      this.end(process, reason, error);
      return;
    }
    process.exit = { reason, error, terminating: false };
    process.state = ENDING;
    this.#system.scheduler.enqueue(process);
  }

  /** Ends a process at once, without `terminate`. */
  end(process: Process, reason: unknown, error: unknown): void {
    if (process.state === DEAD) return;
    process.state = DEAD;
    process.exit = { reason, error, terminating: true };
    this.#system.forget(process);
    this.#ended.push(process);
    if (this.#announcing) return;
    this.#announcing = true;
    try {
      for (let next = this.#ended.pop(); next !== undefined; next = this.#ended.pop()) this.#announce(next);
    } finally {
      this.#announcing = false;
    }
  }

  #announce(process: Process): void {
    const { reason } = process.exit!;
    const { extras, mailbox } = process;
    const { calls, clock, signals, startScope } = this.#system;
    this.#system.forgetNames(process);
    if (process.behaviour?.ended !== undefined) startScope.run(() => process.behaviour!.ended!());
    const handover = extras?.handOver?.();
    const { current } = process;
    if (handover === undefined) this.#failCalls(process, current, mailbox);
    else handover.waiting.push(() => this.#failCalls(process, current, mailbox));
    process.mailbox = undefined;
    if (process.pendingCalls !== undefined) calls.pending.rejectAllOf(process, deadError(process));
    if (process.isReceiving) process.receives.rejectAll(deadError(process));
    if (extras?.timers !== undefined) for (const timer of extras.timers) clock.clearTimeout(timer);
    if (extras?.streams !== undefined) for (const stream of extras.streams) void stream.stop(reason);
    signals.announceEnd(process, reason, handover);
    this.#event.emit(() => ({ pid: process.pid, label: process.label, reason }));
    const controller = extras?.controller;
    if (controller !== undefined) process.ownScope.run(() => controller.abort(deadError(process)));
    if (extras?.onEnd !== undefined) for (const listener of extras.onEnd) startScope.run(listener, reason);
    process.behaviour = undefined;
    process.current = undefined;
  }

  #failCalls({ exit, extras }: Process, current: Process['current'], mailbox: Process['mailbox']): void {
    const { reason, error } = exit!;
    const { calls } = this.#system;
    if (current !== undefined) calls.fail(current, 'exited', reason, error);
    if (extras?.unanswered !== undefined)
      for (const call of extras.unanswered) calls.fail(call, 'exited', reason, error);
    if (mailbox === undefined) return;
    for (let i = 0; i < mailbox.length; i += 1) {
      const message = mailbox.at(i);
      if (message instanceof PendingCall) calls.fail(message, 'exited', reason, error);
    }
  }
}

export function stoppedError({
  node,
  failure,
}: {
  node: string;
  failure?: ExitError | undefined;
}): ExitError {
  return failure ?? new ExitError(SHUTDOWN, node, `${node} has stopped`);
}

export function deadError(process: Process): ExitError {
  const reason = process.exit?.reason;
  const pid = describePid(process.pid);
  return new ExitError(reason, pid, `process ${pid} has exited with ${describeReason(reason)}`);
}
