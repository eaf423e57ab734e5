/**
 * `self.callSignal` of the calls that one actor has not answered yet. Only calls whose method reads it are
 * here.
 */
import { abortError, whenCancelled } from '../process/cancel.ts';
import { deadError } from '../process/exits.ts';
import { PendingCall } from '../process/pending-calls.ts';
import type { Process } from '../process/process.ts';
import type { Asker } from './askers.ts';

export class CallSignals {
  readonly #process: Process;
  readonly #controllers = new Map<Asker, AbortController>();
  /** They stay aborted after they have left `#controllers`. */
  readonly #aborted = new WeakMap<Asker, AbortController>();

  constructor(process: Process) {
    this.#process = process;
    process.system.whenEnded(process, () => {
      for (const controller of this.#controllers.values()) controller.abort(deadError(process));
    });
  }

  signalOf(caller: Asker): AbortSignal {
    const known = this.#controllers.get(caller) ?? this.#aborted.get(caller);
    if (known !== undefined) return known.signal;
    const controller = new AbortController();
    const abort = (): void => {
      if (!this.#controllers.delete(caller)) return;
      this.#aborted.set(caller, controller);
      controller.abort(abortError());
    };
    this.#controllers.set(caller, controller);
    if (!(caller instanceof PendingCall)) whenCancelled(this.#process.system, caller.pid, caller.tag, abort);
    else if (caller.isCancelled) abort();
    else caller.onCancel = abort;
    return controller.signal;
  }

  isAborted(caller: Asker): boolean {
    return this.#aborted.has(caller);
  }

  /** Called when the call is answered. A stream goes on with the returned controller. */
  take(caller: Asker): AbortController | undefined {
    const controller = this.#controllers.get(caller);
    this.#controllers.delete(caller);
    return controller;
  }
}
