/**
 * `self.callSignal`: the signal of the call whose code reads it.
 *
 * Up to its first `await`, the code that runs is that of the current method. After an `await`, it may also be
 * a generator, a timer or other work of an earlier call. Only an `AsyncLocalStorage` tells them apart. That
 * costs time, so it *tracks* only the calls of actors that use `callSignal`.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { abortError } from '../process/cancel.ts';
import { deadError, PendingCall, type Process, whenCancelled } from '../process/index.ts';
import { type Asker, withinCall } from './askers.ts';
import { methodsOf } from './methods.ts';

/** Whether the calls of an actor are tracked. All processes of the actor share this object. */
export interface Tracking {
  isOn: boolean;
}

const trackings = new WeakMap<object, Tracking>();

/**
 * Tracking must begin before the first call, so the source text decides. If only a function elsewhere reads
 * the signal, its first late read gets `self.signal`, and switches the tracking on.
 */
export function trackingOf(setup: object, handlers: object): Tracking {
  let tracking = trackings.get(setup);
  if (tracking === undefined) {
    const sources = [setup, ...methodsOf(handlers).values()].map((fn) =>
      Function.prototype.toString.call(fn),
    );
    tracking = { isOn: sources.some((source) => source.includes('callSignal')) };
    trackings.set(setup, tracking);
  }
  return tracking;
}

/** Called when code reads the signal after an `await`. */
export function trackFromNow(tracking: Tracking, { system, label, fullKey }: Process): void {
  if (tracking.isOn) return;
  tracking.isOn = true;
  system.logger.report(
    'CALL_SIGNAL_UNKNOWN',
    `a function outside of ${label} has read self.callSignal after an await, and got self.signal, because its call is unknown. Read the signal in the method, and pass it on`,
    { key: fullKey },
  );
}

interface Call {
  readonly signals: CallSignals;
  /** Undefined after the answer, which a stream or a timer of the call would otherwise keep in memory. */
  caller: Asker | undefined;
  readonly controller: AbortController;
  /** While a call `streams`, its producer aborts the signal. */
  phase: 'open' | 'aborted' | 'streams' | 'answered';
  isRead: boolean;
}

const tracked = new AsyncLocalStorage<Call>();

/** The signals of one process. It knows only calls that are tracked, or whose method has read its signal. */
export class CallSignals {
  readonly #process: Process;
  readonly #calls = new WeakMap<Asker, Call>();
  /** The open calls whose signal was read. */
  readonly #read = new Set<Call>();

  constructor(process: Process) {
    this.#process = process;
    process.system.whenEnded(process, () => {
      for (const call of this.#read) this.#abort(call, deadError(process));
    });
  }

  /** Runs a method so that `signalOf` finds its call. */
  track<T>(caller: Asker, run: () => T): T {
    return tracked.run(this.#callOf(caller), run);
  }

  /**
   * Returns the signal of the running code's call. Undefined if there is none, or if it is answered.
   * @param beginning - the caller of the method that runs now, before its first `await`
   */
  signalOf(beginning: Asker | undefined): AbortSignal | undefined {
    const store = tracked.getStore();
    const call = store?.signals === this ? store : beginning && this.#callOf(beginning);
    if (call === undefined || call.phase === 'answered') return undefined;
    call.isRead = true;
    if (call.phase === 'open') this.#read.add(call);
    return call.controller.signal;
  }

  /** Whether the method has read its signal, and the signal is aborted. */
  isAborted(caller: Asker): boolean {
    const call = this.#calls.get(caller);
    return call?.phase === 'aborted' && call.isRead;
  }

  /** Called when the call is answered. A stream goes on with the returned controller. */
  close(caller: Asker, phase: 'streams' | 'answered' = 'answered'): AbortController | undefined {
    const call = this.#calls.get(caller);
    if (call?.phase !== 'open') return undefined;
    call.phase = phase;
    call.caller = undefined;
    this.#read.delete(call);
    return call.controller;
  }

  #callOf(caller: Asker): Call {
    const known = this.#calls.get(caller);
    if (known !== undefined) return known;
    const controller = new AbortController();
    const call: Call = { signals: this, caller, controller, phase: 'open', isRead: false };
    this.#calls.set(caller, call);
    const cancel = (): void => this.#abort(call, abortError());
    if (!(caller instanceof PendingCall)) whenCancelled(this.#process.system, caller.pid, caller.tag, cancel);
    else if (caller.isCancelled) cancel();
    else caller.onCancel = cancel;
    return call;
  }

  /** The listeners belong to the call, and not to the timer or the socket that has cancelled it. */
  #abort(call: Call, reason: unknown): void {
    if (call.phase !== 'open') return;
    call.phase = 'aborted';
    this.#read.delete(call);
    withinCall(this.#process, call.caller!)(() => call.controller.abort(reason));
  }
}
