import { CallTimeoutError, type ExitError } from '../errors.ts';
import { limitWait } from '../platform/wait.ts';
import type { Mailbox } from './mailbox.ts';
import { checkWaiting, type ReceiveOptions } from './options.ts';
import { Cast, PendingCall, withoutTick } from './pending-calls.ts';
import type { Process } from './process.ts';

type Guard = (message: unknown) => boolean;
type Listener = (message: unknown) => void;

class PendingReceive {
  readonly promise: Promise<unknown>;
  resolve!: (message: unknown) => void;
  reject!: (error: unknown) => void;
  readonly guard: Guard | undefined;
  /** The guard has refused all messages before this position of the mailbox. */
  checked: number;
  unlimit: (() => void) | undefined = undefined;

  constructor(guard: Guard | undefined, checked: number) {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    this.guard = guard;
    this.checked = checked;
  }
}

/** The `receive` calls of one process. Each takes the oldest message that its guard accepts. */
export class Receives {
  readonly #process: Process;
  /** The oldest first. */
  readonly #pending: PendingReceive[] = [];
  /** Undefined until the first call of `observe`, which keeps this object small. */
  #listeners: readonly Listener[] | undefined = undefined;

  constructor(process: Process) {
    this.#process = process;
  }

  get isWaiting(): boolean {
    return this.#pending.length > 0;
  }

  /**
   * Calls `listener` with each message that a `receive` takes.
   * @returns a function that removes the listener
   */
  observe(listener: Listener): () => void {
    this.#listeners = [...(this.#listeners ?? []), listener];
    return () => {
      this.#listeners = this.#listeners?.filter((other) => other !== listener);
    };
  }

  receive(guard: Guard | undefined, options: ReceiveOptions | undefined): Promise<unknown> {
    if (options !== undefined) {
      try {
        checkWaiting(options);
      } catch (error) {
        return Promise.reject(error);
      }
    }
    const signal = options?.signal;
    if (signal?.aborted) return Promise.reject(signal.reason);
    const timeoutMs = options?.timeout ?? Number.POSITIVE_INFINITY;
    const process = this.#process;
    const { clock, scheduler } = process.system;
    let checked = 0;
    // This `receive` waits if an older one still waits, or if `spend` says that other processes must run now.
    if (!this.isWaiting && !scheduler.spend()) {
      const { mailbox } = process;
      if (mailbox !== undefined) {
        try {
          checked = this.#find(mailbox, guard, 0);
        } catch (error) {
          return Promise.reject(error);
        }
        if (checked < mailbox.length) return Promise.resolve(this.#take(checked));
        // The guard may have aborted the signal.
        if (signal?.aborted) return Promise.reject(signal.reason);
      }
      if (timeoutMs <= 0) return Promise.reject(timeoutError(timeoutMs));
    }
    const receive = new PendingReceive(guard, checked);
    this.#pending.push(receive);
    if (signal !== undefined || timeoutMs !== Number.POSITIVE_INFINITY) {
      const giveUp = (reason: unknown): void => {
        this.#remove(receive);
        receive.reject(reason);
      };
      const late = () => timeoutError(timeoutMs);
      receive.unlimit = limitWait([signal], giveUp, { clock, timeoutMs, late });
    }
    if (process.mailbox !== undefined && process.mailbox.length > checked) scheduler.enqueue(process);
    return receive.promise;
  }

  /** Gives each pending `receive`, the oldest first, its message if there is one. */
  serve(): void {
    const { mailbox, system } = this.#process;
    const pending = this.#pending;
    if (pending.length === 0 || mailbox === undefined) return;
    system.scheduler.spend();
    for (let i = 0; i < pending.length;) {
      const receive = pending[i]!;
      try {
        receive.checked = this.#find(mailbox, receive.guard, receive.checked);
      } catch (error) {
        this.#remove(receive);
        receive.reject(error);
        continue;
      }
      if (pending[i] !== receive) {
        // The guard has aborted the signal of this `receive` or of an older one.
        i = 0;
        continue;
      }
      const at = receive.checked;
      if (at >= mailbox.length) {
        i += 1;
        continue;
      }
      const message = this.#take(at);
      this.#remove(receive);
      receive.resolve(message);
    }
  }

  discard(isUnwanted: Guard): void {
    const { mailbox } = this.#process;
    if (mailbox === undefined) return;
    for (let i = mailbox.length - 1; i >= 0; i -= 1) if (isUnwanted(mailbox.at(i))) this.#process.takeAt(i);
  }

  /** Corrects the positions after a message was taken out of the mailbox. */
  taken(index: number): void {
    for (const receive of this.#pending) if (receive.checked > index) receive.checked -= 1;
  }

  /**
   * Gives a message that has left the mailbox to the oldest `receive` that accepts it. Such a `receive` waits
   * outside of the handlers of an actor.
   * @returns the promise of that `receive`. Until it is settled, a loop could miss the next message
   */
  offer(message: unknown): Promise<unknown> | undefined {
    for (const receive of [...this.#pending]) {
      try {
        if (receive.guard !== undefined && !receive.guard(message)) continue;
      } catch (error) {
        this.#remove(receive);
        receive.reject(error);
      }
      // A guard may also have aborted the signal of this `receive`.
      if (!this.#pending.includes(receive)) continue;
      this.#remove(receive);
      receive.resolve(message);
      return receive.promise;
    }
    return undefined;
  }

  /** These rejections never count as unhandled. */
  rejectAll(error: ExitError): void {
    for (const receive of [...this.#pending]) {
      this.#remove(receive);
      receive.promise.catch(ignore);
      receive.reject(error);
    }
  }

  /**
   * Returns the position of the first message from `start` on that the guard accepts, or else the mailbox's
   * length. The other calls stay as they are, with their context and their deadline.
   */
  #find(mailbox: Mailbox, guard: Guard | undefined, start: number): number {
    const process = this.#process;
    let i = start;
    while (i < mailbox.length) {
      const message = mailbox.at(i);
      if (message instanceof PendingCall && message.isCancelled) process.takeAt(i);
      else if (process.behaviour?.hides?.(message)) i += 1;
      else if (guard === undefined || guard(this.#termOf(message))) break;
      else i += 1;
    }
    return i;
  }

  #termOf(message: unknown): unknown {
    const isRequest = message instanceof PendingCall || message instanceof Cast;
    return isRequest ? this.#process.system.answers.tupleOf(message) : withoutTick(message);
  }

  #take(index: number): unknown {
    const process = this.#process;
    const taken = process.takeAt(index);
    const message = this.#termOf(taken);
    if (taken instanceof PendingCall) process.system.answers.received(process, taken);
    if (this.#listeners !== undefined) for (const listener of this.#listeners) listener(message);
    return message;
  }

  #remove(receive: PendingReceive): void {
    const pending = this.#pending;
    if (pending[0] === receive) pending.shift();
    else if (pending.includes(receive)) pending.splice(pending.indexOf(receive), 1);
    receive.unlimit?.();
  }
}

function timeoutError(timeoutMs: number): CallTimeoutError {
  return new CallTimeoutError(`no message came within ${timeoutMs} ms`, timeoutMs);
}

function ignore(): void {}
